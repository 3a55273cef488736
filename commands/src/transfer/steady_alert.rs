//! Keeps a transfer's alert open while the job can't tell whether its cause is gone. Otherwise each
//! node error and each dip in fees would close the alert, and the next step would notify users of a
//! new one.

use super::{SHORT_WAIT, Transfers};
use crate::{
    reasons,
    worker::{Next, StateReason, StepError, after},
};
use std::time::Duration;
use strongroom_domain::{TransferId, transfer::Transfer};
use tokio::time::Instant;

/// How long an alert stays open after a step last found its cause.
const MAX_AGE: Duration = Duration::from_mins(30);

/// The alert that a transfer's step last raised.
pub(super) struct LastAlert {
    wait: StateReason,
    /// The transfer at that time. Any change to it may resolve the alert.
    transfer: Transfer,
    time: Instant,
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
            *last = Some(LastAlert { wait, transfer, time: Instant::now() });
            return result;
        }
        let is_inconclusive = |alert: &LastAlert| match &result {
            Ok(Next::Wait(wait)) => {
                let suggests = |name: &str| alert.wait.reason.param(name).is_some();
                // A new policy doesn't change the transfer, which may then wait for its gas.
                let is_about_fees = suggests(reasons::stuck_at_max_fee::sufficient_max_fee)
                    || (suggests(reasons::daily_fee_budget_low::sufficient_total)
                        && wait.reason == reasons::awaiting_inclusion());
                is_about_fees && wait.alert.is_none() && !self.mined.contains(id)
            }
            Err(StepError::Unavailable(_)) => true,
            Ok(Next::Continue | Next::Done) | Err(StepError::Failed(_) | StepError::Corrupt(_)) => {
                false
            }
        };
        *last = last.take().filter(|alert| {
            is_inconclusive(alert) && alert.transfer == *transfer && alert.time.elapsed() < MAX_AGE
        });
        let Some(alert) = last else { return result };
        if let Err(error) = &result {
            tracing::warn!(transfer = %id, %error, "a step failed, so its alert stays open");
        }
        let retry_at = after(self.bus.now(), self.settings.look_every.min(SHORT_WAIT));
        Ok(Next::Wait(alert.wait.clone().until(retry_at)))
    }
}
