//! Browser test of approving at a *mirror*, a read replica that verifies the event log itself.
//!
//! Governance accepts only passkeys for the mirror's web origin, so the custody server's pages
//! can't collect votes. An approver enrolls and votes at the mirror, whose service account has the
//! `relay` role. Finally the server stops, which makes the mirror *stale*: it can't prove that it
//! is up to date.

use serde_json::json;
use strongroom_api_types::responses::MirrorState;
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Client, Deployment, Mirror, MirrorCredential, Networks};
use strongroom_sandbox::journey::{Withdrawal, text};

use super::NETWORK;
use super::approving::ONE_ALGORITHM;

#[test]
#[ignore = "slow"]
fn an_approver_enrolls_at_a_mirror_and_approves_withdrawals_there() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let approvers = &staff.institution.approvers;
    let mut mirror = strongroom
        .start_mirror(|setup| setup.credential = MirrorCredential::NewAccount(vec!["relay"]));
    staff.change_users(&json!({ "change_approval_origins": {
        "approval_origins": [mirror.page("")], "compliance_origins": [],
    }}));
    let invitation = staff.invite_everywhere(&approvers[0].id);
    mirror.await_head();
    let replayed = json!({ "invitation": invitation.custody });
    let refusal = mirror.client().post("/sign-in/invitation", &replayed).body;
    assert_eq!(refusal["type"], "/problems/invitation-refused");

    let browser = Browser::open(Window::PHONE);
    let _authenticator = browser.authenticator();
    browser.enroll(&mirror.page(&format!("/enroll#{}", invitation.mirror)), "ada");
    browser.click_on("I have stored them");
    browser.await_path("/passkey");
    // A mirror takes no names from the custody server.
    assert_eq!(browser.evaluate("return document.querySelector('.me').textContent"), "ada");
    let key = browser.create_approval_key();
    staff.approve_keys().unwrap();

    let payment = strongroom.prepare_withdrawal(NETWORK, 1).divided_by(8);
    let (transfer, proposal) = staff.request_withdrawal(&payment);
    let page = format!("/approvals/{proposal}");
    let at_server = staff.client(&approvers[0]).page(&page);
    assert!(at_server.contains(&format!("href=\"{}\"", mirror.page(&page))), "{at_server}");
    assert!(!at_server.contains("with passkey"), "{at_server}");
    votes_with_an_api_token(&strongroom, &mirror, &proposal);
    browser.goto(&mirror.page("/approvals"));
    browser.click_on("Start with the first");
    browser.await_path(&page);
    assert_eq!(
        browser.evaluate("return document.querySelector('dd .address').textContent"),
        payment.destination
    );
    browser.await_text("main", "Jonas Brandt approved");
    browser.assert_fits();
    browser.click_on("Approve with passkey");
    browser.await_text("#result.good", "You approved. The quorum is reached.");
    let paid = strongroom.settle(NETWORK, &transfer);
    assert_eq!(paid.transaction.paid.unwrap().units(), payment.amount);
    assert_eq!(paid.approval.unwrap().votes[1].key.to_string(), key);

    approves_in_bulk(&strongroom, &mirror, &browser, &payment);
    an_integration_mirror_serves_no_approvers(&strongroom, &proposal);
    links_to_the_server_for_freezes(&strongroom, &mirror);

    strongroom.server.stop();
    mirror.stop();
    let config = std::fs::read_to_string(mirror.config()).unwrap();
    std::fs::write(mirror.config(), format!("max_staleness_s = 10\n{config}")).unwrap();
    mirror.start();
    mirror.await_state(MirrorState::Stale);
    browser.goto(&mirror.page("/approvals"));
    browser.await_text("h1", "The mirror is stale");
    browser.await_text("main", "accepts no votes");
    browser.close(&[ONE_ALGORITHM, "503"]);
    strongroom.server.start();
    strongroom.audit_and_stop();
}

/// Returns a client with an API token that `mirror` has issued to `user`.
fn client_of(mirror: &Mirror, user: &str, role: &str) -> Client {
    Client::new(&mirror.url(), &mirror.issue_token(role, &["--role", role, "--user", user]))
}

/// Casts the second approver's vote through the mirror, and gives them a name there.
fn votes_with_an_api_token(strongroom: &Deployment, mirror: &Mirror, proposal: &str) {
    let institution = &strongroom.staff.institution;
    let approver = &institution.approvers[1];
    mirror.await_head();
    let client = client_of(mirror, &approver.id, "approver");
    let path = format!("/approvals/{proposal}");
    let key = approver.approval_key();
    let vote = |message: &str| {
        let body =
            json!({ "vote": "approve", "key": key.public_key(), "signature": key.sign(message) });
        client.post(&path, &body)
    };
    assert_eq!(vote("another message").refused(), "approval_signature");
    let message = text(&client.get(&format!("{path}/message")).ok(), "message");
    for _retry in 0..2 {
        assert_eq!(vote(&message).ok()["vote_count"], 1);
    }
    let administrator = client_of(mirror, &institution.administrator.id, "administrator");
    administrator
        .post(&format!("/contacts/{}", approver.id), &json!({ "name": "Jonas Brandt" }))
        .ok();
}

fn approves_in_bulk(
    strongroom: &Deployment,
    mirror: &Mirror,
    browser: &Browser,
    payment: &Withdrawal,
) {
    let staff = &strongroom.staff;
    let [(transfer, first), (_, second)] = [(); 2].map(|()| staff.request_withdrawal(payment));
    staff.approve_as(&staff.institution.approvers[1], &first).unwrap();
    mirror.await_head();
    browser.goto(&mirror.page(&format!("/approvals/bulk?proposal={first}&proposal={second}")));
    browser.click_on("Approve 2 with passkey");
    browser.await_text("#result.good", "You approved 2. The quorum is reached for 1.");
    strongroom.settle(NETWORK, &transfer);
}

/// A mirror without the `relay` role accepts no votes, and redirects approvers to the server.
fn an_integration_mirror_serves_no_approvers(strongroom: &Deployment, proposal: &str) {
    let mirror = strongroom.start_mirror(|_| ());
    let approver = &strongroom.staff.institution.approvers[2];
    let client = client_of(&mirror, &approver.id, "approver");
    let vote = json!({ "vote": "approve", "key": approver.approval_key().public_key(), "signature": "00" });
    assert_eq!(client.post(&format!("/approvals/{proposal}"), &vote).refused(), "role_missing");
    assert_eq!(client.post("/sign-in/invitation", &json!({ "invitation": "" })).status, 404);
    for path in ["/enroll", "/passkey", "/approvals", "/approvals/bulk"] {
        let response = std::process::Command::new("curl")
            .args(["-s", "-o", "/dev/null", "-w", "%{redirect_url}", &mirror.page(path)])
            .output();
        let location = String::from_utf8(response.unwrap().stdout).unwrap();
        assert_eq!(location, strongroom.server.origin() + path);
    }
}

fn links_to_the_server_for_freezes(strongroom: &Deployment, mirror: &Mirror) {
    let officer = client_of(mirror, &strongroom.staff.institution.officer.id, "security_officer");
    let page = officer.page("/queue");
    assert!(page.contains("href=\"/security\">Freeze") && !page.contains("<dialog"), "{page}");
}
