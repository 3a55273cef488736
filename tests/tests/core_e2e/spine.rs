//! A complete withdrawal on Bitcoin, Litecoin and Ethereum, and requests that must be refused.
//! Afterward, no secret may appear in any file, log or response.

use std::collections::{BTreeSet, HashSet};
use std::os::unix::fs::DirEntryExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use serde_json::{Value, json};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks, SignerProcess};
use strongroom_sandbox::journey::{Withdrawal, amounts, new_idempotency_key, text, txid};
use strongroom_signer_testkit::shares::{Opened, open_shares};

/// A secret to search for in places where it must not appear: where it is stored, and its bytes.
type Canary = (String, Vec<u8>);

/// All secrets of this deployment.
fn canaries(strongroom: &Deployment) -> Vec<Canary> {
    let mut files = vec![strongroom.server.directory.join("passphrase")];
    for signer in &strongroom.signers {
        files.push(signer.directory.join("passphrase"));
        files.extend(signer.hsm.as_ref().map(|hsm| hsm.pin_file.clone()));
    }
    let institution = &strongroom.staff.institution;
    let users = [&institution.initiator, &institution.auditor];
    for user in users.into_iter().chain(&institution.approvers) {
        files.push(user.token_file.clone());
        files.extend(user.key.as_ref().map(|(_, passphrase)| passphrase.clone()));
    }
    let read = |path: &PathBuf| {
        let text = std::fs::read_to_string(path).unwrap().trim().to_owned();
        // The first part of an API token is public.
        let secret = text.rsplit('_').next().unwrap().to_owned();
        assert!(secret.len() >= 16, "{}", path.display());
        (path.display().to_string(), secret.into_bytes())
    };
    let mut canaries: Vec<_> = files.iter().map(read).collect();
    let shares = |signer: &SignerProcess| {
        open_shares(&signer.id, &signer.data, &signer.directory.join("passphrase"))
    };
    for Opened { file, share, .. } in strongroom.signers.iter().flat_map(shares) {
        let file = file.display().to_string();
        canaries.push((format!("{file} as hex"), hex::encode(&share).into_bytes()));
        canaries.push((file, share));
    }
    canaries
}

/// Reads the command lines of all processes every few milliseconds until `end` is called.
struct ProcessList {
    over: Arc<AtomicBool>,
    reader: JoinHandle<BTreeSet<Vec<u8>>>,
}

impl ProcessList {
    fn watch() -> Self {
        let over = Arc::new(AtomicBool::new(false));
        let ended = Arc::clone(&over);
        let list = || Path::new("/proc").read_dir().unwrap().flatten();
        // Most processes are older than the test, so they can't be its children.
        let older: HashSet<_> = list().map(|process| process.ino()).collect();
        let reader = std::thread::spawn(move || {
            let mut seen = BTreeSet::new();
            while !ended.load(Ordering::Relaxed) {
                for process in list().filter(|process| !older.contains(&process.ino())) {
                    // A process that has just ended has no command line.
                    seen.extend(std::fs::read(process.path().join("cmdline")));
                }
                std::thread::sleep(Duration::from_millis(3));
            }
            seen
        });
        Self { over, reader }
    }

    /// All distinct command lines so far.
    fn end(self) -> BTreeSet<Vec<u8>> {
        self.over.store(true, Ordering::Relaxed);
        self.reader.join().unwrap()
    }
}

/// Adds all files below a directory to `files`.
fn files_below(directory: &Path, files: &mut Vec<std::path::PathBuf>) {
    for entry in directory.read_dir().unwrap().flatten() {
        let path = entry.path();
        if path.is_dir() {
            files_below(&path, files);
        } else {
            files.push(path);
        }
    }
}

fn holds(bytes: &[u8], canary: &[u8]) -> bool {
    memchr::memmem::find(bytes, canary).is_some()
}

/// Searches all files of the deployment, and an export of its log. Skips only the files that must
/// contain a plaintext secret, such as a passphrase.
fn assert_no_secret_in_files(strongroom: &Deployment, canaries: &[Canary]) {
    let export =
        strongroom.root.join(format!("export-{}", new_idempotency_key())).display().to_string();
    let log = strongroom.log_file();
    let (code, output) = strongroom.staff.replay(&["export", &log.display().to_string(), &export]);
    assert_eq!(code, 0, "{output}");
    let mut files = Vec::new();
    files_below(&strongroom.root, &mut files);
    let server = &strongroom.server;
    let named = ["log.db", "read.db", "state.db"].map(|name| server.data.join(name));
    let logs = strongroom.signers.iter().map(SignerProcess::log).chain([server.log()]);
    for path in named.into_iter().chain(logs).chain([PathBuf::from(export)]) {
        assert!(files.contains(&path), "{} was to be searched", path.display());
    }
    for path in files {
        let holds_secrets =
            canaries.iter().any(|(source, _)| *source == path.display().to_string());
        if holds_secrets && path.extension().is_none_or(|extension| extension != "sealed") {
            continue;
        }
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            // SQLite removes its temporary files while the server runs.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
            Err(error) => panic!("{}: {error}", path.display()),
        };
        for (source, canary) in canaries {
            assert!(!holds(&bytes, canary), "the secret of {source} is in {}", path.display());
        }
    }
}

fn assert_no_secret_was_shown(seen: &BTreeSet<Vec<u8>>, heard: &[String], canaries: &[Canary]) {
    let program = |line: &[u8]| {
        let path = line.split(|byte| *byte == 0).next().unwrap_or_default();
        String::from_utf8_lossy(path).rsplit('/').next().unwrap_or_default().to_owned()
    };
    let programs: BTreeSet<_> = seen.iter().map(|line| program(line)).collect();
    for wanted in ["strongroom", "strongroom-server", "strongroom-signer", "strongroom-replay"] {
        assert!(programs.contains(wanted), "{wanted} was to be seen among {programs:?}");
    }
    for (source, canary) in canaries {
        for line in seen {
            let is_found = holds(line, canary);
            // A test tool that creates HSM tokens, and accepts PINs only as arguments. The second
            // program is the one that starts it.
            let line = String::from_utf8_lossy(line);
            let is_tool = program(line.as_bytes()) == "softhsm2-util"
                || line.starts_with("setpriv\0--pdeathsig\0KILL\0--\0softhsm2-util\0");
            assert!(!is_found || is_tool, "the secret of {source} is in the process list: {line}");
        }
        for body in heard {
            assert!(!holds(body.as_bytes(), canary), "the secret of {source} is in: {body}");
        }
    }
}

#[test]
#[ignore = "needs softhsm, litecoind, anvil, bitcoin"]
fn one_withdrawal_on_each_chain_from_request_to_proof() {
    let processes = ProcessList::watch();
    let mut heard = Vec::new();
    let mut strongroom = Deployment::temporary(Networks::start());
    let networks = strongroom.networks.all();
    let outside: Vec<_> =
        networks.iter().map(|network| (*network, strongroom.external_address(*network))).collect();
    strongroom.staff.allow(&outside);
    for (network, destination) in &outside {
        let custody = strongroom.staff.open_account(*network);
        let (deposit, amount, max_fee) = amounts(*network);
        strongroom.deposit(&custody, deposit);
        let payment = Withdrawal {
            custody: custody.clone(),
            destination: destination.clone(),
            amount,
            max_fee,
        };
        let stranger =
            Withdrawal { destination: strongroom.unlisted_address(*network), ..payment.clone() };
        let client = strongroom.staff.initiator();
        let refused = client.post("/transactions", &strongroom.staff.request(&stranger));
        assert_eq!(refused.refused(), "destination_allowlist");
        heard.push(refused.body.to_string());
        heard.extend(an_initiator_cannot_approve_their_own_request(&strongroom, &payment));
        heard.push(repeated_requests_get_the_same_transaction(&strongroom, &payment));
        heard.push(an_auditor_cannot_request_payments(&strongroom, &payment));
        let confirmed = strongroom.withdraw(&payment);
        assert!(strongroom.is_on_chain(*network, txid(&confirmed)));
        let transfer = confirmed.transaction.id.to_string();
        let (file, proven) = strongroom.receipt(&transfer, "transfer.confirmed");
        assert!(proven.contains("transfer.confirmed") && proven.contains(&transfer), "{proven}");
        assert!(proven.matches("witness       ").count() >= 3, "three of four signers: {proven}");
        forged_receipts_are_refused(&strongroom, &file);
        let left = strongroom.staff.available(&custody.account);
        assert!(left < deposit - amount && left >= deposit - amount - max_fee, "{left}");
    }
    strongroom.audit();
    let canaries = canaries(&strongroom);
    // Three participants of a key on each network of Bitcoin's family, each share as bytes and as
    // hex.
    let shares = canaries.iter().filter(|(source, _)| source.contains("/share-")).count();
    assert_eq!(shares, (networks.len() - 1) * 3 * 2);
    assert_no_secret_in_files(&strongroom, &canaries);
    strongroom.stop();
    assert_no_secret_in_files(&strongroom, &canaries);
    assert_no_secret_was_shown(&processes.end(), &heard, &canaries);
}

/// A receipt with another tree size or a changed bit in its entry must be refused.
fn forged_receipts_are_refused(strongroom: &Deployment, file: &Path) {
    let policy = file.with_file_name("policy").display().to_string();
    let forged = file.with_file_name("forged").display().to_string();
    let good = std::fs::read_to_string(file).unwrap();
    let index = good.lines().find(|line| line.starts_with("index ")).unwrap();
    let extra = good.lines().find(|line| line.starts_with("extra ")).unwrap();
    let other = extra.replacen("eyJ", "eyK", 1);
    for bad in [good.replacen(index, &format!("{index}0"), 1), good.replacen(extra, &other, 1)] {
        assert_ne!(bad, good);
        std::fs::write(&forged, bad).unwrap();
        let (code, report) = strongroom.staff.replay(&["receipt", &forged, "--policy", &policy]);
        assert_ne!(code, 0, "{report}");
    }
}

/// Returns the texts of the refusals.
fn an_initiator_cannot_approve_their_own_request(
    strongroom: &Deployment,
    payment: &Withdrawal,
) -> [String; 2] {
    let staff = &strongroom.staff;
    let initiator = &staff.institution.approvers[0];
    let client = staff.client(initiator);
    let response = client.post("/transactions", &staff.request(payment)).ok();
    let refusal = staff.approve_as(initiator, &text(&response, "approval_id")).unwrap_err();
    assert!(refusal.contains("maker_checker"), "{refusal}");
    let transfer = text(&response, "id");
    let early = client.post(&format!("/transactions/{transfer}/sign"), &json!({}));
    assert_eq!(early.body["state"], "pending_approval", "signing before the quorum: {early:?}");
    client.post(&format!("/transactions/{transfer}/cancel"), &json!({})).ok();
    [refusal, early.body.to_string()]
}

/// Returns the text of the refusal.
fn an_auditor_cannot_request_payments(strongroom: &Deployment, payment: &Withdrawal) -> String {
    let client = strongroom.staff.auditor();
    let refused = client.post("/transactions", &strongroom.staff.request(payment));
    assert_eq!(refused.status, 403, "{refused:?}");
    refused.body.to_string()
}

/// Returns the text of the refusal.
fn repeated_requests_get_the_same_transaction(
    strongroom: &Deployment,
    payment: &Withdrawal,
) -> String {
    let client = strongroom.staff.initiator();
    let key = new_idempotency_key();
    let body = strongroom.staff.request(payment);
    let first = client.post_with_key("/transactions", &body, &key).ok();
    let again = client.post_with_key("/transactions", &body, &key).ok();
    let transfer = text(&first, "id");
    assert_eq!(again["id"], transfer);
    let other: Value = {
        let mut body = body;
        body["amount"] = json!("1");
        body
    };
    let reused = client.post_with_key("/transactions", &other, &key);
    assert!((400..500).contains(&reused.status), "{reused:?}");
    client.post(&format!("/transactions/{transfer}/cancel"), &json!({})).ok();
    reused.body.to_string()
}
