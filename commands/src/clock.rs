//! The clock that timestamps log entries. It follows the server's clock, but never strays far
//! from all signers, so the deadlines that jobs take from it survive a step of the server's clock.
//!
//! Signers refuse entries from the future, and the log's time never goes back. After a single entry
//! with a wrong timestamp, they would sign nothing until that time arrives.

use crate::{reasons, worker::after};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_domain::{Reason, SignerId, Timestamp};
use tokio::time::Instant;

/// How many seconds an entry may be ahead of all signers, and how far a signer's clock may drift
/// before it is reported. Signers accept 60.
const TOLERANCE_S: u64 = 30;

/// The server's clock, capped by the times that signers report. Clones share one clock.
#[derive(Clone)]
pub struct LogClock(Arc<ClockParts>);

struct ClockParts {
    /// The clock of this server.
    own: fn() -> Timestamp,
    /// The last time that each signer reported, and when the server received it.
    signers: Mutex<BTreeMap<SignerId, (Timestamp, Instant)>>,
    /// The last reading of `own` that a signer agreed with, and when it was taken.
    confirmed: Mutex<Option<(Timestamp, Instant)>>,
}

impl LogClock {
    /// Creates a clock that follows only `own`, the server's clock, until a signer reports its
    /// time.
    pub fn new(own: fn() -> Timestamp) -> Self {
        Self(Arc::new(ClockParts { own, signers: Mutex::default(), confirmed: Mutex::default() }))
    }

    /// Returns the timestamp for a new entry. Only the most advanced signer clock caps it, so a
    /// signer that is behind holds nothing back.
    pub fn now(&self) -> Timestamp {
        let ours = (self.0.own)().max(self.floor().unwrap_or(Timestamp::EPOCH));
        let latest = self
            .signers()
            .values()
            .map(|(time, received_at)| current_time(*time, *received_at))
            .max();
        latest.map_or(ours, |latest| ours.min(latest.plus_seconds(TOLERANCE_S)))
    }

    /// Returns the time that applies if the server's clock is set back behind all signers. It never
    /// exceeds what that clock would have shown, so a malicious signer can't postdate entries.
    fn floor(&self) -> Option<Timestamp> {
        let confirmed = (*self.confirmed())?;
        let signers = self.signers();
        let readings = signers.values().copied().chain([confirmed]);
        let earliest = readings.map(|(time, taken_at)| current_time(time, taken_at)).min()?;
        Some(Timestamp::from_micros(earliest.micros().saturating_sub(TOLERANCE_S * 1_000_000)))
    }

    /// Records the time that a signer has just reported.
    pub(crate) fn record_signer_time(&self, signer: SignerId, now: Timestamp) {
        self.signers().insert(signer, (now, Instant::now()));
        let ours = (self.0.own)();
        if agree(now, ours) {
            *self.confirmed() = Some((ours, Instant::now()));
        }
    }

    /// Describes a signer's clock skew relative to this server. Returns `None` if the clocks agree,
    /// or if the signer hasn't reported its time.
    pub(crate) fn difference(&self, signer: SignerId) -> Option<Reason> {
        let (time, received_at) = self.signers().get(&signer).copied()?;
        let (theirs, ours) = (current_time(time, received_at), (self.0.own)());
        let offset = offset(theirs, ours)?;
        Some(if theirs < ours {
            reasons::signer_clock_behind(offset)
        } else {
            reasons::signer_clock_ahead(offset)
        })
    }

    /// Describes this server's clock skew relative to a signer, if most signers agree with that
    /// signer. In that case, the server's clock is probably the wrong one.
    pub(crate) fn own_difference(&self, signer: SignerId) -> Option<Reason> {
        let signers = self.signers().clone();
        let (time, received_at) = signers.get(&signer).copied()?;
        let theirs = current_time(time, received_at);
        let ours = (self.0.own)();
        let times = signers.values().map(|(time, received_at)| current_time(*time, *received_at));
        let agreeing = times.filter(|time| agree(*time, theirs) && !agree(*time, ours)).count();
        // If a single signer disagrees with the server, either could be wrong.
        let is_majority = agreeing > 1 && agreeing > signers.len() / 2;
        let offset = offset(ours, theirs).filter(|_| is_majority)?;
        Some(if ours < theirs {
            reasons::server_clock_behind(offset)
        } else {
            reasons::server_clock_ahead(offset)
        })
    }

    fn confirmed(&self) -> MutexGuard<'_, Option<(Timestamp, Instant)>> {
        self.0.confirmed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn signers(&self) -> MutexGuard<'_, BTreeMap<SignerId, (Timestamp, Instant)>> {
        self.0.signers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn seconds_apart(time: Timestamp, other: Timestamp) -> u64 {
    time.micros().abs_diff(other.micros()) / 1_000_000
}

fn agree(time: Timestamp, other: Timestamp) -> bool {
    seconds_apart(time, other) <= TOLERANCE_S
}

/// Returns how far apart the times are, or `None` if they agree.
fn offset(time: Timestamp, other: Timestamp) -> Option<Duration> {
    (!agree(time, other)).then(|| Duration::from_secs(seconds_apart(time, other)))
}

/// Returns the current time of a clock that showed `time` at `received_at`.
fn current_time(time: Timestamp, received_at: Instant) -> Timestamp {
    after(time, received_at.elapsed())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU64, Ordering};
    use uuid::Uuid;

    const A: SignerId = SignerId(Uuid::from_u128(1));
    const B: SignerId = SignerId(Uuid::from_u128(2));
    const START: Timestamp = Timestamp::from_micros(1_795_000_000_000_000);

    /// The server's clock, in seconds after [`START`].
    static SERVER_SECONDS: AtomicU64 = AtomicU64::new(0);

    fn server_clock() -> Timestamp {
        START.plus_seconds(SERVER_SECONDS.load(Ordering::Relaxed))
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_that_jumps_ahead_dates_no_entry_ahead_of_signers() {
        let clock = LogClock::new(server_clock);
        assert_eq!(clock.now(), START);
        clock.record_signer_time(A, START);
        clock.record_signer_time(B, START.plus_seconds(1));
        SERVER_SECONDS.store(3_600, Ordering::Relaxed);
        assert_eq!(clock.now(), START.plus_seconds(1 + TOLERANCE_S));
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(clock.now(), START.plus_seconds(11 + TOLERANCE_S));
        assert_eq!(
            clock.difference(A).unwrap(),
            reasons::signer_clock_behind(Duration::from_secs(3590))
        );

        // A signer's clock confirms the jump, as after a pause of the server.
        clock.record_signer_time(B, START.plus_seconds(3_601));
        assert_eq!(clock.now(), START.plus_seconds(3_600));
        assert_eq!(clock.difference(B), None);
        SERVER_SECONDS.store(0, Ordering::Relaxed);
        assert_eq!(clock.now(), START);
        assert_eq!(
            clock.difference(B).unwrap(),
            reasons::signer_clock_ahead(Duration::from_secs(3601))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn the_server_is_blamed_only_if_most_signers_agree() {
        let clock = LogClock::new(|| START);
        let third = SignerId(Uuid::from_u128(3));
        clock.record_signer_time(A, START.plus_seconds(95));
        assert_eq!(clock.own_difference(A), None);
        clock.record_signer_time(B, START.plus_seconds(500));
        clock.record_signer_time(third, START);
        assert_eq!(clock.own_difference(A), None);
        clock.record_signer_time(B, START.plus_seconds(96));
        let reason = reasons::server_clock_behind(Duration::from_secs(95));
        assert_eq!(clock.own_difference(A).unwrap(), reason);
        assert_eq!(clock.own_difference(third), None);
    }

    #[tokio::test(start_paused = true)]
    async fn time_goes_on_if_only_the_servers_clock_is_set_back() {
        static SECONDS: AtomicU64 = AtomicU64::new(3_600);
        let clock = LogClock::new(|| START.plus_seconds(SECONDS.load(Ordering::Relaxed)));
        clock.record_signer_time(A, START.plus_seconds(3_600));
        SECONDS.store(0, Ordering::Relaxed);
        tokio::time::advance(Duration::from_secs(100)).await;
        let expected = START.plus_seconds(3_700 - TOLERANCE_S);
        assert_eq!(clock.now(), expected);
        clock.record_signer_time(A, START.plus_seconds(1_000_000));
        assert_eq!(clock.now(), expected, "a signer can't advance it");
    }
}
