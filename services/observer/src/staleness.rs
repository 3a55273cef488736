//! Raises an alert while the custody server doesn't respond, which it can't report itself.

use std::time::Duration;

use strongroom_domain::governance::Role;
use strongroom_worker::{Job, Log as _, Next, StateReason, StepError, after};

use crate::{CustodyConnection, reasons};

/// How long the copy of the log may go unconfirmed. In a failover, a request to a server that hangs
/// takes up to 40 seconds to time out, and the next one confirms the copy at once.
const ALERT_AFTER: Duration = Duration::from_secs(50);
const INTERVAL: Duration = Duration::from_secs(2);

/// The job that watches when the copy last had the whole log. It has one item.
pub(crate) struct Staleness(pub(crate) CustodyConnection);

impl Job for Staleness {
    const NAME: &'static str = "staleness";
    type Item = &'static str;
    type Scratch = ();

    fn items(&self) -> Vec<&'static str> {
        vec!["custody server"]
    }

    async fn step(&self, _: &&'static str, (): &mut ()) -> Result<Next, StepError> {
        let wait = if self.0.staleness().is_some_and(|staleness| staleness < ALERT_AFTER) {
            StateReason::new(reasons::log_copy_current())
        } else {
            StateReason::new(reasons::custody_server_silent()).alert(Role::Administrator)
        };
        Ok(Next::Wait(wait.until(after(self.0.now(), INTERVAL))))
    }
}
