//! Runs a log writer in a child process, so that tests can kill or suspend it with real signals.
//!
//! [`Writer::start`] re-executes the test binary with only [`writer_process`] selected. The child
//! appends continuously and reports each acknowledged append on stdout. After injecting a fault, a
//! test calls [`check`] to verify that no acknowledged append was lost.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use sqlx::{Connection as _, PgConnection};
use strongroom_store::{
    AppendError, OpenError, Position, PostgresAudit, PostgresLog, RawLog, StoreOptions,
};
use strongroom_store_testkit::postgres::signal;
use strongroom_store_testkit::{Shared, TreeTables, audit_all, count_outcomes, request, requested};

/// Environment variable that passes the database URL to the child.
const LOG: &str = "STRONGROOM_POSTGRES_TEST_LOG";
/// Environment variable that passes the writer's name, the prefix of its caller IDs.
const NAME: &str = "STRONGROOM_POSTGRES_TEST_NAME";
/// Number of tasks that append concurrently in one writer process.
const WRITERS: u64 = 16;
const TIMEOUT: Duration = Duration::from_mins(2);

/// Entry point of the child process of [`Writer::start`]. A no-op when run as an ordinary test.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writer_process() {
    let Ok(url) = std::env::var(LOG) else { return };
    let name = std::env::var(NAME).unwrap();
    let log = open_when_free(&url, TIMEOUT).await;
    report("serving");
    let log = Arc::new(Shared::new(Arc::new(log)));
    let writers: Vec<_> = (0..WRITERS)
        .map(|number| tokio::spawn(write(Arc::clone(&log), format!("{name}:{number}"))))
        .collect();
    for writer in writers {
        writer.await.unwrap();
    }
    report("stopped");
}

/// Reports a line to the parent, in a single write so that a kill cannot leave it truncated.
fn report(line: &str) {
    std::io::stdout().lock().write_all(format!("says {line}\n").as_bytes()).unwrap();
}

/// Appends numbered requests until the log stops, and reports each acknowledged position.
async fn write(log: Arc<Shared>, caller: String) {
    // Resume after this caller's last stored request. The database may already be down.
    let Ok(first) = count_outcomes(&*log.log, &caller).await else { return };
    for number in first.. {
        match log.append(|head| request(head, &caller, number)).await {
            Ok(appended) => {
                let position = appended.head.position;
                report(&format!("acknowledged {caller} {number} {position}"));
            }
            Err(AppendError::Stopped { .. }) => return,
            Err(other) => panic!("{other}"),
        }
    }
}

/// The acknowledged appends, each as (caller, request number, log position).
pub(crate) type Acknowledged = BTreeSet<(String, u64, u64)>;

/// Handle to a writer process. Dropping it kills the process.
pub(crate) struct Writer {
    child: Child,
    lines: Receiver<String>,
    pub(crate) acknowledged: Acknowledged,
}

impl Writer {
    /// Spawns a writer for the database at `url`. It waits, as a standby, until the log is free.
    pub(crate) fn start(url: &str, name: &str) -> Self {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "writer::writer_process", "--nocapture"])
            .envs([(LOG, url), (NAME, name)])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (send, lines) = channel();
        let output = BufReader::new(child.stdout.take().unwrap());
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                // The test harness prints the test's name in front of the first line.
                if let Some((_, message)) = line.split_once("says ") {
                    let _ = send.send(message.to_owned());
                }
            }
        });
        Self { child, lines, acknowledged: BTreeSet::new() }
    }

    /// Returns the child's next line, recording it if it is an acknowledgment. `None` after exit.
    fn next(&mut self) -> Option<String> {
        let line = self.lines.recv().ok()?;
        let mut words = line.split(' ');
        if words.next() == Some("acknowledged") {
            let caller = words.next().unwrap().to_owned();
            let mut numbers = words.map(|number| number.parse().unwrap());
            let response = (caller, numbers.next().unwrap(), numbers.next().unwrap());
            assert!(self.acknowledged.insert(response), "acknowledged twice: {line}");
        }
        Some(line)
    }

    /// Waits until the writer has opened the log.
    pub(crate) fn wait_until_serving(&mut self) {
        while self.next().expect("the writer exited before it opened the log") != "serving" {}
    }

    /// Waits until `more` additional appends have been acknowledged.
    pub(crate) fn wait_for_acks(&mut self, more: usize) {
        let enough = self.acknowledged.len() + more;
        while self.acknowledged.len() < enough {
            self.next().expect("the writer exited early");
        }
    }

    /// Drains the writer's output, and asserts that it exited cleanly because its log stopped.
    pub(crate) fn wait_until_stopped(&mut self) {
        let mut last = String::new();
        while let Some(line) = self.next() {
            last = line;
        }
        assert_eq!(last, "stopped");
        assert!(self.child.wait().unwrap().success());
    }

    /// Kills the writer with SIGKILL, and collects the acknowledgments that it had already
    /// reported.
    pub(crate) fn kill(&mut self) {
        self.child.kill().unwrap();
        while self.next().is_some() {}
        self.child.wait().unwrap();
    }

    /// Sends the writer a signal, such as `STOP` or `CONT`.
    pub(crate) fn signal(&self, name: &str) {
        signal(name, &[self.child.id()]);
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Verifies the log and its Merkle tree, and asserts that every acknowledged append is stored at
/// its acknowledged position, together with its idempotency outcome.
pub(crate) async fn check(url: &str, acknowledged: &Acknowledged) {
    let mut audit = PostgresAudit::open_read_only(url, &StoreOptions::default()).await.unwrap();
    let head = audit_all(&mut audit).await.unwrap();
    check_tree(url).await.unwrap();
    assert!(head.position.get() >= acknowledged.len() as u64);
    let positions: BTreeSet<u64> = acknowledged.iter().map(|(_, _, position)| *position).collect();
    assert_eq!(positions.len(), acknowledged.len(), "two appends share a position");
    let mut stored = BTreeSet::new();
    let mut after = 0;
    loop {
        let page = audit.raw_after(after, 1000).await.unwrap();
        let Some(last) = page.last() else { break };
        after = last.stored_position;
        for row in page {
            // Skip the entry that `backup.rs` appends directly, which is not a numbered request.
            if row.payload.starts_with(b"[{\"test\":\"later") {
                continue;
            }
            let (caller, number) = requested(&row.payload);
            stored.insert((caller, number, row.stored_position.unsigned_abs()));
        }
    }
    let missing: Vec<_> = acknowledged.difference(&stored).collect();
    assert!(missing.is_empty(), "acknowledged, but not stored: {missing:?}");
    let outcomes = audit.outcomes(Position::START).await.unwrap();
    let outcomes: std::collections::BTreeMap<_, _> =
        outcomes.iter().map(|kept| (kept.idempotency.name(), kept)).collect();
    for (caller, number, position) in acknowledged {
        let kept = outcomes.get(&(caller.clone(), number.to_string())).unwrap();
        assert_eq!(kept.position, Position::new(*position));
    }
}

/// Compares the stored Merkle tree with the entries. Reads both from one database snapshot, because
/// a writer may still be appending.
async fn check_tree(url: &str) -> Result<(), sqlx::Error> {
    let mut db = PgConnection::connect(url).await?;
    let mut snapshot = db.begin_with("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await?;
    let root = sqlx::query_scalar("SELECT root FROM strongroom_log.head");
    let tiles = sqlx::query_as("SELECT number, hashes FROM strongroom_log.leaf_tiles ORDER BY 1");
    let subtrees =
        sqlx::query_as("SELECT level, number, hash FROM strongroom_log.subtrees ORDER BY 1, 2");
    let tables = TreeTables {
        root: root.fetch_one(&mut *snapshot).await?,
        leaf_tiles: tiles.fetch_all(&mut *snapshot).await?,
        subtrees: subtrees.fetch_all(&mut *snapshot).await?,
    };
    let entries = sqlx::query_scalar("SELECT entry FROM strongroom_log.entries ORDER BY position");
    let entries: Vec<Vec<u8>> = entries.fetch_all(&mut *snapshot).await?;
    tables.assert_matches(&entries);
    Ok(())
}

/// Opens the log as a standby server does: retries while it is locked or the database is down.
pub(crate) async fn open_when_free(url: &str, timeout: std::time::Duration) -> PostgresLog {
    let start = std::time::Instant::now();
    loop {
        match PostgresLog::open(url, &StoreOptions::default()).await {
            Err(OpenError::Locked { .. } | OpenError::Unavailable(_))
                if start.elapsed() < timeout =>
            {
                tokio::time::sleep(std::time::Duration::from_millis(250)).await;
            }
            opened => return opened.unwrap(),
        }
    }
}
