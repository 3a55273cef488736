//! Replay protection for the signed requests of service accounts.
//!
//! The server remembers [`Nonces`] only in memory. Its [`ReplayCutoff`] therefore rejects signatures
//! created before it started, which another server, or this one before its restart, may already have
//! accepted. Both still hold if the wall clock steps, but the cutoff is too early for as long as a
//! clock that was behind at the start stays behind.

use std::{
    collections::BTreeSet,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use strongroom_domain::{Timestamp, UserId};
use strongroom_service::state::{ServerState, StateError};

/// The maximum expected skew between the clocks of the service account, the previous server and
/// this one, in seconds.
const MAX_CLOCK_DIFFERENCE_S: u64 = 10;
/// This many nonces are kept even if they have expired, because the clock may be set back.
const MIN_KEPT_NONCES: usize = 20_000;
/// The state's key for the *watermark*, a time before which all accepted signatures were created.
const WATERMARK_KEY: &str = "signature-watermark";
/// The watermark is kept between one and two times this many seconds ahead of the newest signature,
/// so that no request has to wait for its write.
const WATERMARK_LEAD_S: u64 = 10;

/// The nonces of accepted signatures.
#[derive(Default)]
pub struct Nonces(Mutex<UsedNonces>);

#[derive(Default)]
struct UsedNonces {
    /// Each signature's expiry, service account and nonce, ordered by expiry.
    kept: BTreeSet<(Timestamp, UserId, String)>,
    /// The latest expiry of a nonce that was pruned.
    pruned_until: Timestamp,
}

impl Nonces {
    /// Remembers a nonce at least until `expires_at`. Returns `false` if the service account may
    /// have used it before.
    pub fn take(
        &self,
        service_account: UserId,
        nonce: String,
        expires_at: Timestamp,
        now: Timestamp,
    ) -> bool {
        let mut used = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        while used.kept.len() > MIN_KEPT_NONCES
            && used.kept.first().is_some_and(|(first_expiry, ..)| *first_expiry < now)
            && let Some((expiry, ..)) = used.kept.pop_first()
        {
            used.pruned_until = expiry;
        }
        expires_at > used.pruned_until && used.kept.insert((expires_at, service_account, nonce))
    }
}

/// Decides whether a signature may predate this process.
pub(crate) struct ReplayCutoff {
    state: ServerState,
    /// The monotonic clock's reading at the start.
    started: Duration,
    /// The cutoff follows a clock that is set back only down to this time.
    floor: Timestamp,
    /// The watermark, in microseconds.
    watermark: AtomicU64,
}

impl ReplayCutoff {
    /// Loads the watermark. This must be called after the server has taken over the log, because
    /// until then another server may still accept requests.
    pub(crate) async fn open(
        state: ServerState,
        now: Timestamp,
        monotonic: Duration,
    ) -> Result<Self, StateError> {
        let watermark: Timestamp = state.get_or_default(WATERMARK_KEY).await?;
        let floor = watermark.min(now.plus_seconds(MAX_CLOCK_DIFFERENCE_S));
        Ok(Self { state, started: monotonic, floor, watermark: AtomicU64::new(watermark.micros()) })
    }

    /// Returns whether another server may have accepted a signature that was created at this time.
    pub(crate) fn is_too_old(
        &self,
        created: Timestamp,
        now: Timestamp,
        monotonic: Duration,
    ) -> bool {
        // The start time is derived each time, because the wall clock may have been wrong back then.
        let uptime = monotonic.saturating_sub(self.started).as_micros();
        let start = now.micros().saturating_sub(u64::try_from(uptime).unwrap_or(u64::MAX));
        created < Timestamp::from_micros(start).plus_seconds(MAX_CLOCK_DIFFERENCE_S).max(self.floor)
    }

    /// Records that a signature was accepted. Returns the write of a new watermark, if one is due.
    /// A lost write matters only if the next server's clock is also set back.
    pub(crate) fn advance(&self, created: Timestamp) -> Option<impl Future<Output = ()> + use<>> {
        let needed = created.plus_seconds(WATERMARK_LEAD_S);
        if self.watermark.load(Ordering::Relaxed) >= needed.micros() {
            return None;
        }
        let watermark = needed.plus_seconds(WATERMARK_LEAD_S);
        self.watermark.fetch_max(watermark.micros(), Ordering::Relaxed);
        let state = self.state.clone();
        Some(async move {
            if let Err(error) = state.put(WATERMARK_KEY, &watermark).await {
                tracing::warn!(%error, "can't store the time of the newest signed request");
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_micros(1_795_000_000_000_000).plus_seconds(seconds)
    }

    #[tokio::test]
    async fn a_clock_step_neither_locks_out_accounts_nor_allows_a_replay() {
        let directory = tempfile::tempdir().unwrap();
        let (state, _) = crate::test_state(directory.path()).await;
        let open = |seconds| ReplayCutoff::open(state.clone(), at(seconds), Duration::ZERO);
        let captured = at(3_600);
        open(0).await.unwrap().advance(captured).unwrap().await;
        let uptime = Duration::from_secs(20);
        // The server restarts a second later, with its clock an hour behind, right, or an hour ahead.
        for reading in [1, 3_601, 7_201] {
            let cutoff = open(reading).await.unwrap();
            assert!(!cutoff.is_too_old(at(3_621), at(3_621), uptime), "{reading}");
            assert!(cutoff.is_too_old(captured, at(3_621), uptime), "{reading}");
        }
        // A correct clock is set back to the time of the captured request.
        assert!(open(3_601).await.unwrap().is_too_old(captured, captured, uptime));
    }

    #[test]
    fn an_expired_nonce_stays_used_if_the_clock_is_set_back() {
        let nonces = Nonces::default();
        let take = |nonce: usize, now: u64| {
            nonces.take(UserId::SERVER, nonce.to_string(), at(now + 30), at(now))
        };
        assert!(take(0, 0) && take(1, 3_600));
        assert!(!take(0, 0) && take(2, 0));
        // These newer nonces cause the first one to be pruned. It must still be refused.
        assert!((0..MIN_KEPT_NONCES).all(|nonce| take(nonce, 7_200)));
        assert!(!take(0, 0));
    }
}
