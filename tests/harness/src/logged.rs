//! Lets tests and benchmarks read a deployment's event log directly, without going through the API.

use std::path::Path;

use serde::Deserialize;
use serde_json::Value;
use strongroom_commands::recorded;
use strongroom_domain::{
    RecordedEntry,
    attestation::{AttestedFact, Observed},
};
use strongroom_eventlog::{EntryRef, Position};
use strongroom_store::{PAGE_LIMIT, RawRow, ReadLog, SqliteAudit};

use strongroom_sandbox::deployment::Deployment;

use crate::prelude::*;

/// An event as it is encoded in an entry's payload.
#[derive(Clone, Deserialize, Debug)]
pub struct LoggedEvent {
    /// The event's stream, such as `transfer-<id>`.
    pub stream: String,
    /// The event type, such as `transfer.confirmed`.
    pub kind: String,
    /// The event's data, whose shape depends on its type.
    pub fields: Value,
}

/// Parses the events out of a payload, which has the form `[command, [stream, type, fields], …]`.
pub fn events(payload: &[u8]) -> Vec<LoggedEvent> {
    let elements: Vec<Value> = serde_json::from_slice(payload).expect("a payload");
    let events = elements.into_iter().skip(1).map(serde_json::from_value);
    events.collect::<Result<_, _>>().expect("events")
}

/// Reads and decodes all entries after `position`.
pub async fn entries_after(log: &dyn ReadLog, position: Position) -> Vec<RecordedEntry> {
    let mut entries = Vec::new();
    let mut next = position.next().expect("a position");
    loop {
        let page = log.read_from(next, PAGE_LIMIT).await.expect("entries");
        let Some(last) = page.last() else { return entries };
        next = last.entry.position.next().expect("a position");
        entries.extend(page.iter().map(|record| recorded(record).expect("an entry")));
    }
}

/// Tails an SQLite event log while the server writes to it.
pub(crate) struct LogReader {
    log: SqliteAudit,
    read: i64,
}

impl LogReader {
    pub(crate) fn open(log: &Path) -> Self {
        Self { log: SqliteAudit::open_read_only(log).expect("a log"), read: 0 }
    }

    /// Returns the position and the time of each entry after `position`, in microseconds since 1970.
    pub(crate) fn times_after(&self, position: u64) -> Vec<(u64, u64)> {
        let times = rows_after(&self.log, position.try_into().expect("a position")).map(|row| {
            let entry = EntryRef::parse(&row.entry).expect("an entry");
            (entry.position.get(), entry.time.micros())
        });
        times.collect()
    }

    /// Calls `each` with every event that is new since the last call, and with its time in
    /// microseconds since 1970.
    pub(crate) fn read_new(&mut self, mut each: impl FnMut(u64, LoggedEvent)) {
        for row in rows_after(&self.log, self.read) {
            self.read = row.stored_position;
            let time = EntryRef::parse(&row.entry).expect("an entry").time.micros();
            for event in events(&row.payload) {
                each(time, event);
            }
        }
    }
}

fn rows_after(log: &SqliteAudit, mut position: i64) -> impl Iterator<Item = RawRow> {
    let pages = std::iter::from_fn(move || {
        let page = log.raw_after(position, PAGE_LIMIT).expect("a page");
        position = page.last()?.stored_position;
        Some(page)
    });
    pages.flatten()
}

/// Returns how many claims the server has recorded so far. A claim reports a reorg or a transfer's
/// outcome, and takes effect once observers have verified it against their own nodes.
pub fn claims(deployment: &Deployment) -> usize {
    let mut count = 0;
    LogReader::open(&deployment.log_file()).read_new(|_, event| {
        count += usize::from(event.kind == "reconciliation.claim_recorded");
    });
    count
}

/// Returns the facts about a blockchain that observers have verified and signed in the log so far.
pub fn attested_facts(deployment: &Deployment) -> Vec<AttestedFact> {
    let mut facts = Vec::new();
    LogReader::open(&deployment.log_file()).read_new(|_, event| {
        if event.kind == "reconciliation.observed" {
            let observed: Observed = serde_json::from_value(event.fields).expect("an event");
            facts.extend(observed.facts);
        }
    });
    facts
}
