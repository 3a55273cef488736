//! Tests an emergency halt with real processes, through the CLI.
//!
//! A *halt* is a security officer's signed instruction to use no key until a quorum lifts it. The
//! CLI sends it straight to each signer's halt port, so it works without the server.

use std::{fs, path::Path};

use serde_json::{Value, json};
use strongroom_api_types::TransferState;
use strongroom_cli::genesis::DraftFile;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::{
    deployment::{Deployment, Networks, run},
    journey::{TIMEOUT, text},
    timeouts::wait_until,
};

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// Runs `strongroom halt`. Returns its output, which is the error if it fails.
fn halt(strongroom: &Deployment, config: &Path, arguments: &[&str]) -> Result<String, String> {
    let mut command = strongroom.staff.binaries.cli();
    let output = command.arg("halt").args(arguments).arg("--config").arg(config).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(printed) } else { Err(printed) }
}

/// Imports the deployment file, as an officer who joins later does, and then updates each signer
/// with its real halt port.
fn set_up(strongroom: &Deployment, config: &Path) {
    let users = strongroom.root.join("users");
    let draft: DraftFile =
        serde_json::from_slice(&fs::read(users.join("draft.json")).unwrap()).unwrap();
    let mut trust = strongroom.staff.binaries.cli();
    trust.arg("trust").arg(users.join("deployment.json")).arg("--config").arg(config);
    run(trust.args(["--fingerprint", &draft.deployment_fingerprint().to_string()]));
    for signer in &strongroom.signers {
        let path = signer.enrollment_file();
        let mut enrollment: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        enrollment["halt_address"] = json!(format!("127.0.0.1:{}", signer.halt_port));
        fs::write(&path, enrollment.to_string()).unwrap();
        halt(strongroom, config, &["add", path.to_str().unwrap()]).unwrap();
    }
}

/// Waits until the console shows every signer as halted, and checks that other pages say so too.
fn assert_shown_as_halted(strongroom: &Deployment) {
    let officer = strongroom.staff.security_officer();
    wait_until("halted signers in the console", || {
        officer.page("/security").matches(">Halted<").count() >= strongroom.signers.len()
    });
    assert!(officer.page("/withdrawals").contains("the server lies"));
    wait_until("halted signers among the components", || {
        officer.page("/security/components").matches(">Halted<").count() == strongroom.signers.len()
    });
}

#[test]
fn a_halt_without_the_server_stops_an_approved_withdrawal_until_a_quorum_lifts_it() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(NETWORK, 2).with_amount(1_000_000);
    let officer = strongroom.staff.security_officer();
    let institution = &strongroom.staff.institution;
    let [config, approvers_config] = [&institution.officer, &institution.approvers[0]]
        .map(|user| user.config(&strongroom.staff.url));
    for config in [&config, &approvers_config] {
        set_up(&strongroom, config);
    }
    let drill = halt(&strongroom, &config, &["drill"]).unwrap();
    assert_eq!(drill.matches(": ready").count(), strongroom.signers.len(), "{drill}");
    let refused = halt(&strongroom, &approvers_config, &["--reason", "a prank"]).unwrap_err();
    assert!(refused.contains("doesn't list your key") && refused.contains("NOT"), "{refused}");
    assert_eq!(officer.get("/halts").ok(), json!([]));

    // Without signers the withdrawal is approved, but not signed.
    strongroom.signal_signers("STOP");
    let transfer = strongroom.staff.start_withdrawal(&payment);
    strongroom.staff.await_state(&transfer, &[TransferState::Signing]);
    strongroom.server.kill();
    strongroom.signal_signers("CONT");
    let halted = halt(&strongroom, &config, &["--reason", "the server lies"]).unwrap();
    assert_eq!(halted.matches(": halted").count(), strongroom.signers.len(), "{halted}");
    assert!(halted.contains("server: has not recorded the halt"), "{halted}");
    let freeze = ["freeze", "create", "--everything", "--reason", "the server lies"];
    let unfrozen = strongroom.staff.run_cli(&freeze).unwrap_err();
    assert!(unfrozen.contains("run `strongroom halt`"), "{unfrozen}");
    for signer in &mut strongroom.signers {
        signer.kill();
        signer.start();
    }

    // The server learns of the halt only from the signers.
    strongroom.server.start();
    let alert = strongroom.staff.await_alert("signers_halted");
    assert!(json!(alert).to_string().contains("the server lies"), "{alert:?}");
    let id = text(&officer.get("/halts").ok()[0], "halt");
    assert!(halted.contains(&id), "{halted}");
    assert_shown_as_halted(&strongroom);
    let request = strongroom.staff.request(&payment);
    assert_eq!(strongroom.staff.initiator().post("/transactions", &request).refused(), "frozen");
    let lifts = strongroom
        .staff
        .binaries
        .cli()
        .args(["halt", "lift", &id, "--json", "--config"])
        .arg(&config)
        .output()
        .unwrap();
    assert!(lifts.status.success(), "{lifts:?}");
    let [lift]: [Value; 1] = serde_json::from_slice(&lifts.stdout).expect("one proposal");
    let details = strongroom.staff.await_reason(&transfer, "emergency_halt_in_force");
    assert_eq!(details.transaction.state, TransferState::Signing);

    strongroom.staff.approve(&text(&lift, "id"));
    strongroom.settle(NETWORK, &transfer);
    officer.wait("/alerts", TIMEOUT, |alerts| !alerts.to_string().contains("signers_halted"));
    strongroom.audit_and_stop();
}
