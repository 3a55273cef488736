//! Transactions that the network has, but the log lacks or has with other signatures. Cosigners can
//! complete one without the server. Signers can sign one twice, which changes its id if signatures
//! are part of it. Only authorized attempts are accepted.

use super::{
    AttemptAuthorized, AttemptFound, AttemptSigned, Attempts, ReturnPurpose, SignedAttempt,
    TransferEvent,
};
use crate::{ErrorCode, Refusal};
use serde::{Deserialize, Serialize};

/// An attempt that another one followed before it was signed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SupersededAttempt {
    /// `None` for a payment.
    pub returns: Option<ReturnPurpose>,
    pub authorized: AttemptAuthorized,
}

impl Attempts {
    /// Applies that the network has one of the attempts. Returns `None` if the log is corrupt.
    pub(super) fn record_found(&mut self, found: &AttemptFound) -> Option<()> {
        let AttemptFound { attempt, raw, transaction } = found.clone();
        let is_recorded = |earlier: &SignedAttempt| earlier.signed.transaction == transaction;
        if self.complete.get(&attempt).is_some_and(is_recorded) {
            return None;
        }
        let recorded = self.complete.remove(&attempt);
        let (returns, authorized) = match (self.superseded.remove(&attempt), recorded) {
            (Some(superseded), _) => (superseded.returns, superseded.authorized),
            (None, Some(recorded)) => (recorded.returns, recorded.authorized),
            (None, None) => return None,
        };
        let signed = AttemptSigned { attempt, raw, transaction };
        if let Some(current) = self.signed.as_mut().filter(|signed| signed.attempt == attempt) {
            current.clone_from(&signed);
        }
        let complete = SignedAttempt { returns, authorized, signed, is_late: true };
        self.complete.insert(attempt, complete).is_none().then_some(())
    }

    /// Decides to record a transaction that the network has. The caller has checked that it is this attempt.
    pub(super) fn accept_found(
        &self,
        attempt: AttemptFound,
    ) -> Result<Vec<TransferEvent>, Refusal> {
        let number = attempt.attempt;
        match self.complete.get(&number) {
            // The log has exactly this transaction already.
            Some(signed) if signed.signed.transaction == attempt.transaction => Ok(Vec::new()),
            None if !self.superseded.contains_key(&number) => {
                let reason =
                    format!("attempt {number} is neither signed nor replaced by a later one");
                ErrorCode::AttemptState.refuse(reason)
            }
            Some(_) | None => Ok(vec![attempt.into()]),
        }
    }
}
