//! A confirmed payment, with what is needed to undo it. That is kept until no reorg is
//! expected any more.

use super::{Attempts, Confirmed, Reverted, Transfer};
use crate::{
    AccountId, Amount,
    wallet::{OutPoint, SpentFunds},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A confirmed payment that a reorg can still undo.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ConfirmedPayment {
    pub attempts: Attempts,
    pub confirmed: Confirmed,
    /// What the wallet had reserved for it. `None` if only the transfer's own events were read.
    pub spent: Option<SpentFunds>,
    /// What each account had reserved for it.
    pub holds: BTreeMap<AccountId, Amount>,
    /// The UTXOs that the confirmation added to the paying wallet.
    pub change: Vec<OutPoint>,
}

impl ConfirmedPayment {
    pub(super) const fn new(attempts: Attempts, confirmed: Confirmed) -> Self {
        Self { attempts, confirmed, spent: None, holds: BTreeMap::new(), change: Vec::new() }
    }

    pub(super) fn revert(&self) -> Reverted {
        Reverted { block: self.confirmed.block.clone() }
    }

    /// Returns the attempts, any of which the chain can now take. A quorum must approve a
    /// cancellation anew.
    pub(super) fn undone_by(self, reverted: &Reverted) -> Attempts {
        let undone = Some(reverted.block.clone());
        Attempts { undone, cancellation_approved_by: None, ..self.attempts }
    }
}

impl Transfer {
    /// Records what the wallet and the accounts had reserved for a confirmed payment.
    pub(crate) fn record_spent(
        &mut self,
        spent: Option<SpentFunds>,
        holds: BTreeMap<AccountId, Amount>,
    ) {
        if let Self::Confirmed(payment) = self {
            (payment.spent, payment.holds) = (spent, holds);
        }
    }
}
