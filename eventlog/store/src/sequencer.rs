//! Puts appends into one order. They wait in an [`AppendQueue`], from which the [`Sequencer`] takes them in batches. All appends
//! of a batch share one transaction and one fsync, and are acknowledged only afterwards. Every backend repeats these steps:
//!
//! 1. [`Sequencer::wait`] and [`Sequencer::take_queued`].
//! 2. It looks up the stored responses for [`Sequencer::keys`], and gives them to [`Sequencer::decide`].
//! 3. It stores the [`Batch`], and calls [`Sequencer::confirm`]. If nobody knows whether the batch was stored, it calls
//!    [`Sequencer::stop`] and never tries again, because only opening and verifying the log can find that out.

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
use crate::tip::{CheckedAppend, Row, Tip};
use crate::tree::CompletedHashes;

/// The reason why a log has stopped if its sequencer gave none, because it panicked.
const ENDED: &str = "its sequencer ended";

/// Each append of a batch after the first makes the pause before the next batch so much longer.
const PAUSE_PER_APPEND: Duration = Duration::from_millis(2);

/// Stored responses, by caller and idempotency key.
pub type OutcomesByKey = HashMap<(String, String), StoredOutcome>;

type AppendResult = Result<Appended, AppendError>;

/// The callers' end of the queue. Clones share it. Queued appends are still stored after the last one was dropped.
#[derive(Clone)]
pub struct AppendQueue {
    requests: mpsc::Sender<QueuedAppend>,
    report: Arc<SequencerReport>,
    /// It is dropped after `requests`, because the thread ends only when the queue is closed.
    _thread: Option<Arc<SequencerThread>>,
}

/// Waits for the end of the thread when it is dropped. Then another process can open the log.
struct SequencerThread(Option<JoinHandle<()>>);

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

/// The backend's end of the queue.
pub struct Sequencer {
    requests: mpsc::Receiver<QueuedAppend>,
    report: Arc<SequencerReport>,
    heads: watch::Sender<Head>,
    /// The end of what is durable.
    tip: Tip,
    max_appends: usize,
    max_pause: Duration,
    /// The pause after the last batch. See [`StoreOptions::max_commit_pause`].
    pause: Duration,
    /// An append that has left the queue, but is in no batch yet.
    next: Option<QueuedAppend>,
    /// The appends of the next batch.
    appends: Vec<CheckedAppend>,
    callers: Vec<oneshot::Sender<AppendResult>>,
}

/// Everything that one transaction stores.
pub struct Batch {
    /// The log's head before the batch.
    pub before: Head,
    /// The end of the log after the batch.
    pub tip: Tip,
    pub rows: Vec<Row>,
    pub outcomes: Vec<RawOutcome>,
    pub completed_hashes: CompletedHashes,
    results: Vec<AppendResult>,
}

/// Starts a thread for a sequencer, so that nothing delays it.
pub(crate) fn spawn_thread(run: impl FnOnce() + Send + 'static) -> std::io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name("sequencer".to_owned()).spawn(run)
}

impl AppendQueue {
    /// Lets the last clone wait for the end of the sequencer's thread when it is dropped.
    pub(crate) fn with_thread(self, thread: JoinHandle<()>) -> Self {
        Self { _thread: Some(Arc::new(SequencerThread(Some(thread)))), ..self }
    }

    /// Implements [`crate::AppendLog::append`]. `check` refuses what only this backend can't store.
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
            // If the sequencer ends at this very moment, it may never see the request.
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
        // The sequencer records its reason before it closes the queue, so they are read in the other order.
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
    /// Begins after `tip`, the verified end of the log.
    pub fn new(tip: Tip, options: &StoreOptions) -> (Self, AppendQueue) {
        let (sender, requests) = mpsc::channel(options.queue.max(1));
        let report = Arc::<SequencerReport>::default();
        let queue = AppendQueue { requests: sender, report: Arc::clone(&report), _thread: None };
        let sequencer = Self {
            requests,
            report,
            heads: watch::Sender::new(tip.head),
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

    /// Follows the last durable entry.
    pub fn heads(&self) -> watch::Receiver<Head> {
        self.heads.subscribe()
    }

    /// Waits for an append. Returns `false` once the log is closed and no append is left. Canceling loses nothing.
    pub async fn wait(&mut self) -> bool {
        if self.next.is_none() {
            self.next = self.requests.recv().await;
        }
        self.next.is_some()
    }

    /// Like [`Self::wait`], for a thread without a runtime. First pauses if the last batch had several appends.
    pub(crate) fn wait_blocking(&mut self) -> bool {
        std::thread::sleep(std::mem::take(&mut self.pause));
        self.next = self.next.take().or_else(|| self.requests.blocking_recv());
        self.next.is_some()
    }

    /// Adds queued appends to the next batch while their `weight` fits, but at least one. Returns how many it has then.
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

    /// The idempotency keys of the next batch.
    pub fn keys(&self) -> Vec<&Idempotency> {
        self.appends.iter().filter_map(|checked| checked.idempotency.as_ref()).collect()
    }

    /// Decides which appends are accepted: each must follow the last entry, and its request must not have had a response
    /// before. `known_outcomes` has all that the log has stored for [`Self::keys`].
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

    /// Responds to the callers of a batch that is durable. Readers get the new head only now, so they never see an entry
    /// that a crash could take back.
    pub fn confirm(&mut self, batch: Batch) {
        if !batch.is_empty() {
            self.report.commits.fetch_add(1, Ordering::Relaxed);
        }
        let further_appends =
            u32::try_from(self.callers.len().saturating_sub(1)).unwrap_or(u32::MAX);
        self.pause = PAUSE_PER_APPEND.saturating_mul(further_appends).min(self.max_pause);
        self.tip = batch.tip;
        if self.tip.head != batch.before {
            self.heads.send_replace(self.tip.head);
        }
        for (caller, result) in self.callers.drain(..).zip(batch.results) {
            // If the caller no longer waits, only the response is lost.
            let _ = caller.send(result);
        }
    }

    /// Tells the callers of a batch to try again later. Only allowed if certainly nothing of it was stored.
    pub fn refuse(&mut self, reason: &str) {
        self.appends.clear();
        for caller in self.callers.drain(..) {
            let _ = caller.send(Err(AppendError::Unavailable { reason: reason.to_owned() }));
        }
    }

    /// Stops the log for good. All callers that wait get [`AppendError::Stopped`] with this reason.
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
