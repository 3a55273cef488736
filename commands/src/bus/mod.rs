//! The command bus, which loads the log, decides commands and appends their entries. Nothing else
//! in the server appends to the log.
//!
//! The bus keeps the state derived from the log in memory and decides under a lock, so appends
//! happen in the same order as decisions. It releases the lock during disk I/O, so a decision can
//! build on entries that aren't durable yet. It responds only once they are.
//!
//! Each entry references its predecessor by hash. If the log's head isn't the one that the bus
//! expects, or if the log stops, the bus stops too, because its state may be wrong. The only
//! recovery is a restart, which reloads the log.
//!
//! A log must have only one bus, which the store enforces. If another writer appends anyway, the
//! bus detects it on its next append and stops. Callers whose commands were decided in the meantime
//! get [`CommandError::Stopped`].

mod core;
mod outcome;
mod replica;
mod request;
mod snapshot;
mod snapshot_file;

pub use outcome::{EventSummary, Outcome};
pub use replica::{Replica, ReplicationError};
pub use request::{CommandError, IdempotencyKey, Request};
pub use snapshot::Snapshot;
pub use snapshot_file::SnapshotFile;

use self::core::Core;
use crate::{LogClock, claims::ClaimQueue, reasons};
use std::{
    cell::RefCell,
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_domain::{
    Actor, Command, ErrorCode, Event, ProposalId, Refusal, State, Stream, Timestamp, UserId,
    approval_message::{self, Vote},
    proposal_context,
};
use strongroom_store::{AppendLog, Position, ReadError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use uuid::{NoContext, Uuid};

/// The maximum number of commands that can wait for the disk at once. The sequencer's queue is
/// longer, so an overloaded bus rejects a command before deciding it.
pub const MAX_PENDING: usize = 2048;

thread_local! {
    /// Borrowed while this thread runs a closure passed to [`Bus::read`], which holds the bus's
    /// lock. A closure that uses a bus therefore panics instead of deadlocking.
    static READING: RefCell<()> = const { RefCell::new(()) };
}

/// A handle to the command bus, the server's only write path to the log. Clones share one bus.
#[derive(Clone)]
pub struct Bus(Arc<Inner>);

struct Inner {
    log: Arc<dyn AppendLog>,
    core: Mutex<Core>,
    permits: Arc<Semaphore>,
    claim_queue: ClaimQueue,
}

/// Why the bus couldn't load the log.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant documents its fields")]
pub enum LoadError {
    /// The store failed to read the log.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// This build can't decode or apply the entry at `position`, for the given `reason`.
    #[error("entry {position}: {reason}")]
    Unreadable { position: u64, reason: String },
}

impl Bus {
    /// Opens a bus by replaying the whole log. `clock` timestamps new entries.
    pub async fn open(
        log: Arc<dyn AppendLog>,
        clock: fn() -> Timestamp,
    ) -> Result<Self, LoadError> {
        Self::open_with_clock(log, LogClock::new(clock), None, &|_| ()).await
    }

    /// Like [`Self::open`], but with a shared [`LogClock`] and an optional snapshot.
    ///
    /// Replays only the entries after the snapshot, unless it belongs to another log. Calls
    /// `report_progress` with the starting position, and then with the last position of each page.
    pub async fn open_with_clock(
        log: Arc<dyn AppendLog>,
        clock: LogClock,
        snapshot: Option<Snapshot>,
        report_progress: &(dyn Fn(Position) + Sync),
    ) -> Result<Self, LoadError> {
        let core = Box::pin(Core::load(log.as_ref(), clock, snapshot, report_progress)).await?;
        Ok(Self(Arc::new(Inner {
            log,
            core: Mutex::new(core),
            permits: Arc::new(Semaphore::new(MAX_PENDING)),
            claim_queue: ClaimQueue::default(),
        })))
    }

    pub(crate) fn claim_queue(&self) -> &ClaimQueue {
        &self.0.claim_queue
    }

    /// Returns the underlying log, for reading. Only the bus may append to it.
    pub fn log(&self) -> Arc<dyn AppendLog> {
        Arc::clone(&self.0.log)
    }

    /// Returns the number of entries that aren't in the snapshot, which the next start must replay.
    pub fn applied(&self) -> u64 {
        self.lock().applied()
    }

    /// Writes a [`Snapshot`]. This blocks all decisions and reads, so call it only before or after
    /// serving.
    ///
    /// Fails if a decided entry isn't durable yet, or if the bus has stopped.
    pub fn write_snapshot(&self, out: &mut dyn io::Write) -> io::Result<()> {
        self.lock().write_snapshot(self.0.log.head(), out)
    }

    /// Reads the state. It may include entries that aren't durable yet, so use it to prepare a
    /// command, but never to report an outcome.
    ///
    /// # Panics
    ///
    /// If `look` uses a bus, which would deadlock on the lock that this method holds.
    #[track_caller]
    pub fn read<T>(&self, look: impl FnOnce(&State) -> T) -> T {
        let core = self.lock();
        READING.with_borrow_mut(|()| look(&core.state))
    }

    /// Returns the events or the refusal that executing `command` would produce now, and records
    /// nothing. Previews must use this, because `decide` alone omits the chain-specific rules.
    #[track_caller]
    pub fn dry_run(&self, mut command: Command) -> Result<Vec<(Stream, Event)>, Refusal> {
        let core = self.lock();
        core.decide(&mut command, core.now())
    }

    /// Like [`Self::dry_run`], for an order that needn't be signed yet.
    #[track_caller]
    pub fn preview_order(&self, command: &Command) -> Result<Vec<(Stream, Event)>, Refusal> {
        let core = self.lock();
        strongroom_chains::preview_order(&core.state, command, core.now())
    }

    /// Reads the state if all of its entries are durable, and returns `None` otherwise.
    pub fn read_settled<T>(&self, look: impl FnOnce(&State) -> T) -> Option<T> {
        let core = self.lock();
        let is_settled = core.state.head == self.0.log.head();
        is_settled.then(|| READING.with_borrow_mut(|()| look(&core.state)))
    }

    /// Returns the approval message that an approver reads and signs. Refused unless the proposal
    /// is open.
    pub fn approval_message(
        &self,
        proposal: ProposalId,
        vote: Vote,
        approver: UserId,
    ) -> Result<String, Refusal> {
        let durable = self.0.log.head().position;
        self.read(|state| {
            let context = proposal_context(state, proposal)?;
            let votes = state.proposals.get(&proposal).and_then(|proposal| proposal.votes());
            // The approval message includes the hash of the entry that opened the proposal. Until
            // that entry is durable, a crash can replace it, which would invalidate the signature.
            let votes = votes.filter(|_| context.opened_at.position <= durable);
            let not_open =
                || Refusal::new(ErrorCode::ProposalNotOpen, reasons::proposal_not_open(proposal));
            let votes = votes.ok_or_else(not_open)?;
            Ok(approval_message::approval(state, &context, votes, vote, approver))
        })
    }

    /// Waits until every entry decided so far is in the log, or until the bus has stopped.
    pub async fn durable(&self) {
        let (decided, mut stopped) = {
            let core = self.lock();
            (core.state.head.position, core.stopped.subscribe())
        };
        if decided == Position::START {
            return;
        }
        // Waits for the entry without reading it, because a read of the log may hang.
        let mut entries = self.0.log.subscribe(decided);
        tokio::select! {
            () = entries.ready() => {}
            _ = stopped.wait_for(Option::is_some) => {}
        }
    }

    /// Returns the log's current time, which is never before the last entry's.
    #[track_caller]
    pub fn now(&self) -> Timestamp {
        self.lock().now()
    }

    /// Generates a version 7 UUID for a new transfer or proposal, timestamped by the log's clock.
    ///
    /// `Uuid::now_v7` won't do: the host's clock can jump years ahead, that function never goes
    /// back until a restart, and readers of the log reject IDs from the future.
    #[track_caller]
    pub fn new_id(&self) -> Uuid {
        let now = Duration::from_micros(self.now().micros());
        Uuid::new_v7(uuid::Timestamp::from_unix(NoContext, now.as_secs(), now.subsec_nanos()))
    }

    pub(crate) fn clock(&self) -> LogClock {
        self.lock().clock.clone()
    }

    /// Returns a channel that receives the reason when the bus stops.
    pub fn stopped(&self) -> watch::Receiver<Option<String>> {
        self.lock().stopped.subscribe()
    }

    /// Decides a command, appends its entry and returns once the entry is durable. Dropping the
    /// future doesn't undo the command.
    pub async fn execute(&self, request: Request) -> Result<Outcome, CommandError> {
        let permits = Arc::clone(&self.0.permits);
        let permit = permits.try_acquire_owned().map_err(|_| CommandError::Unavailable {
            reason: format!("{MAX_PENDING} commands are waiting for the log: try again later"),
        })?;
        let Some(key) = request.idempotency.clone() else {
            return self.run(request, (permit, None)).await;
        };
        let key_lock = KeyLock::take(&self.0, &key)?;
        match self.stored_outcome(&key).await? {
            Some(outcome) => Ok(outcome),
            None => self.run(request, (permit, Some(key_lock))).await,
        }
    }

    /// Executes a command on behalf of one of the server's jobs.
    pub(crate) async fn record(&self, command: Command) -> Result<Outcome, CommandError> {
        self.execute(Request::new(command, Actor::Worker)).await
    }

    /// Returns the outcome of an earlier request with this key, or `None` if there was none. If
    /// that request was refused, returns the refusal as an error again.
    pub async fn stored_outcome(
        &self,
        key: &IdempotencyKey,
    ) -> Result<Option<Outcome>, CommandError> {
        let Some(stored) = self.0.log.outcome(&key.caller, &key.key).await? else {
            return Ok(None);
        };
        if *stored.request_sha256.as_bytes() != key.request_sha256.0 {
            return Err(CommandError::KeyReused { key: key.key.clone() });
        }
        Outcome::stored(&stored).map(Some)
    }

    /// Decides a request and waits until its entry is durable. Until then it holds `guards`: one of
    /// the [`MAX_PENDING`] permits, and the lock on the request's idempotency key.
    async fn run(
        &self,
        request: Request,
        guards: (OwnedSemaphorePermit, Option<KeyLock>),
    ) -> Result<Outcome, CommandError> {
        let (outcome, appending) = {
            let mut core = self.lock();
            let (outcome, append) = core.prepare(request)?;
            let Some(append) = append else { return outcome.into_result() };
            // Queued under the lock, so that appends have the same order as decisions.
            (outcome, self.0.log.append(append))
        };
        // The append continues even if the caller drops this future, so a separate task awaits it
        // and holds the permit and the idempotency key until it completes.
        let bus = self.clone();
        let done = tokio::spawn(async move {
            let appended = appending.await;
            let appended =
                appended.map_err(|error| bus.lock().stop(format!("an append failed: {error}")));
            drop(guards);
            appended
        });
        done.await.map_err(|_| CommandError::Corrupt {
            reason: "the task that waited for the log panicked".to_owned(),
        })??;
        outcome.into_result()
    }

    #[track_caller]
    fn lock(&self) -> MutexGuard<'_, Core> {
        let is_reading = READING.with(|reading| reading.try_borrow().is_err());
        assert!(
            !is_reading,
            "a closure of Bus::read used a bus, and would wait for itself forever"
        );
        // A thread that panicked under the lock may have left a decision half applied.
        self.0.core.lock().unwrap_or_else(|poisoned: PoisonError<_>| {
            let mut core = poisoned.into_inner();
            let _ = core.stop("a decision or a read panicked".to_owned());
            core
        })
    }
}

/// Refuses other requests with the same idempotency key until it is dropped.
struct KeyLock {
    inner: Arc<Inner>,
    name: (String, String),
}

impl KeyLock {
    fn take(inner: &Arc<Inner>, key: &IdempotencyKey) -> Result<Self, CommandError> {
        let name = (key.caller.clone(), key.key.clone());
        let mut core = inner.core.lock().unwrap_or_else(PoisonError::into_inner);
        if core.running.insert(name.clone()) {
            Ok(Self { inner: Arc::clone(inner), name })
        } else {
            Err(CommandError::Conflict {
                reason: "a request with this idempotency key is in progress".to_owned(),
            })
        }
    }
}

impl Drop for KeyLock {
    fn drop(&mut self) {
        let mut core = self.inner.core.lock().unwrap_or_else(PoisonError::into_inner);
        core.running.remove(&self.name);
    }
}
