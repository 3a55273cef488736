//! The job that writes a message for each event of the log into the outbox. Each webhook has a cursor, which moves in
//! the same transaction that adds all messages of an entry. The server's state has the position up to which all messages
//! were delivered, so a server that takes over continues there.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use strongroom_commands::{
    Bus, recorded,
    worker::{
        Job, Next, StateReason, StepError, Wakeup, Worker, after, reasons::awaiting_new_entries,
    },
};
use strongroom_domain::{
    Intent, ProposalId, RecordedEntry, RecordedEvent, Stream, Timestamp, TransferId,
    proposal::{CancelOnChain, ProposedTransfer, RaiseMaxFee, Subject},
};
use strongroom_projections::{Filter, PROPOSALS, Projections, QueryError};
use strongroom_service::state::ServerState;
use strongroom_store::{PAGE_LIMIT, Position};
use strongroom_webhooks::{Endpoint, NewMessage, Queue, Webhooks};
use tokio::time::Instant;

/// How often to store what was delivered. A server that takes over sends again what was delivered since.
const INTERVAL: Duration = Duration::from_secs(10);
/// How long a step waits until the projections contain its events.
const CATCH_UP: Duration = Duration::from_secs(10);

/// Its items are the webhooks' names.
struct OutboxWriter {
    webhooks: Webhooks,
    state: ServerState,
    bus: Bus,
    projections: Projections,
    /// Where new webhooks begin, unless they are configured otherwise.
    head: u64,
}

/// How far a webhook is.
struct Progress {
    /// The last entry for which messages were created.
    cursor: u64,
    /// The position in the server's state: all messages up to it were delivered or given up.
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
    webhooks.start_deliveries(worker);
    worker.start(OutboxWriter {
        webhooks: webhooks.clone(),
        state: state.clone(),
        bus: bus.clone(),
        projections: projections.clone(),
        head: bus.log().head().position.get(),
    });
}

impl OutboxWriter {
    /// Finds out where this server continues.
    async fn begin(&self, endpoint: &Endpoint) -> Result<Progress, StepError> {
        let state = &self.state;
        let key = key(endpoint.name());
        let delivered = if let Some(loaded) = state.get::<u64>(&key).await? {
            loaded.value
        } else {
            // If only the server's state was lost, what waits here counts as not delivered yet.
            let delivered = self.webhooks.outbox().delivered_up_to(endpoint.name())?;
            let first = || endpoint.config.after.unwrap_or(self.head).min(self.head);
            let start = delivered.unwrap_or_else(first);
            // Stored first, so that every server begins here, however long the log is by then.
            state.put(&key, &start).await?;
            start
        };
        let cursor = self.webhooks.outbox().begin(endpoint.name(), delivered)?;
        self.webhooks.mark_ready(endpoint.name());
        Ok(Progress { cursor, delivered, next: self.bus.now() })
    }

    /// Stores up to where no server needs to send messages again. After a takeover, everything after the oldest one that
    /// waited is sent again, even if it was delivered.
    async fn store_delivered(
        &self,
        webhook: &str,
        progress: &mut Progress,
    ) -> Result<(), StepError> {
        let now = self.bus.now();
        if now < progress.next {
            return Ok(());
        }
        let waiting = self.webhooks.outbox().first_waiting(webhook, progress.delivered)?;
        let delivered = waiting.map_or(progress.cursor, |position| position.saturating_sub(1));
        if delivered > progress.delivered {
            self.state.put(&key(webhook), &delivered).await?;
            progress.delivered = delivered;
        }
        progress.next = after(now, INTERVAL);
        Ok(())
    }

    /// Returns the transfers that the events' proposals are about. Only a proposal's first event says so, and the projections
    /// remember it.
    async fn proposed_transfers(
        &self,
        events: &[RecordedEvent<'_>],
    ) -> Result<BTreeMap<ProposalId, TransferId>, StepError> {
        let proposals = events.iter().filter_map(|recorded_event| {
            let Stream::Proposal(proposal) = recorded_event.stream else { return None };
            Some((proposal, recorded_event.head.position.get()))
        });
        let proposals: BTreeMap<_, _> = proposals.collect();
        let Some(last) = proposals.values().max().copied() else { return Ok(BTreeMap::new()) };
        let caught_up = self.projections.wait_until_applied(last, Instant::now() + CATCH_UP).await;
        caught_up.map_err(StepError::unavailable)?;
        let unreadable = |error: QueryError| StepError::unavailable(error);
        let mut transfers = BTreeMap::new();
        for proposal in proposals.into_keys() {
            let filter = Filter::equals("proposal", proposal);
            let row =
                self.projections.find_applied(&PROPOSALS, &filter).await.map_err(unreadable)?;
            let Some(row) = row else { continue };
            let subject: Subject = row.read("subject").map_err(unreadable)?;
            transfers.extend(proposed_transfer(&subject).map(|transfer| (proposal, transfer)));
        }
        Ok(transfers)
    }
}

fn proposed_transfer(subject: &Subject) -> Option<TransferId> {
    let (Subject::Transfer(ProposedTransfer { intent: Intent { transfer, .. }, .. })
    | Subject::RaiseMaxFee(RaiseMaxFee { transfer, .. })
    | Subject::CancelOnChain(CancelOnChain { transfer, .. })) = subject
    else {
        return None;
    };
    Some(*transfer)
}

impl Job for OutboxWriter {
    const NAME: &'static str = "outbox";
    type Item = String;
    /// `None` until the first step.
    type Scratch = Option<Progress>;

    fn items(&self) -> Vec<String> {
        self.webhooks.endpoints().iter().map(|endpoint| endpoint.name().to_owned()).collect()
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<String> {
        if matches!(wakeup, Wakeup::Entry(_)) { self.items() } else { vec![] }
    }

    async fn step(&self, name: &String, scratch: &mut Option<Progress>) -> Result<Next, StepError> {
        let Some(endpoint) = self.webhooks.endpoint(name) else { return Ok(Next::Done) };
        let progress = match scratch {
            Some(progress) => progress,
            None => scratch.insert(self.begin(&endpoint).await?),
        };
        self.store_delivered(name, progress).await?;
        let from = Position::new(progress.cursor.saturating_add(1)).unwrap_or(Position::FIRST);
        let log_end = self.bus.log().head().position.get();
        let page = self.bus.log().read_from(from, PAGE_LIMIT).await?;
        let idle = Next::Wait(StateReason::new(awaiting_new_entries()).until(progress.next));
        let Some(last) = page.last().map(|record| record.entry.position.get()) else {
            return Ok(idle);
        };
        let log = self
            .bus
            .read(|state| state.governance.in_force().map(|governance| governance.log.0))?;
        let entries = page.iter().map(recorded).collect::<Result<Vec<_>, _>>();
        let entries = entries.map_err(|error| StepError::Corrupt(error.to_string()))?;
        let events = entries.iter().flat_map(RecordedEntry::each);
        let events: Vec<_> =
            events.filter(|recorded_event| endpoint.wants(recorded_event.event.kind())).collect();
        let proposed = self.proposed_transfers(&events).await?;
        let message = |recorded_event: &RecordedEvent<'_>| {
            NewMessage::about(log, recorded_event, &proposed, endpoint.config.payload)
        };
        let messages: Vec<_> = events.iter().map(message).collect();
        let lanes: BTreeSet<_> = messages.iter().map(|message| message.lane.clone()).collect();
        // After a crash here, the same entries are read again, because the cursor moves with the messages.
        let webhooks = self.webhooks.clone();
        let webhook = name.clone();
        let storing = move || webhooks.outbox().advance(&webhook, &messages, last);
        let stored = tokio::task::spawn_blocking(storing).await;
        stored.map_err(StepError::failed)??;
        progress.cursor = last;
        for lane in lanes {
            self.webhooks.wake(Queue { webhook: name.clone(), lane });
        }
        // A job that waits is woken ten times a second at most, so the entries of a busy log share an fsync.
        Ok(if last < log_end { Next::Continue } else { idle })
    }
}

/// The key in the server's state.
fn key(webhook: &str) -> String {
    format!("webhook/{webhook}")
}
