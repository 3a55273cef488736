//! Replay protection for the signed requests of service accounts.
//!
//! A process remembers [`Nonces`] only in memory. It therefore accepts only signatures that carry
//! its own random tag (`SignIn::by_signature`), which no earlier or later process accepts.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};

use strongroom_domain::{Timestamp, UserId};

/// This many nonces are kept even if they have expired, because the clock may be set back.
const MIN_KEPT_NONCES: usize = 20_000;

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

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_micros(1_795_000_000_000_000).plus_seconds(seconds)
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
