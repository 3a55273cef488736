//! Reads, hashes and decodes entries on several threads. They are returned in order, because each
//! entry can be checked only after its predecessors. Only a few batches are in memory at a time.

use crate::{
    finding::LogFinding,
    prepared::{Depth, Prepared, Raw},
    source::{LogSource, PAGE_ENTRIES},
};
use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, Sender, channel, sync_channel};
use std::thread::JoinHandle;
use strongroom_eventlog::export::RawEntry;
use strongroom_terminal::ProgressMeter;

/// A batch ends after this many bytes or [`PAGE_ENTRIES`] entries, which is enough to make the cost
/// of the handoff negligible.
const BATCH_BYTES: usize = 1 << 20;
/// The number of finished batches that each worker may queue. More would only use more memory.
const MAX_QUEUED_BATCHES: usize = 2;

/// The entries that a worker read in one turn.
struct Batch {
    entries: VecDeque<Prepared>,
    /// Set on the last batch: `Ok` if the source ended, or the error that stopped it.
    end: Option<Result<(), LogFinding>>,
}

/// A stream of entries that are ready to be checked.
pub(crate) enum Feed<'a> {
    /// Reads one entry at a time on the caller's thread, without reading ahead.
    Direct(&'a mut LogSource),
    /// Reads ahead on other threads.
    Threads(Box<Threads>),
}

/// Round-robin workers. Each reads a batch, hands the source to the next worker, and prepares the
/// batch while the bytes are still in its CPU cache. The fixed rotation keeps batches in order.
pub(crate) struct Threads {
    /// The workers, rotated so that the first is the one that produced `batch`.
    workers: VecDeque<Worker>,
    batch: Batch,
    /// The entries of `batch` that were checked.
    checked_pairs: Vec<RawEntry>,
    source: Option<LogSource>,
    progress: ProgressMeter,
}

struct Worker {
    batches: Receiver<Batch>,
    /// Returns checked entries to the worker, which frees them.
    checked_pairs: Sender<Vec<RawEntry>>,
    /// The worker that reads last returns the source.
    thread: JoinHandle<Option<LogSource>>,
}

impl Feed<'_> {
    pub(crate) fn threads(source: LogSource, depth: Depth) -> Self {
        let progress = source.progress.clone();
        let count = std::thread::available_parallelism().map_or(2, usize::from);
        let (mut senders, turns): (Vec<_>, Vec<_>) = (0..count).map(|_| channel()).unzip();
        // The first worker starts, and each hands the source to the next.
        drop(senders.first().map(|first| first.send(source)));
        senders.rotate_left(1);
        let start = |(turns, next_worker)| Worker::start(turns, next_worker, depth);
        let mut workers: VecDeque<_> = turns.into_iter().zip(senders).map(start).collect();
        // The initial empty batch is attributed to the last worker.
        workers.rotate_right(1);
        let batch = Batch { entries: VecDeque::new(), end: None };
        Feed::Threads(Box::new(Threads {
            workers,
            batch,
            checked_pairs: Vec::new(),
            source: None,
            progress,
        }))
    }

    /// Returns an entry's memory to the thread that allocated it. Freeing it on another thread
    /// causes contention on the allocator's lock, which halves throughput.
    pub(crate) fn recycle(&mut self, prepared: Prepared) {
        if let Self::Threads(threads) = self {
            threads.checked_pairs.push(prepared.raw.pair);
        }
    }

    /// Returns the next entry, or `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<Prepared>, LogFinding> {
        match self {
            Self::Direct(source) => {
                Ok(source.read()?.map(|raw| Prepared::from_raw(raw, Depth::Rules)))
            }
            Self::Threads(threads) => threads.next(),
        }
    }

    /// Returns the source. Call it only at the end, because it stops the workers.
    pub(crate) fn source(&mut self) -> Result<&mut LogSource, LogFinding> {
        match self {
            Self::Direct(source) => Ok(source),
            Self::Threads(threads) => threads.source(),
        }
    }
}

fn thread_ended() -> LogFinding {
    LogFinding::unreadable("the thread that reads the source ended unexpectedly")
}

/// Clears the progress bar, which would otherwise stay above the result if a worker still owns the
/// source after a fault.
impl Drop for Threads {
    fn drop(&mut self) {
        self.progress.finish();
    }
}

impl Threads {
    fn next(&mut self) -> Result<Option<Prepared>, LogFinding> {
        while self.batch.entries.is_empty() {
            // Entries before an error are checked first, because they can explain it.
            if let Some(end) = &self.batch.end {
                return end.clone().map(|()| None);
            }
            let worker = self.workers.front().ok_or_else(thread_ended)?;
            // If the worker has ended, the memory is freed here.
            drop(worker.checked_pairs.send(std::mem::take(&mut self.checked_pairs)));
            self.workers.rotate_left(1);
            let batch = self.workers.front().and_then(|worker| worker.batches.recv().ok());
            self.batch = batch.ok_or_else(thread_ended)?;
        }
        Ok(self.batch.entries.pop_front())
    }

    /// Stops the workers and recovers the source.
    fn source(&mut self) -> Result<&mut LogSource, LogFinding> {
        // Drops all receivers before joining, because a worker could otherwise block on sending.
        let threads: Vec<_> = self.workers.drain(..).map(|worker| worker.thread).collect();
        if let Some(source) = threads.into_iter().find_map(|thread| thread.join().ok().flatten()) {
            self.source = Some(source);
        }
        self.source.as_mut().ok_or_else(thread_ended)
    }
}

impl Worker {
    /// Spawns a thread that reads a batch whenever it receives the source from `turns`. When a
    /// worker exits, it closes the next worker's channel, so that one exits too.
    fn start(turns: Receiver<LogSource>, next_worker: Sender<LogSource>, depth: Depth) -> Self {
        let (out, batches) = sync_channel(MAX_QUEUED_BATCHES);
        let (checked_pairs, to_free) = channel();
        let thread = std::thread::spawn(move || {
            let send = |raw: Vec<Raw>, end| {
                let entries = raw.into_iter().map(|raw| Prepared::from_raw(raw, depth)).collect();
                out.send(Batch { entries, end }).is_ok()
            };
            loop {
                let mut source = turns.recv().ok()?;
                to_free.try_iter().for_each(drop);
                let (raw, end) = read_batch(&mut source);
                if end.is_some() {
                    send(raw, end);
                    return Some(source);
                }
                next_worker.send(source).ok()?;
                if !send(raw, None) {
                    return turns.recv().ok();
                }
            }
        });
        Self { batches, checked_pairs, thread }
    }
}

/// Reads a batch. For the last batch, also returns whether the source ended or failed.
fn read_batch(source: &mut LogSource) -> (Vec<Raw>, Option<Result<(), LogFinding>>) {
    let mut batch = Vec::with_capacity(PAGE_ENTRIES);
    let mut bytes = 0_usize;
    while bytes < BATCH_BYTES && batch.len() < PAGE_ENTRIES {
        match source.read() {
            Ok(Some(raw)) => {
                let length = raw.pair.entry.len().saturating_add(raw.pair.payload.len());
                bytes = bytes.saturating_add(length);
                batch.push(raw);
            }
            Ok(None) => return (batch, Some(Ok(()))),
            Err(error) => return (batch, Some(Err(error))),
        }
    }
    (batch, None)
}
