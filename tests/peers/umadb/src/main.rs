//! A benchmark of UmaDB, a third-party event store, for comparison with our event log. It uses
//! UmaDB's storage and writer thread as UmaDB's server does, but without gRPC, and with the default
//! settings.
//!
//! `strongroom-benches-umadb PATH [pipelined]` reads commands from standard input: `WRITERS
//! MILLISECONDS`, `fill SIZE` and `read COUNT`. For each it prints the number of timed operations,
//! the total seconds, and each latency in microseconds. Our store's example `turns` has the same
//! interface, plus `prove`, which needs a Merkle tree that UmaDB lacks.

use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;
use tokio::sync::{mpsc, oneshot, watch};
use umadb_core::db::UmaDb;
use umadb_core::io_shell::io_shell::start_io_uring_thread;
use umadb_core::mvcc::{Mvcc, StorageOptions};
use umadb_core::writer_thread_blocking::writer_thread_blocking;
use umadb_core::writer_thread_pipelining::writer_thread_pipelining;
use umadb_core::writer_thread_request::WriterThreadRequest;
use umadb_dcb::{DcbAppendCondition, DcbEvent, DcbEventStoreSync, DcbQuery, DcbQueryItem};
use uuid::Uuid;

/// As in umadb-server 0.7.8.
const BATCH: usize = 2048;
const QUEUE: usize = 1024;

#[derive(Clone)]
struct Log {
    mvcc: Arc<Mvcc>,
    requests: mpsc::Sender<WriterThreadRequest>,
}

impl Log {
    fn open(path: &str, pipelined: bool) -> Self {
        let options = StorageOptions::default().db_path(path).pipelined_writer(pipelined);
        let mvcc = Arc::new(Mvcc::new(false, options).unwrap());
        let (requests, queue) = mpsc::channel(QUEUE);
        let head = watch::channel(None).0;
        let writers = Arc::clone(&mvcc);
        if pipelined {
            let (io, jobs) = mpsc::unbounded_channel();
            let path = mvcc.db_path.clone();
            let size = mvcc.page_size;
            std::thread::spawn(move || start_io_uring_thread(path, size, jobs));
            std::thread::spawn(move || writer_thread_pipelining(io, writers, queue, head, BATCH));
        } else {
            std::thread::spawn(move || writer_thread_blocking(writers, queue, head, BATCH));
        }
        Self { mvcc, requests }
    }

    /// Returns the position of the last event when all are durable.
    async fn append(&self, events: Vec<DcbEvent>, condition: Option<DcbAppendCondition>) -> u64 {
        let (response_tx, response) = oneshot::channel();
        let request = WriterThreadRequest::Append {
            events,
            condition,
            tracking_info: None,
            response_tx,
            cancel: None,
        };
        self.requests.send(request).await.ok().unwrap();
        response.await.unwrap().unwrap()
    }
}

/// An event with 300 bytes, and with the metadata that an entry of our log has.
fn event(stream: &str) -> DcbEvent {
    let text = |key: &str, value: String| (key.to_owned(), value);
    DcbEvent {
        event_type: "transfer.requested".to_owned(),
        tags: vec![stream.to_owned()],
        data: [br#"{"note":""#, [b'x'; 289].as_slice(), br#""}"#].concat(),
        uuid: Some(Uuid::now_v7()),
        metadata: vec![
            text("actor", "user:01920000-0000-7000-8000-000000000001".to_owned()),
            text("correlation", Uuid::now_v7().to_string()),
            text("causation", Uuid::now_v7().to_string()),
        ],
    }
}

/// Appends one event after another, ten to each stream. Like an append to our log, each fails if
/// another writer has written to its stream.
async fn writer(log: Log, until: Instant) -> Vec<Duration> {
    let mut taken = Vec::new();
    loop {
        let stream = format!("transfer-{}", Uuid::now_v7());
        let mut after = None;
        for _ in 0..10 {
            let start = Instant::now();
            if start >= until {
                return taken;
            }
            let item = DcbQueryItem { types: vec![], tags: vec![stream.clone()] };
            let fail_if_events_match = DcbQuery { items: vec![item] };
            let condition = DcbAppendCondition { fail_if_events_match, after };
            after = Some(log.append(vec![event(&stream)], Some(condition)).await);
            taken.push(start.elapsed());
        }
    }
}

async fn write(log: &Log, writers: usize, length: Duration) -> Vec<Duration> {
    let until = Instant::now() + length;
    let tasks: Vec<_> = (0..writers).map(|_| tokio::spawn(writer(log.clone(), until))).collect();
    let mut taken = Vec::new();
    for task in tasks {
        taken.extend(task.await.unwrap());
    }
    taken
}

async fn fill(log: &Log, size: u64) {
    for number in 0..size / 1000 {
        let event = |at| event(&format!("transfer-{number}-{}", at / 10));
        log.append((0..1000).map(event).collect(), None).await;
    }
}

fn read(log: &Log, count: u64) -> Vec<Duration> {
    let db = UmaDb::from_arc(Arc::clone(&log.mvcc));
    let size = db.head().unwrap().unwrap();
    let timed_read = |number: u64| {
        // Somewhere in the log, as in `turns`.
        let position = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % size + 1;
        let start = Instant::now();
        let mut events = db.read(None, Some(position), false, Some(1)).unwrap();
        assert_eq!(events.next().unwrap().unwrap().position, position);
        start.elapsed()
    };
    (0..count).map(timed_read).collect()
}

fn main() {
    let path = std::env::args().nth(1).unwrap();
    let log = Log::open(&path, std::env::args().nth(2).is_some());
    let runtime = Runtime::new().unwrap();
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        let (what, number) = line.split_once(' ').unwrap();
        let number = number.parse().unwrap();
        let start = Instant::now();
        let taken = match what {
            "fill" => {
                runtime.block_on(fill(&log, number));
                Vec::new()
            }
            "read" => read(&log, number),
            writers => {
                let writers = writers.parse().unwrap();
                let length = Duration::from_millis(number);
                runtime.block_on(write(&log, writers, length))
            }
        };
        let spent = start.elapsed().as_secs_f64();
        let taken: Vec<_> = taken.iter().map(|duration| duration.as_micros().to_string()).collect();
        println!("{} {spent} {}", taken.len(), taken.join(" "));
        std::io::stdout().flush().unwrap();
    }
}
