//! Tests specific to the SQLite backend: file locking, on-disk tampering, backpressure and
//! shutdown. Behavior common to all backends is covered by the conformance suite.
//!
//! The *sequencer* is the log's writer thread, which commits queued appends in batches. After a
//! failed write the log *stops*: it rejects all appends until it is reopened.

use rusqlite::{Connection, StatementStatus};
use strongroom_eventlog::{ChainError, HashChain, Position, Tile, export::ExportReader};
use tempfile::TempDir;

use super::{SqliteLog, WriteLock, query, schema, tree};
use crate::{
    append::AppendError,
    conformance::{
        BlockingAudit as _, BlockingLog as _, append_after, append_payloads, end_of, long_payload,
        verify,
    },
    log::{AppendLog, ReadLog},
    open::{OpenError, StoreOptions},
    read::{ReadError, Record},
    recent::RecentEntries,
    sqlite::audit::SqliteAudit,
};

/// A temporary directory holding one log.
struct LogDir {
    directory: TempDir,
}

impl LogDir {
    fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap() }
    }

    fn path(&self) -> std::path::PathBuf {
        self.directory.path().join("log.db")
    }

    fn open(&self) -> SqliteLog {
        SqliteLog::open(self.path()).unwrap()
    }

    /// Writes six entries and closes the log.
    fn write_six_entries(&self) {
        let log = self.open();
        let append = || {
            for _ in 0..2 {
                log.append_blocking(append_after(log.head(), &["a", "b", "c"])).unwrap();
            }
        };
        // Use a separate thread, because async tests call this and must not block the runtime.
        std::thread::scope(|threads| threads.spawn(append).join().unwrap());
    }

    /// Drops the append-only triggers and runs `sql`, as an attacker with access to the file could.
    fn tamper(&self, sql: &str) {
        let raw = Connection::open(self.path()).unwrap();
        raw.execute_batch("DROP TRIGGER entries_stay; DROP TRIGGER entries_remain;").unwrap();
        raw.execute_batch(sql).unwrap();
    }
}

fn at(position: u64) -> Position {
    Position::new(position).unwrap()
}

#[test]
fn a_log_has_one_writer() {
    let dir = LogDir::new();
    let log = dir.open();
    let second = SqliteLog::open(dir.path());
    assert!(matches!(second, Err(OpenError::Locked { .. })));
    drop(log);
    dir.open();
}

#[tokio::test]
async fn a_reopened_log_continues_after_its_last_entry() {
    let dir = LogDir::new();
    dir.write_six_entries();
    let log = dir.open();
    assert_eq!(log.head().position, at(6));
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(verify(&log).await.len(), 7);
    assert_eq!(log.verify_all().unwrap(), log.head());
}

#[test]
fn entries_cannot_be_changed_or_removed_by_accident() {
    let dir = LogDir::new();
    dir.write_six_entries();
    let raw = Connection::open(dir.path()).unwrap();
    raw.execute_batch("PRAGMA recursive_triggers = ON").unwrap();
    for sql in [
        "UPDATE entries SET payload = x'00' WHERE position = 2",
        "DELETE FROM entries WHERE position = 6",
        "REPLACE INTO entries SELECT * FROM entries WHERE position = 2",
    ] {
        let error = raw.execute(sql, []).unwrap_err().to_string();
        assert!(error.contains("append-only"), "{sql}: {error}");
    }
}

/// Tampers with a six-entry log using `sql`. Returns the errors from reopening, reading and
/// auditing it, in that order.
async fn tampering_errors(sql: &str) -> [ReadError; 3] {
    let dir = LogDir::new();
    let log = {
        dir.write_six_entries();
        dir.open()
    };
    dir.tamper(sql);
    let page = log.read_from(at(1), 10).await.unwrap_err();
    drop(log);
    let Err(OpenError::Corrupt(opening)) = SqliteLog::open(dir.path()) else {
        panic!("a corrupt log is not opened: {sql}");
    };
    let audit = SqliteAudit::open_read_only(dir.path()).unwrap().verify_all().unwrap_err();
    [opening, page, audit]
}

#[tokio::test]
async fn a_missing_entry_is_detected() {
    let gap = ReadError::Chain(ChainError::Gap { expected: at(3), actual: at(4) });
    let tampering_errors = tampering_errors("DELETE FROM entries WHERE position = 3").await;
    assert_eq!(tampering_errors, [gap.clone(), gap.clone(), gap]);
}

#[tokio::test]
async fn truncation_is_detected() {
    let tampering_errors = tampering_errors("DELETE FROM entries WHERE position = 6").await;
    // The audit reports the last entry present rather than the missing one.
    for (error, expected) in tampering_errors.into_iter().zip([6, 6, 5]) {
        assert!(matches!(error, ReadError::Corrupt { position, .. } if position == at(expected)));
    }
}

#[tokio::test]
async fn a_changed_payload_is_detected() {
    for error in tampering_errors("UPDATE entries SET payload = x'5b315d' WHERE position = 5").await
    {
        let ReadError::Chain(ChainError::PayloadMismatch { position, .. }) = error else {
            panic!("{error}");
        };
        assert_eq!(position, at(5));
    }
}

#[tokio::test]
async fn a_changed_entry_is_detected() {
    let sql = "UPDATE entries SET entry = CAST(replace(CAST(entry AS TEXT), 'user:test',
               'user:evil') AS BLOB) WHERE position = 4";
    for error in tampering_errors(sql).await {
        let ReadError::Chain(ChainError::PrevMismatch { position, .. }) = error else {
            panic!("{error}");
        };
        assert_eq!(position, at(5));
    }
}

#[tokio::test]
async fn swapped_entries_are_detected() {
    let sql = "UPDATE entries SET position = 99 WHERE position = 2;
               UPDATE entries SET position = 2 WHERE position = 3;
               UPDATE entries SET position = 3 WHERE position = 99;";
    let [opening, page, audit] = tampering_errors(sql).await;
    for error in [opening, page] {
        assert!(matches!(error, ReadError::Corrupt { position, .. } if position == at(2)));
    }
    let gap = ChainError::Gap { expected: at(2), actual: at(3) };
    assert_eq!(audit, ReadError::Chain(gap));
}

#[test]
fn a_wrong_head_or_an_extra_entry_is_detected() {
    for sql in [
        "UPDATE head SET leaf = zeroblob(32)",
        "UPDATE head SET position = 5",
        "INSERT INTO entries SELECT 7, entry, payload FROM entries WHERE position = 6",
    ] {
        let dir = LogDir::new();
        dir.write_six_entries();
        dir.tamper(sql);
        let opened = SqliteLog::open(dir.path()).map(drop);
        assert!(matches!(opened, Err(OpenError::Corrupt(_))), "{sql}: {opened:?}");
        let mut audit = SqliteAudit::open_read_only(dir.path()).unwrap();
        assert!(audit.verify_all().is_err(), "{sql}");
    }
}

#[tokio::test]
async fn a_failed_write_stops_the_log_until_it_is_reopened() {
    let dir = LogDir::new();
    let log = dir.open();
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    let raw = Connection::open(dir.path()).unwrap();
    let trigger = "CREATE TRIGGER full BEFORE INSERT ON entries
                   BEGIN SELECT RAISE(ABORT, 'the disk is gone'); END";
    raw.execute_batch(trigger).unwrap();
    let failed = log.append(append_after(log.head(), &["a"])).await;
    let Err(AppendError::Stopped { reason }) = failed else { panic!("{failed:?}") };
    assert!(reason.contains("the disk is gone"), "{reason}");
    raw.execute_batch("DROP TRIGGER full").unwrap();
    let later = log.append(append_after(log.head(), &["a"])).await;
    assert!(matches!(later, Err(AppendError::Stopped { .. })), "must stay stopped: {later:?}");
    assert_eq!(log.read_from(at(1), 10).await.unwrap().len(), 1, "durable entries stay readable");
    assert_eq!(log.stop_reason(), Some(reason));
    drop((log, raw));
    let log = dir.open();
    log.append(append_after(log.head(), &["a"])).await.unwrap();
}

/// Appends until the queue is full. The caller must block the sequencer's commits from another
/// connection. Returns the number of accepted appends and the error for the first rejected one.
fn fill_queue(log: &SqliteLog) -> (usize, AppendError) {
    let mut head = log.head();
    for number in 0..100 {
        let append = append_after(head, &["a"]);
        head = end_of(&append);
        // Dropping the future of an accepted append does not cancel it.
        if let Some(Err(error)) = poll_once(log.append(append)) {
            return (number, error);
        }
    }
    panic!("the queue never filled up");
}

/// Polls `future` once and returns its output if it is ready.
fn poll_once<T>(mut future: crate::log::BoxFuture<'static, T>) -> Option<T> {
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    match future.as_mut().poll(&mut context) {
        std::task::Poll::Ready(response) => Some(response),
        std::task::Poll::Pending => None,
    }
}

#[tokio::test]
async fn a_full_queue_rejects_appends_and_drains_by_group_commit() {
    let dir = LogDir::new();
    let log =
        SqliteLog::open_with(dir.path(), &StoreOptions { queue: 20, ..StoreOptions::default() })
            .unwrap();
    let raw = Connection::open(dir.path()).unwrap();
    // Hold SQLite's write lock, so that the sequencer cannot commit.
    raw.execute_batch("BEGIN IMMEDIATE").unwrap();
    let (accepted, error) = fill_queue(&log);
    assert!(matches!(error, AppendError::Unavailable { .. }), "{error}");
    assert!(accepted >= 20);
    raw.execute_batch("ROLLBACK").unwrap();
    drop(raw);
    let mut subscription = log.subscribe(at(1));
    let mut durable = 0;
    while durable < accepted {
        durable += subscription.next_batch().await.unwrap().len();
    }
    assert!(log.commits() <= 3, "{} commits for {accepted} appends", log.commits());
    log.append(append_after(log.head(), &["last"])).await.unwrap();
    assert_eq!(verify(&log).await.len(), accepted + 1);
}

/// Under load the sequencer pauses between commits to enlarge its batches. Closing the log during a
/// pause must not lose queued appends.
#[tokio::test]
async fn closing_during_a_commit_pause_flushes_the_queue() {
    let dir = LogDir::new();
    let max_commit_pause = std::time::Duration::from_millis(50);
    let options = StoreOptions { max_commit_pause, ..StoreOptions::default() };
    let log = SqliteLog::open_with(dir.path(), &options).unwrap();
    let mut head = log.head();
    for _ in 0..3 {
        let mut responses = Vec::new();
        for _ in 0..30 {
            let append = append_after(head, &["a"]);
            head = end_of(&append);
            responses.push(log.append(append));
        }
        responses.swap_remove(0).await.unwrap();
    }
    drop(log);
    assert_eq!(dir.open().verify_all().unwrap(), head);
}

#[tokio::test]
async fn a_subscription_ends_with_its_log_and_does_not_keep_it_locked() {
    let dir = LogDir::new();
    dir.write_six_entries();
    let log = dir.open();
    let mut subscription = log.subscribe(Position::START);
    drop(log);
    dir.open();
    assert_eq!(subscription.next_batch().await.unwrap().len(), 6);
    assert_eq!(subscription.next_batch().await, Err(ReadError::Closed));
}

#[tokio::test]
async fn a_log_can_be_audited_and_exported_while_it_is_written() {
    let dir = LogDir::new();
    dir.write_six_entries();
    let log = dir.open();
    let mut audit = SqliteAudit::open_read_only(dir.path()).unwrap();
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(audit.verify_all().unwrap(), log.head());
    assert_eq!(audit.read_from(at(7), 10).unwrap().len(), 1);
    assert_eq!(audit.raw_after(5, 10).unwrap().len(), 2);
    let mut export = Vec::new();
    assert_eq!(audit.export(&mut export).unwrap(), 7);
    let mut chain = HashChain::start();
    for pair in ExportReader::new(&*export) {
        let pair = pair.unwrap();
        chain.extend(&pair.entry, &pair.payload).unwrap();
    }
    assert_eq!(chain.head(), log.head());
}

#[test]
fn a_file_that_is_not_a_log_is_rejected() {
    let dir = LogDir::new();
    Connection::open(dir.path()).unwrap().execute_batch("CREATE TABLE other (a)").unwrap();
    assert!(matches!(SqliteLog::open(dir.path()), Err(OpenError::NotALog)));
    assert!(matches!(SqliteAudit::open_read_only(dir.path()), Err(OpenError::NotALog)));
    std::fs::write(dir.path(), b"no database at all, but long enough to be looked at").unwrap();
    assert!(SqliteLog::open(dir.path()).is_err());
    let missing = SqliteAudit::open_read_only(dir.directory.path().join("missing.db"));
    assert!(matches!(missing, Err(OpenError::Unavailable(_))));
}

#[test]
fn a_log_of_another_format_is_refused() {
    let dir = LogDir::new();
    dir.write_six_entries();
    Connection::open(dir.path()).unwrap().pragma_update(None, "user_version", 3).unwrap();
    let refused = |error| matches!(error, Some(OpenError::Format { actual: 3, expected: 2 }));
    assert!(refused(SqliteLog::open(dir.path()).err()));
    assert!(refused(SqliteAudit::open_read_only(dir.path()).err()));
}

#[tokio::test]
async fn a_page_ends_at_its_limit_in_bytes() {
    let dir = LogDir::new();
    let log = dir.open();
    for _ in 0..9 {
        let append = append_payloads(log.head(), [long_payload(1024 * 1024)]);
        log.append(append).await.unwrap();
    }
    let page = log.read_from(at(1), 100).await.unwrap();
    assert!(page.len() < 9, "{}", page.len());
    assert_eq!(verify(&log).await.len(), 9);
}

#[test]
fn reading_pages_does_not_reprepare_the_statement() {
    let dir = LogDir::new();
    dir.write_six_entries();
    let db = schema::reader(&dir.path()).unwrap();
    for from in 1..=6 {
        query::read_from(&db, at(from), 2, at(6)).unwrap();
    }
    let statement = db.prepare_cached(query::SELECT_ENTRIES).unwrap();
    assert_eq!(statement.get_status(StatementStatus::RePrepare), 0);
}

/// A child process that is being spawned holds a duplicate of the lock's descriptor, which must not
/// keep the log locked.
#[test]
fn a_duplicated_descriptor_does_not_keep_the_lock() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("log.db");
    let lock = WriteLock::take(&path).unwrap();
    let _inherited = lock.file.try_clone().unwrap();
    drop(lock);
    WriteLock::take(&path).unwrap();
}

/// Writes 2,000 entries, of which the first 768 get sealed, and closes the log.
async fn sealed_log() -> (LogDir, Vec<Record>) {
    let dir = LogDir::new();
    let log = dir.open();
    let mut records = Vec::new();
    for _ in 0..20 {
        let next = log.head().position.next().unwrap();
        log.append(append_after(log.head(), &["entry"; 100])).await.unwrap();
        records.extend(log.read_from(next, 100).await.unwrap());
    }
    (dir, records)
}

#[tokio::test]
async fn sealed_entries_are_read_like_any_other() {
    let (dir, records) = sealed_log().await;
    let db = schema::reader(&dir.path()).unwrap();
    let unsealed =
        db.query_row("SELECT min(position) FROM entries", [], |row| row.get::<_, i64>(0));
    assert_eq!(unsealed.unwrap(), 769);
    for (from, limit) in [(1, 1), (1, 1_000), (256, 2), (700, 69), (700, 70), (769, 5)] {
        let page = query::read_from(&db, at(from as u64), limit, at(2_000)).unwrap();
        assert!(page == records[from - 1..][..limit], "{limit} from {from}");
    }
    // A reader for which the second tile was still incomplete.
    let tile = Tile { level: 0, index: 1, width: 44 };
    let leaves = tree::tiles(&db, &RecentEntries::default(), &[tile], at(300)).unwrap();
    assert_eq!(leaves, [records[256..300].iter().map(Record::leaf).collect::<Vec<_>>()]);
    let log = dir.open();
    assert_eq!(log.verify_all().unwrap(), log.head());
}

#[tokio::test]
async fn a_changed_or_missing_segment_is_corruption() {
    for sql in [
        "DELETE FROM segments WHERE first = 257",
        "DELETE FROM segments WHERE first = 513",
        "UPDATE segments SET data = substr(data, 1, 900) WHERE first = 257",
        "UPDATE segments SET data = (SELECT data FROM segments WHERE first = 1) WHERE first = 257",
        "UPDATE segments SET first = 256 WHERE first = 257",
    ] {
        let (dir, _) = sealed_log().await;
        let raw = Connection::open(dir.path()).unwrap();
        assert!(raw.execute_batch(sql).unwrap_err().to_string().contains("append-only"));
        dir.tamper(&format!("DROP TRIGGER segments_stay; DROP TRIGGER segments_remain; {sql}"));
        let verified = SqliteAudit::open_read_only(dir.path()).unwrap().verify_all();
        assert!(matches!(verified, Err(ReadError::Chain(_))), "{sql}: {verified:?}");
    }
}
