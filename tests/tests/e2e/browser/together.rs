//! An approver chooses several withdrawals, and signs once.

use strongroom_sandbox::browser::{Browser, Window};

use super::approving::ONE_ALGORITHM;
use super::house::{House, NETWORK, assert_fits};

#[test]
fn one_passkey_signature_approves_several_withdrawals() {
    let house = House::found();
    let desk = &house.strongroom.desk;
    let browser = Browser::open(Window::PHONE);
    let _authenticator = browser.authenticator();
    house.enrol(&browser, &house.invite(&house.approver(0).id), "ada");
    house.approval_key(&browser);
    let payment = house.payment();
    let (transfer, first) = desk.ask(&payment);
    let (_, second) = desk.ask(&payment);
    desk.approve_as(house.approver(1), &first).unwrap();

    browser.goto(&house.at("/approvals"));
    browser.click_on("Approve several");
    browser.await_path("/approvals/together");
    for proposal in [&first, &second] {
        browser.await_shown(&format!("input[value='{proposal}']")).click();
    }
    browser.await_text("#together button", "Approve 2 with passkey");
    browser.await_text("#together pre", &payment.destination);
    assert_fits(&browser);
    browser.assert_accessible();

    // The browser signs only a text that is visible.
    browser.look("document.querySelector('#together pre').hidden = true; return true");
    browser.click_on("Approve 2 with passkey");
    browser.await_text("#result.bad", "show the text");
    browser.look("document.querySelector('#together pre').hidden = false; return true");
    browser.click_on("Approve 2 with passkey");
    browser.await_text("#result.good", "You approved 2. The quorum is reached for 1.");
    house.strongroom.settle(NETWORK, &transfer);
    browser.close(&[ONE_ALGORITHM]);
    house.close();
}
