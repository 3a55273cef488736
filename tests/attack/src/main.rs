//! The `attack` binary plays an attacker who controls the server or any other party, against real
//! signers, observers, auto-approvers and a mirror. It searches for a way to be paid without approval, or to stop
//! withdrawals for good. See tests/attack/README.md.
//!
//! It runs *episodes*: random sequences of honest and hostile steps, each derived from one seed. A
//! test oracle, the *judge*, checks what was signed against what was really approved.
//!
//! - [`episode`]: what the attacker does, and how an attack is shrunk
//! - [`judge`]: what counts as theft
//! - [`parties`], [`losses`] and [`plunder`]: what each party can take, compared with its exposure
//! - [`screen`] and [`reading`]: what approvers see and understand of a message
//! - [`injection`] and [`disguise`]: how the attacker tries to mislead them
//! - [`recovery`]: what must work after the attacker has left
//! - [`settle`] and [`exact`]: what every account must have by then
//! - [`coverage`]: what a run never reached
//! - [`stage`]: the institutions

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a panic ends the episode, and is reported with its seed"
)]
#![allow(clippy::wildcard_enum_match_arm, reason = "the attacker needn't know every variant")]
#![allow(clippy::print_stdout, reason = "the report is the program's output")]

mod auto_approvers;
mod balances;
mod blocks;
mod bookkeeping;
mod books;
mod calls;
mod chain;
mod cold;
mod containment;
mod contracts;
mod coverage;
mod disguise;
mod drain;
mod emergencies;
mod episode;
mod exact;
mod executions;
mod false_deposits;
mod fees;
mod forks;
mod gate;
mod host;
mod house;
mod injection;
mod insider;
mod internal;
mod judge;
mod lightning;
mod liquidity;
mod log;
mod losses;
mod mainnet;
mod mirror;
mod mutation;
mod node;
mod observers;
mod parties;
mod plunder;
mod pools;
mod reading;
mod recovery;
mod reorgs;
mod replays;
mod rollbacks;
mod safe;
mod scans;
mod screen;
mod segregation;
mod service_fees;
mod settle;
mod siblings;
mod signer_requests;
mod simulation;
mod solvency;
mod stage;
mod statements;
mod tally;
mod transfers;
mod treasury;
mod world;

use clap::Parser;
use std::{
    collections::BTreeSet,
    process::ExitCode,
    sync::{
        Mutex, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use episode::{Episode, PANIC};
use judge::Violation;
use simulation::Attacker;
use strongroom_domain::Network;
use tally::Stats;
use tokio::runtime::{self, Runtime};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Generates attacks by a compromised server, until one steals funds or time runs out.
#[derive(Parser)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
struct AttackOptions {
    /// Stop after this many hostile actions
    #[arg(long)]
    actions: Option<u64>,
    /// Stop after this many hostile actions that reached a signer, an observer or the mirror
    #[arg(long, conflicts_with = "actions")]
    delivered: Option<u64>,
    /// Stop after this many seeds, including those that --network and --only skip
    #[arg(long)]
    episodes: Option<u64>,
    /// Stop after this many minutes [default: 1, unless another limit is given]
    #[arg(long)]
    minutes: Option<u64>,
    /// Play only this episode and print its steps. If it is a theft, shrink it first
    #[arg(long)]
    seed: Option<u64>,
    /// The seed of the first episode, incremented for each later one [default: random]
    #[arg(long)]
    first_seed: Option<u64>,
    /// Play only episodes on this network: bitcoin-regtest, ethereum-dev for those with calls, or
    /// bitcoin or ethereum for those with every party and the exposure
    #[arg(long)]
    network: Option<Network>,
    /// Play only the steps whose names contain this text, such as `disguise`
    #[arg(long)]
    only: Option<String>,
    /// With real funds, play only the first episode of each party alone, and the first with the server
    #[arg(long, requires = "episodes")]
    each_party: bool,
    /// Print each finding's seed and go on, instead of stopping at the first
    #[arg(long)]
    keep_going: bool,
    /// Don't shrink a finding: print only its seed, or with --seed all of its steps
    #[arg(long)]
    no_shrink: bool,
    /// Instead of random episodes, take as much as the signers' spending limits allow
    #[arg(long, exclusive = true)]
    drain: bool,
    /// Instead of random episodes, take as much as each row of the exposure allows. Combines with --network
    #[arg(long, conflicts_with = "seed")]
    plunder: bool,
    /// The number of episodes to run in parallel [default: one per CPU]
    #[arg(long)]
    threads: Option<usize>,
}

impl AttackOptions {
    fn episode(&self, seed: u64) -> Episode {
        Episode::from_seed(seed).only(self.only.as_deref().unwrap_or_default())
    }
}

/// Runs `work` in a new thread, in which `seeded.c` derives all randomness from `seed`. Returns
/// `None` if it panics.
fn seeded<T: Send + 'static>(seed: u64, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    // A thread's name has at most 15 bytes. A long log is dropped recursively, which needs a large
    // stack.
    let builder =
        thread::Builder::new().name(format!("#{:x}", seed % (1 << 56))).stack_size(32 << 20);
    builder.spawn(work).unwrap().join().ok()
}

/// Returns the runtime on which episodes block for observers and the mirror.
fn runtime() -> &'static Runtime {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    let build = || runtime::Builder::new_multi_thread().worker_threads(1).enable_time().build();
    RUNTIME.get_or_init(|| build().unwrap())
}

/// Names a finding. `scripts/old-faults` parses this, and must not mistake a panic for a theft.
fn headline(violation: &Violation) -> String {
    let (promise, figures) = violation;
    if *promise == PANIC { "PANIC".to_owned() } else { format!("THEFT {promise}: {figures}") }
}

/// Prints an episode's steps, or only the essential ones if it is a theft.
fn replay(options: &AttackOptions, seed: u64) -> ExitCode {
    let mut episode = options.episode(seed);
    if !options.no_shrink
        && let Some((promise, _)) = episode.play(false).violation
    {
        episode = episode.shrink(promise);
    }
    let result = episode.play(true);
    println!("{}", result.trace.join("\n"));
    let Some(violation) = result.violation else {
        println!("Seed {seed} steals nothing.");
        return ExitCode::SUCCESS;
    };
    let only = options.only.as_ref().filter(|text| !text.is_empty());
    let only = only.map_or_default(|text| format!(" --only \"{text}\""));
    println!("{}\nSee it again: make attack ARGS='--seed {seed}{only}'", headline(&violation));
    ExitCode::FAILURE
}

fn main() -> ExitCode {
    let options = AttackOptions::parse();
    // Created here, so that it draws on no episode's randomness.
    runtime();
    if options.drain {
        return drain::run();
    }
    if options.plunder {
        return plunder::run(options.network);
    }
    options.seed.map_or_else(|| campaign(&options), |seed| replay(&options, seed))
}

/// Plays random episodes until a limit is reached or one has a finding.
fn campaign(options: &AttackOptions) -> ExitCode {
    let seconds = options.minutes.map(|minutes| minutes * 60);
    let other_limit = options.actions.or(options.delivered).or(options.episodes);
    let duration = Duration::from_secs(seconds.unwrap_or(other_limit.map_or(60, |_| u64::MAX)));
    let first_seed = options.first_seed.unwrap_or_else(|| rand::random::<u64>() >> 16);
    println!("The first seed is {first_seed}.");

    let began = Instant::now();
    let next_seed = AtomicU64::new(first_seed);
    let end_seed = first_seed.saturating_add(options.episodes.unwrap_or(u64::MAX));
    let advance = |seed: u64| (seed < end_seed).then(|| seed + 1);
    let stats = Mutex::new(Stats::default());
    let finding = OnceLock::new();
    let parties = Mutex::new(BTreeSet::new());
    let is_first_of_party = |episode: &Episode| {
        let Attacker { compromised, has_server, .. } = episode.attacker;
        episode.network().may_have_real_funds()
            && parties.lock().unwrap().insert((compromised, has_server))
    };
    let work = || {
        let has_enough = || {
            let stats = stats.lock().unwrap();
            options.actions.is_some_and(|actions| stats.actions() >= actions)
                || options.delivered.is_some_and(|delivered| stats.delivered() >= delivered)
        };
        let goes_on = || options.keep_going || finding.get().is_none();
        while began.elapsed() < duration
            && !has_enough()
            && goes_on()
            && let Ok(seed) = next_seed.try_update(Ordering::Relaxed, Ordering::Relaxed, advance)
        {
            let episode = options.episode(seed);
            if episode.is_empty()
                || options.network.is_some_and(|network| network != episode.network())
                || options.each_party && !is_first_of_party(&episode)
            {
                continue;
            }
            let result = episode.play(false);
            stats.lock().unwrap().add(&result.stats);
            if let Some(violation) = result.violation {
                if options.keep_going {
                    println!("Seed {seed}: {}", headline(&violation));
                }
                finding.get_or_init(|| (seed, violation));
            }
        }
    };
    let threads = options.threads.unwrap_or_else(|| thread::available_parallelism().unwrap().get());
    thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    println!("{}", stats.lock().unwrap().report(began.elapsed()));
    println!("To continue, pass --first-seed {}.", next_seed.into_inner());
    let Some((seed, violation)) = finding.get() else {
        println!("Nothing was stolen.");
        return ExitCode::SUCCESS;
    };
    println!("Seed {seed}, after {} s:\n{}", began.elapsed().as_secs(), headline(violation));
    if !options.no_shrink {
        // The finding stands even if its replay passes.
        let _ = replay(options, *seed);
    }
    ExitCode::FAILURE
}
