//! Exports a trace of each finished transfer to an OpenTelemetry collector, as OTLP/JSON
//! (<https://opentelemetry.io/docs/specs/otlp/#json-protobuf-encoding>).
//!
//! The transfer ID is the trace ID. Each entry about the transfer ends a span that began at the
//! previous entry, so a trace is complete even if the server restarted during the transfer. Only
//! the spans of signer requests come from memory. Traces contain no amounts, addresses or users.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use reqwest::StatusCode;
use serde_json::{Value, json};
use strongroom_api::{application::transfer_streams, config::TracesConfig};
use strongroom_commands::{
    Bus, recorded,
    signers::{Signers, TimedRequest},
    worker::{Job, Next, StateReason, StepError, Wakeup, reasons::awaiting_new_entries},
};
use strongroom_domain::{
    Event, RecordedEvent, Stream, Timestamp, TransferId, labels::LabelTarget,
    transfer::TransferEvent,
};
use strongroom_projections::{
    ENTRIES, EntryRow, Projections, QueryError, TRANSFERS, TransferRow, View,
};
use strongroom_store::{PAGE_LIMIT, Position};
use tokio::time::Instant;

use crate::{
    ServeError,
    http_client::{self, HttpError},
    reasons,
};

/// How long to wait for the projections to include a transfer's final event.
const TIMEOUT: Duration = Duration::from_secs(10);
/// An entry's span uses its position as its ID. Other span IDs start here, above every position.
const ROOT_SPAN: u64 = 1 << 63;
/// OTLP's `SPAN_KIND_INTERNAL`.
const INTERNAL: u8 = 1;
const ITEM: &str = "receiver";

/// The trace export job. It starts at the head of the log, so unsent traces are lost when the
/// server stops.
pub(super) struct Traces {
    bus: Bus,
    projections: Projections,
    signers: Signers,
    http: reqwest::Client,
    url: reqwest::Url,
    /// The last processed entry. It isn't kept in the job's scratch state, which a timeout
    /// discards.
    cursor: AtomicU64,
}

/// The event that finished a transfer.
#[derive(Clone, Copy)]
struct TransferEnd {
    transfer: TransferId,
    position: u64,
    kind: &'static str,
}

/// An entry about a transfer.
struct TracedEntry {
    position: u64,
    time: Timestamp,
    command: String,
}

/// One span of a transfer's trace.
struct TraceSpan {
    id: u64,
    name: String,
    began: Timestamp,
    ended: Timestamp,
    attribute: Value,
}

impl Job for Traces {
    const NAME: &'static str = "traces";
    type Item = &'static str;
    type Scratch = ();

    fn items(&self) -> Vec<&'static str> {
        vec![ITEM]
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<&'static str> {
        if matches!(wakeup, Wakeup::Entry(Stream::Transfer(_))) { self.items() } else { vec![] }
    }

    fn dependency(&self, _: &&'static str) -> String {
        ITEM.to_owned()
    }

    /// Posts the traces of all transfers that finish in the next page of the log.
    async fn step(&self, _: &&'static str, (): &mut ()) -> Result<Next, StepError> {
        let next = self.cursor.load(Ordering::Relaxed).saturating_add(1);
        let from = Position::new(next).unwrap_or(Position::FIRST);
        let page = self.bus.log().read_from(from, PAGE_LIMIT).await?;
        let Some(last) = page.last().map(|record| record.entry.position.get()) else {
            return Ok(Next::Wait(StateReason::new(awaiting_new_entries())));
        };
        let mut ends = Vec::new();
        for record in &page {
            let entry = recorded(record).map_err(|error| StepError::Corrupt(error.to_string()))?;
            ends.extend(entry.each().filter_map(TransferEnd::in_event));
        }
        let mut spans = Vec::new();
        for end in ends {
            spans.extend(self.spans(end).await?);
        }
        if !spans.is_empty() {
            self.post(&spans).await?;
        }
        self.cursor.store(last, Ordering::Relaxed);
        Ok(Next::Continue)
    }
}

impl Traces {
    pub(super) fn new(
        config: &TracesConfig,
        bus: &Bus,
        projections: &Projections,
        signers: &Signers,
    ) -> Result<Self, ServeError> {
        Ok(Self {
            bus: bus.clone(),
            projections: projections.clone(),
            signers: signers.clone(),
            http: http_client::new()?,
            url: config.url.clone(),
            cursor: AtomicU64::new(bus.log().head().position.get()),
        })
    }

    /// Returns a root span for the transfer, and one span per entry and per signing request.
    async fn spans(&self, end: TransferEnd) -> Result<Vec<Value>, StepError> {
        let caught_up = self.projections.wait_for(end.position, Instant::now() + TIMEOUT).await;
        caught_up.map_err(StepError::unavailable)?;
        let entries = self.projections.read(move |view| end.entries(view)).await;
        let entries = entries.map_err(StepError::unavailable)?;
        let Some((first, last)) = entries.first().zip(entries.last()) else {
            return Ok(Vec::new());
        };
        let mut spans = vec![TraceSpan {
            id: ROOT_SPAN,
            name: "transfer".to_owned(),
            began: first.time,
            ended: last.time,
            attribute: attribute("outcome", end.kind),
        }];
        let previous_entries = std::iter::once(first).chain(&entries);
        spans.extend(previous_entries.zip(&entries).map(|(previous, entry)| TraceSpan {
            id: entry.position,
            name: entry.command.clone(),
            began: previous.time,
            ended: entry.time,
            attribute: attribute("entry", &entry.position.to_string()),
        }));
        let requests = self.signers.timed_requests(end.transfer);
        spans.extend(
            requests
                .iter()
                .zip(ROOT_SPAN + 1..)
                .map(|(request, id)| self.request_span(request, id)),
        );
        Ok(spans.iter().map(|span| span.to_otlp(end.transfer)).collect())
    }

    fn request_span(&self, request: &TimedRequest, id: u64) -> TraceSpan {
        let labeled = LabelTarget::Signer(request.signer);
        let label = self.bus.read(|state| state.labels.get(labeled).map(ToString::to_string));
        let signer = label.unwrap_or_else(|| request.signer.to_string());
        let name =
            request.round.map_or_else(|| "sign".to_owned(), |round| format!("sign round {round}"));
        let attribute = attribute("signer", &signer);
        TraceSpan { id, name, began: request.began, ended: request.ended, attribute }
    }

    async fn post(&self, spans: &[Value]) -> Result<(), StepError> {
        let resource = json!({ "attributes": [attribute("service.name", "strongroom")] });
        let body = json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": [{ "spans": spans }] }] });
        let response = self.http.post(self.url.clone()).json(&body).send().await;
        let response = response.map_err(HttpError::from).map_err(StepError::unavailable)?;
        match response.status() {
            status if status.is_success() => Ok(()),
            // The collector would reject these traces again, blocking all later ones forever.
            status @ (StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE) => {
                tracing::warn!(%status, "the collector rejected traces: dropping them");
                Ok(())
            }
            status => Err(StepError::Unavailable(reasons::trace_export_rejected(status.as_u16()))),
        }
    }
}

impl TransferEnd {
    /// Returns `None` unless the event finishes a transfer. Confirmation counts as the end, because
    /// finalization comes much later and no caller waits for it.
    fn in_event(recorded_event: RecordedEvent<'_>) -> Option<Self> {
        let RecordedEvent { head, stream, event, .. } = recorded_event;
        let Stream::Transfer(transfer) = stream else { return None };
        let is_end = matches!(
            event,
            Event::Transfer(
                TransferEvent::Confirmed(_)
                    | TransferEvent::Refused(_)
                    | TransferEvent::Blocked(_)
                    | TransferEvent::Rejected(_)
                    | TransferEvent::Canceled(_)
                    | TransferEvent::Expired(_)
                    | TransferEvent::Stopped(_)
                    | TransferEvent::Failed(_)
                    | TransferEvent::AttemptsExpired(_)
                    | TransferEvent::CanceledOnChain(_)
            )
        );
        is_end.then_some(Self { transfer, position: head.position.get(), kind: event.kind() })
    }

    /// Returns the entries about the transfer, its proposal and its screening up to this event,
    /// oldest first.
    fn entries(self, view: &View<'_>) -> Result<Vec<TracedEntry>, QueryError> {
        let transfer = view.find(&TRANSFERS, &TransferRow::transaction.equals(self.transfer))?;
        let Some(transfer) = transfer else { return Ok(Vec::new()) };
        // The projection has a row for each event, so an entry can have several.
        let mut entries = BTreeMap::new();
        for row in view.matching(&ENTRIES, EntryRow::stream.name, &transfer_streams(&transfer)?)? {
            let position = row.position();
            let command = row.cell(EntryRow::command)?;
            entries.insert(
                position,
                TracedEntry { position, time: row.cell(EntryRow::time)?, command },
            );
        }
        Ok(entries.into_values().filter(|entry| entry.position <= self.position).collect())
    }
}

impl TraceSpan {
    fn to_otlp(&self, transfer: TransferId) -> Value {
        let nanoseconds = |time: Timestamp| time.micros().saturating_mul(1_000).to_string();
        let parent = if self.id == ROOT_SPAN { String::new() } else { format!("{ROOT_SPAN:016x}") };
        json!({
            "traceId": transfer.0.simple().to_string(),
            "spanId": format!("{:016x}", self.id),
            "parentSpanId": parent,
            "name": self.name,
            "kind": INTERNAL,
            "startTimeUnixNano": nanoseconds(self.began),
            "endTimeUnixNano": nanoseconds(self.ended),
            "attributes": [self.attribute],
        })
    }
}

fn attribute(key: &str, text: &str) -> Value {
    json!({ "key": key, "value": { "stringValue": text } })
}
