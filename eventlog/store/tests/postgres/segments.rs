//! Tests that older entries move into compressed segments, and that readers can't tell.
//!
//! A new entry is a row of the table `tail`. A later append *seals* it: up to 256 entries are
//! packed into one row of `segments`, whose `last` column is the position of its last entry.

use strongroom_store::{AppendLog, Position, PostgresAudit, ReadLog, StoreOptions};
use strongroom_store_testkit::{
    append_after, append_payloads, audit_all, long_payload, verify_all,
};

use crate::{database, open, shared};

const SEGMENT_ENDS: &str =
    "SELECT string_agg(last::text, ',' ORDER BY last) FROM strongroom_log.segments";

/// Creates a closed log of 601 entries, of which 512 are sealed. Returns its URL.
async fn sealed_log() -> String {
    let url = shared().database();
    let log = open(&url).await;
    log.append(append_after(log.head(), &["a"; 600])).await.unwrap();
    log.append(append_after(log.head(), &["b"])).await.unwrap();
    url
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn pages_span_segments_and_the_tail() {
    let url = sealed_log().await;
    assert_eq!(shared().sql(database(&url), SEGMENT_ENDS), "256,512");
    let range = |relation: &str| {
        let sql = "SELECT min(position), max(position), count(*) FROM strongroom_log.";
        shared().sql(database(&url), &format!("{sql}{relation}"))
    };
    assert_eq!(range("tail"), "513|601|89");
    assert_eq!(range("entries"), "1|601|601");
    let log = open(&url).await;
    assert_eq!(verify_all(&log).await.unwrap(), log.head());
    for (from, limit, last) in [(1, 1000, 601), (256, 1, 256), (256, 2, 257), (500, 20, 519)] {
        let page = log.read_from(Position::new(from).unwrap(), limit).await.unwrap();
        assert!(page.iter().map(|record| record.entry.position.get()).eq(from..=last), "{from}");
    }
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn large_entries_get_short_segments_and_pages() {
    let url = shared().database();
    let log = open(&url).await;
    log.append(append_payloads(log.head(), vec![long_payload(1_000_000); 6])).await.unwrap();
    log.append(append_after(log.head(), &["a"; 250])).await.unwrap();
    log.append(append_after(log.head(), &["b"])).await.unwrap();
    assert_eq!(shared().sql(database(&url), SEGMENT_ENDS), "1,2,3,4,5,6,256");
    assert_eq!(log.read_from(Position::FIRST, 1000).await.unwrap().len(), 5);
    assert_eq!(verify_all(&log).await.unwrap(), log.head());
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn an_entry_is_never_replaced_or_duplicated_by_sealing() {
    let url = sealed_log().await;
    let insert = |rows: &str| {
        let sql = format!(
            "SELECT pg_advisory_lock(1397910631, 1); BEGIN; SELECT strongroom_log.take_fencing_token();
             INSERT INTO strongroom_log.{rows}; COMMIT"
        );
        shared().try_sql("postgres", database(&url), &sql)
    };
    for (rows, reason) in [
        ("segments VALUES (100)", "only committed entries"),
        ("segments VALUES (602)", "only committed entries"),
        ("tail VALUES (5, 'forged', '[1]')", "already has an entry"),
    ] {
        let error = insert(rows).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
    insert("segments VALUES (513, 513, ARRAY['forged'::bytea], ARRAY['[1]'::json])").unwrap();
    assert_eq!(verify_all(&open(&url).await).await.unwrap().position.get(), 601);
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn tampering_with_a_segment_is_detected() {
    for change in [
        "UPDATE strongroom_log.segments SET payloads[7] = '[1]'",
        "UPDATE strongroom_log.segments SET payloads[7] = NULL",
        "UPDATE strongroom_log.segments SET first = 2, entries = entries[2:], payloads = payloads[2:]",
        "UPDATE strongroom_log.segments SET first = 257, entries = '{}', payloads = '{}'",
        "DELETE FROM strongroom_log.segments",
    ] {
        let url = sealed_log().await;
        let disable = "ALTER TABLE strongroom_log.segments DISABLE TRIGGER ALL";
        shared().sql(database(&url), &format!("{disable}; {change} WHERE last = 256"));
        let mut audit =
            PostgresAudit::open_read_only(&url, &StoreOptions::default()).await.unwrap();
        assert!(audit_all(&mut audit).await.is_err(), "{change}");
    }
}
