//! Withdrawals from multisig wallets through the server. Some of a wallet's keys are held by
//! signers, which the server calls. Others are held by external parties, the offline cosigners, who
//! receive a PSBT and return it signed. A real litecoind accepts the transaction.

use super::cosigner::{Cosigner, offline, with_fee};
use crate::observers::compromised_log::CompromisedLog;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
};
use strongroom_api_types::{TransactionDetails, TransferState};
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_harness::reasons::has_reason;
use strongroom_harness::steps::FINALIZED_DEPTH;
use strongroom_sandbox::reasons::state_reason;
use strongroom_sandbox::{
    deployment::{Deployment, Networks},
    journey::{CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, Withdrawal, amounts, text},
    regtest::BitcoinRegtest as _,
};
use tempfile::TempDir;

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// What a cosigner types to confirm a payment of [`amounts`].
const TWO: &str = "2.00000000 LTC\n";

/// Creates a multisig key of these signers (by index) and cosigners, and completes its proof of
/// possession. Returns the key's ID.
fn key(
    strongroom: &Deployment,
    script_type: &str,
    threshold: usize,
    signers: &[usize],
    cosigners: &[(&str, &Cosigner)],
) -> String {
    let binaries = &strongroom.staff.binaries;
    let keys: Vec<_> = cosigners.iter().map(|(name, host)| (*name, host.key(binaries))).collect();
    let key = unproven_key(strongroom, script_type, threshold, signers, &keys);
    for (_, cosigner) in cosigners {
        prove(strongroom, &key, cosigner);
    }
    let client = strongroom.staff.initiator();
    client.wait(&format!("/keys/{key}"), TIMEOUT, |key| key["state"] == "active");
    key
}

/// Like [`key`], but takes the cosigners' key expressions, and leaves their proofs to the caller.
pub(super) fn unproven_key(
    strongroom: &Deployment,
    script_type: &str,
    threshold: usize,
    signers: &[usize],
    cosigners: &[(&str, String)],
) -> String {
    let staff = &strongroom.staff;
    let client = staff.initiator();
    let participants: Vec<_> = signers.iter().map(|at| staff.signers[*at].as_str()).collect();
    let named: Vec<Value> =
        cosigners.iter().map(|(name, key)| json!({ "name": name, "key": key })).collect();
    let request = json!({ "protocol": format!("multisig-{script_type}/1"), "threshold": threshold,
        "participants": participants, "cosigners": named });
    let response = client.post("/keys", &request).ok();
    staff.approve(&text(&response, "proposal"));
    let key = text(&response, "key");
    let path = format!("/keys/{key}");
    client.wait(&path, TIMEOUT, |key| {
        assert!(key["state"] != "failed", "the ceremony failed: {key}");
        key["state"] == "unproven" || key["state"] == "active"
    });
    key
}

/// Has an offline cosigner sign the key's proof of possession, and imports the result.
pub(crate) fn prove(strongroom: &Deployment, key: &str, cosigner: &Cosigner) {
    let staff = &strongroom.staff;
    let directory = TempDir::new().unwrap();
    let [descriptor, unsigned, signed] = ["descriptor", "unsigned", "signed"]
        .map(|name| directory.path().join(name).display().to_string());
    let printed = staff.run_cli(&["key", "descriptor", key, "--network", NETWORK.name()]).unwrap();
    fs::write(&descriptor, text(&printed, "descriptor")).unwrap();
    staff.run_cli(&["key", "proof", "export", key, "--out", &unsigned]).unwrap();
    let mut arguments = vec!["sign", "--network", NETWORK.name(), "--descriptor", &descriptor];
    arguments.extend(["--psbt", &unsigned, "--out", &signed]);
    arguments.extend(cosigner.key_arguments().map(|part| part.to_str().unwrap()));
    let shown = offline(&staff.binaries, arguments, "prove\n").unwrap();
    assert!(shown.contains("moves no funds"), "{shown}");
    staff.run_cli(&["key", "proof", "import", key, &signed]).unwrap();
}

fn payment(strongroom: &Deployment, custody: &CustodyAccount, amount: u128) -> Withdrawal {
    custody.withdrawal(&strongroom.allowlisted_address(NETWORK), amount)
}

/// Runs `strongroom transaction psbt …` as the initiator.
pub(crate) fn psbt(strongroom: &Deployment, arguments: &[&str]) -> Result<Value, String> {
    strongroom.staff.run_cli(&[&["transaction", "psbt"], arguments].concat())
}

/// Counts the transfer's events of type `kind`.
fn count(strongroom: &Deployment, transfer: &str, kind: &str) -> usize {
    let details = strongroom.staff.initiator().read(&format!("/transactions/{transfer}/details"));
    kinds(&details).filter(|recorded| *recorded == kind).count()
}

/// One key is in an HSM, two are in files. Any two can sign, and the third isn't asked.
#[test]
fn signers_alone_pay_from_a_p2wsh_wallet_and_spend_the_change() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let key = key(&strongroom, "p2wsh", 2, &[0, 1, 3], &[]);
    let custody = strongroom.staff.open_account_with_key(key, NETWORK);
    let (deposit, amount, _) = amounts(NETWORK);
    strongroom.deposit(&custody, deposit);
    let first = payment(&strongroom, &custody, amount);
    let transfer = strongroom.staff.start_withdrawal(&first);
    // The server resumes from the log, whichever step the withdrawal had reached.
    strongroom.server.kill();
    strongroom.server.start();
    strongroom.settle(NETWORK, &transfer);
    assert_eq!(count(&strongroom, &transfer, "transfer.partially_signed"), 2);
    // The change pays the next withdrawal, without one of the possible signers.
    strongroom.signers[0].kill();
    let second = strongroom.withdraw(&payment(&strongroom, &custody, amount));
    let transfer = second.transaction.id.to_string();
    assert_eq!(count(&strongroom, &transfer, "transfer.partially_signed"), 2);
    strongroom.verify_log();
    strongroom.stop();
}

/// Creates a funded 2-of-3 wallet of one signer and two offline cosigners, `zurich` and `oslo`.
/// Returns the first cosigner.
fn with_two_cosigners() -> (Deployment, CustodyAccount, Cosigner) {
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let binaries = strongroom.staff.binaries.clone();
    let [zurich, oslo] = [0, 1].map(|n| Cosigner::new(&binaries, &strongroom.root, n));
    let key = key(&strongroom, "p2tr", 2, &[0], &[("zurich", &zurich), ("oslo", &oslo)]);
    let custody = strongroom.staff.open_account_with_key(key, NETWORK);
    let (deposit, _, _) = amounts(NETWORK);
    strongroom.deposit(&custody, deposit);
    (strongroom, custody, zurich)
}

/// One signer and two offline cosigners: without one of them no payment is signed.
#[test]
fn an_air_gapped_cosigner_completes_a_p2tr_payment() {
    let (mut strongroom, custody, zurich) = with_two_cosigners();
    let (_, amount, _) = amounts(NETWORK);
    let (transfer, proposal) =
        strongroom.staff.request_withdrawal(&payment(&strongroom, &custody, amount));
    let early = psbt(&strongroom, &["export", &transfer]).unwrap_err();
    assert!(early.contains("transfer_state"), "{early}");
    strongroom.staff.approve(&proposal);
    let path = format!("/transactions/{transfer}");
    let details = strongroom.staff.await_reason_with_params(
        &transfer,
        "multisig_incomplete",
        &json!({ "cosigners": ["oslo", "zurich"] }),
    );
    let signed = |details: &TransactionDetails| {
        details.cosigners.iter().filter(|cosigner| cosigner.signed).count()
    };
    assert_eq!(signed(&details), 1);
    strongroom.server.kill();
    strongroom.server.start();
    let out = strongroom.root.join("out");
    let back = strongroom.root.join("back");
    psbt(&strongroom, &["export", &transfer, "--out", out.to_str().unwrap()]).unwrap();
    let nothing = psbt(&strongroom, &["import", &transfer, out.to_str().unwrap()]).unwrap_err();
    assert!(nothing.contains("nothing new"), "{nothing}");
    let shown =
        sign(&strongroom, &custody, &zurich, &PsbtFiles { unsigned: &out, signed: &back }, TWO);
    named_in_log(&strongroom, &transfer, &shown);
    // If the response was lost, a retry succeeds, even once the withdrawal is final. The server
    // derives a key for each signature from the idempotency key, which must also work for the
    // longest idempotency key.
    let version_2 = super::as_version_2(&fs::read(&back).unwrap());
    let brought = json!({ "psbt": STANDARD.encode(version_2) });
    let once = "k".repeat(255);
    let again = strongroom.staff.initiator();
    let bring = || again.post_with_key(&format!("{path}/sign"), &brought, &once).ok();
    assert_eq!(bring()["id"], transfer);
    assert_eq!(count(&strongroom, &transfer, "transfer.partially_signed"), 2);
    strongroom.settle(NETWORK, &transfer);
    assert_eq!(bring()["id"], transfer);
    assert_eq!(count(&strongroom, &transfer, "transfer.partially_signed"), 2);
    let details = again.get(&format!("{path}/details")).ok();
    assert!(details["partial_signatures"][0]["name"].is_string(), "{details}");
    assert_eq!(details["partial_signatures"][1]["name"], "zurich");
    // The signatures of one payment can't be used for another.
    let session = CosignerSession { strongroom: &strongroom, custody: &custody, cosigner: &zurich };
    let next = session.completed("next", amount / 4);
    let foreign = psbt(&strongroom, &["import", &next.transfer, back.to_str().unwrap()]);
    assert!(foreign.unwrap_err().contains("another transaction"));
    session.assert_is_no_proof("next");
    session.import_finalized("next", &next);
    strongroom.verify_log();
    strongroom.stop();
}

/// The log can't refuse that claim, because cosigners may complete a payment in a form that it can't verify.
#[test]
fn a_payment_that_the_server_falsely_called_signed_is_still_paid() {
    let (mut strongroom, custody, zurich) = with_two_cosigners();
    let (_, amount, _) = amounts(NETWORK);
    let transfer = strongroom.staff.start_withdrawal(&payment(&strongroom, &custody, amount));
    strongroom.staff.await_reason(&transfer, "multisig_incomplete");
    strongroom.restart_server(|stopped| {
        CompromisedLog::open(stopped).claim_signed(transfer.parse().unwrap());
    });
    strongroom.staff.await_reason(&transfer, "multisig_incomplete");
    let [out, back] = ["out", "back"].map(|name| strongroom.root.join(name));
    psbt(&strongroom, &["export", &transfer, "--out", out.to_str().unwrap()]).unwrap();
    sign(&strongroom, &custody, &zurich, &PsbtFiles { unsigned: &out, signed: &back }, TWO);
    psbt(&strongroom, &["import", &transfer, back.to_str().unwrap()]).unwrap();
    strongroom.settle(NETWORK, &transfer);
    strongroom.verify_log();
    strongroom.stop();
}

/// An HSM, two signers with files and seven offline cosigners. Seven of these ten sign, one after
/// the other.
#[test]
#[ignore = "slow"]
fn seven_of_ten_keys_of_three_kinds_pay_from_a_p2wsh_wallet() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let binaries = strongroom.staff.binaries.clone();
    let hosts: Vec<_> = (0..7).map(|n| Cosigner::new(&binaries, &strongroom.root, n)).collect();
    let towns = ["bern", "cork", "graz", "kyiv", "lima", "oslo", "rome"];
    let named: Vec<_> = towns.into_iter().zip(&hosts).collect();
    let key = key(&strongroom, "p2wsh", 7, &[0, 1, 3], &named);
    let custody = strongroom.staff.open_account_with_key(key, NETWORK);
    let (deposit, amount, _) = amounts(NETWORK);
    strongroom.deposit(&custody, deposit);
    let transfer = strongroom.staff.start_withdrawal(&payment(&strongroom, &custody, amount));
    strongroom.staff.await_reason_with_params(&transfer, "multisig_incomplete", &progress(3, 7));
    let mut psbt_file = strongroom.root.join("out");
    psbt(&strongroom, &["export", &transfer, "--out", psbt_file.to_str().unwrap()]).unwrap();
    for (number, host) in hosts.iter().take(4).enumerate() {
        let signed = strongroom.root.join(format!("signed-{number}"));
        sign(
            &strongroom,
            &custody,
            host,
            &PsbtFiles { unsigned: &psbt_file, signed: &signed },
            TWO,
        );
        psbt_file = signed;
    }
    let imported = psbt(&strongroom, &["import", &transfer, psbt_file.to_str().unwrap()]).unwrap();
    assert_eq!(imported["id"], transfer);
    strongroom.settle(NETWORK, &transfer);
    assert_eq!(count(&strongroom, &transfer, "transfer.partially_signed"), 7);
    strongroom.verify_log();
    strongroom.stop();
}

/// Cosigners hold a fully signed payment, and can broadcast it without telling the server. The
/// server must still find it on the chain. The four cases:
///
/// 1. They broadcast it instead of returning the PSBT.
/// 2. They broadcast it after its cancellation was approved.
/// 3. It is mined although the node already has the cancellation.
/// 4. They never broadcast it, so the cancellation confirms.
#[test]
#[ignore = "slow"]
fn a_payment_that_cosigners_broadcast_themselves_is_found() {
    let (mut strongroom, custody, zurich) = with_two_cosigners();
    let amount = amounts(NETWORK).1 / 4;
    let session = CosignerSession { strongroom: &strongroom, custody: &custody, cosigner: &zurich };
    let node = &strongroom.networks.litecoin;

    let first = session.completed("first", amount);
    node.must("sendrawtransaction", json!([first.raw]));
    strongroom.settle(NETWORK, &first.transfer);
    assert_eq!(
        count(&strongroom, &first.transfer, "transfer.partially_signed"),
        1,
        "none came back"
    );

    let second = session.completed("second", amount);
    cancel_on_chain(&strongroom, &second.transfer);
    node.must("sendrawtransaction", json!([second.raw]));
    strongroom.staff.await_transfer(&second.transfer, |details| {
        kinds(details).any(|kind| kind == "transfer.attempt_found")
    });
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    strongroom.staff.await_state(&second.transfer, &[TransferState::Confirmed]);

    let third = session.completed("third", amount);
    cancel_on_chain(&strongroom, &third.transfer);
    session.cancel("canceled", &third.transfer);
    node.must("generateblock", json!([node.new_address(), [third.raw]]));
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    strongroom.staff.await_state(&third.transfer, &[TransferState::Confirmed]);

    let fourth = session.completed("fourth", amount);
    cancel_on_chain(&strongroom, &fourth.transfer);
    session.cancel("gone", &fourth.transfer);
    strongroom.networks.mine(NETWORK, FINALIZED_DEPTH);
    strongroom.staff.await_state(&fourth.transfer, &[TransferState::CanceledOnChain]);

    let log = strongroom.log_file().display().to_string();
    let genesis = &strongroom.staff.institution.genesis;
    let (code, printed) =
        strongroom.staff.replay(&["explain", &third.transfer, &log, "--genesis", genesis]);
    assert_eq!(code, 0, "{printed}");
    assert!(printed.contains("The blockchain has attempt 1 as transaction"), "{printed}");
    strongroom.verify_log();
    strongroom.stop();
}

/// From P2WSH to P2TR, with keys in an HSM and in files. The server is killed at each step of a
/// sweep.
#[test]
#[ignore = "slow"]
fn a_multisig_wallet_moves_to_its_successor_despite_kills() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let old = strongroom
        .staff
        .open_account_with_key(key(&strongroom, "p2wsh", 2, &[0, 1, 3], &[]), NETWORK);
    let new = key(&strongroom, "p2tr", 2, &[0, 1, 2], &[]);
    let request = json!({ "network": NETWORK.name(), "key_id": new });
    let wallet = text(&strongroom.staff.initiator().post("/wallets", &request).ok(), "id");
    crate::rotation::rotate_to(&mut strongroom, &old, &wallet, &new);
    strongroom.verify_log();
    strongroom.stop();
}

/// An offline cosigner who completes withdrawals without returning the PSBT to the server.
struct CosignerSession<'a> {
    strongroom: &'a Deployment,
    custody: &'a CustodyAccount,
    cosigner: &'a Cosigner,
}

/// A payment that cosigners have completed, but not broadcast or returned.
struct Completed {
    transfer: String,
    raw: String,
}

impl CosignerSession<'_> {
    fn files(&self, name: &str) -> (PathBuf, PathBuf) {
        (
            self.strongroom.root.join(format!("{name}-out")),
            self.strongroom.root.join(format!("{name}-back")),
        )
    }

    /// A signer signs its part, and the cosigner signs and combines the transaction.
    fn completed(&self, name: &str, amount: u128) -> Completed {
        let Self { strongroom, custody, cosigner } = *self;
        let transfer = strongroom.staff.start_withdrawal(&payment(strongroom, custody, amount));
        strongroom.staff.await_reason_with_params(
            &transfer,
            "multisig_incomplete",
            &progress(1, 2),
        );
        let (out, back) = self.files(name);
        psbt(strongroom, &["export", &transfer, "--out", out.to_str().unwrap()]).unwrap();
        sign(
            strongroom,
            custody,
            cosigner,
            &PsbtFiles { unsigned: &out, signed: &back },
            "0.50000000 LTC\n",
        );
        let descriptor = out.with_extension("descriptor");
        let network = ["combine", "--network", NETWORK.name(), "--descriptor"];
        let files = [descriptor.to_str().unwrap(), "--psbt", back.to_str().unwrap()];
        let arguments = [network.as_slice(), &files].concat();
        let raw = offline(&strongroom.staff.binaries, arguments, "").unwrap().trim().to_owned();
        Completed { transfer, raw }
    }

    /// Checks that a payment can't be signed or imported as a proof of possession, and that an
    /// unsigned proof isn't accepted.
    fn assert_is_no_proof(&self, name: &str) {
        let staff = &self.strongroom.staff;
        let (out, back) = self.files(name);
        let [descriptor, stolen] = ["descriptor", "stolen"].map(|name| out.with_extension(name));
        let mut arguments = vec!["sign", "--network", NETWORK.name()];
        for (name, path) in [("--descriptor", &descriptor), ("--psbt", &out), ("--out", &stolen)] {
            arguments.extend([name, path.to_str().unwrap()]);
        }
        arguments.extend(self.cosigner.key_arguments().map(|part| part.to_str().unwrap()));
        let refused = offline(&staff.binaries, arguments, "prove\n").unwrap_err();
        assert!(refused.contains("nothing was signed") && !stolen.exists(), "{refused}");

        let (key, unsigned) = (&self.custody.key, out.with_extension("proof"));
        staff
            .run_cli(&["key", "proof", "export", key, "--out", unsigned.to_str().unwrap()])
            .unwrap();
        for (file, error) in [(&back, "another transaction"), (&unsigned, "no cosigner has signed")]
        {
            let refused = staff.run_cli(&["key", "proof", "import", key, file.to_str().unwrap()]);
            assert!(refused.unwrap_err().contains(error));
        }
    }

    /// Returns a payment as the last cosigner's wallet may: as a raw transaction.
    fn import_finalized(&self, name: &str, completed: &Completed) {
        let (out, _) = self.files(name);
        let [descriptor, raw] = ["descriptor", "raw"].map(|name| out.with_extension(name));
        fs::write(&raw, hex::decode(&completed.raw).unwrap()).unwrap();
        let mut arguments = vec!["combine", "--network", NETWORK.name()];
        for (name, path) in [("--descriptor", &descriptor), ("--psbt", &out), ("--psbt", &raw)] {
            arguments.extend([name, path.to_str().unwrap()]);
        }
        let combined = offline(&self.strongroom.staff.binaries, arguments, "").unwrap();
        assert_eq!(combined.trim(), completed.raw);
        psbt(self.strongroom, &["import", &completed.transfer, raw.to_str().unwrap()]).unwrap();
        self.strongroom.staff.await_state(&completed.transfer, &[TransferState::Broadcast]);
    }

    /// A signer and the cosigner sign the cancellation, and the node gets it.
    fn cancel(&self, name: &str, transfer: &str) {
        let (out, back) = self.files(name);
        psbt(self.strongroom, &["export", transfer, "--out", out.to_str().unwrap()]).unwrap();
        sign(
            self.strongroom,
            self.custody,
            self.cosigner,
            &PsbtFiles { unsigned: &out, signed: &back },
            "\n",
        );
        psbt(self.strongroom, &["import", transfer, back.to_str().unwrap()]).unwrap();
        self.strongroom.staff.await_state(transfer, &[TransferState::Broadcast]);
    }
}

/// Approves the transfer's on-chain cancellation, and waits until that can be signed.
fn cancel_on_chain(strongroom: &Deployment, transfer: &str) {
    strongroom.staff.cancel_stuck(transfer);
    strongroom.staff.await_transfer(transfer, |details| {
        kinds(details).any(|kind| kind == "transfer.return_authorized")
            && has_reason(
                &json!(state_reason(&details.transaction)),
                "multisig_incomplete",
                &progress(1, 2),
            )
    });
}

fn kinds(details: &TransactionDetails) -> impl Iterator<Item = &str> {
    details.entries.iter().map(|entry| entry.kind.as_str())
}

/// Checks that the log's copy has the transaction that the cosigner's host showed.
fn named_in_log(strongroom: &Deployment, transfer: &str, shown: &str) {
    let log = strongroom.log_file().display().to_string();
    let genesis = &strongroom.staff.institution.genesis;
    let (code, printed) =
        strongroom.staff.replay(&["explain", transfer, &log, "--genesis", genesis]);
    assert_eq!(code, 0, "{printed}");
    let line = shown.lines().find_map(|line| line.trim().strip_prefix("Transaction "));
    let id = line.unwrap().split(' ').next().unwrap();
    assert!(printed.contains(&format!("transaction {id}")), "{printed}");
}

/// The files that a cosigner reads and writes.
pub(crate) struct PsbtFiles<'a> {
    pub(crate) unsigned: &'a Path,
    pub(crate) signed: &'a Path,
}

/// The cosigner reviews the withdrawal, confirms its amount and fee, and signs. `leaves` is the
/// amount that leaves the wallet. The CLI refuses the amount alone, with a message that shows the
/// fee that must also be typed.
pub(crate) fn sign(
    strongroom: &Deployment,
    custody: &CustodyAccount,
    cosigner: &Cosigner,
    files: &PsbtFiles<'_>,
    leaves: &str,
) -> String {
    let PsbtFiles { unsigned, signed } = *files;
    let descriptor = unsigned.with_extension("descriptor");
    let printed =
        strongroom.staff.initiator().get(&format!("/wallets/{}/descriptor", custody.wallet)).ok();
    fs::write(&descriptor, text(&printed, "descriptor")).unwrap();
    let mut arguments = vec!["sign".to_owned()];
    arguments.extend(cosigner.key_arguments().map(|part| part.to_str().unwrap().to_owned()));
    arguments.extend(["--network", NETWORK.name()].map(str::to_owned));
    for (name, path) in [("--descriptor", &*descriptor), ("--psbt", unsigned), ("--out", signed)] {
        arguments.extend([name.to_owned(), path.display().to_string()]);
    }
    let refused = offline(&strongroom.staff.binaries, &arguments, leaves).unwrap_err();
    offline(&strongroom.staff.binaries, &arguments, &with_fee(&refused, leaves)).unwrap()
}

/// The parameters of the reason `multisig_incomplete`.
pub(super) fn progress(signed: u8, threshold: u8) -> Value {
    json!({ "signed": signed, "threshold": threshold })
}
