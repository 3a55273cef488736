//! Batches on real nodes: ten payees share one transaction, which is replaced and canceled like any
//! other.

use serde_json::json;
use strongroom_api_types::{AttemptPurpose, TransactionDetails, TransferState};
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_harness::steps::{AttemptStage, FINALIZED_DEPTH, fee_paid};
use strongroom_sandbox::deployment::{Deployment, Networks, Staff};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, Withdrawal, amounts, text, txid};

use super::start;

/// How long the server gathers withdrawals for a batch. Long enough for a test's approvals, which
/// are all given at the same time.
const GATHERING_MS: u64 = 15_000;
/// Enough for an unbatched transaction at litecoind's fee estimate of ten units per virtual byte.
const MAX_FEE: u128 = 60_000;
/// One litecoin.
const DEPOSIT: u128 = 100_000_000;

fn with_batches(network: Network) -> (Deployment, [Withdrawal; 4]) {
    let (mut strongroom, payments) = start(Networks::with_rbf(), network, 0);
    for _ in 0..3 {
        strongroom.deposit(&payments[0].custody, DEPOSIT);
    }
    strongroom.batch(network, GATHERING_MS);
    (strongroom, payments)
}

/// Requests these withdrawals, and returns the IDs of their transfers and proposals.
fn request_all(
    staff: &Staff,
    payments: &[Withdrawal],
    max_fee: u128,
) -> (Vec<String>, Vec<String>) {
    payments.iter().map(|payment| staff.request_withdrawal(&payment.with_max_fee(max_fee))).unzip()
}

/// Approves payments, and returns the batch that all of them join.
fn approve_together(staff: &Staff, transfers: &[String], proposals: &[String]) -> String {
    std::thread::scope(|scope| {
        for proposal in proposals {
            scope.spawn(|| staff.approve(proposal));
        }
    });
    let batch_of = |transfer: &String| {
        let details =
            staff.await_transfer(transfer, |details| details.transaction.batch_id.is_some());
        details.transaction.batch_id.unwrap().to_string()
    };
    let batch = batch_of(&transfers[0]);
    assert!(transfers.iter().all(|transfer| batch_of(transfer) == batch));
    batch
}

/// Requests and approves these withdrawals, and returns the IDs of their transfers and their batch.
fn pay_together(staff: &Staff, payments: &[Withdrawal], max_fee: u128) -> (Vec<String>, String) {
    let (transfers, proposals) = request_all(staff, payments, max_fee);
    let batch = approve_together(staff, &transfers, &proposals);
    (transfers, batch)
}

fn await_all(
    strongroom: &Deployment,
    transfers: &[String],
    state: TransferState,
) -> Vec<TransactionDetails> {
    transfers.iter().map(|transfer| strongroom.staff.await_state(transfer, &[state])).collect()
}

fn ten_payees_share_a_transaction(networks: Networks, network: Network) {
    let (mut strongroom, payments) = start(networks, network, 2);
    let (deposit, withdrawal, max_fee) = amounts(network);
    let amount = withdrawal / 10;
    // With batching off, each withdrawal has its own transaction.
    let single = strongroom.staff.start_withdrawal(&payments[0]);
    let single = strongroom.settle(network, &single);
    assert_eq!(single.transaction.batch_id, None);

    strongroom.batch(network, GATHERING_MS);
    // Some of them have the same address and amount.
    let ten: Vec<_> = payments[1..].iter().cycle().take(10).cloned().collect();
    let (transfers, batch) = pay_together(&strongroom.staff, &ten, max_fee);
    strongroom.staff.await_reason(&transfers[0], "awaiting_batch_transaction");
    let together = strongroom.settle(network, &batch);

    assert!(strongroom.is_on_chain(network, txid(&together)));
    let all_details = await_all(&strongroom, &transfers, TransferState::Confirmed);
    for details in &all_details {
        assert_eq!(txid(details), txid(&together));
        assert_eq!(details.transaction.paid.unwrap().units(), amount);
        assert!(fee_paid(details).abs_diff(fee_paid(&together) / 10) <= 1, "{}", fee_paid(details));
    }
    assert_eq!(all_details.iter().map(fee_paid).sum::<u128>(), fee_paid(&together));
    let alone = 10 * fee_paid(&single);
    println!("{network}: ten payees cost {} together, and {alone} alone", fee_paid(&together));
    assert!(2 * fee_paid(&together) < alone);

    let left = 2 * deposit - 11 * amount - fee_paid(&single) - fee_paid(&together);
    assert_eq!(strongroom.staff.available(&payments[0].custody.account), left);
    drop(strongroom.receipt(&transfers[3], "transfer.confirmed"));
    strongroom.assert_reconciles(network);
    strongroom.audit();
}

#[test]
fn ten_payees_share_a_transaction_on_litecoin() {
    ten_payees_share_a_transaction(Networks::without_bitcoin(), Network::LITECOIN_REGTEST);
}

#[test]
#[ignore = "slow"]
fn ten_payees_share_a_transaction_on_bitcoin() {
    let networks = Networks::start();
    ten_payees_share_a_transaction(networks, Network::BITCOIN_REGTEST);
}

#[test]
#[ignore = "slow"]
fn ten_payees_share_a_transaction_on_cardano() {
    ten_payees_share_a_transaction(Networks::with_cardano(), Network::CARDANO_PREPROD);
}

#[test]
#[ignore = "slow"]
fn a_quorum_cancels_a_batch_for_all_members() {
    let network = Network::LITECOIN_REGTEST;
    let (strongroom, payments) = with_batches(network);
    let before = strongroom.staff.available(&payments[0].custody.account);
    let (transfers, batch) = pay_together(&strongroom.staff, &payments, MAX_FEE);
    strongroom.staff.await_attempt(&batch, 1, AttemptStage::Broadcast);
    strongroom.staff.cancel_stuck(&batch);
    let cancellation = strongroom.staff.await_attempt(&transfers[0], 2, AttemptStage::Broadcast);
    assert_eq!(cancellation.purpose, AttemptPurpose::Cancellation);
    strongroom.networks.mine(network, FINALIZED_DEPTH);
    let fees: u128 = await_all(&strongroom, &transfers, TransferState::CanceledOnChain)
        .iter()
        .map(fee_paid)
        .sum();
    assert_eq!(
        fees,
        fee_paid(&strongroom.staff.await_state(&batch, &[TransferState::CanceledOnChain]))
    );
    assert_eq!(strongroom.staff.available(&payments[0].custody.account), before - fees);

    // The next batch spends the cancellation's output.
    let (transfers, batch) = pay_together(&strongroom.staff, &payments, MAX_FEE);
    strongroom.settle(network, &batch);
    await_all(&strongroom, &transfers, TransferState::Confirmed);
    strongroom.audit();
}

#[test]
#[ignore = "slow"]
fn a_cheap_batch_is_replaced_once_a_max_fee_is_raised() {
    let network = Network::LITECOIN_REGTEST;
    let (strongroom, payments) = with_batches(network);
    // Each max fee pays for 120 virtual bytes at the estimate. Two payments with change have more
    // than twice as many if they need three inputs, so the batch begins below the estimate.
    let cheap = 1_200;
    let payments = payments.map(|payment| payment.with_amount(DEPOSIT * 5 / 4));
    let (transfers, proposals) = request_all(&strongroom.staff, &payments[..2], cheap);
    approve_together(&strongroom.staff, &transfers, &proposals);
    let first = strongroom.staff.await_attempt(&transfers[0], 1, AttemptStage::Broadcast);
    strongroom.staff.raise_max_fee(&transfers[1], MAX_FEE);
    let second = strongroom.staff.await_attempt(&transfers[0], 2, AttemptStage::Broadcast);
    assert_ne!(first.txid, second.txid);
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    let all_details = await_all(&strongroom, &transfers, TransferState::Confirmed);
    assert!(all_details.iter().all(|details| details.transaction.txid == second.txid));
    assert_eq!(fee_paid(&all_details[0]), cheap);
    assert!(fee_paid(&all_details[1]) > cheap);
    strongroom.audit();
}

#[test]
#[ignore = "slow"]
fn a_frozen_member_waits_alone_and_the_others_are_paid() {
    let network = Network::LITECOIN_REGTEST;
    let (mut strongroom, payments) = start(Networks::without_bitcoin(), network, 3);
    // The batch must be formed before the server notices that its signers don't respond.
    strongroom.batch(network, GATHERING_MS / 5);
    let (transfers, proposals) = request_all(&strongroom.staff, &payments[..3], MAX_FEE);
    strongroom.signal_signers("STOP");
    let batch = approve_together(&strongroom.staff, &transfers, &proposals);
    let users = &strongroom.staff;
    let address = &payments[0].destination;
    let scope = json!({ "destination": { "network": network, "address": address } });
    let officer = users.security_officer();
    let frozen = officer.post("/freezes", &json!({ "scope": scope, "reason": "a report" })).ok();
    let unfreeze = json!({ "subject": { "unfreeze": { "freezes": [text(&frozen, "freeze")] } } });
    strongroom.server.kill();
    strongroom.signal_signers("CONT");
    strongroom.server.start();
    strongroom.staff.await_state(&batch, &[TransferState::Failed]);
    for transfer in &transfers[1..] {
        assert_eq!(strongroom.settle(network, transfer).transaction.batch_id, None);
    }
    strongroom.staff.await_reason(&transfers[0], "destination_frozen");
    let users = &strongroom.staff;
    let release = users.security_officer().post("/approvals", &unfreeze).ok();
    users.approve(&text(&release, "id"));
    strongroom.settle(network, &transfers[0]);
    strongroom.audit();
}
