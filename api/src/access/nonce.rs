//! Prevents the replay of a request that a service account signed. The server remembers each
//! request's nonce until its signature expires, but only in memory. After a start, it therefore
//! refuses signatures from before: another server, or this one before its restart, may have
//! accepted them already.

use std::{
    collections::BTreeSet,
    sync::{Mutex, PoisonError},
};

use strongroom_domain::{Timestamp, UserId};

/// The greatest difference in seconds that is expected between the clocks of the service account, of the
/// previous server and of this one.
const MAX_CLOCK_DIFFERENCE_S: u64 = 10;

pub struct Nonces {
    /// Signatures from before this time are refused.
    accepted_from: Timestamp,
    /// When the signature expires, the service account, and its nonce. Those that expire first come first.
    used: Mutex<BTreeSet<(Timestamp, UserId, String)>>,
}

impl Nonces {
    /// Must be called after the server got the log, because another server may accept requests until
    /// then.
    pub fn new(now: Timestamp) -> Self {
        Self { accepted_from: now.plus_seconds(MAX_CLOCK_DIFFERENCE_S), used: Mutex::default() }
    }

    /// Whether another server may have accepted a signature that was created at this time.
    pub fn is_too_old(&self, created: Timestamp) -> bool {
        created < self.accepted_from
    }

    /// Remembers a nonce until `expires_at`. Returns `false` if the service account has used it before.
    pub fn take(
        &self,
        service_account: UserId,
        nonce: String,
        expires_at: Timestamp,
        now: Timestamp,
    ) -> bool {
        let mut used = self.used.lock().unwrap_or_else(PoisonError::into_inner);
        while used.first().is_some_and(|(first_expiry, ..)| *first_expiry < now) {
            used.pop_first();
        }
        used.insert((expires_at, service_account, nonce))
    }
}
