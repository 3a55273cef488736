//! Kills each signer, and the server, at different steps of a refresh of an MPC key's shares. All
//! signers must end in the same *epoch* (generation of shares), and be able to sign.
//!
//! A signer holds the secrets of an unfinished change only in memory. If it loses them, the server
//! restarts the change in another epoch. The old shares keep signing until all participants have
//! confirmed the new ones.

use super::{ThresholdKey, start};
use serde_json::json;
use std::time::{Duration, Instant};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::SignerProcess;
use strongroom_sandbox::journey::TIMEOUT;

/// The events after which a process is killed, and how many of them.
const POINTS: [(&str, usize); 4] = [
    ("key.change_approved", 1),
    ("key.round_published", 1),
    ("key.round_published", 6),
    ("key.epoch_confirmed", 1),
];

impl ThresholdKey {
    /// Starts a refresh and waits until the log has `more` events of a kind, or the refresh has
    /// ended.
    fn begin(&self, kind: &str, more: usize) {
        let proposal = self.propose_change(&json!({}));
        let seen = self.events(kind);
        let advanced = self.events("key.epoch_advanced");
        self.staff.approve(&proposal);
        let started = Instant::now();
        while self.events(kind) < seen + more && self.events("key.epoch_advanced") == advanced {
            assert!(started.elapsed() < TIMEOUT, "no {kind}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Waits until the change has ended in an epoch after `before`, in which all three signers hold
    /// a share.
    fn ends_well(&self, signers: &[SignerProcess], before: u64) -> u64 {
        let epoch = self.await_change();
        assert!(epoch > before, "the change came to nothing: {}", self.details());
        for signer in &signers[..3] {
            let shares = self.shares(signer);
            assert!(shares.contains(&epoch), "{}: {shares:?}", signer.id);
        }
        epoch
    }
}

#[test]
#[ignore = "slow"]
fn all_signers_end_in_one_epoch_even_if_one_is_killed() {
    let (mut strongroom, payment, key) = start();
    let mut epoch = 1;
    for (signer, (kind, more)) in (0..3).cycle().zip(POINTS.iter().cycle()).take(6) {
        key.begin(kind, *more);
        strongroom.signers[signer].kill();
        strongroom.signers[signer].start();
        epoch = key.ends_well(&strongroom.signers, epoch);
    }
    strongroom.withdraw(&payment);
    // One signer hangs while the others exchange messages; then one of those is killed.
    strongroom.signers[2].signal("STOP");
    key.begin("key.round_published", 2);
    strongroom.signers[0].kill();
    strongroom.signers[0].start();
    strongroom.signers[2].signal("CONT");
    key.ends_well(&strongroom.signers, epoch);
    assert!(key.events("key.change_retried") > 0, "who lost its part begins again");
    for signer in 0..3 {
        strongroom.signers[signer].kill();
        strongroom.withdraw(&payment);
        strongroom.signers[signer].start();
    }
    strongroom.audit_and_stop();
}

#[test]
#[ignore = "slow"]
fn all_signers_end_in_one_epoch_even_if_the_server_is_killed() {
    let (mut strongroom, payment, key) = start();
    let mut epoch = 1;
    for (kind, more) in POINTS {
        key.begin(kind, more);
        strongroom.server.kill();
        strongroom.server.start();
        epoch = key.ends_well(&strongroom.signers, epoch);
        strongroom.withdraw(&payment);
    }
    strongroom.audit_and_stop();
}
