//! Raises an alert when the job that scans a blockchain's blocks can't keep up with its tip. Both
//! the server and the observer service run such scans.

use crate::{Next, StateReason, StepError, after, reasons};
use std::time::Duration;
use strongroom_domain::{Network, Timestamp, governance::Role};

/// The pause after a failed step while the alert is open.
const RETRY_DELAY: Duration = Duration::from_secs(3);

/// Turns the result of a lagging scan's step into a short wait with an alert. That includes errors,
/// because a flaky node is never down long enough for an outage alert.
pub fn with_lag_alert(
    result: Result<Next, StepError>,
    network: Network,
    blocks_behind: u64,
    now: Timestamp,
) -> Result<Next, StepError> {
    let (cause, pause) = match result {
        Ok(Next::Continue) => (reasons::scan_catching_up(), Duration::ZERO),
        Err(StepError::Unavailable(cause)) => (cause, RETRY_DELAY),
        other => return other,
    };
    let wait = StateReason::new(reasons::scan_lagging(network, blocks_behind, cause));
    Ok(Next::Wait(wait.until(after(now, pause)).alert(Role::Administrator)))
}
