//! `Core`, the part of the command bus that runs under its lock. It validates (*decides*) each
//! command against the in-memory state, encodes the resulting events as a log entry, and applies
//! them.
//!
//! It also tracks the idempotency keys of in-flight requests. Once the log is loaded, nothing here
//! waits for the disk.

use super::{CommandError, EventSummary, IdempotencyKey, LoadError, Outcome, Request, Snapshot};
use crate::{LogClock, reasons};
use std::{collections::HashSet, io};
use strongroom_domain::{
    Actor, Command, ErrorCode, Event, RecordedEntry, Refusal, State, Stream, Timestamp,
};
use strongroom_eventlog::{EntryRef, Head, PAYLOAD_LIMIT, Payload, export::RawEntry, leaf_hash};
use strongroom_store::{Append, AppendLog, Idempotency, PAGE_LIMIT, Position, Record};
use tokio::sync::watch;

pub(super) struct Core {
    /// Its head is the last decided entry, durable or not.
    pub(super) state: State,
    /// The caller and idempotency key of each in-flight request.
    pub(super) running: HashSet<(String, String)>,
    /// The last entry that the saved snapshot contains.
    snapshot_end: Position,
    pub(super) clock: LogClock,
    /// Whether entries come from another server's log, and not from commands.
    pub(super) is_replica: bool,
    /// Why the bus has stopped, once it has.
    pub(super) stopped: watch::Sender<Option<String>>,
}

/// Applies an entry of the server's own log.
pub(super) fn evolve(state: &mut State, record: &Record) -> Result<(), LoadError> {
    let position = record.entry.position.get();
    let unreadable = |reason: String| LoadError::Unreadable { position, reason };
    let recorded = crate::recorded(record).map_err(|error| unreadable(error.to_string()))?;
    state.evolve(&recorded).map_err(|error| unreadable(error.to_string()))
}

impl Core {
    pub(super) async fn load(
        log: &dyn AppendLog,
        clock: LogClock,
        snapshot: Option<Snapshot>,
        report_progress: &(dyn Fn(Position) + Sync),
    ) -> Result<Self, LoadError> {
        let mut snapshot = snapshot.unwrap_or_default();
        if !snapshot.belongs_to(log).await? {
            tracing::warn!("the log lacks the snapshot's last entry: reading the whole log");
            snapshot = Snapshot::default();
        }
        let Snapshot(state) = snapshot;
        let position = state.head.position;
        let mut core = Self {
            state,
            running: HashSet::new(),
            snapshot_end: position,
            clock,
            is_replica: false,
            stopped: watch::Sender::new(None),
        };
        report_progress(position);
        let mut next = position.next().unwrap_or(position);
        loop {
            let page = log.read_from(next, PAGE_LIMIT).await?;
            let Some(last) = page.last() else { return Ok(core) };
            next = last.entry.position.next().unwrap_or(next);
            for record in &page {
                evolve(&mut core.state, record)?;
            }
            report_progress(last.entry.position);
            // Yield between pages, so that the runtime can do other work, such as shutting down.
            tokio::task::yield_now().await;
        }
    }

    /// Applies an entry that a replica has verified. On failure, stops the bus and returns why.
    pub(super) fn apply_verified(&mut self, recorded: &RecordedEntry) -> Result<(), String> {
        let evolved = self.state.evolve(recorded);
        evolved
            .map_err(|error| self.stop(format!("an entry can't be applied: {error}")).to_string())
    }

    /// Returns the number of entries applied since the saved snapshot.
    pub(super) const fn applied(&self) -> u64 {
        self.state.head.position.get().saturating_sub(self.snapshot_end.get())
    }

    /// Writes the state, provided that all of its entries are durable. `durable` is the log's head.
    pub(super) fn write_snapshot(
        &mut self,
        durable: Head,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        if self.state.head != durable || self.stopped.borrow().is_some() {
            return Err(io::Error::other("the bus has stopped or has pending appends"));
        }
        strongroom_domain::snapshot::write(out, &self.state)?;
        self.snapshot_end = durable.position;
        Ok(())
    }

    /// Returns the timestamp for a new entry: the clock's time, or that of the last decision if it
    /// is later.
    pub(super) fn now(&self) -> Timestamp {
        self.clock.now().max(self.state.time)
    }

    /// Validates a command against every rule, and returns its events.
    pub(super) fn decide(
        &self,
        command: &mut Command,
        now: Timestamp,
    ) -> Result<Vec<(Stream, Event)>, Refusal> {
        // A reason can come from a signer or a node, which must not be able to block the command by
        // making it too long.
        if let Some(reason) = command.reason_mut() {
            *reason = reason.clone().truncated_for_log();
        }
        strongroom_chains::admit(&self.state, command, now)
    }

    /// Decides a request and applies the resulting entry before it is durable. Returns the outcome
    /// and, if anything must be stored, the append.
    pub(super) fn prepare(
        &mut self,
        request: Request,
    ) -> Result<(Outcome, Option<Append>), CommandError> {
        if let Some(reason) = self.stopped.borrow().clone() {
            return Err(CommandError::Stopped { reason });
        }
        if self.is_replica {
            let reason = "a mirror executes no commands: send this to the custody server";
            return Err(CommandError::Unavailable { reason: reason.to_owned() });
        }
        let Request { mut command, actor, idempotency, subject } = request;
        let now = self.now();
        let mut outcome = Outcome { subject, events: Vec::new(), refusal: None, position: None };
        let decided = self.decide(&mut command, now);
        let events = decided.unwrap_or_else(|refusal| {
            outcome.refusal = Some(refusal);
            Vec::new()
        });
        outcome.events = events.iter().map(describe_event).collect();
        if events.is_empty() && idempotency.is_none() {
            return Ok((outcome, None));
        }
        let idempotency =
            idempotency.map(|key| self.idempotency_record(key, &outcome)).transpose()?;
        let mut entries = Vec::new();
        if !events.is_empty() {
            entries.push(self.record(&actor, now, command, events)?);
            outcome.position = Some(self.state.head.position.get());
        }
        Ok((outcome, Some(Append { entries, idempotency })))
    }

    /// Builds the record from which the log replays the response if the request is retried.
    fn idempotency_record(
        &mut self,
        key: IdempotencyKey,
        outcome: &Outcome,
    ) -> Result<Idempotency, CommandError> {
        let IdempotencyKey { caller, key, request_sha256 } = key;
        let outcome = serde_json::to_vec(outcome).map_err(|error| self.stop(error.to_string()))?;
        let idempotency = Idempotency { caller, key, request_sha256, outcome };
        // Checked before the entry is applied, because an append that the log refuses later stops
        // the bus.
        let valid = idempotency.validate();
        valid.map_err(|error| {
            Refusal::new(
                ErrorCode::EntrySize,
                reasons::idempotency_record_invalid().with_diagnostic(error),
            )
        })?;
        Ok(idempotency)
    }

    /// Encodes a decision as an entry, and applies it to the state.
    fn record(
        &mut self,
        actor: &Actor,
        time: Timestamp,
        command: Command,
        events: Vec<(Stream, Event)>,
    ) -> Result<RawEntry, CommandError> {
        let payload = RecordedEntry::payload(&command, &events);
        let payload = payload.map_err(|error| self.stop(error.to_string()))?;
        if payload.len() > PAYLOAD_LIMIT {
            let size = payload.len();
            let reason = reasons::entry_too_large(size, PAYLOAD_LIMIT);
            return Err(Refusal::new(ErrorCode::EntrySize, reason).into());
        }
        let elements = Payload::parse(&payload).map_err(|error| self.stop(error.to_string()))?;
        let payload_root = elements.root();
        let last = self.state.head;
        let position = last.position.next();
        let position = position.ok_or_else(|| self.stop("the log is full".to_owned()))?;
        let actor = actor.to_string();
        let entry = EntryRef { position, time, actor: &actor, payload_root, prev: last.leaf };
        let bytes = entry.encode().map_err(|error| self.stop(error.to_string()))?;
        let head = Head { position, leaf: leaf_hash(&bytes) };
        let recorded = RecordedEntry { head, time, command, events };
        // Signers see only the bytes. A value that doesn't round-trip through its encoding would
        // halt them permanently.
        if RecordedEntry::read(&entry, head.leaf, &payload).as_ref() != Ok(&recorded) {
            let reason = reasons::entry_round_trip_failed();
            return Err(Refusal::new(ErrorCode::LogUnlawful, reason).into());
        }
        let evolved = self.state.evolve(&recorded);
        evolved.map_err(|error| self.stop(format!("a decision can't be applied: {error}")))?;
        Ok(RawEntry { entry: bytes, payload })
    }

    /// Stops the bus until the server is restarted.
    pub(super) fn stop(&mut self, reason: String) -> CommandError {
        tracing::error!(%reason, "the command bus has stopped");
        let first_reason = self.stopped.borrow().clone().unwrap_or(reason);
        self.stopped.send_replace(Some(first_reason.clone()));
        CommandError::Stopped { reason: first_reason }
    }
}

fn describe_event((stream, event): &(Stream, Event)) -> EventSummary {
    EventSummary { stream: stream.to_string(), event: event.kind().to_owned() }
}
