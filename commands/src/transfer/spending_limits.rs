//! Decides what follows when a signer's spending limit doesn't allow an attempt.
//!
//! The refusal is temporary, and may apply to no other transfer. So the log doesn't record it, and
//! the signer remains available.

use super::{Transfers, fees::nonce_queue, sign::Signing};
use crate::{
    lookup::key_and_participants,
    signers::spending_limit_alert,
    worker::{Next, StepError, after},
};
use std::collections::BTreeSet;
use strongroom_domain::{Reason, SignerId, State, Timestamp, TransferId, transfer::Attempts};

/// The refusals of one transfer because of spending limits.
#[derive(Default)]
pub(super) struct LimitRefusals {
    /// The signers that have refused. They don't replace others that refuse later, because each
    /// change of signers is an entry in the log.
    avoided: BTreeSet<SignerId>,
    /// Since when signed transactions have been waiting for this transfer's nonce.
    blocking_since: Option<Timestamp>,
}

/// Returns whether the transfer was never signed, although one with a later nonce was.
fn blocks_signed_transfer(state: &State, attempts: &Attempts) -> bool {
    let is_unsigned = attempts.complete.is_empty() && attempts.returns.is_none();
    is_unsigned
        && nonce_queue(state, attempts).is_some_and(|(nonce, queue)| {
            queue.range(nonce..).any(|(_, later)| !later.complete.is_empty())
        })
}

impl Transfers {
    /// Tries other signers if enough of them haven't refused. Otherwise waits with an alert, and
    /// sends the request again.
    ///
    /// `refusers` are the signers that have just refused, and `signer` with its `cause` is one.
    pub(super) async fn limit_reached(
        &self,
        id: TransferId,
        attempts: &Attempts,
        refusers: &BTreeSet<SignerId>,
        (signer, cause): (SignerId, Reason),
        signing: &mut Signing,
    ) -> Result<Next, StepError> {
        let (now, patience) = (self.bus.now(), self.settings.stuck_after);
        let current = &attempts.current;
        self.signers.failed(current.key, &current.signers, refusers);
        let LimitRefusals { avoided, blocking_since } = &mut signing.limit_refusals;
        avoided.extend(refusers);
        let (key, mut willing) = self.bus.read(|state| key_and_participants(state, current.key))?;
        willing.retain(|other| !attempts.refused.contains(other) && !avoided.contains(other));
        if let Some(others) = self.signers.choose(current.key, &willing, key.plan.threshold.into())
        {
            return self.retry_with_other_signers(id, attempts, others).await;
        }
        // Otherwise one transfer could hold up the address's others for a day.
        let is_blocking = self.bus.read(|state| blocks_signed_transfer(state, attempts));
        *blocking_since = is_blocking.then(|| blocking_since.unwrap_or(now));
        if blocking_since.is_some_and(|since| now >= after(since, patience)) {
            return self.give_up(id, attempts, cause, signing).await;
        }
        Ok(self.wait_for_limit(signer, cause))
    }

    /// Waits with the alert about spending limits, until the request is sent again.
    pub(super) fn wait_for_limit(&self, signer: SignerId, cause: Reason) -> Next {
        let retry_at = after(self.bus.now(), self.settings.look_every);
        Next::Wait(spending_limit_alert(signer, cause).until(retry_at))
    }
}
