//! Reads, hashes and decodes entries on several threads. They are returned in order, because each
//! entry can be checked only after its predecessors. Only a few batches are in memory at a time.

use crate::{
    finding::LogFinding,
    prepared::{Depth, Prepared, Raw},
    replica::StateReplica,
    source::{LogSource, PAGE_ENTRIES},
};
use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, Sender, channel, sync_channel};
use std::thread::JoinHandle;
use strongroom_eventlog::export::RawEntry;
use strongroom_terminal::ProgressMeter;

/// A batch ends after this many bytes or [`PAGE_ENTRIES`] entries, which is enough to make the cost
/// of the handoff negligible.
const BATCH_BYTES: usize = 1 << 18;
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
/// batch while the bytes are still in its CPU cache. The fixed rotation keeps batches in order. The
/// [`StateReplica`], if any, follows the source around.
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
        // On one core, a replica would only add work.
        let replica = (depth == Depth::Rules && count > 1).then(StateReplica::default);
        let rings = Turns::ring(count, source).zip(Turns::ring(count, replica));
        let start = |(sources, replicas)| Worker::start(sources, replicas, depth);
        let mut workers: VecDeque<_> = rings.map(start).collect();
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
                Ok(source.read()?.map(|raw| Prepared::from_raw(raw, Depth::Decoded)))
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

/// One worker's place in a ring that passes a value around. When a worker exits, it closes the next
/// worker's channel, so that one exits too.
struct Turns<T> {
    from_previous: Receiver<T>,
    to_next: Sender<T>,
}

impl<T> Turns<T> {
    /// Connects `count` workers, of which the first starts with `value`.
    fn ring(count: usize, value: T) -> impl Iterator<Item = Self> {
        let (mut senders, receivers): (Vec<_>, Vec<_>) = (0..count).map(|_| channel()).unzip();
        drop(senders.first().map(|first| first.send(value)));
        senders.rotate_left(1);
        let place = |(from_previous, to_next)| Self { from_previous, to_next };
        receivers.into_iter().zip(senders).map(place)
    }
}

impl Worker {
    /// Spawns a thread that reads a batch whenever it receives the source.
    fn start(
        sources: Turns<LogSource>,
        replicas: Turns<Option<StateReplica>>,
        depth: Depth,
    ) -> Self {
        let (out, batches) = sync_channel(MAX_QUEUED_BATCHES);
        let (checked_pairs, to_free) = channel();
        let thread = std::thread::spawn(move || {
            let send = |raw: Vec<Raw>, end| {
                let prepare = |raw| Prepared::from_raw(raw, depth);
                let mut entries: VecDeque<_> = raw.into_iter().map(prepare).collect();
                let replica = replicas.from_previous.recv().ok().flatten();
                // Passed on before the batch is sent, which can block.
                drop(
                    replicas.to_next.send(replica.and_then(|replica| replica.check(&mut entries))),
                );
                out.send(Batch { entries, end }).is_ok()
            };
            loop {
                let mut source = sources.from_previous.recv().ok()?;
                to_free.try_iter().for_each(drop);
                let (raw, end) = read_batch(&mut source);
                if end.is_some() {
                    send(raw, end);
                    return Some(source);
                }
                sources.to_next.send(source).ok()?;
                if !send(raw, None) {
                    return sources.from_previous.recv().ok();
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
