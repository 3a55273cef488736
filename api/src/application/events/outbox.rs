//! The job that queues each API event for the webhook endpoints that subscribe to it, and the
//! storage of endpoints that were created through the API.
//!
//! Each endpoint has a cursor, a log position, which moves in the same transaction that queues an
//! entry's events. The server's state has the position up to which all were delivered, so a server
//! that takes over continues there.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use serde::de::IgnoredAny;
use strongroom_commands::{
    Bus,
    worker::{
        Job, Next, StateReason, StepError, Wakeup, Worker, after, reasons::awaiting_new_entries,
    },
};
use strongroom_domain::{Reason, State, Timestamp, Tokens, governance::Role};
use strongroom_projections::{ObjectEvent, PostingRow, Projections};
use strongroom_service::state::{ServerState, StateError};
use strongroom_webhooks::{
    AllowedOrigin, Endpoint, ManagedEndpoint, NewMessage, OutboxError, Queue, Webhooks, reasons,
};
use tokio::time::Instant;

use crate::application::{events::render_event, views};

/// The prefix of the keys under which the server's state has the endpoints that were created
/// through the API.
const ENDPOINT_PREFIX: &str = "webhook-endpoint/";
/// The prefix of the keys of each endpoint's [`Progress::delivered`].
const PROGRESS_PREFIX: &str = "webhook/";
/// The maximum number of log entries whose events one step queues.
const ENTRIES_PER_STEP: u64 = 256;
/// A step ends with the entry at which it has this many messages. One entry can have thousands of
/// postings.
const MESSAGES_PER_STEP: usize = 1_000;
/// How often progress is persisted. After a failover, everything that was delivered since is sent
/// again.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long a step waits until the projections contain its events.
const CATCH_UP: Duration = Duration::from_secs(10);

/// Adds the endpoints that were created through the API. Call it before [`start`].
pub async fn load_endpoints(
    webhooks: &Webhooks,
    state: &ServerState,
    allowed: &[AllowedOrigin],
) -> Result<(), StateError> {
    for stored in state.list::<ManagedEndpoint>(ENDPOINT_PREFIX).await? {
        match Endpoint::managed(stored.value, allowed) {
            Ok(endpoint) => webhooks.set_endpoint(Arc::new(endpoint)),
            Err(error) => tracing::error!(%error, "skipped a stored webhook endpoint"),
        }
    }
    Ok(())
}

/// Rewinds every endpoint whose cursor is beyond the log's `head`, so that it doesn't skip the
/// entries that replace those abandoned by a rollback. `head` must have been read before any job of
/// this process ran.
pub async fn rewind_after_rollback<E: From<OutboxError> + From<StateError>>(
    webhooks: &Webhooks,
    state: &ServerState,
    head: u64,
) -> Result<(), E> {
    webhooks.outbox().rewind(head)?;
    for progress in state.list::<u64>(PROGRESS_PREFIX).await? {
        if progress.value > head {
            state.put(progress.key(), &head.saturating_sub(1)).await?;
        }
    }
    Ok(())
}

/// Deletes an endpoint and its progress from the server's state.
pub(in crate::application) async fn delete_stored(
    state: &ServerState,
    id: &str,
) -> Result<(), StateError> {
    loop {
        let mut changes = Vec::new();
        for key in [endpoint_key(id), progress_key(id)] {
            changes.extend(state.get::<IgnoredAny>(&key).await?.map(|stored| stored.delete()));
        }
        if state.write(changes).await? {
            return Ok(());
        }
    }
}

/// Creates the message for an event. An account's postings share a lane, so they arrive in order.
pub(in crate::application) fn message(event: &ObjectEvent, tokens: &Tokens) -> NewMessage {
    let is_posting = event.object.name == strongroom_projections::POSTING.name;
    let account = event.after.cell(PostingRow::account).ok().filter(|_| is_posting);
    let lane = account.map_or(event.event.object_id, |account| account.0);
    let view = render_event(event, tokens);
    NewMessage {
        body: views::json(&view).to_string(),
        id: view.id.to_string(),
        kind: view.kind,
        position: event.event.position,
        lane: lane.to_string(),
    }
}

/// The job that fills the outbox. Its items are the endpoints' IDs.
struct OutboxWriter {
    webhooks: Webhooks,
    state: ServerState,
    bus: Bus,
    projections: Projections,
    /// The log's position when this process started. New endpoints of the configuration file begin
    /// there.
    head: u64,
}

/// An endpoint's progress through the log.
struct Progress {
    /// The last entry for which messages were created.
    cursor: u64,
    /// The persisted position, up to which every message was delivered or abandoned.
    delivered: u64,
    /// When to compare it with the outbox again.
    next: Timestamp,
}

/// Starts the jobs that fill and empty the outbox.
pub fn start(
    webhooks: &Webhooks,
    state: &ServerState,
    bus: &Bus,
    projections: &Projections,
    worker: &mut Worker,
) {
    let ledger = bus.clone();
    webhooks.check_creators(move |endpoint| ledger.read(|state| creator_problem(state, endpoint)));
    webhooks.start_deliveries(worker);
    worker.start(OutboxWriter {
        webhooks: webhooks.clone(),
        state: state.clone(),
        bus: bus.clone(),
        projections: projections.clone(),
        head: bus.log().head().position.get(),
    });
}

/// Returns why an endpoint must be disabled because of its creator, or `None` if it needn't be. An
/// endpoint gives its creator read access, so it lapses like their API tokens.
pub(in crate::application) fn creator_problem(
    state: &State,
    endpoint: &ManagedEndpoint,
) -> Option<Reason> {
    let (id, creator) = (endpoint.id.to_string(), endpoint.created_by);
    let governance = state.governance.in_force().ok();
    let Some(governance) = governance.filter(|it| it.may(creator, &[Role::Initiator]).is_ok())
    else {
        return Some(reasons::webhook_creator_unauthorized(&id));
    };
    // An attacker may have created it with the credentials that caused the suspension.
    let revoked_until = governance.suspensions.revoked_until(creator)?;
    (endpoint.updated_at <= revoked_until).then(|| reasons::webhook_secret_revoked(&id))
}

impl OutboxWriter {
    /// Determines the position at which this server resumes.
    async fn begin(&self, endpoint: &Endpoint) -> Result<Progress, StepError> {
        let state = &self.state;
        let key = progress_key(&endpoint.id);
        let delivered = if let Some(loaded) = state.get::<u64>(&key).await? {
            loaded.value
        } else {
            // If only the server's state was lost, the messages pending in the outbox count as
            // undelivered.
            let delivered = self.webhooks.outbox().delivered_up_to(&endpoint.id)?;
            let log_end = self.bus.log().head().position.get();
            let start = delivered.unwrap_or(endpoint.after.unwrap_or(self.head).min(log_end));
            // Stored first, so that every server begins here, however long the log is by then.
            state.put(&key, &start).await?;
            start
        };
        let cursor = self.webhooks.outbox().begin(&endpoint.id, delivered)?;
        self.webhooks.mark_ready(&endpoint.id);
        Ok(Progress { cursor, delivered, next: self.bus.now() })
    }

    /// Persists the position up to which no server needs to resend messages. After a failover,
    /// everything after the oldest pending message is sent again, even if it was delivered.
    async fn store_delivered(
        &self,
        webhook: &str,
        progress: &mut Progress,
    ) -> Result<(), StepError> {
        let now = self.bus.now();
        // The clock may have been set back.
        progress.next = progress.next.min(after(now, INTERVAL));
        if now < progress.next {
            return Ok(());
        }
        let waiting = self.webhooks.outbox().first_waiting(webhook, progress.delivered)?;
        let delivered = waiting
            .map_or(progress.cursor, |position| position.saturating_sub(1).min(progress.cursor));
        if delivered > progress.delivered {
            self.state.put(&progress_key(webhook), &delivered).await?;
            progress.delivered = delivered;
        }
        progress.next = after(now, INTERVAL);
        Ok(())
    }
}

impl Job for OutboxWriter {
    const NAME: &'static str = "outbox";
    type Item = String;
    /// `None` until the first step.
    type Scratch = Option<Progress>;

    fn items(&self) -> Vec<String> {
        self.webhooks.endpoints().iter().map(|endpoint| endpoint.id.clone()).collect()
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<String> {
        if matches!(wakeup, Wakeup::Entry(_)) { self.items() } else { vec![] }
    }

    async fn step(&self, name: &String, scratch: &mut Option<Progress>) -> Result<Next, StepError> {
        let Some(endpoint) = self.webhooks.endpoint(name) else { return Ok(Next::Done) };
        // A disabled endpoint keeps its cursor, so it catches up once it is enabled again.
        if let Some(reason) = self.webhooks.disabled_reason(&endpoint) {
            let wait = StateReason::new(reason).alert(Role::Administrator);
            return Ok(Next::Wait(wait.until(after(self.bus.now(), INTERVAL))));
        }
        let progress = match scratch {
            Some(progress) => progress,
            None => scratch.insert(self.begin(&endpoint).await?),
        };
        self.store_delivered(name, progress).await?;
        let log_end = self.bus.log().head().position.get();
        let idle = Next::Wait(StateReason::new(awaiting_new_entries()).until(progress.next));
        let cursor = progress.cursor;
        let last = log_end.min(cursor.saturating_add(ENTRIES_PER_STEP));
        if last <= cursor {
            return Ok(idle);
        }
        let caught_up = self.projections.await_commit(last, Instant::now() + CATCH_UP).await;
        caught_up.map_err(StepError::unavailable)?;
        let tokens = self.bus.read(State::tokens);
        let read = self.projections.read(move |view| {
            let (mut messages, mut position) = (Vec::new(), cursor);
            while position < last && messages.len() < MESSAGES_PER_STEP {
                let next = position.saturating_add(1);
                let events = view.events_between(position, next, |kind| endpoint.wants(kind))?;
                messages.extend(events.iter().map(|event| message(event, &tokens)));
                position = next;
            }
            Ok((messages, position))
        });
        let (messages, last) = read.await.map_err(StepError::unavailable)?;
        let lanes: BTreeSet<_> = messages.iter().map(|message| message.lane.clone()).collect();
        // After a crash here, the same entries are read again, because the cursor moves with the
        // messages.
        let webhooks = self.webhooks.clone();
        let webhook = name.clone();
        let storing = move || webhooks.outbox().advance(&webhook, &messages, last);
        let stored = tokio::task::spawn_blocking(storing).await;
        stored.map_err(StepError::failed)??;
        progress.cursor = last;
        for lane in lanes {
            self.webhooks.wake(Queue { webhook: name.clone(), lane });
        }
        // A job that waits is woken ten times a second at most, so the entries of a busy log share
        // an fsync.
        Ok(if last < log_end { Next::Continue } else { idle })
    }
}

/// Returns the state key of an endpoint that was created through the API.
pub(in crate::application) fn endpoint_key(id: &str) -> String {
    format!("{ENDPOINT_PREFIX}{id}")
}

/// Returns the state key of an endpoint's [`Progress::delivered`].
fn progress_key(id: &str) -> String {
    format!("{PROGRESS_PREFIX}{id}")
}
