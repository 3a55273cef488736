//! Stuck payments on anvil: replaced by account nonce, dropped by the node, or needed by later
//! nonces.

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_sandbox::deployment::Networks;
use strongroom_sandbox::journey::{FINAL, amounts, text};

use super::{Desk, fee};

const GWEI: u128 = 1_000_000_000;

/// Waits until the node has a transaction in its pool or in a block.
fn has(desk: &Desk, transaction: &str) {
    let started = std::time::Instant::now();
    let node = &desk.strongroom.networks.ethereum;
    let id = format!("0x{transaction}");
    while node.must("eth_getTransactionByHash", json!([id])).is_null() {
        assert!(started.elapsed() < strongroom_sandbox::journey::TIMEOUT, "{id} did not come");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}

#[test]
fn a_dropped_payment_is_sent_again_and_a_cheap_one_is_replaced() {
    let root = tempfile::tempdir().unwrap();
    let network = Network::ETHEREUM_DEV;
    let mut desk = Desk::found(root.path(), Networks::without_bitcoin(), network, 1);
    let cap = amounts(network).2;

    // The node drops the transaction, and the server submits it again.
    let transfer = desk.pay(cap);
    let first = desk.attempt(&transfer, 1, "broadcast_at");
    let id = text(&first, "txid");
    let node = &desk.strongroom.networks.ethereum;
    node.must("anvil_dropTransaction", json!([format!("0x{id}")]));
    has(&desk, &id);

    // The base fee rises above the offered fee, so the same nonce is used with a higher one.
    let base = format!("{:#x}", 20 * GWEI);
    desk.strongroom.networks.ethereum.must("anvil_setNextBlockBaseFeePerGas", json!([base]));
    let second = desk.attempt(&transfer, 2, "broadcast_at");
    has(&desk, &text(&second, "txid"));
    desk.mine();
    let story = desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    assert_eq!(story["transaction"]["txid"], second["txid"]);
    assert!(fee(&story) <= text(&second, "fee").parse().unwrap());

    // Abandoned: a transaction of 0 to the wallet itself uses the same nonce.
    let before = desk.strongroom.desk.available(&desk.custody.account);
    let transfer = desk.pay(cap);
    desk.attempt(&transfer, 1, "broadcast_at");
    desk.abandon(&transfer);
    let cancelled = desk.attempt(&transfer, 2, "broadcast_at");
    assert_eq!(cancelled["purpose"], "cancellation");
    desk.mine_until_settled();
    let story = desk.strongroom.desk.wait_for(&transfer, &["abandoned"]);
    let left = desk.strongroom.desk.available(&desk.custody.account);
    assert_eq!(left, before - fee(&story));
    desk.audit();
}

#[test]
fn a_nonce_that_a_later_payment_needs_is_used_by_a_cancellation() {
    let root = tempfile::tempdir().unwrap();
    let network = Network::ETHEREUM_DEV;
    let mut desk = Desk::found(root.path(), Networks::without_bitcoin(), network, 1);
    let cap = amounts(network).2;
    let forbidden = desk.destinations.last().unwrap().clone();

    // Both payments have their nonces, but no signer has read them.
    let (first, first_question) = desk.ask(cap);
    let (second, second_question) = desk.ask(cap);
    desk.signers("STOP");
    desk.strongroom.desk.approve(&first_question);
    desk.attempt(&first, 1, "authorised_at");
    desk.strongroom.desk.approve(&second_question);
    desk.attempt(&second, 1, "authorised_at");

    // The first destination is removed from the allowlist, and signers apply the current policy.
    desk.change_policy(|policy| {
        let destinations = policy["destinations"].as_array_mut().unwrap();
        destinations.retain(|destination| destination["address"] != forbidden.as_str());
    });
    desk.signers("CONT");
    desk.attempt(&second, 1, "broadcast_at");
    let cancelled = desk.attempt(&first, 2, "authorised_at");
    assert_eq!(cancelled["purpose"], "cancellation");
    // The server is killed meanwhile.
    desk.restart();
    desk.attempt(&first, 2, "broadcast_at");
    desk.mine_until_settled();
    desk.strongroom.desk.wait_for(&second, &["confirmed"]);
    desk.strongroom.desk.wait_for(&first, &["abandoned"]);
    desk.audit();
}

#[test]
fn a_payment_undone_by_a_reorganisation_is_sent_again() {
    let root = tempfile::tempdir().unwrap();
    let network = Network::ETHEREUM_DEV;
    let mut desk = Desk::found(root.path(), Networks::without_bitcoin(), network, 1);
    let transfer = desk.pay(amounts(network).2);
    let sent = desk.attempt(&transfer, 1, "broadcast_at");
    desk.mine();
    let story = desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    let left = desk.strongroom.desk.available(&desk.custody.account);

    desk.strongroom.networks.ethereum.reorganise(FINAL);
    let undone = desk.strongroom.desk.wait_for(&transfer, &["broadcast"]);
    assert_eq!(undone["transaction"]["paid"], Value::Null);
    desk.alarms("a reorganisation has undone the transfer");
    has(&desk, &text(&sent, "txid"));
    let available = desk.strongroom.desk.available(&desk.custody.account);
    assert_eq!(available, left, "the client stays debited");

    desk.mine();
    let again = desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    assert_eq!(again["transaction"]["txid"], story["transaction"]["txid"]);
    assert_ne!(again["transaction"]["block_hash"], story["transaction"]["block_hash"]);
    desk.audit();
}

#[test]
fn a_payment_whose_nonce_was_used_elsewhere_can_be_repeated() {
    let root = tempfile::tempdir().unwrap();
    let network = Network::ETHEREUM_DEV;
    let mut desk = Desk::found(root.path(), Networks::without_bitcoin(), network, 1);
    let cap = amounts(network).2;

    // Another program with a copy of the key pays twice.
    let node = &desk.strongroom.networks.ethereum;
    let own = &desk.custody.address;
    node.must("anvil_impersonateAccount", json!([own]));
    let payment = json!({ "from": own, "to": desk.destinations[0], "value": "0x1" });
    let foreign = node.must("eth_sendTransaction", json!([payment]));
    node.must("eth_sendTransaction", json!([payment]));
    desk.mine();

    let transfer = desk.pay(cap);
    desk.alarms("The account's next nonce is 2");
    // Only the payment's approvers can declare that none of its transactions will ever confirm.
    let excluded_by = json!({ "transaction": foreign, "next_nonce": 2 });
    let remedy = json!({ "abandon": { "excluded_by": excluded_by } });
    desk.strongroom.desk.approve(&desk.propose(&transfer, &remedy));
    desk.strongroom.desk.wait_for(&transfer, &["failed"]);

    let again = desk.pay(cap);
    desk.attempt(&again, 1, "broadcast_at");
    desk.mine();
    desk.strongroom.desk.wait_for(&again, &["confirmed"]);
    desk.audit();
}

#[test]
fn a_payment_that_became_too_cheap_is_cancelled() {
    let root = tempfile::tempdir().unwrap();
    let network = Network::ETHEREUM_DEV;
    let mut desk = Desk::found(root.path(), Networks::without_bitcoin(), network, 1);
    let (_, _, cap) = amounts(network);
    desk.change_policy(|policy| {
        policy["cancellation_fees"] = json!({ network.name(): cap.to_string() });
    });
    let before = desk.strongroom.desk.available(&desk.custody.account);

    // The base fee rises above the first payment's fee cap, and the second payment waits for the
    // first one's nonce.
    let cheap = 21_000 * 8 * GWEI;
    let first = desk.pay(cheap);
    desk.attempt(&first, 1, "broadcast_at");
    let second = desk.pay(cap);
    desk.attempt(&second, 1, "broadcast_at");
    let base = format!("{:#x}", 20 * GWEI);
    desk.strongroom.networks.ethereum.must("anvil_setNextBlockBaseFeePerGas", json!([base]));
    desk.alarms("the fee cap must be raised");
    desk.attempt(&second, 2, "broadcast_at");

    desk.abandon(&first);
    desk.story(&first, |story| {
        let is_cancelled = |attempt: &Value| {
            attempt["purpose"] == "cancellation" && !attempt["broadcast_at"].is_null()
        };
        story["attempts"].as_array().unwrap().iter().any(is_cancelled)
    });
    desk.mine();
    let paid = desk.strongroom.desk.wait_for(&second, &["confirmed"]);
    desk.mine_until_settled();
    let story = desk.strongroom.desk.wait_for(&first, &["abandoned"]);
    assert!(fee(&story) > cheap, "{story}");
    let spent = amounts(network).1 / 10 + fee(&paid) + cheap;
    let left = desk.strongroom.desk.available(&desk.custody.account);
    assert_eq!(left, before - spent, "the institution bears what is above the approved fee cap");
    desk.audit();
}
