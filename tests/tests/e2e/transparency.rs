//! Other projects' software for transparency logs (C2SP) accepts our checkpoints and tiles.

use std::process::Command;

use serde_json::json;
use strongroom_domain::Network;
use strongroom_eventlog::tree::TILE_WIDTH;
use strongroom_harness::prelude::*;
use strongroom_harness::witnesses::Litewitness;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{TIMEOUT, new_idempotency_key, text};
use strongroom_sandbox::regtest::tool;

/// Returns the first `log` line of the witness policy. The second is the ML-DSA-44 key, which
/// neither program can parse.
fn ed25519_log_key(strongroom: &Deployment) -> String {
    let policy = strongroom.staff.initiator().text("/log/policy");
    policy.lines().find_map(|line| line.strip_prefix("log ")).unwrap().to_owned()
}

#[test]
#[ignore = "needs transparency"]
fn a_withdrawal_is_signed_on_a_cosignature_of_litewitness() {
    const NAME: &str = "regulator.example/litewitness";
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(Network::LITECOIN_REGTEST, 1);
    let log_key = ed25519_log_key(&strongroom);
    let witness =
        strongroom.restart_server(|strongroom| Litewitness::start(strongroom, NAME, &log_key));
    let proposed = strongroom.staff.run_cli(&["governance", "add-witness", &witness.verifier_key]);
    strongroom.staff.approve(&text(&proposed.unwrap(), "id"));

    // The key needs four of the five witnesses, so the signers can't do without litewitness.
    let client = strongroom.staff.initiator();
    let needed = json!({ "threshold": 2, "needed": 4, "spare": 1 });
    client.wait("/users", TIMEOUT, |users| users["cosignatures"][1] == needed);
    strongroom.signers[3].kill();
    // After a restart, the server must learn from a conflict how much the witness has seen.
    let is_cosigned = |checkpoint: &serde_json::Value| {
        checkpoint["cosigned_by"].as_array().is_some_and(|names| names.contains(&json!(NAME)))
    };
    client.wait("/log/checkpoint", TIMEOUT, is_cosigned);
    strongroom.restart_server(|_| ());
    let transfer = strongroom.withdraw(&payment).transaction.id.to_string();
    strongroom.receipt(&transfer, "transfer.confirmed");
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "needs transparency"]
fn tesseras_fsck_verifies_full_and_partial_tiles() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let client = strongroom.staff.initiator();
    // One full tile, a partial one, and one on the level above.
    for _ in 0..TILE_WIDTH {
        client.post("/clients", &json!({ "external_id": new_idempotency_key() })).ok();
    }
    let entries = client.get("/log/head").ok()["position"].as_u64();
    client.wait("/log/checkpoint", TIMEOUT, |checkpoint| checkpoint["size"].as_u64() >= entries);

    let key = strongroom.root.join("log.vkey");
    std::fs::write(&key, ed25519_log_key(&strongroom)).unwrap();
    let token = std::fs::read_to_string(&strongroom.staff.institution.auditor.token_file).unwrap();
    let mut fsck = Command::new(tool("tessera-fsck"));
    fsck.args(["-ui=false", "-storage_url", &strongroom.staff.url, "-bearer_token", token.trim()]);
    let output = fsck.arg("-public_key").arg(key).output().unwrap();
    // It exits with 0 even if the log is corrupt.
    let report = String::from_utf8_lossy(&output.stderr);
    let (_, rest) = report.split_once("Successfully fsck'd log with size ").expect(&report);
    assert!(rest.split(' ').next().unwrap().parse::<u64>().ok() >= entries, "{report}");
    strongroom.stop();
}
