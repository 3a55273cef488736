//! The command bus loads, decides and appends. Nothing else in the server appends to the log.
//!
//! The bus keeps the state computed from the log in memory and decides under a lock, so decisions
//! and their appends have the same order. It releases the lock while the disk works, so a decision
//! can build on entries that aren't durable yet. It responds only when they are.
//!
//! Each entry names the one before it by its hash. If the log ends with another entry than the bus
//! expects, or if the log stops, the bus stops too, because its state may be wrong. A restart reads the
//! log again. There is no other recovery.
//!
//! A log must have only one bus, which the store ensures. If another writer appends nevertheless,
//! the bus notices at its next append and stops. Callers whose commands were decided meanwhile get
//! [`CommandError::Corrupt`].

mod core;
mod outcome;
mod request;
mod snapshot;

pub use outcome::{EventSummary, Outcome};
pub use request::{CommandError, IdempotencyKey, Request};
pub use snapshot::Snapshot;

use self::core::Core;
use crate::{LogClock, reasons};
use std::{
    cell::RefCell,
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_domain::{
    Actor, Command, ErrorCode, ProposalId, Refusal, State, Timestamp, UserId,
    approval_message::{self, Vote},
    proposal_context,
};
use strongroom_store::{AppendLog, Position, ReadError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use uuid::{NoContext, Uuid};

/// Commands that may wait for the disk at the same time. The sequencer's queue is longer, so an
/// overloaded bus refuses a command before it decides on it.
pub const MAX_PENDING: usize = 2048;

thread_local! {
    /// Borrowed while this thread runs a closure of [`Bus::read`], which holds the bus's lock.
    /// So a closure that uses a bus panics, instead of waiting for itself forever.
    static READING: RefCell<()> = const { RefCell::new(()) };
}

/// Clones share one bus.
#[derive(Clone)]
pub struct Bus(Arc<Inner>);

struct Inner {
    log: Arc<dyn AppendLog>,
    core: Mutex<Core>,
    permits: Arc<Semaphore>,
}

#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The log can be read, but this build can't apply the entry.
    #[error("entry {position}: {reason}")]
    Unreadable { position: u64, reason: String },
}

impl Bus {
    /// Returns when the whole log has been read.
    pub async fn open(
        log: Arc<dyn AppendLog>,
        clock: fn() -> Timestamp,
    ) -> Result<Self, LoadError> {
        Self::open_with_clock(log, LogClock::new(clock), None, &|_| ()).await
    }

    /// Like [`Self::open`], with the clock that dates the log's entries. Reads only the entries
    /// after the snapshot, unless it is of another log. Calls `report_progress` with the last entry of
    /// each page that was read.
    pub async fn open_with_clock(
        log: Arc<dyn AppendLog>,
        clock: LogClock,
        snapshot: Option<Snapshot>,
        report_progress: &(dyn Fn(Position) + Sync),
    ) -> Result<Self, LoadError> {
        let core = Core::load(log.as_ref(), clock, snapshot, report_progress).await?;
        Ok(Self(Arc::new(Inner {
            log,
            core: Mutex::new(core),
            permits: Arc::new(Semaphore::new(MAX_PENDING)),
        })))
    }

    pub fn log(&self) -> Arc<dyn AppendLog> {
        Arc::clone(&self.0.log)
    }

    /// How many entries the next start must read, because they are not in the snapshot.
    pub fn applied(&self) -> u64 {
        self.lock().applied()
    }

    /// Writes a [`Snapshot`]. Fails while a decided entry isn't durable, and once the bus has stopped.
    /// Nothing can be decided or read meanwhile, so call it only before or after serving.
    pub fn write_snapshot(&self, out: &mut dyn io::Write) -> io::Result<()> {
        self.lock().write_snapshot(self.0.log.head(), out)
    }

    /// Reads the state. It may include entries that aren't durable yet, so use it to prepare a
    /// command, but never to report an outcome. Panics if `look` uses a bus, because that would
    /// wait for the lock that this method holds.
    #[track_caller]
    pub fn read<T>(&self, look: impl FnOnce(&State) -> T) -> T {
        let core = self.lock();
        READING.with_borrow_mut(|()| look(&core.state))
    }

    /// Reads the state if all of its entries are durable, and returns `None` otherwise.
    pub fn read_settled<T>(&self, look: impl FnOnce(&State) -> T) -> Option<T> {
        let core = self.lock();
        let is_settled = core.state.head == self.0.log.head();
        is_settled.then(|| READING.with_borrow_mut(|()| look(&core.state)))
    }

    /// Returns the approval message that an approver reads and signs. Refused unless the proposal is open.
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
            // The approval message names the entry that opened the proposal by its hash. Until that entry is durable, a crash
            // can put another one in its place, and then the signature would be unusable.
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

    #[track_caller]
    pub fn now(&self) -> Timestamp {
        self.lock().now()
    }

    /// Makes an id for a new transfer or proposal, with the date of the log's clock. This server's can be years ahead,
    /// and `Uuid::now_v7` goes on from its latest time until a restart. Readers of the log refuse such ids.
    #[track_caller]
    pub fn new_id(&self) -> Uuid {
        let now = Duration::from_micros(self.now().micros());
        Uuid::new_v7(uuid::Timestamp::from_unix(NoContext, now.as_secs(), now.subsec_nanos()))
    }

    pub(crate) fn clock(&self) -> LogClock {
        self.lock().clock.clone()
    }

    /// Receives the reason when the bus stops.
    pub fn stopped(&self) -> watch::Receiver<Option<String>> {
        self.lock().stopped.subscribe()
    }

    /// Decides on a command and appends its entry. Returns when that is durable. Dropping the future
    /// doesn't undo the command.
    pub async fn execute(&self, request: Request) -> Result<Outcome, CommandError> {
        let permits = Arc::clone(&self.0.permits);
        let permit = permits.try_acquire_owned().map_err(|_| CommandError::Unavailable {
            reason: format!("{MAX_PENDING} commands already wait for the log: try again later"),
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

    /// Executes a command of one of the server's jobs.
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

    /// Decides on a request and waits until its entry is durable. `guards` are the request's place among
    /// [`MAX_PENDING`] and its idempotency key, which stay taken until then.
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
        // The append continues even if the caller goes away. So a separate task waits for it, and
        // holds the permit and the idempotency key until then.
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
                reason: "a request with this idempotency key is running".to_owned(),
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
