//! Mutual exclusion between the attempts (candidate transactions) of a transfer.
//!
//! To prevent a double payment, each attempt must either conflict with the earlier ones, by sharing
//! a [`ConflictKey`] such as a UTXO or nonce, or be signed only after they have expired.
//! [`crate::check()`] enforces this before signing.

use crate::DecodedTx;
use std::collections::BTreeSet;
use strongroom_domain::{ErrorCode, Refusal, Timestamp, reasons, wallet::ConflictKey};

/// How long after its nominal expiry a transaction may still confirm, in seconds. Nodes compare the
/// expiry with the time of the chain tip, and recent blocks can be reorged.
const EXPIRY_MARGIN_S: u64 = 600;

/// The longest permitted validity period, in seconds. It bounds how long the next attempt may have
/// to wait.
const MAX_VALIDITY_S: u64 = 24 * 3_600;

/// A transaction's conflict keys and expiry, which determine the transactions that it excludes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConflictSet {
    /// The UTXOs, nonce or receipt that it consumes. Two transactions that share one can't both
    /// confirm. A *receipt* is a single-use identifier of the payment on networks without UTXOs or
    /// nonces, such as an account that a Solana transaction creates.
    pub uses: BTreeSet<ConflictKey>,
    /// The nominal expiry, or `None` if the transaction never expires.
    pub expires: Option<Timestamp>,
}

impl From<DecodedTx> for ConflictSet {
    fn from(DecodedTx { takes, expires, .. }: DecodedTx) -> Self {
        Self { uses: takes.into_keys().collect(), expires }
    }
}

impl ConflictSet {
    /// Returns the expiry plus the safety margin, after which no new block can include the
    /// transaction. `None` if it never expires.
    pub(crate) fn final_expiry(&self) -> Option<Timestamp> {
        self.expires.map(|expires| expires.plus_seconds(EXPIRY_MARGIN_S))
    }

    /// Checks that this transaction and `earlier`, which may have been signed, can't both confirm.
    ///
    /// `now` must come from the caller's own clock. `attempt` is the earlier attempt's number, for
    /// the error message.
    ///
    /// # Errors
    ///
    /// If the two share no conflict key: [`ErrorCode::TimeLock`] until `earlier` has expired, or
    /// [`ErrorCode::SignerAttemptConflict`] if it never expires.
    pub fn check_excludes(
        &self,
        attempt: u32,
        earlier: &Self,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        if !self.uses.is_disjoint(&earlier.uses) {
            return Ok(());
        }
        match earlier.final_expiry() {
            Some(final_expiry) if now >= final_expiry => Ok(()),
            Some(final_expiry) => {
                let reason = reasons::earlier_attempt_still_valid(attempt, final_expiry);
                Err(Refusal::new(ErrorCode::TimeLock, reason))
            }
            None => {
                let reason = reasons::earlier_attempt_not_excluded(attempt);
                Err(Refusal::new(ErrorCode::SignerAttemptConflict, reason))
            }
        }
    }

    /// Rejects an expiry so distant that it would block the transfer for too long.
    pub(crate) fn check_expiry(&self, now: Timestamp) -> Result<(), Refusal> {
        let latest = now.plus_seconds(MAX_VALIDITY_S);
        match self.expires.filter(|expires| *expires > latest) {
            None => Ok(()),
            Some(expires) => {
                let reason = reasons::transaction_expiry_too_late(expires, latest);
                Err(Refusal::new(ErrorCode::SignerIntentMismatch, reason))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIGNED: Timestamp = Timestamp::from_micros(1_800_000_000_000_000);

    fn conflict_set(nonce: u64, valid_s: Option<u64>) -> ConflictSet {
        let expires = valid_s.map(|seconds| SIGNED.plus_seconds(seconds));
        ConflictSet { uses: [ConflictKey::Nonce(nonce)].into(), expires }
    }

    /// Attempts conflict if they share a key. An expiry only counts after a ten-minute margin.
    #[test]
    fn an_attempt_excludes_conflicting_and_long_expired_ones() {
        let next = conflict_set(2, Some(9_000));
        let after = |earlier: &ConflictSet, seconds| {
            let result = next.check_excludes(1, earlier, SIGNED.plus_seconds(seconds));
            result.map_err(|refusal| refusal.code)
        };
        assert_eq!(after(&conflict_set(2, None), 0), Ok(()));
        assert_eq!(after(&conflict_set(1, None), u64::MAX), Err(ErrorCode::SignerAttemptConflict));
        let expiring = conflict_set(1, Some(3_600));
        assert_eq!(after(&expiring, 3_600 + EXPIRY_MARGIN_S - 1), Err(ErrorCode::TimeLock));
        assert_eq!(after(&expiring, 3_600 + EXPIRY_MARGIN_S), Ok(()));
    }

    #[test]
    fn a_transaction_expires_within_24_hours_or_never() {
        for (valid_s, is_allowed) in [
            (None, true),
            (Some(0), true),
            (Some(MAX_VALIDITY_S), true),
            (Some(MAX_VALIDITY_S + 1), false),
        ] {
            assert_eq!(
                conflict_set(1, valid_s).check_expiry(SIGNED).is_ok(),
                is_allowed,
                "{valid_s:?}"
            );
        }
    }
}
