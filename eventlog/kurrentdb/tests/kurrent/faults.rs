//! Tests the KurrentDB backend under failed calls, competing writers, size limits and leader
//! changes.
//!
//! An append that gets no response may still have been written, so the backend retries the same
//! call. If the retries run out, the log *stops*: it rejects all appends until it is reopened. An
//! append without entries only stores an *outcome*, here the response to a refused request, under
//! its idempotency key.
//!
//! `ProtocolStandIn` is an in-process fake KurrentDB server. `append_after` builds an append with
//! one entry per string, `keyed` adds an idempotency key to it, and `verify` checks the whole log
//! and returns its entries.

use strongroom_kurrentdb::KurrentLog;
use strongroom_store::{
    Append, AppendError, AppendLog, OpenError, ReadError, ReadLog, StoreOptions,
};
use strongroom_store_testkit::{append_after, append_payloads, long_payload, verify};

use crate::stand_in::{Fault, ProtocolStandIn};
use crate::{keyed, open};

/// Asserts that the append failed because the log has stopped, and returns the reason.
fn expect_stopped(result: &Result<strongroom_store::Appended, AppendError>) -> &str {
    let Err(AppendError::Stopped { reason }) = result else { panic!("{result:?}") };
    reason
}

#[tokio::test]
async fn an_append_whose_response_is_lost_is_written_once_and_acknowledged() {
    for fault in [Fault::ResponseLost, Fault::ResponseNever, Fault::CutBefore, Fault::Busy] {
        let server = ProtocolStandIn::start().await;
        let url = server.url("eventlog").replace("defaultDeadline=2000", "defaultDeadline=300");
        let log = KurrentLog::open(&url, &StoreOptions::default()).await.unwrap();
        log.append(append_after(log.head(), &["a"])).await.unwrap();
        let before = server.appends();
        server.fail_next(&[fault, fault]);
        let appended = log.append(append_after(log.head(), &["a", "b"])).await.unwrap();
        assert!(
            server.appends() - before >= 3,
            "{fault:?}: the call must be retried until it gets a response"
        );
        assert_eq!(appended.head, log.head());
        assert_eq!(verify(&log).await.len(), 3, "{fault:?}");
        log.append(append_after(log.head(), &["a"])).await.unwrap();
        assert_eq!(verify(&open(&server, "eventlog").await).await.len(), 4, "{fault:?}");
    }
}

#[tokio::test]
async fn a_refusal_whose_response_is_lost_is_stored_once() {
    let server = ProtocolStandIn::start().await;
    let log = open(&server, "eventlog").await;
    server.fail_next(&[Fault::ResponseLost]);
    log.append(keyed(Append::default(), "k")).await.unwrap();
    let repeated = log.append(keyed(Append::default(), "k")).await;
    assert!(matches!(repeated, Err(AppendError::KeyUsed(_))), "{repeated:?}");
    let reopened = open(&server, "eventlog").await;
    assert_eq!(reopened.outcome("tester", "k").await.unwrap().unwrap().outcome, b"k");
    assert_eq!(server.events("eventlog"), []);
}

/// The caller dies after the write but before the response. The next process to open the log finds
/// both the entry and the outcome.
#[tokio::test]
async fn an_append_without_a_response_is_stored_with_its_outcome() {
    let server = ProtocolStandIn::start().await;
    let log = open(&server, "eventlog").await;
    server.fail_next(&[Fault::ResponseNever]);
    let waiting = tokio::spawn(log.append(keyed(append_after(log.head(), &["a"]), "k")));
    while server.events("eventlog").is_empty() {
        tokio::task::yield_now().await;
    }
    waiting.abort();
    let next = open(&server, "eventlog").await;
    let repeated = next.append(keyed(append_after(next.head(), &["a"]), "k")).await;
    let Err(AppendError::KeyUsed(stored)) = repeated else { panic!("{repeated:?}") };
    assert_eq!(stored.position.unwrap().get(), 1);
    assert_eq!(verify(&next).await.len(), 1);
}

/// Once the retries run out, the log stays stopped even if the server returns. Opening it while the
/// server is down fails as unavailable.
#[tokio::test]
async fn exhausted_retries_stop_the_log() {
    let server = ProtocolStandIn::start().await;
    let log = open(&server, "eventlog").await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    let mut subscription = log.subscribe(strongroom_store::Position::FIRST);
    subscription.next_batch().await.unwrap();
    server.link.take_down();
    let unread = log.read_from(strongroom_store::Position::FIRST, 1).await;
    assert!(matches!(unread, Err(ReadError::Unavailable { .. })), "{unread:?}");
    assert_eq!(log.stop_reason(), None);
    let reason = expect_stopped(&log.append(append_after(log.head(), &["a"])).await).to_owned();
    // The URL allows 4 retries.
    assert!(reason.contains("after 5 attempts"), "{reason}");
    assert_eq!(log.stop_reason(), Some(reason.clone()));
    assert_eq!(expect_stopped(&log.append(append_after(log.head(), &["b"])).await), reason);
    let refused =
        KurrentLog::open(&server.url("eventlog"), &StoreOptions::default()).await.map(|_| ());
    assert!(matches!(refused, Err(OpenError::Unavailable(_))), "{refused:?}");
    server.link.bring_up();
    // The log stays stopped, because only reopening it establishes what was stored.
    expect_stopped(&log.append(append_after(log.head(), &["a"])).await);
    assert!(matches!(subscription.next_batch().await, Err(ReadError::Closed)));
    assert_eq!(verify(&open(&server, "eventlog").await).await.len(), 1);
}

/// Opening a log fences every instance that opened it earlier.
#[tokio::test]
async fn a_second_writer_fences_the_first() {
    let server = ProtocolStandIn::start().await;
    let old = open(&server, "eventlog").await;
    old.append(append_after(old.head(), &["a"])).await.unwrap();
    let new = open(&server, "eventlog").await;
    let refusal = old.append(keyed(Append::default(), "k")).await;
    assert!(expect_stopped(&refusal).contains("another program wrote to it"), "{refusal:?}");
    let old = open(&server, "eventlog").await;
    let newest = open(&server, "eventlog").await;
    newest.append(append_after(newest.head(), &["a"])).await.unwrap();
    for behind in [old, new] {
        // Use a different entry, because KurrentDB would treat an identical one as an idempotent
        // retry.
        let fenced = behind.append(append_after(behind.head(), &["another"])).await;
        assert!(expect_stopped(&fenced).contains("another program wrote to it"), "{fenced:?}");
    }
    newest.append(append_after(newest.head(), &["a"])).await.unwrap();
    assert_eq!(verify(&newest).await.len(), 3);
}

/// The rejected append leaves no trace, and the log keeps accepting smaller ones.
#[tokio::test]
async fn an_append_over_the_limit_of_the_server_is_refused() {
    let server = ProtocolStandIn::start().await;
    let log = open(&server, "eventlog").await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    server.limit_appends(100_000);
    let large = |bytes: usize| keyed(append_payloads(log.head(), [long_payload(bytes)]), "large");
    let refused = log.append(large(200_000)).await;
    let Err(AppendError::Unavailable { reason }) = refused else { panic!("{refused:?}") };
    assert!(reason.contains("Maximum Append Size of 100000"), "{reason}");
    assert_eq!(log.outcome("tester", "large").await.unwrap(), None);
    log.append(large(50_000)).await.unwrap();
    let records = verify(&log).await;
    assert_eq!(records.len(), 2);
    // The Merkle tree was rolled back too.
    let tree = strongroom_store::tree_head(&log, 2).await.unwrap();
    let reopened = open(&server, "eventlog").await;
    assert_eq!(strongroom_store::tree_head(&reopened, 2).await.unwrap(), tree);
    log.append(append_after(log.head(), &["b"])).await.unwrap();
}

#[tokio::test]
async fn an_append_too_large_for_one_call_is_invalid() {
    let server = ProtocolStandIn::start().await;
    let log = open(&server, "eventlog").await;
    let large = |entries| append_payloads(log.head(), vec![long_payload(1024 * 1024); entries]);
    let refused = log.append(large(16)).await;
    assert!(matches!(refused, Err(AppendError::Invalid { .. })), "{refused:?}");
    log.append(large(2)).await.unwrap();
    assert_eq!(verify(&log).await.len(), 2);
}

#[tokio::test]
async fn calls_to_a_follower_are_redirected_to_the_leader() {
    let leader = ProtocolStandIn::start().await;
    let follower = ProtocolStandIn::start().await;
    follower.follow_leader(&leader);
    let log = open(&follower, "eventlog").await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(verify(&log).await.len(), 1);
    assert_eq!((leader.events("eventlog").len(), follower.events("eventlog").len()), (1, 0));
    // Another server becomes the leader while the log is open.
    let successor = ProtocolStandIn::start().await;
    successor.take_over(&leader);
    leader.follow_leader(&successor);
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(verify(&log).await.len(), 2);
    assert_eq!(successor.events("eventlog").len(), 2);
}
