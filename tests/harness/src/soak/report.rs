//! The results of a soak test. [`Report::failed_checks`] lists every failed check.
//!
//! The *calm* is the test's first period, without failures. The *storm* is the second, in which
//! failures are injected.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A withdrawal counts as delayed if it takes longer than these multiples of the median without
/// failures.
pub(super) const MULTIPLES: [u32; 2] = [2, 10];

/// Sorted durations.
#[derive(Clone, Debug, Default)]
pub struct Times(Vec<Duration>);

impl Times {
    pub(super) fn from_durations(mut durations: Vec<Duration>) -> Self {
        durations.sort_unstable();
        Self(durations)
    }

    /// Returns the duration at this percentile, or zero if there are no durations.
    pub fn part(&self, hundredths: usize) -> Duration {
        let at = (self.0.len() * hundredths / 100).min(self.0.len().saturating_sub(1));
        self.0.get(at).copied().unwrap_or_default()
    }

    /// Returns how many durations exceed `limit`.
    pub fn above(&self, limit: Duration) -> usize {
        self.0.iter().filter(|time| **time > limit).count()
    }

    /// Returns the number of durations.
    pub fn count(&self) -> usize {
        self.0.len()
    }
}

impl fmt::Display for Times {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [p50, p95, p99, max] = [50, 95, 99, 100].map(|part| self.part(part).as_secs_f64());
        write!(f, "p50 {p50:6.2} s  p95 {p95:6.2} s  p99 {p99:6.2} s  max {max:6.2} s")
    }
}

/// The withdrawals of one wallet.
#[derive(Clone, Debug, Default)]
pub struct WalletReport {
    /// The network, and how the wallet's key signs.
    pub name: String,
    /// Withdrawals requested, during both the calm and the storm.
    pub requested: usize,
    /// Requests that the server eventually acknowledged.
    pub acknowledged: usize,
    /// Withdrawals that the log confirms. Each must appear exactly once in the node's blocks.
    pub confirmed: usize,
    /// Withdrawals that ended without a payment, with a reason in the log or in the response.
    pub refused: usize,
    /// Withdrawals that were acknowledged, but neither paid nor ended with a reason.
    pub lost: usize,
    /// Withdrawals that were paid more than once, or paid in contradiction to the log.
    pub wrong: usize,
    /// Durations from the client's first request to the broadcast, before failures began.
    pub calm: Times,
    /// The same durations, after failures began.
    pub storm: Times,
    /// For each withdrawal in `storm`, the part of its duration in which enough signers were up to
    /// make it.
    pub while_up: Times,
}

/// One of the slowest withdrawals.
#[derive(Clone, Debug)]
pub struct Slow {
    /// The time from the client's first request to the broadcast.
    pub took: Duration,
    /// The part of that duration in which enough signers were up.
    pub while_up: Duration,
    /// The transfer's ID, and the failures that overlapped it.
    pub story: String,
}

/// The outcome of a soak test. Its `Display` output is the printed report.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The seed and the settings.
    pub title: String,
    /// How often each kind of fault or other incident occurred, by name.
    pub incidents: BTreeMap<&'static str, usize>,
    /// The fraction of the storm in which enough signers were up, from 0 to 1.
    pub enough_up: f64,
    /// The results of each wallet.
    pub wallets: Vec<WalletReport>,
    /// The total number of retried requests.
    pub repeated: u64,
    /// The withdrawals that took longest while enough signers were up, slowest first.
    pub slowest: Vec<Slow>,
    /// The failed checks. The soak test passed only if this is empty.
    pub failed_checks: Vec<String>,
}

impl Report {
    pub(super) fn count(&mut self, incident: &'static str, times: usize) {
        *self.incidents.entry(incident).or_default() += times;
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.title)?;
        let incidents: Vec<_> =
            self.incidents.iter().map(|(name, count)| format!("{count} × {name}")).collect();
        writeln!(f, "incidents     {}", incidents.join(", "))?;
        writeln!(f, "enough up     {:.0} % of the storm", self.enough_up * 100.0)?;
        writeln!(f, "requests      {} had to be repeated", self.repeated)?;
        for wallet in &self.wallets {
            writeln!(f, "{}", wallet.name)?;
            writeln!(
                f,
                "  requested {}, acknowledged {}, confirmed {}, refused {}, lost {}, wrong {}",
                wallet.requested,
                wallet.acknowledged,
                wallet.confirmed,
                wallet.refused,
                wallet.lost,
                wallet.wrong
            )?;
            if wallet.calm.count() == 0 {
                writeln!(f, "  broadcast after {}", wallet.storm)?;
                continue;
            }
            writeln!(f, "  calm      {:4}  {}", wallet.calm.count(), wallet.calm)?;
            writeln!(f, "  storm     {:4}  {}", wallet.storm.count(), wallet.storm)?;
            writeln!(f, "  while up        {}", wallet.while_up)?;
            let total = wallet.storm.count().max(1);
            let share = |count: usize| format!("{count} ({} %)", count * 100 / total);
            let median = wallet.calm.part(50);
            for multiple in MULTIPLES {
                let count = wallet.storm.above(median * multiple);
                writeln!(f, "  longer than {multiple:2} × calm median  {}", share(count))?;
            }
            for seconds in [5, 30] {
                let count = wallet.storm.above(Duration::from_secs(seconds));
                writeln!(f, "  longer than {seconds:2} s             {}", share(count))?;
            }
        }
        for Slow { took, while_up, story } in &self.slowest {
            let took = took.as_secs_f64();
            let up = while_up.as_secs_f64();
            writeln!(f, "slow  {took:6.2} s, {up:5.2} s of it with enough up  {story}")?;
        }
        for check in &self.failed_checks {
            writeln!(f, "BROKEN  {check}")?;
        }
        Ok(())
    }
}
