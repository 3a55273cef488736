//! An in-memory cache of a SQLite log's newest entries, behind `ReadLog::read_next`.
//!
//! After each commit, all subscriptions request the same entries at once. With the cache, only the
//! first one reads them from the database.

use std::sync::{Mutex, PoisonError};

use strongroom_eventlog::Position;

use crate::read::{Continuity, PAGE_BYTES, PAGE_LIMIT, ReadError, Record};

/// A contiguous run of recent entries, ending at the last one that a subscription has read.
#[derive(Default)]
pub(super) struct NewestEntries {
    newest: Mutex<Page>,
}

impl NewestEntries {
    /// Returns entries starting at `from`, calling `read` on a cache miss. `durable` is the
    /// position of the log's head.
    pub(super) fn page(
        &self,
        from: Position,
        durable: Position,
        read: impl FnOnce() -> Result<Vec<Record>, ReadError>,
    ) -> Result<Vec<Record>, ReadError> {
        // A subscription that is far behind bypasses the cache, so that it doesn't delay the
        // others.
        let behind = durable.get().saturating_sub(from.get());
        if !usize::try_from(behind).is_ok_and(|behind| behind < PAGE_LIMIT) {
            return read();
        }
        let mut newest = self.newest.lock().unwrap_or_else(PoisonError::into_inner);
        if newest.records.first().is_some_and(|first| from < first.entry.position) {
            drop(newest);
            return read();
        }
        let start = newest.records.partition_point(|record| record.entry.position < from);
        let shared = newest.records.get(start..).unwrap_or_default();
        if !shared.is_empty() {
            return Ok(shared.to_vec());
        }
        let page = read()?;
        if page.last().is_some_and(|last| last.entry.position >= durable) {
            newest.join(&page)?;
        }
        Ok(page)
    }
}

#[derive(Default)]
struct Page {
    records: Vec<Record>,
    bytes: usize,
}

impl Page {
    /// Appends `page` to the cache, first clearing the cache if it is full or `page` isn't
    /// contiguous with it.
    fn join(&mut self, page: &[Record]) -> Result<(), ReadError> {
        let is_full = self.records.len() + page.len() > PAGE_LIMIT || self.bytes > PAGE_BYTES;
        match (self.records.last(), page.first()) {
            (Some(last), Some(next)) if last.entry.position.next() == Some(next.entry.position) => {
                // The page's hash chain is already verified, but not its link to the last cached
                // entry.
                let mut continuity = Continuity::from(last.entry.position);
                continuity.follow(last)?;
                continuity.follow(next)?;
                if is_full {
                    *self = Self::default();
                }
            }
            _ => *self = Self::default(),
        }
        for record in page {
            self.bytes += record.bytes.len() + record.payload.len();
            self.records.push(record.clone());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::MemoryLog;
    use crate::conformance::append_after;
    use crate::log::{AppendLog as _, ReadLog as _};
    use strongroom_eventlog::{ChainError, Digest};

    async fn four_entries() -> Vec<Record> {
        let log = MemoryLog::default();
        for _ in 0..4 {
            log.append(append_after(log.head(), &["a"])).await.unwrap();
        }
        log.read_from(Position::FIRST, PAGE_LIMIT).await.unwrap()
    }

    fn at(position: u64) -> Position {
        Position::new(position).unwrap()
    }

    #[tokio::test]
    async fn subscriptions_share_what_one_of_them_has_read() {
        let records = four_entries().await;
        let newest = NewestEntries::default();
        let shared = |from, durable| newest.page(at(from), at(durable), || panic!("read again"));
        newest.page(at(2), at(3), || Ok(records[1..3].to_vec())).unwrap();
        assert_eq!(shared(3, 3).unwrap(), records[2..3]);
        newest.page(at(4), at(4), || Ok(records[3..].to_vec())).unwrap();
        assert_eq!(shared(2, 4).unwrap(), records[1..]);
        let behind = newest.page(at(1), at(4), || Ok(records.clone()));
        assert_eq!(behind.unwrap(), records);
    }

    #[tokio::test]
    async fn an_entry_that_does_not_follow_the_shared_ones_is_found() {
        let records = four_entries().await;
        let newest = NewestEntries::default();
        newest.page(at(1), at(3), || Ok(records[..3].to_vec())).unwrap();
        let mut other = records[3].clone();
        other.entry.prev = Digest::ZERO;
        let error = newest.page(at(4), at(4), || Ok(vec![other])).unwrap_err();
        assert!(matches!(error, ReadError::Chain(ChainError::PrevMismatch { .. })), "{error}");
    }
}
