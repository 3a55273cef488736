//! Tests active/standby failover between two processes on one database. A takeover must cause no
//! gap, no fork and no loss of an acknowledged append.
//!
//! The *sequencer* is the log's single writer. Each process that opens the log takes a new fencing
//! token, and the database rejects batches with older ones.
//!
//! `Writer` is a child process that waits for the log's lock, appends continuously, and records
//! which appends were acknowledged. `check` asserts that the log contains all of them.

use strongroom_store::{
    AppendError, AppendLog, Head, OpenError, PostgresLog, ReadLog, StoreOptions,
};
use strongroom_store_testkit::append_after;
use strongroom_store_testkit::verify_all;

use crate::writer::{Acknowledged, Writer, check};
use crate::{database, open, shared};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn a_second_sequencer_is_refused_while_the_first_is_open() {
    let url = shared().database();
    let log = open(&url).await;
    let second = PostgresLog::open(&url, &StoreOptions::default()).await.map(|_| ());
    assert!(matches!(second, Err(OpenError::Locked { .. })), "{second:?}");
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    drop(log);
    let log = open(&url).await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(verify_all(&log).await.unwrap(), log.head());
}

/// The writer's session must stay alive even if requests keep arriving but nothing is committed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn a_log_stays_open_while_all_requests_are_refused() {
    let log = open(&shared().database()).await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    // Outlast the session's ten-second idle timeout.
    for _ in 0..14 {
        let refused = log.append(append_after(Head::EMPTY, &["a"])).await;
        assert!(matches!(refused, Err(AppendError::Conflict { .. })), "{refused:?}");
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
    assert_eq!(log.stop_reason(), None);
    log.append(append_after(log.head(), &["a"])).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn the_standby_takes_over_when_the_active_writer_is_killed() {
    let url = shared().database();
    let mut acknowledged = Acknowledged::new();
    let mut active = Writer::start(&url, "first");
    active.wait_until_serving();
    for name in ["second", "third", "fourth"] {
        let mut standby = Writer::start(&url, name);
        active.wait_for_acks(150);
        active.kill();
        acknowledged.append(&mut active.acknowledged);
        standby.wait_until_serving();
        standby.wait_for_acks(50);
        active = standby;
    }
    active.kill();
    acknowledged.append(&mut active.acknowledged);
    check(&url, &acknowledged).await;
}

/// The old writer is frozen with SIGSTOP and never disconnects. PostgreSQL's idle timeout ends its
/// session, which releases the lock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn a_hanging_sequencer_loses_the_log_and_can_no_longer_write() {
    let url = shared().database();
    let mut old = Writer::start(&url, "old");
    old.wait_until_serving();
    old.wait_for_acks(50);
    old.signal("STOP");
    let mut new = Writer::start(&url, "new");
    new.wait_until_serving();
    new.wait_for_acks(50);
    old.signal("CONT");
    old.wait_until_stopped();
    new.wait_for_acks(50);
    new.kill();
    let mut acknowledged = std::mem::take(&mut old.acknowledged);
    acknowledged.append(&mut new.acknowledged);
    check(&url, &acknowledged).await;
}

/// The log stays stopped after losing its session, because the last commit may or may not have
/// succeeded.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn a_lost_session_stops_the_log_permanently() {
    let url = shared().database();
    let log = open(&url).await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    let end_session = "SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory'
      AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";
    shared().sql(database(&url), end_session);
    let refused = log.append(append_after(log.head(), &["a"])).await;
    assert!(matches!(refused, Err(AppendError::Stopped { .. })), "{refused:?}");
    assert!(log.stop_reason().is_some());
    // Durable entries remain readable.
    assert_eq!(strongroom_store_testkit::verify(&log).await.len(), 1);
    let again = open(&url).await;
    let refused = log.append(append_after(log.head(), &["a"])).await;
    assert!(matches!(refused, Err(AppendError::Stopped { .. })), "{refused:?}");
    again.append(append_after(again.head(), &["a"])).await.unwrap();
    assert_eq!(verify_all(&again).await.unwrap(), again.head());
}

/// Simulates a failover that the old session survives, by incrementing the token underneath it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn an_old_fencing_token_cannot_write() {
    let url = shared().database();
    let log = open(&url).await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    let next_fencing_token = "ALTER TABLE strongroom_log.head DISABLE TRIGGER ALL;
      UPDATE strongroom_log.head SET fencing_token = fencing_token + 1;
      ALTER TABLE strongroom_log.head ENABLE TRIGGER ALL";
    shared().sql(database(&url), next_fencing_token);
    let refused = log.append(append_after(log.head(), &["a"])).await;
    let Err(AppendError::Stopped { reason }) = refused else { panic!("{refused:?}") };
    assert!(reason.contains("another server"), "{reason}");
    drop(log);
    let log = open(&url).await;
    assert_eq!(log.head().position.get(), 1);
    assert_eq!(verify_all(&log).await.unwrap(), log.head());
}
