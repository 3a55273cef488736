//! Tells users if a PostgreSQL cluster confirms entries that only its primary has. A failover would lose them.

use strongroom_commands::{
    Bus,
    worker::{Job, Next, StateReason, StepError},
};
use strongroom_domain::governance::Role;

use crate::reasons;

/// The job. It runs only if the log's location has several hosts.
pub(super) struct Replicas(pub(super) Bus);

impl Job for Replicas {
    const NAME: &'static str = "replicas";
    type Item = &'static str;
    type Scratch = ();

    fn items(&self) -> Vec<&'static str> {
        vec!["database"]
    }

    /// Nothing wakes the job, because the worker runs it every minute.
    async fn step(&self, _: &&'static str, (): &mut ()) -> Result<Next, StepError> {
        let log = self.0.log();
        if !log.commits_without_replica().await? {
            return Ok(Next::Done);
        }
        Ok(Next::Wait(
            StateReason::new(reasons::no_synchronous_replica()).alert(Role::Administrator),
        ))
    }
}
