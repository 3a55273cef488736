//! Serializes concurrent appends and groups them into commits, for all backends.
//!
//! Callers put appends into an [`AppendQueue`], and the backend's single writer drains it through a
//! [`Sequencer`]. All appends in a [`Batch`] share one transaction and one fsync, and are
//! acknowledged only afterward. The writer repeats these steps:
//!
//! 1. Collect a batch with [`Sequencer::wait`] and [`Sequencer::take_queued`].
//! 2. Look up the *outcomes* (responses stored under idempotency keys) for [`Sequencer::keys`], and
//!    pass them to [`Sequencer::decide`].
//! 3. Store the [`Batch`] and call [`Sequencer::confirm`]. If the result of the commit is unknown,
//!    call [`Sequencer::stop`] and never retry: only reopening and verifying the log can determine
//!    what was stored.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

use strongroom_eventlog::Head;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};

use crate::append::{Append, AppendError, Appended, Idempotency, StoredOutcome};
use crate::log::{BoxFuture, RawOutcome};
use crate::open::StoreOptions;
use crate::recent::RecentEntries;
use crate::tip::{CheckedAppend, Row, Tip};
use crate::tree::CompletedHashes;

/// The stop reason of a sequencer that ended without recording one, as after a panic.
const ENDED: &str = "its sequencer ended";

/// Each append in a batch beyond the first adds this much to the pause before the next batch.
const PAUSE_PER_APPEND: Duration = Duration::from_millis(2);

/// Stored responses, by caller and idempotency key.
pub type OutcomesByKey = HashMap<(String, String), StoredOutcome>;

type AppendResult = Result<Appended, AppendError>;

/// The callers' end of the append queue.
///
/// Clones share the queue. Appends that are already queued are still stored after the last clone is
/// dropped.
#[derive(Clone)]
pub struct AppendQueue {
    requests: mpsc::Sender<QueuedAppend>,
    report: Arc<SequencerReport>,
    /// Must be dropped after `requests`, because the thread exits only once the queue is closed.
    _thread: Option<Arc<SequencerThread>>,
}

/// Joins the thread on drop, after which another process can open the log.
struct SequencerThread(Option<JoinHandle<()>>);

/// Status that the sequencer shares with the callers' end of the queue.
#[derive(Default)]
struct SequencerReport {
    /// The reason why the log accepts no more appends.
    stopped: OnceLock<String>,
    commits: AtomicU64,
}

struct QueuedAppend {
    checked: CheckedAppend,
    caller: oneshot::Sender<AppendResult>,
}

/// The backend's end of the append queue. It forms batches, validates them against the end of the
/// log, and responds to callers.
pub struct Sequencer {
    requests: mpsc::Receiver<QueuedAppend>,
    report: Arc<SequencerReport>,
    heads: watch::Sender<Head>,
    recent: RecentEntries,
    /// The durable end of the log.
    tip: Tip,
    max_appends: usize,
    max_pause: Duration,
    /// How long to pause before the next batch. See [`StoreOptions::max_commit_pause`].
    pause: Duration,
    /// An append that has been dequeued, but is not yet in a batch.
    next: Option<QueuedAppend>,
    /// The appends of the next batch.
    appends: Vec<CheckedAppend>,
    /// The response channel for each of `appends`, in the same order.
    callers: Vec<oneshot::Sender<AppendResult>>,
}

/// Everything that the backend must store in one transaction.
pub struct Batch {
    /// The log's head before the batch.
    pub before: Head,
    /// The end of the log after the batch.
    pub tip: Tip,
    /// The new entries, in order.
    pub rows: Vec<Row>,
    /// The new responses to store under their idempotency keys.
    pub outcomes: Vec<RawOutcome>,
    /// The Merkle tiles and subtrees that this batch completes.
    pub completed_hashes: CompletedHashes,
    /// The result of each append, withheld from its caller until the batch is durable.
    results: Vec<AppendResult>,
}

/// Spawns a dedicated thread for a sequencer, so that other tasks can't delay it.
pub(crate) fn spawn_thread(run: impl FnOnce() + Send + 'static) -> std::io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name("sequencer".to_owned()).spawn(run)
}

impl AppendQueue {
    /// Attaches the sequencer's thread, which is joined when the last clone of the queue is
    /// dropped.
    pub(crate) fn with_thread(self, thread: JoinHandle<()>) -> Self {
        Self { _thread: Some(Arc::new(SequencerThread(Some(thread)))), ..self }
    }

    /// Implements [`crate::AppendLog::append`]. `check` enforces the backend's own limits.
    pub fn append(
        &self,
        append: Append,
        check: fn(&CheckedAppend) -> Result<(), AppendError>,
    ) -> BoxFuture<'static, AppendResult> {
        let queued = CheckedAppend::new(append).and_then(|checked| {
            check(&checked)?;
            self.enqueue(checked)
        });
        let queue = self.clone();
        Box::pin(async move { queued?.await.unwrap_or_else(|_| Err(queue.stopped())) })
    }

    fn enqueue(
        &self,
        checked: CheckedAppend,
    ) -> Result<oneshot::Receiver<AppendResult>, AppendError> {
        let (caller, response) = oneshot::channel();
        match self.requests.try_send(QueuedAppend { checked, caller }) {
            // A sequencer that is stopping right now may never see the request, even if it was
            // queued.
            _ if self.stop_reason().is_some() => Err(self.stopped()),
            Ok(()) => Ok(response),
            Err(TrySendError::Full(_)) => {
                Err(AppendError::Unavailable { reason: "its queue is full".to_owned() })
            }
            Err(TrySendError::Closed(_)) => Err(self.stopped()),
        }
    }

    /// Implements [`crate::AppendLog::stop_reason`].
    pub fn stop_reason(&self) -> Option<String> {
        // The sequencer records its reason before it closes the queue, so read them in reverse
        // order.
        let ended = self.requests.is_closed().then(|| ENDED.to_owned());
        self.report.stopped.get().cloned().or(ended)
    }

    pub(crate) fn commits(&self) -> u64 {
        self.report.commits.load(Ordering::Relaxed)
    }

    fn stopped(&self) -> AppendError {
        AppendError::Stopped { reason: self.stop_reason().unwrap_or_else(|| ENDED.to_owned()) }
    }
}

impl Drop for SequencerThread {
    fn drop(&mut self) {
        if self.0.take().is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the sequencer's thread panicked");
        }
    }
}

impl Sequencer {
    /// Creates a sequencer and its queue. `tip` must be the verified end of the log.
    pub fn new(tip: Tip, options: &StoreOptions) -> (Self, AppendQueue) {
        let (sender, requests) = mpsc::channel(options.queue.max(1));
        let report = Arc::<SequencerReport>::default();
        let queue = AppendQueue { requests: sender, report: Arc::clone(&report), _thread: None };
        let sequencer = Self {
            requests,
            report,
            heads: watch::Sender::new(tip.head),
            recent: RecentEntries::new(options.cache_appended_for),
            tip,
            max_appends: options.batch.max(1),
            max_pause: options.max_commit_pause,
            pause: Duration::ZERO,
            next: None,
            appends: Vec::new(),
            callers: Vec::new(),
        };
        (sequencer, queue)
    }

    /// Returns a receiver that tracks the durable head.
    pub fn heads(&self) -> watch::Receiver<Head> {
        self.heads.subscribe()
    }

    /// Returns the cache that receives each batch once it is durable.
    pub(crate) fn recent(&self) -> RecentEntries {
        self.recent.clone()
    }

    /// Waits for an append. Returns `false` once the queue is closed and empty. This is
    /// cancel-safe.
    pub async fn wait(&mut self) -> bool {
        if self.next.is_none() {
            self.next = self.requests.recv().await;
        }
        self.next.is_some()
    }

    /// Like [`Self::wait`], for a thread without a runtime. It first pauses if the last batch had
    /// several appends, so that more can share the next commit.
    pub(crate) fn wait_blocking(&mut self) -> bool {
        std::thread::sleep(std::mem::take(&mut self.pause));
        self.next = self.next.take().or_else(|| self.requests.blocking_recv());
        self.next.is_some()
    }

    /// Moves queued appends into the next batch, and returns how many the batch now has.
    ///
    /// Stops at [`StoreOptions::batch`] appends, or when their total `weight` would exceed
    /// `max_bytes`. The first append is taken regardless of its weight.
    pub fn take_queued(&mut self, max_bytes: usize, weight: fn(&CheckedAppend) -> usize) -> usize {
        let mut bytes: usize = self.appends.iter().map(weight).sum();
        while self.appends.len() < self.max_appends
            && let Some(request) = self.next.take().or_else(|| self.requests.try_recv().ok())
        {
            bytes += weight(&request.checked);
            if bytes > max_bytes && !self.appends.is_empty() {
                self.next = Some(request);
                break;
            }
            self.appends.push(request.checked);
            self.callers.push(request.caller);
        }
        self.appends.len()
    }

    /// Returns the idempotency keys of the appends in the next batch.
    pub fn keys(&self) -> Vec<&Idempotency> {
        self.appends.iter().filter_map(|checked| checked.idempotency.as_ref()).collect()
    }

    /// Accepts or rejects each collected append, and returns the batch to store.
    ///
    /// An append is accepted if it extends the entry before it and its idempotency key is unused.
    /// `known_outcomes` must contain everything that the log has stored for [`Self::keys`].
    pub fn decide(&mut self, mut known_outcomes: OutcomesByKey) -> Batch {
        let mut batch = Batch {
            before: self.tip.head,
            tip: self.tip.clone(),
            rows: Vec::new(),
            outcomes: Vec::new(),
            completed_hashes: CompletedHashes::default(),
            results: Vec::new(),
        };
        for checked in self.appends.drain(..) {
            let result = batch.add(checked, &mut known_outcomes);
            batch.results.push(result);
        }
        batch.completed_hashes = batch.tip.completed_hashes();
        batch
    }

    /// Publishes the new head and responds to the callers. Call this only once `batch` is durable,
    /// so that readers never see an entry that a crash could lose.
    pub fn confirm(&mut self, batch: Batch) {
        if !batch.is_empty() {
            self.report.commits.fetch_add(1, Ordering::Relaxed);
        }
        let further_appends =
            u32::try_from(self.callers.len().saturating_sub(1)).unwrap_or(u32::MAX);
        self.pause = PAUSE_PER_APPEND.saturating_mul(further_appends).min(self.max_pause);
        self.tip = batch.tip;
        // Before the new head, so that the readers whom it wakes find their entries.
        self.recent.extend(batch.rows);
        if self.tip.head != batch.before {
            self.heads.send_replace(self.tip.head);
        }
        for (caller, result) in self.callers.drain(..).zip(batch.results) {
            // If the caller has gone away, only the response is lost.
            let _ = caller.send(result);
        }
    }

    /// Fails the current batch with [`AppendError::Unavailable`], so that its callers can retry.
    /// Call this only if it is certain that none of the batch was stored.
    pub fn refuse(&mut self, reason: &str) {
        self.appends.clear();
        for caller in self.callers.drain(..) {
            let _ = caller.send(Err(AppendError::Unavailable { reason: reason.to_owned() }));
        }
    }

    /// Stops the log permanently. All waiting callers get [`AppendError::Stopped`] with `reason`.
    pub fn stop(self, reason: String) {
        tracing::error!(reason, "the log has stopped; reopen and verify it");
        let _ = self.report.stopped.set(reason);
    }
}

impl Batch {
    /// Returns `true` if there is nothing to store, because no append was accepted.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.outcomes.is_empty()
    }

    /// Adds an append if it is acceptable. Its outcome goes into `known_outcomes`, so that a retry
    /// within the same batch is detected too.
    fn add(&mut self, checked: CheckedAppend, known_outcomes: &mut OutcomesByKey) -> AppendResult {
        if let Some(request) = &checked.idempotency {
            request.check(known_outcomes.get(&request.name()).cloned())?;
        }
        let appended = self.tip.extend(&checked)?;
        let position = checked.position();
        self.rows.extend(checked.rows);
        if let Some(idempotency) = checked.idempotency {
            known_outcomes.insert(idempotency.name(), idempotency.stored(position));
            self.outcomes.push(RawOutcome { idempotency, position });
        }
        Ok(appended)
    }
}
