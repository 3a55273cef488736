//! Tests that `pg_dump` and base backups taken under write load each restore to a consistent log.
//!
//! `Writer` is a child process that appends continuously and records which appends were
//! acknowledged. `shared()` is the PostgreSQL server that the tests share.

use std::time::Duration;

use strongroom_store::{AppendLog, PostgresAudit, RawLog, ReadLog, StoreOptions};
use strongroom_store_testkit::append_after;
use strongroom_store_testkit::{audit_all, verify_all};

use crate::writer::{Acknowledged, Writer, check};
use crate::{database, open, shared};

/// Asserts that the restored log has every append acknowledged before the backup began, and accepts
/// new appends.
async fn check_backup(url: &str, before: &Acknowledged) {
    check(url, before).await;
    let log = open(url).await;
    log.append(append_after(log.head(), &["later"])).await.unwrap();
    assert_eq!(verify_all(&log).await.unwrap(), log.head());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn a_dump_under_load_restores_into_a_fresh_database() {
    let url = shared().database();
    let mut writer = Writer::start(&url, "writer");
    writer.wait_until_serving();
    writer.wait_for_acks(600);
    let before = writer.acknowledged.clone();
    let dump = shared().program("pg_dump", &["--format=custom", "--dbname", database(&url)]);
    writer.wait_for_acks(100);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("log.dump");
    std::fs::write(&file, dump).unwrap();
    let fresh = shared().database();
    let arguments = ["--exit-on-error", "--single-transaction", "--dbname", database(&fresh)];
    let file = file.to_str().unwrap();
    shared().program("pg_restore", &[arguments.as_slice(), &[file]].concat());
    check_backup(&fresh, &before).await;
    // The append-only triggers were restored too.
    let refused = shared().try_sql("postgres", database(&fresh), "DELETE FROM strongroom_log.tail");
    assert!(refused.unwrap_err().contains("append-only"));
    writer.kill();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn a_base_backup_under_load_starts_as_a_standalone_server() {
    let url = shared().database();
    let mut writer = Writer::start(&url, "writer");
    writer.wait_until_serving();
    writer.wait_for_acks(300);
    let before = writer.acknowledged.clone();
    let restored = shared().backup();
    writer.wait_for_acks(100);
    check_backup(&restored.url("postgres", database(&url)), &before).await;
    writer.kill();
    // Wait for the writer's sessions to end, because PostgreSQL may still commit what it had sent.
    let sessions = "SELECT count(*) FROM pg_stat_activity WHERE datname = ";
    let sessions = format!("{sessions}'{}'", database(&url));
    while shared().sql("postgres", &sessions) != "0" {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    // Appending to the copy did not affect the original.
    let mut audit = PostgresAudit::open_read_only(&url, &StoreOptions::default()).await.unwrap();
    assert_eq!(audit_all(&mut audit).await.unwrap(), audit.head().await.unwrap());
    check(&url, &writer.acknowledged).await;
}
