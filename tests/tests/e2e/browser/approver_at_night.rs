//! Browser test of approving on a phone. A signed-out approver follows a link to a withdrawal,
//! signs in, approves it and continues to the next one. The buttons and warnings must be visible
//! without scrolling.

use serde_json::json;
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::Withdrawal;

use super::approving::ONE_ALGORITHM;
use super::{NETWORK, ODD_AMOUNT};

/// A long client name (40 characters), which must still fit the phone's screen.
const CLIENT: &str = "Müller & Söhne Vermögensverwaltungs GmbH";

#[test]
#[ignore = "slow"]
fn an_approver_follows_a_link_and_goes_on_to_the_next() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let browser = Browser::open(Window::PHONE);
    let _authenticator = browser.authenticator();
    let secret = staff.invite(&staff.institution.approvers[0].id);
    browser.accept_invitation(&strongroom, &secret, "ada");
    browser.register_approval_key(&strongroom);
    let payment = strongroom.prepare_withdrawal(NETWORK, 1).divided_by(4);
    staff.label_client(&payment.custody, CLIENT);
    let (_, first) =
        staff.request_withdrawal(&Withdrawal { amount: ODD_AMOUNT, ..payment.clone() });
    let (_, second) = staff.request_withdrawal(&payment);
    browser.forget_cookies();
    browser.take_clicks();

    let link = format!("/approvals/{first}");
    browser.goto(&strongroom.server.page(&link));
    browser.fill("Your sign-in name", "ada");
    browser.click_on("Sign in with a passkey");
    browser.await_path(&link);
    browser.await_text("h1", CLIENT);
    browser.await_text("main", "0.512345678901234567 ETH");
    browser.assert_fits();
    browser.assert_accessible();
    assert!(is_on_screen(&browser, "Approve with passkey"));
    browser.click_on("Approve with passkey");
    browser.await_text("h1", "You approved 0.512345678901234567 ETH");
    assert!(!is_on_screen(&browser, "Approve with passkey"));
    assert!(is_on_screen(&browser, "Next request (1 left)"));
    browser.assert_fits();

    // Meanwhile an officer freezes the wallet, which the next approval must show first.
    let freeze = json!({ "scope": { "wallet": payment.custody.wallet }, "reason": "a theft" });
    staff.security_officer().post("/freezes", &freeze).ok();
    browser.click_on("Next request");
    browser.await_path(&format!("/approvals/{second}"));
    println!("clicks: approve-at-night {}", browser.take_clicks());
    assert!(is_on_screen(&browser, "The wallet is frozen."));
    browser.await_text("main", "latest other withdrawals");
    browser.await_text("main", "0.5123");

    browser.goto(&strongroom.server.page("/approvals"));
    browser.await_text(".head", "1 request waits for you.");
    browser.await_text("main", "Frozen");
    browser.assert_fits();
    browser.goto(&strongroom.server.page(&link));
    browser.await_text("h1", "You approved");
    browser.close(&[ONE_ALGORITHM]);
    strongroom.audit_and_stop();
}

/// Returns whether `words` are visible without scrolling.
fn is_on_screen(browser: &Browser, words: &str) -> bool {
    let script = format!(
        "return [...document.querySelectorAll('main *')].some((element) => {{
            const {{ top, bottom }} = element.getBoundingClientRect();
            return element.textContent === {words:?} && element.checkVisibility() && top >= 0 && bottom <= innerHeight;
        }});"
    );
    browser.evaluate(&script) == true
}
