//! Two proofs of reserves with real processes. Each compares the wallets' holdings with total
//! client liabilities. The first publishes these totals, and the second only a proof of solvency. A
//! client gets a file that proves that their balance is included, and checks it in a browser, with
//! a script and with the audit tool. An auditor checks everything against the log.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use strongroom_domain::{Asset, Network};
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{TIMEOUT, text};
use strongroom_sandbox::regtest::COIN;

fn shown(path: &Path) -> String {
    path.display().to_string()
}

/// Addresses would let the public follow the institution's wallets.
fn nothing_published_shows_an_address(published: &Path) {
    let wallets = published.with_file_name("auditors").join("wallets.jsonl");
    let wallets = std::fs::read_to_string(wallets).unwrap();
    let wallets = wallets.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let addresses = wallets.flat_map(|wallet| wallet["addresses"].as_object().unwrap().clone());
    let addresses: Vec<String> = addresses.map(|(address, _)| address).collect();
    assert!(!addresses.is_empty());
    for file in published.read_dir().unwrap().flatten() {
        let text = std::fs::read_to_string(file.path()).unwrap();
        assert!(!addresses.iter().any(|address| text.contains(address)), "{file:?}");
    }
}

/// A house account holds the institution's own funds, which aren't liabilities. So its owner's
/// inclusion proof must fail verification, with open and with hidden totals.
fn the_file_of_a_house_account_fails(strongroom: &Deployment, published: &Path, owner: &str) {
    let last_byte = &owner[owner.len() - 2..];
    let file = shown(&published.with_file_name(format!("clients/{last_byte}/{owner}.jsonl")));
    let (code, report) = strongroom.staff.replay(&["reserves", &file]);
    assert!(code != 0 && report.contains("house account"), "{report}");
}

/// `exported` is a client's file from an export to another directory, which the API doesn't serve.
fn the_api_serves_a_proof_once_it_is_exported(strongroom: &Deployment, exported: &Path) {
    let staff = &strongroom.staff;
    let client = exported.file_stem().unwrap().to_str().unwrap();
    let path = format!("/clients/{client}/reserves-proof");
    let early = staff.initiator().get(&path);
    assert_eq!(early.status, 404, "{early:?}");

    strongroom.publish_reserves();
    let served = staff.initiator().get(&path).ok();
    assert_eq!(served["epoch"], 1);
    assert!(text(&served, "proof").contains(client), "{served}");
    let save = |name: &str, content: String| {
        let file = strongroom.root.join(name);
        std::fs::write(&file, content).unwrap();
        shown(&file)
    };
    let proof = save("served.jsonl", text(&served, "proof"));
    let receipt = save("served.receipt", text(&served, "receipt"));
    let policy = save("served.policy", staff.auditor().text("/log/policy"));
    let (code, report) =
        staff.replay(&["reserves", &proof, "--receipt", &receipt, "--witnesses", &policy]);
    assert_eq!(code, 0, "{report}");
}

/// The newest proof hides its totals. The page doesn't show it before it is exported.
fn the_clients_page_keeps_totals_hidden(strongroom: &Deployment) {
    let staff = &strongroom.staff;
    let remark = json!({ "epoch": 2, "remark": "disputed", "reason": "250 USDX is too little" });
    staff.auditor().post("/reserves/remarks", &remark).ok();
    let browser = Browser::open(Window::PHONE);
    let _authenticator = browser.authenticator();
    let page = strongroom.server.page("/proof-of-reserves");
    // The operator hasn't made it public.
    browser.goto(&page);
    browser.await_path("/sign-in");
    browser.accept_invitation(strongroom, &staff.invite(&staff.institution.auditor.id), "eve");
    browser.goto(&page);
    browser.await_text("#subtitle", "Proof 1");
    strongroom.publish_reserves();
    browser.goto(&page);
    browser.await_text("#checks", "This proof hides its totals");
    let disclosed = browser.evaluate(
        "const { receipts } = JSON.parse(document.querySelector('#published').textContent);
         return receipts.match(/^extra .*/gm).map((line) => atob(line.slice(6))).join()",
    );
    let disclosed = disclosed.as_str().unwrap();
    assert!(disclosed.contains("commitments"), "{disclosed}");
    assert!(!disclosed.contains("owed") && !disclosed.contains("USDX"), "{disclosed}");
    browser.close(&[]);
}

fn check_in_browser(strongroom: &Deployment, directory: &Path, file: &str) {
    let browser = Browser::open(Window::DESKTOP);
    browser.goto(&format!("file://{}", shown(&directory.join("check.html"))));
    // A file without balances, as if the institution had left this client out.
    let text = std::fs::read_to_string(file).unwrap();
    let empty = strongroom.root.join("empty.jsonl");
    std::fs::write(&empty, text.lines().next().unwrap()).unwrap();
    browser.find("#client-file").unwrap().write(&shown(&empty));
    browser.await_text("#client-result", "It has no balance of yours");
    browser.find("#client-file").unwrap().write(file);
    browser.await_text("#client-result", "Your balances are included");
    browser.await_text("#checks", "The proof is authentic");
    browser.click_on("Compare with your own records");
    browser.fill("The balances that you expect", "bitcoin/btc=0.5");
    browser.click_on("Compare");
    browser.await_text("#client-result", "the liabilities include 0 for you");
    browser.close(&[]);
}

#[test]
fn clients_and_auditors_verify_a_proof_of_reserves_themselves() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let token: Asset = "ethereum-dev/usdx".parse().unwrap();
    let contract = strongroom.networks.ethereum.deploy(COIN);
    strongroom.staff.admit(token, &format!("erc20:{contract}"));
    for network in [Network::LITECOIN_REGTEST, Network::ETHEREUM_DEV] {
        let custody = strongroom.funded_wallet(network, 1);
        if network == token.network() {
            let coins = strongroom.staff.open_token_account(&custody, token);
            strongroom.deposit_token(&coins, &contract, 250_000_000);
        }
    }
    let house = json!({ "asset": "ethereum-dev/eth", "kind": "house" });
    let house = strongroom.staff.initiator().post("/accounts", &house).ok();
    let (directory, file) = strongroom.prove_reserves();
    the_api_serves_a_proof_once_it_is_exported(&strongroom, &file);
    let (published, own) = strongroom.hide_reserves();
    the_clients_page_keeps_totals_hidden(&strongroom);
    for directory in [&directory, &published] {
        nothing_published_shows_an_address(directory);
        the_file_of_a_house_account_fails(
            &strongroom,
            directory,
            house["client_id"].as_str().unwrap(),
        );
    }
    let policy = strongroom.root.join("policy");
    let auditor = strongroom.staff.auditor();
    std::fs::write(&policy, auditor.text("/log/policy")).unwrap();
    let remark = json!({ "epoch": 1, "remark": "confirmed", "reason": "derived again" });
    auditor.post("/reserves/remarks", &remark).ok();
    auditor
        .wait("/reserve-remarks", TIMEOUT, |remarks| remarks["data"][1]["remark"] == "confirmed");
    strongroom.server.stop();

    let receipt = directory.join("epoch.receipt");
    let mut script = Command::new("python3");
    let checked = script.arg(directory.join("check.py")).arg(&file).arg(&receipt).output().unwrap();
    assert!(checked.status.success(), "{checked:?}");
    let file = shown(&file);
    let receipt = shown(&receipt);
    let policy = shown(&policy);
    let client = ["reserves", &file, "--receipt", &receipt, "--witnesses", &policy];
    let (code, report) = strongroom.staff.replay(&client);
    assert_eq!(code, 0, "{report}");
    check_in_browser(&strongroom, &directory, &file);

    let log = shown(&strongroom.log_file());
    let secret = strongroom.root.join("reserves.secret");
    let secret = shown(&secret);
    let (code, report) =
        strongroom.staff.replay(&["reserves", "--epoch", "1", &log, "--secret", &secret]);
    assert!(code == 0 && report.contains("unproven 0"), "{report}");
    assert!(report.contains("held 250.000000 USDX"), "{report}");
    assert!(!report.contains("NOTE no --secret") && !report.contains("NOTE wallet"), "{report}");

    // The second proof hides its totals.
    let receipt = shown(&published.join("epoch.receipt"));
    let published = shown(&published);
    let own = shown(&own);
    let check = ["reserves", "--hidden", &published, "--receipt", &receipt, "--witnesses", &policy];
    let (code, report) = strongroom.staff.replay(&check);
    assert!(code == 0 && report.contains("covered       litecoin-regtest/ltc"), "{report}");
    let (code, report) = strongroom.staff.replay(&[check.as_slice(), &[own.as_str()]].concat());
    assert!(code == 0 && report.contains("includes these balances"), "{report}");
    let secret = shown(&strongroom.root.join("hidden.secret"));
    let derive = ["reserves", "--epoch", "2", &log, "--secret", &secret];
    let (code, report) = strongroom.staff.replay(&derive);
    assert!(code == 0 && report.contains("published instead of totals"), "{report}");
    strongroom.stop();
}
