//! An operator maintains and rotates a key by clicking, and creates a wallet with a key in an HSM.

use std::process::Stdio;

use serde_json::json;
use strongroom_domain::Network;
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, text};

const NETWORK: Network = Network::LITECOIN_REGTEST;

#[test]
#[ignore = "slow"]
fn an_operator_refreshes_and_rotates_a_key_by_clicking() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let custody = staff.open_house_account(staff.key(NETWORK), NETWORK);
    staff.label_wallet(&custody, "Hot LTC");
    strongroom.deposit(&custody, 500_000_000);
    let user = &staff.institution.initiator.id;
    let rights = json!({"user": user, "roles": ["initiator", "security_officer"], "groups": []});
    staff.change_users(&json!({ "change_rights": rights }));
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(&strongroom, &staff.invite(user), "ian");
    let path = format!("/keys/{}", custody.key);
    let page = strongroom.server.page(&format!("/security{path}"));

    browser.goto(&strongroom.server.page("/security/keys"));
    browser.await_text(".alerts", "Hot LTC: no backup for signer-");
    check(&browser, "keys");
    browser.click_on("Manage Hot LTC");
    browser.click_on("Refresh shares…");
    check(&browser, "refresh");
    browser.click_on("Request approval");
    approve_linked_request(&strongroom, &browser, "New shares await approval");
    staff.initiator().wait(&path, TIMEOUT, |key| key["epoch"] == 2);

    browser.goto(&strongroom.server.page("/security/keys"));
    browser.click_on("Record backup…");
    browser.await_shown("#backup-file").write(&back_up(&strongroom, &custody.key));
    browser.click_on("Record backup");
    assert!(browser.await_text("main", "1 of 3 backed up").contains("< 1 day ago"));
    check(&browser, "key");

    browser.click_on("Quarantine key…");
    browser.fill("Reason", "A backup shard is missing");
    browser.click_on("Quarantine key");
    browser.click_on("Propose release");
    approve_linked_request(&strongroom, &browser, "View release request");
    staff.initiator().wait(&path, TIMEOUT, |key| key["state"] == "active");

    browser.goto(&page);
    rotate(&strongroom, &browser, &custody);
    browser.resize(Window::PHONE);
    browser.goto(&page);
    assert!(browser.await_text("main", "The key is retired.").contains("Hot LTC 2"));
    check(&browser, "key-phone");
    create_hsm_wallet(&strongroom, &browser);
    browser.close(&[]);
    strongroom.audit_and_stop();
}

fn rotate(strongroom: &Deployment, browser: &Browser, custody: &CustodyAccount) {
    let api = strongroom.staff.initiator();
    browser.click_on("Rotate key…");
    browser.click_on("Create successor wallet");
    browser.await_text("main", "The successor of Hot LTC.");
    check(browser, "successor");
    browser.click_on("Propose the wallet");
    approve_linked_request(strongroom, browser, "The successor Hot LTC 2 awaits approval.");
    let successor = browser.url().rsplit('=').next().unwrap().to_owned();
    api.wait(&format!("/wallets/{successor}"), TIMEOUT, |wallet| wallet["state"] == "active");
    browser.click_on("Refresh");
    browser.click_on("Continue rotation…");
    browser.await_text("#rotate", "5 LTC");
    check(browser, "rotate");
    browser.click_on("Request approval");
    approve_linked_request(strongroom, browser, "The rotation of Hot LTC awaits approval");

    let transfers = format!("/transactions?wallet_id={}", custody.wallet);
    api.wait(&transfers, TIMEOUT, |list| list["data"][0]["state"] == "broadcast");
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    api.wait(&format!("/keys/{}", custody.key), TIMEOUT, |key| key["state"] == "retired");
    let balances = api.get(&format!("/wallets/{successor}/balances")).ok();
    assert!(text(&balances["data"][0], "amount_decimal").starts_with("4.99"), "{balances}");
}

fn create_hsm_wallet(strongroom: &Deployment, browser: &Browser) {
    browser.goto(&strongroom.server.page("/security/keys"));
    browser.assert_fits();
    browser.click_on("Create key");
    browser.click_on("Ethereum dev");
    browser.click_on("HSM key");
    browser.await_text("main", "Device");
    browser.click_on("signer-4");
    check(browser, "hsm-key-phone");
    browser.click_on("Propose the key");
    approve_linked_request(strongroom, browser, "The key awaits approval.");
    let path = format!("/keys/{}", browser.url().rsplit('/').next().unwrap());
    strongroom.staff.initiator().wait(&path, TIMEOUT, |key| key["state"] == "active");
    browser.goto(&browser.url());
    browser.click_on("Create its wallet");
    browser.click_on("Ethereum dev");
    browser.fill("Name", "Warm ETH");
    browser.click_on("Warm");
    browser.click_on("Create the wallet");
    browser.await_text(".head", "Warm wallet on Ethereum dev");
}

/// Waits for a notice, and has other users approve the request that it links to.
fn approve_linked_request(strongroom: &Deployment, browser: &Browser, notice: &str) {
    browser.await_text("main", notice);
    let link = browser.await_shown(".notice a[href^='/approvals/']").attribute("href").unwrap();
    strongroom.staff.approve(link.rsplit('/').next().unwrap());
}

/// Backs up the first signer's share, and returns the path of its confirmation.
fn back_up(strongroom: &Deployment, key: &str) -> String {
    strongroom.staff.await_log_copy(&strongroom.signers[0].data);
    let directory = &strongroom.signers[0].directory;
    let officers = strongroom.staff.institution.approvers.iter().take(3);
    let officers: Vec<_> = officers.map(|officer| officer.id.as_str()).collect();
    let (shards, file) = (tempfile::tempdir().unwrap(), directory.join("backup.json"));
    let mut command = strongroom.staff.binaries.signer();
    command.args(["share", "backup", "--key", key, "--threshold", "2"]);
    command.args(["--officers", &officers.join(",")]).arg("--to-files").arg(shards.path());
    command.arg("--out").arg(&file).arg("--config").arg(directory.join("signer.toml"));
    let output = command.stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    file.to_str().unwrap().to_owned()
}

/// Checks the page's accessibility and width, and saves a screenshot if they are enabled.
pub(super) fn check(browser: &Browser, name: &str) {
    super::every_page::save_picture(browser, name, "task");
    browser.assert_accessible();
    browser.assert_fits();
}
