//! Reads, hashes and decodes entries on several threads. Returns them in order, because the caller can check
//! an entry only after those before it. Only a few batches are in memory at a time.

use crate::{
    finding::LogFinding,
    prepared::{Depth, Prepared, Raw},
    source::{LogSource, PAGE_ENTRIES},
};
use indicatif::ProgressBar;
use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, Sender, channel, sync_channel};
use std::thread::JoinHandle;
use strongroom_eventlog::export::RawEntry;

/// A batch ends after this many bytes, or after [`PAGE_ENTRIES`]. This is enough to make the cost of passing it on
/// negligible.
const BATCH_BYTES: usize = 1 << 20;
/// How many batches can wait after each worker. More would only need more memory.
const MAX_QUEUED_BATCHES: usize = 2;

/// The entries that a worker has read in one turn.
struct Batch {
    entries: VecDeque<Prepared>,
    /// Why nothing follows: the source has ended, or there was an error.
    end: Option<Result<(), LogFinding>>,
}

/// Entries that are ready to be checked.
pub(crate) enum Feed<'a> {
    /// Reads one entry at a time on the caller's thread, and none ahead.
    Direct(&'a mut LogSource),
    /// Reads ahead on other threads.
    Threads(Box<Threads>),
}

/// Workers that take turns: each reads a batch, passes the source on, and prepares the batch while its processor still
/// has the bytes in its cache. So the batches needn't be sorted.
pub(crate) struct Threads {
    /// The first one has made `batch`.
    workers: VecDeque<Worker>,
    batch: Batch,
    /// The entries of `batch` that were checked.
    checked_pairs: Vec<RawEntry>,
    source: Option<LogSource>,
    progress: ProgressBar,
}

struct Worker {
    batches: Receiver<Batch>,
    /// Takes back the memory of checked entries.
    checked_pairs: Sender<Vec<RawEntry>>,
    /// The worker that reads last returns the source.
    thread: JoinHandle<Option<LogSource>>,
}

impl Feed<'_> {
    pub(crate) fn threads(source: LogSource, depth: Depth) -> Self {
        let progress = source.progress.clone();
        let count = std::thread::available_parallelism().map_or(2, usize::from);
        let (mut senders, turns): (Vec<_>, Vec<_>) = (0..count).map(|_| channel()).unzip();
        // The first worker begins, and each one passes the source to the next.
        drop(senders.first().map(|first| first.send(source)));
        senders.rotate_left(1);
        let start = |(turns, next_worker)| Worker::start(turns, next_worker, depth);
        let mut workers: VecDeque<_> = turns.into_iter().zip(senders).map(start).collect();
        // The empty batch at the beginning counts as the last worker's.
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

    /// Returns the memory of an entry to the thread that read it. If one thread allocates and another
    /// one frees, both wait for the allocator's lock, which halved the speed.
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

    /// Returns the source. Call it only at the end, because it ends the other threads.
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

/// After a fault a worker may still have the source, but its bar must not stay above the result.
impl Drop for Threads {
    fn drop(&mut self) {
        self.progress.finish_and_clear();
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

    /// Ends the workers, and gets the source back.
    fn source(&mut self) -> Result<&mut LogSource, LogFinding> {
        // All receivers are dropped first, because a worker that still has one would wait for it.
        let threads: Vec<_> = self.workers.drain(..).map(|worker| worker.thread).collect();
        if let Some(source) = threads.into_iter().find_map(|thread| thread.join().ok().flatten()) {
            self.source = Some(source);
        }
        self.source.as_mut().ok_or_else(thread_ended)
    }
}

impl Worker {
    /// Starts a thread that reads a batch whenever it gets the source from `turns`. If one worker ends, so does the next
    /// one, because its channel is closed.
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

/// Reads a batch. If nothing follows, also returns why: the source has ended, or there was an error.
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
