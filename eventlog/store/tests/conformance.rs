//! Runs the conformance suites from `strongroom_store_testkit`, which every storage backend must
//! pass, against the SQLite and in-memory logs.

#![allow(
    clippy::unwrap_used,
    reason = "clippy treats helpers of an integration test as product code"
)]

use std::time::Duration;

use strongroom_store::{LogLocation, SqliteLog, StoreOptions};
use strongroom_store_testkit::MemoryLog;
use strongroom_store_testkit::{append_after, as_object, durable_suite, key_values_suite, suite};

#[tokio::test]
async fn memory_conforms() {
    suite(async || MemoryLog::default()).await;
}

async fn sqlite_suite(options: &StoreOptions) {
    let directory = tempfile::tempdir().unwrap();
    let number = std::cell::Cell::new(0);
    suite(async || {
        number.set(number.get() + 1);
        SqliteLog::open_with(directory.path().join(format!("{}.db", number.get())), options)
            .unwrap()
    })
    .await;
}

#[tokio::test]
async fn sqlite_conforms() {
    sqlite_suite(&StoreOptions::default()).await;
}

#[tokio::test]
async fn sqlite_conforms_with_batch_size_one() {
    sqlite_suite(&StoreOptions { batch: 1, readers: 1, ..StoreOptions::default() }).await;
}

#[tokio::test]
async fn sqlite_conforms_with_cached_entries() {
    let cache_appended_for = Duration::MAX;
    sqlite_suite(&StoreOptions { cache_appended_for, ..StoreOptions::default() }).await;
}

#[tokio::test]
async fn sqlite_is_durable() {
    let directory = tempfile::tempdir().unwrap();
    durable_suite(async |name: &str| SqliteLog::open(directory.path().join(name)).unwrap()).await;
}

/// Only PostgreSQL keeps the key-value store in the log's database. Other backends use a separate
/// file.
#[tokio::test]
async fn non_postgres_backends_keep_key_values_in_a_file() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("state.db");
    for location in ["log.db", "kurrentdb://localhost"] {
        let location: LogLocation = location.parse().unwrap();
        key_values_suite(async || {
            location.key_values(&StoreOptions::default(), &file).await.unwrap()
        })
        .await;
    }
}

#[tokio::test]
async fn the_log_traits_work_as_trait_objects() {
    let log = as_object(MemoryLog::default());
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(log.head().position.get(), 1);
}
