//! Payments of multisig wallets through the server. Some of a wallet's keys are held by signers, which the server
//! asks. Others are held by people outside, the offline cosigners: they get a PSBT and return it. A real litecoind
//! accepts the transaction.

use super::cosigner::{Cosigner, offline, with_fee};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
};
use strongroom_domain::Network;
use strongroom_sandbox::{
    deployment::{Deployment, Networks},
    journey::{Custody, FINAL, Payment, SETTLED, TIMEOUT, amounts, text},
    regtest::BitcoinRegtest as _,
};
use tempfile::TempDir;

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// What a cosigner types to confirm a payment of [`amounts`].
const TWO: &str = "2.00000000 LTC\n";

/// Creates a proven key of these signers (by index) and cosigners, with this threshold.
fn key(
    house: &Deployment,
    shape: &str,
    threshold: usize,
    signers: &[usize],
    cosigners: &[(&str, &Cosigner)],
) -> String {
    let desk = &house.desk;
    let client = desk.initiator();
    let holders: Vec<_> = signers.iter().map(|at| desk.signers[*at].as_str()).collect();
    let named: Vec<Value> = cosigners
        .iter()
        .map(|(name, cosigner)| json!({ "name": name, "key": cosigner.key(&desk.programs) }))
        .collect();
    let request = json!({ "protocol": format!("multisig-{shape}/1"), "threshold": threshold,
        "participants": holders, "cosigners": named });
    let answer = client.post("/keys", &request).ok();
    desk.approve(&text(&answer, "proposal"));
    let key = text(&answer, "key");
    let path = format!("/keys/{key}");
    client.wait(&path, TIMEOUT, |key| {
        assert!(key["state"] != "failed", "the ceremony failed: {key}");
        key["state"] == "unproven" || key["state"] == "active"
    });
    for (_, cosigner) in cosigners {
        prove(house, &key, cosigner);
    }
    client.wait(&path, TIMEOUT, |key| key["state"] == "active");
    key
}

/// Carries the statement to the cosigner's machine and the proof back.
pub(crate) fn prove(house: &Deployment, key: &str, cosigner: &Cosigner) {
    let client = house.desk.initiator();
    let proof = client.get(&format!("/keys/{key}/proof")).ok();
    let folder = TempDir::new().unwrap();
    let statement = folder.path().join("statement");
    fs::write(&statement, text(&proof, "statement")).unwrap();
    let shown = cosigner.prove(&house.desk.programs, &statement);
    let part: Value = serde_json::from_str(&shown).unwrap();
    client.post(&format!("/keys/{key}/proof"), &part).ok();
}

fn custody(house: &Deployment, key: String) -> Custody {
    let client = house.desk.initiator();
    let asset = NETWORK.native_asset().to_string();
    let account = text(&client.post("/accounts", &json!({ "asset": asset })).ok(), "account");
    let request = json!({ "network": NETWORK.name(), "key": key });
    let wallet = text(&client.post("/wallets", &request).ok(), "wallet");
    let path = format!("/wallets/{wallet}/addresses");
    let address = text(&client.post(&path, &json!({ "account": account })).ok(), "address");
    Custody { network: NETWORK, key, wallet, account, address }
}

fn payment(house: &Deployment, custody: &Custody, amount: u128) -> Payment {
    let (_, _, fee_cap) = amounts(NETWORK);
    let destination = house.outside_address(NETWORK);
    house.desk.allow(&[(NETWORK, destination.clone())]);
    Payment { custody: custody.clone(), destination, amount, fee_cap }
}

fn verified(house: &Deployment) {
    let log = house.log_file().display().to_string();
    let (code, report) = house.desk.replay(&["verify", &log]);
    assert_eq!(code, 0, "{report}");
}

/// Runs `strongroom psbt …` as the initiator.
pub(crate) fn psbt(house: &Deployment, arguments: &[&str]) -> Result<Value, String> {
    command(house, &[&["psbt"], arguments].concat())
}

pub(crate) fn command(house: &Deployment, arguments: &[&str]) -> Result<Value, String> {
    let mut command = house.desk.programs.cli();
    command.args(arguments);
    command.arg("--config").arg(house.desk.institution.initiator.config(&house.desk.url));
    let done = command.stdin(Stdio::null()).output().unwrap();
    if done.status.success() {
        Ok(serde_json::from_slice(&done.stdout).unwrap())
    } else {
        Err(String::from_utf8_lossy(&done.stderr).into_owned())
    }
}

fn count(house: &Deployment, transfer: &str, kind: &str) -> usize {
    let story = house.desk.initiator().get(&format!("/transactions/{transfer}")).ok();
    kinds(&story).filter(|recorded| *recorded == kind).count()
}

/// One key is in an HSM, two are in files. Any two can sign, and the third isn't asked.
#[test]
fn signers_alone_pay_from_a_p2wsh_wallet_and_spend_the_change() {
    let folder = TempDir::new().unwrap();
    let mut house = Deployment::start(folder.path(), Networks::start());
    let key = key(&house, "p2wsh", 2, &[0, 1, 3], &[]);
    let custody = custody(&house, key);
    let (deposit, amount, _) = amounts(NETWORK);
    house.deposit(&custody, deposit);
    let first = payment(&house, &custody, amount);
    let (transfer, proposal) = house.desk.ask(&first);
    house.desk.approve(&proposal);
    // The server continues from the log, wherever the payment was.
    house.server.kill();
    house.server.start();
    house.settle(NETWORK, &transfer);
    assert_eq!(count(&house, &transfer, "transfer.partially-signed"), 2);
    // The change pays the next withdrawal, without one of the possible signers.
    house.signers[0].kill();
    let second = house.withdraw(&payment(&house, &custody, amount));
    let transfer = text(&second["transaction"], "transaction");
    assert_eq!(count(&house, &transfer, "transfer.partially-signed"), 2);
    verified(&house);
    house.stop();
}

/// Creates a funded 2-of-3 wallet of one signer and two offline cosigners, `zurich` and `oslo`.
/// Returns the first cosigner.
fn with_two_cosigners(folder: &Path) -> (Deployment, Custody, Cosigner) {
    let house = Deployment::start(&folder.join("house"), Networks::start());
    let programs = house.desk.programs.clone();
    let [zurich, oslo] = [0, 1].map(|n| Cosigner::new(&programs, folder, n));
    let key = key(&house, "p2tr", 2, &[0], &[("zurich", &zurich), ("oslo", &oslo)]);
    let custody = custody(&house, key);
    let (deposit, _, _) = amounts(NETWORK);
    house.deposit(&custody, deposit);
    (house, custody, zurich)
}

/// One signer and two offline cosigners: without one of them no payment is signed.
#[test]
fn a_cosigner_without_a_network_completes_a_p2tr_payment() {
    let folder = TempDir::new().unwrap();
    let (mut house, custody, zurich) = with_two_cosigners(folder.path());
    let (_, amount, _) = amounts(NETWORK);
    let (transfer, proposal) = house.desk.ask(&payment(&house, &custody, amount));
    let early = psbt(&house, &["export", &transfer]).unwrap_err();
    assert!(early.contains("transfer-state"), "{early}");
    house.desk.approve(&proposal);
    let path = format!("/transactions/{transfer}");
    let client = house.desk.initiator();
    let story = client.wait(&path, TIMEOUT, |story| {
        story["transaction"]["waiting"].as_str().is_some_and(|why| why.contains("oslo, zurich"))
    });
    let signed = |story: &Value| {
        let cosigners = story["cosigners"].as_array().unwrap().iter();
        cosigners.filter(|cosigner| cosigner["signed"] == true).count()
    };
    assert_eq!(signed(&story), 1, "{story}");
    house.server.kill();
    house.server.start();
    let out = folder.path().join("out");
    let back = folder.path().join("back");
    psbt(&house, &["export", &transfer, out.to_str().unwrap()]).unwrap();
    let nothing = psbt(&house, &["import", &transfer, out.to_str().unwrap()]).unwrap_err();
    assert!(nothing.contains("nothing new"), "{nothing}");
    let shown = sign(&house, &custody, &zurich, &PsbtFiles { unsigned: &out, signed: &back }, TWO);
    named_in_log(&house, &transfer, &shown);
    // If the answer was lost, repeating the request returns the same one, also when the payment is
    // final.
    // The server derives a key from the idempotency key for each signature, which must also work
    // for the longest one.
    let brought = json!({ "psbt": STANDARD.encode(fs::read(&back).unwrap()) });
    let once = "k".repeat(255);
    let again = house.desk.initiator();
    let bring = || again.post_as(&format!("{path}/psbt"), &brought, &once).ok();
    let imported = bring();
    assert_eq!(imported["places"].as_array().map(Vec::len), Some(1), "{imported}");
    house.settle(NETWORK, &transfer);
    assert_eq!(bring(), imported);
    assert_eq!(count(&house, &transfer, "transfer.partially-signed"), 2);
    // The signatures of one payment can't be used for another.
    let (next, proposal) = house.desk.ask(&payment(&house, &custody, amount / 4));
    house.desk.approve(&proposal);
    client.wait(&format!("/transactions/{next}"), TIMEOUT, |story| {
        story["transaction"]["waiting"].as_str().is_some_and(|why| why.contains("1 of 2 cosigners"))
    });
    let foreign = psbt(&house, &["import", &next, back.to_str().unwrap()]).unwrap_err();
    assert!(foreign.contains("another transaction"), "{foreign}");
    verified(&house);
    house.stop();
}

/// An HSM, two signers with files and seven offline cosigners. Seven of these ten sign, one after
/// the other.
#[test]
fn seven_of_ten_keys_of_three_kinds_pay_from_a_p2wsh_wallet() {
    let folder = TempDir::new().unwrap();
    let mut house = Deployment::start(&folder.path().join("house"), Networks::start());
    let programs = house.desk.programs.clone();
    let machines: Vec<_> = (0..7).map(|n| Cosigner::new(&programs, folder.path(), n)).collect();
    let towns = ["bern", "cork", "graz", "kyiv", "lima", "oslo", "rome"];
    let named: Vec<_> = towns.into_iter().zip(&machines).collect();
    let key = key(&house, "p2wsh", 7, &[0, 1, 3], &named);
    let custody = custody(&house, key);
    let (deposit, amount, _) = amounts(NETWORK);
    house.deposit(&custody, deposit);
    let (transfer, proposal) = house.desk.ask(&payment(&house, &custody, amount));
    house.desk.approve(&proposal);
    house.desk.initiator().wait(&format!("/transactions/{transfer}"), TIMEOUT, |story| {
        story["transaction"]["waiting"].as_str().is_some_and(|why| why.contains("3 of 7 cosigners"))
    });
    let mut psbt_file = folder.path().join("out");
    psbt(&house, &["export", &transfer, psbt_file.to_str().unwrap()]).unwrap();
    for (number, machine) in machines.iter().take(4).enumerate() {
        let signed = folder.path().join(format!("signed-{number}"));
        sign(&house, &custody, machine, &PsbtFiles { unsigned: &psbt_file, signed: &signed }, TWO);
        psbt_file = signed;
    }
    let imported = psbt(&house, &["import", &transfer, psbt_file.to_str().unwrap()]).unwrap();
    assert_eq!(imported["places"].as_array().map(Vec::len), Some(4), "{imported}");
    house.settle(NETWORK, &transfer);
    assert_eq!(count(&house, &transfer, "transfer.partially-signed"), 7);
    verified(&house);
    house.stop();
}

/// Cosigners complete a payment with other tools and broadcast it themselves: before they return
/// it, after its abandonment was approved, and after the node has its cancellation. The last one
/// isn't broadcast.
#[test]
fn a_payment_that_cosigners_broadcast_themselves_is_found() {
    let folder = TempDir::new().unwrap();
    let (mut house, custody, zurich) = with_two_cosigners(folder.path());
    let amount = amounts(NETWORK).1 / 4;
    let bench =
        Bench { house: &house, custody: &custody, cosigner: &zurich, folder: folder.path() };
    let node = &house.networks.litecoin;

    let first = bench.completed("first", amount);
    node.must("sendrawtransaction", json!([first.raw]));
    house.settle(NETWORK, &first.transfer);
    assert_eq!(count(&house, &first.transfer, "transfer.partially-signed"), 1, "none came back");

    let second = bench.completed("second", amount);
    abandon(&house, &second.transfer);
    node.must("sendrawtransaction", json!([second.raw]));
    house.desk.initiator().wait(&format!("/transactions/{}", second.transfer), TIMEOUT, |story| {
        kinds(story).any(|kind| kind == "transfer.attempt-found")
    });
    house.networks.mine(NETWORK, FINAL);
    house.desk.wait_for(&second.transfer, &["confirmed"]);

    let third = bench.completed("third", amount);
    abandon(&house, &third.transfer);
    bench.cancel("cancelled", &third.transfer);
    node.must("generateblock", json!([node.new_address(), [third.raw]]));
    house.networks.mine(NETWORK, FINAL);
    house.desk.wait_for(&third.transfer, &["confirmed"]);

    let fourth = bench.completed("fourth", amount);
    abandon(&house, &fourth.transfer);
    bench.cancel("gone", &fourth.transfer);
    house.networks.mine(NETWORK, SETTLED);
    house.desk.wait_for(&fourth.transfer, &["abandoned"]);

    let log = house.log_file().display().to_string();
    let genesis = &house.desk.institution.genesis;
    let (code, told) = house.desk.replay(&["explain", &third.transfer, &log, "--genesis", genesis]);
    assert_eq!(code, 0, "{told}");
    assert!(told.contains("The blockchain has attempt 1 as transaction"), "{told}");
    verified(&house);
    house.stop();
}

/// From P2WSH to P2TR, with keys in an HSM and in files. The server is killed at each step of a
/// sweep.
#[test]
fn a_multisig_wallet_moves_to_its_successor_despite_kills() {
    let folder = TempDir::new().unwrap();
    let mut house = Deployment::start(folder.path(), Networks::start());
    let old = custody(&house, key(&house, "p2wsh", 2, &[0, 1, 3], &[]));
    let new = key(&house, "p2tr", 2, &[0, 1, 2], &[]);
    let request = json!({ "network": NETWORK.name(), "key": new });
    let wallet = text(&house.desk.initiator().post("/wallets", &request).ok(), "wallet");
    crate::rotation::rotate_to(&mut house, &old, &wallet, &new);
    verified(&house);
    house.stop();
}

/// The deployment and machine with which a cosigner completes payments.
struct Bench<'a> {
    house: &'a Deployment,
    custody: &'a Custody,
    cosigner: &'a Cosigner,
    folder: &'a Path,
}

/// A payment that cosigners have completed, but not broadcast or returned.
struct Completed {
    transfer: String,
    raw: String,
}

impl Bench<'_> {
    fn files(&self, name: &str) -> (PathBuf, PathBuf) {
        (self.folder.join(format!("{name}-out")), self.folder.join(format!("{name}-back")))
    }

    /// A signer signs its part, and the cosigner signs and combines the transaction.
    fn completed(&self, name: &str, amount: u128) -> Completed {
        let Self { house, custody, cosigner, .. } = *self;
        let (transfer, proposal) = house.desk.ask(&payment(house, custody, amount));
        house.desk.approve(&proposal);
        house.desk.initiator().wait(&format!("/transactions/{transfer}"), TIMEOUT, |story| {
            story["transaction"]["waiting"]
                .as_str()
                .is_some_and(|why| why.contains("1 of 2 cosigners"))
        });
        let (out, back) = self.files(name);
        psbt(house, &["export", &transfer, out.to_str().unwrap()]).unwrap();
        sign(
            house,
            custody,
            cosigner,
            &PsbtFiles { unsigned: &out, signed: &back },
            "0.50000000 LTC\n",
        );
        let descriptor = out.with_extension("descriptor");
        let network = ["combine", "--network", NETWORK.name(), "--descriptor"];
        let files = [descriptor.to_str().unwrap(), "--psbt", back.to_str().unwrap()];
        let arguments = [network.as_slice(), &files].concat();
        let raw = offline(&house.desk.programs, arguments, "").unwrap().trim().to_owned();
        Completed { transfer, raw }
    }

    /// A signer and the cosigner sign the cancellation, and the node gets it.
    fn cancel(&self, name: &str, transfer: &str) {
        let (out, back) = self.files(name);
        psbt(self.house, &["export", transfer, out.to_str().unwrap()]).unwrap();
        sign(
            self.house,
            self.custody,
            self.cosigner,
            &PsbtFiles { unsigned: &out, signed: &back },
            "\n",
        );
        psbt(self.house, &["import", transfer, back.to_str().unwrap()]).unwrap();
        self.house.desk.wait_for(transfer, &["broadcast"]);
    }
}

/// Approves abandoning the transfer, and waits until its cancellation can be signed.
fn abandon(house: &Deployment, transfer: &str) {
    let client = house.desk.initiator();
    let path = format!("/transactions/{transfer}");
    let request = json!({ "remedy": { "abandon": {} } });
    let answer = client.post(&format!("{path}/remedies"), &request).ok();
    house.desk.approve(&text(&answer, "proposal"));
    client.wait(&path, TIMEOUT, |story| {
        kinds(story).any(|kind| kind == "transfer.return-authorised")
            && story["transaction"]["waiting"]
                .as_str()
                .is_some_and(|why| why.contains("1 of 2 cosigners"))
    });
}

fn kinds(story: &Value) -> impl Iterator<Item = &str> {
    story["entries"].as_array().unwrap().iter().filter_map(|entry| entry["kind"].as_str())
}

/// Checks that the log's copy has the transaction that the cosigner's machine showed.
fn named_in_log(house: &Deployment, transfer: &str, shown: &str) {
    let log = house.log_file().display().to_string();
    let genesis = &house.desk.institution.genesis;
    let (code, told) = house.desk.replay(&["explain", transfer, &log, "--genesis", genesis]);
    assert_eq!(code, 0, "{told}");
    let line = shown.lines().find_map(|line| line.trim().strip_prefix("Transaction "));
    let id = line.unwrap().split(' ').next().unwrap();
    assert!(told.contains(&format!("transaction {id}")), "{told}");
}

/// The files that a cosigner reads and writes.
pub(crate) struct PsbtFiles<'a> {
    pub(crate) unsigned: &'a Path,
    pub(crate) signed: &'a Path,
}

/// The cosigner reads the payment, confirms amount and fee, and signs. `leaves` is the amount that leaves the wallet.
/// The program refuses it alone, and its refusal shows the fee that must be typed, too.
pub(crate) fn sign(
    house: &Deployment,
    custody: &Custody,
    cosigner: &Cosigner,
    files: &PsbtFiles<'_>,
    leaves: &str,
) -> String {
    let PsbtFiles { unsigned, signed } = *files;
    let descriptor = unsigned.with_extension("descriptor");
    let told = house.desk.initiator().get(&format!("/wallets/{}/descriptor", custody.wallet)).ok();
    fs::write(&descriptor, text(&told, "descriptor")).unwrap();
    let mut arguments = vec!["sign".to_owned()];
    arguments.extend(cosigner.key_arguments().map(|part| part.to_str().unwrap().to_owned()));
    arguments.extend(["--network", NETWORK.name()].map(str::to_owned));
    for (name, path) in [("--descriptor", &*descriptor), ("--psbt", unsigned), ("--out", signed)] {
        arguments.extend([name.to_owned(), path.display().to_string()]);
    }
    let refused = offline(&house.desk.programs, &arguments, leaves).unwrap_err();
    offline(&house.desk.programs, &arguments, &with_fee(&refused, leaves)).unwrap()
}
