//! Keeps a transfer's alert open while the job can't tell whether its cause is gone. Otherwise each
//! node error and each dip in fees would close the alert, and the next step would notify users of a
//! new one.

use super::{SHORT_WAIT, Transfers};
use crate::{
    reasons,
    worker::{Next, StateReason, StepError, after},
};
use std::time::Duration;
use strongroom_domain::{
    TransferId,
    transfer::{Attempts, ReturnPurpose, Transfer},
};
use tokio::time::Instant;

/// How long an alert stays open after a step last found its cause.
const MAX_AGE: Duration = Duration::from_mins(30);
/// How long an alert may hide that signing fails. After that, the signers probably need an operator.
const MAX_SIGNING_TIME: Duration = Duration::from_mins(1);
/// The pause after such a failure. It replaces the worker's backoff.
const SIGNING_RETRY: Duration = Duration::from_secs(2);

/// The alert that a transfer's step last raised.
pub(super) struct LastAlert {
    wait: StateReason,
    /// The transfer at that time.
    transfer: Transfer,
    time: Instant,
    /// When signing began, while the transfer is being signed.
    signing_since: Option<Instant>,
}

impl LastAlert {
    fn suggests(&self, param: &str) -> bool {
        self.wait.reason.param(param).is_some()
    }

    /// Returns whether the alert suggests a max fee that the transfer may still need. An attempt
    /// that a dip in fees has allowed can be stuck again seconds later.
    fn has_current_max_fee(&self, transfer: &Transfer) -> bool {
        let terms = |transfer: &Transfer| {
            let is_canceled = transfer.attempts().is_some_and(is_being_canceled);
            Some((transfer.request()?.fee_limit(), is_canceled))
        };
        self.suggests(reasons::stuck_at_max_fee::sufficient_max_fee)
            && terms(transfer) == terms(&self.transfer)
    }

    /// Returns whether the alert stays open in place of a step's `result`.
    fn outlasts(
        &self,
        transfer: &Transfer,
        result: &Result<Next, StepError>,
        is_mined: bool,
    ) -> bool {
        let is_unchanged = self.transfer == *transfer;
        let is_underpaid = !is_mined && self.has_current_max_fee(transfer);
        match result {
            Ok(Next::Continue) => is_underpaid,
            Ok(Next::Wait(wait)) if wait.alert.is_some() => false,
            // Before it is signed, a transfer may be waiting for a human, such as a cosigner.
            Ok(Next::Wait(_)) if is_underpaid => {
                is_unchanged || matches!(transfer, Transfer::Signed(_) | Transfer::Broadcast(_))
            }
            // A new policy doesn't change the transfer, which may then wait for its gas.
            Ok(Next::Wait(wait)) => {
                is_unchanged
                    && !is_mined
                    && self.suggests(reasons::daily_fee_budget_low::sufficient_total)
                    && wait.reason == reasons::awaiting_inclusion()
            }
            Err(StepError::Unavailable(_)) => {
                let is_brief = |since: Instant| since.elapsed() < MAX_SIGNING_TIME;
                is_unchanged || (is_underpaid && self.signing_since.is_none_or(is_brief))
            }
            Ok(Next::Done) | Err(StepError::Failed(_) | StepError::Corrupt(_)) => false,
        }
    }
}

fn is_being_canceled(attempts: &Attempts) -> bool {
    attempts.is_cancellation_decided() || attempts.returns == Some(ReturnPurpose::Cancellation)
}

impl Transfers {
    /// Returns a step's `result`, or the last alert if the result doesn't show that it is over.
    pub(super) fn keep_alert(
        &self,
        id: TransferId,
        transfer: &Transfer,
        result: Result<Next, StepError>,
        last: &mut Option<LastAlert>,
    ) -> Result<Next, StepError> {
        // An alert without a deadline has its cause in the log, which no node can hide.
        if let Ok(Next::Wait(wait)) = &result
            && wait.alert.is_some()
            && wait.until.is_some()
        {
            let (wait, transfer) = (wait.clone(), transfer.clone());
            *last = Some(LastAlert { wait, transfer, time: Instant::now(), signing_since: None });
            return result;
        }
        let Some(mut alert) = last.take() else { return result };
        let is_signing = matches!(transfer, Transfer::Signing(_));
        alert.signing_since = is_signing.then(|| alert.signing_since.unwrap_or_else(Instant::now));
        if alert.time.elapsed() >= MAX_AGE
            || !alert.outlasts(transfer, &result, self.mined.contains(id))
        {
            return result;
        }
        let now = self.bus.now();
        let next_look = after(now, self.settings.look_every.min(SHORT_WAIT));
        let retry_at = match result {
            // The worker closes the alert of an item that continues, so this is its shortest wait.
            Ok(Next::Continue | Next::Done) => now,
            Ok(Next::Wait(wait)) => wait.until.map_or(next_look, |until| until.min(next_look)),
            Err(error) => {
                tracing::warn!(transfer = %id, %error, "a step failed, so its alert stays open");
                if is_signing { after(now, SIGNING_RETRY) } else { next_look }
            }
        };
        Ok(Next::Wait(last.insert(alert).wait.clone().until(retry_at)))
    }
}
