//! A rolling upgrade under load, in the order of docs/operate/upgrade.md.
//!
//! A quorum first *admits* the new signer build (the hash of its binary). Each process then
//! *prepares* a snapshot with the new binary, so that it replays little of the log when it
//! restarts.

use std::path::Path;
use std::time::Instant;

use serde_json::json;
use strongroom_harness::prelude::*;
use strongroom_harness::soak::{ServerPair, Traffic};
use strongroom_sandbox::deployment::{ServerProcess, SignerProcess};
use strongroom_store_testkit::postgres::Cluster;

use super::WRITES_BEFORE_FAULT;
use crate::builds::{admit, another_build, sha256, two_builds, wait_for_alerts};

#[test]
#[ignore = "needs patroni"]
fn a_rolling_upgrade_loses_no_request_and_pays_nothing_twice() {
    let database = Cluster::start();
    let mut pair = ServerPair::start(&database.database(), |_, _| ());
    let (old_signer, new_signer) = two_builds(&pair.strongroom);
    let old_server = pair.strongroom.staff.binaries.server();
    let new_server = another_build(&pair.strongroom, old_server.get_program().as_ref());
    let (old, new) = (sha256(&old_signer), sha256(&new_signer));
    admit(&pair.strongroom, &json!({&old: "release 1", &new: "release 2"}));

    let began = Instant::now();
    for index in 0..pair.strongroom.signers.len() {
        upgrade_signer(&mut pair.strongroom.signers[index], &new_signer, &pair.traffic);
        pair.strongroom.staff.await_signer(&pair.strongroom.signers[index].id);
        pair.traffic.await_payments(&pair.strongroom);
    }
    stop_for_upgrade(&mut pair.standby, &new_server, &pair.traffic);
    pair.standby.launch();
    pair.standby.await_caught_up();
    println!("signers and standby: writes paused for {:.1?}", pair.traffic.longest_gap(began));

    let began = Instant::now();
    stop_for_upgrade(&mut pair.strongroom.server, &new_server, &pair.traffic);
    pair.await_takeover();
    pair.standby.launch();
    pair.traffic.await_payments(&pair.strongroom);
    pair.standby.await_caught_up();
    println!("active server: writes paused for {:.1?}", pair.traffic.longest_gap(began));

    // From here on, a signer that still ran the old build would get no work, and raise an alert.
    admit(&pair.strongroom, &json!({&new: "release 2"}));
    pair.finish_and_verify();
    wait_for_alerts(&pair.strongroom, 0);
    pair.strongroom.stop();
}

/// Prepares and installs another build, and restarts the signer with SIGTERM while requests are in
/// flight.
fn upgrade_signer(signer: &mut SignerProcess, build: &Path, traffic: &Traffic) {
    signer.program = Some(build.to_owned());
    let prepared = signer.prepare();
    traffic.at_full_speed(WRITES_BEFORE_FAULT, || signer.stop());
    signer.start();
    assert!(Some(signer.replayed()) < prepared["replayed"].as_u64(), "{prepared}");
}

/// Prepares and installs another build, and stops the server with SIGTERM while requests are in
/// flight.
fn stop_for_upgrade(server: &mut ServerProcess, build: &Path, traffic: &Traffic) {
    server.program = Some(build.to_owned());
    server.prepare();
    traffic.at_full_speed(WRITES_BEFORE_FAULT, || server.stop());
}
