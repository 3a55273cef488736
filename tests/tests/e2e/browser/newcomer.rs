//! Browser test of new users, who start with only their invitation links.
//!
//! An approver's vote must count exactly once despite an expired session, a second tab and the back
//! button. A viewer browses before creating a passkey, and later signs in with a recovery code.

use strongroom_harness::browser::{Browser, Key, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};

use super::NETWORK;
use super::approving::ONE_ALGORITHM;

const APPROVE: &str = "form.vote[data-vote='approve'] button";

#[test]
#[ignore = "slow"]
fn a_newcomer_approves_once_whatever_happens_to_the_page() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(NETWORK, 1).divided_by(4);
    strongroom.staff.label_client(&payment.custody, "Müller & Söhne");
    let newcomers = strongroom.invite_new_users(&payment);
    let page = format!("/approvals/{}", newcomers.proposal);
    let browser = Browser::open(Window::PHONE);
    let authenticator = browser.authenticator();
    browser.enroll(&newcomers.approver, "nia");
    assert_eq!(browser.url(), strongroom.server.page("/enroll"), "the address keeps no secret");
    browser.tab_to("#on");
    browser.press(Key::Enter);
    browser.await_path("/passkey");
    browser.create_approval_key();
    browser.goto(&strongroom.server.page("/"));
    browser.await_text("section[aria-labelledby='limits']", "client-a-day");
    browser.await_shown(".plot svg");
    browser.assert_fits();
    // The key can't vote until other users have approved it.
    browser.goto(&strongroom.server.page(&page));
    browser.await_text("#hint", "Others must approve your new approval key first.");
    browser.await_text("section[aria-labelledby='named']", "Tomás Rey");
    strongroom.staff.approve_keys().unwrap();

    // The session ends while the page is open.
    browser.goto(&strongroom.server.page(&page));
    browser.forget_cookies();
    let approve = || {
        browser.tab_to(APPROVE);
        browser.press(Key::Enter);
    };
    approve();
    browser.await_text("#result.bad", "You are signed out, so nothing was done.");

    // After signing in, the user lands on the page that they wanted.
    let first = browser.tab();
    let passkeys = authenticator.export();
    browser.open_tab();
    browser.authenticator().copy(&passkeys);
    browser.goto(&strongroom.server.page(&page));
    browser.await_path("/sign-in");
    browser.tab_to("#name");
    browser.type_text("nia");
    browser.press(Key::Enter);
    browser.await_path(&page);
    browser.await_shown(APPROVE);
    let second = browser.tab();

    // The first tab sends what it has signed, and the second one comes too late.
    browser.show(&first);
    let signed = authenticator.passkeys().iter().map(|passkey| passkey.used).sum::<u64>();
    approve();
    browser.await_text("#result.good", "You approved. The quorum is reached.");
    assert_eq!(authenticator.passkeys().iter().map(|passkey| passkey.used).sum::<u64>(), signed);
    browser.show(&second);
    approve();
    browser.await_text("#result.bad", "the proposal is");
    browser.show(&first);
    browser.goto(&strongroom.server.page("/"));
    browser.back();
    browser.await_path(&page);
    let open = format!("return document.querySelectorAll(\"{APPROVE}:not([disabled])\").length");
    assert_eq!(browser.evaluate(&open), 0, "it can't be sent again");

    let paid = strongroom.settle(NETWORK, &newcomers.transfer);
    assert_eq!(paid.approval.unwrap().votes.len(), 2);
    // The server refused the request without a session, and the second vote.
    browser.close(&[ONE_ALGORITHM, "401", "422"]);
    looks_around(&strongroom, &newcomers.viewer);
    strongroom.audit_and_stop();
}

/// The viewer looks around, creates a passkey later, sees everything, and can change nothing.
fn looks_around(strongroom: &Deployment, link: &str) {
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.goto(link);
    browser.tab_to("#enroll summary");
    browser.press(Key::Enter);
    browser.tab_to("button[value='look']");
    browser.press(Key::Enter);
    browser.await_path("/");
    super::await_overview(&browser);
    browser.goto(&strongroom.server.page("/passkey"));
    browser.await_text("h1", "Create your passkey");
    browser.assert_fits();
    browser.enroll(link, "vic");
    let code = browser.evaluate("return document.querySelector('#codes li').textContent");
    browser.tab_to("#on");
    browser.press(Key::Enter);
    browser.await_path("/");
    super::await_overview(&browser);
    browser.goto(&strongroom.server.page("/withdrawals"));
    browser.assert_fits();
    browser.await_text("main", &NETWORK.symbol());
    assert!(browser.find("a[href='/withdrawals/new']").is_none());
    browser.close(&[]);
    has_lost_the_device(strongroom, "vic", code.as_str().unwrap());
}

/// The user signs in with a recovery code on another device, which creates a new passkey.
fn has_lost_the_device(strongroom: &Deployment, name: &str, code: &str) {
    let browser = Browser::open(Window::PHONE);
    let authenticator = browser.authenticator();
    browser.goto(&strongroom.server.page("/sign-in"));
    browser.tab_to("details:has(form#recovery) > summary");
    browser.press(Key::Enter);
    browser.tab_to("#recovery-name");
    browser.type_text(name);
    browser.tab_to("#recovery-code");
    browser.type_text(code);
    browser.press(Key::Enter);
    browser.await_path("/");
    browser.assert_fits();
    // The user has two passkeys now.
    if authenticator.chooses_among_passkeys() {
        browser.forget_cookies();
        browser.sign_in(strongroom, name);
    }
    browser.close(&[]);
}
