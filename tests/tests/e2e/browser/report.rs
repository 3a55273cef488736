//! An auditor reads the overview, and prints and exports the custody report.

use strongroom_domain::Date;
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_projections::DateRange;
use strongroom_sandbox::deployment::{Deployment, Networks};

use super::NETWORK;

#[test]
#[ignore = "slow"]
fn last_quarters_report_prints_in_three_clicks() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let _prices = strongroom.follow_test_prices();
    strongroom.withdraw(&strongroom.prepare_withdrawal(NETWORK, 1).divided_by(4));
    let secret = strongroom.staff.invite(&strongroom.staff.institution.auditor.id);
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &secret, "eve");
    let assert_usable = || {
        for window in [Window::PHONE, Window::DESKTOP] {
            browser.resize(window);
            browser.assert_fits();
        }
        browser.assert_accessible();
    };
    browser.click_on("90 days");
    browser.await_text("[aria-current='page'][href='/?days=90']", "90 days");
    browser.await_text("[aria-labelledby='net-client-flows']", "USD out");
    assert_usable();

    browser.take_clicks();
    browser.click_on("Custody report");
    browser.await_text(".head", "Halden Exchange Ltd");
    browser.evaluate("window.print = () => document.querySelector('h1').append(' printed')");
    browser.click_on("Print or save as PDF");
    browser.await_text("h1", "printed");
    assert!(browser.take_clicks() <= 3);
    browser.await_text(".segmented [aria-current='page']", "Quarter to date");
    browser.click_on("Last quarter");
    browser.await_text(".segmented [aria-current='page']", "Last quarter");
    let today = Date::from_timestamp(strongroom_service::clock::now());
    let from = browser.await_shown("[name='from']").attribute("value");
    assert_eq!(from, Some(DateRange::last_quarter(today).first.to_string()));

    browser.click_on("Quarter to date");
    let clients = "[aria-labelledby='client-statement']";
    let statement = browser.await_text(clients, "Opening plus flows equals closing");
    assert!(statement.contains("USD") && !statement.contains("No price"), "{statement}");
    assert_usable();
    browser.close(&[]);
    strongroom.audit_and_stop();
}
