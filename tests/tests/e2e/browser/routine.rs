//! A day's routine work in the console: each test checks what the job changed or found.

use strongroom_domain::Date;
use strongroom_domain_testkit::genesis::quorum;
use strongroom_harness::{
    browser::{Browser, Window},
    prelude::*,
};
use strongroom_sandbox::{
    deployment::{Deployment, Networks},
    journey::{CONFIRMED_DEPTH, CustodyAccount, text, txid},
    timeouts::wait_until,
};

use super::NETWORK;

const ONE_ETH: u128 = 10_u128.pow(18);

#[test]
fn an_operator_does_a_days_work_without_a_shell() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let payment = strongroom.prepare_withdrawal(NETWORK, 1).divided_by(4);
    let paid = strongroom.withdraw(&payment);
    let second = staff.open_account(NETWORK);
    staff.label_client(&payment.custody, "Aurora Capital");
    staff.label_client(&second, "Borealis Fund");
    staff.label_wallet(&second, "Spare wallet");
    staff.change_policy(|policy| policy.book_transfers = quorum(2, "approvers"));
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &staff.invite(&staff.institution.initiator.id), "ian");

    // As copied from a block explorer's list, which abbreviates both.
    let id = paid.transaction.id.to_string();
    let pasted = format!("0x{:.10}", txid(&paid).trim_start_matches("0x"));
    for start in [pasted.as_str(), &payment.destination.to_lowercase()[..12]] {
        browser.goto(&strongroom.server.page(&format!("/search?text={start}")));
        browser.await_shown(&format!("main a[href='/withdrawals/{id}']"));
        browser.await_text("main table", "Confirmed");
        let found = staff.run_cli(&["search", start]).unwrap();
        let transaction = found.as_array().unwrap().iter().find(|result| result["id"] == id);
        let state = transaction.and_then(|result| result["movement"]["state"].as_str());
        assert_eq!(state, Some("confirmed"), "{start}: {found}");
    }
    browser.goto(&strongroom.server.page("/search?text=approver-1"));
    browser.await_shown(&format!("main a[href='/users/{}']", staff.institution.approvers[0].id));

    let deposits = staff.initiator().get("/deposits").ok();
    let sender = deposits["data"][0]["source_addresses"][0].as_str().unwrap();
    let found = staff.run_cli(&["search", sender]).unwrap().to_string();
    assert!(found.contains(&text(&deposits["data"][0], "id")), "{found}");
    let lookalike = format!("{:.10}…zzzzzz", payment.destination);
    assert!(!staff.run_cli(&["search", &lookalike]).unwrap().to_string().contains(&id));

    archive_until_a_deposit(&strongroom, &browser, &second);
    book_transfer(&strongroom, &browser, &payment.custody, &second);
    // The final audit compares the read model's counters with the log's, this wallet included.
    let unused = staff.open_account(NETWORK);
    staff.run_cli(&["wallet", "archive", &unused.wallet]).unwrap();
    browser.close(&[]);
    strongroom.reconcile();
    strongroom.audit_and_stop();
}

/// An archived wallet leaves the list, but can't hide funds.
fn archive_until_a_deposit(strongroom: &Deployment, browser: &Browser, custody: &CustodyAccount) {
    let is_listed = || {
        browser.goto(&strongroom.server.page("/wallets"));
        browser.await_text("main", "Wallets").contains("Spare wallet")
    };
    assert!(is_listed());
    browser.click_on("Spare wallet");
    browser.click_on("Archive");
    browser.await_text("main", "This wallet is archived.");
    assert!(!is_listed());
    // It is listed as soon as the deposit is seen, long before it is credited.
    strongroom.send(custody, ONE_ETH);
    strongroom.networks.mine(NETWORK, 1);
    wait_until("the restored wallet", is_listed);
    strongroom.staff.run_cli(&["wallet", "archive", "Spare wallet"]).unwrap_err();
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    strongroom.staff.await_available(&custody.account, ONE_ETH);
    let refused = strongroom.staff.run_cli(&["wallet", "archive", "Spare wallet"]).unwrap_err();
    assert!(refused.contains("empty"), "{refused}");
}

fn book_transfer(
    strongroom: &Deployment,
    browser: &Browser,
    from: &CustodyAccount,
    to: &CustodyAccount,
) {
    let staff = &strongroom.staff;
    let before = staff.available(&from.account);
    browser.click_on("Transactions");
    browser.click_on("Book transfers");
    browser.click_on("New book transfer");
    browser.fill("From client", "Aurora");
    browser.fill("To client", "Borealis");
    browser.fill("Amount", "0.25");
    browser.await_text("#response", "Borealis Fund");
    browser.assert_accessible();
    browser.click_on("Request the transfer of 0.25");
    browser.await_path("/book-transfers");
    let pending = staff.initiator().get("/approvals?state=pending&kind=book_transfer").ok();
    staff.approve(&text(&pending["data"][0], "id"));
    staff.await_available(&to.account, ONE_ETH + ONE_ETH / 4);
    assert_eq!(staff.available(&from.account), before - ONE_ETH / 4);
}

#[test]
fn a_regulator_begins_at_the_holdings_of_any_day() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    strongroom.deposit(&staff.open_account(NETWORK), 3 * ONE_ETH / 2);
    strongroom.prove_reserves();
    let staff = &strongroom.staff;
    let invitation = staff.invitation();
    let hash = invitation.hash.to_string();
    // The console's invitation form adds the viewer role by default.
    let roles = ["--role", "regulator", "--role", "viewer"];
    staff.run_and_approve(&[&["user", "add", "rita", "--invitation", &hash], &roles[..]].concat());
    let browser = Browser::open(Window::PHONE);
    let _authenticator = browser.authenticator();
    let secret = invitation.custody;
    browser.enroll(&strongroom.server.page(&format!("/enroll#{secret}")), "rita");
    browser.click_on("I have stored them");
    browser.await_path("/holdings");
    let holdings = browser.await_text("[aria-labelledby='by-asset']", "1.5");
    assert!(holdings.contains("100"), "{holdings}");
    browser.await_text("[aria-labelledby='proofs']", "Covered");
    browser.assert_fits();
    browser.assert_accessible();

    let last_week = Date::from_timestamp(strongroom_service::clock::now()).minus(7);
    browser.goto(&strongroom.server.page(&format!("/holdings?date={last_week}")));
    browser.await_text("main", "The event log begins after this day.");
    browser.click_on("Custody report for the quarter to date");
    browser.await_text("[aria-labelledby='client-statement']", "1.5");
    browser.close(&[]);
    strongroom.audit_and_stop();
}
