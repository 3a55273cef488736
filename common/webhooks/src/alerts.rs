//! Tracks open alerts, and notifies webhooks when one opens or closes.
//!
//! An alert is open while one of a background job's work items, such as a transfer, waits for
//! something that only a human can do. Opening times are persisted in the server state, so they
//! survive a restart or a failover.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use serde_json::json;
use strongroom_api_types::responses;
use strongroom_domain::{Reason, Timestamp, governance::Role, reason::ReasonRenderer};
use strongroom_service::state::ServerState;
use strongroom_worker::{
    self as worker, Job, Next, OpenAlert, StateReason, StepError, WorkerHandle,
};
use tokio::time::Instant;

use uuid::Uuid;

use crate::{ALERT_UPDATED, Announcement, Webhooks, derive_id};

const STATE_KEY: &str = "alerts";
/// The polling interval, which bounds how late webhooks learn of an alert.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long items get after a restart to report that they are still waiting. Until then, alerts
/// from before the restart count as open.
const RESTART_GRACE: Duration = Duration::from_mins(2);

/// A problem that needs human action, with the time it began and the action that resolves it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Alert {
    /// The name of the background job that is blocked.
    pub job: String,
    /// The waiting item, or the service that several items are waiting for.
    pub subject: String,
    /// Why the job is blocked. Render it with [`Self::summary`] and [`Self::action`], which also
    /// work after a restart.
    pub reason: Reason,
    /// When the alert opened.
    pub since: Timestamp,
    /// The role of users who can take the action.
    pub role: Role,
    /// The number of waiting items.
    pub items: usize,
    /// Set once the alert is stored, because a job's reason loses its wording when it is
    /// serialized.
    text: Option<StoredText>,
}

/// An alert's reason as it was last rendered.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredText {
    summary: String,
    action: Option<String>,
    /// Tells alerts about the same subject apart. See [`Reason::next_step_template`].
    action_template: Option<String>,
}

impl Alert {
    /// Creates an alert about a single item.
    pub fn new(job: &str, subject: &str, reason: Reason, since: Timestamp, role: Role) -> Self {
        let (job, subject) = (job.to_owned(), subject.to_owned());
        Self { job, subject, reason, since, role, items: 1, text: None }
    }

    /// Returns the alert's ID, which is stable across restarts. The same problem gets a new one if
    /// it recurs.
    pub fn id(&self) -> Uuid {
        derive_id(&["alert", &self.job, &self.subject, &self.since.to_string()])
    }

    /// Returns what is wrong.
    pub fn summary(&self, renderer: &ReasonRenderer<'_>) -> String {
        self.text
            .as_ref()
            .map_or_else(|| renderer.summary(&self.reason), |text| text.summary.clone())
    }

    /// Returns what a human should do.
    pub fn action(&self, renderer: &ReasonRenderer<'_>) -> String {
        let action = self
            .text
            .as_ref()
            .map_or_else(|| renderer.next_step(&self.reason), |text| text.action.clone());
        action.unwrap_or_else(|| "Fix the cause".to_owned())
    }

    /// Renders the reason for storage, unless the alert was loaded from storage.
    fn render(&mut self, renderer: ReasonRenderer<'_>) {
        self.text.get_or_insert_with(|| StoredText {
            summary: renderer.summary(&self.reason),
            action: renderer.next_step(&self.reason),
            action_template: self.reason.next_step_template().map(str::to_owned),
        });
    }

    /// Whether this stored alert calls for the same kind of action as `reason`.
    fn has_action_of(&self, reason: &Reason) -> bool {
        self.text
            .as_ref()
            .is_some_and(|text| text.action_template.as_deref() == reason.next_step_template())
    }
}

/// Alerts keyed by [`Alert::job`] and [`Alert::subject`].
type Alerts = BTreeMap<(String, String), Alert>;

/// The set of open alerts, and the job that announces changes to it. Clones share the same set.
#[derive(Clone)]
pub struct AlertBoard(Arc<AlertBoardParts>);

struct AlertBoardParts {
    worker: WorkerHandle,
    webhooks: Webhooks,
    state: ServerState,
    started: Instant,
    /// The alerts that were open when this process started, and that no item has reported since.
    inherited: Mutex<Alerts>,
    /// A cache of the alerts in the server state.
    stored: Mutex<Alerts>,
}

impl AlertBoard {
    /// Loads the stored alerts. If that fails, alerts that are still open get a new opening time.
    pub async fn open(worker: WorkerHandle, webhooks: Webhooks, state: ServerState) -> Self {
        let alerts: Vec<Alert> = state.get_or_default(STATE_KEY).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "can't read the stored alerts, so their opening times are reset");
            Vec::new()
        });
        let alerts: Alerts = alerts.into_iter().map(with_key).collect();
        let inherited = Mutex::new(alerts.clone());
        let stored = Mutex::new(alerts);
        let started = Instant::now();
        Self(Arc::new(AlertBoardParts { worker, webhooks, state, started, inherited, stored }))
    }

    /// Returns all open alerts, oldest first.
    pub fn list(&self) -> Vec<Alert> {
        let mut alerts: Vec<_> = self.current().into_values().collect();
        alerts.sort_by_key(|alert| alert.since);
        alerts
    }

    /// Opens an alert for a fatal error, which no job can report because the process is about to
    /// exit. Webhooks are notified only once, even in a crash loop. The alert closes once the
    /// service stays up.
    pub async fn raise(&self, mut alert: Alert) -> Result<(), StepError> {
        self.0.worker.with_renderer(|renderer| alert.render(renderer));
        let mut alerts = self.stored().clone();
        let (key, new_alert) = with_key(alert);
        let open_alert = alerts.entry(key).or_insert(new_alert).clone();
        self.store(&alerts).await?;
        self.announce("open", open_alert.since, &open_alert)
    }

    /// Returns the alerts that the worker reports now, each with the time when it was first opened.
    fn current(&self) -> Alerts {
        let stored = self.stored();
        let mut current = Alerts::new();
        for ((job, subject), open_alert) in self.0.worker.alerts() {
            let OpenAlert { reason, since: waiting_since, alert, items } = open_alert;
            let key = (job.to_owned(), subject.clone());
            // After a restart, the worker only knows when the item resumed waiting, so the earlier
            // time wins. If the required action has changed, though, this is a new alert.
            let same_alert = stored.get(&key).filter(|earlier| earlier.has_action_of(&reason));
            let since = same_alert.map_or(waiting_since, |same| same.since.min(waiting_since));
            current.insert(
                key,
                Alert { items, ..Alert::new(job, &subject, reason, since, alert.role) },
            );
        }
        if self.0.started.elapsed() < RESTART_GRACE {
            let mut inherited = self.0.inherited.lock().unwrap_or_else(PoisonError::into_inner);
            inherited.retain(|key, _| !current.contains_key(key));
            current.extend(inherited.clone());
        }
        current
    }

    fn stored(&self) -> MutexGuard<'_, Alerts> {
        self.0.stored.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn store(&self, alerts: &Alerts) -> Result<(), StepError> {
        let values: Vec<_> = alerts.values().collect();
        self.0.state.put(STATE_KEY, &values).await?;
        self.stored().clone_from(alerts);
        Ok(())
    }

    /// Notifies webhooks that an alert opened or closed. The event's ID is derived from the alert,
    /// so this is safe to repeat after a crash.
    fn announce(&self, state: &str, at: Timestamp, alert: &Alert) -> Result<(), StepError> {
        let id = alert.id();
        // The reason is left out, because its labels and names are rendered for each caller.
        let data = json!(responses::Alert {
            id,
            object: "alert".to_owned(),
            state: state.to_owned(),
            job: alert.job.clone(),
            subject: alert.subject.clone(),
            role: alert.role,
            created_at: alert.since,
            updated_at: at,
            unverified: (),
        });
        let key = format!("{id} {state}");
        let announcement = Announcement { key, kind: ALERT_UPDATED, at, object_id: id, data };
        Ok(self.0.webhooks.announce(&announcement)?)
    }
}

/// Returns the alerts that aren't in `others`. Alerts with the same key but different opening times
/// are distinct.
fn difference<'a>(alerts: &'a Alerts, others: &'a Alerts) -> impl Iterator<Item = &'a Alert> {
    let missing = alerts.iter().filter(move |(key, alert)| {
        others.get(*key).is_none_or(|other| other.since != alert.since)
    });
    missing.map(|(_, alert)| alert)
}

fn with_key(alert: Alert) -> ((String, String), Alert) {
    ((alert.job.clone(), alert.subject.clone()), alert)
}

impl Job for AlertBoard {
    const NAME: &'static str = "alerts";
    type Item = &'static str;
    /// The alerts that this process has announced.
    type Scratch = Alerts;

    /// The job has a single item, because each step compares all alerts.
    fn items(&self) -> Vec<&'static str> {
        vec!["webhooks"]
    }

    /// Announces the alerts that closed or opened since the last step. An alert is stored before
    /// its opening is announced, and stays stored until its closing is. Its opening time therefore
    /// survives a crash, and so do the IDs of its events.
    async fn step(&self, _: &&'static str, announced: &mut Alerts) -> Result<Next, StepError> {
        // Cloned to release the lock, which `current` takes again.
        let stored = self.stored().clone();
        let mut current = self.current();
        for alert in current.values_mut() {
            self.0.worker.with_renderer(|renderer| alert.render(renderer));
        }
        for alert in difference(&stored, &current) {
            self.announce("closed", self.0.worker.now(), alert)?;
        }
        if stored != current {
            self.store(&current).await?;
        }
        for alert in difference(&current, announced) {
            self.announce("open", alert.since, alert)?;
        }
        *announced = current;
        let next_step = worker::after(self.0.worker.now(), INTERVAL);
        Ok(Next::Wait(StateReason::new(worker::reasons::awaiting_next_run()).until(next_step)))
    }
}

#[cfg(test)]
mod tests {
    use std::{
        fs,
        os::unix::fs::PermissionsExt as _,
        sync::atomic::{AtomicBool, Ordering},
    };

    use strongroom_secrets::{Sealer, Secret};
    use strongroom_worker::{Wakeup, Worker};

    use super::*;
    use crate::{Endpoint, Outbox, WebhookConfig, tests::EmptyLog};

    mod reasons {
        strongroom_domain::define_reasons! {
            blocked(freezes: u8) = "the wallet is frozen", next "Lift {freezes} freezes";
        }
    }

    async fn open_state(directory: &std::path::Path) -> ServerState {
        let sealer = Sealer::create(&directory.join("keys"), &Secret::new(b"passphrase".to_vec()));
        ServerState::in_directory(directory, Arc::new(sealer.unwrap())).await.unwrap()
    }

    /// A job whose only item waits for a human while the flag is set.
    struct Blocked(Arc<AtomicBool>);

    impl Job for Blocked {
        const NAME: &'static str = "blocked";
        type Item = u8;
        type Scratch = ();

        fn items(&self) -> Vec<u8> {
            vec![7]
        }
        fn woken_by(&self, _: Wakeup) -> Vec<u8> {
            self.items()
        }
        async fn step(&self, _: &u8, (): &mut ()) -> Result<Next, StepError> {
            if !self.0.load(Ordering::Relaxed) {
                return Ok(Next::Done);
            }
            Ok(Next::Wait(StateReason::new(reasons::blocked(2)).alert(Role::SecurityOfficer)))
        }
    }

    async fn until(what: &str, holds: impl Fn() -> bool) {
        for _ in 0..2000 {
            if holds() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        panic!("never {what}");
    }

    #[tokio::test]
    async fn an_alert_keeps_its_time_while_an_item_waits_for_a_user() {
        let directory = tempfile::tempdir().unwrap();
        let blocked = Arc::new(AtomicBool::new(true));
        let state = open_state(directory.path()).await;
        let start = async |worker: &mut Worker| {
            let outbox = Outbox::open(&directory.path().join("webhooks.db")).unwrap();
            let webhooks = Webhooks::new(Vec::new(), outbox);
            let board = AlertBoard::open(worker.handle(), webhooks, state.clone()).await;
            worker.start(Blocked(Arc::clone(&blocked)));
            board
        };
        let mut worker = Worker::new(&EmptyLog);
        let board = start(&mut worker).await;
        until("open", || !board.list().is_empty()).await;
        board.step(&"webhooks", &mut Alerts::new()).await.unwrap();
        let alert = board.list().remove(0);
        assert_eq!((&alert.reason, alert.role), (&reasons::blocked(2), Role::SecurityOfficer));
        let stored = state.get::<serde_json::Value>(STATE_KEY).await.unwrap().unwrap().value;
        let expected = serde_json::json!([{
            "job": "blocked", "subject": "7", "since": alert.since, "role": "security_officer", "items": 1,
            "reason": { "code": "blocked", "params": { "freezes": { "number": 2 } } },
            "text": {
                "summary": "the wallet is frozen", "action": "Lift 2 freezes",
                "action_template": "Lift {freezes} freezes",
            },
        }]);
        assert_eq!(stored, expected);

        // After a restart or failover, the alert is open with its original time before any item has
        // run.
        worker.stop().await;
        let mut worker = Worker::new(&EmptyLog);
        let board = start(&mut worker).await;
        let [restored] = <[Alert; 1]>::try_from(board.list()).unwrap();
        assert_eq!(Alert { text: None, ..restored.clone() }, alert);
        let renderer = ReasonRenderer::default();
        assert_eq!(restored.summary(&renderer), alert.summary(&renderer));
        assert_eq!(restored.action(&renderer), alert.action(&renderer));
        until("open again", || !worker.handle().alerts().is_empty()).await;
        assert_eq!(board.list(), std::slice::from_ref(&alert));

        // Once its item has reported it, the alert closes when the item stops waiting.
        blocked.store(false, Ordering::Relaxed);
        worker.handle().notify(Wakeup::Signers);
        until("closed", || worker.handle().alerts().is_empty()).await;
        assert_eq!(board.list(), []);

        // If no item reports it after a restart, it closes after two minutes.
        worker.stop().await;
        let mut worker = Worker::new(&EmptyLog);
        let board = start(&mut worker).await;
        assert_eq!(board.list(), [restored]);
        tokio::time::pause();
        tokio::time::advance(RESTART_GRACE).await;
        assert!(board.list().is_empty());
    }

    /// The grace period after a restart applies only to alerts from before it. Otherwise, for
    /// example, custodians would be sent to an air-gapped signer whose session they have just
    /// completed.
    #[tokio::test]
    async fn an_alert_that_opened_after_the_start_closes_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let state = open_state(directory.path()).await;
        let outbox = Outbox::open(&directory.path().join("webhooks.db")).unwrap();
        let webhooks = Webhooks::new(Vec::new(), outbox);
        let mut worker = Worker::new(&EmptyLog);
        let board = AlertBoard::open(worker.handle(), webhooks, state).await;
        let blocked = Arc::new(AtomicBool::new(true));
        worker.start(Blocked(Arc::clone(&blocked)));
        until("open", || !board.list().is_empty()).await;
        board.step(&"webhooks", &mut Alerts::new()).await.unwrap();

        blocked.store(false, Ordering::Relaxed);
        worker.handle().notify(Wakeup::Signers);
        until("closed", || worker.handle().alerts().is_empty()).await;
        assert_eq!(board.list(), []);
    }

    #[tokio::test]
    async fn only_a_stored_alert_is_announced_and_only_once() {
        let directory = tempfile::tempdir().unwrap();
        let secret_file = directory.path().join("secret");
        fs::write(&secret_file, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        fs::set_permissions(&secret_file, fs::Permissions::from_mode(0o600)).unwrap();
        let config = WebhookConfig {
            id: "erp".to_owned(),
            url: "http://127.0.0.1:9/".to_owned(),
            secret_file,
            events: Vec::new(),
            allow_private: true,
            after: None,
            attempts: 1,
            first_pause_ms: 1,
            timeout_s: 1,
        };
        let outbox = Outbox::open(&directory.path().join("webhooks.db")).unwrap();
        let state = open_state(directory.path()).await;
        let webhooks = Webhooks::new(Endpoint::all(&[config], &[ALERT_UPDATED]).unwrap(), outbox);
        let announced = || webhooks.outbox().list("erp", None, 0, 10).unwrap().len();
        let mut worker = Worker::new(&EmptyLog);
        worker.start(Blocked(Arc::new(AtomicBool::new(true))));
        let board = AlertBoard::open(worker.handle(), webhooks.clone(), state).await;
        until("open", || !board.list().is_empty()).await;
        let db = rusqlite::Connection::open(directory.path().join("state.db")).unwrap();
        db.execute_batch("ALTER TABLE key_values RENAME TO lost").unwrap();
        board.step(&"webhooks", &mut Alerts::new()).await.unwrap_err();
        assert_eq!(announced(), 0);
        db.execute_batch("ALTER TABLE lost RENAME TO key_values").unwrap();
        for _ in 0..2 {
            // Empty scratch state simulates a restart.
            board.step(&"webhooks", &mut Alerts::new()).await.unwrap();
            assert_eq!(announced(), 1);
        }
    }
}
