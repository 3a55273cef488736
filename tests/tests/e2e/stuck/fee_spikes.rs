//! Withdrawals that a fee spike leaves stuck, against real nodes.
//!
//! With a *subsidy*, the gas station (the account that pays the institution's own fees) pays what a
//! stuck withdrawal needs beyond its approved max fee. A *speed-up* is a fee bump that a user
//! requests.

use serde_json::{Value, json};
use strongroom_api_types::TransferState;
use strongroom_domain::Network;
use strongroom_domain::Priority;
use strongroom_harness::prelude::*;
use strongroom_harness::steps::{AttemptStage, FINALIZED_DEPTH, fee_paid};
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, Withdrawal, text};

use super::{nonces::GWEI, start};

const NETWORK: Network = Network::ETHEREUM_DEV;

fn set_base_fee(strongroom: &Deployment, gwei: u128) {
    let base_fee = format!("{:#x}", gwei * GWEI);
    strongroom.networks.ethereum.must("anvil_setNextBlockBaseFeePerGas", json!([base_fee]));
}

/// Broadcasts a withdrawal with a max fee of 63 gwei per gas, and then raises the base fee to 80.
/// Returns its ID and max fee.
fn withdraw_before_spike(strongroom: &Deployment, payment: &Withdrawal) -> (String, u128) {
    let staff = &strongroom.staff;
    set_base_fee(strongroom, 10);
    let transfer = staff.start_withdrawal(&payment.with_max_fee(21_000 * 63 * GWEI));
    let details = staff.await_state(&transfer, &[TransferState::Broadcast]);
    set_base_fee(strongroom, 80);
    // No later withdrawal is queued behind it yet, so it gets no subsidy.
    staff.await_alert("stuck_at_max_fee");
    (transfer, details.transaction.max_fee.units())
}

/// Waits until an attempt above `max_fee` is broadcast.
fn await_subsidized_attempt(strongroom: &Deployment, transfer: &str, max_fee: u128) {
    strongroom.staff.await_transfer(transfer, |details| {
        let mut attempts = details.attempts.iter();
        attempts.any(|attempt| attempt.fee.units() > max_fee && attempt.broadcast_at.is_some())
    });
}

#[test]
fn queued_withdrawals_confirm_after_a_fee_spike_without_a_vote() {
    let (strongroom, payments) = start(Networks::without_bitcoin(), NETWORK, 1);
    let staff = &strongroom.staff;
    let station = strongroom.funded_wallet(NETWORK, 1);
    staff.set_gas_station(&station);
    let client = &payments[0].custody.account;
    let [client_before, station_before] = [client, &station.account].map(|id| staff.available(id));

    let (first, max_fee) = withdraw_before_spike(&strongroom, &payments[0]);
    let second = staff.start_withdrawal(&payments[1]);
    staff.await_attempt(&second, 1, AttemptStage::Broadcast);
    await_subsidized_attempt(&strongroom, &first, max_fee);
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);

    let [first, second] =
        [first, second].map(|id| staff.await_state(&id, &[TransferState::Confirmed]));
    assert!(fee_paid(&first) > max_fee, "{}", fee_paid(&first));
    assert_eq!(second.fee_subsidy, None);
    let spent = payments[0].amount + max_fee + payments[1].amount + fee_paid(&second);
    assert_eq!(staff.available(client), client_before - spent);
    assert_eq!(staff.available(&station.account), station_before - (fee_paid(&first) - max_fee));
    strongroom.audit();
}

#[test]
fn a_cancellation_above_the_max_fee_alerts_until_a_gas_station_pays() {
    let (strongroom, payments) = start(Networks::without_bitcoin(), NETWORK, 1);
    let staff = &strongroom.staff;
    let station = strongroom.funded_wallet(NETWORK, 1);
    let client = &payments[0].custody.account;
    let before = staff.available(client);

    let (transfer, max_fee) = withdraw_before_spike(&strongroom, &payments[0]);
    staff.cancel_stuck(&transfer);
    staff.await_alert("stuck_without_subsidy");
    staff.set_gas_station(&station);
    await_subsidized_attempt(&strongroom, &transfer, max_fee);
    strongroom.networks.mine(NETWORK, FINALIZED_DEPTH);

    let details = staff.await_state(&transfer, &[TransferState::CanceledOnChain]);
    assert!(fee_paid(&details) > max_fee, "{}", fee_paid(&details));
    assert_eq!(staff.available(client), before - max_fee);
    strongroom.audit();
}

/// With the default timing, nothing else would replace the transaction.
#[test]
fn a_speed_up_bumps_the_fee_at_once_and_can_propose_a_higher_max_fee() {
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let payment = strongroom.prepare_withdrawal(NETWORK, 1);
    let mut request = staff.request(&payment.with_max_fee(payment.max_fee / 2));
    request["priority"] = json!("low");
    let transfer = staff.start_transfer(&request);
    assert_eq!(
        staff.await_state(&transfer, &[TransferState::Broadcast]).transaction.priority,
        Priority::Low
    );

    let path = format!("/transactions/{transfer}/speed-up");
    let sped_up = staff.initiator().post(&path, &json!({})).ok();
    assert_eq!(sped_up.get("recovery_approval_id"), Some(&Value::Null), "{sped_up}");
    staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);
    let raise = json!({ "max_fee": payment.max_fee.to_string() });
    staff.approve(&text(&staff.initiator().post(&path, &raise).ok(), "recovery_approval_id"));
    let last = staff.await_attempt(&transfer, 3, AttemptStage::Broadcast);
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);

    let details = staff.await_state(&transfer, &[TransferState::Confirmed]);
    assert_eq!(details.transaction.txid, last.txid);
    assert_eq!(details.transaction.priority, Priority::High);
    assert_eq!(details.transaction.max_fee.units(), payment.max_fee);
    strongroom.audit();
}
