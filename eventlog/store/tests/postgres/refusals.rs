//! Tests that the database itself rejects invalid changes to a log, whichever client attempts them.
//!
//! The `head` row holds the log's last position and hashes. The triggers in
//! `eventlog/store/src/postgres/schema.sql` allow new rows only in a transaction that advances the
//! head, and only the session that holds the log's advisory lock can advance it.
//!
//! The head also holds a fencing token, which increases each time a server opens the log. A batch
//! with an older token is rejected.

use strongroom_store::{AppendLog, PostgresAudit, ReadLog, StoreOptions};
use strongroom_store_testkit::append_after;
use strongroom_store_testkit::{audit_all, verify_all};

use crate::{database, open, shared};

/// Takes the log's advisory lock, as a Strongroom server does.
const LOCK: &str = "SELECT pg_advisory_lock(1397910631, 1);";

/// Appends the entry `e` to a [`closed_log`] through the SQL function that Strongroom servers call.
/// The arguments are the fencing token, the old head (position and leaf hash), the new head and
/// Merkle root, the payloads and the entries. The arrays of tree hashes and stored responses are
/// empty.
const APPEND: &str = "SELECT strongroom_log.append(1, 1, (SELECT leaf FROM strongroom_log.head), 2,
  sha256('\\x00'::bytea || 'e'), sha256('r'), '{\"{}\"}', ARRAY['e'::bytea], '{}', '{}', '{}', '{}',
  '{}', '{}', '{}', '{}', '{}', '{}')";

/// Creates a log with one entry, closes it, and returns the database name.
async fn closed_log() -> String {
    let url = shared().database();
    let log = open(&url).await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    drop(log);
    database(&url).to_owned()
}

/// Asserts that running `sql` as `login` fails with an error containing `reason`.
fn assert_refused(login: &str, database: &str, sql: &str, reason: &str) {
    let response = shared().try_sql(login, database, sql);
    let error = response.expect_err(sql);
    assert!(error.contains(reason), "{sql}\n{error}\ndoes not contain: {reason}");
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn stored_rows_cannot_be_updated_deleted_or_truncated() {
    let database = closed_log().await;
    for (table, column) in [
        ("tail", "payload"),
        ("segments", "payloads"),
        ("outcomes", "outcome"),
        ("leaf_tiles", "hashes"),
        ("subtrees", "hash"),
        ("format", "format"),
    ] {
        for sql in [
            format!("UPDATE strongroom_log.{table} SET {column} = {column}"),
            format!("DELETE FROM strongroom_log.{table}"),
            format!("TRUNCATE strongroom_log.{table}"),
            format!("BEGIN; {LOCK} DELETE FROM strongroom_log.{table}; COMMIT"),
            format!("SET session_replication_role = replica; DELETE FROM strongroom_log.{table}"),
        ] {
            // Even the superuser, who owns the tables, is rejected.
            assert_refused("postgres", &database, &sql, "is append-only");
        }
    }
    for sql in ["DELETE FROM strongroom_log.head", "TRUNCATE strongroom_log.head"] {
        assert_refused("postgres", &database, sql, "is append-only");
    }
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn inserts_require_advancing_the_head() {
    let database = closed_log().await;
    let entry = "INSERT INTO strongroom_log.tail VALUES (2, 'e', '{}')";
    let outcome = "INSERT INTO strongroom_log.outcomes VALUES ('c', 'k', sha256(''), '', 1)";
    let tile =
        "INSERT INTO strongroom_log.leaf_tiles VALUES (0, decode(repeat('00', 8192), 'hex'))";
    let subtree = "INSERT INTO strongroom_log.subtrees VALUES (1, 0, sha256(''))";
    let segment = "INSERT INTO strongroom_log.segments (last) VALUES (1)";
    for sql in [entry, outcome, tile, subtree, segment] {
        assert_refused("postgres", &database, sql, "only with a move of the head");
        let locked = format!("BEGIN; {LOCK} {sql}; COMMIT");
        assert_refused("postgres", &database, &locked, "only with a move of the head");
    }
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn the_head_moves_only_forward_and_only_under_the_lock() {
    let database = closed_log().await;
    let set = |what: &str| format!("UPDATE strongroom_log.head SET {what}");
    let forward = "position = 2, leaf = sha256('\\x00'::bytea || 'e'), root = sha256('r')";
    assert_refused("postgres", &database, &set(forward), "does not hold the lock");
    assert_refused(
        "postgres",
        &database,
        &set("fencing_token = fencing_token + 1"),
        "does not hold the lock",
    );
    for wrong in [
        "position = 0",
        "leaf = sha256('')",
        "root = sha256('')",
        "fencing_token = fencing_token - 1",
        "fencing_token = fencing_token + 2",
        "position = 2",
        "position = 2, leaf = sha256('x')",
        "position = 2, leaf = sha256('x'), root = sha256('r'), fencing_token = fencing_token + 1",
    ] {
        let sql = format!("{LOCK} {}", set(wrong));
        assert_refused("postgres", &database, &sql, "only moves on");
    }
    let not_durable = format!("{LOCK} SET synchronous_commit = off; {}", set(forward));
    assert_refused("postgres", &database, &not_durable, "would not be durable");
    assert_refused(
        "postgres",
        &database,
        &format!("{LOCK} {}", set(forward)),
        "but 0 entries came",
    );
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn advancing_the_head_requires_exactly_the_matching_entries() {
    let database = closed_log().await;
    let entry = |position: u32| {
        format!(
            "INSERT INTO strongroom_log.tail VALUES
             ({position}, 'e', '{{}}');"
        )
    };
    let move_head = |position: u32, leaf: &str| {
        format!(
            "UPDATE strongroom_log.head SET position = {position}, root = sha256('r'),
               leaf = sha256('\\x00'::bytea || '{leaf}');"
        )
    };
    let transaction = |sql: &[String]| format!("{LOCK} BEGIN; {} COMMIT", sql.concat());
    // Too few entries, too many, a gap, and an entry after the head.
    for sql in [
        [move_head(3, "e"), entry(3)].as_slice(),
        &[move_head(2, "e"), entry(2), entry(3)],
        &[move_head(3, "e"), entry(2), entry(4)],
        &[move_head(2, "e"), entry(4)],
    ] {
        assert_refused("postgres", &database, &transaction(sql), "entries came");
    }
    let other_leaf = transaction(&[move_head(2, "f"), entry(2)]);
    assert_refused("postgres", &database, &other_leaf, "a leaf that is not");
    // Taking a fencing token also updates the head row, but doesn't advance it, so it permits no
    // entries.
    let fencing_token = "SELECT strongroom_log.take_fencing_token();".to_owned();
    assert_refused("postgres", &database, &transaction(&[fencing_token, entry(2)]), "entries came");
}

/// The role that writes the log has no direct write access to the tables, and its functions require
/// the lock.
#[tokio::test]
#[ignore = "needs postgres"]
async fn the_sequencer_role_writes_only_through_its_functions() {
    let database = closed_log().await;
    let sequencer = "SET ROLE strongroom_sequencer;";
    for sql in [
        "INSERT INTO strongroom_log.tail VALUES (2, 'e', '{}')",
        "UPDATE strongroom_log.head SET fencing_token = fencing_token + 1",
        "UPDATE strongroom_log.tail SET payload = '{}'",
        "DELETE FROM strongroom_log.tail",
        "TRUNCATE strongroom_log.tail",
        "ALTER TABLE strongroom_log.tail DISABLE TRIGGER ALL",
    ] {
        let sql = format!("{LOCK} {sequencer} {sql}");
        let response = shared().try_sql("postgres", &database, &sql).unwrap_err();
        assert!(
            response.contains("permission denied") || response.contains("must be owner"),
            "{response}"
        );
    }
    let without_lock = format!("{sequencer} {APPEND}");
    assert_refused("postgres", &database, &without_lock, "does not hold the lock");
    let take = format!("{sequencer} SELECT strongroom_log.take_fencing_token()");
    assert_refused("postgres", &database, &take, "does not hold the lock");
    // With the lock, the same statement succeeds.
    let with_lock = format!("{sequencer} {LOCK} {APPEND}");
    assert_eq!(shared().sql(&database, &with_lock).lines().last(), Some("t"));
    // Repeating it returns false, because the head has moved.
    assert_eq!(shared().sql(&database, &with_lock).lines().last(), Some("f"));
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn the_reader_role_is_read_only_and_other_roles_have_no_access() {
    let database = closed_log().await;
    shared().sql(
        &database,
        &format!(
            "CREATE ROLE auditor_{database} LOGIN IN ROLE strongroom_reader;
                  CREATE ROLE stranger_{database} LOGIN"
        ),
    );
    let auditor = format!("auditor_{database}");
    let unprivileged = format!("stranger_{database}");
    let count = "SELECT count(*) FROM strongroom_log.entries";
    assert_eq!(shared().try_sql(&auditor, &database, count).unwrap(), "1");
    assert_refused(&unprivileged, &database, count, "permission denied");
    assert_refused(
        &unprivileged,
        &database,
        "SELECT strongroom_log.take_fencing_token()",
        "permission denied",
    );
    assert_refused(&auditor, &database, APPEND, "permission denied");
    assert_refused(
        &auditor,
        &database,
        "SELECT strongroom_log.take_fencing_token()",
        "permission denied",
    );
    let url = shared().url(&auditor, &database);
    let mut audit = PostgresAudit::open_read_only(&url, &StoreOptions::default()).await.unwrap();
    assert_eq!(audit_all(&mut audit).await.unwrap().position.get(), 1);
}

/// A superuser can disable the triggers, but an audit then detects the tampering.
#[tokio::test]
#[ignore = "needs postgres"]
async fn tampering_with_triggers_disabled_is_detected() {
    for (change, expected) in [
        ("UPDATE strongroom_log.tail SET payload = '[1]' WHERE position = 2", "payload"),
        ("DELETE FROM strongroom_log.tail WHERE position = 2", "2"),
        ("DELETE FROM strongroom_log.tail WHERE position = 3", "its head is at 3"),
    ] {
        let url = shared().database();
        let log = open(&url).await;
        for _ in 0..3 {
            log.append(append_after(log.head(), &["a"])).await.unwrap();
        }
        drop(log);
        let table = change.split("strongroom_log.").nth(1).unwrap().split(' ').next().unwrap();
        let disable = format!("ALTER TABLE strongroom_log.{table} DISABLE TRIGGER ALL; {change}");
        shared().sql(database(&url), &disable);
        let mut audit =
            PostgresAudit::open_read_only(&url, &StoreOptions::default()).await.unwrap();
        let error = audit_all(&mut audit).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{change}: {error}");
    }
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn refused_attempts_do_not_stop_the_log() {
    let url = shared().database();
    let log = open(&url).await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_refused("postgres", database(&url), "DELETE FROM strongroom_log.tail", "append-only");
    assert_refused("postgres", database(&url), APPEND, "does not hold the lock");
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(verify_all(&log).await.unwrap(), log.head());
}
