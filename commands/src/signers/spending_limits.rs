//! The alert about signers that have refused a transaction because of their spending limits.
//!
//! Limits are set above what the policy allows, so a refusal may mean that the policy was bypassed.
//! The alert therefore opens even if other signers then sign the transaction.

use super::{SignerHealth, Signers};
use crate::{
    reasons,
    worker::{Job as _, StateReason, after},
};
use std::{
    collections::BTreeMap,
    sync::{MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_domain::{
    ErrorCode, Reason, Refusal, SignerId, Timestamp, governance::Role, protocol::SignerResponse,
};

/// How long the alert stays open after the last refusal.
const ALERT_DURATION: Duration = Duration::from_hours(1);

/// Returns the wait with the alert that all signers and transfers share. `cause` is the refusal.
pub(crate) fn spending_limit_alert(signer: SignerId, cause: Reason) -> StateReason {
    let wait = StateReason::new(reasons::spending_limit_reached(signer, cause));
    wait.alert(Role::SecurityOfficer).shared_across_jobs(SignerHealth::NAME, "spending limits")
}

impl Signers {
    /// Keeps the response if it is a refusal because of a spending limit.
    pub(super) fn remember_limit_refusal(&self, signer: SignerId, response: &SignerResponse) {
        if let SignerResponse::Refused(Refusal { code: ErrorCode::SignerSpendingLimit, reason }) =
            response
        {
            let until = after(self.0.bus.now(), ALERT_DURATION);
            let earlier = self.limit_refusals().insert(signer, (reason.clone(), until));
            // This also wakes the refused transfer, so doing it every time would never end.
            if earlier.is_none() {
                self.changed();
            }
        }
    }

    /// Returns the alert about the signer's last such refusal, if that is recent.
    pub(super) fn check_spending_limits(&self, signer: SignerId) -> Option<StateReason> {
        let now = self.0.bus.now();
        let mut refusals = self.limit_refusals();
        refusals.retain(|_, (_, until)| now < *until);
        let (cause, until) = refusals.get(&signer)?;
        Some(spending_limit_alert(signer, cause.clone()).until(*until))
    }

    fn limit_refusals(&self) -> MutexGuard<'_, BTreeMap<SignerId, (Reason, Timestamp)>> {
        self.0.limit_refusals.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
