//! Replacing the server's keys after a breach. The log continues, and the stolen keys become
//! useless.
//!
//! These are the TLS key, which signers pin, and the keys that sign the log's checkpoints. The
//! log's name ends in a number (`/1`), which increases with each change of its keys and each
//! rollback.

use std::{fs, path::Path, process::Command};

use serde_json::Value;
use strongroom_commands::{checkpoints::CheckpointSigner as _, signers::HeadSigner as _};
use strongroom_domain::{
    Bytes, ErrorCode, Network, approval_message,
    protocol::{SignedHead, SignerRequest, SignerResponse},
};
use strongroom_eventlog::{Checkpoint, Note, WitnessPolicy};
use strongroom_harness::prelude::*;
use strongroom_sandbox::{
    deployment::{Deployment, Networks},
    journey::text,
};
use strongroom_secrets::{IfExists, read_secret, write_durably};
use strongroom_server::data_directory::{DataDirectory, OpenLogKeys};
use strongroom_signer::{journal::Journal, signing_history::JournalRecord};
use strongroom_store::{Head, SqliteAudit};
use strongroom_store_testkit::BlockingAudit as _;
use strongroom_transport::TlsKey;

use super::hostile::link::Link;

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// Runs a command that must succeed, and returns what it printed.
fn run(command: &mut Command) -> Vec<u8> {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

/// Runs a binary with these arguments and this configuration, and returns its JSON output.
fn run_json(mut command: Command, arguments: &[&str], config: &Path) -> Value {
    command.args(arguments).args(["--json", "--config"]).arg(config);
    serde_json::from_slice(&run(&mut command)).unwrap()
}

fn server_keys(strongroom: &Deployment) -> (TlsKey, OpenLogKeys) {
    let passphrase = read_secret(&strongroom.server.directory.join("passphrase")).unwrap();
    DataDirectory::open(&strongroom.server.data).unwrap().keys(&passphrase).unwrap()
}

/// Runs `strongroom-server backup` or `strongroom-server restore`.
fn with_backup(strongroom: &Deployment, word: &str) {
    let mut command = strongroom.staff.binaries.server();
    command
        .arg(word)
        .args((word == "backup").then_some("--out"))
        .arg(strongroom.root.join("backup"));
    run(command.arg("--config").arg(strongroom.server.config()));
}

/// Creates new keys, backs them up, and makes every signer accept only the new TLS key.
pub(crate) fn renew_and_pin(strongroom: &Deployment) {
    let config = strongroom.server.directory.join("strongroom.toml");
    let tls_key = text(
        &run_json(strongroom.staff.binaries.server(), &["keys", "rotate"], &config),
        "tls_public_key",
    );
    with_backup(strongroom, "backup");
    for signer in &strongroom.signers {
        let mut pin = strongroom.staff.binaries.signer();
        pin.args(["trust", "--server", &tls_key, "--only", "--config"]);
        run(pin.arg(signer.directory.join("signer.toml")));
    }
}

/// Has a quorum approve the server's new log keys.
pub(crate) fn propose_and_approve(strongroom: &Deployment) {
    let staff = &strongroom.staff;
    let config = strongroom.root.join("proposer.toml");
    let token_file = staff.institution.initiator.token_file.display();
    let settings = format!("server = '{}'\ntoken_file = '{token_file}'\n", staff.url);
    write_durably(&config, settings.as_bytes(), IfExists::Keep).unwrap();
    let public_keys = strongroom.server.data.join("server.json").display().to_string();
    let proposed = run_json(
        strongroom.staff.binaries.cli(),
        &["governance", "set-log-keys", &public_keys],
        &config,
    );
    staff.approve(&text(&proposed, "id"));
}

/// Exports the last proof of reserves again, which fails if its secret has changed.
fn export_reserves_again(strongroom: &Deployment) {
    strongroom.export_reserves("reserves-again");
    let secret = |name: &str| fs::read(strongroom.root.join(name)).unwrap();
    assert_eq!(secret("reserves-again.secret"), secret("reserves.secret"));
}

/// Signs the newest checkpoint's tree with the stolen keys, and asks a signer to cosign that.
fn cosign_as_attacker(
    strongroom: &Deployment,
    keys: &OpenLogKeys,
    policy: &WitnessPolicy,
) -> SignerResponse {
    let saved = fs::read_to_string(strongroom.server.data.join("checkpoint")).unwrap();
    let note: Note = saved.parse().unwrap();
    let newest: Checkpoint = note.text().parse().unwrap();
    let checkpoint = keys.sign(&policy.logs()[0], newest.head()).unwrap();
    let (tls_key, _) = server_keys(strongroom);
    let mut link = Link::open(&strongroom.signers[0], Some(&tls_key));
    link.request(&SignerRequest::Cosign { old: newest.head().size, proof: Vec::new(), checkpoint })
}

/// Plants a forged log head in a signer's journal, to mislead a later restore of the server. The
/// head has the highest possible name number, and is signed with the stolen key. It refers to the
/// first entry after the backup, at which that key was still valid.
fn claim_as_attacker(strongroom: &mut Deployment, keys: &OpenLogKeys, policy: &WitnessPolicy) {
    let head_of = |log: &Path| SqliteAudit::open_read_only(log).unwrap().head().unwrap();
    let position = head_of(&strongroom.root.join("backup/log.db")).position.next().unwrap();
    let whole_log = SqliteAudit::open_read_only(strongroom.log_file()).unwrap();
    let head = Head { position, leaf: whole_log.read_from(position, 1).unwrap()[0].leaf() };
    let verifier = &policy.logs()[0];
    let log = verifier.origin().as_str().strip_prefix("strongroom/").unwrap().parse().unwrap();
    let log_key = Bytes(verifier.keys()[0].bytes().to_vec());
    let name_number = u32::MAX;
    let signature =
        keys.sign_head(&log_key, &approval_message::head(log, name_number, head)).unwrap();
    // The signer with the shortest copy lies, because another may be the only one with the last
    // entry.
    let signers = strongroom.signers.iter_mut();
    let signer = signers
        .min_by_key(|signer| signer.data.join("log.jsonl").metadata().unwrap().len())
        .unwrap();
    signer.stop();
    let opened = Journal::open::<JournalRecord>(&signer.data.join("journal")).unwrap();
    let claim = JournalRecord::SignedHead(SignedHead { name_number, head, signature });
    opened.journal.append_durable(&[claim]).unwrap();
    drop(opened);
    signer.start();
}

#[test]
#[ignore = "slow"]
fn the_log_goes_on_with_new_keys() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(NETWORK, 1);
    strongroom.prove_reserves();
    let auditor = strongroom.staff.auditor();
    let old_policy = auditor.text("/log/policy");
    let (stolen_tls_key, stolen_keys) = server_keys(&strongroom);

    // The server changes keys while it runs.
    strongroom.restart_server(renew_and_pin);
    propose_and_approve(&strongroom);
    let confirmed = strongroom.withdraw(&payment);
    let transfer = confirmed.transaction.id.to_string();
    let (receipt, report) = strongroom.receipt(&transfer, "transfer.confirmed");
    assert!(report.lines().next().unwrap().ends_with("/1"), "{report}");

    // Signers refuse the old TLS and log keys.
    let status = serde_json::to_vec(&SignerRequest::Status).unwrap();
    for signer in &strongroom.signers {
        assert!(Link::open(signer, Some(&stolen_tls_key)).exchange(&status).is_err());
    }
    let response = cosign_as_attacker(&strongroom, &stolen_keys, &old_policy.parse().unwrap());
    assert!(
        matches!(&response, SignerResponse::Refused(refusal) if refusal.code == ErrorCode::SignerCheckpoint),
        "{response:?}"
    );

    // After a crash, the server finds the keys that are in force, and those of the earlier proof.
    strongroom.server.kill();
    strongroom.server.start();
    export_reserves_again(&strongroom);

    let log = strongroom.log_file().display().to_string();
    let checkpoint = strongroom.server.data.join("checkpoint").display().to_string();
    let policy = receipt.with_file_name("policy").display().to_string();
    let (code, report) = strongroom.staff.replay(&[
        "verify",
        &log,
        "--checkpoint",
        &checkpoint,
        "--policy",
        &policy,
    ]);
    assert_eq!(code, 0, "{report}");
    strongroom.audit();

    // The host is lost, and the backup's log lacks the change of keys.
    let new_policy = auditor.text("/log/policy");
    strongroom.server.stop();
    claim_as_attacker(&mut strongroom, &stolen_keys, &old_policy.parse().unwrap());
    fs::remove_dir_all(&strongroom.server.data).unwrap();
    with_backup(&strongroom, "restore");
    strongroom.server.start();
    assert_eq!(auditor.text("/log/policy"), new_policy);
    let transaction = auditor.get(&format!("/transactions/{transfer}")).ok();
    assert_eq!(transaction["state"], "confirmed");
    strongroom.stop();
}
