//! Test support for the event log: entry builders, the in-memory [`MemoryLog`], whole-log
//! verification, and the conformance suite that every storage backend must pass.
//!
//! A backend's test calls [`suite`] with a function that creates an empty log. A persistent backend
//! also calls [`durable_suite`].
//!
//! The *head* is the position and leaf hash of a log's last entry. An *outcome* is the response
//! stored under a caller's idempotency key, which is replayed if the request is retried.

#![allow(clippy::unwrap_used, reason = "this is test code that other crates' tests call")]
#![allow(clippy::indexing_slicing, reason = "this is test code: a missing record is a broken rule")]
#![allow(clippy::assigning_clones, reason = "a test says what it changes in the shortest way")]
#![allow(clippy::missing_panics_doc, reason = "panicking is how a rule says that it is broken")]

mod copying;
mod key_values;
mod memory;
pub mod postgres;
mod process;
mod storing;
mod tree;
mod whole_log;

use std::sync::{Arc, Mutex};

use strongroom_eventlog::export::RawEntry;
use strongroom_eventlog::{
    Digest, EntryRef, HashChain, Head, PAYLOAD_LIMIT, Payload, Position, Timestamp, leaf_hash,
};

use strongroom_store::{Append, AppendError, Appended, ENTRIES_LIMIT, Idempotency};
use strongroom_store::{AppendLog, BoxFuture, ReadLog};
use strongroom_store::{PAGE_LIMIT, ReadError, Record};

pub use key_values::key_values_suite;
pub use memory::MemoryLog;
pub use process::run_binary;
pub use storing::{append_missing, export_bytes};
pub use tree::{
    a_reopened_empty_log_is_empty, a_reopened_log_continues_unchanged,
    the_merkle_tree_matches_the_entries, tiles_beyond_the_head_are_refused,
};
pub use whole_log::{BlockingAudit, BlockingLog, TreeTables, audit_all, verify_all};

/// Runs the conformance suite. `fresh` must return a new, empty log on every call.
pub async fn suite<L: AppendLog>(fresh: impl AsyncFn() -> L) {
    an_empty_log_is_empty(&fresh().await).await;
    appended_entries_form_a_valid_hash_chain(&fresh().await).await;
    an_append_of_several_entries_is_atomic(&fresh().await).await;
    an_append_that_does_not_follow_the_last_entry_is_a_conflict(&fresh().await).await;
    a_repeated_request_gets_the_first_response(&fresh().await).await;
    a_refusal_is_stored_without_entries(&fresh().await).await;
    a_key_with_another_body_is_refused(&fresh().await).await;
    a_failed_append_does_not_consume_its_key(&fresh().await).await;
    malformed_appends_are_rejected(&fresh().await).await;
    pages_join_without_a_gap(&fresh().await).await;
    one_of_many_writers_wins(&fresh().await).await;
    appends_can_be_pipelined(&fresh().await).await;
    a_subscription_returns_old_and_new_entries(&fresh().await).await;
    an_append_is_made_even_if_its_caller_stops_waiting(&fresh().await).await;
    copying::a_log_is_copied_byte_for_byte_with_its_responses(&fresh().await).await;
    copying::an_interrupted_copy_can_be_continued(&fresh().await).await;
    copying::a_diverged_log_is_not_overwritten(&fresh().await).await;
    copying::non_contiguous_entries_are_refused(&fresh().await).await;
    the_merkle_tree_matches_the_entries(&fresh().await).await;
    tiles_beyond_the_head_are_refused(&fresh().await).await;
}

/// Runs the conformance tests that close and reopen a log.
///
/// `open` opens the log with the given name, creating it if needed. It is never called for a log
/// that is still open.
pub async fn durable_suite<L: AppendLog>(open: impl AsyncFn(&str) -> L) {
    a_reopened_log_continues_unchanged(&open).await;
    a_reopened_empty_log_is_empty(&open).await;
}

/// Builds an append that extends `head` with one entry per string.
pub fn append_after(head: Head, texts: &[&str]) -> Append {
    append_payloads(head, texts.iter().map(|text| format!(r#"[{{"test":"{text}"}}]"#).into_bytes()))
}

/// Builds an append that extends `head` with one entry per raw payload.
pub fn append_payloads(head: Head, payloads: impl IntoIterator<Item = Vec<u8>>) -> Append {
    let mut prev = head;
    let entries = payloads.into_iter().map(|payload| {
        let pair = entry_after(prev, payload);
        prev = head_at(&pair);
        pair
    });
    Append { entries: entries.collect(), idempotency: None }
}

/// Builds the entry that follows `prev`, with a deterministic timestamp.
pub fn entry_after(prev: Head, payload: Vec<u8>) -> RawEntry {
    let position = prev.position.next().unwrap();
    let entry = EntryRef {
        position,
        time: Timestamp::from_micros(1_795_367_880_000_000 + position.get()),
        actor: "user:test",
        // Tests also need entries with malformed payloads, which have no root.
        payload_root: Payload::parse(&payload).map_or(Digest::ZERO, |payload| payload.root()),
        prev: prev.leaf,
    };
    RawEntry { entry: entry.encode().unwrap(), payload }
}

/// Builds a well-formed payload that is exactly `bytes` long.
pub fn long_payload(bytes: usize) -> Vec<u8> {
    format!(r#"[{{"test":"{}"}}]"#, "x".repeat(bytes - r#"[{"test":""}]"#.len())).into_bytes()
}

/// Returns the head of a log that ends with this entry.
fn head_at(pair: &RawEntry) -> Head {
    let position = EntryRef::parse(&pair.entry).unwrap().position;
    Head { position, leaf: leaf_hash(&pair.entry) }
}

/// Returns the head that a log has after this append, which must not be empty.
pub fn end_of(append: &Append) -> Head {
    head_at(append.entries.last().unwrap())
}

/// Adds an idempotency record for the caller `tester`: key, request body hash and outcome.
fn keyed(append: Append, key: &str, body: &[u8], outcome: &[u8]) -> Append {
    let idempotency = Idempotency {
        caller: "tester".to_owned(),
        key: key.to_owned(),
        request_sha256: Digest::sha256(body),
        outcome: outcome.to_vec(),
    };
    Append { idempotency: Some(idempotency), ..append }
}

/// Builds a single-entry append that extends `head`, with `number` as the caller's idempotency key.
pub fn request(head: Head, caller: &str, number: u64) -> Append {
    let append = append_after(head, &[&format!("{caller} {number}")]);
    let mut request = keyed(append, &number.to_string(), b"body", number.to_string().as_bytes());
    if let Some(key) = request.idempotency.as_mut() {
        key.caller = caller.to_owned();
    }
    request
}

/// Parses the caller and number back out of the payload of a [`request`].
pub fn requested(payload: &[u8]) -> (String, u64) {
    let payload = String::from_utf8(payload.to_vec()).unwrap();
    let (caller, number) = payload.split('"').nth(3).unwrap().split_once(' ').unwrap();
    (caller.to_owned(), number.parse().unwrap())
}

/// Counts the caller's consecutive [`request`]s, from number 0, that have a stored outcome.
pub async fn count_outcomes(log: &(impl ReadLog + ?Sized), caller: &str) -> Result<u64, ReadError> {
    let mut number = 0;
    while log.outcome(caller, &number.to_string()).await?.is_some() {
        number += 1;
    }
    Ok(number)
}

/// Lets many tasks pipeline appends to one log, as a server's tasks do, by tracking the head of the
/// last append submitted.
pub struct Shared {
    /// The underlying log.
    pub log: Arc<dyn AppendLog>,
    head: Mutex<Head>,
}

impl Shared {
    /// Wraps `log`, starting from its current head.
    pub fn new(log: Arc<dyn AppendLog>) -> Self {
        let head = Mutex::new(log.head());
        Self { log, head }
    }

    /// Submits the append that `make` builds on the last submitted head, which may not be durable
    /// yet.
    pub fn append(
        &self,
        make: impl FnOnce(Head) -> Append,
    ) -> BoxFuture<'static, Result<Appended, AppendError>> {
        let mut head = self.head.lock().unwrap();
        let append = make(*head);
        *head = end_of(&append);
        self.log.append(append)
    }
}

fn position(position: u64) -> Position {
    Position::new(position).unwrap()
}

async fn read_all(log: &(impl ReadLog + ?Sized)) -> Vec<Record> {
    let mut records: Vec<Record> = Vec::new();
    loop {
        let next = position(u64::try_from(records.len()).unwrap() + 1);
        let page = log.read_from(next, PAGE_LIMIT).await.unwrap();
        if page.is_empty() {
            return records;
        }
        records.extend(page);
    }
}

/// Reads all records, verifies their hash chain, and asserts that the chain includes the head.
pub async fn verify(log: &(impl ReadLog + ?Sized)) -> Vec<Record> {
    let head = log.head();
    let records = read_all(log).await;
    let mut chain = HashChain::start();
    let mut has_head = chain.head() == head;
    for record in &records {
        let entry = chain.extend(&record.bytes, &record.payload).unwrap();
        assert_eq!(entry.to_entry(), record.entry, "the parsed entry must match its bytes");
        has_head |= chain.head() == head;
    }
    assert!(has_head, "the head {head:?} is in the log");
    records
}

/// A new log has the empty head, no entries and no outcomes.
pub async fn an_empty_log_is_empty(log: &impl AppendLog) {
    assert_eq!(log.head(), Head::EMPTY);
    assert_eq!(log.read_from(Position::START, 10).await.unwrap(), []);
    assert_eq!(log.read_from(position(7), 10).await.unwrap(), []);
    assert_eq!(log.outcome("unknown", "nothing").await.unwrap(), None);
}

/// Each append advances the head by the time it is acknowledged, and is stored byte for byte.
pub async fn appended_entries_form_a_valid_hash_chain(log: &impl AppendLog) {
    let mut last = Append::default();
    for number in 1..=5 {
        last = append_after(log.head(), &["a"]);
        let appended = log.append(last.clone()).await.unwrap();
        assert_eq!(appended.head, end_of(&last));
        assert_eq!(appended.head.position, position(number));
        assert_eq!(appended.head, log.head(), "an append that is acknowledged is the head");
    }
    let records = verify(log).await;
    assert_eq!(records.len(), 5);
    let stored = RawEntry { entry: records[4].bytes.clone(), payload: records[4].payload.clone() };
    assert_eq!(last.entries, [stored], "entries are stored as they are");
}

/// A multi-entry append stores all its entries and moves the head to the last one.
pub async fn an_append_of_several_entries_is_atomic(log: &impl AppendLog) {
    let append = append_after(log.head(), &["a", "b", "c"]);
    let head = end_of(&append);
    let appended = log.append(append).await.unwrap();
    assert_eq!((appended.head, log.head()), (head, head));
    assert_eq!(verify(log).await.len(), 3);
}

/// An append must extend the current head. Otherwise a second writer could commit a decision that
/// it made on stale state.
pub async fn an_append_that_does_not_follow_the_last_entry_is_a_conflict(log: &impl AppendLog) {
    let first = append_after(log.head(), &["a"]);
    let head = end_of(&first);
    log.append(first.clone()).await.unwrap();
    let ahead = end_of(&append_after(head, &["b"]));
    let foreign = Head { leaf: Digest::ZERO, ..head };
    for follows in [Head::EMPTY, ahead, foreign] {
        let refused = log.append(append_after(follows, &["b", "c"])).await;
        assert_eq!(refused, Err(AppendError::Conflict { follows, head }));
    }
    assert_eq!(log.append(first).await, Err(AppendError::Conflict { follows: Head::EMPTY, head }));
    assert_eq!(verify(log).await.len(), 1);
    log.append(append_after(head, &["b"])).await.unwrap();
}

/// A retry with the same idempotency key gets the stored outcome, even after the log has grown.
pub async fn a_repeated_request_gets_the_first_response(log: &impl AppendLog) {
    let request = || keyed(append_after(Head::EMPTY, &["a"]), "k", b"body", b"\x00 response\n");
    let first = log.append(request()).await.unwrap();
    log.append(append_after(log.head(), &["b"])).await.unwrap();
    let Err(AppendError::KeyUsed(stored)) = log.append(request()).await else {
        panic!("a repeated request must get the stored outcome");
    };
    assert_eq!(stored.outcome, b"\x00 response\n");
    assert_eq!(stored.position, Some(first.head.position));
    assert_eq!(log.outcome("tester", "k").await.unwrap(), Some(stored));
    assert_eq!(verify(log).await.len(), 2);
}

/// A refused request stores its outcome for retries, but adds no entry.
pub async fn a_refusal_is_stored_without_entries(log: &impl AppendLog) {
    let request = || keyed(Append::default(), "k", b"body", b"refused");
    let kept = log.append(request()).await.unwrap();
    assert_eq!(kept.head, log.head());
    let Err(AppendError::KeyUsed(stored)) = log.append(request()).await else {
        panic!("a repeated refusal must get the stored outcome");
    };
    assert_eq!((stored.outcome.as_slice(), stored.position), (b"refused".as_slice(), None));
    assert_eq!(verify(log).await, []);
}

/// An idempotency key is bound to its request body. Keys are scoped by caller, so another caller
/// can use the same one.
pub async fn a_key_with_another_body_is_refused(log: &impl AppendLog) {
    log.append(keyed(append_after(log.head(), &["a"]), "k", b"body", b"one")).await.unwrap();
    let mut other = keyed(append_after(log.head(), &["b"]), "k", b"other", b"two");
    let refused = log.append(other.clone()).await;
    assert!(matches!(refused, Err(AppendError::KeyReused { .. })), "{refused:?}");
    if let Some(key) = other.idempotency.as_mut() {
        key.caller = "another".to_owned();
    }
    log.append(other).await.unwrap();
    assert_eq!(verify(log).await.len(), 2);
}

/// A failed append stores no outcome, so the caller can retry with the same idempotency key.
pub async fn a_failed_append_does_not_consume_its_key(log: &impl AppendLog) {
    let ahead = end_of(&append_after(log.head(), &["a"]));
    let refused = log.append(keyed(append_after(ahead, &["b"]), "k", b"body", b"one")).await;
    assert!(matches!(refused, Err(AppendError::Conflict { .. })), "{refused:?}");
    assert_eq!(log.outcome("tester", "k").await.unwrap(), None);
    log.append(keyed(append_after(log.head(), &["a"]), "k", b"body", b"one")).await.unwrap();
}

/// Empty, oversized, tampered and misordered appends are rejected, as are an empty idempotency key
/// and a key on more than one entry.
pub async fn malformed_appends_are_rejected(log: &impl AppendLog) {
    let payload = |payload: &[u8]| append_payloads(Head::EMPTY, [payload.to_vec()]);
    let mut altered = append_after(Head::EMPTY, &["a"]);
    altered.entries[0].payload = b"[1]".to_vec();
    let mut malformed = append_after(Head::EMPTY, &["a"]);
    malformed.entries[0].entry.push(b' ');
    let mut backwards = append_after(Head::EMPTY, &["a", "b"]);
    backwards.entries.swap(0, 1);
    let wrong = [
        Append::default(),
        payload(b""),
        payload(b"{}"),
        payload(b"[1,\n2]"),
        payload(&long_payload(PAYLOAD_LIMIT + 1)),
        altered,
        malformed,
        backwards,
        append_after(Head::EMPTY, &vec!["a"; ENTRIES_LIMIT + 1]),
        keyed(append_after(Head::EMPTY, &["a"]), "", b"body", b"one"),
        keyed(append_after(Head::EMPTY, &["a", "b"]), "k", b"body", b"one"),
    ];
    for (number, append) in wrong.into_iter().enumerate() {
        let refused = log.append(append).await;
        assert!(matches!(refused, Err(AppendError::Invalid { .. })), "{number}: {refused:?}");
    }
    assert_eq!(verify(log).await, []);
}

/// Paged reads return each entry exactly once, even where a page boundary splits an append.
pub async fn pages_join_without_a_gap(log: &impl AppendLog) {
    for _ in 0..9 {
        log.append(append_after(log.head(), &["a", "b"])).await.unwrap();
    }
    for (from, limit, expected) in [(1, 7, 1..=7), (8, 7, 8..=14), (15, 7, 15..=18)] {
        let page = log.read_from(position(from), limit).await.unwrap();
        let positions: Vec<u64> = page.iter().map(|record| record.entry.position.get()).collect();
        assert_eq!(positions, expected.collect::<Vec<_>>());
    }
    assert_eq!(log.read_from(position(19), 7).await.unwrap(), []);
}

/// Of 32 concurrent appends on the same head, exactly one succeeds and the others conflict.
pub async fn one_of_many_writers_wins(log: &impl AppendLog) {
    let racing: Vec<_> = (0..32).map(|_| log.append(append_after(Head::EMPTY, &["a"]))).collect();
    let mut won = 0;
    for append in racing {
        match append.await {
            Ok(_) => won += 1,
            Err(AppendError::Conflict { .. }) => {}
            Err(other) => panic!("a losing writer must get a conflict, but got: {other}"),
        }
    }
    assert_eq!(won, 1);
    assert_eq!(verify(log).await.len(), 1);
}

/// An append may build on one that is not yet acknowledged, which allows group commit. The stale
/// appends interleaved here fail without affecting the others.
pub async fn appends_can_be_pipelined(log: &impl AppendLog) {
    let mut head = log.head();
    let mut running = Vec::new();
    for _ in 0..64 {
        let append = append_after(head, &["a"]);
        head = end_of(&append);
        running.push(log.append(append));
        running.push(log.append(append_after(Head::EMPTY, &["late"])));
    }
    for (number, appended) in running.into_iter().enumerate() {
        assert_eq!(appended.await.is_ok(), number % 2 == 0, "{number}");
    }
    assert_eq!(log.head(), head);
    assert_eq!(verify(log).await.len(), 64);
}

/// A subscription first catches up from its start position, then follows new appends.
pub async fn a_subscription_returns_old_and_new_entries(log: &impl AppendLog) {
    log.append(append_after(log.head(), &["a", "b", "c"])).await.unwrap();
    let mut subscription = log.subscribe(position(2));
    let mut seen = Vec::new();
    let collect = |batch: Result<Vec<Record>, ReadError>, seen: &mut Vec<u64>| {
        seen.extend(batch.unwrap().iter().map(|record| record.entry.position.get()));
    };
    collect(subscription.next_batch().await, &mut seen);
    assert_eq!(seen, [2, 3]);
    let coming = log.append(append_after(log.head(), &["d"]));
    subscription.ready().await;
    assert_eq!(log.head().position, position(4));
    collect(subscription.next_batch().await, &mut seen);
    coming.await.unwrap();
    log.append(append_after(log.head(), &["e"])).await.unwrap();
    collect(subscription.next_batch().await, &mut seen);
    assert_eq!(seen, [2, 3, 4, 5]);
    assert_eq!(subscription.position(), position(6));
}

/// An append is submitted when it is called, so dropping its future does not cancel it.
pub async fn an_append_is_made_even_if_its_caller_stops_waiting(log: &impl AppendLog) {
    let first = append_after(log.head(), &["a"]);
    let head = end_of(&first);
    drop(log.append(first));
    log.append(append_after(head, &["b"])).await.unwrap();
    assert_eq!(verify(log).await.len(), 2);
}

/// Boxes a log as a trait object. Compiles only while [`AppendLog`] is dyn-compatible.
pub fn as_object<L: AppendLog + 'static>(log: L) -> Arc<dyn AppendLog> {
    Arc::new(log)
}
