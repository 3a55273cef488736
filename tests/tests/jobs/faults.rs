//! Fault injection. In these tests, every call that a job makes outside its own process, such as to
//! a node or a signer, goes through [`Faults`]. It counts the calls and makes one of them fail: the
//! request or its response is lost, the call hangs, or the server is killed at that point. Calls to
//! the log are treated the same way ([`FaultyLog`]).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use strongroom_domain::RecordedEntry;
use strongroom_eventlog::{Digest, Head, Position, Tile};
use strongroom_harness::logged;
use strongroom_store::{
    Append, AppendError, AppendLog, Appended, BoxFuture, ReadError, ReadLog, Record, StoredOutcome,
    Subscription, async_trait,
};
use strongroom_store_testkit::MemoryLog;
use tokio::sync::watch;

/// What goes wrong with a call. `Before` and `After` refer to the call's effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    RequestLost,
    ResponseLost,
    HangBefore,
    HangAfter,
    CrashBefore,
    CrashAfter,
}

pub(crate) const FAULTS: [Fault; 6] = [
    Fault::RequestLost,
    Fault::ResponseLost,
    Fault::HangBefore,
    Fault::HangAfter,
    Fault::CrashBefore,
    Fault::CrashAfter,
];

impl Fault {
    const fn is_after(self) -> bool {
        matches!(self, Self::ResponseLost | Self::HangAfter | Self::CrashAfter)
    }
}

pub(crate) struct NoResponse;

/// Counts the jobs' outgoing calls, and makes one of them fail. A killed server makes no further
/// calls.
#[derive(Default)]
pub(crate) struct Faults {
    calls: AtomicUsize,
    fault: Mutex<Option<(usize, Fault)>>,
    crashed: AtomicBool,
    /// Whether signers refuse to sign for proofs of reserves.
    refuses_reserves: AtomicBool,
    /// The number of upcoming partial signatures of withdrawals that will be invalid.
    invalid_parts: AtomicUsize,
    /// The round before which one signer restarts, once.
    restart_round: Mutex<Option<u16>>,
}

impl Faults {
    /// Resets the counter, and makes the call with this number fail.
    pub(crate) fn inject(&self, fault: Option<(usize, Fault)>) {
        *self.fault.lock().unwrap_or_else(PoisonError::into_inner) = fault;
        self.calls.store(0, Ordering::Relaxed);
    }

    pub(crate) fn calls(&self) -> usize {
        self.calls.load(Ordering::Relaxed)
    }

    pub(crate) fn has_crashed(&self) -> bool {
        self.crashed.load(Ordering::Relaxed)
    }

    pub(crate) fn restart(&self) {
        self.crashed.store(false, Ordering::Relaxed);
    }

    pub(crate) fn refuse_reserves(&self) {
        self.refuses_reserves.store(true, Ordering::Relaxed);
    }

    pub(crate) fn refuses_reserves(&self) -> bool {
        self.refuses_reserves.load(Ordering::Relaxed)
    }

    pub(crate) fn restart_signer_before(&self, round: u16) {
        *self.restart_round.lock().unwrap() = Some(round);
    }

    /// Returns `true` if the signer that received this round must restart first.
    pub(crate) fn restarts_signer(&self, round: u16) -> bool {
        self.restart_round.lock().unwrap().take_if(|planned| *planned == round).is_some()
    }

    pub(crate) fn spoil_parts(&self, count: usize) {
        self.invalid_parts.store(count, Ordering::Relaxed);
    }

    /// Counts a partial signature. Returns `true` if it must be invalid.
    pub(crate) fn spoils_part(&self) -> bool {
        let count_down = |count: usize| count.checked_sub(1);
        self.invalid_parts.try_update(Ordering::Relaxed, Ordering::Relaxed, count_down).is_ok()
    }

    /// Makes a call with the effect `effect`, unless it is the one that fails. Never returns if the
    /// call hangs or the server is killed.
    pub(crate) async fn call<T>(&self, effect: impl Future<Output = T>) -> Result<T, NoResponse> {
        if self.has_crashed() {
            return std::future::pending().await;
        }
        let Some(fault) = self.next() else { return Ok(effect.await) };
        if fault.is_after() {
            effect.await;
        }
        match fault {
            Fault::RequestLost | Fault::ResponseLost => return Err(NoResponse),
            Fault::HangBefore | Fault::HangAfter => {}
            Fault::CrashBefore | Fault::CrashAfter => self.crashed.store(true, Ordering::Relaxed),
        }
        std::future::pending().await
    }

    /// Makes a blocking call. A hang becomes a lost response, because a thread can't be canceled.
    pub(crate) fn call_blocking<T>(&self, effect: impl FnOnce() -> T) -> Result<T, NoResponse> {
        if self.has_crashed() {
            return Err(NoResponse);
        }
        let Some(fault) = self.next() else { return Ok(effect()) };
        if fault.is_after() {
            effect();
        }
        if matches!(fault, Fault::CrashBefore | Fault::CrashAfter) {
            self.crashed.store(true, Ordering::Relaxed);
        }
        Err(NoResponse)
    }

    /// Counts a call. Returns what goes wrong with it.
    fn next(&self) -> Option<Fault> {
        let number = self.calls.fetch_add(1, Ordering::Relaxed);
        let fault = *self.fault.lock().unwrap_or_else(PoisonError::into_inner);
        fault.filter(|(call, _)| *call == number).map(|(_, fault)| fault)
    }
}

/// An in-memory log whose calls can fail. Like the durable logs, it stops until it is reopened if
/// it doesn't know whether an append is durable.
#[derive(Clone)]
pub(crate) struct FaultyLog {
    log: MemoryLog,
    heads: Arc<watch::Sender<Head>>,
    stopped: Arc<AtomicBool>,
    /// Held by the append that is running, because each entry names the one before it.
    turn: Arc<tokio::sync::Mutex<()>>,
    pub(crate) faults: Arc<Faults>,
}

impl FaultyLog {
    pub(crate) fn new(faults: &Arc<Faults>) -> Self {
        Self {
            log: MemoryLog::default(),
            heads: Arc::new(watch::Sender::new(Head::EMPTY)),
            stopped: Arc::default(),
            turn: Arc::default(),
            faults: Arc::clone(faults),
        }
    }

    /// Reopens the log for the restarted server. Leftover tasks of the previous one can no longer
    /// append.
    pub(crate) fn reopen(&self) -> Self {
        self.stopped.store(true, Ordering::Relaxed);
        Self { stopped: Arc::default(), turn: Arc::default(), ..self.clone() }
    }

    /// The same log for a reader whose calls don't fail.
    pub(crate) fn without_faults(&self) -> Arc<dyn ReadLog> {
        Arc::new(self.log.clone())
    }

    /// Asserts how many events of each of these types there are.
    pub(crate) async fn assert_counts(&self, expected: &[(&str, usize)]) {
        let types = self.types_after(Position::START).await;
        for (kind, expected) in expected {
            let count = types.iter().filter(|recorded| *recorded == kind).count();
            assert_eq!(count, *expected, "{kind}");
        }
    }

    /// The types of all events after this entry.
    pub(crate) async fn types_after(&self, position: Position) -> Vec<&'static str> {
        let entries = self.entries_after(position).await;
        entries.iter().flat_map(RecordedEntry::each).map(|logged| logged.event.kind()).collect()
    }

    pub(crate) async fn entries_after(&self, position: Position) -> Vec<RecordedEntry> {
        logged::entries_after(&self.log, position).await
    }

    async fn read<T: Send>(
        &self,
        reading: BoxFuture<'_, Result<T, ReadError>>,
    ) -> Result<T, ReadError> {
        let lost = |_: NoResponse| ReadError::Unavailable { reason: "no response".to_owned() };
        self.faults.call(reading).await.map_err(lost)?
    }
}

#[async_trait]
impl ReadLog for FaultyLog {
    fn head(&self) -> Head {
        self.log.head()
    }

    async fn read_from(&self, from: Position, limit: usize) -> Result<Vec<Record>, ReadError> {
        self.read(self.log.read_from(from, limit)).await
    }

    async fn outcome(&self, caller: &str, key: &str) -> Result<Option<StoredOutcome>, ReadError> {
        self.read(self.log.outcome(caller, key)).await
    }

    async fn tiles(&self, tiles: &[Tile]) -> Result<Vec<Vec<Digest>>, ReadError> {
        self.read(self.log.tiles(tiles)).await
    }

    fn subscribe(&self, from: Position) -> Subscription {
        Subscription::new(Arc::new(self.clone()), self.heads.subscribe(), from)
    }
}

impl AppendLog for FaultyLog {
    fn append(&self, append: Append) -> BoxFuture<'static, Result<Appended, AppendError>> {
        let this = self.clone();
        Box::pin(async move {
            let _turn = this.turn.lock().await;
            let stopped = || AppendError::Stopped { reason: "no response".to_owned() };
            if this.stopped.load(Ordering::Relaxed) {
                return Err(stopped());
            }
            let appending = async {
                let appended = this.log.append(append).await;
                this.heads.send_replace(this.log.head());
                appended
            };
            // Durable logs stop if their disk or server hangs.
            let limit = Duration::from_secs(30);
            let appended = tokio::time::timeout(limit, this.faults.call(appending)).await;
            if let Ok(Ok(appended)) = appended {
                return appended;
            }
            this.stopped.store(true, Ordering::Relaxed);
            Err(stopped())
        })
    }

    fn stop_reason(&self) -> Option<String> {
        self.stopped.load(Ordering::Relaxed).then(|| "no response".to_owned())
    }
}
