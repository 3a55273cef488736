//! Stuck payments on litecoind: replaced (BIP 125) if its settings allow that, otherwise with a
//! child transaction.

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_sandbox::deployment::Networks;
use strongroom_sandbox::journey::text;
use strongroom_sandbox::regtest::{BitcoinRegtest as _, Core};

use super::{Desk, fee};

/// About two base units per virtual byte. The node relays it, but the fee estimate is ten.
const CHEAP: u128 = 400;
const RAISED: u128 = 60_000;

fn pool(desk: &Desk) -> Vec<String> {
    let pool = desk.strongroom.networks.litecoin.must("getrawmempool", json!([]));
    let ids = pool.as_array().unwrap().iter();
    ids.map(|id| id.as_str().unwrap().to_owned()).collect()
}

fn fee_of(attempt: &Value) -> u128 {
    text(attempt, "fee").parse().unwrap()
}

#[test]
fn a_cheap_payment_is_replaced_or_cancelled() {
    let root = tempfile::tempdir().unwrap();
    let networks = Networks::without_bitcoin();
    let mut desk = Desk::found(root.path(), networks, Network::LITECOIN_REGTEST, 4);

    // Replaced once the fee cap is raised, and not before.
    let transfer = desk.pay(CHEAP);
    let first = desk.attempt(&transfer, 1, "broadcast_at");
    desk.waits_for(&transfer, "fee cap");
    assert_eq!(pool(&desk), [text(&first, "txid")]);
    desk.raise(&transfer, RAISED);
    let second = desk.attempt(&transfer, 2, "broadcast_at");
    assert_eq!(pool(&desk), [text(&second, "txid")], "the node has replaced it");
    assert!(fee_of(&first) <= CHEAP && fee_of(&second) > fee_of(&first));
    desk.mine();
    let story = desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    assert_eq!(story["transaction"]["txid"], second["txid"]);
    assert_eq!(fee(&story), fee_of(&second));

    // The server is killed after the replacement is recorded, before a signer has read it.
    let transfer = desk.pay(CHEAP);
    desk.attempt(&transfer, 1, "broadcast_at");
    desk.signers("STOP");
    desk.raise(&transfer, RAISED);
    desk.attempt(&transfer, 2, "authorised_at");
    desk.strongroom.server.kill();
    desk.signers("CONT");
    desk.strongroom.server.start();
    desk.attempt(&transfer, 2, "broadcast_at");
    // The server is killed again after the node has the replacement.
    desk.restart();
    desk.mine();
    let story = desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    assert_eq!(story["attempts"].as_array().unwrap().len(), 2);

    // The first transaction confirms while the second is being signed and the server is down.
    let transfer = desk.pay(CHEAP);
    let first = desk.attempt(&transfer, 1, "broadcast_at");
    desk.signers("STOP");
    desk.raise(&transfer, RAISED);
    desk.attempt(&transfer, 2, "authorised_at");
    desk.strongroom.server.kill();
    desk.mine();
    // A server starts only once a signer answers. One alone can't sign.
    desk.strongroom.signers[0].signal("CONT");
    desk.strongroom.server.start();
    let story = desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    desk.signers("CONT");
    assert_eq!(story["transaction"]["txid"], first["txid"]);
    assert_eq!(fee(&story), fee_of(&first));

    // The payment is abandoned: a quorum approves it, and another transaction makes it impossible.
    let before = desk.strongroom.desk.available(&desk.custody.account);
    let transfer = desk.pay(RAISED);
    let paid = desk.attempt(&transfer, 1, "broadcast_at");
    desk.abandon(&transfer);
    let cancelled = desk.attempt(&transfer, 2, "broadcast_at");
    assert_eq!(cancelled["purpose"], "cancellation");
    assert_eq!(pool(&desk), [text(&cancelled, "txid")]);
    assert!(fee_of(&cancelled) > fee_of(&paid));
    desk.mine_until_settled();
    let story = desk.strongroom.desk.wait_for(&transfer, &["abandoned"]);
    let left = desk.strongroom.desk.available(&desk.custody.account);
    assert_eq!(left, before - fee(&story), "everything but the fee is the client's again");
    desk.audit();
}

#[test]
fn if_the_node_refuses_replacements_a_child_pays_the_fee() {
    let root = tempfile::tempdir().unwrap();
    // litecoind's default.
    let networks = Networks { litecoin: Core::litecoind(), ..Networks::without_bitcoin() };
    let mut desk = Desk::found(root.path(), networks, Network::LITECOIN_REGTEST, 1);
    let transfer = desk.pay(CHEAP);
    let first = desk.attempt(&transfer, 1, "broadcast_at");
    desk.waits_for(&transfer, "fee cap");
    desk.raise(&transfer, RAISED);
    // The node refuses the replacement. It is signed, so the server watches for it too.
    desk.attempt(&transfer, 2, "signed_at");
    let child = desk.attempt(&transfer, 3, "broadcast_at");
    assert_eq!(child["purpose"], "child");
    let parent = text(&first, "txid");
    let child_id = text(&child, "txid");
    let mut there = pool(&desk);
    there.sort();
    let mut expected = vec![parent.clone(), child_id];
    expected.sort();
    assert_eq!(there, expected);
    desk.mine();
    let story = desk.strongroom.desk.wait_for(&transfer, &["confirmed"]);
    assert_eq!(story["transaction"]["txid"], parent.as_str());
    assert_eq!(fee(&story), fee_of(&first) + fee_of(&child), "for both together");
    desk.audit();
}
