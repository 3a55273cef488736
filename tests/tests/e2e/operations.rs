//! What happens to a deployment over the years: restarts on a long log, a signer that is restored
//! from an old image, and a full disk.

use std::{fs, io::Write as _, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

use serde_json::json;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_harness::reasons::has_code;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::TIMEOUT;
use strongroom_sandbox::timeouts::wait_for;
use strongroom_store_testkit::postgres::Cluster;

const NETWORK: Network = Network::LITECOIN_REGTEST;

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-aT").args([from, to]).status().unwrap().success());
}

fn await_no_alert(strongroom: &Deployment, code: &str) {
    strongroom.staff.initiator().wait("/alerts", TIMEOUT, |alerts| !has_code(alerts, code));
}

/// `prepare` saves a snapshot of the state, so that a restart needn't replay the whole log.
#[test]
fn after_prepare_a_killed_server_and_signer_replay_only_the_later_entries() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(NETWORK, 1);
    let prepared = [strongroom.server.prepare(), strongroom.signers[0].prepare()];
    let transfer = strongroom.staff.start_withdrawal(&payment);
    strongroom.server.kill();
    strongroom.signers[0].kill();
    strongroom.signers[0].start();
    strongroom.server.start();
    let head = strongroom.staff.initiator().get("/log/head").ok()["position"].as_u64().unwrap();
    let replayed = [strongroom.server.last_logged("replayed"), strongroom.signers[0].replayed()];
    for (prepared, replayed) in prepared.iter().zip(replayed) {
        let saved = prepared["head"]["position"].as_u64().unwrap();
        assert!(saved > 10 && saved + replayed <= head, "{prepared}, {replayed} of {head}");
    }
    // With one witness less, the restarted signer must cosign and sign.
    strongroom.signers[1].kill();
    strongroom.settle(NETWORK, &transfer);
    strongroom.audit_and_stop();
}

/// The server notices the restore because the signer's log is shorter than a checkpoint that it has
/// already cosigned. The signer is used again only after a quarantine and a quorum's release.
#[test]
fn a_signer_from_an_old_image_is_not_used_until_a_quorum_has_decided() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let (data, id) = (strongroom.signers[0].data.clone(), strongroom.signers[0].id.clone());
    let payment = strongroom.prepare_withdrawal(NETWORK, 2).divided_by(10);
    let image = strongroom.root.join("image");
    strongroom.signers[0].stop();
    copy(&data, &image);
    strongroom.signers[0].start();
    strongroom.allowlisted_address(NETWORK);
    let has_cosigned = |strongroom: &Deployment| {
        let checkpoint = strongroom.staff.initiator().get("/log/checkpoint").ok();
        let is_current = checkpoint["size"] == checkpoint["entries"];
        (is_current && checkpoint["cosigned_by"].to_string().contains(&id)).then_some(())
    };
    wait_for("the signer's cosignature", || has_cosigned(&strongroom));

    // The server is down meanwhile, so it must remember what the signer has cosigned.
    strongroom.server.stop();
    strongroom.signers[0].stop();
    fs::remove_dir_all(&data).unwrap();
    copy(&image, &data);
    strongroom.signers[0].start();
    strongroom.server.start();
    strongroom.staff.await_alert("signer_restored");
    assert!(!strongroom.withdraw_and_list_signers(&payment).contains(&id));
    let entries = |directory: &Path| fs::read(directory.join("log.jsonl")).unwrap();
    assert!(entries(&data) == entries(&image), "it must not catch up unnoticed");

    let reason = json!({ "reason": "restored from an image" });
    strongroom.staff.security_officer().post(&format!("/signers/{id}/quarantine"), &reason).ok();
    wait_for("the signer to catch up", || has_cosigned(&strongroom));
    assert!(has_code(&strongroom.staff.initiator().get("/alerts").ok(), "signer_restored"));
    let release = json!({ "subject": { "release_signer": { "signer": id } } });
    strongroom.staff.post_and_approve("/approvals", &release);
    strongroom.signers[1].kill();
    assert!(strongroom.withdraw_and_list_signers(&payment).contains(&id));
    await_no_alert(&strongroom, "signer_restored");
    strongroom.audit_and_stop();
}

/// Restarts the server with its data directory on a small file system. Returns the path at which
/// this process reaches it.
fn move_to_small_disk(strongroom: &mut Deployment) -> std::path::PathBuf {
    strongroom.server.stop();
    let data = strongroom.server.data.display().to_string();
    let server = strongroom.staff.binaries.server().get_program().display().to_string();
    let script = strongroom.root.join("strongroom-server");
    let text = format!(
        "#!/bin/sh\nexec unshare --map-root-user --mount sh -ec '\n\
         cp -a {data} {data}.old; mount -t tmpfs -o size=64m,mode=700 tmpfs {data}; cp -aT {data}.old {data}\n\
         exec {server} \"$@\"' sh \"$@\"\n"
    );
    // A script that this process had open for writing could fail with ETXTBSY.
    fs::write(script.with_extension("sh"), text).unwrap();
    copy(&script.with_extension("sh"), &script);
    fs::set_permissions(&script, fs::Permissions::from_mode(0o700)).unwrap();
    strongroom.server.program = Some(script);
    strongroom.server.start();
    format!("/proc/{}/root{data}", strongroom.server.pid()).into()
}

#[test]
fn a_full_disk_under_the_projections_stops_neither_freezes_nor_approved_withdrawals() {
    let database = Cluster::start();
    let location = database.database();
    let networks = Networks::without_bitcoin();
    let mut strongroom = Deployment::temporary_with_new_genesis(networks, Some(&location));
    let payment = strongroom.prepare_withdrawal(NETWORK, 1);
    let ballast = move_to_small_disk(&mut strongroom).join("ballast");
    strongroom.signal_signers("STOP");
    let transfer = strongroom.staff.start_withdrawal(&payment);

    let (client, mut file) = (strongroom.staff.initiator(), fs::File::create(&ballast).unwrap());
    // SQLite may still have room in its write-ahead log.
    wait_for("an alert", || {
        while file.write_all(&[0; 4096]).is_ok() {}
        client.post("/accounts", &json!({ "asset": NETWORK.native_asset().to_string() }));
        has_code(&client.get("/alerts").ok(), "projections_unwritable").then_some(())
    });
    assert_eq!(client.get("/transactions").status, 503);
    assert_eq!(client.post("/transactions", &strongroom.staff.request(&payment)).status, 503);
    assert!(client.page("/readyz").contains("no reads or new orders"));
    strongroom.signal_signers("CONT");
    wait_for("the withdrawal", || {
        let mempool = strongroom.networks.utxo(NETWORK).must("getrawmempool", json!([]));
        mempool.get(0).map(drop)
    });
    let officer = strongroom.staff.institution.officer.config(&strongroom.staff.url);
    let mut freeze = strongroom.staff.binaries.cli();
    freeze.args(["freeze", "create", "--everything", "--reason", "a drill", "--config"]);
    let frozen = freeze.arg(officer).output().unwrap();
    assert!(frozen.status.success(), "{frozen:?}");

    drop(file);
    fs::remove_file(ballast).unwrap();
    await_no_alert(&strongroom, "projections_unwritable");
    strongroom.settle(NETWORK, &transfer);
    assert_eq!(client.get("/transactions").ok()["data"].as_array().unwrap().len(), 1);
    assert_eq!(
        client.post("/transactions", &strongroom.staff.request(&payment)).refused(),
        "frozen"
    );
    strongroom.stop();
}
