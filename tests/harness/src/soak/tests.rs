//! Tests of the failure schedule, which need no processes.

use std::time::Duration;

use super::storm::{FailureSettings, Fault, script};

const SETTINGS: FailureSettings = FailureSettings {
    gap: (Duration::from_millis(500), Duration::from_secs(6)),
    lasts: (Duration::from_secs(1), Duration::from_secs(10)),
    length: Duration::from_mins(20),
};

#[test]
fn the_same_seed_gives_the_same_storm() {
    assert_eq!(script(1, SETTINGS), script(1, SETTINGS));
    assert_ne!(script(1, SETTINGS), script(2, SETTINGS));
}

#[test]
fn a_long_storm_has_every_failure_and_hits_nothing_twice() {
    for seed in 0..20 {
        let failures = script(seed, SETTINGS);
        let kinds: std::collections::BTreeSet<_> =
            failures.iter().map(|failure| failure.fault.name()).collect();
        assert_eq!(kinds.len(), 10, "{kinds:?}");
        for (number, failure) in failures.iter().enumerate() {
            assert!(failure.until() <= SETTINGS.length);
            for other in &failures[..number] {
                let apart = other.until() < failure.at;
                let same = |fault: Fault| fault.away().first() == failure.fault.away().first();
                assert!(
                    apart || failure.fault.away().is_empty() || !same(other.fault),
                    "{failure}"
                );
            }
        }
    }
}
