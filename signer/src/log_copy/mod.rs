//! The signer's own copy of the event log on disk, maintained by [`crate::follower`].
//!
//! It uses the export format ([`strongroom_eventlog::export`]) so that auditors can verify it. The
//! signer's journal records the *acknowledged* head, which the copy must reach. The copy is only
//! truncated before that head when a quorum rolls back the log.
//!
//! The write order matters: verify and apply the received entries, call [`LogCopy::commit`], record
//! the new head in the journal, and only then respond. Nothing after the journal's head was
//! acknowledged, so [`LogCopy::open`] can truncate an entry that a crash left incomplete there.

use std::{
    fs::{File, OpenOptions},
    io::{self, BufReader, Seek as _, SeekFrom, Write},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use strongroom_eventlog::{
    ChainError, Digest, EntryRef, HashChain, Head, PAYLOAD_LIMIT, Position,
    export::{ExportError, ExportReader, ExportWriter, RawEntry},
};
use strongroom_secrets::{IfExists, write_durably};
use thiserror::Error;

use crate::BoxError;

/// The maximum number of entries in a page, as returned by [`LogCopy::page_after`].
const PAGE_ENTRIES: u64 = 512;
/// A page ends with the entry that takes it past this size, so that it fits in one message.
const MAX_PAGE_BYTES: u64 = 2 * 1024 * 1024;

/// Why the log copy couldn't be opened, extended or read.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum LogCopyError {
    /// A file operation, named by `step`, failed.
    #[error("can't {step} the log copy {}: {source}", path.display())]
    Io { step: &'static str, path: PathBuf, source: io::Error },
    /// An entry doesn't extend the hash chain.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// An entry couldn't be read or written in the export format.
    #[error(transparent)]
    Export(#[from] ExportError),
    /// Corrupt: the copy ends before the acknowledged head, so it was lost or replaced with an
    /// older one.
    #[error(
        "the log copy ends at entry {}, but the journal acknowledged {}: don't use either, and ask \
         an operator",
        actual.position, acknowledged.position
    )]
    Short { actual: Head, acknowledged: Head },
    /// Corrupt: the copy differs at the acknowledged head, so it belongs to a different log.
    #[error(
        "the log copy has leaf {} at entry {}, but the journal acknowledged {}",
        actual.leaf, actual.position, acknowledged.leaf
    )]
    Forked { actual: Head, acknowledged: Head },
    /// The callback passed to [`LogCopy::open`] rejected an entry.
    #[error("entry {position} of the log copy is invalid: {source}")]
    RefusedEntry { position: u64, source: BoxError },
    /// An earlier write failed, so the state on disk is unknown.
    #[error("the log copy stopped after a failed write: check the disk, and restart the signer")]
    Stopped,
}

/// An open log copy. It takes no lock of its own: the journal's lock excludes other processes.
pub struct LogCopy {
    path: PathBuf,
    file: File,
    chain: HashChain,
    index: CopyIndex,
    /// Verified entries that are not on disk yet.
    staged: ExportWriter<Vec<u8>>,
    /// Whether a write has failed, or the copy was opened read-only.
    stopped: bool,
}

/// A sparse index of file offsets, so that a page can be read without scanning from the start.
#[derive(Default, Serialize, Deserialize)]
pub struct CopyIndex {
    /// The offset of the first entry and of every [`PAGE_ENTRIES`]th entry after it.
    pages: Vec<u64>,
    entries: u64,
    /// The offset at which the last entry ends.
    end: u64,
}

type FileEntries = ExportReader<BufReader<File>>;

impl CopyIndex {
    fn push(&mut self, entry: &[u8], payload: &[u8]) {
        if self.entries.is_multiple_of(PAGE_ENTRIES) {
            self.pages.push(self.end);
        }
        self.entries = self.entries.saturating_add(1);
        self.end = self.end.saturating_add(bytes_on_disk(entry, payload));
    }

    /// Opens the file at the page that contains the entry after position `after`. Returns the
    /// page's offset and entries, or `None` if the index has no such page.
    fn page(&self, path: &Path, after: u64) -> Result<Option<(u64, FileEntries)>, LogCopyError> {
        let page = usize::try_from(after / PAGE_ENTRIES).unwrap_or(usize::MAX);
        let Some(&offset) = self.pages.get(page) else { return Ok(None) };
        let mut file = File::open(path).map_err(failure("open", path))?;
        file.seek(SeekFrom::Start(offset)).map_err(failure("read", path))?;
        Ok(Some((offset, ExportReader::new(BufReader::new(file)))))
    }

    /// Looks for `head` in the file, reading at most one page. Returns a verifier that continues
    /// after it, and the offset at which it ends.
    fn locate(&self, path: &Path, head: Head) -> Option<(HashChain, u64)> {
        let Some(previous) = head.position.previous() else { return Some((HashChain::start(), 0)) };
        let (mut end, mut reader) = self.page(path, previous.get()).ok()??;
        let mut pair = RawEntry::default();
        for _ in 0..=previous.get() % PAGE_ENTRIES {
            reader.read(&mut pair).ok().filter(|is_read| *is_read)?;
            end = end.saturating_add(bytes_on_disk(&pair.entry, &pair.payload));
        }
        let leaf = EntryRef::parse(&pair.entry).ok()?.prev;
        let mut chain = HashChain::resume(Head { position: previous, leaf });
        chain.extend(&pair.entry, &pair.payload).ok()?;
        (chain.head() == head).then_some((chain, end))
    }
}

/// The part of a log copy that was verified earlier, and that opening the copy skips.
pub struct VerifiedPrefix {
    chain: HashChain,
    index: CopyIndex,
}

impl Default for VerifiedPrefix {
    /// Returns the empty prefix, with which the whole file is verified.
    fn default() -> Self {
        Self { chain: HashChain::start(), index: CopyIndex::default() }
    }
}

impl VerifiedPrefix {
    /// Returns the prefix that ends with `last`, from an authenticated snapshot's `index`.
    ///
    /// Returns `None` unless the file has `last` where the index says, and also has `acknowledged`
    /// if that comes earlier. Other entries aren't read, so damage to them goes unnoticed.
    pub fn find(path: &Path, index: CopyIndex, last: Head, acknowledged: Head) -> Option<Self> {
        let (chain, end) = index.locate(path, last)?;
        let is_acknowledged_later = acknowledged == last || acknowledged.position > last.position;
        let agrees = is_acknowledged_later || index.locate(path, acknowledged).is_some();
        (end == index.end && agrees).then_some(Self { chain, index })
    }
}

/// How a log copy is opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CopyAccess {
    /// The caller holds the journal's lock. The file is read to its end, and can be appended to.
    Exclusive,
    /// The signer may be running. The file is only read, and only up to the acknowledged head,
    /// because later entries may not be durable.
    ReadOnly,
}

/// The result of [`LogCopy::open`].
pub struct OpenedLogCopy {
    /// The verified copy, ready for more entries.
    pub copy: LogCopy,
    /// How many bytes of incomplete, unacknowledged data were truncated.
    pub cut: u64,
}

impl LogCopy {
    /// Creates an empty copy, failing if the file exists.
    pub fn create(path: &Path) -> Result<(), LogCopyError> {
        let created = write_durably(path, b"", IfExists::Keep).map_err(io::Error::other);
        created.map_err(failure("create", path))
    }

    /// Verifies the whole file's hash chain, calling `apply` with each entry, its leaf hash and its
    /// payload. An invalid tail after `acknowledged` is truncated.
    ///
    /// # Errors
    ///
    /// [`LogCopyError::Short`] or [`LogCopyError::Forked`] if the copy doesn't contain the
    /// `acknowledged` head. [`LogCopyError::RefusedEntry`] if `apply` fails.
    pub fn open(
        path: &Path,
        acknowledged: Head,
        apply: impl FnMut(&EntryRef<'_>, Digest, &[u8]) -> Result<(), BoxError>,
    ) -> Result<OpenedLogCopy, LogCopyError> {
        let prefix = VerifiedPrefix::default();
        Self::open_after(path, prefix, CopyAccess::Exclusive, acknowledged, apply)
    }

    /// Like [`Self::open`], but reads only the entries after `prefix`.
    pub fn open_after(
        path: &Path,
        prefix: VerifiedPrefix,
        access: CopyAccess,
        acknowledged: Head,
        mut apply: impl FnMut(&EntryRef<'_>, Digest, &[u8]) -> Result<(), BoxError>,
    ) -> Result<OpenedLogCopy, LogCopyError> {
        let VerifiedPrefix { mut chain, mut index } = prefix;
        let is_exclusive = access == CopyAccess::Exclusive;
        let file = OpenOptions::new().read(true).append(is_exclusive).open(path);
        let mut file = file.map_err(failure("open", path))?;
        let length = file.metadata().map_err(failure("open", path))?.len();
        file.seek(SeekFrom::Start(index.end)).map_err(failure("read", path))?;
        let mut reader = ExportReader::new(BufReader::new(&mut file));
        let mut pair = RawEntry::default();
        while is_exclusive || chain.head().position < acknowledged.position {
            let verified = match reader.read(&mut pair) {
                Ok(false) => break,
                Ok(true) => chain.extend(&pair.entry, &pair.payload).map_err(LogCopyError::from),
                Err(error) => Err(error.into()),
            };
            let entry = match verified {
                Ok(entry) => entry,
                // Torn by a crash. The journal never acknowledged this entry, so it is truncated
                // below.
                Err(_incomplete) if chain.head().position >= acknowledged.position => break,
                Err(corruption) => return Err(corruption),
            };
            let position = entry.position;
            apply(&entry, chain.head().leaf, &pair.payload).map_err(|source| {
                LogCopyError::RefusedEntry { position: position.get(), source }
            })?;
            if position == acknowledged.position && chain.head() != acknowledged {
                return Err(LogCopyError::Forked { actual: chain.head(), acknowledged });
            }
            index.push(&pair.entry, &pair.payload);
        }
        let end = index.end;
        if chain.head().position < acknowledged.position {
            return Err(LogCopyError::Short { actual: chain.head(), acknowledged });
        }
        let cut = if is_exclusive { length.saturating_sub(end) } else { 0 };
        if cut > 0 {
            file.set_len(end).and_then(|()| file.sync_all()).map_err(failure("truncate", path))?;
        }
        let staged = ExportWriter::new(Vec::new());
        let copy =
            Self { path: path.to_owned(), file, chain, index, staged, stopped: !is_exclusive };
        Ok(OpenedLogCopy { copy, cut })
    }

    /// Removes everything after the entry `last` for a rollback, and returns the number of bytes
    /// removed.
    ///
    /// Does nothing if the next entry's payload starts with `continued` (the rollback's command), so
    /// it is safe to repeat after a crash.
    pub fn truncate(path: &Path, last: Position, continued: &[u8]) -> Result<u64, LogCopyError> {
        let file = OpenOptions::new().read(true).append(true).open(path);
        let mut file = file.map_err(failure("open", path))?;
        let length = file.metadata().map_err(failure("open", path))?.len();
        let mut reader = ExportReader::new(BufReader::new(&mut file));
        let mut pair = RawEntry::default();
        let mut end = 0_u64;
        for _ in 0..last.get() {
            if !reader.read(&mut pair)? {
                return Ok(0);
            }
            end = end.saturating_add(bytes_on_disk(&pair.entry, &pair.payload));
        }
        // An unreadable entry was never acknowledged, so it can be removed.
        let is_continued =
            matches!(reader.read(&mut pair), Ok(true)) && pair.payload.starts_with(continued);
        let cut = length.saturating_sub(end);
        if is_continued || cut == 0 {
            return Ok(0);
        }
        file.set_len(end).and_then(|()| file.sync_all()).map_err(failure("truncate", path))?;
        Ok(cut)
    }

    /// Fails if any write has failed, because the state on disk is then unknown.
    pub const fn check_writable(&self) -> Result<(), LogCopyError> {
        if self.stopped { Err(LogCopyError::Stopped) } else { Ok(()) }
    }

    /// Returns the last verified entry, whether committed or not.
    pub fn head(&self) -> Head {
        self.chain.head()
    }

    /// Returns the index of all verified entries, whether committed or not.
    pub const fn index(&self) -> &CopyIndex {
        &self.index
    }

    /// Verifies the next entry's hashes and stages it in memory until [`Self::commit`].
    ///
    /// An invalid entry changes nothing. Staging can't be undone: a caller that rejects the entry
    /// afterwards must drop the copy and reopen it.
    pub fn verify<'a>(
        &mut self,
        entry: &'a [u8],
        payload: &[u8],
    ) -> Result<EntryRef<'a>, LogCopyError> {
        self.check_writable()?;
        // The file is line-based. A verified entry contains no newline, but a payload could.
        if payload.contains(&b'\n') {
            return Err(ExportError::Newline { line: 0 }.into());
        }
        if payload.len() > PAYLOAD_LIMIT {
            return Err(ExportError::TooLong { line: 0, limit: PAYLOAD_LIMIT }.into());
        }
        let parsed = self.chain.extend(entry, payload)?;
        if let Err(error) = self.staged.write(entry, payload) {
            self.stopped = true;
            return Err(error.into());
        }
        self.index.push(entry, payload);
        Ok(parsed)
    }

    /// Reads a page of committed entries, starting after position `after`. It is empty only at the
    /// end of the log.
    pub(crate) fn page_after(&self, after: u64) -> Result<Vec<RawEntry>, LogCopyError> {
        let Some((_, reader)) = self.index.page(&self.path, after)? else { return Ok(Vec::new()) };
        let mut page = Vec::new();
        let mut bytes = 0_u64;
        for (number, pair) in (0..PAGE_ENTRIES).zip(reader) {
            let pair = pair?;
            if number >= after % PAGE_ENTRIES {
                bytes = bytes.saturating_add(bytes_on_disk(&pair.entry, &pair.payload));
                page.push(pair);
            }
            if bytes > MAX_PAGE_BYTES {
                break;
            }
        }
        Ok(page)
    }

    /// Writes and syncs all staged entries, and returns the head that the journal may acknowledge.
    /// If a crash interrupts this, [`Self::open`] keeps the complete entries.
    pub fn commit(&mut self) -> Result<Head, LogCopyError> {
        self.check_writable()?;
        let staged = std::mem::replace(&mut self.staged, ExportWriter::new(Vec::new())).finish()?;
        if staged.is_empty() {
            return Ok(self.head());
        }
        if let Err(source) = self.file.write_all(&staged).and_then(|()| self.file.sync_data()) {
            // Never retried: a second fsync may succeed even though the first one lost data.
            self.stopped = true;
            return Err(failure("append to", &self.path)(source));
        }
        Ok(self.head())
    }
}

/// Returns the size of an entry and its payload on disk, including both newlines.
fn bytes_on_disk(entry: &[u8], payload: &[u8]) -> u64 {
    let bytes = entry.len().saturating_add(payload.len()).saturating_add(2);
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

fn failure(step: &'static str, path: &Path) -> impl FnOnce(io::Error) -> LogCopyError {
    let path = path.to_owned();
    move |source| LogCopyError::Io { step, path, source }
}

#[cfg(test)]
mod tests;
