//! The upgrade test: this build takes over the deployment that a release has recorded in
//! `tests/releases`. A failure means that a stored format has changed. See
//! docs/internals/protocol-versions.md for what to do then.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use strongroom_domain::{Network, key::Protocol};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::installed::repository_file;
use strongroom_sandbox::journey::{Withdrawal, amounts, txid};
use strongroom_testkit::golden::is_regenerating;

/// The oldest release whose data this build can use.
const RELEASE: &str = "0.10.0";
/// The file in the archive that lists its [`RecordedWallet`]s.
const WALLETS: &str = "wallets.json";

/// A wallet with one account, which has made one withdrawal. If you rename a field here, in
/// [`Withdrawal`] or in the sandbox's `Institution`, keep its spelling in the archive with Serde.
#[derive(Serialize, Deserialize)]
struct RecordedWallet {
    withdrawal: Withdrawal,
    transfer: String,
    /// The account's balance afterward, in base units.
    available: u128,
}

fn record(archive: &Path) {
    assert_eq!(RELEASE, env!("CARGO_PKG_VERSION"), "only a release can record its own data");
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let staff = &strongroom.staff;
    let keys = [
        (Network::LITECOIN_REGTEST, Protocol::FrostSecp256k1Tr),
        (Network::ETHEREUM_DEV, Protocol::Dkls23Secp256k1),
        (Network::ETHEREUM_DEV, Protocol::Pkcs11Secp256k1),
    ];
    let wallets = keys.map(|(network, protocol)| {
        let custody = staff.open_account_with_key(staff.key_of(protocol), network);
        let (deposit, amount, _) = amounts(network);
        strongroom.deposit(&custody, deposit);
        let withdrawal = custody.withdrawal(&strongroom.allowlisted_address(network), amount);
        let transfer = strongroom.withdraw(&withdrawal).transaction.id.to_string();
        strongroom.receipt(&transfer, "transfer.requested");
        RecordedWallet { withdrawal, transfer, available: staff.available(&custody.account) }
    });
    fs::write(strongroom.root.join(WALLETS), serde_json::to_vec(&wallets).unwrap()).unwrap();
    strongroom.into_archive(archive);
}

#[test]
fn this_build_pays_from_the_wallets_of_a_release() {
    let archive = repository_file(&format!("tests/releases/{RELEASE}.tar.gz"));
    if !archive.exists() && is_regenerating() {
        record(&archive);
    }
    let mut strongroom = Deployment::from_archive(&archive);
    let path = |name: &str| strongroom.root.join(name).display().to_string();
    let wallets: [RecordedWallet; 3] =
        serde_json::from_slice(&fs::read(path(WALLETS)).unwrap()).unwrap();
    for RecordedWallet { withdrawal, transfer, available } in &wallets {
        let (staff, custody) = (&strongroom.staff, &withdrawal.custody);
        let receipt = path(&format!("receipts/{transfer}.receipt"));
        let (code, report) =
            staff.replay(&["receipt", &receipt, "--policy", &path("receipts/policy")]);
        assert_eq!(code, 0, "{report}");
        assert_eq!(staff.available(&custody.account), *available);

        let paid = strongroom.withdraw(withdrawal);
        assert!(strongroom.is_on_chain(custody.network, txid(&paid)));
        strongroom.deposit(custody, withdrawal.amount);
    }
    for network in strongroom.networks.all() {
        strongroom.assert_reconciles(network);
    }
    strongroom.audit_and_stop();
}
