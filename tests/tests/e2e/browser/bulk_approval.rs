//! Browser test of a bulk approval: an approver selects several withdrawals in the web console, and
//! approves them with one passkey signature.

use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};

use super::NETWORK;
use super::approving::ONE_ALGORITHM;

#[test]
fn one_passkey_signature_approves_several_withdrawals() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let browser = Browser::open(Window::PHONE);
    let _authenticator = browser.authenticator();
    let secret = staff.invite(&staff.institution.approvers[0].id);
    browser.accept_invitation(&strongroom, &secret, "ada");
    browser.register_approval_key(&strongroom);
    let payment = strongroom.prepare_withdrawal(NETWORK, 1).divided_by(4);
    let (transfer, first) = staff.request_withdrawal(&payment);
    let (_, second) = staff.request_withdrawal(&payment);
    staff.approve_as(&staff.institution.approvers[1], &first).unwrap();

    browser.goto(&strongroom.server.page("/approvals"));
    browser.click_on("Approve several");
    browser.await_path("/approvals/bulk");
    for proposal in [&first, &second] {
        browser.await_shown(&format!("input[value='{proposal}']")).click();
    }
    browser.await_text("#bulk-approval button", "Approve 2 with passkey");
    browser.await_text("#bulk-approval pre", &payment.destination);
    browser.assert_fits();
    browser.assert_accessible();

    // The browser signs only a text that is visible.
    browser.evaluate("document.querySelector('#bulk-approval pre').hidden = true; return true");
    browser.click_on("Approve 2 with passkey");
    browser.await_text("#result.bad", "show the text");
    browser.evaluate("document.querySelector('#bulk-approval pre').hidden = false; return true");
    browser.click_on("Approve 2 with passkey");
    browser.await_text("#result.good", "You approved 2. The quorum is reached for 1.");
    strongroom.settle(NETWORK, &transfer);
    browser.close(&[ONE_ALGORITHM]);
    strongroom.audit_and_stop();
}
