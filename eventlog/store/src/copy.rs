//! Copies an event log to another backend byte for byte, and verifies the copy. Used for
//! migrations, backups and restores.
//!
//! Along with the entries, it copies the stored responses (*outcomes*) of requests with an
//! idempotency key. Each batch is one atomic append to the target, so an interrupted copy resumes
//! after the target's last entry.

use std::collections::{BTreeMap, VecDeque};
use std::io::BufRead;

use strongroom_eventlog::export::{ExportError, ExportReader, RawEntry};
use strongroom_eventlog::{Digest, Frontier, HashChain, Head, Position, TreeHead, leaf_hash};

use crate::append::{Append, AppendError, Appended, Idempotency};
use crate::log::{AppendLog, BoxFuture};
use crate::log::{RawLog, RawOutcome};
use crate::proof;
use crate::read::{PAGE_LIMIT, ReadError};

/// The maximum number of entries in a batch.
const BATCH_ENTRIES: usize = 512;
/// A batch ends with the entry that takes it past this many bytes.
const BATCH_BYTES: usize = 512 * 1024;
/// The maximum number of batches in flight to the target.
const MAX_PENDING: usize = 8;

/// The result of a successful [`copy`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Copied {
    /// The number of entries that this run copied.
    pub entries: u64,
    /// The number of stored responses that this run copied.
    pub outcomes: u64,
    /// The last entry of both logs.
    pub head: Head,
    /// The target's Merkle tree head, verified against its entries.
    pub tree: TreeHead,
}

/// Why a copy failed or is incomplete.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// The source is unreadable or corrupt.
    #[error("the source: {0}")]
    Source(ReadError),
    /// The target is unreadable or corrupt.
    #[error("the target: {0}")]
    Target(ReadError),
    /// An append to the target failed.
    #[error("cannot write to the target: {0}")]
    Append(#[from] AppendError),
    /// The logs differ at `position`: the target holds a different log, or one of them was
    /// modified.
    #[error(
        "entry {position} differs between the source and the target: the target holds another \
        log, or one of them was changed; nothing was overwritten"
    )]
    Diverged { position: Position },
    /// The source is a strict prefix of the target.
    #[error(
        "the target already has all {source_end} entries of the source, and ends at {target_end}: \
         there is nothing to copy"
    )]
    Behind { source_end: Position, target_end: Position },
    /// The target has the entries, but a stored response is missing or different.
    #[error(
        "the target has the source's entries, but not its response to key {key} of {caller}, so it \
        was not created by this command: copy to an empty target"
    )]
    Response { caller: String, key: String },
    /// The source grew during the copy. The target has everything that the source had at the start.
    #[error(
        "the source grew to {source_end} during the copy, and the target ends at {target_end}: \
         stop the server that writes to the source, then run this again"
    )]
    Grows { source_end: Position, target_end: Position },
}

/// Copies whatever the target lacks, then reads the whole target back and verifies it. Calls
/// `progress` with the last position that is durable in the target.
///
/// The order of the steps matters:
/// - The two logs are compared before the first append, so that nothing is added to a different
///   log.
/// - An entry and its request's response are one append, so an interruption can't separate them.
/// - Responses to refused requests have no entry, so the resume position doesn't show which are
///   missing. All responses are therefore compared at the end.
/// - The source's head is read again last, because a server that is still writing to the source
///   would leave the copy incomplete.
pub async fn copy(
    from: &mut dyn RawLog,
    to: &dyn AppendLog,
    mut progress: impl FnMut(Position),
) -> Result<Copied, CopyError> {
    let start = to.head();
    let (end, mut outcomes) = append_missing(from, to, &mut progress).await?;
    let (head, tree) = verify(to).await?;
    outcomes += verify_responses(from, to, Position::START, head.position).await?;
    // The source may have grown in the meantime, or may have rows beyond its recorded head.
    let later = from.raw_after(row_position(end.position), 1).await.map_err(CopyError::Source)?;
    let source = from.head().await.map_err(CopyError::Source)?;
    if source == end && !later.is_empty() {
        let reason = "there are entries after the log's head";
        return Err(CopyError::Source(ReadError::corrupt(end.position, reason)));
    }
    if source != head {
        let source_end = source.position;
        let target_end = head.position;
        return Err(if source_end == target_end {
            CopyError::Diverged { position: target_end }
        } else {
            CopyError::Grows { source_end, target_end }
        });
    }
    let entries = head.position.get().saturating_sub(start.position.get());
    Ok(Copied { entries, outcomes, head, tree })
}

/// Copies incrementally from a live source, and returns the target's new head.
///
/// Unlike [`copy`], this allows a server to write to the source concurrently, and reads back only
/// the added entries. Responses to refused requests are copied only to an empty target, because
/// finding new ones would mean reading them all. That is safe: a refused request had no effect, so
/// it can be decided again.
pub async fn catch_up(
    from: &mut dyn RawLog,
    to: &dyn AppendLog,
    mut progress: impl FnMut(Position),
) -> Result<Head, CopyError> {
    let start = to.head();
    let (end, _) = append_missing(from, to, &mut progress).await?;
    let head = read_back(to, start, |_leaf| ()).await?;
    if head != end {
        let reason = format!("its entries don't lead to its head at {}", end.position);
        return Err(CopyError::Source(ReadError::corrupt(head.position, reason)));
    }
    verify_responses(from, to, start.position, end.position).await?;
    Ok(end)
}

/// Appends the entries of an export, which must continue from the target's head. An export has no
/// stored responses.
pub async fn append_export(
    export: ExportReader<impl BufRead>,
    to: &dyn AppendLog,
    mut progress: impl FnMut(Position),
) -> Result<(), CopyError> {
    let mut writer = TargetWriter::new(to, &mut progress);
    for pair in export {
        let unreadable = |error: ExportError| ReadError::Unavailable { reason: error.to_string() };
        writer.add(pair.map_err(unreadable).map_err(CopyError::Source)?, None).await?;
    }
    writer.finish().await
}

/// Appends the entries that the target lacks, each with its response. Returns the source's head at
/// the start, and the number of responses copied. A crash leaves the target as a valid prefix of
/// the source.
async fn append_missing(
    from: &mut dyn RawLog,
    to: &dyn AppendLog,
    progress: &mut impl FnMut(Position),
) -> Result<(Head, u64), CopyError> {
    let start = to.head();
    // Read the head before the responses, so that they cover every entry up to it. A later entry
    // would be silently copied without its response.
    let end = from.head().await.map_err(CopyError::Source)?;
    check_target_is_prefix(from, end, to, start).await?;
    let mut responses = responses_after(from, start.position).await?;
    let mut outcomes = 0;
    let mut writer = TargetWriter::new(to, progress);
    let mut after = row_position(start.position);
    while after < row_position(end.position) {
        let mut page = from.raw_after(after, PAGE_LIMIT).await.map_err(CopyError::Source)?;
        page.retain(|row| row.stored_position <= row_position(end.position));
        if page.is_empty() {
            break;
        }
        for row in page {
            after = row.stored_position;
            let response = responses.remove(&after);
            outcomes += u64::from(response.is_some());
            writer.add(RawEntry { entry: row.entry, payload: row.payload }, response).await?;
        }
    }
    writer.finish().await?;
    Ok((end, outcomes))
}

/// Verifies the source's whole hash chain and returns its head. Call it before writing anything.
/// Entries appended in the meantime are ignored.
pub async fn check(from: &mut dyn RawLog) -> Result<Head, CopyError> {
    let end = from.head().await.map_err(CopyError::Source)?;
    let mut chain = HashChain::start();
    let mut after = 0;
    while chain.head().position < end.position {
        let page = from.raw_after(after, PAGE_LIMIT).await.map_err(CopyError::Source)?;
        let Some(last) = page.last() else { break };
        after = last.stored_position;
        for row in page {
            let extended = chain.extend(&row.entry, &row.payload);
            extended.map_err(|error| CopyError::Source(error.into()))?;
            let head = chain.head();
            if row.stored_position != row_position(head.position) {
                let reason = format!("it is stored under position {}", row.stored_position);
                return Err(CopyError::Source(ReadError::corrupt(head.position, reason)));
            }
            if head.position == end.position && head.leaf != end.leaf {
                let reason = "its hash differs from the log's recorded head";
                return Err(CopyError::Source(ReadError::corrupt(head.position, reason)));
            }
        }
    }
    if chain.head().position < end.position {
        let reason = format!("the log ends here, but its head is at {}", end.position);
        return Err(CopyError::Source(ReadError::corrupt(chain.head().position, reason)));
    }
    Ok(end)
}

/// Checks that the target is a prefix of the source.
async fn check_target_is_prefix(
    from: &mut dyn RawLog,
    source: Head,
    to: &dyn AppendLog,
    target: Head,
) -> Result<(), CopyError> {
    let Some(before) = target.position.previous() else { return Ok(()) };
    if source.position < target.position {
        let records = to.read_from(source.position, 1).await.map_err(CopyError::Target)?;
        let same = records.first().is_some_and(|record| leaf_hash(&record.bytes) == source.leaf);
        let source_end = source.position;
        let target_end = target.position;
        return Err(if same || source == Head::EMPTY {
            CopyError::Behind { source_end, target_end }
        } else {
            CopyError::Diverged { position: source_end }
        });
    }
    let rows = from.raw_after(row_position(before), 1).await.map_err(CopyError::Source)?;
    let same = rows.first().is_some_and(|row| {
        row.stored_position == row_position(target.position) && leaf_hash(&row.entry) == target.leaf
    });
    if same { Ok(()) } else { Err(CopyError::Diverged { position: target.position }) }
}

/// Returns the source's responses for the entries after `copied`, keyed by position. The target
/// already has the earlier ones, because a response is stored atomically with its entry.
async fn responses_after(
    from: &mut dyn RawLog,
    copied: Position,
) -> Result<BTreeMap<i64, Idempotency>, CopyError> {
    let responses = from.outcomes(copied).await.map_err(CopyError::Source)?.into_iter();
    let missing = responses.filter_map(|RawOutcome { idempotency, position }| {
        Some((row_position(position?), idempotency))
    });
    Ok(missing.collect())
}

/// Appends entries to the target in pipelined batches.
struct TargetWriter<'a, P> {
    to: &'a dyn AppendLog,
    progress: P,
    /// The entries of the next batch. `bytes` is their total size.
    entries: Vec<RawEntry>,
    bytes: usize,
    /// The batches in flight, oldest first.
    pending: VecDeque<BoxFuture<'static, Result<Appended, AppendError>>>,
}

impl<'a, P: FnMut(Position)> TargetWriter<'a, P> {
    fn new(to: &'a dyn AppendLog, progress: P) -> Self {
        Self { to, progress, entries: Vec::new(), bytes: 0, pending: VecDeque::new() }
    }

    /// Adds an entry. An entry with a response gets its own append, because a response refers to
    /// exactly one position.
    async fn add(
        &mut self,
        pair: RawEntry,
        response: Option<Idempotency>,
    ) -> Result<(), CopyError> {
        if response.is_some() || self.entries.len() >= BATCH_ENTRIES || self.bytes > BATCH_BYTES {
            self.append(None).await?;
        }
        self.bytes += pair.entry.len() + pair.payload.len();
        self.entries.push(pair);
        if response.is_some() { self.append(response).await } else { Ok(()) }
    }

    async fn finish(mut self) -> Result<(), CopyError> {
        self.append(None).await?;
        self.wait_until_at_most(0).await
    }

    async fn append(&mut self, idempotency: Option<Idempotency>) -> Result<(), CopyError> {
        let entries = std::mem::take(&mut self.entries);
        self.bytes = 0;
        if !entries.is_empty() {
            self.wait_until_at_most(MAX_PENDING - 1).await?;
            self.pending.push_back(self.to.append(Append { entries, idempotency }));
        }
        Ok(())
    }

    /// Waits until at most `max_pending` batches are in flight.
    async fn wait_until_at_most(&mut self, max_pending: usize) -> Result<(), CopyError> {
        while self.pending.len() > max_pending
            && let Some(oldest) = self.pending.pop_front()
        {
            (self.progress)(oldest.await?.head.position);
        }
        Ok(())
    }
}

/// Checks that the target has the source's responses for the entries after `start`, up to `end`.
///
/// If `start` is [`Position::START`], also copies the missing responses to refused requests, and
/// returns how many. The responses are read afresh, because new ones may have been added.
async fn verify_responses(
    from: &mut dyn RawLog,
    to: &dyn AppendLog,
    start: Position,
    end: Position,
) -> Result<u64, CopyError> {
    let mut copied = 0;
    let responses = from.outcomes(start).await.map_err(CopyError::Source)?;
    for RawOutcome { idempotency, position } in responses {
        if position.is_some_and(|position| position > end) {
            continue;
        }
        let Idempotency { caller, key, .. } = &idempotency;
        let kept = to.outcome(caller, key).await.map_err(CopyError::Target)?;
        if kept == Some(idempotency.stored(position)) {
            continue;
        }
        if kept.is_some() || position.is_some() {
            return Err(CopyError::Response { caller: caller.clone(), key: key.clone() });
        }
        to.append(Append { entries: Vec::new(), idempotency: Some(idempotency) }).await?;
        copied += 1;
    }
    Ok(copied)
}

/// Reads the whole log, and checks that its head and its stored tree match the entries.
async fn verify(log: &dyn AppendLog) -> Result<(Head, TreeHead), CopyError> {
    let mut tree = Frontier::new();
    let head =
        read_back(log, Head::EMPTY, |leaf| tree.push(leaf, |_level, _index, _hash| ())).await?;
    let tree = tree.head();
    let stored = proof::tree_head(log, tree.size).await.map_err(CopyError::Target)?;
    if head != log.head() || stored != tree {
        let reason = "its head or its tree doesn't match its entries";
        return Err(CopyError::Target(ReadError::corrupt(head.position, reason)));
    }
    Ok((head, tree))
}

/// Verifies the target's entries after `start`, passes each leaf hash to `add_leaf`, and returns
/// the resulting head.
async fn read_back(
    log: &dyn AppendLog,
    start: Head,
    mut add_leaf: impl FnMut(Digest),
) -> Result<Head, CopyError> {
    let mut chain = HashChain::resume(start);
    while let Some(next) = chain.head().position.next() {
        let page = log.read_from(next, PAGE_LIMIT).await.map_err(CopyError::Target)?;
        if page.is_empty() {
            break;
        }
        for record in &page {
            let extended = chain.extend(&record.bytes, &record.payload);
            extended.map_err(|error| CopyError::Target(error.into()))?;
            add_leaf(chain.head().leaf);
        }
    }
    Ok(chain.head())
}

/// Converts a position to the signed integer that backends store.
fn row_position(position: Position) -> i64 {
    crate::sql::integer(position.get())
}

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use strongroom_eventlog::{Digest, Head};

    use super::*;
    use crate::conformance::MemoryLog;
    use crate::conformance::append_after;
    use crate::log::{RawRow, ReadLog};

    fn keyed(append: Append, key: &str) -> Append {
        let idempotency = Idempotency {
            caller: "tester".to_owned(),
            key: key.to_owned(),
            request_sha256: Digest::sha256(key.as_bytes()),
            outcome: key.as_bytes().to_vec(),
        };
        Append { idempotency: Some(idempotency), ..append }
    }

    /// A source that receives another request right after its responses have been read.
    struct Busy {
        log: MemoryLog,
        meanwhile: Option<Append>,
    }

    #[async_trait]
    impl RawLog for Busy {
        async fn head(&mut self) -> Result<Head, ReadError> {
            RawLog::head(&mut self.log).await
        }

        async fn raw_after(&mut self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError> {
            self.log.raw_after(after, limit).await
        }

        async fn outcomes(&mut self, after: Position) -> Result<Vec<RawOutcome>, ReadError> {
            let outcomes = self.log.outcomes(after).await?;
            if let Some(append) = self.meanwhile.take() {
                self.log.append(append).await.unwrap();
            }
            Ok(outcomes)
        }
    }

    async fn busy(texts: &[&str], key: &str) -> Busy {
        let log = MemoryLog::default();
        log.append(keyed(append_after(log.head(), &["a"]), "first")).await.unwrap();
        let meanwhile = keyed(append_after(log.head(), texts), key);
        Busy { log, meanwhile: Some(meanwhile) }
    }

    #[tokio::test]
    async fn an_entry_that_comes_meanwhile_is_copied_only_with_its_response() {
        let mut source = busy(&["b"], "second").await;
        let target = MemoryLog::default();
        let first = copy(&mut source, &target, |_| ()).await;
        assert!(matches!(first, Err(CopyError::Grows { .. })), "{first:?}");
        let copied = copy(&mut source, &target, |_| ()).await.unwrap();
        assert_eq!((copied.entries, copied.outcomes), (1, 1));
        let kept = target.outcome("tester", "second").await.unwrap().unwrap();
        let at = Position::new(2).unwrap();
        assert_eq!(kept.position, Some(at));
    }

    #[tokio::test]
    async fn a_backup_follows_a_source_that_grows() {
        let mut source = busy(&["b"], "second").await;
        let target = MemoryLog::default();
        let first = catch_up(&mut source, &target, |_| ()).await.unwrap();
        assert_eq!(first.position, Position::FIRST);
        let second = catch_up(&mut source, &target, |_| ()).await.unwrap();
        assert_eq!(second, ReadLog::head(&source.log));
        assert!(target.outcome("tester", "second").await.unwrap().is_some());
    }

    #[tokio::test]
    async fn a_refusal_that_comes_meanwhile_is_copied_too() {
        let mut source = busy(&[], "refused").await;
        let target = MemoryLog::default();
        let copied = copy(&mut source, &target, |_| ()).await.unwrap();
        assert_eq!((copied.entries, copied.outcomes), (1, 2));
        assert!(target.outcome("tester", "refused").await.unwrap().is_some());
    }

    #[tokio::test]
    async fn a_target_with_the_entries_but_no_responses_is_not_a_copy() {
        let mut source = busy(&[], "refused").await.log;
        let target = MemoryLog::default();
        target.append(append_after(Head::EMPTY, &["a"])).await.unwrap();
        let refused = copy(&mut source, &target, |_| ()).await;
        assert!(matches!(refused, Err(CopyError::Response { ref key, .. }) if key == "first"));
    }

    /// For example, one signer's copy of the log may be older than another's.
    #[tokio::test]
    async fn a_source_that_the_target_continues_is_not_another_log() {
        let mut short = MemoryLog::default();
        let mut long = MemoryLog::default();
        long.append(append_after(long.head(), &["a"])).await.unwrap();
        copy(&mut long, &short, |_| ()).await.unwrap();
        long.append(append_after(long.head(), &["a"])).await.unwrap();
        let refused = copy(&mut short, &long, |_| ()).await;
        let ends = (Position::FIRST, Position::new(2).unwrap());
        assert!(
            matches!(refused, Err(CopyError::Behind { source_end, target_end })
            if (source_end, target_end) == ends),
            "{refused:?}"
        );
        let mut other = MemoryLog::default();
        other.append(append_after(other.head(), &["b"])).await.unwrap();
        let refused = copy(&mut other, &long, |_| ()).await;
        assert!(matches!(refused, Err(CopyError::Diverged { .. })), "{refused:?}");
    }
}
