//! Withdrawals on Starknet while the gas price rises. The test node has no mempool, so it rejects
//! them until they offer enough.

use serde_json::Value;
use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Deployment, Networks, fee_paid};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, FINALIZED_DEPTH, Payment, text};

use super::start;

/// The initial gas price, in fri. Transactions offer twice as much.
const PRICE: u64 = 1_000_000_000;

/// Enough for 62 million L2 gas at twice the price, and not at three times.
const CHEAP: u128 = 130_000_000_000_000_000;

/// Makes a payment. The price of gas rises before signers can sign it.
fn pay_while_prices_rise(strongroom: &Deployment, payment: &Payment) -> String {
    strongroom.signal_signers("STOP");
    let transfer = strongroom.desk.start_withdrawal(payment);
    strongroom.desk.await_attempt(&transfer, 1, "authorized_at");
    strongroom.networks.starknet().set_price(3 * PRICE);
    strongroom.signal_signers("CONT");
    transfer
}

#[test]
#[ignore = "needs starknet"]
fn a_starknet_payment_is_made_again_with_a_higher_fee() {
    let network = Network::STARKNET_DEV;
    let (strongroom, payments) = start(Networks::with_starknet(), network, 1);
    let desk = &strongroom.desk;
    desk.keep_up(&payments[0].custody);
    let received = |at: usize| strongroom.networks.starknet().balance(&payments[at].destination);

    let transfer = pay_while_prices_rise(&strongroom, &payments[0]);
    let second = desk.await_attempt(&transfer, 2, "broadcast_at");
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    let story = desk.wait_for(&transfer, &["confirmed"]);
    assert_eq!(story["transaction"]["txid"], second["txid"]);
    assert!(fee_paid(&story) <= text(&second, "fee").parse().unwrap());
    assert_eq!(received(0), payments[0].amount, "paid once");

    // The approved fee isn't enough any more.
    strongroom.networks.starknet().set_price(PRICE);
    let transfer = pay_while_prices_rise(&strongroom, &payments[1].with_max_fee(CHEAP));
    desk.await_alert("plan_above_max_fee");
    desk.cancel_stuck(&transfer);
    desk.await_transfer(&transfer, |story| {
        let is_canceled = |attempt: &Value| {
            attempt["purpose"] == "cancellation" && !attempt["broadcast_at"].is_null()
        };
        story["attempts"].as_array().unwrap().iter().any(is_canceled)
    });
    strongroom.networks.mine(network, FINALIZED_DEPTH);
    desk.wait_for(&transfer, &["canceled_on_chain"]);
    assert_eq!(received(1), 0);

    let transfer = desk.start_withdrawal(&payments[2]);
    desk.await_attempt(&transfer, 1, "broadcast_at");
    strongroom.networks.mine(network, CONFIRMED_DEPTH);
    desk.wait_for(&transfer, &["confirmed"]);
    strongroom.audit();
}
