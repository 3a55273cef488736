//! Integration tests for the KurrentDB backend of the event log.
//!
//! The conformance suite, which every backend must pass, always runs against `ProtocolStandIn`, an
//! in-process fake server. It also runs against a real server if `STRONGROOM_KURRENTDB_URL` is set.
//! The submodules cover failed calls, authentication, and tampering by a database administrator.

#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

mod faults;
mod link;
mod login;
mod stand_in;
mod tampering;
mod wire;

use std::cell::Cell;
use std::io::Write;
use std::path::PathBuf;

use kurrentdb::{Client, StreamPosition, SubscribeToStreamOptions};
use stand_in::ProtocolStandIn;
use strongroom_kurrentdb::{KurrentAudit, KurrentLog};
use strongroom_store::eventlog::Digest;
use strongroom_store::{Append, AppendLog, Idempotency, RawLog, ReadLog, StoreOptions};
use strongroom_store_testkit::{append_after, durable_suite, suite, verify};
use uuid::Uuid;

/// Environment variable with the URL of a real server, such as
/// `kurrentdb://localhost:2113?tls=false`.
const REAL: &str = "STRONGROOM_KURRENTDB_URL";
/// Environment variable with the path of the password file for that URL's user.
const PASSWORD_FILE: &str = "STRONGROOM_KURRENTDB_PASSWORD_FILE";

async fn open(server: &ProtocolStandIn, stream: &str) -> KurrentLog {
    KurrentLog::open(&server.url(stream), &StoreOptions::default()).await.unwrap()
}

/// Adds an idempotency key to `append`. The key's bytes double as the outcome, the stored response
/// that a retry receives.
fn keyed(append: Append, key: &str) -> Append {
    let idempotency = Idempotency {
        caller: "tester".to_owned(),
        key: key.to_owned(),
        request_sha256: Digest::sha256(b"body"),
        outcome: key.as_bytes().to_vec(),
    };
    Append { idempotency: Some(idempotency), ..append }
}

/// Skipped with a notice on stderr unless a real server is configured.
#[tokio::test(flavor = "multi_thread")]
async fn a_real_server_conforms_if_configured() {
    let Ok(url) = std::env::var(REAL) else {
        let line = format!("NOT RUN: {REAL} is not set; KurrentDB itself was not tested\n");
        // Written directly, because the test runner captures the output of `println!`.
        std::io::stderr().lock().write_all(line.as_bytes()).unwrap();
        return;
    };
    let password_file = std::env::var_os(PASSWORD_FILE).map(PathBuf::from);
    let options = StoreOptions { password_file, ..StoreOptions::default() };
    let run = Uuid::new_v4().simple();
    let url = url.as_str();
    let options = &options;
    let open = async |name: &str| {
        let and = if url.contains('?') { '&' } else { '?' };
        let url = format!("{url}{and}stream=test-{run}-{name}");
        KurrentLog::open(&url, options).await.unwrap()
    };
    let number = Cell::new(0);
    suite(async || {
        number.set(number.get() + 1);
        open(&number.get().to_string()).await
    })
    .await;
    durable_suite(&open).await;
}

#[tokio::test]
async fn the_log_conforms_on_the_stand_in() {
    let server = ProtocolStandIn::start().await;
    let number = Cell::new(0);
    suite(async || {
        number.set(number.get() + 1);
        open(&server, &format!("suite-{}", number.get())).await
    })
    .await;
    durable_suite(async |name: &str| open(&server, &format!("durable-{name}")).await).await;
    // A follower could return stale data.
    assert_eq!(server.calls_not_requiring_leader(), 0, "every call must require the leader");
}

#[tokio::test]
async fn the_log_conforms_with_batch_size_one() {
    let server = ProtocolStandIn::start().await;
    let number = Cell::new(0);
    let options = StoreOptions { batch: 1, ..StoreOptions::default() };
    suite(async || {
        number.set(number.get() + 1);
        KurrentLog::open(&server.url(&format!("one-{}", number.get())), &options).await.unwrap()
    })
    .await;
}

/// Pins the storage layout: the payload is the event's data, and the encoded entry is the first
/// line of its custom metadata. The event ID is derived from the event's bytes.
#[tokio::test]
async fn an_entry_is_stored_as_event_metadata() {
    let server = ProtocolStandIn::start().await;
    let log = open(&server, "eventlog").await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    log.append(keyed(append_after(log.head(), &["b"]), "k")).await.unwrap();
    let records = verify(&log).await;
    let events = server.events("eventlog");
    assert_eq!(events.len(), 2);
    for (record, event) in records.iter().zip(&events) {
        assert_eq!(event.revision + 1, record.entry.position.get());
        assert_eq!(event.metadata.get("type").map(String::as_str), Some("test"), "the command");
        assert_eq!(event.data, record.payload);
        let line = event.custom_metadata.split(|byte| *byte == b'\n').next().unwrap();
        assert_eq!(line, record.bytes);
    }
    // Only an append with an idempotency key stores an outcome after the entry.
    assert_eq!(events[0].custom_metadata, records[0].bytes);
    assert!(events[1].custom_metadata.len() > records[1].bytes.len());
}

#[tokio::test]
async fn an_audit_reads_the_log_while_it_is_written() {
    let server = ProtocolStandIn::start().await;
    let mut audit = KurrentAudit::open(&server.url("eventlog"), &StoreOptions::default()).unwrap();
    assert_eq!(audit.head().await.unwrap().position.get(), 0);
    assert_eq!(audit.raw_after(0, 10).await.unwrap(), []);
    let log = open(&server, "eventlog").await;
    log.append(append_after(log.head(), &["a", "b", "c"])).await.unwrap();
    assert_eq!(audit.head().await.unwrap(), log.head());
    let rows = audit.raw_after(1, 10).await.unwrap();
    assert_eq!(rows.iter().map(|row| row.stored_position).collect::<Vec<_>>(), [2, 3]);
    let records = verify(&log).await;
    assert_eq!((&rows[0].entry, &rows[0].payload), (&records[1].bytes, &records[1].payload));
    assert_eq!(audit.raw_after(3, 10).await.unwrap(), []);
}

/// An ordinary KurrentDB client can subscribe to the log's stream.
#[tokio::test]
async fn an_external_client_can_subscribe_to_the_log() {
    let server = ProtocolStandIn::start().await;
    let log = open(&server, "eventlog").await;
    log.append(append_after(log.head(), &["a", "b"])).await.unwrap();
    let settings = format!("esdb://127.0.0.1:{}?tls=false&discoveryInterval=1", server.link.port);
    let client = Client::new(settings.parse().unwrap()).unwrap();
    let options = SubscribeToStreamOptions::default().start_from(StreamPosition::Start);
    let mut events = client.subscribe_to_stream("eventlog", &options).await;
    for revision in 0..2 {
        assert_eq!(events.next().await.unwrap().get_original_event().revision, revision);
    }
    let pending = log.append(append_after(log.head(), &["a"]));
    let event = events.next().await.unwrap();
    pending.await.unwrap();
    let record = verify(&log).await.pop().unwrap();
    assert_eq!(event.get_original_event().custom_metadata, record.bytes);
}
