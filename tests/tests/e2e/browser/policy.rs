//! In the sandbox, a user adds a limit and an address in one draft, and pays that address. A
//! security officer then backtests a lower limit and applies it at once.

use serde_json::json;
use strongroom_api_types::TransferState;
use strongroom_console::format::network_name;
use strongroom_domain::Network;
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{
    Deployment,
    demo::{Demo, DemoOptions},
};
use strongroom_sandbox::journey::{TIMEOUT, unowned_address};
use strongroom_sandbox::regtest::COIN;

use super::{NETWORK, every_page::check_page};

/// Checks the page on a phone and on a desktop.
fn inspect(browser: &Browser, name: &str) {
    for (device, window) in [("phone", Window::PHONE), ("desktop", Window::DESKTOP)] {
        browser.resize(window);
        // The sticky header would otherwise cover links.
        browser.evaluate("scrollTo(0, 0)");
        assert_eq!(check_page(browser, name, device), [""; 0]);
    }
}

fn id_in_url(browser: &Browser) -> String {
    browser.url().rsplit('/').next().unwrap().to_owned()
}

/// Saves the rule once its preview contains `summary`. The preview arrives after the last keystroke
/// and moves the button, so an earlier click can miss.
fn save_rule(browser: &Browser, summary: &str) {
    browser.await_text("#rule-preview", summary);
    browser.click_on("Save to draft");
}

#[test]
#[ignore = "slow"]
fn a_limit_and_an_address_are_added_and_the_address_is_paid() {
    let root = tempfile::tempdir().unwrap();
    let demo = Demo::start(root.path(), &DemoOptions::default());
    let strongroom = &demo.deployment;
    let staff = &strongroom.staff;
    // With this version, the history needs a second page.
    staff.allow(&[(NETWORK, unowned_address(NETWORK))]);
    let browser = Browser::open(Window::DESKTOP);
    let _authenticator = browser.authenticator();
    browser.accept_invitation(strongroom, &staff.invite(&staff.institution.initiator.id), "ian");

    draft_a_limit_and_an_address(strongroom, &browser);
    submit_after_another_change(strongroom, &browser);
    pay_the_address(strongroom, &browser);
    saving_a_rule_unchanged_changes_nothing(strongroom, &browser);
    draft_a_token_and_a_network(strongroom, &browser);

    browser.forget_cookies();
    browser.accept_invitation(strongroom, &staff.invite(&staff.institution.officer.id), "olga");
    backtest_and_tighten(strongroom, &browser);
    browser.close(&[]);
    demo.into_deployment().audit_and_stop();
}

fn draft_a_limit_and_an_address(strongroom: &Deployment, browser: &Browser) {
    browser.goto(&strongroom.server.page("/policy"));
    browser.click_on("Add rule");
    browser.fill("Name", "Client daily");
    browser.fill("At most", "0.5");
    browser.choose("At most: unit", "ETH");
    save_rule(browser, "0.5 ETH per client in 24 hours");
    browser.await_text("#changes", "client-daily Tightens");

    browser.click_on("Edit another rule");
    browser.click_on("Address book");
    browser.await_text("main", "You have a draft.");
    browser.click_on("Add address");
    browser.choose("Network", &network_name(NETWORK));
    browser.fill("Name", "Clinic, Basel");
    browser.fill("Address", "any");
    browser.click_on("Save to draft");
    browser.await_text("#editor", "Not saved");
    browser.fill("Address", &unowned_address(NETWORK));
    browser.click_on("Save to draft");
    let changes = browser.await_text("#changes", "Clinic, Basel");
    assert!(changes.contains("client-daily"), "{changes}");
}

/// Another policy comes into force while the draft is open, and a third is pending.
fn submit_after_another_change(strongroom: &Deployment, browser: &Browser) {
    let staff = &strongroom.staff;
    let mut policy = staff.policy();
    let scope = json!({
        "wallet_tiers": ["cold"], "initiators": [staff.institution.auditor.id],
        "clients": ["01900000-0000-7000-8000-000000000001"], "destinations": ["allowlisted"],
        "over": { "amount": { "asset": NETWORK.native_asset(), "units": "1000000000000000001" } },
    });
    let effect = json!({ "hours": { "days": ["sunday"], "from_minute": 1, "to_minute": 1440 } });
    let rule = json!({ "id": "sundays", "scope": scope, "effect": effect });
    policy["rules"].as_array_mut().unwrap().push(rule);
    staff.enact(policy);
    let mut rival = staff.policy();
    let version = rival["version"].as_u64().unwrap() + 1;
    rival["version"] = json!(version);
    rival["proposal_lifetime_s"] = json!(7_200);
    staff.initiator().post("/approvals", &json!({"subject": {"policy_change": rival}})).ok();

    browser.goto(&strongroom.server.page("/policy"));
    browser.click_on("Review draft");
    browser.await_text("#checks", "only one can come into force");
    browser.click_on("Submit for approval…");
    browser.assert_accessible();
    browser.click_on("Submit for approval");
    let request = browser.await_text("main", "PUT IN FORCE");
    assert!(request.contains("at most 0.5 ETH") && !request.contains("rule sundays:"), "{request}");
    let proposal = id_in_url(browser);
    browser.goto(&strongroom.server.page("/policy"));
    let page = browser.await_text("main", "Only one of these changes can come into force.");
    assert!(!page.contains("You have a draft"), "{page}");
    staff.approve(&proposal);
    staff.initiator().wait("/policy", TIMEOUT, |response| response["version"] == version);
    browser.goto(&strongroom.server.page("/policy"));
    browser.await_text("main", "Another change came first.");
}

fn pay_the_address(strongroom: &Deployment, browser: &Browser) {
    let staff = &strongroom.staff;
    browser.click_on("Test a withdrawal");
    browser.fill("Client", "Harbor Trading");
    browser.choose("To", "Clinic, Basel");
    browser.fill("Amount", "0.6");
    browser.await_text("#response", "client-daily");
    browser.await_text("#response", "The policy forbids this");
    browser.fill("Amount", "0.1");
    browser.click_on("Request 0.1 ETH");
    browser.await_shown("main .steps");
    let transfer = id_in_url(browser);
    let details = staff.await_state(&transfer, &[TransferState::PendingApproval]);
    staff.approve(&details.transaction.approval_id.unwrap().to_string());
    strongroom.settle(NETWORK, &transfer);

    browser.goto(&strongroom.server.page("/policy"));
    browser.await_text("#rules", "20% used");
    inspect(browser, "/policy");
    browser.fill("Search rules", "per client");
    browser.click_on("Apply");
    browser.await_shown("[value='per client']");
    assert!(!browser.await_text("#rules", "client-daily").contains("sundays"));
    browser.click_on("Address book");
    browser.await_text("main table", "0.1000");
    browser.click_on("Remove Clinic, Basel");
    browser.await_text("#checks", "it can still be paid");
    browser.click_on("Undo Clinic, Basel");
    browser.await_text("#changes", "No changes yet");
}

fn saving_a_rule_unchanged_changes_nothing(strongroom: &Deployment, browser: &Browser) {
    let tiers = "eth-approvals";
    for rule in ["sundays", "kyt-screening", tiers] {
        browser.goto(&strongroom.server.page("/policy"));
        browser.click_on(&format!("Edit {rule}"));
        browser.await_text("#editor", "Edit rule");
        browser.click_on("Save to draft");
        browser.await_text("#editor", "Add rule");
        browser.await_text("#changes", "No changes yet");
    }
    browser.goto(&strongroom.server.page(&format!("/policy/edit?edit=rule:{tiers}")));
    browser.click_on("Add tier");
    browser.fill("Tier 3, up to", "112.5");
    browser.fill("Tier 3 approvals", "2");
    browser.click_on("More conditions");
    browser.click_on("Hot ETH");
    browser.fill("Initiator", "Approval bot 2");
    browser.await_text("#rule-preview", "Initiated by Approval bot 2");
    inspect(browser, "/policy/edit-tiers");
    browser.click_on("Save to draft");
    let rule = browser.await_text("#changes ins", "Up to 112.5 ETH: 2 of 3 approvers");
    assert!(rule.contains("Wallet Hot ETH") && rule.contains("Approval bot 2"), "{rule}");
    browser.click_on("Discard draft");
    browser.await_path("/policy");
}

fn draft_a_token_and_a_network(strongroom: &Deployment, browser: &Browser) {
    browser.goto(&strongroom.server.page("/policy/assets"));
    inspect(browser, "/policy/assets");
    browser.click_on("Add token");
    browser.choose("Network", &network_name(NETWORK));
    browser.fill("Symbol", "EURX");
    browser.fill("Contract", &strongroom.networks.ethereum.deploy(COIN));
    browser.fill("Decimals", "6");
    browser.fill("Minimum sweep", "2.5");
    browser.click_on("Save to draft");
    // Any address can be paid in the sandbox, so every asset needs a velocity limit.
    browser.await_text("#checks", "Fix this before you submit");
    browser.click_on("New rule");
    browser.await_text("#editor", "Add rule");
    browser.fill("Name", "eurx-daily");
    browser.fill("At most", "1000");
    browser.choose("At most: unit", "EURX");
    browser.choose("Counted", "Per wallet");
    save_rule(browser, "1,000 EURX per wallet");
    browser.await_text("#changes", "1,000 EURX per wallet");
    browser.click_on("New network");
    let testnet = network_name(Network::ETHEREUM_HOODI);
    browser.choose("Network", &testnet);
    browser.click_on("Save to draft");
    browser.await_text("#changes", &testnet);
    browser.click_on("Submit for approval…");
    browser.click_on("I have reviewed the warnings");
    browser.click_on("Submit for approval");
    let request = browser.await_text("main", "PUT IN FORCE");
    assert!(request.contains("with 6 decimals, minimum sweep 2.5 EURX"), "{request}");
}

fn backtest_and_tighten(strongroom: &Deployment, browser: &Browser) {
    browser.goto(&strongroom.server.page("/policy"));
    browser.click_on("Edit client-daily");
    browser.fill("At most", "0.05");
    save_rule(browser, "0.05 ETH");
    browser.await_text("#changes", "Tightens");
    browser.click_on("Run backtest");
    let result = browser.await_text("#backtest table", "Harbor Trading");
    assert!(result.contains("Allowed") && result.contains("Blocked"), "{result}");
    inspect(browser, "/policy/edit");
    browser.click_on("Apply now…");
    browser.click_on("Apply now");
    browser.await_text("#rules", "0.05 ETH");
    browser.goto(&strongroom.server.page("/policy/history"));
    browser.await_text("main", "Tightened by you");
    inspect(browser, "/policy/history");
    browser.click_on("Older versions");
    browser.await_text("main", "The initial policy.");
}
