//! The soak test. It makes withdrawals from three wallets at a fixed rate, first without failures
//! (the *calm*), and then while a seed determines which processes fail (the *storm*). The report
//! lists delayed and lost withdrawals, and the caller decides what is acceptable.
//!
//! [`ServerPair`] puts the same clients and checks around an active server and its standby, and
//! [`MainnetSoak`] around congested chains and unreliable nodes.

#![allow(clippy::float_arithmetic, clippy::print_stdout, reason = "a failed step is a failed test")]

mod chain;
mod checks;
mod fault_injector;
mod mainnet;
mod payer;
mod random;
mod report;
mod server_pair;
mod setup;
pub mod storm;
mod tcp_proxy;
mod traffic;
mod transfer_events;
mod writers;

#[cfg(test)]
mod tests;

pub use mainnet::MainnetSoak;
pub use report::{Report, Slow, Times, WalletReport};
pub use server_pair::ServerPair;
pub use traffic::Traffic;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use self::checks::{Observations, Outage};
use self::fault_injector::FaultInjector;
use self::payer::{Payer, SoakWithdrawal, now};
use self::setup::SoakWallet;
use self::storm::{FailureSettings, PlannedFailure};
use self::tcp_proxy::TcpProxy;
use strongroom_sandbox::deployment::{Deployment, Networks, Staff};
use strongroom_sandbox::journey::TIMEOUT;

use crate::prelude::*;

/// The settings of a soak test.
#[derive(Clone, Copy, Debug)]
pub struct Soak {
    /// The seed that determines the failures.
    pub seed: u64,
    /// Time without failures at the start.
    pub calm: Duration,
    /// How long and how often failures happen.
    pub failures: FailureSettings,
    /// Time between two withdrawals of the same wallet.
    pub pace: Duration,
    /// Time between two blocks.
    pub block: Duration,
}

impl Soak {
    /// Runs the soak test on a new deployment in `root`, which must be empty.
    pub fn run(&self, root: &Path) -> Report {
        let asking = self.calm + self.failures.length;
        let count = usize::try_from(asking.as_millis() / self.pace.as_millis()).expect("a number");
        let (mut strongroom, proxies, wallets) = setup::prepare(root, count);
        let failures = storm::script(self.seed, self.failures);
        println!("   soak      {count} withdrawals on each of {} wallets", wallets.len());
        let (requests, outages, storm) =
            self.storm(&mut strongroom, &proxies, &wallets, &failures, count);
        println!("   soak      the storm is over");
        let log = strongroom.log_file();
        let Deployment { networks, .. } = &strongroom;
        let events = mining(networks, self.block, || checks::wait(&log, &requests, TIMEOUT * 2));
        let observations = Observations { requests, events, outages, storm };
        self.report(&mut strongroom, &wallets, &observations)
    }

    /// Makes the withdrawals while processes fail. Returns the withdrawals, the failures, and the
    /// time when failures began.
    fn storm(
        &self,
        strongroom: &mut Deployment,
        proxies: &[TcpProxy],
        wallets: &[SoakWallet],
        failures: &[PlannedFailure],
        count: usize,
    ) -> (Vec<SoakWithdrawal>, Vec<Outage>, u64) {
        let Deployment { staff, networks, signers, server, .. } = strongroom;
        let staff: &Staff = staff;
        mining(networks, self.block, || {
            std::thread::scope(|scope| {
                let began = Instant::now();
                let asking = scope.spawn(|| self.request(staff, wallets, count));
                std::thread::sleep(self.calm.saturating_sub(began.elapsed()));
                let storm = now();
                let outages = FaultInjector::new(server, signers, proxies).run(failures);
                (asking.join().expect("the clients"), outages, storm)
            })
        })
    }

    /// Requests `count` withdrawals on each wallet at a fixed rate, without waiting for earlier
    /// ones.
    fn request(&self, staff: &Staff, wallets: &[SoakWallet], count: usize) -> Vec<SoakWithdrawal> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let timeout = self.calm + self.failures.length + TIMEOUT;
        runtime.expect("a runtime").block_on(async {
            let payer = Arc::new(Payer::new(staff, vec![staff.url.clone()], wallets, timeout));
            let mut turn = tokio::time::interval(self.pace);
            let mut asking = JoinSet::new();
            for number in 0..count {
                turn.tick().await;
                for wallet in 0..wallets.len() {
                    let payer = Arc::clone(&payer);
                    asking.spawn(async move { payer.pay(wallet, number).await });
                }
            }
            asking.join_all().await
        })
    }

    fn report(
        &self,
        strongroom: &mut Deployment,
        wallets: &[SoakWallet],
        observations: &Observations,
    ) -> Report {
        let mut report = Report {
            title: format!(
                "seed {}, calm {:?}, storm {:?}, one withdrawal every {:?} on each wallet",
                self.seed, self.calm, self.failures.length, self.pace
            ),
            repeated: observations.requests.iter().map(|request| u64::from(request.repeated)).sum(),
            ..Report::default()
        };
        for outage in &observations.outages {
            report.count(outage.fault.name(), 1);
        }
        report.enough_up = enough_up(&observations.outages);
        for (index, wallet) in wallets.iter().enumerate() {
            let (wallet_report, slow) =
                checks::wallet(index, wallet, strongroom, observations, &mut report.failed_checks);
            report.wallets.push(wallet_report);
            report.slowest.extend(slow);
        }
        report.slowest.sort_by_key(|slow| std::cmp::Reverse((slow.while_up, slow.took)));
        report.slowest.truncate(12);
        checks::no_complaints(strongroom, &mut report.failed_checks);
        let log = strongroom.log_file().display().to_string();
        checks::everything_else(strongroom, &log, &observations.events, &mut report.failed_checks);
        strongroom.stop();
        report
    }
}

/// Returns the fraction of time, from the first failure to the end of the last, in which enough
/// signers were up for every wallet.
fn enough_up(outages: &[Outage]) -> f64 {
    let from = outages.iter().map(|outage| outage.from).min().unwrap_or(0);
    let until = outages.iter().map(|outage| outage.until).max().unwrap_or(0).max(from + 1);
    let up = checks::while_up(outages, true, from, until);
    up.as_secs_f64() / Duration::from_micros(until - from).as_secs_f64()
}

/// Mines a block on every network at a fixed rate while `work` runs.
fn mining<T>(networks: &Networks, every: Duration, work: impl FnOnce() -> T) -> T {
    let mine = || networks.all().into_iter().for_each(|network| networks.mine(network, 1));
    repeating(every, mine, work)
}

/// Repeats `step` in another thread while `work` runs, with a pause after each time.
fn repeating<T>(pause: Duration, mut step: impl FnMut() + Send, work: impl FnOnce() -> T) -> T {
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !done.load(Ordering::Relaxed) {
                step();
                std::thread::sleep(pause);
            }
        });
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        done.store(true, Ordering::Relaxed);
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
