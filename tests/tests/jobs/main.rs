//! One fault injection test for the jobs in `jobs!`. A first run counts the calls that a job makes:
//! to the log, nodes, signers, webhook receivers and other sources. In each further run, one of the
//! calls fails: its request or response is lost, it hangs, or the server is killed. In the end
//! everything must have happened exactly once, and the log must not grow on an idle day.
//!
//! To add a job, write a [`Scenario`] and add one line to [`jobs`].
//!
//! `make test` runs each job once, without faults. `make test-all` tries all six faults on each
//! call, or one in a slow scenario. `make test-exhaustive` does so only if a job makes at most
//! [`FEW_CALLS`] calls. Otherwise it spreads [`MAX_RUNS`] faults over the calls, cycling through
//! the kinds.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "clippy takes helpers of an integration test for product code"
)]

mod cluster;
mod faults;
mod gas_station;
mod http;
mod keys;
mod liquidity;
mod lookups;
mod max_fees;
mod nodes;
mod offline_sessions;
mod outages;
mod records;
mod reorgs;
mod reserves;
mod rollups;
mod signers;
mod spending_limits;
mod transfers;
mod utxo_bumps;

use faults::{FAULTS, Fault, Faults, FaultyLog};
use std::fmt::Debug;
use std::sync::{Arc, LazyLock, mpsc};
use std::time::{Duration, SystemTime};
use strongroom_commands::Bus;
use strongroom_commands::worker::{Worker, WorkerHandle};
use strongroom_domain::Timestamp;
use strongroom_store::ReadLog as _;
use strongroom_testkit::repetitions;
use tokio::time::Instant;

macro_rules! jobs {
    ($($test:ident: $scenario:ty,)*) => {
        $(
            #[test]
            fn $test() {
                simulate(complete::<$scenario>(None));
            }
        )*

        mod under_faults {
            use super::{gas_station, keys, records, reserves, survives_every_fault, transfers};

            $(
                #[test]
                #[ignore = "exhaustive"]
                fn $test() {
                    survives_every_fault::<$scenario>();
                }
            )*
        }
    };
}

jobs! {
    proposals_expire_once: records::Expiry,
    prices_are_recorded_once: records::PriceReading,
    discrepancies_are_recorded_and_announced_once: records::Discrepancies,
    webhooks_arrive_in_order: records::WebhookEvents,
    checkpoints_are_cosigned_and_lost_signers_return: keys::CosignedCheckpoints,
    keys_are_made_and_proven_once: keys::Ceremony,
    shares_are_changed_once: keys::Refresh,
    deposits_are_credited_once: transfers::Deposit,
    deposits_in_a_block_that_a_node_lacks_are_credited_once: transfers::SkippedBlock,
    transfers_are_signed_submitted_and_confirmed_once: transfers::Payment,
    transfers_that_an_hsm_has_signed_are_confirmed_once: transfers::SignedPayment,
    transfers_that_a_reorg_undid_are_confirmed_again: transfers::UndonePayment,
    transfers_that_were_signed_twice_are_found_by_what_they_spend: transfers::SignedTwice,
    nonces_that_others_have_used_raise_an_alert: transfers::LostNonce,
    rotated_wallets_are_emptied_once: transfers::RotationTransfer,
    tokens_get_gas_and_are_swept_once: gas_station::Sweep,
    wallets_sign_for_their_reserves_once: reserves::ProofOfReserves,
}

/// The work that a job has to do, and how a test checks that it is done.
trait Scenario: Sized {
    /// Whether the scenario is so slow that it gets fewer runs.
    const IS_SLOW: bool = false;
    /// Prepares the log. Calls don't fail yet.
    fn prepare(log: &FaultyLog) -> impl Future<Output = Self>;
    /// Starts the job, and is called again after each crash.
    fn start(&self, bus: &Bus, worker: &mut Worker);
    fn is_complete(&self, bus: &Bus) -> bool;
    /// Asserts that everything has happened exactly once.
    fn check(&self, log: &FaultyLog) -> impl Future<Output = ()>;
}

/// With at most this many calls, every call gets every fault.
const FEW_CALLS: usize = 10;
/// The number of faults that `make test-exhaustive` tries if there are more calls.
const MAX_RUNS: usize = 30;
/// Like [`MAX_RUNS`], for a slow scenario.
const MAX_SLOW_RUNS: usize = 12;

/// The step by which time advances. An exchange with a signer takes several steps, and must finish
/// before any timeout.
const STEP: Duration = Duration::from_millis(200);

/// The start of simulated time. It is the real time, because the server's IDs begin with a real
/// timestamp.
static START: LazyLock<SystemTime> = LazyLock::new(SystemTime::now);
static STARTED: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);

/// Returns the time on Tokio's clock, which the tests advance.
fn clock() -> Timestamp {
    let elapsed = Instant::now().into_std().saturating_duration_since(*STARTED);
    (*START + elapsed).into()
}

/// Stops Tokio's clock. From now on only [`advance`] moves it, as long as the returned sender
/// exists.
fn stop_clock() -> mpsc::Sender<()> {
    tokio::time::pause();
    let (sender, ended) = mpsc::channel();
    // While this runs, Tokio doesn't auto-advance its clock, as it would whenever it waits for a
    // socket.
    tokio::task::spawn_blocking(move || ended.recv());
    sender
}

/// Advances Tokio's clock, several hundred times as fast as real time.
///
/// Time stands still while any task computes. Nodes and signers run on the test's own thread. The
/// server's blocking work finishes before the pause here, because the two share one thread.
async fn advance(duration: Duration) {
    let pause = || std::thread::sleep(Duration::from_micros(200));
    tokio::task::spawn_blocking(pause).await.unwrap();
    tokio::time::advance(duration).await;
}

/// Advances time until `holds` returns true.
async fn until(run: &impl Debug, worker: &WorkerHandle, holds: impl Fn() -> bool) {
    let started = Instant::now();
    while !holds() {
        let is_late = started.elapsed() > Duration::from_hours(2);
        assert!(!is_late, "{run:?}: {:?}", worker.all_waiting());
        advance(STEP).await;
    }
}

/// Advances time until the jobs have made no call for five seconds. Some never stop calling, so
/// this is capped at 40 s.
async fn settle(faults: &Faults) {
    let mut calls = faults.calls();
    let mut quiet_steps = 0;
    for _ in 0..200 {
        advance(STEP).await;
        quiet_steps = if faults.calls() == calls { quiet_steps + 1 } else { 0 };
        calls = faults.calls();
        if quiet_steps == 25 {
            break;
        }
    }
}

/// Returns a directory for files that are synced on every write, in memory if the system supports
/// that.
fn directory() -> tempfile::TempDir {
    let memory = std::path::PathBuf::from("/dev/shm");
    let parent = if memory.is_dir() { memory } else { std::env::temp_dir() };
    tempfile::tempdir_in(parent).unwrap()
}

fn survives_every_fault<S: Scenario>() {
    let calls = simulate(complete::<S>(None));
    assert!(calls > 3, "{calls} calls");
    let has_every_fault = !S::IS_SLOW && (repetitions::is_exhaustive() || calls <= FEW_CALLS);
    let runs = if S::IS_SLOW { MAX_SLOW_RUNS } else { MAX_RUNS };
    let step = if repetitions::is_exhaustive() { 1 } else { calls.div_ceil(runs) };
    for (run, call) in (0..calls).step_by(step).enumerate() {
        for (number, fault) in FAULTS.into_iter().enumerate() {
            if has_every_fault || number == run % FAULTS.len() {
                simulate(complete::<S>(Some((call, fault))));
            }
        }
    }
}

/// Runs `run` on a clock that only [`advance`] moves. All tasks that it spawns end with it.
fn simulate<T>(run: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    // One thread for `stop_clock`, and one for all other work that blocks.
    let runtime = runtime.enable_all().max_blocking_threads(2).build().unwrap();
    // Boxed, so that the scheduler isn't compiled again for each scenario.
    runtime.block_on(futures::FutureExt::boxed_local(async {
        let _clock = stop_clock();
        run.await
    }))
}

/// Runs the job until it has done everything, while one call fails. Returns the number of calls.
async fn complete<S: Scenario>(fault: Option<(usize, Fault)>) -> usize {
    let faults = Arc::new(Faults::default());
    let mut log = FaultyLog::new(&faults);
    let scenario = S::prepare(&log).await;
    let mut calls = None;
    loop {
        log = log.reopen();
        faults.inject(None);
        let bus = Bus::open(Arc::new(log.clone()), clock).await.unwrap();
        // A fault happens only once, even if the server restarts.
        let can_fail = fault.is_some() && calls.is_none();
        faults.inject(fault.filter(|_| can_fail));
        let mut worker = Worker::new(&bus);
        scenario.start(&bus, &mut worker);
        let handle = worker.handle();
        let is_running = || !faults.has_crashed() && handle.fatal_error().is_none();
        until(&fault, &handle, || scenario.is_complete(&bus) || !is_running()).await;
        calls.get_or_insert(faults.calls());
        if scenario.is_complete(&bus) {
            // The last step may still be running, and its calls can fail, too. One that hangs ends
            // with its step.
            for pause in [Duration::from_mins(10), STEP] {
                settle(&faults).await;
                advance(pause).await;
            }
        }
        let has_failed = || can_fail && (!scenario.is_complete(&bus) || !is_running());
        let head = log.head();
        if !has_failed() {
            faults.inject(None);
            for _ in 0..4 {
                advance(Duration::from_hours(6)).await;
                // Work that starts now finishes before the next six hours begin.
                for _ in 0..10 {
                    advance(STEP).await;
                }
            }
        }
        if has_failed() {
            // The server was killed, or exited because its log had stopped, so it restarts.
            faults.restart();
            continue;
        }
        let appended = log.types_after(head.position).await;
        assert!(appended.is_empty(), "{fault:?}: an idle server has appended {appended:?}");
        assert_eq!(handle.fatal_error(), None);
        scenario.check(&log).await;
        return calls.unwrap_or_default();
    }
}

/// One run is enough, because `tokens_get_gas_and_are_swept_once` makes the same calls.
#[test]
fn tokens_that_an_issuer_has_frozen_hold_up_no_others() {
    simulate(complete::<gas_station::Frozen>(None));
}

#[test]
fn a_signed_sweep_gets_more_gas_when_fees_rise_tenfold() {
    simulate(complete::<gas_station::FeeSpike>(None));
}

/// A hung database must not hang the worker, which waits like this after each step that timed out.
#[tokio::test]
async fn waiting_for_durable_entries_reads_none() {
    let log = FaultyLog::new(&Arc::default());
    let bus = records::initialize(&log).await;
    let before = log.faults.calls();
    bus.durable().await;
    assert_eq!(log.faults.calls(), before);
}

#[tokio::test(start_paused = true)]
async fn an_idle_server_ends_when_its_log_has_stopped() {
    let log = FaultyLog::new(&Arc::default());
    let bus = Bus::open(Arc::new(log.clone()), clock).await.unwrap();
    let server = Worker::new(&bus);
    let _other_server = log.reopen();
    let handle = server.handle();
    let ended = tokio::time::timeout(Duration::from_mins(5), handle.failed()).await;
    assert_eq!(ended.unwrap(), "no response");
}
