//! Tests an HSM that can't prove where its keys come from. A PKCS#11 shim in front of SoftHSM
//! imitates a Nitrokey NetHSM.
//!
//! A *waiver* names a guarantee that the HSM can't give. Its signer uses a key only if the quorum
//! has approved the waivers that `hsm check` reports.

use std::{path::Path, process::Command};

use serde_json::{Value, json};
use strongroom_harness::prelude::*;
use strongroom_sandbox::{
    deployment::{Binaries, Deployment, Networks},
    journey::{TIMEOUT, amounts, text},
};

use super::pool::{CREATOR, NETWORK, pays_by};

const SINGLE: &str = "pkcs11-secp256k1/1";
const MULTISIG: &str = "multisig-p2wsh/1";
const WAIVERS: [&str; 2] = ["unproven_origin", "multi_purpose"];

/// Restarts the signer with the shim in front of its SoftHSM.
fn imitate_nethsm(strongroom: &mut Deployment) {
    let signer = &mut strongroom.signers[CREATOR];
    signer.stop();
    let source =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../signer/keystore/src/pkcs11/tests/shim.c");
    let hsm = signer.hsm.as_mut().unwrap();
    let shim = hsm.pin_file.with_file_name("shim.so");
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-I/usr/include/p11-kit-1", "-DDEVICE=nethsm"]);
    compiler.arg(format!("-DMODULE=\"{}\"", hsm.module.display())).arg(source).arg("-o").arg(&shim);
    assert!(compiler.status().unwrap().success(), "run scripts/install");
    hsm.module = shim;
    signer.start();
}

/// Runs `hsm check` with nothing but an `[hsm]` table. Returns its exit code and its output.
fn check(strongroom: &Deployment, features: &[&str]) -> (Option<i32>, String) {
    let hsm = strongroom.signers[CREATOR].hsm.as_ref().unwrap();
    let config = hsm.pin_file.with_file_name("hsm.toml");
    std::fs::write(&config, format!("[hsm]\n{}", hsm.settings())).unwrap();
    let mut command = Binaries::built().signer();
    command.args(["hsm", "check", "--config"]).arg(config).args(features);
    let output = command.env("SOFTHSM2_CONF", &hsm.configuration).output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// Requests and approves a key. Returns the approval message, and the key once its ceremony ends.
fn ceremony(strongroom: &Deployment, protocol: &str, waivers: &[&str]) -> (String, Value) {
    let staff = &strongroom.staff;
    let (threshold, first) = if protocol == MULTISIG { (2, CREATOR - 2) } else { (1, CREATOR) };
    let request = json!({
        "protocol": protocol, "threshold": threshold, "participants": staff.signers[first..=CREATOR],
        "waivers": waivers,
    });
    let response = staff.initiator().post("/keys", &request).ok();
    let proposal = text(&response, "proposal");
    let approver = staff.client(&staff.institution.approvers[0]);
    let message = text(&approver.get(&format!("/approvals/{proposal}/message")).ok(), "message");
    staff.approve(&proposal);
    let path = format!("/keys/{}", text(&response, "key"));
    let is_over = |key: &Value| key["state"] == "failed" || key["state"] == "active";
    (message, staff.initiator().wait(&path, TIMEOUT, is_over))
}

#[test]
fn a_key_with_weaker_guarantees_signs_only_if_its_quorum_approved_them() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let (code, report) = check(&strongroom, &[]);
    assert_eq!((code, report.matches(" supported (").count()), (Some(0), 5), "{report}");

    imitate_nethsm(&mut strongroom);
    let (code, report) = check(&strongroom, &[SINGLE]);
    assert_eq!(code, Some(10), "{report}");
    assert!(report.contains("needs waiver unproven_origin, multi_purpose"), "{report}");
    let (code, report) = check(&strongroom, &[]);
    assert_eq!(code, Some(11), "{report}");
    assert!(report.contains("unsupported: CKM_AES_GCM"), "{report}");

    for protocol in [SINGLE, MULTISIG] {
        let (message, key) = ceremony(&strongroom, protocol, &[]);
        assert!(!message.contains("waiver"), "{message}");
        assert_eq!((&key["state"], &key["waivers"]), (&json!("failed"), &Value::Null), "{key}");
        let reason = key["reason"].to_string();
        assert!(reason.contains("signer_hsm_needs_waivers"), "{key}");
        assert!(reason.contains(&WAIVERS.join(", ")), "{key}");
    }
    // A multisig key is active only after each cosigner has signed with it.
    let (message, key) = ceremony(&strongroom, MULTISIG, &WAIVERS);
    assert!(message.contains("BEWARE") && key["state"] == "active", "{message} {key}");

    let (message, key) = ceremony(&strongroom, SINGLE, &WAIVERS);
    assert!(WAIVERS.iter().all(|waiver| message.contains(waiver)), "{message}");
    assert_eq!((&key["state"], &key["waivers"]), (&json!("active"), &json!(WAIVERS)), "{key}");
    let destination = strongroom.allowlisted_address(NETWORK);
    let custody = strongroom.staff.open_account_with_key(text(&key, "key"), NETWORK);
    let (deposit, _, _) = amounts(NETWORK);
    strongroom.deposit(&custody, deposit);
    pays_by(&strongroom, &custody.withdrawal(&destination, deposit / 50), CREATOR);
    strongroom.audit();
}
