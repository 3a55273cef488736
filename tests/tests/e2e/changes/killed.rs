//! Kills each signer, and the server, at different steps of a key change. All signers must end in
//! the same epoch, and be able to pay.
//!
//! A signer has the secrets of an unfinished change only in memory. If it loses them, the server
//! begins the change again, in another epoch. The old shares sign until all holders have confirmed
//! the new ones.

use super::House;
use serde_json::json;
use std::time::{Duration, Instant};
use strongroom_sandbox::journey::TIMEOUT;

/// The events after which a process is killed, and how many of them.
const POINTS: [(&str, usize); 4] = [
    ("key.change-approved", 1),
    ("key.round-published", 1),
    ("key.round-published", 3),
    ("key.epoch-confirmed", 1),
];

impl House {
    /// Starts a refresh and waits until the log has `more` events of a kind, or the refresh has
    /// ended.
    fn begin(&self, kind: &str, more: usize) {
        let proposal = self.ask(&json!({}));
        let seen = self.events(kind);
        let advanced = self.events("key.epoch-advanced");
        self.strongroom.desk.approve(&proposal);
        let started = Instant::now();
        while self.events(kind) < seen + more && self.events("key.epoch-advanced") == advanced {
            assert!(started.elapsed() < TIMEOUT, "no {kind}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Waits until the change has ended in an epoch after `before`, of which all three have a share.
    fn ends_well(&self, before: u64) -> u64 {
        let epoch = self.changed();
        assert!(epoch > before, "the change came to nothing: {}", self.key());
        for signer in 0..3 {
            assert!(self.shares(signer).contains(&epoch), "{signer}: {:?}", self.shares(signer));
        }
        epoch
    }
}

#[test]
fn all_signers_end_in_one_epoch_even_if_one_is_killed() {
    let mut house = House::furnished();
    let mut epoch = 1;
    for (signer, (kind, more)) in (0..3).cycle().zip(POINTS.iter().cycle()).take(6) {
        house.begin(kind, *more);
        house.strongroom.signers[signer].kill();
        house.strongroom.signers[signer].start();
        epoch = house.ends_well(epoch);
    }
    house.pay();
    // One signer hangs while the others exchange messages; then one of those is killed.
    house.strongroom.signers[2].signal("STOP");
    house.begin("key.round-published", 2);
    house.strongroom.signers[0].kill();
    house.strongroom.signers[0].start();
    house.strongroom.signers[2].signal("CONT");
    house.ends_well(epoch);
    assert!(house.events("key.change-retried") > 0, "who lost its part begins again");
    for signer in 0..3 {
        house.strongroom.signers[signer].kill();
        house.pay();
        house.strongroom.signers[signer].start();
    }
    crate::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}

#[test]
fn all_signers_end_in_one_epoch_even_if_the_server_is_killed() {
    let mut house = House::furnished();
    let mut epoch = 1;
    for (kind, more) in POINTS {
        house.begin(kind, more);
        house.strongroom.server.kill();
        house.strongroom.server.start();
        epoch = house.ends_well(epoch);
        house.pay();
    }
    crate::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}
