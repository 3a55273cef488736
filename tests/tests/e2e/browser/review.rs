//! Browser tests in which compliance officers review a deposit from a sanctioned sender, and
//! release it to the client or seize it.
//!
//! They vote only in the console of the compliance server, a separate service that has the
//! evidence. A passkey for that console must not be able to approve a withdrawal.

use serde_json::json;
use strongroom_api_types::{TransferState, objects::Transaction};
use strongroom_harness::{
    browser::{Browser, Window},
    compliance::ComplianceServer,
    prelude::*,
};
use strongroom_sandbox::{
    deployment::{Deployment, Networks},
    journey::{TIMEOUT, Withdrawal, text},
    regtest::ports::port_or_another,
    timeouts::wait_until,
};

use super::{NETWORK, approving::ONE_ALGORITHM, every_page::save_picture, officers::officer};

/// Enrolls, and creates an approval key that other users approve. Each officer does this once.
fn enroll(strongroom: &Deployment, browser: &Browser, link: &str, name: &str) {
    browser.enroll(link, name);
    browser.click_on("I have stored them");
    browser.click_on("Create the key");
    browser.await_text("#result.good", "The key is made");
    browser.assert_accessible();
    strongroom.staff.approve_keys().unwrap();
}

/// Opens the payment's page once the compliance server has seen the officer's key in the log.
fn open_payment(browser: &Browser, console: &str) {
    let began = std::time::Instant::now();
    browser.goto(&format!("{console}/passkey"));
    while browser.await_text(".head", "You have").contains("no key") {
        assert!(began.elapsed() < TIMEOUT, "the compliance server must learn of the key");
        std::thread::sleep(std::time::Duration::from_millis(200));
        browser.goto(&format!("{console}/passkey"));
    }
    browser.goto(console);
    browser.take_clicks();
    browser.click_on("Aurora Capital");
    browser.await_text("h1", "eld deposit");
    browser.await_text(".amount", "0.001 ETH");
    browser
        .await_text(".notice.stopped", "The source address is on the sanctions list “internal”.");
    browser.await_text(".facts", "an example");
    browser.await_text("#usually", "0 from this sender. Typically 5 ETH");
    check_page(browser, "review");
}

fn check_page(browser: &Browser, name: &str) {
    browser.assert_fits();
    browser.assert_accessible();
    let width = browser.evaluate("return innerWidth").to_string();
    save_picture(browser, name, &width);
}

/// Names a user, as an administrator does.
fn set_name(strongroom: &Deployment, user: &str, name: &str) {
    let staff = &strongroom.staff;
    let administrator = staff.client(&staff.institution.administrator);
    administrator.post(&format!("/contacts/{user}"), &json!({ "name": name })).ok();
}

/// Opens a case from the payment's page, attaches a license, and returns to that page.
fn open_case(strongroom: &Deployment, browser: &Browser) {
    let review = browser.url();
    let license = strongroom.root.join("license.pdf");
    // Larger than the limit on other requests.
    std::fs::write(&license, "licensed\n".repeat(10_000)).unwrap();
    browser.click_on("open a case");
    browser.await_shown("#new-case");
    browser.fill("Reason", "The client announced a refund");
    check_page(browser, "client");
    browser.click_on("Open the case");
    browser.click_on("Attach a file…");
    browser.await_shown("#file").write(&license.display().to_string());
    browser.click_on("Attach");
    browser.await_text(".steps", "license.pdf");
    check_page(browser, "case");
    // The archive isn't compressed, so it has the file's text.
    let export = "return fetch(document.querySelector('a[href$=\"/export\"]').href)
        .then((response) => response.text())
        .then((zip) => ['PK', 'case.json', '\"officers\": {\\n', 'announced a refund', 'licensed'].every((part) => zip.includes(part)))";
    assert_eq!(browser.evaluate(export), true);
    browser.click_on("Cases");
    browser.await_text("tbody", "Aurora Capital");
    check_page(browser, "cases");
    browser.goto(&review);
}

fn propose_release(browser: &Browser, reason: &str) {
    browser.click_on("Release it");
    browser.fill("Reason", reason);
    browser.click_on("Continue");
    browser.await_text("#approve", "Release 0.001 ETH to Aurora Capital?");
}

/// Confirms the open approval dialog.
fn approve(browser: &Browser) {
    browser.click_on("I have read the license");
    browser.click_on("Approve with passkey");
    browser.await_shown("#result.good");
    browser.await_text("h1", "You approved");
}

/// The custody console offers no vote, although this approver has a passkey there.
fn follow_link_from_custody_console(strongroom: &Deployment, browser: &Browser, proposal: &str) {
    browser.goto(&strongroom.server.page(&format!("/approvals/{proposal}")));
    browser.await_text("#hint", "Vote in the compliance console");
    assert!(browser.find("form.vote").is_none());
    check_page(browser, "custody");
    browser.goto(&strongroom.server.page(&format!("/approvals/bulk?proposal={proposal}")));
    browser.await_text("#chosen", "is left out");
    assert!(browser.find("#bulk-approval").is_none());
    browser.back();
    browser.click_on("Review the evidence");
}

/// Reviews a release that the first officer has proposed, with a case that they haven't shared.
fn reject(browser: &Browser) {
    browser.await_text("blockquote", "looks harmless");
    assert!(!browser.await_text("main", "Proposed by Olga Berger").contains("license.pdf"));
    browser.click_on("Reject…");
    browser.fill("Reason", "Show me the license");
    browser.click_on("Reject the release");
    browser.await_text("#decision", "Your decision");
}

/// Sends the officer's vote on a proposal from the page, as an attacker's script could. Returns the
/// response.
fn pass_on(browser: &Browser, proposal: &str) -> String {
    let vote = json!({ "vote": "approve", "key": "00", "evidence": { "assertion": {
        "authenticator_data": "00", "client_data": "00", "signature": "00",
    }}});
    let script = format!(
        "return (async () => {{
           const {{ csrf }} = await (await fetch('/api/v1/session')).json();
           const headers = {{ 'Content-Type': 'application/json', 'X-CSRF-Token': csrf }};
           const request = {{ method: 'POST', headers, body: '{vote}' }};
           return (await fetch('/api/v1/approvals/{proposal}', request)).text();
         }})();"
    );
    browser.evaluate(&script).as_str().unwrap().to_owned()
}

#[test]
#[ignore = "slow"]
fn two_officers_decide_only_at_the_compliance_server() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let port = port_or_another(strongroom.server.port);
    strongroom.restart_server(|strongroom| strongroom.server.link_compliance_console(port));
    let staff = &strongroom.staff;
    let [olga, priya] = [1, 2].map(|number| &staff.institution.approvers[number].id);
    set_name(&strongroom, olga, "Olga Berger");
    set_name(&strongroom, priya, "Priya Nair");
    let payment = strongroom.prepare_withdrawal(NETWORK, 1).divided_by(4);
    staff.label_client(&payment.custody, "Aurora Capital");
    let sender = 9;
    let listed = strongroom.networks.ethereum.account(sender).to_string();
    let compliance = ComplianceServer::start_at(port, &strongroom, "529900T8BM49AURSDO55", &listed);
    let deposit = strongroom.held_deposit(&payment.custody, sender).id.to_string();

    let first = Browser::open(Window::DESKTOP);
    let _first_device = first.authenticator();
    enroll(&strongroom, &first, &compliance.invite_officer(staff), "olga");
    let second = Browser::open(Window::PHONE);
    let _second_device = second.authenticator();
    enroll(&strongroom, &second, &compliance.invite_as_officer(staff, priya), "priya");
    second.accept_invitation(&strongroom, &staff.invite(priya), "priya");
    second.register_approval_key(&strongroom);

    open_payment(&first, &compliance.console);
    open_case(&strongroom, &first);
    propose_release(&first, "looks harmless");
    open_payment(&second, &compliance.console);
    reject(&second);

    open_payment(&first, &compliance.console);
    first.await_text(".steps", "Rejected by Priya Nair");
    first.click_on("Share the case");
    propose_release(&first, "the authority has licensed it");
    approve(&first);
    println!("clicks: decide-about-a-deposit {}", first.take_clicks());

    // The compliance server can neither approve a payment, nor vote without the officer's key.
    let (transfer, withdrawal) = staff.request_withdrawal(&payment);
    staff.await_state(&transfer, &[TransferState::PendingApproval]);
    let refused = pass_on(&first, &withdrawal);
    assert!(refused.contains("403 Forbidden"), "{refused}");
    let proposals = staff.initiator().get("/approvals?state=pending&kind=screening").ok();
    let release = text(&proposals["data"][0], "id");
    let refused = pass_on(&first, &release);
    assert!(refused.contains("is not enrolled"), "{refused}");
    first.close(&[ONE_ALGORITHM, "400", "503"]);

    second.take_clicks();
    follow_link_from_custody_console(&strongroom, &second, &release);
    approve_with_evidence(&second);
    println!("clicks: agree-to-a-decision {}", second.take_clicks());
    staff.initiator().wait("/deposits?state=credited", TIMEOUT, |deposits| {
        deposits["data"].as_array().unwrap().iter().any(|row| row["id"] == deposit.as_str())
    });
    second.goto(&format!("{}/reviews/{deposit}", compliance.console));
    second.await_text("h1", "No pending review");
    second.assert_accessible();
    second.await_shown(&format!("main a[href='/search?text={deposit}']"));
    let account = staff.auditor().get(&format!("/accounts/{}", payment.custody.account)).ok();
    let client = text(&account, "client_id");
    second.goto(&format!("{}/clients/{client}?payment={deposit}", compliance.console));
    second.click_on("Reason");
    second.await_text(".facts", "Olga Berger");
    second.await_text(".facts", "the authority has licensed it");
    check_page(&second, "reason");
    let found = staff.auditor().page(&format!("/search?text={deposit}"));
    assert!(found.contains("Credited"), "{found}");

    let timeline = staff.auditor().page(&format!("/deposits/{deposit}"));
    assert!(timeline.contains("Sanctions check. Approved by "), "{timeline}");
    report_counts_sanctions(&strongroom, &payment, listed);
    compliance_passkey_cannot_approve(&strongroom, &compliance.console, &withdrawal);
    a_freeze_shows_in_the_compliance_console(&strongroom, &second, &compliance.console);
    second.close(&[ONE_ALGORITHM]);
    drop(compliance);
    strongroom.audit_and_stop();
}

fn a_freeze_shows_in_the_compliance_console(
    strongroom: &Deployment,
    browser: &Browser,
    console: &str,
) {
    let freeze = json!({ "scope": "everything", "reason": "a stolen laptop" });
    strongroom.staff.security_officer().post("/freezes", &freeze).ok();
    wait_until("the freeze's banner", || {
        browser.goto(console);
        browser
            .find("#freeze-banner")
            .is_some_and(|banner| banner.text().contains("a stolen laptop"))
    });
}

/// The custody report has the deposit's hold and release, and a withdrawal to the same address.
fn report_counts_sanctions(strongroom: &Deployment, payment: &Withdrawal, listed: String) {
    let staff = &strongroom.staff;
    staff.allow(&[(NETWORK, listed.clone())]);
    let request = staff.request(&Withdrawal { destination: listed, ..payment.clone() });
    assert_eq!(staff.initiator().post("/transactions", &request).refused(), "destination_listed");
    let report = staff.auditor().page("/reports?period=quarter_to_date&format=csv");
    for line in ["deposit_held", "deposit_released", "withdrawal_blocked"] {
        assert!(report.contains(&format!(",screening_{line},1,")), "{line}: {report}");
    }
    let screenings = staff.auditor().page("/compliance/screenings");
    assert!(screenings.contains(">2 transactions</a>"), "{screenings}");
    assert!(screenings.contains("Aurora Capital") && screenings.contains("<data "), "{screenings}");
    let (_, link) = screenings.split_once("href=\"/deposits/").expect("a link to the deposit");
    let deposit = staff.auditor().page(&format!("/deposits/{}", link.split('"').next().unwrap()));
    assert!(
        deposit.contains("Released after review") && deposit.contains("Approved by"),
        "{deposit}"
    );
}

#[test]
fn a_seized_deposit_is_not_the_clients_and_is_paid_out_from_its_page() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let payment = strongroom.prepare_withdrawal(NETWORK, 1);
    let sender = 9;
    let listed = strongroom.networks.ethereum.account(sender).to_string();
    let compliance = ComplianceServer::start(&strongroom, "529900T8BM49AURSDO55", &listed);
    let approvers = &staff.institution.approvers;
    for approver in approvers {
        compliance.invite_as_officer(staff, &approver.id);
    }
    let deposit = strongroom.held_deposit(&payment.custody, sender).id;
    let seizure = json!({
        "deposit": deposit, "ending": "seized", "to": payment.destination, "record": "06".repeat(32),
    });
    let request = json!({ "subject": { "hold_deposit": seizure } });
    let proposal = text(&officer(&strongroom).post("/approvals", &request).ok(), "id");
    for other in [0, 2] {
        staff.approve_as(&approvers[other], &proposal).unwrap();
    }
    let client = format!("/clients/{}", staff.client_id(&payment.custody));
    let statement = staff.auditor().page(&format!("{client}/statement"));
    assert!(!statement.contains(&deposit.to_string()), "{statement}");

    let browser = Browser::open(Window::PHONE);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &staff.invite(&staff.institution.initiator.id), "ian");
    browser.goto(&strongroom.server.page(&client));
    assert!(!browser.await_text("[aria-labelledby='balances']", "ETH").contains("0.001"));
    check_page(&browser, "seized-client");
    browser.goto(&strongroom.server.page("/deposits"));
    browser.await_text("tbody", "Seized, not paid out yet");
    check_page(&browser, "seized-deposits");
    browser.click_on("yet to be paid out");
    browser.await_text(".summary", "must go to an authority");
    check_page(&browser, "seized-deposit");
    browser.click_on("Pay it out");
    browser.await_text("#response", "compliance officers withheld");
    check_page(&browser, "seized-form");
    browser.click_on("Request 0.001 ETH");
    let pending = "/transactions?state=pending_approval";
    let withdrawal: Transaction = staff.initiator().wait_for_item(pending, |_| true);
    let approval = withdrawal.approval_id.unwrap().to_string();
    let message = staff.client(&approvers[0]).get(&format!("/approvals/{approval}/message")).ok();
    assert!(text(&message, "message").contains("a HELD DEPOSIT"), "{message}");
    staff.approve(&approval);
    strongroom.settle(NETWORK, &withdrawal.id.to_string());
    browser.goto(&strongroom.server.page(&format!("/deposits/{deposit}")));
    browser.await_text(".summary", "went to an authority");
    check_page(&browser, "seized-paid");
    assert!(!staff.auditor().page("/deposits").contains("paid out"));
    browser.close(&[]);
    drop(compliance);
    strongroom.audit_and_stop();
}

/// Gives the final approval, after reading the first officer's reason and the shared case's file.
fn approve_with_evidence(browser: &Browser) {
    browser.await_text("blockquote", "the authority has licensed it");
    browser.await_text("#signed", "1 of 2 approvals");
    browser.await_text(".steps", "Olga Berger");
    let download = "return fetch(document.querySelector('a[download]').href)
        .then((response) => response.text()).then((text) => text.length)";
    assert_eq!(browser.evaluate(download), 90_000);
    check_page(browser, "release");
    browser.resize(Window::DESKTOP);
    check_page(browser, "release");
    browser.resize(Window::PHONE);
    browser.click_on("Approve release…");
    browser.await_text("#approve", "Yours is the final approval");
    check_page(browser, "confirmation");
    approve(browser);
}

/// An attacker who also has the compliance officer's API token can't use the passkey of the
/// compliance server for a payment.
fn compliance_passkey_cannot_approve(strongroom: &Deployment, console: &str, withdrawal: &str) {
    let staff = &strongroom.staff;
    let officer = &staff.institution.approvers[2];
    let users = staff.initiator().get("/users").ok();
    let mut users = users["users"].as_array().unwrap().iter();
    let user = users.find(|user| user["user"] == officer.id.as_str()).unwrap();
    let keys = user["approval_keys"].as_array().unwrap().iter();
    let mut passkeys = keys.filter_map(|key| key.get("webauthn"));
    let passkey = passkeys.find(|passkey| passkey["origin"] == console).unwrap();
    let vote = json!({ "vote": "approve", "key": passkey["key"], "signature": "00" });
    let response = staff.client(officer).post(&format!("/approvals/{withdrawal}"), &vote);
    assert_eq!(response.refused(), "approval_key_unknown");
}
