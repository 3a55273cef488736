//! Reads entries on one thread, and hashes and decodes them on others. Returns them in order, because
//! the caller can check an entry only after those before it. Only a few batches are in memory at a time.

use crate::{
    finding::Finding,
    prepared::{Depth, Prepared, Raw},
    source::Source,
};
use indicatif::ProgressBar;
use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::thread::JoinHandle;
use strongroom_ledger::export::Pair;

/// A batch ends after this many bytes or entries. This is enough to make the cost of passing it on
/// negligible.
const BATCH_BYTES: usize = 1 << 20;
const BATCH_ENTRIES: usize = 512;
/// How many batches can wait before and after each worker. More would only need more memory.
const MAX_QUEUED_BATCHES: usize = 2;

/// A batch, or `None` at the end. Without `None`, the thread ended unexpectedly.
type BatchResult<T> = Result<Option<VecDeque<T>>, Finding>;

/// Entries that are ready to be checked.
pub(crate) enum Feed<'a> {
    /// Reads one entry at a time on the caller's thread, and none ahead.
    Direct(&'a mut Source),
    /// Reads ahead on other threads.
    Threads(Box<Threads>),
}

/// A reader and its workers. Worker *n* modulo their number gets batch *n*, so the batches needn't
/// be sorted.
pub(crate) struct Threads {
    workers: Vec<Receiver<BatchResult<Prepared>>>,
    next_worker: usize,
    batch: VecDeque<Prepared>,
    /// Entries that were checked, and whose memory goes back to the reader.
    checked_pairs: Vec<Pair>,
    to_reader: Sender<Vec<Pair>>,
    ended: bool,
    reader: Option<JoinHandle<Source>>,
    source: Option<Source>,
    progress: ProgressBar,
}

impl Feed<'_> {
    pub(crate) fn threads(source: Source, depth: Depth) -> Self {
        let count = std::thread::available_parallelism().map_or(2, usize::from);
        let mut worker_inputs = Vec::new();
        let mut workers = Vec::new();
        for _ in 0..count {
            let (input, batches) = sync_channel(MAX_QUEUED_BATCHES);
            let (out, prepared) = sync_channel(MAX_QUEUED_BATCHES);
            std::thread::spawn(move || work(&batches, &out, depth));
            worker_inputs.push(input);
            workers.push(prepared);
        }
        let progress = source.progress.clone();
        let (to_reader, checked_pairs) = channel();
        let reader = Some(std::thread::spawn(move || read(source, &worker_inputs, &checked_pairs)));
        Feed::Threads(Box::new(Threads {
            workers,
            next_worker: 0,
            batch: VecDeque::new(),
            checked_pairs: Vec::new(),
            to_reader,
            ended: false,
            reader,
            source: None,
            progress,
        }))
    }

    /// Returns the memory of an entry to the reader's thread. If one thread allocates and another
    /// one frees, both wait for the allocator's lock, which halved the speed.
    pub(crate) fn recycle(&mut self, prepared: Prepared) {
        if let Self::Threads(threads) = self {
            threads.checked_pairs.push(prepared.raw.pair);
            if threads.checked_pairs.len() >= BATCH_ENTRIES {
                // If the reader has ended, the memory is freed here.
                drop(threads.to_reader.send(std::mem::take(&mut threads.checked_pairs)));
            }
        }
    }

    /// Returns the next entry, or `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<Prepared>, Finding> {
        match self {
            Self::Direct(source) => Ok(source.read()?.map(|raw| Prepared::of(raw, Depth::Rules))),
            Self::Threads(threads) => threads.next(),
        }
    }

    /// Returns the source. Call it only at the end, because it ends the other threads.
    pub(crate) fn source(&mut self) -> Result<&mut Source, Finding> {
        match self {
            Self::Direct(source) => Ok(source),
            Self::Threads(threads) => threads.source(),
        }
    }
}

fn thread_ended() -> Finding {
    Finding::unreadable("the thread that reads the source ended unexpectedly")
}

/// After a fault the reader's thread may still have the source, but its bar must not stay above the result.
impl Drop for Threads {
    fn drop(&mut self) {
        self.progress.finish_and_clear();
    }
}

impl Threads {
    fn next(&mut self) -> Result<Option<Prepared>, Finding> {
        while self.batch.is_empty() && !self.ended {
            let worker = self.workers.get(self.next_worker).ok_or_else(thread_ended)?;
            let batch = worker.recv().map_err(|_| thread_ended())?;
            self.next_worker =
                self.next_worker.saturating_add(1).checked_rem(self.workers.len()).unwrap_or(0);
            match batch? {
                Some(batch) => self.batch = batch,
                None => self.ended = true,
            }
        }
        Ok(self.batch.pop_front())
    }

    /// Ends the reader's thread, and gets the source back.
    fn source(&mut self) -> Result<&mut Source, Finding> {
        if let Some(reader) = self.reader.take() {
            // Without receivers, the workers end, and then the reader.
            self.workers.clear();
            self.source = reader.join().ok();
        }
        self.source.as_mut().ok_or_else(thread_ended)
    }
}

/// Reads batches until the end, the first error, or until the receivers are dropped.
fn read(
    mut source: Source,
    worker_inputs: &[SyncSender<BatchResult<Raw>>],
    checked_pairs: &Receiver<Vec<Pair>>,
) -> Source {
    let mut worker_inputs = worker_inputs.iter().cycle();
    let mut send = |batch| worker_inputs.next().is_some_and(|input| input.send(batch).is_ok());
    loop {
        // Frees the memory of checked entries on this thread, which has allocated it.
        checked_pairs.try_iter().for_each(drop);
        let (batch, end) = read_batch(&mut source);
        // Entries before an error are checked first, because they can explain it.
        let is_received = send(Ok(Some(batch)));
        if let Some(end) = end {
            send(end.map(|()| None));
            return source;
        }
        if !is_received {
            return source;
        }
    }
}

/// Reads a batch. If nothing follows, also returns why: the source has ended, or there was an error.
fn read_batch(source: &mut Source) -> (VecDeque<Raw>, Option<Result<(), Finding>>) {
    let mut batch = VecDeque::with_capacity(BATCH_ENTRIES);
    let mut bytes = 0_usize;
    while bytes < BATCH_BYTES && batch.len() < BATCH_ENTRIES {
        match source.read() {
            Ok(Some(raw)) => {
                let length = raw.pair.entry.len().saturating_add(raw.pair.payload.len());
                bytes = bytes.saturating_add(length);
                batch.push_back(raw);
            }
            Ok(None) => return (batch, Some(Ok(()))),
            Err(error) => return (batch, Some(Err(error))),
        }
    }
    (batch, None)
}

fn work(
    batches: &Receiver<BatchResult<Raw>>,
    out: &SyncSender<BatchResult<Prepared>>,
    depth: Depth,
) {
    while let Ok(batch) = batches.recv() {
        let prepare =
            |batch: VecDeque<Raw>| batch.into_iter().map(|raw| Prepared::of(raw, depth)).collect();
        if out.send(batch.map(|batch| batch.map(prepare))).is_err() {
            return;
        }
    }
}
