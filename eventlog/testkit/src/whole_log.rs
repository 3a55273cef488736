//! Whole-log integrity checks for tests, with blocking wrappers for SQLite tests that aren't async.

use std::io::Write;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use strongroom_eventlog::export::ExportWriter;
use strongroom_eventlog::{Digest, Frontier, HashChain, Head, Position, Tile, leaf_hash};
use strongroom_store::copy::{CopyError, check};
use strongroom_store::{
    Append, AppendError, AppendLog, Appended, PAGE_LIMIT, RawLog, ReadError, ReadLog, Record,
    SqliteAudit, SqliteLog, tree_head,
};

/// Verifies the hash chain, the head and every stored Merkle tree hash. Returns the verified head.
pub async fn verify_all(log: &dyn ReadLog) -> Result<Head, ReadError> {
    let head = log.head();
    let mut chain = HashChain::start();
    let mut tree = Frontier::new();
    // The expected hashes of each tile level. Level 0 holds the leaves.
    let mut levels: [Vec<Digest>; 8] = Default::default();
    while chain.head().position < head.position {
        let page = log.read_from(chain.head().position.next().unwrap(), PAGE_LIMIT).await?;
        assert!(!page.is_empty(), "a page before the head is empty");
        for record in page.iter().filter(|record| record.entry.position <= head.position) {
            chain.extend(&record.bytes, &record.payload)?;
            levels[0].push(record.leaf());
            tree.push(record.leaf(), |level, _index, hash| levels[usize::from(level)].push(hash));
        }
    }
    let corrupt = |reason: String| ReadError::corrupt(head.position, reason);
    let size = head.position.get();
    for (level, hashes) in (0..).zip(&levels) {
        for (index, expected) in (0..).zip(hashes.chunks(256)) {
            let tile = Tile::in_tree(level, index, size).unwrap();
            if log.tiles(&[tile]).await? != [expected] {
                return Err(corrupt(format!("its tree: tile {tile} doesn't match the entries")));
            }
        }
    }
    if chain.head() != head || tree_head(log, size).await? != tree.head() {
        return Err(corrupt("its head or its tree doesn't match its entries".to_owned()));
    }
    Ok(head)
}

/// Verifies all entries and the head of a log that was opened read-only, as a backup does.
pub async fn audit_all(log: &mut dyn RawLog) -> Result<Head, ReadError> {
    check(log).await.map_err(|error| {
        let CopyError::Source(error) = error else { panic!("{error}") };
        error
    })
}

/// The Merkle tree tables, whose layout is the same in SQLite and PostgreSQL.
///
/// Tests query them directly, because opening the log would take it over from its writer.
#[derive(PartialEq, Eq)]
pub struct TreeTables {
    /// The root hash stored with the head.
    pub root: Vec<u8>,
    /// Each full tile of 256 leaves as (number, concatenated hashes), sorted by number.
    pub leaf_tiles: Vec<(i64, Vec<u8>)>,
    /// Each complete subtree as (level, number, hash), sorted by level and number.
    pub subtrees: Vec<(i16, i64, Vec<u8>)>,
}

impl TreeTables {
    /// Panics unless the tables contain exactly the hashes computed from these entries.
    pub fn assert_matches(&self, entries: &[Vec<u8>]) {
        let leaves: Vec<_> = entries.iter().map(|entry| leaf_hash(entry)).collect();
        let mut tree = Frontier::new();
        let mut subtrees = Vec::new();
        for leaf in &leaves {
            tree.push(*leaf, |level, index, hash| {
                subtrees.push((i16::from(level), i64::try_from(index).unwrap(), hash.0.to_vec()));
            });
        }
        subtrees.sort();
        let tiles = leaves.as_chunks::<256>().0.iter();
        let tiles = tiles.map(|tile| tile.iter().flat_map(|leaf| leaf.0).collect::<Vec<u8>>());
        let leaf_tiles = (0..).zip(tiles).collect();
        let expected = Self { root: tree.head().root.0.to_vec(), leaf_tiles, subtrees };
        assert!(*self == expected, "the stored tree doesn't match {} entries", entries.len());
    }
}

/// Polls a read once, without a runtime. SQLite reads on the calling thread, so it is never
/// pending.
fn ready<T>(read: impl Future<Output = T>) -> T {
    let polled = pin!(read).poll(&mut Context::from_waker(Waker::noop()));
    let Poll::Ready(result) = polled else { panic!("an SQLite read was pending") };
    result
}

/// Blocking versions of log operations, for synchronous tests.
pub trait BlockingLog {
    /// Appends and waits for the result. Starts its own runtime, so it panics inside an async task.
    fn append_blocking(&self, append: Append) -> Result<Appended, AppendError>;

    /// See [`verify_all`].
    fn verify_all(&self) -> Result<Head, ReadError>;
}

impl BlockingLog for SqliteLog {
    fn append_blocking(&self, append: Append) -> Result<Appended, AppendError> {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(self.append(append))
    }

    fn verify_all(&self) -> Result<Head, ReadError> {
        ready(verify_all(self))
    }
}

/// Blocking operations on a log that was opened read-only, for synchronous tests.
pub trait BlockingAudit {
    /// See [`audit_all`].
    fn verify_all(&mut self) -> Result<Head, ReadError>;

    /// Returns a page of entries, each checked against its payload.
    fn read_from(&self, from: Position, limit: usize) -> Result<Vec<Record>, ReadError>;

    /// Writes the log in the export format without verifying it, and returns the number of entries.
    fn export(&self, out: impl Write) -> Result<u64, ReadError>;
}

impl BlockingAudit for SqliteAudit {
    fn verify_all(&mut self) -> Result<Head, ReadError> {
        ready(audit_all(self))
    }

    fn read_from(&self, from: Position, limit: usize) -> Result<Vec<Record>, ReadError> {
        let rows = self.raw_after(i64::try_from(from.get()).unwrap() - 1, limit)?.into_iter();
        rows.map(|row| {
            Record::checked(
                Position::try_from(row.stored_position).unwrap(),
                row.entry,
                row.payload,
            )
        })
        .collect()
    }

    fn export(&self, out: impl Write) -> Result<u64, ReadError> {
        let mut writer = ExportWriter::new(out);
        let mut after = 0;
        let mut count = 0;
        loop {
            let page = self.raw_after(after, PAGE_LIMIT)?;
            for row in &page {
                writer.write(&row.entry, &row.payload).unwrap();
                after = row.stored_position;
                count += 1;
            }
            if page.is_empty() {
                writer.finish().unwrap();
                return Ok(count);
            }
        }
    }
}
