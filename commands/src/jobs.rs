//! Connects the worker to the command bus: wakes jobs on new log entries, and maps the errors of
//! commands, signers and checkpoints to step errors.

use crate::{Bus, CommandError, PortError, checkpoints::NotWitnessed, signers::SignerCallError};
use futures::{FutureExt as _, future::BoxFuture};
use std::{collections::BTreeSet, time::Duration};
use strongroom_domain::{RecordedEntry, State, Timestamp, UnreadableEntry, reason::ReasonRenderer};
use strongroom_rpc::ReadState;
use strongroom_store::{Position, ReadError, Record, Subscription};
use strongroom_worker::{Log, StepError, Wake};
use tokio::time::{sleep, timeout};

/// How often to check whether an idle log has stopped.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// The read timeout. A canceled read is retried, and loses nothing.
const READ_TIMEOUT: Duration = Duration::from_mins(1);
/// How long to wait before a log that is unavailable is read again.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// How much each entry after the first adds to [`gathering_time`]. Batching starts only once
/// entries arrive faster than this, which takes about four withdrawals per second.
const GATHERING_PER_ENTRY: Duration = Duration::from_millis(25);
const MAX_GATHERING: Duration = Duration::from_millis(250);

/// Returns the interval between the starts of two steps that cost the same for one entry as for
/// many, such as checkpoint rounds. It grows with the number of entries in a step, so nothing waits
/// while the log is quiet.
pub(crate) fn gathering_time(entries: u64) -> Duration {
    let further_entries = u32::try_from(entries.saturating_sub(1)).unwrap_or(u32::MAX);
    GATHERING_PER_ENTRY.saturating_mul(further_entries).min(MAX_GATHERING)
}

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

    fn with_renderer(&self, render: &mut dyn FnMut(ReasonRenderer<'_>)) {
        self.read(|state| render(ReasonRenderer::new(state)));
    }
}

/// Calls `wake` for each stream that has new events. Retries while the log is unavailable. Returns
/// why the log or the bus has stopped.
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
        let mut streams = BTreeSet::new();
        for Record { entry, payload, .. } in batch {
            match RecordedEntry::streams(&payload) {
                Ok(entry_streams) => streams.extend(entry_streams),
                Err(reason) => {
                    return UnreadableEntry { position: entry.position, reason }.to_string();
                }
            }
        }
        streams.into_iter().for_each(&wake);
    }
}

/// Waits until the log has stopped, and returns why. Reads don't reveal this: if the database is
/// gone, they hang or fail as unavailable forever.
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
    work: impl FnOnce() -> Result<T, PortError> + Send + 'static,
) -> Result<T, PortError> {
    tokio::task::spawn_blocking(work).await?
}

impl ReadState for Bus {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.read(read)
    }
}

impl From<CommandError> for StepError {
    fn from(error: CommandError) -> Self {
        match error {
            CommandError::Refused(refusal) => refusal.into(),
            CommandError::KeyReused { .. } => Self::failed(error),
            CommandError::Conflict { reason } | CommandError::Unavailable { reason } => {
                Self::unavailable(reason)
            }
            CommandError::Stopped { reason } | CommandError::Corrupt { reason } => {
                Self::Corrupt(reason)
            }
        }
    }
}

impl From<SignerCallError> for StepError {
    fn from(error: SignerCallError) -> Self {
        match error {
            SignerCallError::Unreachable { .. }
            | SignerCallError::NeedsOfflineSession { .. }
            | SignerCallError::Lost { .. } => Self::Unavailable(error.reason()),
            SignerCallError::Unknown { .. }
            | SignerCallError::Malformed { .. }
            | SignerCallError::OtherLog { .. } => Self::Failed(error.reason()),
        }
    }
}

impl From<NotWitnessed> for StepError {
    fn from(error: NotWitnessed) -> Self {
        Self::Unavailable(error.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_busy_log_gathers_entries() {
        assert_eq!(gathering_time(0), Duration::ZERO);
        assert_eq!(gathering_time(1), Duration::ZERO);
        assert_eq!(gathering_time(2), GATHERING_PER_ENTRY);
        assert_eq!(gathering_time(u64::MAX), MAX_GATHERING);
    }
}
