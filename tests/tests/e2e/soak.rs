//! A short series of failures from a fixed seed. Whatever fails and recovers, every acknowledged
//! withdrawal must be paid exactly once, without intervention. `target/debug/soak` runs longer
//! series.

use std::time::Duration;

use strongroom_sandbox::soak::Soak;
use strongroom_sandbox::soak::storm::FailureSettings;

const SOAK: Soak = Soak {
    seed: 49,
    // The time before the first failure.
    calm: Duration::from_secs(5),
    failures: FailureSettings {
        // The shortest and longest gap between failures, and how long each lasts.
        gap: (Duration::from_millis(300), Duration::from_secs(3)),
        lasts: (Duration::from_millis(500), Duration::from_secs(5)),
        length: Duration::from_secs(40),
    },
    // The time between two withdrawals of a wallet, and between two blocks.
    pace: Duration::from_millis(1500),
    block: Duration::from_millis(500),
};

#[test]
#[ignore = "slow"]
fn a_storm_of_failures_delays_withdrawals_and_loses_none() {
    let root = tempfile::tempdir().unwrap();
    let report = SOAK.run(root.path());
    println!("{report}");
    assert!(report.broken.is_empty(), "{report}");
    assert!(report.failures.len() > 6, "{report}");
    for wallet in &report.wallets {
        assert!(wallet.requested > 20, "{report}");
        assert_eq!(wallet.confirmed, wallet.requested, "{report}");
        assert_eq!((wallet.refused, wallet.lost, wallet.wrong), (0, 0, 0), "{report}");
    }
}
