//! Keeps the projections up to date, and opens an alert while they can't be written.

use strongroom_commands::{
    Bus,
    worker::{Job, Next, StateReason, StepError, Worker},
};
use strongroom_domain::governance::Role;
use strongroom_projections::Projections;
use tokio::task::JoinSet;

use crate::{ServeError, reasons};

const ITEM: &str = "read.db";

/// Spawns the task that keeps the projections up to date. It ends only on a permanent failure.
pub(super) fn follow_log(
    projections: Projections,
    bus: &Bus,
    worker: &mut Worker,
) -> JoinSet<ServeError> {
    let log = bus.log();
    let mut write_error = projections.write_error();
    let check = worker.start(ProjectionHealth(projections.clone()));
    let report = async move {
        while write_error.changed().await.is_ok() && check.send(ITEM).is_ok() {}
        Ok(())
    };
    JoinSet::from_iter([async move {
        match tokio::try_join!(projections.run(log), report) {
            // The log has stopped, and the worker reports why.
            Ok(_) => std::future::pending::<ServeError>().await,
            Err(error) => ServeError::from(error),
        }
    }])
}

struct ProjectionHealth(Projections);

impl Job for ProjectionHealth {
    const NAME: &'static str = "projections";
    type Item = &'static str;
    type Scratch = ();

    fn items(&self) -> Vec<&'static str> {
        vec![ITEM]
    }

    async fn step(&self, _: &&'static str, (): &mut ()) -> Result<Next, StepError> {
        let Some(error) = self.0.write_error().borrow().clone() else { return Ok(Next::Done) };
        let reason = reasons::projections_unwritable().with_diagnostic(error);
        Ok(Next::Wait(StateReason::new(reason).alert(Role::Administrator)))
    }
}
