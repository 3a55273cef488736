//! The state of a transfer between confirmation and finalization.
//!
//! Until a transfer is finalized, a reorg can still undo it. [`ConfirmedTransfer`] retains
//! everything needed to restore the transfer's attempts (the alternative transactions built for
//! it) and the wallet funds that were reserved for it.

use super::{Attempts, Confirmed, Reverted, Transfer};
use crate::aggregates::{approvals::proposal::Votes, ledger::wallet::SpentFunds};
use serde::{Deserialize, Serialize};
use strongroom_primitives::{OutPoint, Position};

/// A confirmed transfer that a reorg can still undo.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ConfirmedTransfer {
    /// The transfer's attempts as they were at confirmation.
    pub attempts: Attempts,
    /// The event that confirmed the transfer.
    pub confirmed: Confirmed,
    /// The wallet funds that were reserved for it. `None` if only the transfer's own events were
    /// replayed.
    pub spent: Option<SpentFunds>,
    /// The change UTXOs that the confirmation added to the paying wallet.
    pub change: Vec<OutPoint>,
    /// The entry that confirmed it. Only a scan that was compared with this entry can finalize it.
    pub booked_at: Position,
}

impl ConfirmedTransfer {
    pub(super) fn new(attempts: Attempts, confirmed: Confirmed) -> Self {
        Self { attempts, confirmed, spent: None, change: Vec::new(), booked_at: Position::LAST }
    }

    pub(super) fn revert(&self) -> Reverted {
        Reverted { block: self.confirmed.block.clone() }
    }

    /// Returns the attempts to resume after a reorg. Any signed one can confirm again. An earlier
    /// decision to cancel is discarded, because the payment has since been reported as confirmed.
    pub(super) fn attempts_to_resume(self, reverted: &Reverted) -> Attempts {
        let undone = Some(reverted.block.clone());
        let was_being_canceled =
            self.attempts.was_being_canceled || self.attempts.is_cancellation_decided();
        Attempts {
            undone,
            was_being_canceled,
            cancellation_approved_by: None,
            is_unfunded: false,
            ..self.attempts
        }
    }
}

impl Transfer {
    /// Saves the wallet's reservation and the approvers' votes, which the transfer needs again after
    /// a reorg, and the position of the confirming entry. Does nothing unless the transfer is
    /// confirmed.
    pub(crate) fn record_spent(
        &mut self,
        spent: Option<SpentFunds>,
        votes: Option<Box<Votes>>,
        booked_at: Position,
    ) {
        if let Self::Confirmed(payment) = self {
            (payment.spent, payment.booked_at) = (spent, booked_at);
            payment.attempts.retained_votes = votes;
        }
    }
}
