//! Compares a ledger of a million clients with a nearly empty one, in the same run. Measures the
//! time for a new address, a planned transfer, an approval and a block with 1,000 deposits, and the
//! startup time and memory of a server and a signer. No duration is asserted.
//!
//! `cargo bench -p strongroom-tests --bench scale` temporarily needs 14 GB in `BENCH_DIR`.
//!
//! - `BENCH_PARTS=100` scales everything down to a hundredth.
//! - `BENCH_SIGNERS=1` measures only signers: their startup time, and the cost of an offline
//!   signing session.
//! - `BENCH_AGE=1` measures only what age costs: it compares 20,000 finished withdrawals with
//!   200,000, for the same clients and daily volume.

#![allow(clippy::print_stdout, reason = "printing figures is what this program is for")]
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::float_arithmetic,
    reason = "a measurement: it stops at the first thing that is not as it must be"
)]

use std::{
    fs::{self, File},
    io::{BufRead as _, BufReader, BufWriter, Write as _},
    path::{Path, PathBuf},
    process::Command as Process,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant, SystemTime},
};

use futures::{StreamExt as _, stream};
use strongroom_commands::{Bus, LogClock, Request};
use strongroom_domain::{
    Actor, Command, Digest, RecordedEntry, SignerId, Timestamp,
    approval_message::Vote,
    protocol::{LogEntry, SignerRequest, SignerResponse},
};
use strongroom_domain_testkit::{
    builders::vote,
    names::{ANN, BEN},
};
use strongroom_eventlog::{EntryRef, export::ExportReader, leaf_hash};
use strongroom_harness::custodian::quick_key;
use strongroom_long_log::{Size, Workload, write, write_steady};
use strongroom_projections::{ReadOnly, Rebuild};
use strongroom_secrets::{Sealer, Secret};
use strongroom_signer::{
    airgap::medium,
    follower::{Follower, JournalState, TrustAnchor},
    handlers::{Signer, SignerParts},
    identity::Identity,
    journal::Journal,
    log_copy::LogCopy,
    signing_history::{JournalRecord, MaybeSigned},
    snapshot,
};
use strongroom_store::{Append, AppendLog as _, ReadLog as _, SqliteLog};
use strongroom_transport::{
    blocks::{BlockReader, BlockWriter},
    codes::{AnimatedQr, Content},
};
use uuid::Uuid;

/// The seed of all keys and IDs in the generated logs.
const SEED: u64 = 1;
/// How often each command is measured.
const ROUNDS: u32 = 30;
/// How many of a block's commands the server runs concurrently.
const TOGETHER: usize = 32;
/// Deposits in a block.
const BLOCK: u32 = 1_000;
/// Entries per SQLite write.
const GROUP: usize = 512;
/// The number of new entries that custodians bring to an air-gapped signer, in each successive
/// session.
const OFFLINE_SESSIONS: [usize; 3] = [1_000_000, 10_000, 100];
/// The number of entries per line that `strongroom signer airgap export` writes.
const LINE: usize = 512;
/// More entries never fit into QR codes, and take minutes to pack.
const MAX_PACKED: usize = 10_000;
/// The numbers of finished withdrawals that `BENCH_AGE` compares.
const AGES: [u32; 2] = [20_000, 200_000];
const EXPORT: &str = "log.jsonl";
const SIGNER: &str = "signer";
const FULL: &str = "full.db";

fn clock() -> Timestamp {
    SystemTime::now().into()
}

/// The timestamp of the newest entry that [`age_signer`] has sent, in microseconds.
static LOG_TIME: AtomicU64 = AtomicU64::new(0);

/// The clock of a signer that receives each entry as it is written. By the real clock, every request
/// would be late, and the signer would keep it for its velocity limits.
fn log_clock() -> Timestamp {
    Timestamp::from_micros(LOG_TIME.load(Ordering::Relaxed))
}

/// The resident memory of this process, in MiB.
fn memory() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.split_whitespace().next().unwrap().parse::<u64>().unwrap() / 1024
}

/// Writes the log as an export, which is also the format of a signer's copy.
fn export(to: &Path, size: Size) {
    let started = Instant::now();
    let head = write(BufWriter::new(File::create(to).unwrap()), SEED, size);
    fs::write(to.with_extension("head"), head.to_string()).unwrap();
    println!("wrote {} entries in {:.0?}", head.position, started.elapsed());
}

fn genesis_of(export: &Path) -> Digest {
    let mut first = String::new();
    BufReader::new(File::open(export).unwrap()).read_line(&mut first).unwrap();
    leaf_hash(first.trim_end().as_bytes())
}

/// Regenerates the same log and writes it to SQLite, so that it is never on disk twice.
async fn store(to: &Path, size: Size) {
    let started = Instant::now();
    let (made, out) = std::io::pipe().unwrap();
    let writing = std::thread::spawn(move || write(BufWriter::new(out), SEED, size));
    let log = SqliteLog::open(to).unwrap();
    let mut pairs = ExportReader::new(BufReader::new(made)).map(Result::unwrap);
    loop {
        let entries: Vec<_> = pairs.by_ref().take(GROUP).collect();
        if entries.is_empty() {
            break;
        }
        log.append(Append { entries, idempotency: None }).await.unwrap();
    }
    let head = writing.join().unwrap();
    assert_eq!(log.head(), head);
    println!("wrote {} entries to SQLite in {:.0?}", head.position, started.elapsed());
}

/// Starts the server's command bus without a snapshot, and writes one.
async fn load(log: &Path) {
    let started = Instant::now();
    let bus = Bus::open(Arc::new(SqliteLog::open(log).unwrap()), clock).await.unwrap();
    let entries = bus.applied();
    let took = started.elapsed();
    println!("the server read {entries} entries in {took:.1?}, and uses {} MiB", memory());
    let started = Instant::now();
    let mut out = BufWriter::new(File::create(log.with_extension("snapshot")).unwrap());
    bus.write_snapshot(&mut out).unwrap();
    out.flush().unwrap();
    println!("it wrote a snapshot in {:.1?}", started.elapsed());
}

/// A ledger on which the measured commands run.
struct Ledger {
    bus: Bus,
    /// The institution that wrote the log. It builds the commands, because it has the keys.
    workload: Workload,
    size: Size,
    /// The number of the next client, deposit and transfer.
    next: u32,
}

impl Ledger {
    /// Starts with the snapshot that [`load`] wrote.
    async fn open(log: &Path, size: Size) -> Self {
        let before = memory();
        let started = Instant::now();
        let file = File::open(log.with_extension("snapshot")).unwrap();
        let snapshot = serde_json::from_reader(BufReader::new(file)).unwrap();
        let log = Arc::new(SqliteLog::open(log).unwrap());
        let bus =
            Bus::open_with_clock(log, LogClock::new(clock), Some(snapshot), &|_| ()).await.unwrap();
        let took = started.elapsed();
        let used = memory().saturating_sub(before);
        println!("with a snapshot, the server started in {took:.1?}, and uses {used} MiB");
        // `next` starts above every number that the generated log has used.
        Self { bus, workload: Workload::new(SEED), size, next: 1_000_000_000 }
    }

    async fn run(&self, command: Command) {
        self.bus.execute(Request::new(command, Actor::Worker)).await.unwrap();
    }

    async fn timed(&self, command: Command) -> Duration {
        let started = Instant::now();
        self.run(command).await;
        started.elapsed()
    }

    /// Times a new address, an approval, a planned transfer and a block.
    async fn round(&mut self) -> [Duration; 4] {
        let workload = &self.workload;
        let number = self.next;
        self.run(workload.open_account(number)).await;
        let started = Instant::now();
        let derive = self.bus.read(|state| workload.derive(state, number));
        self.run(derive).await;
        let address = started.elapsed();
        let client = number % self.size.clients;
        let [see, credit] = self.bus.read(|state| workload.deposit(state, number, client));
        self.run(see).await;
        self.run(credit).await;
        self.run(workload.request(self.bus.now(), number, client, 0)).await;
        let proposal = workload.proposal(number);
        self.run(self.bus.read(|state| vote(state, proposal, ANN, Vote::Approve))).await;
        let approve = self.bus.read(|state| vote(state, proposal, BEN, Vote::Approve));
        let approval = self.timed(approve).await;
        let started = Instant::now();
        let plan = self.bus.read(|state| workload.plan(state, workload.transfer(number)));
        self.run(plan).await;
        let planned = started.elapsed();
        let numbers = number.saturating_add(1)..=number.saturating_add(BLOCK);
        let deposits: Vec<[Command; 2]> = self.bus.read(|state| {
            let client = |number: u32| number % self.size.clients;
            numbers.map(|number| workload.deposit(state, number, client(number))).collect()
        });
        let started = Instant::now();
        let (seen, credited): (Vec<_>, Vec<_>) =
            deposits.into_iter().map(|[see, credit]| (see, credit)).unzip();
        for commands in [seen, credited] {
            let running: Vec<_> = commands.into_iter().map(|command| self.run(command)).collect();
            stream::iter(running).buffered(TOGETHER).for_each(|()| std::future::ready(())).await;
        }
        let block = started.elapsed();
        self.next = number.saturating_add(BLOCK).saturating_add(1);
        [address, approval, planned, block]
    }
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}

async fn compare(mut ledgers: [Ledger; 2]) {
    let mut times: [[Vec<Duration>; 4]; 2] = Default::default();
    for _ in 0..ROUNDS {
        for (ledger, times) in ledgers.iter_mut().zip(&mut times) {
            for (time, durations) in ledger.round().await.into_iter().zip(times) {
                durations.push(time);
            }
        }
    }
    let names =
        ["a new address", "an approval", "a planned transfer", "a block with 1 000 deposits"];
    let [empty, full] = times.map(|ledger| ledger.map(median));
    for ((name, empty), full) in names.iter().zip(empty).zip(full) {
        let ratio = full.as_secs_f64() / empty.as_secs_f64();
        println!(
            "{name}: {ratio:.2} times as long as on an empty ledger ({full:.1?} and {empty:.1?})"
        );
    }
}

/// Restarts a signer that has this copy of the log and has acknowledged all of it. If it has no
/// snapshot, it writes one for the next start.
fn follow(export: &Path, home: &Path) {
    let head = fs::read_to_string(export.with_extension("head")).unwrap();
    let journal = JournalState { acknowledged: head.parse().unwrap(), ..JournalState::default() };
    let pinned = TrustAnchor {
        genesis: genesis_of(export),
        // It isn't one of this log's signers, so its keys aren't compared.
        signer: SignerId(Uuid::nil()),
        identity_key: [0; 32],
        witness_key: [0; 32],
    };
    let passphrase = Secret::new(b"bench".to_vec());
    let sealer = Sealer::open_or_create(home, &passphrase).unwrap();
    let started = Instant::now();
    let snapshot = snapshot::read(home, &sealer, &pinned);
    let follower = Follower::open(export, journal, pinned, clock(), snapshot).unwrap();
    let entries = follower.head().position;
    let applied = follower.entries_since_snapshot();
    let took = started.elapsed();
    println!(
        "a signer verified {entries} entries and applied {applied} in {took:.1?}, and uses {} MiB",
        memory()
    );
    if applied > 0 {
        let started = Instant::now();
        snapshot::write(home, &sealer, &follower).unwrap();
        println!("it wrote a snapshot in {:.1?}", started.elapsed());
    }
}

/// Opens the signer in `directory`, which is created if it is missing. It isn't one of the log's signers.
fn open_signer(directory: &Path, export: &Path, clock: fn() -> Timestamp) -> Signer {
    let source = quick_key();
    if !directory.join("journal").exists() {
        fs::create_dir_all(directory).unwrap();
        Identity::create_under(directory, "zurich", &source).unwrap();
        Journal::create(&directory.join("journal")).unwrap();
        LogCopy::create(&directory.join("log.jsonl")).unwrap();
    }
    let (identity, sealer) = Identity::open_under(directory, &source).unwrap();
    let (directory, genesis) = (directory.to_owned(), genesis_of(export));
    let (hsm, vault, kms) = (None, None, None);
    Signer::open(SignerParts { identity, sealer, directory, hsm, vault, kms, genesis, clock })
        .unwrap()
}

/// Brings media with new entries to an air-gapped signer that has read nothing yet. The media carry
/// no checkpoints.
fn offline_session(export: &Path) {
    let home = tempfile::tempdir_in(export.parent().unwrap()).unwrap();
    let signer = open_signer(home.path(), export, clock);
    let mut lines = BufReader::new(File::open(export).unwrap()).lines().map(Result::unwrap);
    for new in OFFLINE_SESSIONS {
        let path = home.path().join("medium");
        let mut out = BlockWriter::new(File::create(&path).unwrap());
        for first in (0..new).step_by(LINE) {
            let next_entry = |_| Some(LogEntry { entry: lines.next()?, payload: lines.next()? });
            let entries = (first..new).take(LINE).map_while(next_entry).collect();
            serde_json::to_writer(&mut out, &SignerRequest::Extend { entries, signed_head: None })
                .unwrap();
            out.write_all(b"\n").unwrap();
        }
        out.flush().unwrap();
        let started = Instant::now();
        let read =
            medium::read(&signer, BlockReader::new(BufReader::new(File::open(&path).unwrap())))
                .unwrap();
        let entries = read.entries;
        let took = started.elapsed();
        let bytes = fs::metadata(&path).unwrap().len();
        println!(
            "an offline session with {entries} new entries: {bytes} bytes, read in {took:.1?}"
        );
        if new <= MAX_PACKED {
            println!("{}", codes(&fs::read(&path).unwrap()));
        }
    }
}

/// Reports how many QR codes `data` needs.
fn codes(data: &[u8]) -> String {
    match AnimatedQr::new(Content::Ours, data) {
        Ok(mut codes) => {
            // Such as `UR:X-STRONGROOM/1-9/…`.
            let text = codes.next_text().unwrap();
            let count = text.split('/').nth(1).unwrap().trim_start_matches("1-");
            format!("it fits into {count} QR codes")
        }
        Err(error) => error.to_string(),
    }
}

/// Measures a signer and a read model after this many withdrawals, of 10,000 clients who make 1,000 a day.
fn age(place: &Path, withdrawals: u32) {
    fs::create_dir(place).unwrap();
    let export = place.join(EXPORT);
    write_steady(BufWriter::new(File::create(&export).unwrap()), 10_000, 1_000, withdrawals);
    println!("after {withdrawals} withdrawals:");
    let exported = export.metadata().unwrap().len();
    let medium = age_signer(&export, &place.join(SIGNER));
    let files =
        place.join(SIGNER).read_dir().unwrap().map(|file| file.unwrap().metadata().unwrap().len());
    for (name, bytes) in
        [("a signer's files", files.sum()), ("an offline session's medium", medium)]
    {
        println!("  {name}: {} MB, {}% of an export", bytes / 1_000_000, bytes * 100 / exported);
    }
    for _ in 0..3 {
        run("restart", place);
    }
    age_read_model(&export, &place.join("read.db"));
    fs::remove_dir_all(place).unwrap();
}

/// Has a new signer follow the log, and records each attempt in its journal, as if it had signed them
/// all. Returns the size of a medium with the same entries.
fn age_signer(export: &Path, home: &Path) -> u64 {
    const LINES_BETWEEN_RESTARTS: usize = 80;
    let path = export.with_extension("medium");
    let mut medium = BlockWriter::new(File::create(&path).unwrap());
    let mut log = entries(export).peekable();
    while log.peek().is_some() {
        let signer = open_signer(home, export, log_clock);
        let mut attempts = Vec::new();
        for _ in 0..LINES_BETWEEN_RESTARTS {
            let (entries, recorded): (Vec<_>, Vec<_>) = log.by_ref().take(LINE).unzip();
            let request = |entries| {
                serde_json::to_vec(&SignerRequest::Extend { entries, signed_head: None }).unwrap()
            };
            let mut unsent = entries.iter().cloned();
            let half_minute = |entry: &RecordedEntry| entry.time.micros() / 30_000_000;
            for timely in recorded.chunk_by(|one, next| half_minute(one) == half_minute(next)) {
                LOG_TIME.store(timely.last().unwrap().time.micros(), Ordering::Relaxed);
                let response =
                    signer.respond(&request(unsent.by_ref().take(timely.len()).collect()));
                let response = serde_json::from_slice(&response).unwrap();
                assert!(!matches!(response, SignerResponse::Refused(_)), "{response:?}");
                // Journals when the entries arrived, as each checkpoint round does.
                signer.close().unwrap();
            }
            attempts.extend(recorded.into_iter().filter_map(journal_record));
            medium.write_all(&request(entries)).and_then(|()| medium.write_all(b"\n")).unwrap();
        }
        drop(signer);
        let opened = Journal::open::<JournalRecord>(&home.join("journal")).unwrap();
        opened.journal.append_durable(&attempts).unwrap();
    }
    // As the daily timer does.
    let (identity, sealer) = Identity::open_under(home, &quick_key()).unwrap();
    let pinned = identity.pinned(genesis_of(export));
    let earlier = snapshot::read(home, &sealer, &pinned);
    snapshot::prepare(home, &sealer, pinned, earlier, log_clock).unwrap();
    medium.flush().unwrap();
    path.metadata().unwrap().len()
}

/// Reads an export. Each entry comes in the form that signers receive, and decoded.
fn entries(export: &Path) -> impl Iterator<Item = (LogEntry, RecordedEntry)> + use<> {
    let mut lines = BufReader::new(File::open(export).unwrap()).lines().map(Result::unwrap);
    std::iter::from_fn(move || {
        let (entry, payload) = (lines.next()?, lines.next()?);
        let parsed = EntryRef::parse(entry.as_bytes()).unwrap();
        let recorded =
            RecordedEntry::read(&parsed, leaf_hash(entry.as_bytes()), payload.as_bytes()).unwrap();
        Some((LogEntry { entry, payload }, recorded))
    })
}

/// Returns what a signer records before it signs the attempt that this entry authorizes, if any.
fn journal_record(recorded: RecordedEntry) -> Option<JournalRecord> {
    let Command::AuthorizeAttempt { transfer, attempt, .. } = recorded.command else { return None };
    Some(JournalRecord::MaybeSigned(MaybeSigned {
        transfer,
        members: Vec::new(),
        attempt: attempt.attempt,
        unsigned: attempt.unsigned,
        uses: [].into(),
        nonce_owner: None,
        expires: None,
        spending: Vec::new(),
    }))
}

fn restart(place: &Path) {
    LOG_TIME.store(std::env::var("BENCH_LOG_TIME").unwrap().parse().unwrap(), Ordering::Relaxed);
    let started = Instant::now();
    let signer = open_signer(&place.join(SIGNER), &place.join(EXPORT), log_clock);
    println!("  a signer starts in {:.2?}, and uses {} MiB", started.elapsed(), memory());
    drop(signer);
}

/// Builds the projections, and times the queries that each reconciliation makes.
fn age_read_model(export: &Path, path: &Path) {
    let started = Instant::now();
    let mut rebuild = Rebuild::create(path).unwrap();
    for (_, recorded) in entries(export) {
        rebuild.push(recorded, "long-log".to_owned()).unwrap();
    }
    let count = u32::try_from(rebuild.finish().unwrap().position.get()).unwrap();
    println!(
        "  building the projections takes {:.0?} for each of {count} entries",
        started.elapsed() / count
    );
    let model = ReadOnly::open(path).unwrap();
    let count_rows = |_| {
        let started = Instant::now();
        model.view(|view| view.counters().map(drop)).unwrap();
        started.elapsed()
    };
    println!(
        "  a reconciliation reads them in {:.1?}",
        median((0..ROUNDS).map(count_rows).collect())
    );
}

/// Runs a step of this benchmark in its own process, so that its memory can be measured.
fn run(step: &str, place: &Path) {
    let mut process = Process::new(std::env::current_exe().unwrap());
    process.env("BENCH_LOG_TIME", log_clock().micros().to_string());
    let done = process.env("BENCH_STEP", step).env("BENCH_DIR", place).status();
    assert!(done.unwrap().success(), "{step}");
}

#[tokio::main]
async fn main() {
    let directory = std::env::var_os("BENCH_DIR").map_or_else(std::env::temp_dir, PathBuf::from);
    let parts = std::env::var("BENCH_PARTS").map_or(1, |parts| parts.parse().unwrap());
    let size = Size::FULL.divided_by(parts);
    match std::env::var("BENCH_STEP").as_deref() {
        Ok("export") => return export(&directory.join(EXPORT), size),
        Ok("follow") => return follow(&directory.join(EXPORT), &directory.join(SIGNER)),
        Ok("offline_session") => {
            // With enough entries for all offline sessions.
            export(&directory.join(EXPORT), Size::FULL.divided_by(5));
            return offline_session(&directory.join(EXPORT));
        }
        Ok("restart") => return restart(&directory),
        Ok("store") => return store(&directory.join(FULL), size).await,
        Ok("load") => return load(&directory.join(FULL)).await,
        Ok(step) => panic!("there is no step {step}"),
        Err(_) => {}
    }
    let place = tempfile::tempdir_in(directory).unwrap();
    let place = place.path();
    if std::env::var_os("BENCH_AGE").is_some() {
        for withdrawals in AGES.map(|withdrawals| withdrawals / parts) {
            age(&place.join(withdrawals.to_string()), withdrawals);
        }
        return;
    }
    run("export", place);
    run("follow", place);
    // Now the signer has a snapshot.
    run("follow", place);
    if std::env::var_os("BENCH_SIGNERS").is_some() {
        return run("offline_session", place);
    }
    fs::remove_file(place.join(EXPORT)).unwrap();
    fs::remove_dir_all(place.join(SIGNER)).unwrap();
    run("store", place);
    run("load", place);
    let small = place.join("empty.db");
    let large = place.join(FULL);
    store(&small, Size::MIN).await;
    load(&small).await;
    let empty = Ledger::open(&small, Size::MIN).await;
    compare([empty, Ledger::open(&large, size).await]).await;
}
