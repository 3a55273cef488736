//! The log on KurrentDB. The conformance suite always runs on `ProtocolStandIn`, and also on a real
//! server if `STRONGROOM_KURRENTDB_URL` names one. Other tests do what an administrator of the
//! server could do to a log.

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
use strongroom_store::ledger::Digest;
use strongroom_store::{Append, AppendLog, Idempotency, StoreOptions, RawLog, ReadLog};
use strongroom_store_testkit::{append_after, durable_suite, suite, verify};
use uuid::Uuid;

/// Names a real server, such as `kurrentdb://localhost:2113?tls=false`.
const REAL: &str = "STRONGROOM_KURRENTDB_URL";
/// Names the file with the password of the URL's user.
const PASSWORD_FILE: &str = "STRONGROOM_KURRENTDB_PASSWORD_FILE";

async fn open(server: &ProtocolStandIn, stream: &str) -> KurrentLog {
    KurrentLog::open(&server.url(stream), &StoreOptions::default()).await.unwrap()
}

/// Gives the append an idempotency key, and the same text as the response that is stored for repetitions.
fn keyed(append: Append, key: &str) -> Append {
    let idempotency = Idempotency {
        caller: "tester".to_owned(),
        key: key.to_owned(),
        request_sha256: Digest::sha256(b"body"),
        outcome: key.as_bytes().to_vec(),
    };
    Append { idempotency: Some(idempotency), ..append }
}

/// Runs only if a server is named. Otherwise it says so, even if the test runner hides output.
#[tokio::test(flavor = "multi_thread")]
async fn a_real_server_conforms_if_one_is_named() {
    let Ok(url) = std::env::var(REAL) else {
        let line = format!("NOT RUN: {REAL} is not set; KurrentDB itself was not tested\n");
        // The test runner hides `println!`.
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
    assert_eq!(server.not_of_the_leader(), 0, "a follower may lag behind");
}

#[tokio::test]
async fn the_log_conforms_with_one_append_a_batch() {
    let server = ProtocolStandIn::start().await;
    let number = Cell::new(0);
    let options = StoreOptions { batch: 1, ..StoreOptions::default() };
    suite(async || {
        number.set(number.get() + 1);
        KurrentLog::open(&server.url(&format!("one-{}", number.get())), &options).await.unwrap()
    })
    .await;
}

/// The event's id follows from its bytes.
#[tokio::test]
async fn an_entry_is_an_event_with_its_line_as_metadata() {
    let server = ProtocolStandIn::start().await;
    let log = open(&server, "ledger").await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    log.append(keyed(append_after(log.head(), &["b"]), "k")).await.unwrap();
    let records = verify(&log).await;
    let events = server.events("ledger");
    assert_eq!(events.len(), 2);
    for (record, event) in records.iter().zip(&events) {
        assert_eq!(event.revision + 1, record.entry.position.get());
        assert_eq!(event.metadata.get("type").map(String::as_str), Some("test"), "the command");
        assert_eq!(event.data, record.payload);
        let line = event.custom_metadata.split(|byte| *byte == b'\n').next().unwrap();
        assert_eq!(line, record.bytes);
    }
    // Only requests with a key have an outcome.
    assert_eq!(events[0].custom_metadata, records[0].bytes);
    assert!(events[1].custom_metadata.len() > records[1].bytes.len());
}

#[tokio::test]
async fn an_audit_shows_what_the_server_has_while_the_log_is_written() {
    let server = ProtocolStandIn::start().await;
    let mut audit = KurrentAudit::open(&server.url("ledger"), &StoreOptions::default()).unwrap();
    assert_eq!(audit.head().await.unwrap().position.get(), 0);
    assert_eq!(audit.raw_after(0, 10).await.unwrap(), []);
    let log = open(&server, "ledger").await;
    log.append(append_after(log.head(), &["a", "b", "c"])).await.unwrap();
    assert_eq!(audit.head().await.unwrap(), log.head());
    let rows = audit.raw_after(1, 10).await.unwrap();
    assert_eq!(rows.iter().map(|row| row.stored_position).collect::<Vec<_>>(), [2, 3]);
    let records = verify(&log).await;
    assert_eq!((&rows[0].entry, &rows[0].payload), (&records[1].bytes, &records[1].payload));
    assert_eq!(audit.raw_after(3, 10).await.unwrap(), []);
}

/// Uses the server's own subscription, like any other program.
#[tokio::test]
async fn another_program_can_follow_the_log() {
    let server = ProtocolStandIn::start().await;
    let log = open(&server, "ledger").await;
    log.append(append_after(log.head(), &["a", "b"])).await.unwrap();
    let settings = format!("esdb://127.0.0.1:{}?tls=false&discoveryInterval=1", server.link.port);
    let client = Client::new(settings.parse().unwrap()).unwrap();
    let options = SubscribeToStreamOptions::default().start_from(StreamPosition::Start);
    let mut events = client.subscribe_to_stream("ledger", &options).await;
    for revision in 0..2 {
        assert_eq!(events.next().await.unwrap().get_original_event().revision, revision);
    }
    let coming = log.append(append_after(log.head(), &["a"]));
    let event = events.next().await.unwrap();
    coming.await.unwrap();
    let record = verify(&log).await.pop().unwrap();
    assert_eq!(event.get_original_event().custom_metadata, record.bytes);
}
