//! Withdrawals with a time lock, stopped and frozen withdrawals, and differences that
//! reconciliation finds. Uses real processes and nodes.

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Client, Deployment, Networks, WAITS_ABOVE};
use strongroom_sandbox::journey::{Custody, FINAL, Payment, TIMEOUT, amounts, text};

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// A deployment with a funded wallet.
struct House {
    strongroom: Deployment,
    custody: Custody,
    destination: String,
}

impl House {
    fn found(root: &std::path::Path) -> Self {
        let strongroom = Deployment::start(root, Networks::without_bitcoin());
        let destination = strongroom.outside_address(NETWORK);
        strongroom.desk.allow(&[(NETWORK, destination.clone())]);
        let custody = strongroom.desk.custody(NETWORK);
        let (deposit, _, _) = amounts(NETWORK);
        strongroom.deposit(&custody, deposit);
        strongroom.deposit(&custody, deposit);
        Self { strongroom, custody, destination }
    }

    /// A new connection each time, because the server closes idle ones.
    fn officer(&self) -> Client {
        self.strongroom.desk.client(&self.strongroom.desk.institution.officer)
    }

    fn payment(&self, amount: u128) -> Payment {
        let (_, _, fee_cap) = amounts(NETWORK);
        let custody = self.custody.clone();
        let destination = self.destination.clone();
        Payment { custody, destination, amount, fee_cap }
    }

    /// Requests and approves a withdrawal.
    fn approved(&self, amount: u128) -> String {
        let (transfer, proposal) = self.strongroom.desk.ask(&self.payment(amount));
        self.strongroom.desk.approve(&proposal);
        transfer
    }
}

#[test]
fn a_large_withdrawal_can_be_stopped_during_its_time_lock() {
    let root = tempfile::tempdir().unwrap();
    let mut house = House::found(root.path());
    let stopped = house.approved(WAITS_ABOVE + 1);
    let paid = house.approved(WAITS_ABOVE + 2);
    // The transfer says until when it waits, and has no transaction.
    house.strongroom.desk.waits_for(&stopped, "time lock");
    let story = house.officer().get(&format!("/transactions/{stopped}")).ok();
    assert_eq!(story["transaction"]["state"], "approved", "{story}");
    assert_eq!(story["attempts"], json!([]), "{story}");
    let reason = json!({ "reason": "the payee called: it was not them" });
    house.officer().post(&format!("/transactions/{stopped}/stop"), &reason).ok();
    house.strongroom.desk.wait_for(&stopped, &["stopped"]);
    // Small withdrawals don't wait, and the large one is paid after its time lock.
    let small = house.approved(1_000_000);
    house.strongroom.settle(NETWORK, &small);
    house.strongroom.settle(NETWORK, &paid);
    let late = house.officer().post(&format!("/transactions/{paid}/stop"), &reason);
    assert_eq!(late.refused(), "transfer-state");
    super::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}

#[test]
fn a_freeze_stops_payments_in_progress_until_a_quorum_lifts_it() {
    let root = tempfile::tempdir().unwrap();
    let mut house = House::found(root.path());
    // Without signers the withdrawal is in progress, but not signed.
    for signer in &house.strongroom.signers {
        signer.signal("STOP");
    }
    let transfer = house.approved(1_000_000);
    house.strongroom.desk.wait_for(&transfer, &["signing"]);
    let freeze_request =
        json!({ "scope": { "wallet": house.custody.wallet }, "reason": "a report" });
    let freeze = text(&house.officer().post("/freezes", &freeze_request).ok(), "freeze");
    for signer in &house.strongroom.signers {
        signer.signal("CONT");
    }
    house.strongroom.desk.waits_for(&transfer, "frozen");
    let request = house.strongroom.desk.request(&house.payment(1_000_000));
    let refused = house.strongroom.desk.initiator().post("/transactions", &request);
    assert_eq!(refused.refused(), "frozen");
    let unfreeze = json!({ "subject": { "unfreeze": { "freezes": [freeze] } } });
    let release = house.officer().post("/proposals", &unfreeze).ok();
    let state = house.officer().get(&format!("/transactions/{transfer}")).ok();
    assert_eq!(state["transaction"]["state"], "signing", "{state}");
    house.strongroom.desk.approve(&text(&release, "proposal"));
    house.strongroom.settle(NETWORK, &transfer);
    super::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}

#[test]
fn reconciliation_finds_a_utxo_that_is_not_in_the_ledger() {
    let root = tempfile::tempdir().unwrap();
    let mut house = House::found(root.path());
    // A payment of somebody else to the wallet's change address, which is no deposit.
    let first = house.approved(1_000_000);
    house.strongroom.settle(NETWORK, &first);
    let path = format!("/wallets/{}", house.custody.wallet);
    let wallet = house.strongroom.desk.initiator().get(&path).ok();
    let addresses = wallet["addresses"].as_array().unwrap();
    let change = addresses.iter().find(|address| address["account"].is_null()).unwrap();
    let auditor = house.strongroom.desk.institution.auditor.id.clone();
    house.strongroom.server.stop();
    house.strongroom.server.reconcile(&auditor);
    house.strongroom.server.start();
    house.strongroom.networks.utxo(NETWORK).fund(&text(change, "address"), 4_321);
    house.strongroom.networks.mine(NETWORK, FINAL);
    let has_items = |page: &Value| page["items"].as_array().is_some_and(|items| !items.is_empty());
    let differences = house.officer().wait("/differences", TIMEOUT, has_items);
    let difference = &differences["items"][0];
    assert_eq!(difference["owner"], auditor.as_str(), "{difference}");
    let what = &difference["kind"]["balance"];
    let units = |name: &str| text(what, name).parse::<u128>().unwrap();
    assert_eq!(units("chain") - units("ledger"), 4_321, "{difference}");
    // Reconciliation reports the difference once, and a person explains it.
    let path = format!("/differences/{}/resolve", text(difference, "difference"));
    house.officer().post(&path, &json!({ "reason": "a stray payment: swept next week" })).ok();
    let after = house.officer().get("/differences").ok();
    assert_eq!(after["items"].as_array().unwrap().len(), 1, "{after}");
    super::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}

#[test]
fn ether_from_a_contract_is_found_and_credited_with_an_approval() {
    const ETHER: Network = Network::ETHEREUM_DEV;
    let root = tempfile::tempdir().unwrap();
    let mut strongroom = Deployment::start(root.path(), Networks::without_bitcoin());
    let custody = strongroom.desk.custody(ETHER);
    let (paid, _, _) = amounts(ETHER);
    strongroom.deposit(&custody, paid);
    let officer = strongroom.desk.institution.officer.clone();
    strongroom.server.stop();
    strongroom.server.reconcile(&officer.id);
    strongroom.server.start();
    strongroom.networks.ethereum.pay_from_contract(&custody.address, paid);
    strongroom.networks.mine(ETHER, FINAL);
    let client = || strongroom.desk.client(&officer);
    let has_items = |page: &Value| page["items"].as_array().is_some_and(|items| !items.is_empty());
    let differences = client().wait("/differences", TIMEOUT, has_items);
    let difference = text(&differences["items"][0], "difference");
    let more = json!({ "difference": difference, "amount": (paid + 1).to_string() });
    let more = client().post("/proposals", &json!({ "subject": { "credit-difference": more } }));
    assert_eq!(more.refused(), "difference-state");
    let credit = json!({ "difference": difference, "amount": paid.to_string() });
    let credit = json!({ "subject": { "credit-difference": credit } });
    let answer = client().post("/proposals", &credit).ok();
    strongroom.desk.approve(&text(&answer, "proposal"));
    client().wait(&format!("/accounts/{}", custody.account), TIMEOUT, |account| {
        account["account"]["available"] == (2 * paid).to_string().as_str()
    });
    let deposits = client().get("/deposits").ok();
    assert_eq!(deposits["items"][1]["origin"], "difference", "{deposits}");
    assert_eq!(deposits["items"][1]["state"], "credited", "{deposits}");
    // The difference is closed, and no other is found.
    let after = client().get("/differences").ok();
    assert_eq!(after["items"].as_array().unwrap().len(), 1, "{after}");
    assert_eq!(after["items"][0]["proposal"], answer["proposal"], "{after}");
    super::spine::the_audit_agrees(&strongroom);
    strongroom.stop();
}
