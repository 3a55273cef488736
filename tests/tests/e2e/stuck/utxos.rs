//! Stuck withdrawals on litecoind: bumped by RBF (BIP 125) if its settings allow that, and
//! otherwise by CPFP.

use serde_json::{Value, json};
use strongroom_api_types::{AttemptPurpose, AttemptRow, TransferState};
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_harness::steps::{AttemptStage, FINALIZED_DEPTH, fee_paid};
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, Withdrawal, text};
use strongroom_sandbox::reasons::state_reason;
use strongroom_sandbox::regtest::{BitcoinRegtest as _, Core};
use strongroom_sandbox::timeouts::wait_until;

use super::start;

const NETWORK: Network = Network::LITECOIN_REGTEST;
/// A max fee of about two base units per virtual byte. The node relays such a transaction, but the
/// fee estimate is ten.
const CHEAP: u128 = 400;
const RAISED: u128 = 60_000;

fn pool(strongroom: &Deployment) -> Vec<String> {
    let pool = strongroom.networks.litecoin.must("getrawmempool", json!([]));
    let ids = pool.as_array().unwrap().iter();
    ids.map(|id| id.as_str().unwrap().to_owned()).collect()
}

fn fee_of(attempt: &AttemptRow) -> u128 {
    attempt.fee.units()
}

#[test]
fn a_cheap_payment_is_replaced_or_canceled() {
    let networks = Networks::with_rbf();
    let (mut strongroom, payments) = start(networks, NETWORK, 4);

    // Replaced once the max fee is raised, and not before.
    let transfer = strongroom.staff.start_withdrawal(&payments[0].with_max_fee(CHEAP));
    let first = strongroom.staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    strongroom.staff.await_reason(&transfer, "plan_above_max_fee");
    assert_eq!(pool(&strongroom), [first.txid.as_ref().unwrap().to_string()]);
    strongroom.staff.raise_max_fee(&transfer, RAISED);
    let second = strongroom.staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);
    assert_eq!(
        pool(&strongroom),
        [second.txid.as_ref().unwrap().to_string()],
        "the node has replaced it"
    );
    assert!(fee_of(&first) <= CHEAP && fee_of(&second) > fee_of(&first));
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    let details = strongroom.staff.await_state(&transfer, &[TransferState::Confirmed]);
    assert_eq!(details.transaction.txid, second.txid);
    assert_eq!(fee_paid(&details), fee_of(&second));

    // The server is killed after the replacement is recorded, before a signer has read it.
    let transfer = strongroom.staff.start_withdrawal(&payments[1].with_max_fee(CHEAP));
    strongroom.staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    strongroom.signal_signers("STOP");
    strongroom.staff.raise_max_fee(&transfer, RAISED);
    strongroom.staff.await_attempt(&transfer, 2, AttemptStage::Authorized);
    strongroom.server.kill();
    strongroom.signal_signers("CONT");
    strongroom.server.start();
    strongroom.staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);
    // The server is killed again after the node has the replacement.
    strongroom.server.kill();
    strongroom.server.start();
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    let details = strongroom.staff.await_state(&transfer, &[TransferState::Confirmed]);
    assert_eq!(details.attempts.len(), 2);

    // The first transaction confirms while the second is being signed and the server is down.
    let transfer = strongroom.staff.start_withdrawal(&payments[2].with_max_fee(CHEAP));
    let first = strongroom.staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    strongroom.signal_signers("STOP");
    strongroom.staff.raise_max_fee(&transfer, RAISED);
    strongroom.staff.await_attempt(&transfer, 2, AttemptStage::Authorized);
    strongroom.server.kill();
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    // A server starts only once a signer responds. One alone can't sign.
    strongroom.signers[0].signal("CONT");
    strongroom.server.start();
    let details = strongroom.staff.await_state(&transfer, &[TransferState::Confirmed]);
    strongroom.signal_signers("CONT");
    assert_eq!(details.transaction.txid, first.txid);
    assert_eq!(fee_paid(&details), fee_of(&first));

    // On-chain cancellation: a quorum approves it, and a conflicting transaction invalidates the
    // withdrawal.
    let before = strongroom.staff.available(&payments[0].custody.account);
    let transfer = strongroom.staff.start_withdrawal(&payments[3].with_max_fee(RAISED));
    let paid = strongroom.staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    strongroom.staff.cancel_stuck(&transfer);
    let canceled = strongroom.staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);
    assert_eq!(canceled.purpose, AttemptPurpose::Cancellation);
    assert_eq!(pool(&strongroom), [canceled.txid.as_ref().unwrap().to_string()]);
    assert!(fee_of(&canceled) > fee_of(&paid));
    strongroom.networks.mine(NETWORK, FINALIZED_DEPTH);
    let details = strongroom.staff.await_state(&transfer, &[TransferState::CanceledOnChain]);
    let left = strongroom.staff.available(&payments[0].custody.account);
    assert_eq!(left, before - fee_paid(&details), "everything but the fee is the client's again");
    strongroom.audit();
}

/// Spends the payee's output in a large transaction, whose fee a replacement would have to exceed.
fn pin(node: &Core, txid: &str, payment: &Withdrawal) {
    // BIP 69 puts the payment before the larger change.
    let inputs = json!([{ "txid": txid, "vout": 0 }]);
    let share = format!("0.{:08}", (payment.amount - 4_000) / 60);
    let outputs: Vec<_> = (0..60).map(|_| json!({ node.new_address(): share })).collect();
    let unsigned = node.must("createrawtransaction", json!([inputs, outputs]));
    let signed = node.must("signrawtransactionwithwallet", json!([unsigned]));
    node.must("sendrawtransaction", json!([signed["hex"]]));
}

/// Makes a cheap withdrawal, pins it and raises its max fee. Returns the transfer once the node has
/// rejected the replacement (attempt 2) and accepted a child (attempt 3).
fn pinned_with_child(strongroom: &Deployment, payment: &Withdrawal, max_fee: u128) -> String {
    let staff = &strongroom.staff;
    let transfer = staff.start_withdrawal(&payment.with_max_fee(CHEAP));
    let parent = staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    pin(&strongroom.networks.litecoin, parent.txid.as_ref().unwrap().as_str(), payment);
    staff.raise_max_fee(&transfer, max_fee);
    let child = staff.await_attempt(&transfer, 3, AttemptStage::Broadcast);
    assert_eq!((child.purpose, child.parent), (AttemptPurpose::Cpfp, Some(1)));
    let details = staff.await_state(&transfer, &[TransferState::Broadcast]);
    assert_eq!(details.transaction.txid, parent.txid);
    assert!(pool(strongroom).contains(&child.txid.as_ref().unwrap().to_string()));
    transfer
}

/// Mines empty blocks until the transfer's details satisfy `is_done`.
fn leave_out_until(strongroom: &Deployment, transfer: &str, is_done: impl Fn(&Value) -> bool) {
    wait_until("the server reacts to the stall", || {
        strongroom.networks.litecoin.mine_empty(1);
        is_done(
            &strongroom.staff.initiator().get(&format!("/transactions/{transfer}/details")).ok(),
        )
    });
}

/// Mines the mempool, and asserts that there are `attempts` in total, all of which confirmed except
/// for the second, the rejected replacement.
fn assert_package_confirms(strongroom: &Deployment, transfer: &str, attempts: usize) {
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    let details = strongroom.staff.await_state(transfer, &[TransferState::Confirmed]);
    let made = &details.attempts;
    assert_eq!(made.len(), attempts);
    assert_eq!(details.transaction.txid, made[0].txid);
    assert_eq!(fee_paid(&details), made.iter().map(fee_of).sum::<u128>() - fee_of(&made[1]));
}

#[test]
#[ignore = "slow"]
fn a_pinned_withdrawal_confirms_with_a_child_that_can_be_bumped() {
    let (strongroom, payments) = start(Networks::with_rbf(), NETWORK, 1);
    let transfer = pinned_with_child(&strongroom, &payments[0], RAISED);
    assert_package_confirms(&strongroom, &transfer, 3);

    let transfer = pinned_with_child(&strongroom, &payments[1], RAISED);
    leave_out_until(&strongroom, &transfer, |details| !details["attempts"][3].is_null());
    strongroom.staff.await_attempt(&transfer, 4, AttemptStage::Broadcast);
    assert_package_confirms(&strongroom, &transfer, 4);
    strongroom.audit();
}

/// litecoind refuses replacements by default. Attempt 2 is the rejected replacement, and the later
/// attempts are CPFP children.
#[test]
fn if_the_node_refuses_replacements_a_chain_of_children_pays_the_fee() {
    let (strongroom, payments) = start(Networks::without_bitcoin(), NETWORK, 1);
    let staff = &strongroom.staff;
    let transfer = staff.start_withdrawal(&payments[0].with_max_fee(CHEAP));
    staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    let stuck = staff.await_reason(&transfer, "stuck_at_max_fee").transaction;
    let suggested = text(&state_reason(&stuck).unwrap().params["sufficient_max_fee"], "amount");
    staff.raise_max_fee(&transfer, suggested.parse().unwrap());
    staff.await_attempt(&transfer, 3, AttemptStage::Broadcast);
    staff.raise_max_fee(&transfer, RAISED);
    leave_out_until(&strongroom, &transfer, |details| !details["attempts"][3].is_null());
    staff.await_attempt(&transfer, 4, AttemptStage::Broadcast);
    // A block takes only the start of the chain, and later ones keep leaving out the rest.
    let node = &strongroom.networks.litecoin;
    let mined = [1, 3]
        .map(|attempt| staff.await_attempt(&transfer, attempt, AttemptStage::Signed).txid.unwrap());
    node.must("generateblock", json!([node.new_address(), mined]));
    leave_out_until(&strongroom, &transfer, |details| !details["attempts"][4].is_null());
    let last = staff.await_attempt(&transfer, 5, AttemptStage::Broadcast);
    assert!(pool(&strongroom).contains(&last.txid.unwrap().to_string()));
    assert_eq!(pool(&strongroom).len(), 2);
    assert_package_confirms(&strongroom, &transfer, 5);

    // A cancellation can't displace a payment.
    let transfer = strongroom.staff.start_withdrawal(&payments[1]);
    strongroom.staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    strongroom.staff.cancel_stuck(&transfer);
    strongroom.staff.await_reason(&transfer, "stuck_behind_mempool_conflict");
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    strongroom.staff.await_state(&transfer, &[TransferState::Confirmed]);
    strongroom.audit();
}
