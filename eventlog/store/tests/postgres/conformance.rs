//! Runs the conformance suite, which every storage backend must pass, against PostgreSQL. Also
//! tests backend-specific behavior: JSON storage, the events view, paging and group commit.

use sqlx::Connection;
use sqlx::postgres::PgConnection;
use strongroom_store::eventlog::PAYLOAD_LIMIT;
use strongroom_store::{AppendError, AppendLog, LogLocation, PostgresLog, ReadLog, StoreOptions};
use strongroom_store_testkit::postgres::Cluster;
use strongroom_store_testkit::verify_all;
use strongroom_store_testkit::{
    append_after, append_payloads, end_of, key_values_suite, long_payload, request, suite,
};

use crate::{database, open, shared};

/// Opens a log in a new database on the shared server.
async fn fresh(options: &StoreOptions) -> PostgresLog {
    PostgresLog::open(&shared().database(), options).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn postgres_conforms() {
    suite(async || fresh(&StoreOptions::default()).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn postgres_conforms_with_batch_size_one() {
    let options = StoreOptions { batch: 1, readers: 1, ..StoreOptions::default() };
    suite(async || fresh(&options).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn postgres_conforms_with_cached_entries() {
    let cache_appended_for = std::time::Duration::MAX;
    let options = StoreOptions { cache_appended_for, ..StoreOptions::default() };
    suite(async || fresh(&options).await).await;
}

/// The key-value store lives in the log's database, and the read-only role cannot access it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn key_values_are_stored_in_the_logs_database() {
    let cluster = Cluster::start();
    let url = cluster.database();
    drop(open(&url).await);
    let name = database(&url);
    let roles = "CREATE ROLE server LOGIN IN ROLE strongroom_sequencer, strongroom_reader;
      CREATE ROLE auditor LOGIN IN ROLE strongroom_reader";
    cluster.sql(name, roles);
    let location: LogLocation = cluster.url("server", name).parse().unwrap();
    let options = StoreOptions::default();
    let file = std::path::Path::new("/missing/state.db");
    key_values_suite(async || location.key_values(&options, file).await.unwrap()).await;
    let values = "SELECT value FROM strongroom_state.key_values";
    assert_ne!(cluster.sql(name, values), "");
    let refused = cluster.try_sql("auditor", name, values).unwrap_err();
    assert!(refused.contains("permission denied for schema strongroom_state"), "{refused}");
}

/// Payloads are hashed, so PostgreSQL must not normalize their whitespace, numbers, escapes or
/// duplicate keys.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs postgres"]
async fn payloads_are_stored_verbatim_and_invalid_json_is_rejected() {
    let log = fresh(&StoreOptions::default()).await;
    let payloads: [&[u8]; 5] = [
        br#"[ { "b" : 1e999, "a":[1.50, -0], "a" : "\u0000\ud800 \/" }	]"#,
        "[\"späß\u{2028}\u{feff}\"]".as_bytes(),
        b"[null]",
        &[b"[".repeat(128), b"]".repeat(128)].concat(),
        &long_payload(PAYLOAD_LIMIT),
    ];
    for payload in payloads {
        log.append(append_payloads(log.head(), [payload.to_vec()])).await.unwrap();
    }
    let records = strongroom_store_testkit::verify(&log).await;
    assert!(records.iter().map(|record| record.payload.as_slice()).eq(payloads));
    let deep = [b"[".repeat(200_000), b"]".repeat(200_000)].concat();
    for payload in [b"[x]".as_slice(), b"[\"\xff\"]", &deep] {
        let refused = log.append(append_payloads(log.head(), [payload.to_vec()])).await;
        assert!(matches!(refused, Err(AppendError::Invalid { .. })), "{refused:?}");
    }
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(verify_all(&log).await.unwrap(), log.head());
}

/// Consumers that use the `postgres-es` crate read this view.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs postgres"]
async fn a_view_numbers_the_events_of_each_stream() {
    let url = shared().database();
    let log = open(&url).await;
    let opened =
        r#"[{"open":1},["account-A-1","account.opened",{"a":1}],["governance","changed",{}]]"#;
    let credited = r#"[{"credit":1},["account-A-1","account.posted",{"b":["\u0000"]}]]"#;
    let payloads = [opened, credited].map(|payload| payload.as_bytes().to_vec());
    log.append(append_payloads(log.head(), payloads)).await.unwrap();
    let rows = "SELECT aggregate_type, aggregate_id, sequence, event_type, event_version, payload,
      metadata ->> 'position', metadata ->> 'actor'
      FROM strongroom_log.events ORDER BY aggregate_type, sequence";
    let expected = [
        r#"account|A-1|1|account.opened|1|{"a":1}|1|user:test"#,
        r#"account|A-1|2|account.posted|1|{"b":["\ufffd"]}|2|user:test"#,
        "governance|governance|1|changed|1|{}|1|user:test",
    ];
    assert_eq!(shared().sql(database(&url), rows), expected.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs postgres"]
async fn a_page_ends_with_the_record_that_fills_it() {
    let log = fresh(&StoreOptions::default()).await;
    for _ in 0..8 {
        log.append(append_payloads(log.head(), [long_payload(1_000_000)])).await.unwrap();
    }
    // A page ends with the record that takes it past 4 MiB, here the fifth.
    let first = log.head().position.get() - 7;
    let second = log.head().position.get() - 2;
    for (from, expected) in [(first, 5), (second, 3)] {
        let from = strongroom_store::Position::new(from).unwrap();
        assert_eq!(log.read_from(from, 1000).await.unwrap().len(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs postgres"]
async fn a_url_opens_as_a_log_and_for_audit() {
    let location: LogLocation = shared().database().parse().unwrap();
    let log = location.open(&StoreOptions::default()).await.unwrap();
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    let mut audit = location.audit(&StoreOptions::default()).await.unwrap();
    assert_eq!(audit.head().await.unwrap(), log.head());
    assert_eq!(audit.raw_after(0, 10).await.unwrap().len(), 1);
    assert_eq!(audit.raw_after(1, 10).await.unwrap(), []);
}

/// The batch size is 1, so duplicates must be detected across commits.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn concurrent_appends_with_one_idempotency_key_apply_once() {
    let log = fresh(&StoreOptions { batch: 1, ..StoreOptions::default() }).await;
    for number in 0..20 {
        let head = log.head();
        let appends: Vec<_> = (0..8).map(|_| log.append(request(head, "tester", number))).collect();
        let mut made = 0;
        for append in appends {
            match append.await {
                Ok(_) => made += 1,
                Err(AppendError::KeyUsed(kept)) => {
                    assert_eq!(kept.outcome, number.to_string().into_bytes());
                    assert_eq!(kept.position.unwrap().get(), number + 1);
                }
                Err(other) => panic!("{other}"),
            }
        }
        assert_eq!(made, 1);
    }
    assert_eq!(verify_all(&log).await.unwrap().position.get(), 20);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn appends_queued_during_a_commit_share_the_next_one() {
    let url = shared().database();
    let log = open(&url).await;
    let mut other = PgConnection::connect(&url).await.unwrap();
    // Block the first commit on a table lock.
    let lock = "BEGIN; LOCK TABLE strongroom_log.head IN EXCLUSIVE MODE";
    sqlx::raw_sql(lock).execute(&mut other).await.unwrap();
    let next = append_after(log.head(), &["a"]);
    let mut head = end_of(&next);
    let first = log.append(next);
    let waits = "SELECT count(*) FROM pg_locks WHERE NOT granted
      AND relation = 'strongroom_log.head'::regclass
      AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";
    while shared().sql(database(&url), waits) != "1" {}
    let next = append_after(head, &["b"]);
    head = end_of(&next);
    let second = log.append(next);
    // Give the log time to prepare a commit for the second append alone, which it must not do.
    tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    let third = log.append(append_after(head, &["c"]));
    sqlx::raw_sql("ROLLBACK").execute(&mut other).await.unwrap();
    for append in [first, second, third] {
        append.await.unwrap();
    }
    assert_eq!(log.commits(), 2);
}
