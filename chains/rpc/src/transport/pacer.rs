//! Keeps a node's clients under its provider's rate limit, which isn't configured but learned from
//! rejected requests.
//!
//! A busy server has hundreds of transfers to look up with each block. Unpaced, they would use up
//! the limit, and the provider would reject the deposit scan's requests as often as theirs.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::{Instant, sleep_until};

/// The period over which requests are counted.
const WINDOW: Duration = Duration::from_secs(1);
/// After a rejection, requests are spaced as if the window were this long: 75% of the rate.
const STRETCHED_WINDOW: Duration = Duration::from_millis(1_333);
/// The longest time between two queued requests, so that neither a spurious rejection nor a scan
/// that is catching up stops withdrawals.
const MAX_SPACING: Duration = Duration::from_millis(100);
/// The longest wait in the queue. Callers would time out in a longer one, and waste their slots.
const MAX_WAIT: Duration = Duration::from_secs(3);
/// Pacing ends this long after the last rejection, because the limit may have been temporary.
const PACING_TIME: Duration = Duration::from_secs(30);

tokio::task_local! {
    static HAS_PRIORITY: ();
}

/// Runs `work`, whose node requests don't queue while a provider's rate limit is reached. They still
/// count toward it, so other requests slow down instead. `work` must limit its own concurrency.
pub fn with_priority<F: Future>(work: F) -> impl Future<Output = F::Output> {
    HAS_PRIORITY.scope((), work)
}

/// Spaces the requests to one node. They reserve slots instead of waiting for a lock, which a future
/// in a buffered stream could hold while no task polls it.
#[derive(Default)]
pub(super) struct Pacer(Mutex<PacerState>);

#[derive(Default)]
struct PacerState {
    /// When the requests of the last [`WINDOW`] were sent.
    sent: VecDeque<Instant>,
    pace: Option<Pace>,
}

struct Pace {
    spacing: Duration,
    /// When all requests so far have used up their share of the rate.
    next_slot: Instant,
    /// The slot of the last request without priority.
    last_queued: Instant,
    until: Instant,
}

impl Pacer {
    /// Waits until a request may be sent, and counts it. Returns `false` at once if the queue is full.
    pub(super) async fn admit(&self) -> bool {
        let now = Instant::now();
        let Some(slot) = self.state().reserve(now) else { return false };
        if slot > now {
            sleep_until(slot).await;
        }
        let sent = &mut self.state().sent;
        while sent.pop_front_if(|time| time.elapsed() >= WINDOW).is_some() {}
        sent.push_back(Instant::now());
        true
    }

    /// Lowers the rate, after the provider has rejected a request for exceeding its limit.
    pub(super) fn slow_down(&self) {
        let now = Instant::now();
        let mut state = self.state();
        let count = u32::try_from(state.sent.len()).unwrap_or(u32::MAX);
        let spacing = (STRETCHED_WINDOW / count.max(1)).min(MAX_SPACING);
        let pace = state.pace.get_or_insert(Pace {
            spacing,
            next_slot: now,
            last_queued: now,
            until: now,
        });
        pace.spacing = pace.spacing.max(spacing);
        pace.until = now + PACING_TIME;
    }

    fn state(&self) -> MutexGuard<'_, PacerState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PacerState {
    /// Returns when to send a request, or `None` if it would wait too long.
    fn reserve(&mut self, now: Instant) -> Option<Instant> {
        self.pace.take_if(|pace| pace.until <= now);
        let Some(pace) = &mut self.pace else { return Some(now) };
        let mut slot = now;
        if HAS_PRIORITY.try_with(|()| ()).is_err() {
            slot = pace.next_slot.clamp(now, pace.last_queued.max(now) + MAX_SPACING);
            if slot > now + MAX_WAIT {
                return None;
            }
            pace.last_queued = slot;
        }
        // A provider forgets requests after its window, so the debt ends there too.
        let latest = pace.last_queued.max(now) + WINDOW;
        pace.next_slot = (pace.next_slot.max(now) + pace.spacing).min(latest);
        Some(slot)
    }
}

#[cfg(test)]
mod tests {
    use super::{PACING_TIME, Pacer, WINDOW, with_priority};
    use tokio::time::{sleep, timeout};

    /// Returns a pacer whose provider has just rejected a request after serving `limit` at once.
    async fn limited_to(limit: usize) -> Pacer {
        let pacer = Pacer::default();
        for _ in 0..limit {
            assert!(pacer.admit().await);
        }
        pacer.slow_down();
        pacer
    }

    /// Returns how many of 1,000 requests are admitted within a second of simulated time.
    async fn admitted_in_a_second(pacer: &Pacer) -> usize {
        let mut count = 0;
        let admitting = async {
            while count < 1_000 {
                assert!(pacer.admit().await);
                count += 1;
            }
        };
        let _ = timeout(WINDOW, admitting).await;
        count
    }

    #[tokio::test(start_paused = true)]
    async fn requests_stay_under_a_limit_until_it_is_forgotten() {
        assert_eq!(admitted_in_a_second(&Pacer::default()).await, 1_000);
        let pacer = limited_to(100).await;
        assert!((65..=80).contains(&admitted_in_a_second(&pacer).await));
        sleep(PACING_TIME).await;
        assert_eq!(admitted_in_a_second(&pacer).await, 1_000);
    }

    #[tokio::test(start_paused = true)]
    async fn requests_with_priority_slow_the_others_down_but_never_stop_them() {
        let pacer = limited_to(100).await;
        assert_eq!(with_priority(admitted_in_a_second(&pacer)).await, 1_000);
        assert!((9..=11).contains(&admitted_in_a_second(&pacer).await));
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_queue_refuses_further_requests() {
        let pacer = limited_to(100).await;
        let admitted = futures::future::join_all((0..1_000).map(|_| pacer.admit())).await;
        assert!((200..=240).contains(&admitted.into_iter().filter(|is| *is).count()));
    }
}
