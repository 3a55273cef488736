//! Tests the log on replicated PostgreSQL: it connects only to the primary, and under synchronous
//! replication acknowledges only commits that a replica has received.

use std::time::{Duration, Instant};

use strongroom_eventlog::Digest;
use strongroom_store::{
    Append, AppendError, AppendLog, Idempotency, KeyValueChange, LogLocation, OpenError, Position,
    PostgresLog, ReadLog, StoreOptions,
};
use strongroom_store_testkit::append_after;
use strongroom_store_testkit::postgres::Cluster;

use crate::{database, open};

/// Builds a multi-host location: an unreachable host, then `hosts` in order.
fn location(hosts: [&Cluster; 2], database: &str) -> LogLocation {
    let sockets = hosts.map(|host| host.socket().display().to_string().replace('/', "%2F"));
    format!("postgres://postgres@%2Fnowhere,{}/{database}", sockets.join(",")).parse().unwrap()
}

/// An arbitrary write to the key-value store.
fn new_value() -> Vec<KeyValueChange> {
    vec![KeyValueChange::create("key".to_owned(), vec![1])]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn a_multi_host_url_requires_exactly_one_primary() {
    let primary = Cluster::start();
    let url = primary.database();
    drop(open(&url).await);
    let other = primary.backup();
    let location = location([&other, &primary], database(&url));
    let options = StoreOptions::default();
    let error = location.open(&options).await.err().unwrap();
    assert!(error.to_string().contains("both primaries"), "{error}");

    // Make the copy a standby that receives no WAL, so any read sent to it would miss the new
    // entry.
    other.kill();
    std::fs::write(other.data().join("standby.signal"), "").unwrap();
    other.restart();
    let log = location.open(&options).await.unwrap();
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(log.read_from(Position::FIRST, 10).await.unwrap().len(), 1);
    assert_eq!(location.audit(&options).await.unwrap().head().await.unwrap(), log.head());
    let values = location.key_values(&options, "unused".as_ref()).await.unwrap();
    assert!(values.write(new_value()).await.unwrap());

    primary.kill();
    let error = location.open(&options).await.err().unwrap();
    assert!(matches!(error, OpenError::Unavailable(_)), "{error:?}");
    assert!(error.to_string().contains("no host is the primary"), "{error}");
}

/// Runs `commit`, and cancels its statement as soon as it is waiting for a synchronous replica.
async fn cancel_replication_wait<T>(cluster: &Cluster, commit: impl Future<Output = T>) -> T {
    let cancel =
        "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    let canceling = async {
        let started = Instant::now();
        while cluster.sql("postgres", cancel) == "0" {
            assert!(started.elapsed() < Duration::from_mins(1), "no commit waited for a replica");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::join!(commit, canceling).0
}

/// If the wait for a replica is canceled, PostgreSQL commits locally and only emits a warning. A
/// failover could lose that commit, so it must not be acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn a_commit_whose_replication_wait_was_canceled_is_not_acknowledged() {
    let cluster = Cluster::start();
    let url = cluster.database();
    // The log must see the warning even if the database's default suppresses it.
    let silence = format!("ALTER DATABASE {} SET client_min_messages = error", database(&url));
    cluster.sql("postgres", &silence);
    let log = open(&url).await;
    let options = StoreOptions::default();
    let location = LogLocation::Postgres(url.clone());
    let values = location.key_values(&options, "unused".as_ref()).await.unwrap();
    assert!(log.commits_without_replica().await.unwrap());
    cluster.sql("postgres", "ALTER SYSTEM SET synchronous_standby_names = 'missing'");
    cluster.sql("postgres", "SELECT pg_reload_conf()");
    while log.commits_without_replica().await.unwrap() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    // Commits wait only after the checkpointer has read the setting.
    cluster.sql("postgres", "CHECKPOINT");

    let error = cancel_replication_wait(&cluster, values.write(new_value())).await.unwrap_err();
    assert!(error.to_string().contains("replica"), "{error}");

    let idempotency = Some(Idempotency {
        caller: "caller".to_owned(),
        key: "key".to_owned(),
        request_sha256: Digest([7; 32]),
        outcome: b"done".to_vec(),
    });
    let append = Append { idempotency, ..append_after(log.head(), &["a"]) };
    let appended = cancel_replication_wait(&cluster, log.append(append)).await;
    let Err(AppendError::Stopped { reason }) = appended else { panic!("{appended:?}") };
    assert!(reason.contains("replica"), "{reason}");
    // The primary has the entry, but neither reads nor idempotent retries may expose it.
    assert_eq!(cluster.sql(database(&url), "SELECT position FROM strongroom_log.head"), "1");
    assert!(log.read_from(Position::FIRST, 10).await.unwrap().is_empty());
    assert!(log.outcome("caller", "key").await.is_err());

    drop(log);
    while cluster.sql("postgres", "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'")
        != "0"
    {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let error =
        cancel_replication_wait(&cluster, PostgresLog::open(&url, &options)).await.err().unwrap();
    assert!(error.to_string().contains("replica"), "{error}");
}
