//! Crash test for the SQLite log: sends SIGKILL to a writer process at random moments, two hundred
//! times in `make test-all`. The log must stay valid and contain every acknowledged append exactly
//! once.
//!
//! A failure prints the seed that chose the moments, and `STRONGROOM_SEED=n` overrides it. The seed
//! does not control the kernel's scheduling, so a failure may not reproduce.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "helpers of tests fail as tests do"
)]

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use strongroom_store::{AppendError, Head, PAGE_LIMIT, Position, ReadLog, SqliteAudit, SqliteLog};
use strongroom_store_testkit::{
    BlockingAudit as _, BlockingLog as _, Shared, TreeTables, count_outcomes, request, requested,
};
use strongroom_testkit::random::Random;
use strongroom_testkit::repetitions;

/// Environment variable that passes the log's path to the writer process.
const LOG: &str = "STRONGROOM_CRASH_TEST_LOG";
/// The number of concurrent tasks in the writer process.
const WRITERS: u64 = 16;
/// Kills per log. Rounds verify the whole log, so starting a new one bounds their cost.
const ROUNDS_PER_LOG: u64 = 25;

/// Acknowledged requests as `(writer, request number, log position)`.
type Acknowledged = BTreeSet<(u64, u64, u64)>;

/// Entry point of the child process that gets killed. Does nothing when run as an ordinary test.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writer_process() {
    let Ok(path) = std::env::var(LOG) else { return };
    let log = Arc::new(Shared::new(Arc::new(SqliteLog::open(path).unwrap())));
    let writers = (0..WRITERS).map(|number| tokio::spawn(write(Arc::clone(&log), number)));
    for writer in writers.collect::<Vec<_>>() {
        writer.await.unwrap();
    }
}

fn caller(writer: u64) -> String {
    format!("writer:{writer}")
}

/// Appends numbered requests forever, resuming after the last stored one, and prints each
/// acknowledgement.
async fn write(log: Arc<Shared>, number: u64) {
    let caller = caller(number);
    let first = count_outcomes(&*log.log, &caller).await.unwrap();
    if let Some(last) = first.checked_sub(1) {
        // Retry the last stored request, as a caller would if the previous process died before
        // responding.
        let again = log.log.append(request(Head::EMPTY, &caller, last)).await;
        assert!(matches!(again, Err(AppendError::KeyUsed(_))), "{again:?}");
    }
    for next in first..u64::MAX {
        let appended = log.append(|head| request(head, &caller, next)).await.unwrap();
        let position = appended.head.position;
        // A single write, so that a kill cannot leave a partial line.
        let line = format!("acknowledged {number} {next} {position}\n");
        std::io::stdout().lock().write_all(line.as_bytes()).unwrap();
    }
}

/// When to kill the writer process.
#[derive(Debug)]
enum KillPoint {
    /// After this number of acknowledged appends.
    Acknowledged(u64),
    /// This long after it was spawned, possibly before it has opened the log.
    After(Duration),
}

impl KillPoint {
    fn draw(random: &mut Random) -> Self {
        if random.once_in(3) {
            Self::After(Duration::from_micros(random.below(60_000)))
        } else {
            Self::Acknowledged(random.scaled(500))
        }
    }
}

/// Re-executes this test binary as [`writer_process`]. Returns the child and its acknowledgements.
fn start(path: &Path) -> (Child, Receiver<(u64, u64, u64)>) {
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "writer_process", "--nocapture"])
        .env(LOG, path)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let (send, responses) = channel();
    let output = BufReader::new(child.stdout.take().unwrap());
    std::thread::spawn(move || {
        for line in output.lines().map_while(Result::ok) {
            // The test runner prints the test's name before the first line.
            let Some((_, numbers)) = line.split_once("acknowledged ") else { continue };
            let numbers: Vec<u64> =
                numbers.split(' ').map(|number| number.parse().unwrap()).collect();
            let [writer, sequence, position] = numbers.try_into().unwrap();
            send.send((writer, sequence, position)).unwrap();
        }
    });
    (child, responses)
}

/// Runs a writer and kills it at `kill_point`. Returns its acknowledgements, including those still
/// in the pipe.
fn run_and_kill(path: &Path, kill_point: &KillPoint) -> Vec<(u64, u64, u64)> {
    let (mut child, responses) = start(path);
    let mut acknowledged = Vec::new();
    match kill_point {
        KillPoint::After(delay) => std::thread::sleep(*delay),
        KillPoint::Acknowledged(enough) => {
            for _ in 0..*enough {
                acknowledged.push(responses.recv().expect("the writer exited early"));
            }
        }
    }
    child.kill().unwrap();
    child.wait().unwrap();
    acknowledged.extend(responses);
    acknowledged
}

/// Asserts that the stored Merkle tree matches the stored entries.
fn check_tree(path: &Path) -> rusqlite::Result<()> {
    let db = strongroom_store::open_read_only(path).unwrap();
    let mut tiles = db.prepare("SELECT number, hashes FROM leaf_tiles ORDER BY 1")?;
    let mut subtrees = db.prepare("SELECT level, number, hash FROM subtrees ORDER BY 1, 2")?;
    let tables = TreeTables {
        root: db.query_row("SELECT root FROM head", [], |row| row.get(0))?,
        leaf_tiles: tiles.query_map([], |row| row.try_into())?.collect::<Result<_, _>>()?,
        subtrees: subtrees.query_map([], |row| row.try_into())?.collect::<Result<_, _>>()?,
    };
    let (log, mut entries) = (SqliteAudit::open_read_only(path).unwrap(), Vec::new());
    while let page = log.raw_after(entries.len().try_into().unwrap(), 1_000).unwrap()
        && !page.is_empty()
    {
        entries.extend(page.into_iter().map(|row| row.entry));
    }
    tables.assert_matches(&entries);
    Ok(())
}

/// Asserts that the log is valid and contains every acknowledged append exactly once, and that each
/// entry has its stored idempotent response.
fn check(path: &Path, acknowledged: &Acknowledged) {
    let mut audit = SqliteAudit::open_read_only(path).unwrap();
    let head = audit.verify_all().unwrap();
    check_tree(path).unwrap();
    let mut stored = Acknowledged::new();
    let mut next = Position::FIRST;
    while next <= head.position {
        for record in audit.read_from(next, PAGE_LIMIT).unwrap() {
            let (caller, number) = requested(&record.payload);
            let writer = caller.strip_prefix("writer:").unwrap().parse().unwrap();
            assert!(stored.insert((writer, number, record.entry.position.get())));
            next = record.entry.position.next().unwrap();
        }
    }
    let missing: Vec<_> = acknowledged.difference(&stored).collect();
    assert!(missing.is_empty(), "acknowledged, but not there: {missing:?}");
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let outcomes =
        runtime.block_on(strongroom_store::RawLog::outcomes(&mut audit, Position::START)).unwrap();
    let outcomes: std::collections::BTreeMap<_, _> =
        outcomes.iter().map(|kept| (kept.idempotency.name(), kept)).collect();
    for (writer, sequence, position) in &stored {
        let kept = outcomes.get(&(caller(*writer), sequence.to_string())).unwrap();
        assert_eq!(kept.position.unwrap().get(), *position);
        assert_eq!(kept.idempotency.outcome, sequence.to_string().into_bytes());
    }
}

/// Retries each writer's last acknowledged request and the next one, which may have been in flight.
/// Each must return its stored response or be applied now, but never twice.
fn retry_requests(path: &Path, acknowledged: &mut Acknowledged) {
    let log = SqliteLog::open(path).unwrap();
    assert_eq!(log.verify_all().unwrap(), log.head());
    for writer in 0..WRITERS {
        let last = acknowledged.iter().filter(|entry| entry.0 == writer).map(|entry| entry.1).max();
        let next = last.map_or(0, |last| last + 1);
        for sequence in last.into_iter().chain([next]) {
            let earlier =
                acknowledged.iter().find(|entry| (entry.0, entry.1) == (writer, sequence)).copied();
            let append = request(log.head(), &caller(writer), sequence);
            match (log.append_blocking(append), earlier) {
                (Err(AppendError::KeyUsed(kept)), Some((_, _, position))) => {
                    assert_eq!(kept.position.unwrap().get(), position);
                }
                (Err(AppendError::KeyUsed(kept)), None) => {
                    acknowledged.insert((writer, sequence, kept.position.unwrap().get()));
                }
                (Ok(made), None) => {
                    acknowledged.insert((writer, sequence, made.head.position.get()));
                }
                (response, earlier) => {
                    panic!("{writer} {sequence}: {response:?}, earlier {earlier:?}")
                }
            }
        }
    }
}

#[test]
fn acknowledged_appends_survive_kills() {
    survives_kills(3);
}

#[test]
#[ignore = "exhaustive"]
fn acknowledged_appends_survive_kills_with_another_seed() {
    survives_kills(4);
}

fn survives_kills(seed: u64) {
    let seed = std::env::var("STRONGROOM_SEED").map_or(seed, |text| text.parse().unwrap());
    println!("STRONGROOM_SEED={seed}");
    let mut random = Random::new(seed);
    let mut total = 0;
    let mut early = 0;
    // Two tests call this concurrently, with different seeds.
    let logs = repetitions::part_or_all(1, 4);
    for log in 0..logs {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log.db");
        let mut acknowledged = Acknowledged::new();
        for round in 0..ROUNDS_PER_LOG {
            let kill_point = KillPoint::draw(&mut random);
            println!("log {log}, round {round}: killed at {kill_point:?}");
            let responses = run_and_kill(&path, &kill_point);
            total += responses.len();
            early += u64::from(responses.is_empty());
            for response in responses {
                assert!(acknowledged.insert(response), "{response:?} was acknowledged twice");
            }
            // Skip about a quarter of the checks, so that the next writer performs the crash
            // recovery itself.
            if random.index(4) != 0 && path.exists() {
                retry_requests(&path, &mut acknowledged);
                check(&path, &acknowledged);
            }
        }
        retry_requests(&path, &mut acknowledged);
        check(&path, &acknowledged);
    }
    println!(
        "{} kills, {early} before any response; {total} appends acknowledged",
        logs * ROUNDS_PER_LOG
    );
}
