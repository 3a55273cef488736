//! Withdrawals on Starknet while the gas price rises. The test node has no mempool, so it rejects
//! them until they offer enough.

use strongroom_api_types::{AttemptPurpose, AttemptRow, TransferState};
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_harness::steps::{AttemptStage, FINALIZED_DEPTH, fee_paid};
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, Withdrawal};

use super::start;

/// The initial gas price, in fri. Transactions offer twice as much.
const PRICE: u64 = 1_000_000_000;

/// A max fee that covers 62 million L2 gas at twice the price, but not at three times.
const CHEAP: u128 = 130_000_000_000_000_000;

/// Makes a payment. The price of gas rises before signers can sign it.
fn pay_while_prices_rise(strongroom: &Deployment, payment: &Withdrawal) -> String {
    strongroom.signal_signers("STOP");
    let transfer = strongroom.staff.start_withdrawal(payment);
    strongroom.staff.await_attempt(&transfer, 1, AttemptStage::Authorized);
    strongroom.networks.starknet().set_price(3 * PRICE);
    strongroom.signal_signers("CONT");
    transfer
}

#[test]
#[ignore = "needs starknet"]
fn a_starknet_payment_is_made_again_with_a_higher_fee() {
    let network = Network::STARKNET_DEV;
    let (strongroom, payments) = start(Networks::with_starknet(), network, 1);
    let staff = &strongroom.staff;
    staff.set_gas_station(&payments[0].custody);
    let received = |at: usize| strongroom.networks.starknet().balance(&payments[at].destination);

    let transfer = pay_while_prices_rise(&strongroom, &payments[0]);
    let second = staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    let details = staff.await_state(&transfer, &[TransferState::Confirmed]);
    assert_eq!(details.transaction.txid, second.txid);
    assert!(fee_paid(&details) <= second.fee.units());
    assert_eq!(received(0), payments[0].amount, "paid once");

    // The approved fee isn't enough any more.
    strongroom.networks.starknet().set_price(PRICE);
    let transfer = pay_while_prices_rise(&strongroom, &payments[1].with_max_fee(CHEAP));
    staff.await_alert("plan_above_max_fee");
    staff.cancel_stuck(&transfer);
    staff.await_transfer(&transfer, |details| {
        let is_canceled = |attempt: &AttemptRow| {
            attempt.purpose == AttemptPurpose::Cancellation && attempt.broadcast_at.is_some()
        };
        details.attempts.iter().any(is_canceled)
    });
    strongroom.networks.mine(network, FINALIZED_DEPTH);
    staff.await_state(&transfer, &[TransferState::CanceledOnChain]);
    assert_eq!(received(1), 0);

    let transfer = staff.start_withdrawal(&payments[2]);
    staff.await_attempt(&transfer, 1, AttemptStage::Broadcast);
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    staff.await_state(&transfer, &[TransferState::Confirmed]);
    strongroom.audit();
}
