//! Runs the background jobs of a server: transfers, deposits, webhooks, screenings.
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
//! - [`Job`]: what a kind of background work implements.
//! - [`Next`] and [`StateReason`]: what a step returns.
//! - [`StepError`]: why it failed. Errors of the log and of nodes convert to it with `?`.
//! - [`Worker`]: runs the jobs.
//! - [`WorkerHandle`]: says what they wait for, and which alerts are open.
//! - [`Log`]: what the worker needs of a log.

use backon::{BackoffBuilder as _, ExponentialBuilder};
use futures::{FutureExt as _, future::BoxFuture};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    panic::AssertUnwindSafe,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_chains::TransactionError;
use strongroom_domain::{
    Network, Reason, Refusal, Stream, Timestamp, governance::Role, reason::ReasonRenderer,
};
use strongroom_rpc::NodeError;
use strongroom_store::ReadError;
use tokio::{
    sync::{Semaphore, broadcast, mpsc, watch},
    task::JoinSet,
    time::{Instant, interval, sleep, sleep_until, timeout},
};

pub mod reasons;
mod scan_lag;
#[cfg(test)]
mod tests;

pub use scan_lag::with_lag_alert;

/// The log that the jobs work on: the custody server's own, or a verified copy.
pub trait Log: Send + Sync + 'static {
    /// The time by which jobs wait.
    fn now(&self) -> Timestamp;
    /// Waits until everything that was decided so far is in the log, or until the log has stopped.
    fn durable(&self) -> BoxFuture<'_, ()>;
    /// Calls `wake` with the streams of the events that are new from now on, in any order. The future ends only if
    /// the log is corrupt or has stopped, and returns the reason.
    fn follow(&self, wake: Wake) -> BoxFuture<'static, String>;
    /// Calls `render` with a renderer that knows as many names and token decimals as this log does.
    fn with_renderer(&self, render: &mut dyn FnMut(ReasonRenderer<'_>)) {
        render(ReasonRenderer::default());
    }
}

pub type Wake = Box<dyn Fn(Stream) + Send + Sync>;

/// A kind of background work.
pub trait Job: Send + Sync + 'static {
    /// The job's name in metrics and alerts.
    const NAME: &'static str;
    /// The maximum number of steps that run at the same time, for each value of
    /// [`Job::dependency`].
    const CONCURRENCY: usize = 64;
    /// A step that takes longer is canceled, which has the same effect as a crash during the step.
    const STEP_TIMEOUT: Duration = Duration::from_secs(30);
    /// A transfer, a key, a network.
    type Item: Clone + Ord + Display + Send + Sync + 'static;
    /// Data that is kept in memory between an item's steps. Losing it must do no harm.
    type Scratch: Default + Send + 'static;

    /// Returns every item that may have something to do. Called at the start and every minute.
    fn items(&self) -> Vec<Self::Item>;
    /// Returns the items that the wakeup may concern. An unnecessary one only costs a look-up.
    fn woken_by(&self, _wakeup: Wakeup) -> Vec<Self::Item> {
        Vec::new()
    }
    /// Names the system that the item's steps call, such as a network's node or a webhook receiver.
    /// If it hangs, items with other dependencies continue.
    fn dependency(&self, _item: &Self::Item) -> String {
        "log".to_owned()
    }
    /// Reads the log's state and does the next thing for the item. May run twice, and may be
    /// canceled at any `await`.
    fn step(
        &self,
        item: &Self::Item,
        scratch: &mut Self::Scratch,
    ) -> impl Future<Output = Result<Next, StepError>> + Send;
}

/// Something that may give items work.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Wakeup {
    /// The log has a new entry with an event of this stream.
    Entry(Stream),
    /// This network has a new block.
    Block(Network),
    /// A signer has connected or is gone.
    Signers,
}

/// What the worker does with an item after a step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Next {
    /// Run the next step at once, because this one changed something.
    Continue,
    /// Wait, because something else must happen first. The step must not have appended anything, or
    /// its own entry wakes the item again.
    Wait(StateReason),
    /// Forget the item until something concerns it again.
    Done,
}

/// What an item waits for. The API returns `reason` in the field `state_reason`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateReason {
    /// A complete clause, such as "waiting for block 7". If there is an alert, its next step is the
    /// alert's action.
    pub reason: Reason,
    /// When to run the next step if nothing wakes the item earlier. `None` means in a minute.
    pub until: Option<Timestamp>,
    /// Set if only a human can end the wait.
    pub alert: Option<Alert>,
    /// The alert opens only after the item's steps have asked for such a delayed alert for this long.
    pub alert_delay: Duration,
    /// If it waits for a block: at which height.
    pub height: Option<u64>,
}

/// Who has to take the next step of a wait's reason.
///
/// An alert stays the same one, with the same start time, while its reason's
/// [`next_step_template`](Reason::next_step_template) does. The code and parameters may change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Alert {
    pub role: Role,
    /// What several items wait for. They share the alert.
    pub shared: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StepError {
    /// The log, a node, a signer or another service doesn't respond. The step is retried without
    /// limit.
    #[error("{0}")]
    Unavailable(Reason),
    /// Any other error. After [`MAX_FAILURES`] in a row, the item is set aside with an alert. Other
    /// items continue.
    #[error("{0}")]
    Failed(Reason),
    /// The log is corrupt or can't be written, so the process must end.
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
    pub reason: Reason,
    pub since: Timestamp,
    pub alert: Option<Alert>,
    /// If it waits for a block: at which height.
    pub height: Option<u64>,
    /// Whether the last step ended with an error.
    pub is_error: bool,
    /// The dependency that doesn't respond.
    unavailable: Option<String>,
}

impl Waiting {
    /// Whether this continues the `earlier` wait, perhaps with other details.
    fn continues(&self, earlier: &Self) -> bool {
        self.alert == earlier.alert
            && self.unavailable == earlier.unavailable
            && (self.alert.is_none()
                || self.reason.next_step_template() == earlier.reason.next_step_template())
    }
}

/// An alert is open as long as an item waits for it. No code opens or closes alerts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OpenAlert {
    pub reason: Reason,
    pub since: Timestamp,
    pub alert: Alert,
    pub items: usize,
}

/// A job's name and an item, or the dependency that several items wait for.
pub type Subject = (&'static str, String);

/// An item that has failed so often in a row is set aside.
const MAX_FAILURES: u32 = 5;
/// The shortest delay after a wait or an error. So a waiting item can be woken ten times a second at most.
const MIN_DELAY: Duration = Duration::from_millis(100);
/// The longest delay after an error, until the item is set aside.
const MAX_DELAY: Duration = Duration::from_secs(10);
/// How often a job looks at all of its items, in case a wakeup was lost.
const RESCAN_INTERVAL: Duration = Duration::from_mins(1);
/// How often an item that was set aside is retried.
const SET_ASIDE_INTERVAL: Duration = Duration::from_mins(10);
/// An alert is raised for a dependency that doesn't respond for this long.
const UNAVAILABLE_ALERT_AFTER: Duration = Duration::from_mins(10);
/// When the server stops, running steps have this long to finish.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// Wakeups that a job may be late by before it looks at all of its items instead.
const MAX_PENDING_WAKEUPS: usize = 16_384;

/// The running jobs. Dropping it ends them, which is as harmless as a crash.
pub struct Worker {
    shared: Arc<Shared>,
    jobs: JoinSet<()>,
}

/// Says what the running jobs do and wait for.
#[derive(Clone)]
pub struct WorkerHandle(Arc<Shared>);

struct Shared {
    log: Arc<dyn Log>,
    wakeups: broadcast::Sender<Wakeup>,
    waiting: Mutex<BTreeMap<Subject, Waiting>>,
    /// How many steps there were, by job and result.
    steps: Mutex<BTreeMap<(&'static str, &'static str), u64>>,
    stop: watch::Sender<bool>,
    fatal_error: watch::Sender<Option<String>>,
}

impl Worker {
    /// Must be called inside a Tokio runtime.
    pub fn new(log: &(impl Log + Clone)) -> Self {
        let log: Arc<dyn Log> = Arc::new(log.clone());
        let wakeups = broadcast::Sender::new(MAX_PENDING_WAKEUPS);
        let sender = wakeups.clone();
        // Begins before any job looks for its items, so no entry is missed. Without a job there is
        // no receiver.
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
    pub fn start_with<J: Job>(&mut self, job: J, requested: mpsc::UnboundedReceiver<J::Item>) {
        // Boxed, so that Tokio's code for a task is compiled once, and not for each job.
        self.jobs.spawn(keep_running(Arc::new(job), Arc::clone(&self.shared), requested).boxed());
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

    pub fn handle(&self) -> WorkerHandle {
        WorkerHandle(Arc::clone(&self.shared))
    }

    /// Lets running steps finish for a few seconds.
    pub async fn stop(mut self) {
        self.shared.stop.send_replace(true);
        while self.jobs.join_next().await.is_some() {}
    }
}

impl WorkerHandle {
    /// Notifies all jobs of something that is not in the log.
    pub fn notify(&self, wakeup: Wakeup) {
        // Without a job there is no receiver.
        let _ = self.0.wakeups.send(wakeup);
    }

    /// The time by which jobs wait.
    pub fn now(&self) -> Timestamp {
        self.0.log.now()
    }

    /// See [`Log::with_renderer`]. Don't call it while reading the log's state.
    pub fn with_renderer(&self, mut render: impl FnMut(ReasonRenderer<'_>)) {
        self.0.log.with_renderer(&mut render);
    }

    pub fn waiting(&self, job: &'static str, item: impl Display) -> Option<Waiting> {
        self.0.waiting().get(&(job, item.to_string())).cloned()
    }

    pub fn all_waiting(&self) -> BTreeMap<Subject, Waiting> {
        self.0.waiting().clone()
    }

    /// Returns the open alerts. Items that wait for the same unavailable dependency share one.
    pub fn alerts(&self) -> BTreeMap<Subject, OpenAlert> {
        let now = self.0.log.now();
        let mut alerts: BTreeMap<_, OpenAlert> = BTreeMap::new();
        for ((job, item), waiting) in self.all_waiting() {
            let Waiting { reason, since, alert, unavailable, .. } = waiting;
            let (item_or_cause, alert, reason) = match (alert, unavailable) {
                (Some(alert), _) => (alert.shared.clone().unwrap_or(item), alert, reason),
                (None, Some(dependency)) if between(since, now) >= UNAVAILABLE_ALERT_AFTER => {
                    let alert = Alert { role: Role::Administrator, shared: None };
                    (dependency, alert, reasons::prolonged_outage(reason))
                }
                (None, _) => continue,
            };
            let new = OpenAlert { reason, since, alert, items: 0 };
            let open = alerts.entry((job, item_or_cause)).or_insert(new);
            (open.since, open.items) = (open.since.min(since), open.items.saturating_add(1));
        }
        alerts
    }

    /// Counts the steps since the start, by job and result.
    pub fn steps(&self) -> BTreeMap<(&'static str, &'static str), u64> {
        self.0.steps.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the error that forces the process to end, if there is one.
    pub fn fatal_error(&self) -> Option<String> {
        self.0.fatal_error.borrow().clone()
    }

    /// Waits for an error that forces the process to end.
    pub async fn failed(&self) -> String {
        let mut errors = self.0.fatal_error.subscribe();
        let error = errors.wait_for(Option::is_some).await;
        error.ok().and_then(|error| error.clone()).unwrap_or_default()
    }

    /// Ends the process, because the log is corrupt or can't be written. The first reason counts.
    pub fn fail(&self, reason: String) {
        self.0.fail(reason);
    }
}

impl StateReason {
    pub const fn new(reason: Reason) -> Self {
        Self { reason, until: None, alert: None, alert_delay: Duration::ZERO, height: None }
    }

    #[must_use]
    pub fn until(self, time: Timestamp) -> Self {
        Self { until: Some(time), ..self }
    }

    #[must_use]
    pub fn block(self, height: u64) -> Self {
        Self { height: Some(height), ..self }
    }

    /// Raises an alert, because only a human with this role can end the wait. The reason must have a
    /// next step, which becomes the alert's action.
    #[must_use]
    pub fn alert(self, role: Role) -> Self {
        Self { alert: Some(Alert { role, shared: None }), ..self }
    }

    /// Raises the alert only if the item waits for this long, because the wait usually ends by itself.
    /// The reason doesn't need a next step then.
    #[must_use]
    pub fn delayed(self, alert_delay: Duration) -> Self {
        Self { alert_delay, ..self }
    }

    /// Lets all items that wait for this share one alert.
    #[must_use]
    pub fn shared(mut self, cause: impl Into<String>) -> Self {
        if let Some(alert) = &mut self.alert {
            alert.shared = Some(cause.into());
        }
        self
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

/// Runs one job until the server stops. A panic outside of its steps is a bug, after which the job
/// begins again with all of its items.
async fn keep_running<J: Job>(
    job: Arc<J>,
    shared: Arc<Shared>,
    mut requested: mpsc::UnboundedReceiver<J::Item>,
) {
    while let Err(_panic) =
        AssertUnwindSafe(run_job(&job, &shared, &mut requested)).catch_unwind().await
    {
        tracing::error!(job = J::NAME, "a job panicked, which is a bug; it begins again");
        sleep(MAX_DELAY).await;
    }
}

async fn run_job<J: Job>(
    job: &Arc<J>,
    shared: &Shared,
    requested: &mut mpsc::UnboundedReceiver<J::Item>,
) {
    let mut wakeups = shared.wakeups.subscribe();
    let mut stop = shared.stop.subscribe();
    let mut schedule = Schedule::<J>::default();
    let mut steps = JoinSet::new();
    // Ticks at the start and then every minute, so a lost wakeup delays an item by a minute at
    // most.
    let mut rescan = interval(RESCAN_INTERVAL);
    loop {
        while let Some((item, scratch)) = schedule.take_due(shared.log.as_ref()) {
            let semaphore = schedule.semaphore(job.dependency(&item));
            steps.spawn(run_step(
                Arc::clone(job),
                Arc::clone(&shared.log),
                semaphore,
                item,
                scratch,
            ));
        }
        tokio::select! {
            _ = rescan.tick() => schedule.add(job.items()),
            (items, min_interval) = woken(&**job, &mut wakeups) => schedule.wake(items, min_interval),
            Some(item) = requested.recv() => schedule.wake(vec![item], |_| Duration::ZERO),
            Some(Ok(finished)) = steps.join_next() => schedule.finish_step(&**job, shared, finished),
            () = sleep_until(schedule.next_due()) => {}
            _ = stop.changed() => break,
        }
    }
    let _ = timeout(SHUTDOWN_TIMEOUT, async { while steps.join_next().await.is_some() {} }).await;
}

/// Waits for a wakeup that concerns items of the job. Returns them, and how long they must wait after
/// their last step, by the number of failures.
async fn woken<J: Job>(
    job: &J,
    wakeups: &mut broadcast::Receiver<Wakeup>,
) -> (Vec<J::Item>, fn(u32) -> Duration) {
    loop {
        let (items, min_interval): (_, fn(u32) -> Duration) = match wakeups.recv().await {
            // An entry may be the item's own, so it doesn't shorten the delay after a failure.
            Ok(wakeup @ Wakeup::Entry(_)) => (job.woken_by(wakeup), backoff),
            Ok(wakeup) => (job.woken_by(wakeup), |_| MIN_DELAY),
            Err(_lagged) => (job.items(), backoff),
        };
        if !items.is_empty() {
            return (items, min_interval);
        }
    }
}

struct FinishedStep<J: Job> {
    item: J::Item,
    scratch: J::Scratch,
    result: Result<Next, StepError>,
}

async fn run_step<J: Job>(
    job: Arc<J>,
    log: Arc<dyn Log>,
    semaphore: Arc<Semaphore>,
    item: J::Item,
    mut scratch: J::Scratch,
) -> FinishedStep<J> {
    let _permit = semaphore.acquire_owned().await;
    let step = AssertUnwindSafe(Box::pin(job.step(&item, &mut scratch))).catch_unwind();
    let interrupted = match timeout(J::STEP_TIMEOUT, step).await {
        Ok(Ok(result)) => return FinishedStep { item, scratch, result },
        Ok(Err(_panic)) => StepError::Failed(reasons::step_panicked()),
        Err(_elapsed) => StepError::Unavailable(reasons::step_timed_out(J::STEP_TIMEOUT)),
    };
    // An interrupted command may still be on its way to the log. The next step must not build on it before it
    // is there, as after a crash.
    log.durable().await;
    // The step may have changed only a part of its memory.
    FinishedStep { item, scratch: J::Scratch::default(), result: Err(interrupted) }
}

/// The items that a job is working on, and when the next step of each is due. In memory only.
struct Schedule<J: Job> {
    items: BTreeMap<J::Item, Scheduled<J::Scratch>>,
    due: BTreeSet<(Instant, J::Item)>,
    /// By dependency, so that one that hangs doesn't stop the items of others.
    semaphores: BTreeMap<String, Arc<Semaphore>>,
}

struct Scheduled<M> {
    scratch: M,
    /// `None` while a step runs.
    due: Option<Instant>,
    /// The end of the item's wait by the system clock, which may be changed meanwhile.
    until: Option<Timestamp>,
    /// The item was woken while its step ran, so the step may have read old state.
    woken: bool,
    last_step: Instant,
    failures: u32,
    /// The first of the steps in a row that asked for a delayed alert.
    delayed_since: Option<Instant>,
}

impl<M> Scheduled<M> {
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

impl<J: Job> Default for Schedule<J> {
    fn default() -> Self {
        Self { items: BTreeMap::new(), due: BTreeSet::new(), semaphores: BTreeMap::new() }
    }
}

impl<J: Job> Schedule<J> {
    /// Adds the items that are not in the schedule yet. They are due now.
    fn add(&mut self, items: Vec<J::Item>) {
        let now = Instant::now();
        for item in items {
            self.items.entry(item.clone()).or_insert_with(|| {
                self.due.insert((now, item));
                let scratch = J::Scratch::default();
                Scheduled {
                    scratch,
                    due: Some(now),
                    until: None,
                    woken: false,
                    last_step: now,
                    failures: 0,
                    delayed_since: None,
                }
            });
        }
    }

    /// Makes the items due now, or `min_interval` of its failures after their last step if that is
    /// later.
    fn wake(&mut self, items: Vec<J::Item>, min_interval: impl Fn(u32) -> Duration) {
        self.add(items.clone());
        for item in items {
            let Some(scheduled) = self.items.get_mut(&item) else { continue };
            scheduled.woken |= scheduled.due.is_none();
            scheduled.until = None;
            if let Some(before) = scheduled.due {
                let earliest = scheduled.last_step + min_interval(scheduled.failures);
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

    /// Takes the next item that is due, to run a step. An item whose wait isn't over by the system clock goes back.
    fn take_due(&mut self, log: &dyn Log) -> Option<(J::Item, J::Scratch)> {
        loop {
            let now = Instant::now();
            let (_, item) = self.due.first().filter(|(due, _)| *due <= now)?.clone();
            self.due.pop_first();
            let scheduled = self.items.get_mut(&item)?;
            let left = scheduled.until.map(|until| between(log.now(), until)).unwrap_or_default();
            if left.is_zero() {
                scheduled.due = None;
                return Some((item, std::mem::take(&mut scheduled.scratch)));
            }
            let due = now + left.min(RESCAN_INTERVAL);
            scheduled.due = Some(due);
            self.due.insert((due, item));
        }
    }

    fn semaphore(&mut self, dependency: String) -> Arc<Semaphore> {
        let new = || Arc::new(Semaphore::new(J::CONCURRENCY));
        Arc::clone(self.semaphores.entry(dependency).or_insert_with(new))
    }

    /// Decides when the item's next step is due, and updates what it waits for.
    fn finish_step(&mut self, job: &J, shared: &Shared, finished: FinishedStep<J>) {
        let FinishedStep { item, scratch, mut result } = finished;
        let Some(scheduled) = self.items.get_mut(&item) else { return };
        if let Ok(next) = &mut result {
            scheduled.delay_alert(next);
        }
        shared.count_step(J::NAME, &result);
        let woken = std::mem::take(&mut scheduled.woken);
        let unavailable =
            matches!(result, Err(StepError::Unavailable(_))).then(|| job.dependency(&item));
        let is_error = result.is_err();
        scheduled.failures = if is_error { scheduled.failures.saturating_add(1) } else { 0 };
        scheduled.until = None;
        let retry = backoff(scheduled.failures);
        let (delay, wait) = match result {
            Ok(Next::Done) if !woken => {
                self.items.remove(&item);
                drop(shared.waiting().remove(&(J::NAME, item.to_string())));
                return;
            }
            // An item that is done, but was woken meanwhile, is looked at once more.
            Ok(Next::Continue | Next::Done) => (Duration::ZERO, None),
            Ok(Next::Wait(wait)) if woken => (MIN_DELAY, Some(wait)),
            Ok(Next::Wait(wait)) => {
                scheduled.until = wait.until;
                let left = wait.until.map(|until| between(shared.log.now(), until));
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
            let since = shared.log.now();
            Waiting { reason, since, alert, height, is_error, unavailable }
        });
        shared.set_waiting(J::NAME, &item.to_string(), waiting);
    }
}

impl Shared {
    fn waiting(&self) -> MutexGuard<'_, BTreeMap<Subject, Waiting>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps `since` if only the details of the reason have changed.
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
        waiting.since = same.map_or(waiting.since, |before| before.since);
        waits.insert((job, item.to_owned()), waiting);
        // Rendering reads the log's state, whose readers may in turn take this lock.
        drop(waits);
        if let Some(reason) = new_alert {
            self.log_alert(job, item, &reason);
        }
    }

    /// Uses names and token decimals, because an observer's operator reads findings only here.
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

/// The delay after so many failures in a row.
fn backoff(failures: u32) -> Duration {
    let backoff = ExponentialBuilder::new().with_min_delay(MIN_DELAY).with_max_delay(MAX_DELAY);
    // `MAX_DELAY` is reached after 7 failures.
    backoff.with_max_times(7).build().nth(failures as usize).unwrap_or(MAX_DELAY)
}

/// The time so much later.
pub fn after(time: Timestamp, delay: Duration) -> Timestamp {
    let delay = u64::try_from(delay.as_micros()).unwrap_or(u64::MAX);
    Timestamp::from_micros(time.micros().saturating_add(delay))
}

/// Zero if `from` is in fact later.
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

/// No family serves the network, which is a bug.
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
        if error.is_unavailable() { Self::Unavailable(reason) } else { Self::Failed(reason) }
    }
}
