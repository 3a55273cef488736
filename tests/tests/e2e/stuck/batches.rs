//! Batches on real nodes: ten payees share one transaction, which is replaced and cancelled like any other.

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{Payment, amounts, text};

use super::{Desk, fee};

/// Long enough for a test's approvals, which are all given at the same time.
const GATHERING_MS: u64 = 15_000;
/// Enough for a transaction of one's own at the fee estimate of litecoind, which is ten units per virtual byte.
const FEE_CAP: u128 = 60_000;
/// One litecoin.
const DEPOSIT: u128 = 100_000_000;

fn with_batches(root: &std::path::Path, networks: Networks, network: Network) -> Desk {
    let mut desk = Desk::found(root, networks, network, 0);
    for _ in 0..3 {
        desk.strongroom.deposit(&desk.custody, DEPOSIT);
    }
    desk.strongroom.batch(network, GATHERING_MS);
    desk
}

/// Requests payments to these destinations. Returns them, and their proposals.
fn ask_for(desk: &Desk, destinations: &[String], fee_cap: u128) -> (Vec<String>, Vec<String>) {
    let people = &desk.strongroom.desk;
    let amount = amounts(desk.custody.network).1 / 10;
    let ask = |destination: &String| {
        let custody = desk.custody.clone();
        people.ask(&Payment { custody, destination: destination.clone(), amount, fee_cap })
    };
    destinations.iter().map(ask).unzip()
}

/// Approves payments, and returns the batch that all of them join.
fn approve_together(desk: &Desk, transfers: &[String], proposals: &[String]) -> String {
    let people = &desk.strongroom.desk;
    std::thread::scope(|scope| {
        for proposal in proposals {
            scope.spawn(|| people.approve(proposal));
        }
    });
    let batch_of = |transfer: &String| {
        let story = desk.story(transfer, |story| !story["transaction"]["batch"].is_null());
        text(&story["transaction"], "batch")
    };
    let batch = batch_of(&transfers[0]);
    assert!(transfers.iter().all(|transfer| batch_of(transfer) == batch));
    batch
}

/// Returns approved payments to these destinations, and their batch.
fn pay_together(desk: &Desk, destinations: &[String], fee_cap: u128) -> (Vec<String>, String) {
    let (transfers, proposals) = ask_for(desk, destinations, fee_cap);
    let batch = approve_together(desk, &transfers, &proposals);
    (transfers, batch)
}

fn ended(strongroom: &Deployment, transfers: &[String], state: &str) -> Vec<Value> {
    transfers.iter().map(|transfer| strongroom.desk.wait_for(transfer, &[state])).collect()
}

fn ten_payees_share_a_transaction(networks: Networks, network: Network) {
    let root = tempfile::tempdir().unwrap();
    let mut desk = Desk::found(root.path(), networks, network, 2);
    let (deposit, withdrawal, fee_cap) = amounts(network);
    let amount = withdrawal / 10;
    // Without the setting, a payment has a transaction of its own.
    let single = desk.pay(fee_cap);
    let single = desk.strongroom.settle(network, &single);
    assert!(single["transaction"]["batch"].is_null());

    desk.strongroom.batch(network, GATHERING_MS);
    // Some of them have the same address and amount.
    let destinations: Vec<_> = desk.destinations.iter().cycle().take(10).cloned().collect();
    let (transfers, batch) = pay_together(&desk, &destinations, fee_cap);
    let together = desk.strongroom.settle(network, &batch);
    let txid = text(&together["transaction"], "txid");
    assert!(desk.strongroom.node_knows(network, &txid));
    let stories = ended(&desk.strongroom, &transfers, "confirmed");
    for story in &stories {
        assert_eq!(text(&story["transaction"], "txid"), txid);
        assert_eq!(text(&story["transaction"], "paid"), amount.to_string());
        assert!(fee(story).abs_diff(fee(&together) / 10) <= 1, "{story}");
    }
    assert_eq!(stories.iter().map(fee).sum::<u128>(), fee(&together));
    let alone = 10 * fee(&single);
    println!("{network}: ten payees cost {} together, and {alone} alone", fee(&together));
    assert!(2 * fee(&together) < alone);

    let left = 2 * deposit - 11 * amount - fee(&single) - fee(&together);
    assert_eq!(desk.strongroom.desk.available(&desk.custody.account), left);
    drop(desk.strongroom.receipt(&transfers[3], "transfer.confirmed"));
    desk.strongroom.agrees_with_its_chain(network);
    desk.audit();
}

#[test]
fn ten_payees_share_a_transaction_on_litecoin() {
    ten_payees_share_a_transaction(Networks::without_bitcoin(), Network::LITECOIN_REGTEST);
}

#[test]
fn ten_payees_share_a_transaction_on_bitcoin() {
    let networks = Networks::start();
    ten_payees_share_a_transaction(networks, Network::BITCOIN_REGTEST);
}

#[test]
fn ten_payees_share_a_transaction_on_cardano() {
    ten_payees_share_a_transaction(Networks::with_cardano(), Network::CARDANO_PREPROD);
}

#[test]
fn a_quorum_cancels_a_batch_for_all_members() {
    let root = tempfile::tempdir().unwrap();
    let desk = with_batches(root.path(), Networks::without_bitcoin(), Network::LITECOIN_REGTEST);
    let before = desk.strongroom.desk.available(&desk.custody.account);
    let (transfers, batch) = pay_together(&desk, &desk.destinations, FEE_CAP);
    desk.attempt(&batch, 1, "broadcast_at");
    desk.abandon(&batch);
    let cancellation = desk.attempt(&transfers[0], 2, "broadcast_at");
    assert_eq!(cancellation["purpose"], "cancellation");
    desk.mine_until_settled();
    let fees: u128 = ended(&desk.strongroom, &transfers, "abandoned").iter().map(fee).sum();
    assert_eq!(fees, fee(&desk.strongroom.desk.wait_for(&batch, &["abandoned"])));
    assert_eq!(desk.strongroom.desk.available(&desk.custody.account), before - fees);

    // The next batch spends the cancellation's output.
    let (transfers, batch) = pay_together(&desk, &desk.destinations, FEE_CAP);
    desk.strongroom.settle(desk.custody.network, &batch);
    ended(&desk.strongroom, &transfers, "confirmed");
    desk.audit();
}

#[test]
fn a_cheap_batch_is_replaced_once_a_cap_is_raised() {
    let root = tempfile::tempdir().unwrap();
    let desk = with_batches(root.path(), Networks::without_bitcoin(), Network::LITECOIN_REGTEST);
    // Each cap pays for 120 virtual bytes at the estimate. Two payments with change have more than twice as many if
    // they need three inputs, so the batch begins below the estimate.
    let cheap = 1_200;
    let ask = |destination: &String| {
        let custody = desk.custody.clone();
        let amount = DEPOSIT * 5 / 4;
        let payment = Payment { custody, destination: destination.clone(), amount, fee_cap: cheap };
        desk.strongroom.desk.ask(&payment)
    };
    let (transfers, proposals): (Vec<_>, Vec<_>) = desk.destinations[..2].iter().map(ask).unzip();
    approve_together(&desk, &transfers, &proposals);
    let first = desk.attempt(&transfers[0], 1, "broadcast_at");
    desk.raise(&transfers[1], FEE_CAP);
    let second = desk.attempt(&transfers[0], 2, "broadcast_at");
    assert_ne!(first["txid"], second["txid"]);
    desk.mine();
    let stories = ended(&desk.strongroom, &transfers, "confirmed");
    assert!(stories.iter().all(|story| story["transaction"]["txid"] == second["txid"]));
    assert_eq!(fee(&stories[0]), cheap);
    assert!(fee(&stories[1]) > cheap);
    desk.audit();
}

#[test]
fn a_frozen_member_waits_alone_and_the_others_are_paid() {
    let root = tempfile::tempdir().unwrap();
    let network = Network::LITECOIN_REGTEST;
    let mut desk = Desk::found(root.path(), Networks::without_bitcoin(), network, 3);
    // The batch must be formed before the server notices that its signers don't respond.
    desk.strongroom.batch(network, GATHERING_MS / 5);
    let (transfers, proposals) = ask_for(&desk, &desk.destinations[..3], FEE_CAP);
    desk.signers("STOP");
    let batch = approve_together(&desk, &transfers, &proposals);
    let people = &desk.strongroom.desk;
    let scope = json!({ "destination": { "network": network, "address": desk.destinations[0] } });
    let officer = people.client(&people.institution.officer);
    let frozen = officer.post("/freezes", &json!({ "scope": scope, "reason": "a report" })).ok();
    let unfreeze = json!({ "subject": { "unfreeze": { "freezes": [text(&frozen, "freeze")] } } });
    desk.strongroom.server.kill();
    desk.signers("CONT");
    desk.strongroom.server.start();
    desk.strongroom.desk.wait_for(&batch, &["failed"]);
    for transfer in &transfers[1..] {
        assert!(desk.strongroom.settle(network, transfer)["transaction"]["batch"].is_null());
    }
    desk.waits_for(&transfers[0], "frozen");
    let people = &desk.strongroom.desk;
    let release = people.client(&people.institution.officer).post("/proposals", &unfreeze).ok();
    people.approve(&text(&release, "proposal"));
    desk.strongroom.settle(network, &transfers[0]);
    desk.audit();
}
