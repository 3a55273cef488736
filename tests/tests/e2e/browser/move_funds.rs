//! Browser test in which an operator moves the institution's own (*house*) funds to another wallet,
//! starting from the alert that this wallet is low.

use serde_json::json;
use strongroom_api_types::TransferState;
use strongroom_domain::{key::Protocol, wallet::Tier};
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, amounts, text};

use super::{
    NETWORK,
    alerts::{act_on, await_cleared},
    keys::check,
};

#[test]
#[ignore = "slow"]
fn an_operator_moves_house_funds_to_another_wallet() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let api = staff.initiator();
    let (deposit, _, max_fee) = amounts(NETWORK);
    let source = staff.open_house_account(staff.key(NETWORK), NETWORK);
    staff.label_wallet(&source, "Treasury");
    strongroom.deposit(&source, deposit);
    let wallet = json!({ "network": NETWORK, "key_id": staff.key(NETWORK), "label": "Operating" });
    let target = text(&api.post("/wallets", &wallet).ok(), "id");
    let operating = CustodyAccount { wallet: target.clone(), ..source.clone() };
    // The warm wallet, which should refill the `Operating` wallet, is empty.
    let warm =
        staff.open_account_in_tier(Tier::Warm, staff.key_of(Protocol::Dkls23Secp256k1), NETWORK);
    let keep = deposit / 10 * 3;
    staff.set_gas_station(&source);
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &staff.invite(&staff.institution.initiator.id), "ian");

    browser.goto(&strongroom.server.page(&format!("/wallets/{}", source.wallet)));
    check(&browser, "wallet");
    browser.click_on("Move funds");
    browser.choose("To wallet", "Operating");
    browser.fill("Amount", "50");
    browser.await_text("#response", "The house account has only 5 ");

    browser.fill("Amount", "1");
    browser.click_on("Create address");
    browser.await_text("#response", "Propose the address");

    staff.set_max_balance(&operating, &warm, [deposit, keep, keep / 2]);
    staff.await_alert("refill_source_empty");
    browser.click_on("Overview");
    act_on(&browser, "has none to refill it with", "Move funds…");
    browser.click_on("Propose the address");
    browser.await_text("#response", "A policy change is pending.");
    let request =
        browser.await_shown("#response a[href^='/approvals/']").attribute("href").unwrap();
    staff.approve(request.rsplit('/').next().unwrap());
    api.wait("/policy", TIMEOUT, |policy| policy.to_string().contains("House funds in Operating"));
    browser.goto(&browser.url());
    browser.await_text("#response", "2 users must approve this");
    check(&browser, "move-funds");
    browser.click_on("Move 1.5");

    let transfers = format!("/transactions?wallet_id={}", source.wallet);
    let list = api.wait(&transfers, TIMEOUT, |list| list["data"][0]["approval_id"].is_string());
    staff.approve(&text(&list["data"][0], "approval_id"));
    staff.await_state(&text(&list["data"][0], "id"), &[TransferState::Broadcast]);
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    api.wait(&format!("/wallets/{target}/balances"), TIMEOUT, |balances| {
        balances["data"][0]["amount_decimal"].as_str().is_some_and(|it| it.starts_with("1.50"))
    });
    // The account has lost only the network fee.
    api.wait(&format!("/accounts/{}", source.account), TIMEOUT, |account| {
        text(account, "available").parse::<u128>().unwrap() >= deposit - max_fee
    });
    await_cleared(&strongroom, "internal_transfers");
    browser.goto(&strongroom.server.page("/wallets"));
    check(&browser, "wallets");
    browser.close(&[]);
    strongroom.audit_and_stop();
}
