//! The lifecycle of an Ed25519 MPC key through REST, with real processes: DKG, proof of possession,
//! refresh and backup.

use serde_json::{Value, json};
use std::io::Write as _;
use std::process::Stdio;
use strongroom_harness::prelude::*;
use strongroom_harness::reasons::mentions;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{TIMEOUT, text};

/// Runs a signer's command with typed input.
fn run_on_signer(strongroom: &Deployment, signer: usize, arguments: &[&str], typed: &str) {
    let mut command = strongroom.staff.binaries.signer();
    let config = strongroom.signers[signer].directory.join("signer.toml");
    command.args(arguments).arg("--config").arg(config);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(typed.as_bytes()).unwrap();
    let ended = child.wait_with_output().unwrap();
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
}

/// Backs up a signer's share, and records the backup in the log. Returns two of the three shards,
/// which are enough to restore the share.
fn backed_up(strongroom: &Deployment, signer: usize, key: &str) -> String {
    strongroom.staff.await_log_copy(&strongroom.signers[signer].data);
    let directory = tempfile::tempdir().unwrap();
    let report = directory.path().join("word.json");
    let officers = strongroom.staff.institution.approvers.iter().take(3);
    let officers: Vec<_> = officers.map(|officer| officer.id.clone()).collect();
    let shards = directory.path().to_str().unwrap();
    let to = report.to_str().unwrap();
    let arguments =
        ["share", "backup", "--key", key, "--officers", &officers.join(","), "--threshold", "2"];
    let arguments = [arguments.as_slice(), &["--to-files", shards, "--out", to]].concat();
    run_on_signer(strongroom, signer, &arguments, "");
    let report: Value = serde_json::from_slice(&std::fs::read(&report).unwrap()).unwrap();
    strongroom.staff.initiator().post(&format!("/keys/{key}/backups"), &report).ok();
    let shard = |number| directory.path().join(format!("shard-{number}.txt"));
    [3, 1].map(|number| std::fs::read_to_string(shard(number)).unwrap()).concat()
}

#[test]
fn an_ed25519_mpc_key_outlives_a_signer() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let participants: Vec<_> = strongroom.staff.signers.iter().take(3).cloned().collect();
    let client = strongroom.staff.initiator();
    let request = json!({"protocol": "frost-ed25519/1", "threshold": 2, "participants": participants.clone()});
    let response = client.post("/keys", &request).ok();
    strongroom.staff.approve(&text(&response, "proposal"));
    let path = format!("/keys/{}", text(&response, "key"));
    let proven = |key: &Value| {
        assert!(key["state"] != "failed", "the ceremony failed: {key}");
        key["state"] == "active" && key["proof"] != "awaited"
    };
    let made = client.wait(&path, TIMEOUT, proven);
    let public = text(&made, "public_key");
    assert_eq!(public.len(), 64, "32 bytes: {public}");
    // Ethereum doesn't use Ed25519 signatures.
    let wallet = json!({"network": "ethereum-dev", "key_id": text(&response, "key")});
    assert_eq!(client.post("/wallets", &wallet).refused(), "wallet_state");

    let change = |strongroom: &Deployment, body: &Value, epoch: u64| {
        let client = strongroom.staff.initiator();
        let response = client.post(&format!("{path}/changes"), body).ok();
        strongroom.staff.approve(&text(&response, "proposal"));
        client.wait(&path, TIMEOUT, |key| {
            key["change"].is_null() && key["proof"] != "awaited" && key["epoch"] == json!(epoch)
        })
    };
    let refreshed = change(&strongroom, &json!({}), 2);
    assert_eq!(text(&refreshed, "public_key"), public);
    // The first signer is lost, and the fourth gets a share from the others. Two of the old
    // participants then prove that the key still signs.
    strongroom.signers[0].kill();
    let joins = strongroom.staff.signers[3].clone();
    let replaced = change(&strongroom, &json!({"dropped": [participants[0]], "joining": joins}), 3);
    assert_eq!(text(&replaced, "public_key"), public);
    strongroom.signers[0].start();

    // The second signer loses its share, and shards of its backup restore it.
    let key = text(&response, "key");
    let shards = backed_up(&strongroom, 1, &key);
    strongroom.signers[1].stop();
    std::fs::remove_file(strongroom.signers[1].data.join(format!("share-{key}-3.sealed"))).unwrap();
    strongroom.signers[1].start();
    let lost = participants[1].clone();
    let request = json!({"joining": lost, "restore": lost});
    strongroom.staff.post_and_approve(&format!("{path}/changes"), &request);
    strongroom
        .staff
        .initiator()
        .wait(&path, TIMEOUT, |key| mentions(&key["state_reason"], "share from its backup first"));
    strongroom.staff.await_log_copy(&strongroom.signers[1].data);
    strongroom.signers[1].stop();
    run_on_signer(&strongroom, 1, &["share", "restore", "--key", &key], &shards);
    strongroom.signers[1].start();
    let restored = strongroom.staff.initiator().wait(&path, TIMEOUT, |key| {
        key["change"].is_null() && key["proof"] != "awaited" && key["epoch"] == json!(4)
    });
    assert_eq!(text(&restored, "public_key"), public);

    let log = strongroom.log_file().display().to_string();
    let stream = format!("key-{key}");
    let (code, printed) = strongroom.staff.replay(&["explain", &stream, &log]);
    assert_eq!(code, 0, "{printed}");
    for expected_text in ["frost-ed25519/1", "epoch 3", "officers can restore", joins.as_str()] {
        assert!(printed.contains(expected_text), "no {expected_text} in {printed}");
    }
    strongroom.audit_and_stop();
}
