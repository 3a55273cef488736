//! Code shared by the SQLite and PostgreSQL backends: column conversions, verification of each page
//! that is read, and the startup check of the log's tail.
//!
//! A column that contradicts its entry means that the log is corrupt. The *head row* is the single
//! row that records the last entry's position and hash (its *leaf*) and the Merkle root.

use strongroom_eventlog::{Digest, HashChain, Head, Position, TreeHead};

use crate::append::StoredOutcome;
use crate::log::RawRow;
use crate::read::{Continuity, PAGE_LIMIT, ReadError, Record};
use crate::tree::corrupt;

/// How many trailing entries are verified when a log is opened. Verifying all of them would slow
/// down the startup of a server with a long log.
const TAIL_ENTRIES: u64 = 1000;

/// The columns `position`, `leaf` and `root` of the table `head`.
pub(crate) type HeadRow = (i64, Vec<u8>, Vec<u8>);

/// The columns `request_sha256`, `outcome` and `position` of the table `outcomes`.
pub(crate) type OutcomeRow = (Vec<u8>, Vec<u8>, Option<i64>);

/// Converts a number to a SQL integer, saturating at `i64::MAX`.
pub(crate) fn integer(value: u64) -> i64 {
    // Positions are at most 2^53-1. A larger value would find no row.
    i64::try_from(value).unwrap_or(i64::MAX)
}

/// Returns the SQL `LIMIT` for a page: `limit`, capped at [`PAGE_LIMIT`].
pub(crate) fn page_rows(limit: usize) -> i64 {
    i64::try_from(limit.min(PAGE_LIMIT)).unwrap_or(i64::MAX)
}

/// Converts a column to a position. An out-of-range value means that the log is corrupt.
pub(crate) fn position(value: i64) -> Result<Position, ReadError> {
    Position::try_from(value)
        .map_err(|error| ReadError::corrupt(Position::START, format!("{value} is {error}")))
}

/// Converts a column to a hash. `position` is used only in the error.
pub(crate) fn hash(bytes: &[u8], position: Position) -> Result<Digest, ReadError> {
    let bytes =
        bytes.try_into().map_err(|_| ReadError::corrupt(position, "a hash must have 32 bytes"))?;
    Ok(Digest(bytes))
}

/// Returns the exclusive end of the range of `width` numbers that starts at `first`.
pub(crate) fn range_end(first: u64, width: usize) -> i64 {
    integer(first.saturating_add(u64::try_from(width).unwrap_or(u64::MAX)))
}

/// Parses the head row into the chain head and the Merkle tree head, without verifying them.
pub(crate) fn heads(row: Option<HeadRow>) -> Result<(Head, TreeHead), ReadError> {
    let missing = || ReadError::corrupt(Position::START, "the head row is missing");
    let (stored_position, leaf, root) = row.ok_or_else(missing)?;
    let position = position(stored_position)?;
    let tree = TreeHead { size: position.get(), root: hash(&root, position)? };
    Ok((Head { position, leaf: hash(&leaf, position)? }, tree))
}

pub(crate) fn stored_outcome(row: OutcomeRow) -> Result<StoredOutcome, ReadError> {
    let (request, outcome, stored_position) = row;
    let position = stored_position.map(position).transpose()?;
    Ok(StoredOutcome { request_sha256: hash(&request, Position::START)?, outcome, position })
}

/// Checks that the Merkle tables end exactly where a tree of `size` entries does, because a missing
/// or extra row would make a later append fail.
///
/// `last_tile` is the highest leaf tile number, and `last_subtrees` the highest subtree number at
/// each level.
pub(crate) fn check_last_rows(
    size: u64,
    last_tile: Option<i64>,
    mut last_subtrees: Vec<(i16, i64)>,
) -> Result<(), ReadError> {
    // A complete subtree at `level` covers 256^level leaves.
    let last_of = |level: i16| (size >> (8 * level)).checked_sub(1).map(integer);
    let expected: Vec<_> = (1..=7).filter_map(|level| Some((level, last_of(level)?))).collect();
    last_subtrees.sort_unstable();
    let reason = if last_subtrees != expected {
        format!("the levels and their last subtrees are {last_subtrees:?}, not {expected:?}")
    } else if last_tile != last_of(1) {
        format!("the last leaf tile is {last_tile:?}, not {:?}", last_of(1))
    } else {
        return Ok(());
    };
    Err(corrupt(size, &reason))
}

/// Unverified rows of entries, in order of position.
pub(crate) struct RawPage {
    pub(crate) rows: Vec<RawRow>,
    /// Whether the page ended because it reached the byte limit.
    pub(crate) hit_byte_limit: bool,
}

impl RawPage {
    /// Verifies a page that was read with `from` and `limit`, and parses it into records.
    ///
    /// Every entry up to `durable` must exist, so a page that ends earlier without being full is
    /// corrupt.
    pub(crate) fn check(
        self,
        from: Position,
        limit: usize,
        durable: Position,
    ) -> Result<Vec<Record>, ReadError> {
        let mut continuity = Continuity::from(from);
        let mut page = Vec::with_capacity(self.rows.len());
        for row in self.rows {
            let record = Record::checked(position(row.stored_position)?, row.entry, row.payload)?;
            continuity.follow(&record)?;
            page.push(record);
        }
        if !self.hit_byte_limit
            && page.len() < limit.min(PAGE_LIMIT)
            && continuity.next() <= durable
        {
            let reason = format!("the entry is missing, but the head is at {durable}");
            return Err(ReadError::corrupt(continuity.next(), reason));
        }
        Ok(page)
    }
}

/// Verifies the last entries and the head row of a log that is being opened.
///
/// The backend reads from [`Self::next_page`] into [`Self::add`] until no page is left, and then
/// calls [`Self::finish`].
pub(crate) struct Tail {
    head_row: Head,
    /// `None` until the first record has been added.
    chain: Option<HashChain>,
}

impl Tail {
    pub(crate) const fn new(head_row: Head) -> Self {
        Self { head_row, chain: None }
    }

    /// Returns the position at which the next page starts, or `None` once the head is reached.
    pub(crate) fn next_page(&self) -> Option<Position> {
        let end = self.head_row.position;
        let last = match &self.chain {
            Some(chain) => chain.head().position,
            None => Position::new(end.get().saturating_sub(TAIL_ENTRIES))?,
        };
        last.next().filter(|next| *next <= end)
    }

    /// Extends the verified chain by `page`. The very first record's `prev` hash is taken on trust.
    pub(crate) fn add(&mut self, page: &[Record]) -> Result<(), ReadError> {
        for record in page {
            let position = record.entry.position.previous().unwrap_or(Position::START);
            let before = Head { position, leaf: record.entry.prev };
            let chain = self.chain.get_or_insert_with(|| HashChain::resume(before));
            chain.extend(&record.bytes, &record.payload)?;
        }
        Ok(())
    }

    /// Checks that the head row matches the last verified entry, and that no entry follows it.
    /// `last_stored` is the highest stored position.
    pub(crate) fn finish(self, last_stored: Option<i64>) -> Result<HashChain, ReadError> {
        let row = self.head_row;
        let chain = self.chain.unwrap_or_else(HashChain::start);
        let last = chain.head();
        if row != last {
            let reason = format!(
                "the head row has position {} and leaf {}, but the last entry {} has leaf {}",
                row.position, row.leaf, last.position, last.leaf
            );
            return Err(ReadError::corrupt(row.position, reason));
        }
        let last_stored = position(last_stored.unwrap_or(0))?;
        if last_stored > row.position {
            let reason = format!("the entry is after the head at position {}", row.position);
            return Err(ReadError::corrupt(last_stored, reason));
        }
        Ok(chain)
    }
}
