//! Payments on Starknet while the price of gas rises. Its test node has no mempool, so it refuses them until they offer
//! enough.

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_sandbox::deployment::Networks;
use strongroom_sandbox::journey::{amounts, text};

use super::{Desk, fee};

/// The price of gas at first, in fri. Transactions offer twice as much.
const PRICE: u64 = 1_000_000_000;

/// Enough for 62 million L2 gas at twice the price, and not at three times.
const CHEAP: u128 = 130_000_000_000_000_000;

/// Makes a payment. The price of gas rises before signers can sign it.
fn pay_while_prices_rise(desk: &mut Desk, fee_cap: u128) -> String {
    desk.signers("STOP");
    let transfer = desk.pay(fee_cap);
    desk.attempt(&transfer, 1, "authorised_at");
    desk.strongroom.networks.starknet().set_price(3 * PRICE);
    desk.signers("CONT");
    transfer
}

#[test]
#[ignore = "needs starknet-devnet, which takes 20 minutes to build: `make test-all`"]
fn a_starknet_payment_is_made_again_with_a_higher_fee() {
    let root = tempfile::tempdir().unwrap();
    let network = Network::STARKNET_DEV;
    let mut desk = Desk::found(root.path(), Networks::with_starknet(), network, 1);
    let (_, amount, cap) = amounts(network);
    desk.change_policy(|policy| {
        policy["cancellation_fees"] = json!({ network.name(): cap.to_string() });
    });
    // The first payment goes to the last destination, the second to the one before.
    let destinations = desk.destinations.clone();
    let received =
        |desk: &Desk, at: usize| desk.strongroom.networks.starknet().balance(&destinations[at]);

    let transfer = pay_while_prices_rise(&mut desk, cap);
    let second = desk.attempt(&transfer, 2, "broadcast_at");
    desk.mine();
    let story = desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    assert_eq!(story["transaction"]["txid"], second["txid"]);
    assert!(fee(&story) <= text(&second, "fee").parse().unwrap());
    assert_eq!(received(&desk, 3), amount / 10, "paid once");

    // The approved fee isn't enough any more.
    desk.strongroom.networks.starknet().set_price(PRICE);
    let transfer = pay_while_prices_rise(&mut desk, CHEAP);
    desk.alarms("above the cap");
    desk.abandon(&transfer);
    desk.story(&transfer, |story| {
        let is_cancelled = |attempt: &Value| {
            attempt["purpose"] == "cancellation" && !attempt["broadcast_at"].is_null()
        };
        story["attempts"].as_array().unwrap().iter().any(is_cancelled)
    });
    desk.mine_until_settled();
    desk.strongroom.desk.wait_for(&transfer, &["abandoned"]);
    assert_eq!(received(&desk, 2), 0);

    let transfer = desk.pay(cap);
    desk.attempt(&transfer, 1, "broadcast_at");
    desk.mine();
    desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    desk.audit();
}
