//! A short series of failures from a fixed seed. Whatever fails and recovers, every acknowledged
//! withdrawal must be paid exactly once, without intervention. `target/debug/soak` runs longer
//! series.

use std::time::Duration;

use strongroom_domain::Network;
use strongroom_harness::simulators::{Devnet, Emulator, Tron, Validator};
use strongroom_harness::soak::storm::FailureSettings;
use strongroom_harness::soak::{MainnetSoak, Report, Soak};
use strongroom_sandbox::regtest::LightningNetwork;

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
    assert!(report.failed_checks.is_empty(), "{report}");
    assert!(report.incidents.len() > 6, "{report}");
    for wallet in &report.wallets {
        assert!(wallet.requested > 20, "{report}");
        assert_eq!(wallet.confirmed, wallet.requested, "{report}");
        assert_eq!((wallet.refused, wallet.lost, wallet.wrong), (0, 0, 0), "{report}");
    }
}

/// Makes `count` withdrawals of each asset under mainnet conditions, and asserts that all were
/// paid.
fn soak(seed: u64, networks: &[Network], count: usize) -> Report {
    let root = tempfile::tempdir().unwrap();
    let networks = networks.to_vec();
    let report = MainnetSoak { seed, networks, count, history: 3_000 }.run(root.path());
    println!("{report}");
    assert!(report.failed_checks.is_empty(), "{report}");
    assert!(report.wallets.iter().all(|wallet| wallet.confirmed == count), "{report}");
    report
}

/// litecoind with RBF stands in for Bitcoin Core, which takes too long to build.
#[test]
fn under_mainnet_conditions_only_a_low_max_fee_needs_a_person() {
    let report = soak(1, &[Network::LITECOIN_REGTEST, Network::ETHEREUM_DEV], 12);
    assert!(report.incidents["max fee raised as suggested"] > 0, "{report}");
}

#[test]
#[ignore = "needs bitcoind"]
fn a_thousand_withdrawals_confirm_under_mainnet_conditions() {
    for seed in 1..=3 {
        soak(seed, &[Network::BITCOIN_REGTEST, Network::ETHEREUM_DEV], 112);
    }
}

#[test]
#[ignore = "slow"]
fn withdrawals_confirm_under_mainnet_conditions_on_litecoin_without_rbf() {
    soak(1, &[Network::LITECOIN_REGTEST], 20);
}

#[test]
#[ignore = "slow"]
fn withdrawals_confirm_under_mainnet_conditions_on_solana() {
    soak(1, &[Validator::NETWORK], 20);
}

#[test]
#[ignore = "slow"]
fn withdrawals_confirm_under_mainnet_conditions_on_tron() {
    soak(1, &[Tron::NETWORK], 20);
}

#[test]
#[ignore = "slow"]
fn withdrawals_confirm_under_mainnet_conditions_on_cardano() {
    soak(1, &[Emulator::NETWORK], 20);
}

#[test]
#[ignore = "needs starknet"]
fn withdrawals_confirm_under_mainnet_conditions_on_starknet() {
    soak(1, &[Devnet::NETWORK], 20);
}

#[test]
#[ignore = "needs lightning"]
fn withdrawals_confirm_under_mainnet_conditions_on_lightning() {
    soak(1, &[LightningNetwork::NETWORK], 20);
}
