//! This build on what earlier releases have stored (docs/develop/editions.md). If one of these tests fails, the build
//! would lock an institution out of its money. Mend the build, never the files in `tests/releases/`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use strongroom_domain::{Asset, Network};
use strongroom_tests::deployment::{Deployment, Desk, Person, daily_limit};
use strongroom_tests::installed::repository_file;
use strongroom_tests::journey::{Custody, Payment, TIMEOUT, amounts, text};
use strongroom_tests::regtest::VAULT;

use super::calls::finish_call;
use super::spine::the_audit_agrees;

/// Long enough for the server to see both payments that one entry approves, also on a busy machine.
const GATHERING_MS: u64 = 10_000;

#[test]
fn the_golden_files_of_release_1_0_are_unchanged() {
    let mut check = Command::new("sha256sum");
    check.args(["--quiet", "--strict", "--check", "tests/releases/1.0.sha256"]);
    let output = check.current_dir(repository_file("tests").join("..")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
fn this_build_pays_with_what_release_1_0_left_behind() {
    let root = tempfile::tempdir().unwrap();
    let archive = repository_file("tests/releases/1.0.tar.gz");
    let (mut strongroom, _compliance_server) = Deployment::reopen(&archive, root.path());
    old_proofs_verify(&strongroom);

    // These wallets have FROST shares, a key in an HSM, and ECDSA shares. They pay from what they had before.
    let token: Asset = "ethereum-dev/usdx".parse().unwrap();
    for (label, asset, amount) in [
        ("Hot BTC", Network::BITCOIN_REGTEST.native_asset(), 1_000_000),
        ("Hot ETH", Network::ETHEREUM_DEV.native_asset(), 1_000_000_000),
        ("Hot tokens", token, 1_000_000),
    ] {
        let payment = repeat_payment(&strongroom, label, asset, amount);
        let paid = strongroom.withdraw_token(&payment, asset);
        assert!(strongroom.node_knows(asset.network(), &text(&paid["transaction"], "txid")));
        // The old observer and compliance server must agree to a deposit at the old address.
        if asset != token {
            strongroom.deposit(&payment.custody, amount);
        }
    }

    strongroom.agrees_with_its_chain(Network::LITECOIN_REGTEST);
    the_audit_agrees(&strongroom);

    let vault = Vault::deploy(&strongroom, token);
    vault.is_refused_in_edition_1(&strongroom.desk);
    edition_2_brings_lists_and_batches(&mut strongroom);
    vault.takes_a_deposit(&strongroom);
    strongroom.agrees_with_its_chain(Network::BITCOIN_REGTEST);
    the_audit_agrees(&strongroom);
    strongroom.stop();
}

/// Two payments are requested under edition 1. Once edition 2 is approved, lists approve them and a batch pays them.
fn edition_2_brings_lists_and_batches(strongroom: &mut Deployment) {
    let network = Network::BITCOIN_REGTEST;
    strongroom.batch(network, GATHERING_MS);
    let desk = &strongroom.desk;
    let payment = repeat_payment(strongroom, "Hot BTC", network.native_asset(), 1_000_000);
    let (transfers, proposals): (Vec<_>, Vec<_>) = (0..2).map(|_| desk.ask(&payment)).unzip();
    let approvers = &desk.institution.approvers[..2];
    let path = "/approvals/together";
    let statement_path = format!("{path}?proposals={}", proposals.join(","));
    let send_list = |approver: &Person, statement: &str| {
        let key = approver.approval_key();
        let signature = key.sign(statement);
        let list =
            json!({ "proposals": proposals, "key": key.public_key(), "signature": signature });
        desk.client(approver).post(path, &list)
    };
    assert_eq!(desk.client(&approvers[0]).get(&statement_path).refused(), "edition");
    assert_eq!(send_list(&approvers[0], "any text").refused(), "edition");

    approve_edition_2(desk);
    for approver in approvers {
        let statement = text(&desk.client(approver).get(&statement_path).ok(), "statement");
        assert_eq!(send_list(approver, &statement).ok()["left_out"], json!([]));
    }
    let first = strongroom.settle(network, &transfers[0]);
    let second = desk.wait_for(&transfers[1], &["confirmed"]);
    for field in ["batch", "txid"] {
        assert_eq!(text(&first["transaction"], field), text(&second["transaction"], field));
    }
    assert!(strongroom.node_knows(network, &text(&first["transaction"], "txid")));
}

/// A vault for the token that the release has admitted.
struct Vault {
    address: String,
    token: Asset,
    token_contract: String,
}

impl Vault {
    fn deploy(strongroom: &Deployment, token: Asset) -> Self {
        let policy = strongroom.desk.initiator().get("/policy").ok()["policy"].take();
        let token_contract = text(&policy["tokens"][token.to_string()], "id").replace("erc20:", "");
        let address = strongroom.networks.ethereum.deploy_for(VAULT, &token_contract);
        strongroom.desk.allow(&[(token.network(), address.clone())]);
        Self { address, token, token_contract }
    }

    /// Returns the policy in force, with a function in the vault's entry.
    fn policy(&self, desk: &Desk) -> Value {
        let mut policy = desk.initiator().get("/policy").ok()["policy"].take();
        let mut entries = policy["destinations"].as_array_mut().unwrap().iter_mut();
        let entry =
            entries.find(|entry| text(entry, "address").eq_ignore_ascii_case(&self.address));
        entry.unwrap()["calls"] = json!(["deposit(uint256 {amount in usdx}, address {wallet})"]);
        policy
    }

    fn is_refused_in_edition_1(&self, desk: &Desk) {
        let mut policy = self.policy(desk);
        policy["version"] = json!(policy["version"].as_u64().unwrap() + 1);
        let proposal = json!({ "subject": { "policy-change": policy } });
        assert_eq!(desk.initiator().post("/proposals", &proposal).refused(), "edition");
    }

    /// An old wallet with ECDSA shares calls the vault with an allowance, and the position is credited.
    fn takes_a_deposit(&self, strongroom: &Deployment) {
        let desk = &strongroom.desk;
        let shares: Asset = "ethereum-dev/vault".parse().unwrap();
        let mut policy = self.policy(desk);
        let mut shares_token = policy["tokens"][self.token.to_string()].clone();
        shares_token["id"] = json!(format!("erc20:{}", self.address));
        policy["tokens"][shares.to_string()] = shares_token;
        // The old allowlist has `any`, so each new token needs a limit.
        policy["rules"].as_array_mut().unwrap().push(daily_limit(shares, 1_000_000));
        desk.enact(policy);

        // Only the owner of the wallet's first address may call.
        let mut payment = repeat_payment(strongroom, "Hot tokens", self.token, 1_000_000);
        let addresses =
            desk.initiator().get(&format!("/addresses?wallet={}", payment.custody.wallet)).ok();
        payment.custody.account = text(&items(&addresses)[0], "account");
        payment.custody.address = text(&items(&addresses)[0], "address");
        payment.custody = desk.in_token(&payment.custody, self.token);
        payment.destination.clone_from(&self.address);
        strongroom.deposit_token(&payment.custody, &self.token_contract, payment.amount);
        let position = desk.in_token(&payment.custody, shares);

        let mut request = desk.request_token(&payment, self.token);
        request["call"] = json!({ "function": "deposit" });
        let answer = desk.initiator().post("/transactions", &request).ok();
        desk.approve(&text(&answer, "proposal"));
        finish_call(strongroom, &text(&answer, "transaction"), "confirmed");
        let path = format!("/accounts/{}", position.account);
        desk.initiator().wait(&path, TIMEOUT, |page| page["account"]["available"] == "1000000");
        let node = &strongroom.networks.ethereum;
        assert_eq!(node.token_balance(&self.address, &position.address), payment.amount);
        assert_eq!(node.allowance(&self.token_contract, &position.address, &self.address), 0);
    }
}

/// Sends the request of docs/operate/updates.md, and approves it.
fn approve_edition_2(desk: &Desk) {
    let guide = std::fs::read_to_string(repository_file("docs/operate/updates.md")).unwrap();
    let request = guide.lines().find(|line| line.contains("change-edition")).unwrap();
    let request: Value = serde_json::from_str(request).unwrap();
    let client = desk.initiator();
    assert_eq!(client.get("/charter").ok()["edition"], 1);
    // After its start, the server refuses until each signer has said which editions it knows.
    let started = Instant::now();
    let mut answer = client.post("/proposals", &request);
    while answer.body["rule"] == "edition" && started.elapsed() < TIMEOUT {
        std::thread::sleep(Duration::from_millis(100));
        answer = client.post("/proposals", &request);
    }
    desk.approve(&text(&answer.ok(), "proposal"));
    client.wait("/charter", TIMEOUT, |charter| charter["edition"] == 2);
}

/// Verifies the receipts and the proof of reserves that clients got from the release.
fn old_proofs_verify(strongroom: &Deployment) {
    let show = |path: &Path| path.display().to_string();
    let folder = strongroom.root.join("receipts");
    let policy = show(&folder.join("policy"));
    let files = folder.read_dir().unwrap().map(|file| file.unwrap().path());
    let receipts: Vec<PathBuf> = files.filter(|path| path.extension().is_some()).collect();
    assert!(!receipts.is_empty());
    for receipt in receipts {
        let (code, report) =
            strongroom.desk.replay(&["receipt", &show(&receipt), "--policy", &policy]);
        assert_eq!(code, 0, "{report}");
    }
    let parts = strongroom.root.join("reserves/clients").read_dir().unwrap().flatten();
    let mut client_files = parts.flat_map(|part| part.path().read_dir().unwrap().flatten());
    let client_file = show(&client_files.next().unwrap().path());
    let receipt = show(&strongroom.root.join("reserves/public/epoch.receipt"));
    let arguments = ["reserves", &client_file, "--receipt", &receipt, "--witnesses", &policy];
    let (code, report) = strongroom.desk.replay(&arguments);
    assert_eq!(code, 0, "{report}");
}

/// A payment like the first one that people approved from this wallet, with another amount.
fn repeat_payment(strongroom: &Deployment, label: &str, asset: Asset, amount: u128) -> Payment {
    let client = strongroom.desk.initiator();
    let wallets = client.get("/wallets").ok();
    let wallet = items(&wallets).iter().find(|wallet| wallet["label"] == label);
    let wallet = wallet.unwrap_or_else(|| panic!("no wallet is called {label}: {wallets}"));
    let id = text(wallet, "wallet");
    let transfers = client.get(&format!("/transactions?wallet={id}&state=confirmed")).ok();
    let is_withdrawal =
        |transfer: &&Value| !transfer["maker"].is_null() && transfer["asset"] == json!(asset);
    let transfer = items(&transfers).iter().find(is_withdrawal).unwrap();
    let account = text(transfer, "account");
    let addresses = client.get(&format!("/addresses?wallet={id}")).ok();
    let address = items(&addresses).iter().find(|address| address["account"] == account);
    let address = address.map(|address| text(address, "address")).unwrap_or_default();
    let network = asset.network();
    let custody = Custody { network, key: text(wallet, "key"), wallet: id, account, address };
    Payment {
        custody,
        destination: text(transfer, "destination"),
        amount,
        fee_cap: amounts(network).2,
    }
}

fn items(page: &Value) -> &[Value] {
    page["items"].as_array().unwrap()
}
