//! Opens an alert while the mirror (a read replica of the custody server) is *stale* or *halted*.
//! It is stale while it can't prove that its copy of the log is current, and halts if it detects a
//! fork.

use std::{sync::Arc, time::Duration};

use strongroom_api::application::{MirrorLink, views::MirrorState};
use strongroom_commands::{
    Bus,
    worker::{Job, Next, StateReason, StepError, after},
};
use strongroom_domain::governance::Role;

use crate::reasons;

/// How often the state is checked. Staleness comes with time, so no event announces it.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long a mirror may be stale before the alert opens, so that a restart raises none.
const STALE_ALERT_AFTER: Duration = Duration::from_secs(5);

/// The job that watches the mirror's state. It has one item.
pub(crate) struct Outages {
    pub(crate) link: Arc<MirrorLink>,
    pub(crate) bus: Bus,
}

impl Job for Outages {
    const NAME: &'static str = "mirror";
    type Item = &'static str;
    type Scratch = ();

    fn items(&self) -> Vec<&'static str> {
        vec!["log"]
    }

    async fn step(&self, _: &&'static str, (): &mut ()) -> Result<Next, StepError> {
        let reason = self.link.outage().unwrap_or_else(reasons::mirror_current);
        let wait = StateReason::new(reason).until(after(self.bus.now(), INTERVAL));
        Ok(Next::Wait(match self.link.state() {
            MirrorState::Current => wait,
            MirrorState::Stale => wait.alert(Role::Administrator).delayed(STALE_ALERT_AFTER),
            MirrorState::Halted => wait.alert(Role::SecurityOfficer),
        }))
    }
}
