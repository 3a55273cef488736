//! An in-memory cache of the entries that this process has appended last.
//!
//! After each commit, many readers (background jobs, projections, signers and replicas) request the
//! same new entries, and signing the log's tree head needs their leaf hashes. The log's single
//! writer has already verified them, so serving them from memory saves a query and a verification
//! for each reader. The writer adds them only once they are durable. They expire, so that a reader
//! of a quiet log still notices tampering with the database.

use std::collections::VecDeque;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use strongroom_eventlog::{Digest, EntryRef, Position};

use crate::read::{PAGE_BYTES, PAGE_LIMIT, Record};
use crate::tip::Row;

/// A contiguous run of durable entries that ends at the log's head, and fits into one page. Clones
/// share it. The default value caches nothing.
#[derive(Clone, Default)]
pub(crate) struct RecentEntries {
    window: Arc<RwLock<Window>>,
    lifetime: Duration,
}

#[derive(Default)]
struct Window {
    entries: VecDeque<CachedEntry>,
    bytes: usize,
}

struct CachedEntry {
    record: Record,
    leaf: Digest,
    added: Instant,
}

impl RecentEntries {
    pub(crate) fn new(lifetime: Duration) -> Self {
        Self { window: Arc::default(), lifetime }
    }

    /// Adds the rows that follow the last ones, and evicts the oldest.
    pub(crate) fn extend(&self, rows: Vec<Row>) {
        if self.lifetime.is_zero() {
            return;
        }
        let added = Instant::now();
        let mut window = self.window.write().unwrap_or_else(PoisonError::into_inner);
        for Row { head, entry: bytes, payload, .. } in rows {
            // Every row has been parsed before. If this failed anyway, readers must not see a gap.
            let Ok(entry) = EntryRef::parse(&bytes).map(|entry| entry.to_entry()) else {
                *window = Window::default();
                continue;
            };
            let record = Record { entry, bytes, payload };
            window.bytes += size(&record);
            window.entries.push_back(CachedEntry { record, leaf: head.leaf, added });
        }
        while (window.entries.len() > PAGE_LIMIT || window.bytes > PAGE_BYTES)
            && let Some(oldest) = window.entries.pop_front()
        {
            window.bytes -= size(&oldest.record);
        }
    }

    /// Returns up to `limit` records starting at `from`, or `None` unless the cache has that entry.
    /// They end at `head`, because the cache is extended just before the new head is published.
    pub(crate) fn page(&self, from: Position, limit: usize, head: Position) -> Option<Vec<Record>> {
        let published = usize::try_from(head.get().checked_sub(from.get())? + 1).unwrap_or(limit);
        self.map(from, limit.min(published), |cached| cached.record.clone())
    }

    /// Returns the leaf hashes of `count` entries starting at `from`, or `None` unless the cache has
    /// them all.
    pub(crate) fn leaves(&self, from: Position, count: usize) -> Option<Vec<Digest>> {
        self.map(from, count, |cached| cached.leaf).filter(|leaves| leaves.len() == count)
    }

    /// Applies `select` to up to `limit` entries starting at `from`. Returns `None` if that entry
    /// is missing or has expired.
    fn map<T>(
        &self,
        from: Position,
        limit: usize,
        select: fn(&CachedEntry) -> T,
    ) -> Option<Vec<T>> {
        let window = self.window.read().unwrap_or_else(PoisonError::into_inner);
        let first = window.entries.front()?.record.entry.position;
        let start = usize::try_from(from.get().checked_sub(first.get())?).ok()?;
        let is_fresh = window.entries.get(start)?.added.elapsed() < self.lifetime;
        is_fresh.then(|| window.entries.range(start..).take(limit).map(select).collect())
    }
}

const fn size(record: &Record) -> usize {
    record.bytes.len() + record.payload.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::append_payloads;
    use crate::tip::CheckedAppend;
    use strongroom_eventlog::Head;

    fn at(position: usize) -> Position {
        Position::new(position.try_into().unwrap()).unwrap()
    }

    /// Returns a cache that has been given entries with payloads of these lengths.
    fn cache_of(lengths: impl IntoIterator<Item = usize>) -> RecentEntries {
        let (recent, mut head) = (RecentEntries::new(Duration::MAX), Head::EMPTY);
        for length in lengths {
            let payload = format!("[\"{}\"]", "a".repeat(length)).into_bytes();
            let rows = CheckedAppend::new(append_payloads(head, [payload])).unwrap().rows;
            head = rows[0].head;
            recent.extend(rows);
        }
        recent
    }

    #[test]
    fn it_serves_only_the_entries_that_it_has() {
        let recent = cache_of([1; PAGE_LIMIT + 2]);
        for missing in [0, 2, PAGE_LIMIT + 3] {
            assert_eq!(recent.page(at(missing), 1, Position::LAST), None);
        }
        let page = recent.page(at(3), 2, Position::LAST).unwrap();
        assert_eq!([page[0].entry.position, page[1].entry.position], [at(3), at(4)]);
        assert_eq!(recent.page(at(3), 9, at(4)).unwrap(), page);
        assert_eq!(recent.leaves(at(3), 2), Some(page.iter().map(Record::leaf).collect()));
        assert_eq!(recent.page(at(PAGE_LIMIT + 2), 2, Position::LAST).unwrap().len(), 1);
        assert_eq!(recent.leaves(at(PAGE_LIMIT + 2), 2), None);
    }

    #[test]
    fn expired_entries_are_left_to_the_database() {
        let recent = RecentEntries { lifetime: Duration::ZERO, ..cache_of([1]) };
        assert_eq!(recent.page(at(1), 1, at(1)), None);
        assert_eq!(recent.leaves(at(1), 1), None);
    }

    #[test]
    fn large_entries_are_evicted_sooner() {
        let recent = cache_of([PAGE_BYTES / 8; 10]);
        assert_eq!(recent.page(at(3), PAGE_LIMIT, Position::LAST), None);
        assert_eq!(recent.page(at(4), PAGE_LIMIT, Position::LAST).unwrap().len(), 7);
    }
}
