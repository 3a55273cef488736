//! The soak test: makes withdrawals while injecting seeded faults into signers, HSMs and the
//! server, or into the chains and their nodes. Prints how many withdrawals were delayed, and exits
//! with 1 if one was lost or another check failed. It asserts no speed.

#![allow(clippy::print_stdout, reason = "printing figures is what this program is for")]
#![allow(clippy::expect_used, reason = "a measurement: it stops at the first error")]

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use strongroom_domain::Network;
use strongroom_harness::soak::storm::FailureSettings;
use strongroom_harness::soak::{MainnetSoak, Soak};

/// Makes withdrawals while signers, HSMs and the server fail, and checks that none is lost.
#[derive(Parser)]
struct Arguments {
    /// Random seed. The same seed gives the same failures.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How long to inject failures, in minutes.
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    /// Failure-free time at the start, in seconds. The report uses it as the baseline for delays.
    #[arg(long, default_value_t = 60)]
    calm_s: u64,
    /// Time between two withdrawals of the same wallet, in milliseconds. There are three wallets.
    #[arg(long, default_value_t = 1000)]
    pace_ms: u64,
    /// Longest time between the starts of two failures, in seconds.
    #[arg(long, default_value_t = 6)]
    gap_s: u64,
    /// Longest duration of a failure, in seconds.
    #[arg(long, default_value_t = 10)]
    lasts_s: u64,
    /// Instead of failing processes, gives these networks mainnet conditions: fee swings, evictions,
    /// reorgs and unreliable nodes. For example, `bitcoin-regtest,ethereum-dev`.
    #[arg(long, value_delimiter = ',', conflicts_with_all = ["minutes", "calm_s", "pace_ms", "gap_s", "lasts_s"])]
    mainnet_conditions: Vec<Network>,
    /// The number of withdrawals of each asset, and of deposits of each token.
    #[arg(long, default_value_t = 112, requires = "mainnet_conditions")]
    count: usize,
    /// Directory for all files, which is kept after the run. Defaults to a temporary directory.
    #[arg(long)]
    root: Option<PathBuf>,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let temporary = tempfile::tempdir().expect("a directory");
    let root = arguments.root.as_deref().unwrap_or(temporary.path());
    let soak = Soak {
        seed: arguments.seed,
        calm: Duration::from_secs(arguments.calm_s),
        failures: FailureSettings {
            gap: (Duration::from_millis(500), Duration::from_secs(arguments.gap_s)),
            lasts: (Duration::from_millis(500), Duration::from_secs(arguments.lasts_s)),
            length: Duration::from_mins(arguments.minutes),
        },
        pace: Duration::from_millis(arguments.pace_ms),
        block: Duration::from_secs(1),
    };
    let Arguments { seed, mainnet_conditions: networks, count, .. } = arguments;
    let report = if networks.is_empty() {
        soak.run(root)
    } else {
        MainnetSoak { seed, networks, count, history: 3_000 }.run(root)
    };
    println!("\n{report}");
    ExitCode::from(u8::from(!report.failed_checks.is_empty()))
}
