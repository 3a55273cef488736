//! A scheduler for a server's background jobs, such as transfers, deposits, webhooks and screening.
//!
//! A [`Job`] lists its items and performs one step of an item at a time. The worker does the rest:
//! it wakes items when the log or a chain has something new, limits concurrency and time, retries,
//! and reports what each item waits for. It stores nothing, because after a restart each job finds
//! its items in the log's state again.
//!
//! # Example
//!
//! ```
//! use strongroom_worker::{Job, Next, StepError, Worker};
//! use tokio::sync::mpsc;
//! # use futures::future::BoxFuture;
//! # use strongroom_domain::Timestamp;
//! # use strongroom_worker::{Log, Wake};
//! #
//! # #[derive(Clone)]
//! # struct QuietLog;
//! #
//! # impl Log for QuietLog {
//! #     fn now(&self) -> Timestamp {
//! #         std::time::SystemTime::now().into()
//! #     }
//! #     fn durable(&self) -> BoxFuture<'_, ()> {
//! #         Box::pin(std::future::ready(()))
//! #     }
//! #     fn follow(&self, _: Wake) -> BoxFuture<'static, String> {
//! #         Box::pin(std::future::pending())
//! #     }
//! # }
//!
//! struct Greetings(mpsc::UnboundedSender<String>);
//!
//! impl Job for Greetings {
//!     const NAME: &'static str = "greetings";
//!     type Item = String;
//!     type Scratch = ();
//!
//!     fn items(&self) -> Vec<String> {
//!         vec!["Ada".to_owned()]
//!     }
//!     async fn step(&self, name: &String, (): &mut ()) -> Result<Next, StepError> {
//!         drop(self.0.send(format!("Hello {name}")));
//!         Ok(Next::Done)
//!     }
//! }
//!
//! # #[tokio::main]
//! # async fn main() {
//! # let log = QuietLog;
//! let (sender, mut greetings) = mpsc::unbounded_channel();
//! let mut worker = Worker::new(&log);
//! worker.start(Greetings(sender));
//! assert_eq!(greetings.recv().await.as_deref(), Some("Hello Ada"));
//! worker.stop().await;
//! # }
//! ```
//!
//! # Where to start
//!
//! - [`Job`]: the trait that each kind of background work implements.
//! - [`Next`] and [`StateReason`]: what a step returns.
//! - [`StepError`]: why a step failed. Log and node errors convert to it with `?`.
//! - [`Worker`]: runs the jobs.
//! - [`WorkerHandle`]: reports what they are waiting for, and which alerts are open.
//! - [`Log`]: the worker's view of the event log.

use backon::{BackoffBuilder as _, ExponentialBuilder};
use erased::{ErasedJob, Item, Scratch, erase};
use futures::{
    FutureExt as _, StreamExt as _,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    panic::AssertUnwindSafe,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_chains::TransactionError;
use strongroom_domain::{
    Amount, Network, Reason, Refusal, Stream, Timestamp, governance::Role, reason::ReasonRenderer,
};
use strongroom_rpc::NodeError;
use strongroom_store::ReadError;
use tokio::{
    sync::{Semaphore, broadcast, mpsc, watch},
    task::JoinSet,
    time::{Instant, interval, sleep, sleep_until, timeout},
};
use tracing::Instrument as _;

mod erased;
pub mod reasons;
mod scan_lag;
#[cfg(test)]
mod tests;

pub use scan_lag::with_lag_alert;

/// The log that the jobs work on: the custody server's own, or a verified copy.
pub trait Log: Send + Sync + 'static {
    /// Returns the current time on the clock against which waits are measured.
    fn now(&self) -> Timestamp;
    /// Waits until everything that was decided so far is in the log, or until the log has stopped.
    fn durable(&self) -> BoxFuture<'_, ()>;
    /// Calls `wake` with the stream of each new event, in any order. The future only completes if
    /// the log is corrupt or has stopped, and returns the reason.
    fn follow(&self, wake: Wake) -> BoxFuture<'static, String>;
    /// Calls `render` with a renderer that knows as many names and token decimals as this log does.
    fn with_renderer(&self, render: &mut dyn FnMut(ReasonRenderer<'_>)) {
        render(ReasonRenderer::default());
    }
}

/// The callback through which [`Log::follow`] reports the stream of each new event.
pub type Wake = Box<dyn Fn(Stream) + Send + Sync>;

/// A kind of background work, which advances each of its items one step at a time.
pub trait Job: Send + Sync + 'static {
    /// The job's name in metrics and alerts.
    const NAME: &'static str;
    /// The maximum number of steps that run at the same time, for each value of
    /// [`Job::dependency`].
    const CONCURRENCY: usize = 64;
    /// A step that takes longer is canceled, which has the same effect as a crash during the step.
    const STEP_TIMEOUT: Duration = Duration::from_secs(30);
    /// The unit of work, such as a transfer, a key or a network.
    type Item: Clone + Ord + Display + Send + Sync + 'static;
    /// In-memory state that is kept between an item's steps. It must be safe to lose.
    type Scratch: Default + Send + 'static;

    /// Returns every item that may have work to do. Called at startup and then every minute.
    fn items(&self) -> Vec<Self::Item>;
    /// Returns the items that the wakeup may affect. A spurious one only costs a lookup.
    fn woken_by(&self, _wakeup: Wakeup) -> Vec<Self::Item> {
        Vec::new()
    }
    /// Names the system that the item's steps call, such as a network's node or a webhook receiver.
    /// If it hangs, items with other dependencies continue.
    fn dependency(&self, _item: &Self::Item) -> String {
        "log".to_owned()
    }
    /// Reads the log's state and performs the item's next action. It must be idempotent and
    /// cancellation-safe: it may run twice, and may be canceled at any `await`.
    fn step(
        &self,
        item: &Self::Item,
        scratch: &mut Self::Scratch,
    ) -> impl Future<Output = Result<Next, StepError>> + Send;
}

/// A notification that may give items work to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wakeup {
    /// The log has a new entry with an event of this stream.
    Entry(Stream),
    /// This network has a new block.
    Block(Network),
    /// A signer has connected or disconnected.
    Signers,
}

/// What the worker does with an item after a step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Next {
    /// Run the next step immediately, because this one made progress.
    Continue,
    /// Wait, because something else must happen first. The step must not have appended anything, or
    /// its own entry wakes the item again.
    Wait(StateReason),
    /// Drop the item until a wakeup or a rescan lists it again.
    Done,
}

/// What an item is waiting for. The API returns `reason` in the field `state_reason`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateReason {
    /// A complete clause, such as "waiting for block 7". If there is an alert, its next step is the
    /// alert's action.
    pub reason: Reason,
    /// When to run the next step if nothing wakes the item earlier. `None` means in a minute.
    pub until: Option<Timestamp>,
    /// Set if only a human can end the wait.
    pub alert: Option<Alert>,
    /// How long consecutive steps must request a delayed alert before it opens.
    pub alert_delay: Duration,
    /// The height of the block that the item is waiting for, if any.
    pub height: Option<u64>,
}

/// A request for a human to end a wait. A [`Reason`] can have a *next step*: a sentence that tells
/// them what to do.
///
/// An alert keeps its identity and start time as long as its reason's
/// [`next_step_template`](Reason::next_step_template) is unchanged. The code and parameters may
/// change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Alert {
    /// The role of the users who can resolve the alert.
    pub role: Role,
    /// A common cause. Items of a job that name the same cause share one alert.
    pub shared: Option<String>,
    /// Boxed, because few waits have one.
    across_jobs: Option<Box<AcrossJobs>>,
}

/// See [`StateReason::shared_across_jobs`] and [`StateReason::shortage`].
#[derive(Clone, PartialEq, Eq, Debug)]
struct AcrossJobs {
    job: &'static str,
    needed: Option<Amount>,
}

impl Alert {
    const fn new(role: Role) -> Self {
        Self { role, shared: None, across_jobs: None }
    }

    fn identity(&self) -> (Role, Option<&str>) {
        (self.role, self.shared.as_deref())
    }

    fn needed(&self) -> Option<Amount> {
        self.across_jobs.as_ref()?.needed
    }
}

/// Why a step failed, which determines how the worker retries it.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StepError {
    /// The log, a node, a signer or another service is unreachable. The step is retried
    /// indefinitely.
    #[error("{0}")]
    Unavailable(Reason),
    /// Any other error. After five consecutive failures, the item raises an alert and is *set
    /// aside*: retried only every ten minutes. Other items continue.
    #[error("{0}")]
    Failed(Reason),
    /// The log is corrupt or can't be written, so the process must exit.
    #[error("corrupt: {0}")]
    Corrupt(String),
}

impl StepError {
    /// Returns [`Self::Unavailable`] for a plain I/O error, which becomes the diagnostic.
    pub fn unavailable(error: impl Display) -> Self {
        Self::Unavailable(reasons::service_unavailable().with_diagnostic(error))
    }

    /// Returns [`Self::Failed`] for an error without a reason code, which becomes the diagnostic.
    pub fn failed(error: impl Display) -> Self {
        Self::Failed(reasons::step_failed().with_diagnostic(error))
    }
}

/// The current wait of an item.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Waiting {
    /// What the item is waiting for, or the error of its last step.
    pub reason: Reason,
    /// When the wait began. This is preserved while only the reason's details change.
    pub since: Timestamp,
    /// Set if the wait needs human action.
    pub alert: Option<Alert>,
    /// The height of the block that the item is waiting for, if any.
    pub height: Option<u64>,
    /// When the last step began. The wait may not reflect anything that happened later.
    pub checked_at: Instant,
    /// Whether the last step ended with an error.
    pub is_error: bool,
    /// The dependency that is unavailable.
    unavailable: Option<String>,
    /// `since` on the monotonic clock.
    began: Instant,
}

impl Waiting {
    /// Returns whether this continues the `earlier` wait, possibly with different details.
    fn continues(&self, earlier: &Self) -> bool {
        self.alert.as_ref().map(Alert::identity) == earlier.alert.as_ref().map(Alert::identity)
            && self.unavailable == earlier.unavailable
            && (self.alert.is_none()
                || self.reason.next_step_template() == earlier.reason.next_step_template())
    }
}

/// An alert that at least one item is waiting on. Alerts are derived from waits, never opened or
/// closed explicitly.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenAlert {
    /// The reason of the first item that shares the alert or, in a shortage, that needs the most.
    pub reason: Reason,
    /// When the earliest of the items began waiting.
    pub since: Timestamp,
    /// Who must act.
    pub alert: Alert,
    /// The number of items that share the alert.
    pub items: usize,
}

/// A job's name and an item, or the dependency that several items wait for.
pub type Subject = (&'static str, String);

/// The number of consecutive failures after which an item is set aside.
const MAX_FAILURES: u32 = 5;
/// The minimum delay after a wait or an error, which limits a waiting item to ten steps per second.
const MIN_DELAY: Duration = Duration::from_millis(100);
/// The maximum backoff after an error, until the item is set aside.
const MAX_DELAY: Duration = Duration::from_secs(10);
/// How often a job rescans all of its items, in case a wakeup was lost.
const RESCAN_INTERVAL: Duration = Duration::from_mins(1);
/// How often an item that was set aside is retried.
const SET_ASIDE_INTERVAL: Duration = Duration::from_mins(10);
/// How long a dependency must be unavailable before an alert opens.
const UNAVAILABLE_ALERT_AFTER: Duration = Duration::from_mins(10);
/// When the server stops, running steps have this long to finish.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// How many wakeups a job may lag behind before it rescans all of its items instead.
const MAX_PENDING_WAKEUPS: usize = 16_384;

/// The running jobs. Dropping the worker aborts them, which they tolerate like a crash.
pub struct Worker {
    shared: Arc<Shared>,
    jobs: JoinSet<()>,
}

/// A cloneable handle for inspecting and waking a [`Worker`]'s jobs.
#[derive(Clone)]
pub struct WorkerHandle(Arc<Shared>);

struct Shared {
    log: Arc<dyn Log>,
    wakeups: broadcast::Sender<Wakeup>,
    waiting: Mutex<BTreeMap<Subject, Waiting>>,
    /// Step counts by job and result.
    steps: Mutex<BTreeMap<(&'static str, &'static str), u64>>,
    stop: watch::Sender<bool>,
    fatal_error: watch::Sender<Option<String>>,
}

impl Worker {
    /// Creates a worker with no jobs, and starts following `log`.
    ///
    /// # Panics
    ///
    /// Panics if called outside a Tokio runtime.
    pub fn new(log: &(impl Log + Clone)) -> Self {
        let log: Arc<dyn Log> = Arc::new(log.clone());
        let wakeups = broadcast::Sender::new(MAX_PENDING_WAKEUPS);
        let sender = wakeups.clone();
        // Subscribed before any job lists its items, so that no entry is missed. Sending fails
        // harmlessly while there are no jobs.
        let following =
            log.follow(Box::new(move |stream| drop(sender.send(Wakeup::Entry(stream)))));
        let shared = Arc::new(Shared {
            log,
            wakeups,
            waiting: Mutex::default(),
            steps: Mutex::default(),
            stop: watch::Sender::new(false),
            fatal_error: watch::Sender::new(None),
        });
        let mut jobs = JoinSet::new();
        jobs.spawn(follow_log(Arc::clone(&shared), following));
        Self { shared, jobs }
    }

    /// Starts a job. Send an item to the returned channel to run its next step now, for example to
    /// resend a message.
    pub fn start<J: Job>(&mut self, job: J) -> mpsc::UnboundedSender<J::Item> {
        let (sender, requested) = mpsc::unbounded_channel();
        self.start_with(job, requested);
        sender
    }

    /// Starts a job that also runs the next step of each item that `requested` receives.
    pub fn start_with<J: Job>(&mut self, job: J, mut requested: mpsc::UnboundedReceiver<J::Item>) {
        let requested = stream::poll_fn(move |context| {
            requested.poll_recv(context).map(|item| item.map(erase))
        });
        self.start_erased(Arc::new(job), requested.boxed());
    }

    fn start_erased(&mut self, job: Arc<dyn ErasedJob>, requested: BoxStream<'static, Item>) {
        self.jobs.spawn(keep_running(job, Arc::clone(&self.shared), requested));
    }

    /// Wakes items whenever `counter` changes.
    pub fn wake_on(&mut self, mut counter: watch::Receiver<u64>, wakeup: Wakeup) {
        // Jobs that were started earlier would otherwise miss a change from before this call.
        counter.mark_changed();
        let handle = self.handle();
        self.jobs.spawn(async move {
            let mut stop = handle.0.stop.subscribe();
            loop {
                tokio::select! {
                    changed = counter.changed() => match changed {
                        Ok(()) => handle.notify(wakeup),
                        Err(_ended) => return,
                    },
                    _ = stop.changed() => return,
                }
            }
        });
    }

    /// Returns a handle to this worker.
    pub fn handle(&self) -> WorkerHandle {
        WorkerHandle(Arc::clone(&self.shared))
    }

    /// Stops all jobs, giving running steps five seconds to finish.
    pub async fn stop(mut self) {
        self.shared.stop.send_replace(true);
        while self.jobs.join_next().await.is_some() {}
    }
}

impl WorkerHandle {
    /// Notifies all jobs of something that is not in the log.
    pub fn notify(&self, wakeup: Wakeup) {
        // Sending only fails if there are no jobs.
        let _ = self.0.wakeups.send(wakeup);
    }

    /// Runs `probe` unless the worker is stopping first. It must be safe to cancel at any point.
    pub async fn unless_stopping<T>(&self, probe: impl Future<Output = T>) -> Option<T> {
        let mut stop = self.0.stop.subscribe();
        tokio::select! {
            output = probe => Some(output),
            _ = stop.wait_for(|is_stopping| *is_stopping) => None,
        }
    }

    /// Returns the current time on the log's clock. See [`Log::now`].
    pub fn now(&self) -> Timestamp {
        self.0.log.now()
    }

    /// Calls [`Log::with_renderer`]. Must not be called while reading the log's state.
    pub fn with_renderer(&self, mut render: impl FnMut(ReasonRenderer<'_>)) {
        self.0.log.with_renderer(&mut render);
    }

    /// Returns what `item` of the job named `job` is waiting for, or `None` if it isn't waiting.
    pub fn waiting(&self, job: &'static str, item: impl Display) -> Option<Waiting> {
        self.0.waiting().get(&(job, item.to_string())).cloned()
    }

    /// Returns the current wait of every waiting item.
    pub fn all_waiting(&self) -> BTreeMap<Subject, Waiting> {
        self.0.waiting().clone()
    }

    /// Returns the open alerts. Items that wait for the same unavailable dependency share one.
    pub fn alerts(&self) -> BTreeMap<Subject, OpenAlert> {
        let mut alerts: BTreeMap<_, OpenAlert> = BTreeMap::new();
        for ((job, item), waiting) in self.all_waiting() {
            let Waiting { reason, since, alert, unavailable, began, .. } = waiting;
            let (item_or_cause, alert, reason) = match (alert, unavailable) {
                (Some(alert), _) => (alert.shared.clone().unwrap_or(item), alert, reason),
                (None, Some(dependency)) if began.elapsed() >= UNAVAILABLE_ALERT_AFTER => {
                    let alert = Alert::new(Role::Administrator);
                    (dependency, alert, reasons::prolonged_outage(reason))
                }
                (None, _) => continue,
            };
            let job = alert.across_jobs.as_ref().map_or(job, |across| across.job);
            let new = OpenAlert { reason, since, alert, items: 0 };
            let open = alerts.entry((job, item_or_cause)).or_insert_with(|| new.clone());
            if new.alert.needed() > open.alert.needed() {
                (open.reason, open.alert) = (new.reason, new.alert);
            }
            (open.since, open.items) = (open.since.min(since), open.items.saturating_add(1));
        }
        alerts
    }

    /// Returns the number of steps since startup, by job and result.
    pub fn steps(&self) -> BTreeMap<(&'static str, &'static str), u64> {
        self.0.steps.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the error that forces the process to exit, if there is one.
    pub fn fatal_error(&self) -> Option<String> {
        self.0.fatal_error.borrow().clone()
    }

    /// Waits for an error that forces the process to exit.
    pub async fn failed(&self) -> String {
        let mut errors = self.0.fatal_error.subscribe();
        let error = errors.wait_for(Option::is_some).await;
        error.ok().and_then(|error| error.clone()).unwrap_or_default()
    }

    /// Reports that the process must exit, because the log is corrupt or can't be written. Only the
    /// first reason is kept.
    pub fn fail(&self, reason: String) {
        self.0.fail(reason);
    }
}

impl StateReason {
    /// Creates a wait with no deadline and no alert.
    pub const fn new(reason: Reason) -> Self {
        Self { reason, until: None, alert: None, alert_delay: Duration::ZERO, height: None }
    }

    /// Schedules the next step for `time`, unless the item is woken earlier. Setting the clock back
    /// doesn't prolong the wait, so the step must check a deadline itself.
    #[must_use]
    pub fn until(self, time: Timestamp) -> Self {
        Self { until: Some(time), ..self }
    }

    /// Records that the item is waiting for the block at `height`.
    #[must_use]
    pub fn block(self, height: u64) -> Self {
        Self { height: Some(height), ..self }
    }

    /// Raises an alert, because only a human with this role can end the wait. The reason must have
    /// a next step, which becomes the alert's action.
    #[must_use]
    pub fn alert(self, role: Role) -> Self {
        Self { alert: Some(Alert::new(role)), ..self }
    }

    /// Raises the alert only once the item has waited for `alert_delay`, for waits that usually
    /// resolve by themselves. The reason then doesn't need a next step.
    #[must_use]
    pub fn delayed(self, alert_delay: Duration) -> Self {
        Self { alert_delay, ..self }
    }

    /// Lets all items that wait for `cause` share one alert. Has no effect unless [`Self::alert`]
    /// was called first.
    #[must_use]
    pub fn shared(mut self, cause: impl Into<String>) -> Self {
        if let Some(alert) = &mut self.alert {
            alert.shared = Some(cause.into());
        }
        self
    }

    /// Like [`Self::shared`], for a cause that stops the items of several jobs. Their alert is
    /// listed under `job`.
    #[must_use]
    pub fn shared_across_jobs(mut self, job: &'static str, cause: impl Into<String>) -> Self {
        if let Some(alert) = &mut self.alert {
            alert.across_jobs = Some(Box::new(AcrossJobs { job, needed: None }));
        }
        self.shared(cause)
    }

    /// Like [`Self::shared`], for a limit or a balance that is too low for the items of several
    /// jobs. They share one alert, which is listed under `job`. It shows the reason of the item
    /// with the largest `needed`, because covering that amount helps them all.
    #[must_use]
    pub fn shortage(mut self, job: &'static str, cause: String, needed: Amount) -> Self {
        if let Some(alert) = &mut self.alert {
            alert.across_jobs = Some(Box::new(AcrossJobs { job, needed: Some(needed) }));
        }
        self.shared(cause)
    }
}

/// Notifies all jobs of each new entry, until the server stops or the log can't be followed.
async fn follow_log(shared: Arc<Shared>, following: BoxFuture<'static, String>) {
    let mut stop = shared.stop.subscribe();
    tokio::select! {
        reason = following => shared.fail(reason),
        _ = stop.changed() => {}
    }
}

/// Runs one job until the server stops. A panic outside its steps is a bug, after which the job
/// restarts with all of its items.
async fn keep_running(
    job: Arc<dyn ErasedJob>,
    shared: Arc<Shared>,
    mut requested: BoxStream<'static, Item>,
) {
    while let Err(_panic) =
        AssertUnwindSafe(run_job(&job, &shared, &mut requested)).catch_unwind().await
    {
        tracing::error!(job = job.name(), "a job panicked, which is a bug; restarting it");
        sleep(MAX_DELAY).await;
    }
}

async fn run_job(
    job: &Arc<dyn ErasedJob>,
    shared: &Shared,
    requested: &mut BoxStream<'static, Item>,
) {
    let mut wakeups = shared.wakeups.subscribe();
    let mut stop = shared.stop.subscribe();
    let mut schedule = Schedule::default();
    let mut steps = JoinSet::new();
    // Ticks at the start and then every minute, so a lost wakeup delays an item by a minute at
    // most.
    let mut rescan = interval(RESCAN_INTERVAL);
    loop {
        while let Some((item, scratch)) = schedule.take_due(shared.log.as_ref()) {
            let semaphore = schedule.semaphore(&**job, &item);
            steps.spawn(run_step(
                Arc::clone(job),
                Arc::clone(&shared.log),
                semaphore,
                item,
                scratch,
            ));
        }
        tokio::select! {
            _ = rescan.tick() => schedule.add(job.all_items()),
            (items, min_interval) = woken(&**job, &mut wakeups) => schedule.wake(items, min_interval),
            Some(item) = requested.next() => schedule.wake(vec![item], |_| Duration::ZERO),
            Some(Ok(finished)) = steps.join_next() => schedule.finish_step(&**job, shared, finished),
            () = sleep_until(schedule.next_due()) => {}
            _ = stop.changed() => break,
        }
    }
    let _ = timeout(SHUTDOWN_TIMEOUT, async { while steps.join_next().await.is_some() {} }).await;
}

/// Waits for a wakeup that affects some of the job's items. Returns them, and a function from an
/// item's failure count to its minimum delay since the last step.
async fn woken(
    job: &dyn ErasedJob,
    wakeups: &mut broadcast::Receiver<Wakeup>,
) -> (Vec<Item>, fn(u32) -> Duration) {
    loop {
        let (items, min_interval): (_, fn(u32) -> Duration) = match wakeups.recv().await {
            // An entry may be the item's own, so it doesn't shorten the delay after a failure.
            Ok(wakeup @ Wakeup::Entry(_)) => (job.woken_items(wakeup), backoff),
            Ok(wakeup) => (job.woken_items(wakeup), |_| MIN_DELAY),
            Err(_lagged) => (job.all_items(), backoff),
        };
        if !items.is_empty() {
            return (items, min_interval);
        }
    }
}

struct FinishedStep {
    started: Instant,
    item: Item,
    scratch: Scratch,
    result: Result<Next, StepError>,
}

async fn run_step(
    job: Arc<dyn ErasedJob>,
    log: Arc<dyn Log>,
    semaphore: Arc<Semaphore>,
    item: Item,
    scratch: Scratch,
) -> FinishedStep {
    let _permit = semaphore.acquire_owned().await;
    let started = Instant::now();
    // At the error level, so that warnings keep their context under a strict filter.
    let span = tracing::error_span!("step", job = job.name(), item = item.to_string());
    let step = AssertUnwindSafe(job.run(&item, scratch).instrument(span)).catch_unwind();
    let outcome = timeout(job.step_timeout(), step).await;
    let interrupted = match outcome {
        Ok(Ok((result, scratch))) => return FinishedStep { started, item, scratch, result },
        Ok(Err(_panic)) => StepError::Failed(reasons::step_panicked()),
        Err(_elapsed) => StepError::Unavailable(reasons::step_timed_out(job.step_timeout())),
    };
    // An interrupted command may still be on its way to the log. As after a crash, the next step
    // must not build on it until it is durable.
    log.durable().await;
    // The interrupted step may have left its scratch state half updated.
    FinishedStep { started, item, scratch: None, result: Err(interrupted) }
}

/// The items that a job is working on, and when the next step of each is due. In memory only.
#[derive(Default)]
struct Schedule {
    items: BTreeMap<Item, Scheduled>,
    due: BTreeSet<(Instant, Item)>,
    /// One per dependency, so that a hanging one doesn't block the items of others.
    semaphores: BTreeMap<String, Arc<Semaphore>>,
}

struct Scheduled {
    scratch: Scratch,
    /// `None` while a step runs.
    due: Option<Instant>,
    /// The wait's deadline on the log's clock, and its length from `last_step` on the monotonic one.
    /// The first to pass ends it, so that no clock step delays an item.
    until: Option<(Timestamp, Duration)>,
    /// The log's time when the last step was started.
    started_at: Timestamp,
    /// The item was woken during its step, so the step may have read stale state.
    woken: bool,
    last_step: Instant,
    /// The number of consecutive steps with any error, which determines the backoff.
    errors: u32,
    /// How many of those weren't outages.
    failures: u32,
    /// When the current run of steps that request a delayed alert began.
    delayed_since: Option<Instant>,
}

impl Scheduled {
    /// Removes the alert from a step's wait until its delay is over. After that, a reason without a
    /// next step gets a generic one.
    fn delay_alert(&mut self, next: &mut Next) {
        let since = self.delayed_since.take();
        let Next::Wait(wait) = next else { return };
        if wait.alert_delay.is_zero() {
            return;
        }
        if self.delayed_since.insert(since.unwrap_or_else(Instant::now)).elapsed()
            < wait.alert_delay
        {
            wait.alert = None;
        } else if wait.reason.next_step_template().is_none() {
            wait.reason = reasons::prolonged_wait(&wait.reason, wait.alert_delay);
        }
    }
}

impl Schedule {
    /// Adds the items that are not in the schedule yet. They are due now.
    fn add(&mut self, items: Vec<Item>) {
        let now = Instant::now();
        for item in items {
            self.items.entry(item.clone()).or_insert_with(|| {
                self.due.insert((now, item));
                Scheduled {
                    scratch: None,
                    due: Some(now),
                    until: None,
                    started_at: Timestamp::EPOCH,
                    woken: false,
                    last_step: now,
                    errors: 0,
                    failures: 0,
                    delayed_since: None,
                }
            });
        }
    }

    /// Makes the items due now, but no sooner than `min_interval(failures)` after their last step.
    fn wake(&mut self, items: Vec<Item>, min_interval: impl Fn(u32) -> Duration) {
        self.add(items.clone());
        for item in items {
            let Some(scheduled) = self.items.get_mut(&item) else { continue };
            scheduled.woken |= scheduled.due.is_none();
            scheduled.until = None;
            if let Some(before) = scheduled.due {
                let earliest = scheduled.last_step + min_interval(scheduled.errors);
                let due = before.min(earliest.max(Instant::now()));
                self.due.remove(&(before, item.clone()));
                self.due.insert((due, item));
                scheduled.due = Some(due);
            }
        }
    }

    fn next_due(&self) -> Instant {
        self.due.first().map_or_else(|| Instant::now() + RESCAN_INTERVAL, |(due, _)| *due)
    }

    /// Takes the next due item. An item whose deadline hasn't passed is rescheduled instead.
    fn take_due(&mut self, log: &dyn Log) -> Option<(Item, Scratch)> {
        loop {
            let now = Instant::now();
            let (_, item) = self.due.first().filter(|(due, _)| *due <= now)?.clone();
            self.due.pop_first();
            let scheduled = self.items.get_mut(&item)?;
            let time = log.now();
            let left = scheduled.until.map_or(Duration::ZERO, |(until, length)| {
                between(time, until).min(length.saturating_sub(scheduled.last_step.elapsed()))
            });
            if left.is_zero() {
                scheduled.started_at = time;
                scheduled.due = None;
                return Some((item, scheduled.scratch.take()));
            }
            let due = now + left.min(RESCAN_INTERVAL);
            scheduled.due = Some(due);
            self.due.insert((due, item));
        }
    }

    fn semaphore(&mut self, job: &dyn ErasedJob, item: &Item) -> Arc<Semaphore> {
        let new = || Arc::new(Semaphore::new(job.concurrency()));
        Arc::clone(self.semaphores.entry(job.dependency_of(item)).or_insert_with(new))
    }

    /// Decides when the item's next step is due, and updates what it waits for.
    fn finish_step(&mut self, job: &dyn ErasedJob, shared: &Shared, finished: FinishedStep) {
        let FinishedStep { started, item, scratch, mut result } = finished;
        let Some(scheduled) = self.items.get_mut(&item) else { return };
        if let Ok(next) = &mut result {
            scheduled.delay_alert(next);
        }
        shared.count_step(job.name(), &result);
        let woken = std::mem::take(&mut scheduled.woken);
        let unavailable =
            matches!(result, Err(StepError::Unavailable(_))).then(|| job.dependency_of(&item));
        let is_error = result.is_err();
        scheduled.errors = if is_error { scheduled.errors.saturating_add(1) } else { 0 };
        if unavailable.is_none() {
            scheduled.failures = if is_error { scheduled.failures.saturating_add(1) } else { 0 };
        }
        scheduled.until = None;
        let retry = backoff(scheduled.errors);
        let (delay, wait) = match result {
            Ok(Next::Done) if !woken => {
                self.items.remove(&item);
                drop(shared.waiting().remove(&(job.name(), item.to_string())));
                return;
            }
            // An item that finished but was woken in the meantime gets one more step.
            Ok(Next::Continue | Next::Done) => (Duration::ZERO, None),
            Ok(Next::Wait(wait)) if woken => (MIN_DELAY, Some(wait)),
            Ok(Next::Wait(wait)) => {
                // The clock may have been set back after the step computed its deadline.
                let now = shared.log.now().max(scheduled.started_at);
                let left = wait.until.map(|until| between(now, until));
                scheduled.until = wait.until.zip(left);
                let delay = left.unwrap_or(RESCAN_INTERVAL).clamp(MIN_DELAY, RESCAN_INTERVAL);
                (delay, Some(wait))
            }
            Err(StepError::Unavailable(reason)) => (retry, Some(StateReason::new(reason))),
            Err(StepError::Failed(reason)) if scheduled.failures < MAX_FAILURES => {
                (retry, Some(StateReason::new(reason)))
            }
            Err(StepError::Failed(reason)) => {
                let reason = with_next_step(reason);
                (SET_ASIDE_INTERVAL, Some(StateReason::new(reason).alert(Role::Administrator)))
            }
            Err(StepError::Corrupt(reason)) => return shared.fail(reason),
        };
        let due = Instant::now() + delay;
        (scheduled.scratch, scheduled.due, scheduled.last_step) =
            (scratch, Some(due), Instant::now());
        self.due.insert((due, item.clone()));
        let waiting = wait.map(|StateReason { reason, alert, height, .. }| {
            let (since, began, checked_at) = (shared.log.now(), Instant::now(), started);
            Waiting { reason, since, alert, height, checked_at, is_error, unavailable, began }
        });
        shared.set_waiting(job.name(), &item.to_string(), waiting);
    }
}

impl Shared {
    fn waiting(&self) -> MutexGuard<'_, BTreeMap<Subject, Waiting>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records an item's wait, keeping `since` if only the reason's details have changed.
    fn set_waiting(&self, job: &'static str, item: &str, waiting: Option<Waiting>) {
        let mut waits = self.waiting();
        let before = waits.remove(&(job, item.to_owned()));
        let Some(mut waiting) = waiting else { return };
        let reason = &waiting.reason;
        let is_new = before.as_ref().is_none_or(|before| {
            before.reason != *reason || before.reason.diagnostic() != reason.diagnostic()
        });
        let same = before.filter(|before| waiting.continues(before));
        let (code, renderer) = (reason.code(), ReasonRenderer::default());
        let new_alert = (waiting.alert.is_some() && same.is_none()).then(|| reason.clone());
        let is_new = is_new && new_alert.is_none();
        if is_new && waiting.is_error {
            tracing::warn!(job, item, code, reason = renderer.message(reason), "a step failed");
        } else if is_new {
            tracing::debug!(job, item, code, reason = renderer.message(reason), "waiting");
        }
        if let Some(before) = same {
            (waiting.since, waiting.began) = (before.since, before.began);
        }
        waits.insert((job, item.to_owned()), waiting);
        // Rendering reads the log's state, whose readers may in turn take this lock.
        drop(waits);
        if let Some(reason) = new_alert {
            self.log_alert(job, item, &reason);
        }
    }

    /// Logs a new alert with names and token decimals, because this is the only place where the
    /// operator of the observer service reads its findings.
    fn log_alert(&self, job: &str, item: &str, reason: &Reason) {
        let (mut summary, mut action) = (None, None);
        self.log.with_renderer(&mut |renderer| {
            summary = Some(renderer.summary(reason));
            action = renderer.next_step(reason);
        });
        tracing::error!(job, item, code = reason.code(), reason = summary, action, "ALERT");
    }

    fn count_step(&self, job: &'static str, result: &Result<Next, StepError>) {
        let result = match result {
            Ok(Next::Continue) => "continue",
            Ok(Next::Wait(_)) => "wait",
            Ok(Next::Done) => "done",
            Err(StepError::Unavailable(_)) => "unavailable",
            Err(StepError::Failed(_)) => "failed",
            Err(StepError::Corrupt(_)) => "corrupt",
        };
        let mut steps = self.steps.lock().unwrap_or_else(PoisonError::into_inner);
        let count = steps.entry((job, result)).or_default();
        *count = count.saturating_add(1);
    }

    fn fail(&self, reason: String) {
        self.fatal_error.send_if_modified(|error| {
            let is_first = error.is_none();
            error.get_or_insert(reason);
            is_first
        });
    }
}

/// Returns the delay after `failures` consecutive failures.
fn backoff(failures: u32) -> Duration {
    let backoff = ExponentialBuilder::new().with_min_delay(MIN_DELAY).with_max_delay(MAX_DELAY);
    // `MAX_DELAY` is reached after 7 failures.
    backoff.with_max_times(7).build().nth(failures as usize).unwrap_or(MAX_DELAY)
}

/// Returns `time` plus `delay`, saturating on overflow.
pub fn after(time: Timestamp, delay: Duration) -> Timestamp {
    let delay = u64::try_from(delay.as_micros()).unwrap_or(u64::MAX);
    Timestamp::from_micros(time.micros().saturating_add(delay))
}

/// Returns the time from `from` to `to`, or zero if `from` is later.
fn between(from: Timestamp, to: Timestamp) -> Duration {
    Duration::from_micros(to.micros().saturating_sub(from.micros()))
}

/// Gives a repeated failure the generic next step, unless it has a more specific one.
fn with_next_step(failure: Reason) -> Reason {
    if failure.next_step_template().is_some() {
        return failure;
    }
    reasons::repeated_failure(failure, SET_ASIDE_INTERVAL)
}

impl From<Refusal> for StepError {
    fn from(refusal: Refusal) -> Self {
        Self::Failed(refusal.reason)
    }
}

/// No chain family supports the network, which is a bug.
impl From<TransactionError> for StepError {
    fn from(error: TransactionError) -> Self {
        Self::Failed(error.into_reason())
    }
}

impl From<ReadError> for StepError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Unavailable { .. } => Self::unavailable(error),
            ReadError::Corrupt { .. } | ReadError::Chain(_) | ReadError::Closed => {
                Self::Corrupt(error.to_string())
            }
        }
    }
}

impl From<NodeError> for StepError {
    fn from(error: NodeError) -> Self {
        let reason = reasons::node_request_failed().with_diagnostic(&error);
        match error {
            // The node's clients handle the error responses that concern the item. Any other one,
            // such as geth's while it builds its index, must not set the item aside.
            NodeError::Unavailable { .. } | NodeError::Rejected { .. } => Self::Unavailable(reason),
            NodeError::Malformed { .. } | NodeError::WrongChain { .. } => Self::Failed(reason),
        }
    }
}
