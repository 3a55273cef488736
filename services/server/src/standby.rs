//! The hot standby. While another server holds the log, this one follows it through a read-only
//! connection, so that it has almost nothing to replay when it takes over.
//!
//! Nothing that a standby has read is trusted at takeover: the bus and the projections check that the
//! log contains their last entry, and start over otherwise.

use std::{convert::Infallible, sync::Arc, time::Duration};

use strongroom_api::{
    components::{HEARTBEAT_INTERVAL, ServerName},
    config::Config,
};
use strongroom_commands::bus::{LoadError, Snapshot, SnapshotFile};
use strongroom_projections::Projections;
use strongroom_secrets::Sealer;
use strongroom_service::state::ServerState;
use strongroom_store::{
    AppendLog, Head, LogLocation, OpenError, PAGE_LIMIT, Position, RawLog, ReadError, Record,
    StoreOptions, backend::Continuity,
};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};

use crate::{
    SNAPSHOT_AFTER_ENTRIES, ServeError,
    data_directory::{DataDirectory, DirectoryLock},
    log_backend,
};

/// How often a standby tries to acquire the log.
const ACQUIRE_INTERVAL: Duration = Duration::from_secs(1);
/// How often it looks for new entries, once it has caught up.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a read may hang before the standby reconnects.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The same for the first read, which waits for each unresponsive host while it looks for the primary.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The shortest time between two of its snapshots.
const SNAPSHOT_INTERVAL: Duration = Duration::from_hours(1);

/// Publishes how many entries a standby has yet to apply. `None` if the server isn't a standby, or
/// can't read the log.
pub(crate) type LagSender = watch::Sender<Option<u64>>;

/// A log that only this server can append to.
pub(crate) struct AcquiredLog {
    pub(crate) log: Arc<dyn AppendLog>,
    /// The state that this server built as a standby, if it was one.
    pub(crate) followed: Option<Box<Snapshot>>,
    pub(crate) lock: DirectoryLock,
}

/// Opens the log for appending, and follows it as a standby while another server holds it.
///
/// A standby doesn't listen, so load balancers see it as unavailable. This also waits while a
/// PostgreSQL cluster has no primary. On SQLite, a locked log is an error instead.
pub(crate) async fn acquire_log(
    config: &Config,
    directory: &DataDirectory,
    snapshots: &SnapshotFile,
    sealer: &Arc<Sealer>,
    lag: &LagSender,
) -> Result<AcquiredLog, ServeError> {
    let (location, options) = (config.log_location(), config.log_options());
    loop {
        match log_backend::open(&location, &options).await {
            Ok(log) => return Ok(AcquiredLog { log, followed: None, lock: directory.lock()? }),
            Err(OpenError::Locked { .. }) if !matches!(location, LogLocation::Sqlite(_)) => break,
            Err(OpenError::Unavailable(reason)) if location.is_postgres_cluster() => {
                tracing::warn!(%location, reason, "standby: the log's database is unavailable");
                sleep(ACQUIRE_INTERVAL).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
    // Locked first, so that a second process in this directory sends no heartbeat.
    let lock = directory.lock()?;
    tokio::select! {
        acquired = Box::pin(stand_by(config, directory, snapshots, lock, lag)) => acquired,
        never = Box::pin(send_heartbeats(config, sealer, lag)) => match never {},
    }
}

/// Tells the active server that this standby runs, for as long as it does. A failure is only
/// logged, because the active server then raises an alert.
async fn send_heartbeats(config: &Config, sealer: &Arc<Sealer>, lag: &LagSender) -> Infallible {
    let (location, options) = (config.log_location(), config.log_options());
    let name = ServerName::new(config);
    let mut shared = None;
    loop {
        let heartbeat = async {
            if shared.is_none() {
                shared = ServerState::open_shared(&location, &options, Arc::clone(sealer)).await?;
            }
            let Some(state) = &shared else { return Ok(()) };
            let lag = *lag.borrow();
            name.send_heartbeat(state, lag).await
        };
        let result = timeout(FIRST_READ_TIMEOUT, heartbeat).await;
        if !matches!(result, Ok(Ok(()))) {
            tracing::warn!(?result, "can't send a heartbeat to the active server");
            // The database may have another primary now.
            shared = None;
        }
        sleep(HEARTBEAT_INTERVAL).await;
    }
}

/// Follows the log until the other server releases it.
async fn stand_by(
    config: &Config,
    directory: &DataDirectory,
    snapshots: &SnapshotFile,
    lock: DirectoryLock,
    lag: &LagSender,
) -> Result<AcquiredLog, ServeError> {
    let (location, options) = (config.log_location(), config.log_options());
    let mut standby = Standby::open(directory, snapshots, lock).await?;
    tracing::warn!(%location, "standby: following the log, which another server has");
    // Both run at once, because an unresponsive host would make each of them hold up the other.
    let acquired = Notify::new();
    let (log, ()) = tokio::try_join!(
        wait_for_lock(&location, &options, lag.subscribe(), &acquired),
        standby.follow(config, snapshots, lag, &acquired),
    )?;
    lag.send_replace(None);
    let (last_entry, entries_behind) = (log.head().position, standby.replay.behind(log.head()));
    tracing::warn!(%location, %last_entry, entries_behind, "acquired the log: this server is taking over");
    Ok(AcquiredLog { log, followed: Some(Box::new(standby.replay.state)), lock: standby.lock })
}

/// Opens the log once the other server has released it, and notifies `acquired`.
async fn wait_for_lock(
    location: &LogLocation,
    options: &StoreOptions,
    lag: watch::Receiver<Option<u64>>,
    acquired: &Notify,
) -> Result<Arc<dyn AppendLog>, ServeError> {
    loop {
        sleep(ACQUIRE_INTERVAL).await;
        // A restarted server is ready sooner than a standby that is still replaying, as after an upgrade.
        if lag.borrow().is_some_and(|behind| behind > SNAPSHOT_AFTER_ENTRIES) {
            continue;
        }
        match log_backend::open(location, options).await {
            Ok(log) => {
                acquired.notify_one();
                return Ok(log);
            }
            Err(OpenError::Locked { .. }) => {}
            // The database is unreachable, restarting or failing over.
            Err(OpenError::Unavailable(reason)) => {
                tracing::warn!(%location, reason, "standby: the log's database is unavailable");
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// A server that waits for the log.
struct Standby {
    replay: ReadOnlyReplay,
    /// The last entry in the snapshot file.
    saved: Position,
    next_snapshot: Instant,
    lock: DirectoryLock,
}

impl Standby {
    async fn open(
        directory: &DataDirectory,
        snapshots: &SnapshotFile,
        lock: DirectoryLock,
    ) -> Result<Self, ServeError> {
        let state = snapshots.read().await.unwrap_or_default();
        let saved = state.head().position;
        let replay = ReadOnlyReplay::new(state, Some(Projections::open(directory.read_model())?));
        Ok(Self { replay, saved, next_snapshot: Instant::now(), lock })
    }

    /// Applies new entries until `acquired` is notified. Fails if an entry is corrupt or unknown to
    /// this build, because the server couldn't take over either.
    async fn follow(
        &mut self,
        config: &Config,
        snapshots: &SnapshotFile,
        lag: &LagSender,
        acquired: &Notify,
    ) -> Result<(), ServeError> {
        let mut pause = Duration::ZERO;
        loop {
            let reading = async {
                sleep(std::mem::take(&mut pause)).await;
                let limit =
                    if self.replay.reader.is_some() { READ_TIMEOUT } else { FIRST_READ_TIMEOUT };
                timeout(limit, self.replay.read(config)).await
            };
            // Only reading can be canceled without losing state.
            let read = tokio::select! {
                biased;
                () = acquired.notified() => return Ok(()),
                read = reading => read,
            };
            let timed_out = |_| Err(ReadError::Unavailable { reason: "no response".to_owned() });
            let (end, page) = match read.unwrap_or_else(timed_out) {
                Ok(read) => read,
                Err(ReadError::Unavailable { reason }) => {
                    tracing::warn!(reason, "standby: can't read the log");
                    self.replay.reader = None;
                    lag.send_replace(None);
                    pause = ACQUIRE_INTERVAL;
                    continue;
                }
                Err(error) => return Err(LoadError::from(error).into()),
            };
            self.replay.apply(end, &page).await?;
            let behind = self.replay.behind(end);
            // Saved first, because an upgrade stops the active server once the gauge is 0.
            if behind == 0 && self.save_if_due(snapshots).await {
                continue;
            }
            lag.send_replace(Some(behind));
            if behind == 0 {
                pause = POLL_INTERVAL;
            }
        }
    }

    /// Returns whether a snapshot was due.
    async fn save_if_due(&mut self, snapshots: &SnapshotFile) -> bool {
        let position = self.replay.state.head().position;
        // The position is lower if the replay has started over.
        let unsaved = position.get().checked_sub(self.saved.get()).unwrap_or(position.get());
        let is_due = unsaved >= SNAPSHOT_AFTER_ENTRIES && Instant::now() >= self.next_snapshot;
        if is_due {
            self.replay.state = snapshots.save(std::mem::take(&mut self.replay.state)).await;
            (self.saved, self.next_snapshot) = (position, Instant::now() + SNAPSHOT_INTERVAL);
        }
        is_due
    }
}

/// Replays a log that another process may be appending to. After a restart, the state and the
/// projections can be at different entries.
pub(crate) struct ReadOnlyReplay {
    pub(crate) state: Snapshot,
    projections: Option<Projections>,
    reader: Option<Box<dyn RawLog>>,
}

impl ReadOnlyReplay {
    pub(crate) const fn new(state: Snapshot, projections: Option<Projections>) -> Self {
        Self { state, projections, reader: None }
    }

    /// Returns the last entry that both the state and the projections have.
    pub(crate) fn position(&self) -> Position {
        let projected = self.projections.as_ref().map(|projections| projections.head().position);
        self.state.head().position.min(projected.unwrap_or(Position::LAST))
    }

    /// Returns how many entries up to `end` have yet to be applied.
    pub(crate) fn behind(&self, end: Head) -> u64 {
        end.position.get().saturating_sub(self.position().get())
    }

    /// Returns the log's head, and the verified page of entries after [`Self::position`].
    pub(crate) async fn read(&mut self, config: &Config) -> Result<(Head, Vec<Record>), ReadError> {
        let after = self.position();
        let reader = if let Some(reader) = &mut self.reader {
            reader
        } else {
            let opened = log_backend::audit(&config.log_location(), &config.log_options()).await;
            let unavailable =
                |error: OpenError| ReadError::Unavailable { reason: error.to_string() };
            self.reader.insert(opened.map_err(unavailable)?)
        };
        let end = reader.head().await?;
        let Some(next) = after.next().filter(|next| *next <= end.position) else {
            return Ok((end, Vec::new()));
        };
        let stored_after = i64::try_from(after.get()).unwrap_or(i64::MAX);
        let mut continuity = Continuity::from(next);
        let mut page = Vec::new();
        for row in reader.raw_after(stored_after, PAGE_LIMIT).await? {
            let record = Record::checked(continuity.next(), row.entry, row.payload)?;
            continuity.follow(&record)?;
            page.push(record);
        }
        if page.is_empty() {
            return Err(ReadError::Unavailable { reason: format!("entry {next} is missing") });
        }
        Ok((end, page))
    }

    /// Applies what [`Self::read`] returned. Starts over if the log has another history.
    pub(crate) async fn apply(&mut self, end: Head, page: &[Record]) -> Result<(), ServeError> {
        let Self { state, projections, .. } = self;
        let project = async {
            let Some(projections) = projections else { return Ok(()) };
            if let Some(records) = continuation(projections.head(), end, page) {
                // Also without records, because an interrupted build may lack only its indexes.
                projections.extend(records.to_vec(), end.position).await?;
            } else {
                tracing::warn!("the projections belong to another history; rebuilding them");
                projections.empty().await?;
            }
            Ok(())
        };
        let replay = async {
            let Some(records) = continuation(state.head(), end, page) else {
                tracing::warn!("the state belongs to another history; rebuilding it");
                *state = Snapshot::default();
                return Ok(());
            };
            Ok(records.iter().try_for_each(|record| state.apply(record))?)
        };
        // The projections are written on another thread, which must start first.
        let (projected, replayed): (Result<(), ServeError>, Result<(), ServeError>) =
            tokio::join!(biased; project, replay);
        replayed.and(projected)
    }
}

/// Returns the records of `page` that follow `own`, or `None` if the log, which ends at `end`,
/// doesn't contain `own`, as after a rollback. The page must not start beyond the entry after `own`.
fn continuation(own: Head, end: Head, page: &[Record]) -> Option<&[Record]> {
    if own.position >= end.position && own != end {
        return None;
    }
    let (_, new) =
        page.split_at(page.partition_point(|record| record.entry.position <= own.position));
    new.first().is_none_or(|next| next.entry.prev == own.leaf).then_some(new)
}

#[cfg(test)]
mod tests {
    use strongroom_domain::{Digest, Timestamp};
    use strongroom_eventlog::EntryRef;

    use super::*;

    /// Returns three chained records, and the head after each.
    fn history(actor: &str) -> (Vec<Record>, Vec<Head>) {
        let (mut records, mut heads) = (Vec::new(), vec![Head::EMPTY]);
        for index in 0..3 {
            let (position, prev) = (heads[index].position.next().unwrap(), heads[index].leaf);
            let (time, payload_root) = (Timestamp::EPOCH, Digest::ZERO);
            let entry = EntryRef { position, time, actor, payload_root, prev };
            let bytes = entry.encode().unwrap();
            records.push(Record { entry: entry.to_entry(), bytes, payload: Vec::new() });
            heads.push(Head { position, leaf: records[index].leaf() });
        }
        (records, heads)
    }

    #[test]
    fn a_standby_continues_only_the_logs_own_history() {
        let (records, heads) = history("worker");
        let (_, forked) = history("genesis");
        for applied in 0..=3 {
            assert_eq!(continuation(heads[applied], heads[3], &records), Some(&records[applied..]));
        }
        assert_eq!(continuation(forked[2], heads[3], &records), None);
        assert_eq!(continuation(forked[3], heads[3], &[]), None);
        assert_eq!(continuation(heads[3], heads[2], &[]), None, "the log was rolled back");
    }
}
