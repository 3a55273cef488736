//! Browser test in which an operator moves funds to a wallet for which a withdrawal waits.

use strongroom_api_types::TransferState;
use strongroom_domain::Amount;
use strongroom_domain::policy::{LimitPer, RuleEffect, Velocity, VelocityLimit};
use strongroom_domain_testkit::genesis::rule;
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CustodyAccount, TIMEOUT, amounts, text};

use super::{NETWORK, alerts::act_on, keys::check};

/// Adds a velocity limit that denies the refill but not the withdrawal, and then removes it.
fn a_blocked_refill_is_explained(strongroom: &Deployment, browser: &Browser, source: &str) {
    let staff = &strongroom.staff;
    staff.change_policy(|policy| {
        let max = VelocityLimit::Amount { asset: NETWORK.native_asset(), units: Amount::new(1) };
        let daily = Velocity { window_s: 86_400, per: LimitPer::Wallet, max };
        let mut tiny = rule("tiny", RuleEffect::Velocity(daily));
        tiny.scope.wallets.insert(source.parse().unwrap());
        policy.rules.push(tiny);
    });
    staff.await_alert("refill_blocked");
    let action = &staff.run_cli(&["liquidity"]).unwrap()[0]["next_actions"][0];
    assert_eq!(action["action"], "unblock_refill", "{action}");
    browser.goto(&strongroom.server.page("/liquidity"));
    browser.await_text(".notice", "from wallet Treasury, or propose a policy");
    staff.change_policy(|policy| policy.rules.retain(|rule| rule.id.as_str() != "tiny"));
    browser.goto(&strongroom.server.page("/liquidity"));
}

#[test]
#[ignore = "slow"]
fn an_operator_moves_funds_to_a_wallet_that_is_short() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let (deposit, amount, _) = amounts(NETWORK);
    let operating = staff.open_house_account(staff.key(NETWORK), NETWORK);
    let treasury = staff.open_account(NETWORK);
    staff.label_wallet(&operating, "Operating");
    staff.label_wallet(&treasury, "Treasury");
    staff.label_client(&treasury, "Aurora Capital");
    strongroom.deposit(&operating, deposit / 5);
    strongroom.deposit(&treasury, deposit);
    staff.set_gas_station(&operating);
    let payer = CustodyAccount { wallet: operating.wallet, ..treasury.clone() };
    let withdrawal =
        staff.start_withdrawal(&payer.withdrawal(&strongroom.allowlisted_address(NETWORK), amount));
    staff.await_alert("refill_unrequested");
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &staff.invite(&staff.institution.initiator.id), "ian");

    browser.goto(&strongroom.server.page(&format!("/withdrawals/{withdrawal}")));
    check(&browser, "waiting-withdrawal");
    browser.click_on("Overview");
    browser.await_text("#summary", "1 withdrawal waits for a refill.");
    check(&browser, "overview-with-waiting-withdrawal");
    act_on(&browser, "no refill is open", "View liquidity");
    browser.await_text(".notice", "from Treasury to Operating");
    check(&browser, "liquidity");
    a_blocked_refill_is_explained(&strongroom, &browser, &treasury.wallet);
    browser.click_on("Move funds…");
    browser.await_text("#response", "quorum must approve");
    browser.fill("Amount", "50");
    browser.await_text("#response", "has only 5 ");
    browser.fill("Amount", "1.5");
    browser.await_text("#response", "Move 1.5");
    check(&browser, "move-funds");
    browser.click_on("Move 1.5");
    browser.await_text(".summary", "to Operating is pending approval");
    check(&browser, "refill");

    let transfers = format!("/transactions?wallet_id={}", treasury.wallet);
    let list = staff.initiator().wait(&transfers, TIMEOUT, |list| list["data"][0].is_object());
    staff.approve(&text(&list["data"][0], "approval_id"));
    strongroom.settle(NETWORK, &text(&list["data"][0], "id"));
    staff.await_state(&withdrawal, &[TransferState::Broadcast]);
    browser.goto(&strongroom.server.page("/liquidity"));
    browser.await_text("#summary", "No withdrawal waits");
    browser.close(&[]);
    strongroom.audit_and_stop();
}
