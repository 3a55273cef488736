//! Tests that the log detects tampering by a KurrentDB administrator: removed, modified and foreign
//! events, truncation, deleted streams and retention settings.
//!
//! `ProtocolStandIn` is an in-process fake KurrentDB server whose stored events the tests edit.
//! `append_after` builds an append with one entry per string, and `keyed` adds an idempotency key
//! to it.

use strongroom_kurrentdb::KurrentLog;
use strongroom_store::eventlog::ChainError;
use strongroom_store::{
    Append, AppendError, AppendLog, OpenError, Position, ReadError, ReadLog, StoreOptions,
};
use strongroom_store_testkit::append_after;

use crate::stand_in::ProtocolStandIn;
use crate::wire::Recorded;
use crate::{keyed, open};

/// Creates a log with eight entries and two outcomes (responses stored under an idempotency key).
/// `done` is stored with the last entry. `refused` has no entry, so it is in the stream
/// `eventlog-refusals`.
async fn log_with_eight_entries(server: &ProtocolStandIn) -> KurrentLog {
    let log = open(server, "eventlog").await;
    for _ in 0..3 {
        log.append(append_after(log.head(), &["a", "b"])).await.unwrap();
    }
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    log.append(keyed(append_after(log.head(), &["b"]), "done")).await.unwrap();
    log.append(keyed(Append::default(), "refused")).await.unwrap();
    log
}

/// Asserts that reopening the log fails as corrupt, and returns the cause.
async fn reopen_error(server: &ProtocolStandIn) -> ReadError {
    match KurrentLog::open(&server.url("eventlog"), &StoreOptions::default()).await {
        Err(OpenError::Corrupt(error)) => error,
        Err(other) => panic!("{other}"),
        Ok(_) => panic!("a corrupt log was opened"),
    }
}

/// Asserts that reading the whole log fails, and returns the error.
async fn read_error(log: &KurrentLog) -> ReadError {
    log.read_from(Position::FIRST, 100).await.unwrap_err()
}

#[tokio::test]
async fn a_removed_event_is_reported_as_a_gap() {
    let server = ProtocolStandIn::start().await;
    let log = log_with_eight_entries(&server).await;
    server.tamper("eventlog", |events| drop(events.remove(3)));
    let gap = ReadError::Chain(ChainError::Gap {
        expected: Position::new(4).unwrap(),
        actual: Position::new(5).unwrap(),
    });
    assert_eq!(read_error(&log).await, gap);
    assert_eq!(reopen_error(&server).await, gap);
}

#[tokio::test]
async fn tampering_with_any_part_of_an_event_is_detected() {
    let changes: [fn(&mut Recorded); 6] = [
        |event| event.data[3] ^= 1,
        |event| event.custom_metadata[20] ^= 1,
        |event| event.id = Some(crate::wire::Id::default()),
        |event| drop(event.metadata.insert("type".to_owned(), "test.other".to_owned())),
        |event| event.custom_metadata.extend_from_slice(b"\n{}"),
        |event| event.data.clear(),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let server = ProtocolStandIn::start().await;
        let log = log_with_eight_entries(&server).await;
        server.tamper("eventlog", |events| change(&mut events[2]));
        let error = read_error(&log).await;
        assert!(
            matches!(error, ReadError::Corrupt { .. } | ReadError::Chain(_)),
            "{number}: {error}"
        );
        reopen_error(&server).await;
    }
}

#[tokio::test]
async fn tampered_outcomes_are_detected() {
    let change = |event: &mut Recorded| {
        let bytes = if event.custom_metadata.is_empty() {
            &mut event.data
        } else {
            &mut event.custom_metadata
        };
        let at = bytes.len() - 4;
        bytes[at] ^= 1;
    };
    let server = ProtocolStandIn::start().await;
    let log = log_with_eight_entries(&server).await;
    server.tamper("eventlog", |events| change(events.last_mut().unwrap()));
    assert!(log.outcome("tester", "done").await.is_err());
    reopen_error(&server).await;
    let server = ProtocolStandIn::start().await;
    let log = log_with_eight_entries(&server).await;
    server.tamper("eventlog-refusals", |events| change(events.last_mut().unwrap()));
    assert!(log.outcome("tester", "refused").await.is_err());
    let error = reopen_error(&server).await;
    assert!(error.to_string().contains("eventlog-refusals at revision 1"), "{error}");
}

/// An open log detects truncation when it reads. On reopening, the stored refusals reveal it.
#[tokio::test]
async fn a_truncated_log_is_detected() {
    let server = ProtocolStandIn::start().await;
    let log = log_with_eight_entries(&server).await;
    server.tamper("eventlog", |events| drop(events.pop()));
    let error = read_error(&log).await;
    assert!(error.to_string().contains("truncated"), "{error}");
    let error = reopen_error(&server).await;
    assert!(error.to_string().contains("it was truncated or replaced"), "{error}");
}

#[tokio::test]
async fn a_foreign_write_to_the_stream_stops_the_log() {
    let server = ProtocolStandIn::start().await;
    let log = log_with_eight_entries(&server).await;
    server.write_foreign_event("eventlog", "something", b"{}");
    let refused = log.append(append_after(log.head(), &["c"])).await;
    let Err(AppendError::Stopped { reason }) = refused else { panic!("{refused:?}") };
    assert!(reason.contains("has revision 8, but revision 7 was expected"), "{reason}");
    assert_eq!(log.stop_reason(), Some(reason));
    // Durable entries remain readable, and the foreign event is not returned.
    assert_eq!(log.read_from(Position::FIRST, 100).await.unwrap().len(), 8);
    let error = reopen_error(&server).await;
    assert!(error.to_string().contains("entry 9 is malformed"), "{error}");
}

#[tokio::test]
async fn a_tombstone_is_tampering() {
    let server = ProtocolStandIn::start().await;
    let log = log_with_eight_entries(&server).await;
    server.tombstone("eventlog");
    let error = read_error(&log).await;
    assert!(error.to_string().contains("tombstone"), "{error}");
    assert!(reopen_error(&server).await.to_string().contains("tombstone"));
    let log = log.append(append_after(log.head(), &["c"])).await;
    assert!(matches!(&log, Err(AppendError::Stopped { reason }) if reason.contains("tombstone")));
    let server = ProtocolStandIn::start().await;
    log_with_eight_entries(&server).await;
    server.tombstone("eventlog-refusals");
    assert!(reopen_error(&server).await.to_string().contains("eventlog-refusals"));
}

/// Stream metadata that lets KurrentDB discard events is rejected. Other metadata is accepted.
#[tokio::test]
async fn a_stream_with_retention_limits_is_refused() {
    for (stream, metadata) in [
        ("eventlog", r#"{"$maxCount":2}"#),
        ("eventlog", r#"{"$maxAge":60,"$acl":{}}"#),
        ("eventlog", r#"{"$tb":3}"#),
        // A soft-deleted stream that has not been scavenged yet.
        ("eventlog", r#"{"$tb":9223372036854775807}"#),
        ("eventlog-refusals", r#"{"$maxCount":1}"#),
        ("eventlog", "no json"),
    ] {
        let server = ProtocolStandIn::start().await;
        let log = log_with_eight_entries(&server).await;
        server.set_metadata(stream, metadata);
        let error = reopen_error(&server).await.to_string();
        assert!(
            error.contains(&format!("metadata of {stream}")) || error.contains(stream),
            "{error}"
        );
        if stream == "eventlog" && metadata.contains("$maxCount") || metadata.contains("$tb") {
            let error = read_error(&log).await;
            assert!(matches!(error, ReadError::Corrupt { .. } | ReadError::Chain(_)), "{error}");
        }
    }
    let server = ProtocolStandIn::start().await;
    log_with_eight_entries(&server).await;
    server.set_metadata("eventlog", r#"{"$cacheControl":1,"$acl":{"$w":"strongroom"}}"#);
    open(&server, "eventlog").await;
}
