//! Solana: expired transactions are followed by new ones. At most one can pay, because they all
//! create the same on-chain account, the transfer's *receipt*, which can exist only once.

use strongroom_api_types::{AttemptPurpose, TransferState};
use strongroom_domain::{Asset, Network};
use strongroom_harness::prelude::*;
use strongroom_harness::steps::{AttemptStage, fee_paid};
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, TIMEOUT, Withdrawal, amounts, text};

use super::start;

/// More blocks than a transaction is valid for.
const EXPIRED: u32 = 151;

#[test]
#[ignore = "slow"]
fn an_expired_solana_payment_is_made_again_unless_canceled() {
    let network = Network::SOLANA_DEVNET;
    let (strongroom, payments) = start(Networks::with_solana(), network, 1);
    let staff = &strongroom.staff;
    let received = |at: usize| strongroom.networks.solana().balance(&payments[at].destination);

    // It waits, because others offer ten times as much.
    let transfer = staff.start_withdrawal(&payments[0]);
    let first = staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    strongroom.networks.solana().set_price(1_000_000);
    strongroom.networks.mine(network, EXPIRED);
    assert_eq!(received(0), 0);
    let second = staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);

    assert!(second.fee > first.fee);
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    let details = staff.await_state(&transfer, &[TransferState::Confirmed]);
    assert!(fee_paid(&details) >= second.fee.units());
    assert_eq!(received(0), payments[0].amount, "paid once");

    // Canceled: only the receipt is created.
    let before = staff.available(&payments[0].custody.account);
    let transfer = staff.start_withdrawal(&payments[1]);
    staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    strongroom.networks.solana().set_price(100_000_000);
    staff.cancel_stuck(&transfer);
    let canceled = staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);
    assert_eq!(canceled.purpose, AttemptPurpose::Cancellation);
    strongroom.networks.mine(network, EXPIRED);
    let details = staff.await_state(&transfer, &[TransferState::CanceledOnChain]);
    let left = staff.available(&payments[0].custody.account);
    assert_eq!(left, before - fee_paid(&details));
    assert_eq!(received(1), 0);
    strongroom.audit();
}

#[test]
fn the_fee_of_a_failed_solana_attempt_is_posted_and_attested() {
    let network = Network::SOLANA_DEVNET;
    let mut strongroom = Deployment::temporary(Networks::with_solana());
    let (sol, _, max_fee) = amounts(network);
    let token: Asset = "solana-devnet/usdx".parse().unwrap();
    let mint = strongroom.networks.solana().create_extended_token("");
    strongroom.staff.admit(token, &format!("token22:{mint}"));
    let destination = strongroom.allowlisted_address(network);
    let house = strongroom.staff.open_account(network);
    strongroom.deposit(&house, sol);
    let custody = strongroom.staff.open_token_account(&house, token);
    strongroom.networks.solana().pay_token(&mint, &destination, 1);
    strongroom.deposit_token(&custody, &mint, 1_000);
    strongroom.enroll_observer("");
    strongroom.observer().start();
    let (staff, node) = (&strongroom.staff, strongroom.networks.solana());
    let payment = Withdrawal { custody, destination, amount: 100, max_fee };
    let response =
        staff.initiator().post("/transactions", &staff.request_token(&payment, token)).ok();
    let transfer = text(&response, "id");
    staff.approve(&text(&response, "approval_id"));
    staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);

    // The payee requires a memo only between the broadcast and the block.
    node.demand_memo(&mint, &payment.destination, true);
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    node.demand_memo(&mint, &payment.destination, false);
    assert!(node.balance(&house.address) < sol, "the attempt has cost a fee");
    staff.await_reason_mentioning(&transfer, "The recipient got nothing");
    strongroom.networks.mine(network, EXPIRED);
    staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);
    let details = strongroom.settle(network, &transfer);
    assert_eq!(node.token_balance(&mint, &payment.destination), 101);
    assert_eq!(fee_paid(&details), sol - node.balance(&house.address));
    assert_eq!(staff.available(&house.account), node.balance(&house.address));
    staff.initiator().wait(&format!("/transactions/{transfer}"), TIMEOUT, |transaction| {
        transaction["attestations"] == 1
    });
    strongroom.assert_reconciles(network);
    strongroom.audit_and_stop();
}
