//! Records transactions found on the network that the log lacks, or has with different signatures.
//!
//! This happens in two ways. Multisig cosigners can complete a transaction without the server. And
//! signers can sign the same transaction twice, which yields a different txid where signatures are
//! part of it. A found transaction is accepted only if it corresponds to an *attempt*: a
//! transaction that the log already authorized for the transfer.

use super::{
    AttemptAuthorized, AttemptFound, AttemptSigned, Attempts, ReturnPurpose, SignedAttempt,
    TransferEvent,
};
use crate::aggregates::EventMismatch;
use serde::{Deserialize, Serialize};
use strongroom_primitives::{ErrorCode, Refusal, reasons};

/// An attempt that was replaced before the log recorded it as signed.
///
/// It is retained because a party that received it may still complete and broadcast it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SupersededAttempt {
    /// The purpose of a cancellation or CPFP child. `None` for a payment.
    pub returns: Option<ReturnPurpose>,
    /// The event that authorized the attempt.
    pub authorized: AttemptAuthorized,
}

impl Attempts {
    /// Applies [`AttemptFound`]. Fails if the event doesn't fit, which means the log is corrupt.
    pub(super) fn record_found(&mut self, found: &AttemptFound) -> Result<(), EventMismatch> {
        let AttemptFound { attempt, raw, transaction } = found.clone();
        let is_recorded = |earlier: &SignedAttempt| earlier.signed.transaction == transaction;
        if self.complete.get(&attempt).is_some_and(is_recorded) {
            return Err(EventMismatch);
        }
        let recorded = self.complete.remove(&attempt);
        let (returns, authorized) = match (self.superseded.remove(&attempt), recorded) {
            (Some(superseded), _) => (superseded.returns, superseded.authorized),
            (None, Some(recorded)) => (recorded.returns, recorded.authorized),
            (None, None) => return Err(EventMismatch),
        };
        let signed = AttemptSigned { attempt, raw, transaction };
        if let Some(current) = self.signed.as_mut().filter(|signed| signed.attempt == attempt) {
            current.clone_from(&signed);
        }
        let complete = SignedAttempt { returns, authorized, signed, is_late: true };
        if self.complete.insert(attempt, complete).is_some() {
            return Err(EventMismatch);
        }
        Ok(())
    }

    /// Decides whether to record a transaction found on the network. The caller has verified that
    /// it matches the named attempt.
    pub(super) fn accept_found(
        &self,
        attempt: AttemptFound,
    ) -> Result<Vec<TransferEvent>, Refusal> {
        let number = attempt.attempt;
        match self.complete.get(&number) {
            // Idempotent: the log already has this exact transaction.
            Some(signed) if signed.signed.transaction == attempt.transaction => Ok(Vec::new()),
            None if !self.superseded.contains_key(&number) => {
                ErrorCode::AttemptState.refuse(reasons::found_attempt_invalid(number))
            }
            Some(_) | None => Ok(vec![attempt.into()]),
        }
    }
}
