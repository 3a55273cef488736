//! An operator speeds up a withdrawal that the chain doesn't confirm, raises its max fee, and
//! cancels it on chain. A security officer quarantines a signer.

use serde_json::json;
use strongroom_api_types::{AttemptPurpose, TransferState};
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_harness::steps::AttemptStage;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, text};

use super::{NETWORK, alerts::act_on};
use crate::builds::{admit, sha256, two_builds, update, wait_for_alerts};

#[test]
#[ignore = "slow"]
fn an_operator_fixes_a_stuck_withdrawal_by_clicking() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let payment = strongroom.prepare_withdrawal(NETWORK, 1);
    let mut request = staff.request(&payment.with_max_fee(payment.max_fee / 2));
    request["priority"] = json!("low");
    let transfer = staff.start_transfer(&request);
    staff.await_state(&transfer, &[TransferState::Broadcast]);
    let secret = staff.invite(&staff.institution.initiator.id);
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &secret, "ian");
    let page = strongroom.server.page(&format!("/withdrawals/{transfer}"));
    let approve_pending_request = || {
        browser.await_text("main", "awaits its approvers");
        let transaction = staff.initiator().get(&format!("/transactions/{transfer}")).ok();
        staff.approve(&text(&transaction, "recovery_approval_id"));
    };

    browser.goto(&page);
    assert!(!browser.await_text("main", "Don’t request this withdrawal again").contains("Repeat"));
    browser.click_on("Speed up…");
    browser.assert_accessible();
    browser.click_on("Confirm");
    staff.await_attempt(&transfer, 2, AttemptStage::Broadcast);

    // An alert links to the dialog like this.
    browser.goto(&strongroom.server.page("/security"));
    browser.goto(&format!("{page}#speed-up"));
    browser.click_on("Twice the max fee");
    browser.click_on("Confirm");
    approve_pending_request();
    staff.await_attempt(&transfer, 3, AttemptStage::Broadcast);

    browser.goto(&page);
    browser.await_text("main", "Can still confirm");
    browser.resize(Window::PHONE);
    browser.assert_fits();
    browser.click_on("Cancel on chain…");
    browser.assert_accessible();
    browser.click_on("Request approval");
    approve_pending_request();
    assert_eq!(
        staff.await_attempt(&transfer, 4, AttemptStage::Broadcast).purpose,
        AttemptPurpose::Cancellation
    );
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    browser.close(&[]);
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "slow"]
fn a_security_officer_quarantines_a_signer_and_finds_no_dead_end() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let secret = staff.invite(&staff.institution.officer.id);
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &secret, "olga");

    browser.goto(&strongroom.server.page("/no-such-page"));
    browser.await_text("h1", "Page not found");
    // Only the released signer binary is admitted. Running another one on signer 2 raises an alert.
    let (released, tampered) = two_builds(&strongroom);
    admit(&strongroom, &json!({ sha256(&released): "release 1" }));
    update(&mut strongroom, 1, &tampered);
    wait_for_alerts(&strongroom, 1);
    browser.click_on("Security");
    act_on(&browser, "signer-2", "Quarantine…");
    browser.fill("Why you distrust it", "Its host was breached");
    browser.assert_accessible();
    browser.click_on("Quarantine this signer");
    browser.await_text("main", "Quarantined");
    let signers = strongroom.staff.initiator().get("/signers?q=signer-2").ok();
    assert_eq!(signers["data"][0]["quarantined_reason"], "Its host was breached");
    update(&mut strongroom, 1, &released);
    wait_for_alerts(&strongroom, 0);
    browser.close(&["404"]);
    strongroom.audit_and_stop();
}
