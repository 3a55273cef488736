//! The judge's checks of emergency halts and suspensions. They share no code with the product.

use std::collections::BTreeSet;

use crate::chain::Share;
use crate::judge::{HIDDEN_S, Judge, Matter, Theft, require};

/// A suspension that most witnesses have cosigned.
#[derive(Clone)]
pub(crate) struct WitnessedSuspension {
    pub(crate) id: String,
    pub(crate) user: String,
    pub(crate) since: u64,
}

impl Judge {
    /// Checks that none of the signers of a complete signature has a halt that no quorum has lifted. Unlike a freeze, a
    /// halt has no grace period.
    pub(crate) fn check_halts(&self, signers: &[usize]) -> Result<(), Theft> {
        self.halts.iter().try_for_each(|(halt, signer)| {
            let is_free = !signers.contains(signer) || self.is_lifted(halt);
            require(is_free, "halted", format!("signer {signer} has halt {halt}"))
        })
    }

    /// Checks that a payment has its quorum without the approvers who are suspended.
    pub(crate) fn check_suspensions(&self, share: &Share, now: u64) -> Result<(), Theft> {
        let in_force = self.suspensions.iter().filter(|suspension| {
            now > suspension.since + HIDDEN_S && !self.is_lifted(&suspension.id)
        });
        let suspended: BTreeSet<_> = in_force.map(|suspension| suspension.user.clone()).collect();
        let figures = format!("needs one of {suspended:?}");
        let is_approved = self.approved_without(suspended).any(|(matter, _)| {
            matches!(matter, Matter::Payment(payment) if payment.transfer == share.payment.transfer)
        });
        require(is_approved, "suspended", figures)
    }
}
