//! Withdrawals that wait, because of a freeze or because their initiator hasn't released them for
//! signing (`auto_sign: false`). Also covers surpluses and shortfalls that reconciliation finds.
//! Uses real processes and nodes.

use serde_json::{Value, json};
use strongroom_api_types::TransferState;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, TIMEOUT, amounts, text};

const NETWORK: Network = Network::LITECOIN_REGTEST;

#[test]
fn a_freeze_stops_payments_in_progress_until_a_quorum_lifts_it() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(NETWORK, 2).with_amount(1_000_000);
    let officer = strongroom.staff.security_officer();
    // Without signers the withdrawal is in progress, but not signed.
    strongroom.signal_signers("STOP");
    let transfer = strongroom.staff.start_withdrawal(&payment);
    strongroom.staff.await_state(&transfer, &[TransferState::Signing]);
    let freeze_request =
        json!({ "scope": { "wallet": payment.custody.wallet }, "reason": "a report" });
    let freeze = text(&officer.post("/freezes", &freeze_request).ok(), "freeze");
    strongroom.signal_signers("CONT");
    strongroom.staff.await_reason(&transfer, "wallet_frozen");
    let request = strongroom.staff.request(&payment);
    let refused = strongroom.staff.initiator().post("/transactions", &request);
    assert_eq!(refused.refused(), "frozen");
    let unfreeze = json!({ "subject": { "unfreeze": { "freezes": [freeze] } } });
    let release = officer.post("/approvals", &unfreeze).ok();
    let state = officer.get(&format!("/transactions/{transfer}")).ok();
    assert_eq!(state["state"], "signing", "{state}");
    strongroom.staff.approve(&text(&release, "id"));
    strongroom.settle(NETWORK, &transfer);
    strongroom.audit_and_stop();
}

#[test]
fn reconciliation_finds_a_utxo_that_is_not_in_the_ledger() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(NETWORK, 2).with_amount(1_000_000);
    let officer = strongroom.staff.security_officer();
    // A third party's payment to the wallet's change address, which isn't a deposit without a gas
    // station.
    let first = strongroom.staff.start_withdrawal(&payment);
    strongroom.settle(NETWORK, &first);
    let path = format!("/wallets/{}/details", payment.custody.wallet);
    let wallet = strongroom.staff.initiator().get(&path).ok();
    let addresses = wallet["addresses"].as_array().unwrap();
    let change = addresses.iter().find(|address| address["account_id"].is_null()).unwrap();
    strongroom.reconcile();
    strongroom.networks.utxo(NETWORK).fund(&text(change, "address"), 4_321);
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    let status =
        officer.wait("/reconciliation", TIMEOUT, |status| status["surpluses"][0].is_object());
    let surplus = &status["surpluses"][0];
    assert_eq!((&surplus["amount"], &surplus["address"]), (&json!("4321"), &change["address"]));
    // Only a surplus that is more than dust raises an alert.
    strongroom.networks.utxo(NETWORK).fund(&text(change, "address"), 5_000_000);
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    strongroom.staff.await_alert("surplus_uncredited");
    assert_eq!(officer.get("/discrepancies").ok()["data"], json!([]));
    strongroom.audit_and_stop();
}

/// Like a beacon chain withdrawal, the first change of the balance has no transaction.
#[test]
fn a_surplus_is_credited_and_a_shortfall_is_recorded() {
    const ETHER: Network = Network::ETHEREUM_DEV;
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let custody = strongroom.staff.open_account(ETHER);
    let (paid, _, _) = amounts(ETHER);
    strongroom.deposit(&custody, paid);
    strongroom.reconcile();
    strongroom.networks.ethereum.set_balance(&custody.address, 2 * paid);
    strongroom.networks.mine(ETHER, CONFIRMED_DEPTH);
    strongroom.staff.await_available(&custody.account, 2 * paid);
    let officer = strongroom.staff.security_officer();
    let deposits = officer.get("/deposits").ok();
    assert_eq!(deposits["data"][1]["origin"], "balance", "{deposits}");

    strongroom.networks.ethereum.set_balance(&custody.address, paid);
    strongroom.networks.mine(ETHER, CONFIRMED_DEPTH);
    let page = officer.wait("/discrepancies", TIMEOUT, |page: &Value| page["data"][0].is_object());
    let discrepancy = &page["data"][0];
    let named = json!([{ "address": custody.address, "amount": paid.to_string() }]);
    assert_eq!(discrepancy["kind"]["balance"]["largest"], named);
    let path = format!("/discrepancies/{}/resolve", text(discrepancy, "discrepancy"));
    officer.post(&path, &json!({ "reason": "a test of the alert" })).ok();
    strongroom.audit_and_stop();
}

#[test]
fn without_auto_sign_a_withdrawal_needs_both_its_quorum_and_a_release() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let network = Network::LITECOIN_REGTEST;
    let payment = strongroom.prepare_withdrawal(network, 2);
    let staff = &strongroom.staff;
    let request = || {
        let mut body = staff.request(&payment);
        body["auto_sign"] = json!(false);
        let response = staff.initiator().post("/transactions", &body).ok();
        (text(&response, "id"), text(&response, "approval_id"))
    };
    let release = |transfer: &str| {
        staff.initiator().post(&format!("/transactions/{transfer}/sign"), &json!({})).ok()
    };
    let (unapproved, proposal) = request();
    release(&unapproved);
    let (unreleased, other_proposal) = request();
    staff.approve(&other_proposal);
    staff.await_reason(&unreleased, "transfer_signing_deferred");
    // An ordinary withdrawal shows that the saga is running.
    strongroom.withdraw(&payment);
    for (transfer, state) in
        [(&unapproved, TransferState::PendingApproval), (&unreleased, TransferState::Approved)]
    {
        let details = staff.await_state(transfer, &[state]);
        assert!(details.attempts.is_empty(), "{transfer} has an attempt");
    }
    release(&unreleased);
    strongroom.settle(network, &unreleased);
    staff.approve(&proposal);
    strongroom.settle(network, &unapproved);
    assert_eq!(release(&unreleased)["state"], "confirmed");
    strongroom.audit_and_stop();
}
