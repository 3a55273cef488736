//! An auditor reads the pages about compliance, and verifies receipts in the browser. An administrator may read nothing
//! about funds.

use strongroom_sandbox::browser::{Browser, Key, Window};
use strongroom_sandbox::journey::{TIMEOUT, text};

use super::house::{House, assert_fits};

/// Opens pages, and checks what their first lines say.
fn reads(house: &House, browser: &Browser, pages: &[(&str, &str)]) {
    for (path, heading) in pages {
        browser.goto(&house.at(path));
        browser.await_text("h1", heading);
        assert_fits(browser);
    }
}

#[test]
fn an_auditor_verifies_receipts_in_the_browser() {
    let house = House::found();
    let desk = &house.strongroom.desk;
    let auditor = desk.client(&desk.institution.auditor);
    let secret = house.invite(&desk.institution.auditor.id);
    let browser = Browser::open(Window::PHONE);
    let _authenticator = browser.authenticator();
    house.enrol(&browser, &secret, "eve");
    auditor.wait("/controls", TIMEOUT, |report| report["controls"].is_array());
    let empty = [
        ("/compliance", "No client has deposited anything yet."),
        ("/compliance/clearances", "Compliance refused nothing."),
        ("/compliance/reserves", "There is no proof of reserves yet."),
        ("/compliance/reports", "Reports"),
        ("/compliance/report", "No client has deposited anything yet."),
        ("/receipts", "Verify a receipt"),
    ];
    reads(&house, &browser, &empty);

    let paid = house.strongroom.withdraw(&house.payment());
    let transfer = text(&paid["transaction"], "transaction");
    let last = paid["entries"].as_array().unwrap().last().unwrap()["position"].as_u64().unwrap();
    auditor
        .wait("/controls", TIMEOUT, |report| report["log"]["after"]["size"].as_u64() >= Some(last));
    // The policy demands no checks, so the control reports the payment as an exception.
    let control = "/compliance/controls/payments-are-cleared";
    reads(&house, &browser, &[(control, "1 exception"), ("/compliance", "exceptions since")]);
    browser.tab_to(&format!("a.button[href='{control}']"));
    browser.press(Key::Enter);
    browser.await_path(control);
    browser.await_text("main", &transfer);
    reads(&house, &browser, &[("/compliance/report", "The controls found")]);
    browser.await_text("main", &transfer);

    verifies(&house, &browser, &transfer, last);
    browser.close(&[]);
    house.close();
}

/// The receipts of a withdrawal, one of its entries, and a file that somebody has changed.
fn verifies(house: &House, browser: &Browser, transfer: &str, last: u64) {
    let desk = &house.strongroom.desk;
    let auditor = desk.client(&desk.institution.auditor);
    let verify = || {
        browser.tab_to("form[data-receipts] button");
        browser.press(Key::Enter);
    };
    browser.goto(&house.at(&format!("/withdrawals/{transfer}")));
    verify();
    let result = browser.await_text(".checks", "entries are in the log, and were not altered.");
    assert!(result.contains("witnesses signed the log"), "{result}");
    assert!(result.contains("Not verified: the log’s second signature"), "{result}");
    assert_fits(browser);

    browser.tab_to("#proof summary");
    browser.press(Key::Enter);
    browser.tab_to(&format!("#proof a.entry[href='/receipts/{last}']"));
    browser.press(Key::Enter);
    browser.await_text("h1", &format!("Log entry {last}"));
    verify();
    browser.await_text(".checks", &format!("Entry {last} is in the log, and was not altered."));
    assert_fits(browser);

    let file = house.strongroom.root.join("transfer.tlog-proof");
    let receipts = auditor.text(&format!("/transactions/{transfer}/receipts"));
    let shown = file.display().to_string();
    let policy = house.strongroom.root.join("policy");
    std::fs::write(&policy, auditor.text("/log/policy")).unwrap();
    std::fs::write(&file, &receipts).unwrap();
    let (code, report) =
        desk.replay(&["receipt", &shown, "--policy", &policy.display().to_string()]);
    assert_eq!(
        (code, report.matches("OK the entry").count()),
        (0, receipts.matches("extra ").count())
    );
    let choose = || {
        browser.goto(&house.at("/receipts"));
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
    let house = House::found();
    let secret = house.invite(&house.strongroom.desk.institution.administrator.id);
    let browser = Browser::open(Window::DESK);
    let _authenticator = browser.authenticator();
    browser.enrol(&house.at(&format!("/enrol#{secret}")), "adam");
    for path in ["/compliance", "/compliance/reserves", "/compliance/report", "/receipts/1"] {
        browser.goto(&house.at(path));
        browser.await_text("h1", "No access");
        browser.await_text("main", "auditor");
        assert_fits(&browser);
    }
    browser.close(&["403"]);
    house.close();
}
