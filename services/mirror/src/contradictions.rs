//! Opens an alert when the mirror, a read replica that verifies the log, has caught the custody
//! server in a false claim (a *contradiction*).
//!
//! The affected request only fails and is retried, so without the alert a compromised server could
//! keep trying unnoticed. No event resolves a contradiction, so the alert closes after a fixed
//! time.

use std::time::Duration;

use strongroom_api::application::{ContradictionKind, Contradictions};
use strongroom_commands::{
    Bus,
    worker::{Job, Next, StateReason, StepError, after},
};
use strongroom_domain::governance::Role;
use strongroom_service::clock;

use crate::{reasons, repeated_orders::OPEN_FOR_S};

/// How often the record is read. No log entry announces a contradiction.
const INTERVAL: Duration = Duration::from_secs(2);

/// The job that turns contradictions into alerts.
pub(crate) struct ContradictionAlerts {
    pub(crate) contradictions: Contradictions,
    pub(crate) bus: Bus,
}

impl Job for ContradictionAlerts {
    const NAME: &'static str = "contradictions";
    type Item = ContradictionKind;
    type Scratch = ();

    fn items(&self) -> Vec<ContradictionKind> {
        ContradictionKind::ALL.into()
    }

    async fn step(&self, kind: &ContradictionKind, (): &mut ()) -> Result<Next, StepError> {
        let wait = match self.contradictions.newest(*kind) {
            Some((at, reason)) if clock::now() < at.plus_seconds(OPEN_FOR_S) => {
                StateReason::new(reason).alert(Role::SecurityOfficer)
            }
            Some(_) | None => StateReason::new(reasons::no_contradiction()),
        };
        Ok(Next::Wait(wait.until(after(self.bus.now(), INTERVAL))))
    }
}
