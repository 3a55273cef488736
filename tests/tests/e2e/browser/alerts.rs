//! Browser tests of alerts on the web console's Security page. Each test causes real alerts (failed
//! sign-ins, a shortfall, a stuck withdrawal), and has a user clear them in the console.

use serde_json::{Value, json};
use strongroom_api_types::TransactionDetails;
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_harness::steps::AttemptStage;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, TIMEOUT, amounts, text};

use super::NETWORK;

const ALERTS: &str = "section[aria-labelledby='alerts']";
const EVENTS: &str = "section[aria-labelledby='events']";

/// Sends a request from this host, and returns its status.
fn status(request: impl FnOnce(reqwest::Client) -> reqwest::RequestBuilder) -> u16 {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let request = request(reqwest::Client::builder().no_proxy().build().unwrap());
    runtime.block_on(async { request.send().await }).unwrap().status().as_u16()
}

/// Waits until the server's background job `job` has no open alert.
fn await_cleared(strongroom: &Deployment, job: &str) {
    let is_cleared =
        |alerts: &Value| alerts["data"].as_array().unwrap().iter().all(|open| open["job"] != job);
    strongroom.staff.security_officer().wait("/alerts", TIMEOUT, is_cleared);
}

/// Clicks a button or link of the alert that contains `about`.
pub(super) fn act_on(browser: &Browser, about: &str, action: &str) {
    browser.await_text(ALERTS, about);
    browser.click_in_item(about, action);
}

/// Creates a token that this host may not use, and uses it.
fn leak_token(strongroom: &Deployment, browser: &Browser) -> String {
    browser.click_on("Developers");
    browser.click_on("Create token…");
    browser.fill("Token name", "finance-export");
    browser.fill("Allowed IP ranges", "10.20.4.0/24, 10.20.5.0/24");
    browser.assert_accessible();
    browser.click_on("Create this token");
    let token = browser.await_text("#secret", "sr1_");
    browser.click_on("Close");
    browser.await_text("section[aria-labelledby='api-tokens']", "finance-export");
    let url = strongroom.server.page("/api/v1/me");
    assert_eq!(status(|http| http.get(&url).bearer_auth(&token)), 401);
    token
}

#[test]
#[ignore = "slow"]
fn an_officer_sees_an_attack_after_a_restart_and_ends_it() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let officer = staff.institution.officer.id.clone();
    let rights = json!({ "user": officer, "roles": ["security_officer", "viewer"], "groups": [] });
    staff.change_users(&json!({ "change_rights": rights }));
    let [secret, victim] =
        [&officer, &staff.institution.approvers[2].id].map(|id| staff.invite(id));
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &victim, "jonas");
    browser.accept_invitation(&strongroom, &secret, "olga");
    let token = leak_token(&strongroom, &browser);
    // Open pages poll the server, and would log errors during its restart.
    browser.goto("about:blank");
    let guess = json!({ "name": "jonas", "recovery_code": "0123-4567-89AB-CDEF" });
    let url = strongroom.server.page("/api/v1/sign-in/recovery-code");
    (0..7).for_each(|_| assert_eq!(status(|http| http.post(&url).json(&guess)), 401));
    let url = strongroom.server.page("/api/v1/me");
    (0..29).for_each(|_| _ = status(|http| http.get(&url).bearer_auth("guess")));

    strongroom.restart_server(|_| ());
    strongroom.staff.await_alert("authentications_failed");
    let security = strongroom.server.page("/security");
    browser.goto(&security);
    // The rejected token, 7 wrong recovery codes and 29 guessed tokens.
    browser.await_text(".figures", "37");
    let events = browser.await_text(EVENTS, "Failed sign-in ×");
    for expected in
        ["127.0.0.1", "Wrong recovery code for approver-3", "Rights changed", "approved by"]
    {
        assert!(events.contains(expected), "{expected}: {events}");
    }
    browser.assert_accessible();

    act_on(&browser, "finance-export", "Revoke token…");
    browser.click_on("Revoke this token");
    browser.await_text(EVENTS, "API token revoked");
    assert_eq!(status(|http| http.get(&url).bearer_auth(&token)), 401);
    act_on(&browser, "7 attempts to sign in", "Suspend…");
    browser.fill("Why you suspend them", "Their phone was stolen");
    browser.click_on("Suspend this user");
    browser.await_text(EVENTS, "User suspended");
    for about in ["7 attempts to sign in", "credentials were rejected"] {
        let acknowledged = browser.await_shown(EVENTS).text();
        act_on(&browser, about, "Acknowledge");
        let count = if acknowledged.contains("Alert acknowledged") { " ×2" } else { "" };
        browser.await_text(EVENTS, &format!("Alert acknowledged{count}"));
    }
    await_cleared(&strongroom, "authentication");

    // The suspension is an alert of its own, until a quorum lifts it.
    strongroom.staff.await_alert("suspension_in_force");
    browser.goto(&security);
    browser.click_on("Review suspension");
    browser.click_on("Propose to reinstate");
    browser.await_text("main", "Review and vote");
    let proposals =
        strongroom.staff.initiator().get("/approvals?state=pending&kind=reinstate").ok();
    strongroom.staff.approve(&text(&proposals["data"][0], "id"));
    await_cleared(&strongroom, "emergencies");

    // Who changed rights, in three clicks.
    browser.click_on("Security");
    browser.choose("Category", "Users and roles");
    browser.click_on("Show");
    browser.await_shown("a[href='/security']:not([aria-current]):is(.filter a)");
    let events = browser.await_text(EVENTS, "roles: viewer, security officer");
    assert!(!events.contains("Failed sign-in"), "{events}");
    let changes = strongroom.staff.auditor().get("/security-events?kind=change_rights").ok();
    let approval = format!("/approvals/{}", text(&changes["data"][0], "proposal"));
    browser.goto(&strongroom.server.page(&approval));
    browser.await_text(".facts", "Roles");
    browser.close(&[]);
    let entries = strongroom.staff.auditor().get("/log/entries?limit=500").ok();
    assert!(!entries.to_string().contains("127.0.0.1"));
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "slow"]
fn an_officer_investigates_a_shortfall_that_appears_without_a_reload() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let custody = strongroom.staff.open_account(NETWORK);
    strongroom.staff.label_wallet(&custody, "Hot Ethereum");
    let (paid, _, _) = amounts(NETWORK);
    strongroom.deposit(&custody, paid);
    strongroom.reconcile();
    let secret = strongroom.staff.invite(&strongroom.staff.institution.officer.id);
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &secret, "olga");
    browser.goto(&strongroom.server.page("/security"));

    strongroom.networks.ethereum.set_balance(&custody.address, paid / 2);
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    browser.await_text(ALERTS, "Investigate");
    browser.click_on("Investigate");
    browser.await_text("main", "ETH shortfall in Hot Ethereum");
    browser.assert_accessible();
    browser.resize(Window::PHONE);
    browser.assert_fits();
    browser.fill("Explanation", "The node was restored from a backup");
    browser.click_on("Resolve discrepancy");
    browser.await_text(".head", "No discrepancy is open.");
    await_cleared(&strongroom, "reconciliation");
    browser.close(&[]);
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "slow"]
fn an_operator_pays_the_required_fee_of_a_withdrawal_that_blocks_another() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    strongroom.restart_server(|stopped| stopped.server.set_timing("block_poll_ms = 100\nstuck_after_ms = 300\ntransaction_poll_ms = 200\nfee_cache_ms = 100"));
    let staff = &strongroom.staff;
    let payment = strongroom.prepare_withdrawal(NETWORK, 1).divided_by(4);
    let secret = staff.invite(&staff.institution.initiator.id);
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &secret, "ian");
    let set_base_fee = |gwei: u128| {
        let base_fee = format!("{:#x}", gwei * 1_000_000_000);
        strongroom.networks.ethereum.must("anvil_setNextBlockBaseFeePerGas", json!([base_fee]));
    };
    set_base_fee(10);
    let stuck = staff.start_withdrawal(&payment.with_max_fee(21_000 * 40_000_000_000));
    staff.await_attempt(&stuck, 1, AttemptStage::Broadcast);
    set_base_fee(80);
    staff.await_alert("plan_above_max_fee");
    let queued = staff.start_withdrawal(&payment);
    staff.await_attempt(&queued, 1, AttemptStage::Broadcast);

    browser.goto(&strongroom.server.page("/security"));
    act_on(&browser, "is stuck", "Cancel…");
    browser.await_text("#cancel", "Request approval");
    browser.goto(&strongroom.server.page("/security"));
    act_on(&browser, "is stuck", "Raise the max fee…");
    browser.await_text("#speed-up", "Sufficient max fee");
    browser.await_text("section[aria-labelledby='queued']", "1 can’t confirm before it");
    browser.click_on("Confirm");
    browser.await_text("main", "awaits its approvers");
    let transaction = staff.initiator().get(&format!("/transactions/{stuck}")).ok();
    staff.approve(&text(&transaction, "recovery_approval_id"));
    let is_replaced = |details: &TransactionDetails| {
        details.attempts.iter().any(|attempt| {
            attempt.fee.units() > 21_000 * 80_000_000_000 && attempt.broadcast_at.is_some()
        })
    };
    staff.await_transfer(&stuck, is_replaced);
    for transfer in [&stuck, &queued] {
        strongroom.settle(NETWORK, transfer);
    }
    await_cleared(&strongroom, "transfers");
    browser.close(&[]);
    strongroom.audit_and_stop();
}
