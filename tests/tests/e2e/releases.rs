//! This build on what earlier releases have stored (docs/develop/editions.md). If one of these tests fails, the build
//! would lock an institution out of its money. Mend the build, never the files in `tests/releases/`.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use strongroom_domain::{Asset, Network};
use strongroom_tests::deployment::Deployment;
use strongroom_tests::installed::repository_file;
use strongroom_tests::journey::{Custody, Payment, amounts, text};

use super::spine::the_audit_agrees;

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
    strongroom.stop();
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
