//! Lets the worker run jobs on the command bus: wakes jobs after new entries of the log, and tells the
//! worker how to handle errors of commands, signers and checkpoints.

use crate::{Bus, CommandError, checkpoints::Uncovered, signers::OrderError};
use futures::{FutureExt as _, future::BoxFuture};
use std::time::Duration;
use strongroom_domain::{State, Timestamp};
use strongroom_job_worker::{Log, StepError, Wake};
use strongroom_node_clients::ReadState;
use strongroom_store::{Position, ReadError, Subscription};
use tokio::time::{sleep, timeout};

/// How often to look whether a log that has no new entries has stopped.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// A read that takes longer is cancelled and repeated, which loses nothing.
const READ_TIMEOUT: Duration = Duration::from_mins(1);
/// How long to wait before a log that is unavailable is read again.
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl Log for Bus {
    fn now(&self) -> Timestamp {
        Self::now(self)
    }

    fn durable(&self) -> BoxFuture<'_, ()> {
        Self::durable(self).boxed()
    }

    fn follow(&self, wake: Wake) -> BoxFuture<'static, String> {
        let log = self.log();
        let entries = log.subscribe(log.head().position.next().unwrap_or(Position::FIRST));
        follow(self.clone(), entries, wake).boxed()
    }
}

/// Calls `wake` for each event of each new entry. Retries while the log is unavailable. Returns why the log or the
/// bus has stopped.
async fn follow(bus: Bus, mut entries: Subscription, wake: Wake) -> String {
    let mut bus_stopped = bus.stopped();
    loop {
        let batch = tokio::select! {
            reason = log_stopped(&bus) => return reason,
            batch = timeout(READ_TIMEOUT, entries.next_batch()) => match batch {
                Ok(batch) => batch,
                Err(_elapsed) => continue,
            },
            Ok(reason) = bus_stopped.wait_for(Option::is_some) => {
                return reason.clone().unwrap_or_default();
            }
        };
        let batch = match batch {
            Ok(batch) => batch,
            Err(ReadError::Unavailable { .. }) => {
                sleep(RETRY_DELAY).await;
                continue;
            }
            Err(error) => return bus.log().stop_reason().unwrap_or_else(|| error.to_string()),
        };
        for record in batch {
            match crate::recorded(&record) {
                Ok(recorded) => recorded.each().for_each(|happened| wake(happened.stream)),
                Err(error) => return error.to_string(),
            }
        }
    }
}

/// Waits until the log has stopped, and returns why. Reads don't show this: if the database is gone, they hang or
/// fail as unavailable, for ever.
async fn log_stopped(bus: &Bus) -> String {
    loop {
        if let Some(reason) = bus.log().stop_reason() {
            return reason;
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// Runs blocking work on another thread.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    tokio::task::spawn_blocking(work).await.map_err(|panic| panic.to_string())?
}

impl ReadState for Bus {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.read(read)
    }
}

impl From<CommandError> for StepError {
    fn from(error: CommandError) -> Self {
        match error {
            CommandError::Refused(_) | CommandError::KeyReused { .. } => {
                Self::Failed(error.to_string())
            }
            CommandError::Conflict { reason } | CommandError::Unavailable { reason } => {
                Self::Unavailable(reason)
            }
            CommandError::Corrupt { reason } => Self::Corrupt(reason),
        }
    }
}

impl From<OrderError> for StepError {
    fn from(error: OrderError) -> Self {
        match error {
            OrderError::Unreachable { .. }
            | OrderError::Unvisited { .. }
            | OrderError::Lost { .. } => Self::Unavailable(error.to_string()),
            OrderError::Unknown { .. }
            | OrderError::Malformed { .. }
            | OrderError::OtherLog { .. } => Self::Failed(error.to_string()),
        }
    }
}

impl From<Uncovered> for StepError {
    fn from(error: Uncovered) -> Self {
        Self::Unavailable(error.to_string())
    }
}
