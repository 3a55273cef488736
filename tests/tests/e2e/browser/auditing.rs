//! Two complete workflows: an officer freezes a client by name, and an auditor finds that in the
//! log, verifies it, and exports the freezes.

use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::TIMEOUT;

use super::NETWORK;

const CLIENT: &str = "Baltic Mining";
const REASON: &str = "Suspicious activity, under investigation";

/// WebDriver can't read a downloaded file, so the page shows its text instead of saving it.
const SHOW_DOWNLOADS: &str = "window.HTMLAnchorElement.prototype.click = () => {};
    window.URL.createObjectURL = (file) => {
        const shown = Object.assign(document.createElement('pre'), { id: 'download' });
        document.querySelector('main').append(shown);
        file.text().then((text) => shown.append(text));
        return '';
    };";

#[test]
#[ignore = "slow"]
fn an_auditor_verifies_that_an_officer_froze_a_client() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let custody = staff.open_account(NETWORK);
    staff.label_client(&custody, CLIENT);
    staff.initiator().wait("/interruptions", TIMEOUT, |stops| stops[0].is_null());
    freeze_by_name(&strongroom);
    let freezes = staff.initiator().get("/freezes").ok();
    assert_eq!(freezes["data"][0]["scope"]["client"], staff.client_id(&custody));
    audit(&strongroom, freezes["data"][0]["position"].as_u64().unwrap());
    strongroom.audit_and_stop();
}

fn freeze_by_name(strongroom: &Deployment) {
    let browser = Browser::open(Window::PHONE);
    let _authenticator = browser.authenticator();
    let secret = strongroom.staff.invite(&strongroom.staff.institution.officer.id);
    browser.accept_invitation(strongroom, &secret, "olga");
    browser.take_clicks();
    browser.click_on("Freeze…");
    browser.click_on("One client");
    // A user in a hurry doesn't type the whole name.
    browser.fill("The client’s name", CLIENT.split(' ').next().unwrap());
    browser.click_on("Freeze");
    browser.await_text("dialog", &format!("Frozen: client {CLIENT}"));
    println!("clicks: freeze-a-client {}", browser.take_clicks());

    browser.click_on("Close");
    browser.click_on("Administration");
    browser.await_text(".head", &format!("Withdrawals are stopped for {CLIENT}."));
    browser.await_text("section[aria-labelledby='frozen']", "by you");
    browser.assert_fits();
    browser.assert_accessible();
    browser.close(&[]);
}

fn audit(strongroom: &Deployment, position: u64) {
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    let secret = strongroom.staff.invite(&strongroom.staff.institution.auditor.id);
    browser.accept_invitation(strongroom, &secret, "eve");
    browser.take_clicks();
    browser.click_on("Security");
    browser.click_on("Audit log");
    browser.await_text(".head", "The log has");
    browser.click_on("Freeze set");
    browser.await_path(&format!("/receipts/{position}"));
    browser.click_on("Verify");
    browser.await_text("main", &format!("Entry {position} is in the log, and was not altered."));

    browser.click_on("Reports");
    browser.click_on("Exports");
    browser.await_text("h1", "Exports");
    browser.evaluate(SHOW_DOWNLOADS);
    browser.click_on("Export Freezes");
    browser.await_text("#download", REASON);
    println!("clicks: verify-an-entry-and-export {}", browser.take_clicks());
    browser.close(&[]);
}
