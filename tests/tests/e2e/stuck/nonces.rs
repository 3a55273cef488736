//! Stuck withdrawals on anvil: replaced at the same nonce, dropped by the node, or blocking later
//! nonces.
//!
//! An *attempt* is one of the transactions built for a withdrawal. A withdrawal is *overdrawn* if a
//! reorg removes the deposit that backed it.

use serde_json::json;
use strongroom_api_types::{AttemptPurpose, TransferState};
use strongroom_domain::{Network, key::Protocol};
use strongroom_harness::prelude::*;
use strongroom_harness::steps::{AttemptStage, FINALIZED_DEPTH, fee_paid};
use strongroom_sandbox::deployment::{Deployment, Networks, run};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, TIMEOUT, amounts, text};

use super::start;

pub(super) const GWEI: u128 = 1_000_000_000;

/// Waits until the node has a transaction in its pool or in a block.
fn await_known_to_node(strongroom: &Deployment, transaction: &str) {
    let started = std::time::Instant::now();
    let node = &strongroom.networks.ethereum;
    let id = format!("0x{transaction}");
    while node.must("eth_getTransactionByHash", json!([id])).is_null() {
        assert!(started.elapsed() < TIMEOUT, "{id} did not come");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}

#[test]
fn an_overdrawn_withdrawal_frees_its_nonce_without_paying() {
    let network = Network::ETHEREUM_DEV;
    let (strongroom, payments) = start(Networks::without_bitcoin(), network, 1);
    let (staff, node) = (&strongroom.staff, &strongroom.networks.ethereum);
    let mut unbacked = payments[0].clone();
    let backed = staff.available(&unbacked.custody.account);
    strongroom.deposit(&unbacked.custody, backed);
    unbacked.amount = backed;
    let (transfer, proposal) = staff.request_withdrawal(&unbacked);
    strongroom.signal_signers("STOP");
    staff.approve(&proposal);
    staff.await_state(&transfer, &[TransferState::Signing]);
    node.reorg(CONFIRMED_DEPTH);
    node.mine(1);
    staff.await_available(&unbacked.custody.account, 0);
    strongroom.signal_signers("CONT");
    staff.await_state(&transfer, &[TransferState::Failed]);
    staff.await_available(&unbacked.custody.account, backed);
    strongroom.withdraw(&payments[1]);
}

#[test]
fn an_overdrawn_withdrawal_is_canceled_when_it_needs_a_fee_bump() {
    let network = Network::ETHEREUM_DEV;
    let (strongroom, payments) = start(Networks::without_bitcoin(), network, 1);
    let (staff, node) = (&strongroom.staff, &strongroom.networks.ethereum);
    let mut unbacked = payments[0].clone();
    let backed = staff.available(&unbacked.custody.account);
    // The wallet can still pay after the reorg, but the account can't cover the max fee.
    unbacked.amount = backed - unbacked.max_fee / 2;
    strongroom.deposit(&unbacked.custody, backed);
    let transfer = staff.start_withdrawal(&unbacked);
    let payment =
        format!("0x{}", staff.await_attempt(&transfer, 1, AttemptStage::Broadcast).txid.unwrap());
    strongroom.server.signal("STOP");
    node.must("anvil_dropTransaction", json!([payment]));
    node.reorg(CONFIRMED_DEPTH);
    node.mine(1);
    strongroom.server.signal("CONT");
    staff.await_alert("client_owes_overdraft");

    node.must("anvil_setNextBlockBaseFeePerGas", json!([format!("{:#x}", 20 * GWEI)]));
    assert_eq!(
        staff.await_attempt(&transfer, 2, AttemptStage::Broadcast).purpose,
        AttemptPurpose::Cancellation
    );
    strongroom.networks.mine(network, FINALIZED_DEPTH);
    let details = staff.await_state(&transfer, &[TransferState::CanceledOnChain]);
    staff.await_available(&unbacked.custody.account, backed - fee_paid(&details));
    strongroom.withdraw(&payments[1]);
    strongroom.audit();
}

#[test]
fn a_dropped_payment_is_sent_again_and_a_cheap_one_is_replaced() {
    let network = Network::ETHEREUM_DEV;
    let (strongroom, payments) = start(Networks::without_bitcoin(), network, 1);
    let staff = &strongroom.staff;

    // The node drops the transaction, and the server submits it again.
    let transfer = staff.start_withdrawal(&payments[0]);
    let first = staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    let id = first.txid.as_ref().unwrap().to_string();
    let node = &strongroom.networks.ethereum;
    node.must("anvil_dropTransaction", json!([format!("0x{id}")]));
    await_known_to_node(&strongroom, &id);

    // The base fee rises above the offered fee, so the same nonce is used with a higher one.
    let base = format!("{:#x}", 20 * GWEI);
    strongroom.networks.ethereum.must("anvil_setNextBlockBaseFeePerGas", json!([base]));
    let second = staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);
    await_known_to_node(&strongroom, second.txid.as_ref().unwrap().as_str());
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    let details = staff.await_state(&transfer, &[TransferState::Confirmed]);
    assert_eq!(details.transaction.txid, second.txid);
    assert!(fee_paid(&details) <= second.fee.units());

    // Cancellation: a zero-value transaction to the wallet itself uses the same nonce.
    let before = staff.available(&payments[0].custody.account);
    let transfer = staff.start_withdrawal(&payments[1]);
    staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    staff.cancel_stuck(&transfer);
    let canceled = staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);
    assert_eq!(canceled.purpose, AttemptPurpose::Cancellation);
    strongroom.networks.mine(network, FINALIZED_DEPTH);
    let details = staff.await_state(&transfer, &[TransferState::CanceledOnChain]);
    let left = staff.available(&payments[0].custody.account);
    assert_eq!(left, before - fee_paid(&details));
    strongroom.audit();
}

#[test]
fn a_withdrawal_above_a_spending_limit_waits_unless_it_blocks_a_signed_one() {
    let network = Network::ETHEREUM_DEV;
    let (mut strongroom, [large, small, ..]) = start(Networks::without_bitcoin(), network, 1);
    let small = small.divided_by(10);
    // The last signer has the HSM.
    strongroom.signers[3].limit_spending(&[(network, large.amount)]);
    let staff = &strongroom.staff;
    let blocking = staff.start_withdrawal(&large);
    staff.await_reason(&blocking, "signer_limit_exceeded");
    staff.await_alert("spending_limit_reached");
    let later = staff.start_withdrawal(&small);
    let second = staff.await_attempt(&blocking, 2, AttemptStage::Broadcast);
    assert_eq!(second.purpose, AttemptPurpose::Cancellation);
    strongroom.settle(network, &later);
    strongroom.networks.mine(network, FINALIZED_DEPTH);
    staff.await_state(&blocking, &[TransferState::CanceledOnChain]);

    let waiting = staff.start_withdrawal(&large);
    staff.await_reason(&waiting, "signer_limit_exceeded");
    strongroom.signers[3].limit_spending(&[(network, 5 * large.amount)]);
    strongroom.settle(network, &waiting);
    let status = run(&strongroom.signers[3].command("status"));
    assert!(status.contains("spending limit on ethereum-dev: 0.22"), "{status}");
    assert!(status.contains(" of 1 ETH used"), "{status}");
    strongroom.audit();
}

#[test]
fn a_nonce_that_a_later_payment_needs_is_used_by_a_cancellation() {
    let network = Network::ETHEREUM_DEV;
    let (mut strongroom, payments) = start(Networks::without_bitcoin(), network, 1);
    let forbidden = &payments[0].destination;

    // Both payments have their nonces, but no signer has read them.
    let (first, first_proposal) = strongroom.staff.request_withdrawal(&payments[0]);
    let (second, second_proposal) = strongroom.staff.request_withdrawal(&payments[1]);
    strongroom.signal_signers("STOP");
    strongroom.staff.approve(&first_proposal);
    strongroom.staff.await_attempt(&first, 1, AttemptStage::Authorized);
    strongroom.staff.approve(&second_proposal);
    strongroom.staff.await_attempt(&second, 1, AttemptStage::Authorized);

    // The first destination is removed from the allowlist, and signers apply the current policy.
    let mut policy = strongroom.staff.policy();
    let destinations = policy["destinations"].as_array_mut().unwrap();
    destinations.retain(|destination| destination["address"] != forbidden.as_str());
    strongroom.staff.enact(policy);
    strongroom.signal_signers("CONT");
    strongroom.staff.await_attempt(&second, 1, AttemptStage::Broadcast);
    let canceled = strongroom.staff.await_attempt(&first, 2, AttemptStage::Authorized);
    assert_eq!(canceled.purpose, AttemptPurpose::Cancellation);
    // The server is killed meanwhile.
    strongroom.server.kill();
    strongroom.server.start();
    strongroom.staff.await_attempt(&first, 2, AttemptStage::Broadcast);
    strongroom.networks.mine(network, FINALIZED_DEPTH);
    strongroom.staff.await_state(&second, &[TransferState::Confirmed]);
    strongroom.staff.await_state(&first, &[TransferState::CanceledOnChain]);
    strongroom.audit();
}

#[test]
fn a_payment_undone_by_a_reorg_is_sent_again() {
    let network = Network::ETHEREUM_DEV;
    let (strongroom, payments) = start(Networks::without_bitcoin(), network, 1);
    let staff = &strongroom.staff;
    let transfer = staff.start_withdrawal(&payments[0]);
    let sent = staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    let details = staff.await_state(&transfer, &[TransferState::Confirmed]);
    let left = staff.available(&payments[0].custody.account);

    strongroom.networks.ethereum.reorg(CONFIRMED_DEPTH);
    let undone = staff.await_state(&transfer, &[TransferState::Broadcast]);
    assert_eq!(undone.transaction.paid, None);
    staff.await_alert("confirmation_reverted");
    await_known_to_node(&strongroom, sent.txid.as_ref().unwrap().as_str());
    let available = staff.available(&payments[0].custody.account);
    assert_eq!(available, left, "the client stays debited");

    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    let again = staff.await_state(&transfer, &[TransferState::Confirmed]);
    assert_eq!(again.transaction.txid, details.transaction.txid);
    assert_ne!(again.transaction.block_hash, details.transaction.block_hash);
    strongroom.audit();
}

#[test]
fn a_payment_whose_nonce_was_used_elsewhere_can_be_repeated() {
    let network = Network::ETHEREUM_DEV;
    let (strongroom, payments) = start(Networks::without_bitcoin(), network, 1);
    let staff = &strongroom.staff;

    // Other software with a copy of the key makes two payments.
    let node = &strongroom.networks.ethereum;
    let own = &payments[0].custody.address;
    node.must("anvil_impersonateAccount", json!([own]));
    let payment = json!({ "from": own, "to": payments[3].destination, "value": "0x1" });
    let foreign = node.must("eth_sendTransaction", json!([payment]));
    node.must("eth_sendTransaction", json!([payment]));
    strongroom.networks.mine(network, CONFIRMED_DEPTH);

    let transfer = staff.start_withdrawal(&payments[0]);
    assert!(staff.await_alert("foreign_transaction_confirmed").message.contains("next nonce is 2"));
    // Only the payment's approvers can declare that none of its transactions will ever confirm.
    let excluded_by = json!({ "transaction": foreign, "next_nonce": 2 });
    let action = json!({ "cancel_on_chain": { "excluded_by": excluded_by } });
    staff.resolve_stuck(&transfer, &action);
    staff.await_state(&transfer, &[TransferState::Failed]);

    let again = staff.start_withdrawal(&payments[1]);
    staff.await_attempt(&again, 1, AttemptStage::Broadcast);
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    staff.await_state(&again, &[TransferState::Confirmed]);
    strongroom.audit();
}

#[test]
fn a_sweep_whose_deposit_was_reorged_away_is_canceled_without_a_vote() {
    let network = Network::ETHEREUM_DEV;
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let (staff, node) = (&strongroom.staff, &strongroom.networks.ethereum);
    let (deposited, ..) = amounts(network);
    let home = staff.open_account_with_key(staff.key_of(Protocol::Dkls23Secp256k1), network);
    strongroom.deposit(&home, deposited);
    staff.set_gas_station(&home);
    let client = staff.open_another_account(&home);
    strongroom.deposit(&client, deposited);
    let path = format!("/transactions?wallet_id={}&state=broadcast", home.wallet);
    let sweeps = staff.initiator().wait(&path, TIMEOUT, |sweeps| sweeps["data"][0].is_object());
    let sweep = text(&sweeps["data"][0], "id");
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    staff.await_state(&sweep, &[TransferState::Confirmed]);
    node.reorg(2 * CONFIRMED_DEPTH);
    node.mine(1);
    staff.await_available(&client.account, 0);

    // The address is empty, so the cancellation waits for a gas top-up.
    staff.await_transfer(&sweep, |details| {
        node.mine(1);
        details.attempts.get(1).is_some_and(|attempt| attempt.broadcast_at.is_some())
    });
    strongroom.networks.mine(network, FINALIZED_DEPTH);
    staff.await_state(&sweep, &[TransferState::CanceledOnChain]);
    assert_eq!(staff.available(&client.account), 0, "the gas isn't credited to the client");

    strongroom.deposit(&client, deposited / 2);
    strongroom.await_sweep(&home, network.native_asset());
}
