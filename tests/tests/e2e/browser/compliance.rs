//! Browser tests of the web console's compliance pages. An auditor reads them and verifies
//! *receipts* (proofs that entries are in the event log) in the browser. An administrator may read
//! nothing about funds.

use strongroom_harness::browser::{Browser, Key, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::TIMEOUT;

use super::NETWORK;

/// Opens pages, and checks their first lines.
fn reads(strongroom: &Deployment, browser: &Browser, pages: &[(&str, &str)]) {
    for (path, heading) in pages {
        browser.goto(&strongroom.server.page(path));
        browser.await_text(".head", heading);
        browser.assert_fits();
    }
}

#[test]
#[ignore = "slow"]
fn an_auditor_verifies_receipts_in_the_browser() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let auditor = staff.auditor();
    let secret = staff.invite(&staff.institution.auditor.id);
    let browser = Browser::open(Window::PHONE);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &secret, "eve");
    auditor.wait("/controls", TIMEOUT, |report| report["controls"].is_array());
    let empty = [
        ("/compliance", "No client has deposited anything yet."),
        ("/compliance/screenings", "The checks below blocked nothing."),
        ("/compliance/reserves", "There is no proof of reserves yet."),
        ("/compliance/reports", "Exports"),
        ("/reports", "Custody report"),
        ("/receipts", "Verify a receipt"),
    ];
    reads(&strongroom, &browser, &empty);

    let paid = strongroom.withdraw(&strongroom.prepare_withdrawal(NETWORK, 1).divided_by(4));
    let transfer = paid.transaction.id.to_string();
    let last = paid.entries.last().unwrap().position;
    auditor
        .wait("/controls", TIMEOUT, |report| report["log"]["after"]["size"].as_u64() >= Some(last));
    // The policy requires no checks, so the control reports the payment as an exception.
    let control = "/compliance/controls/transfers-are-cleared";
    reads(&strongroom, &browser, &[(control, "1 exception"), ("/compliance", "exceptions since")]);
    browser.tab_to(&format!("a.button[href='{control}']"));
    browser.press(Key::Enter);
    browser.await_path(control);
    browser.await_text("main", &format!("…{}", &transfer[28..]));
    reads(&strongroom, &browser, &[("/reports?period=quarter_to_date", "Custody report")]);
    browser.await_text("[aria-labelledby='control-exceptions']", "the policy required no check");

    verifies(&strongroom, &browser, &transfer, last);
    browser.close(&[]);
    strongroom.audit_and_stop();
}

/// Verifies a withdrawal's receipts, one of its entries, and a tampered file.
fn verifies(strongroom: &Deployment, browser: &Browser, transfer: &str, last: u64) {
    let staff = &strongroom.staff;
    let auditor = staff.auditor();
    let verify = || {
        browser.tab_to("form[data-receipts] button");
        browser.press(Key::Enter);
    };
    browser.goto(&strongroom.server.page(&format!("/withdrawals/{transfer}")));
    verify();
    let result = browser.await_text(".checks", "entries are in the log, and were not altered.");
    assert!(result.contains("witnesses signed the log"), "{result}");
    assert!(!result.contains("Not verified") && result.contains("ML-DSA-44"), "{result}");
    browser.assert_fits();

    browser.tab_to("#proof summary");
    browser.press(Key::Enter);
    browser.tab_to(&format!("#proof a.entry[href='/receipts/{last}']"));
    browser.press(Key::Enter);
    browser.await_text("h1", &format!("Log entry {last}"));
    verify();
    browser.await_text(".checks", &format!("Entry {last} is in the log, and was not altered."));
    browser.assert_fits();

    let file = strongroom.root.join("transfer.tlog-proof");
    let receipts = auditor.text(&format!("/transactions/{transfer}/receipts"));
    let shown = file.display().to_string();
    let policy = strongroom.root.join("policy");
    std::fs::write(&policy, auditor.text("/log/policy")).unwrap();
    std::fs::write(&file, &receipts).unwrap();
    let (code, report) =
        staff.replay(&["receipt", &shown, "--policy", &policy.display().to_string()]);
    assert_eq!(
        (code, report.matches("OK the entry").count()),
        (0, receipts.matches("extra ").count())
    );
    let choose = || {
        browser.goto(&strongroom.server.page("/receipts"));
        browser.await_shown("#receipts").write(&shown);
        verify();
    };
    choose();
    browser.await_text("#entries", "transfer.confirmed");
    let (before, path) = receipts.split_once("index ").unwrap();
    std::fs::write(&file, format!("{before}index 1{path}")).unwrap();
    choose();
    browser.await_text("#result.bad", "Nothing is proven: ");
}

#[test]
fn an_administrator_reads_nothing_about_compliance() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let secret = strongroom.staff.invite(&strongroom.staff.institution.administrator.id);
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.enroll(&strongroom.server.page(&format!("/enroll#{secret}")), "adam");
    for path in ["/compliance", "/compliance/reserves", "/reports", "/receipts/1"] {
        browser.goto(&strongroom.server.page(path));
        browser.await_text("h1", "No access");
        browser.await_text("main", "auditor");
        browser.assert_fits();
    }
    browser.close(&["403"]);
    strongroom.audit_and_stop();
}
