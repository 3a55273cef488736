//! The signer's own copy of the event log on disk, maintained by [`crate::follower`].
//!
//! The copy has two files. New entries are appended to the *tail*, in the export format
//! ([`strongroom_eventlog::export`]). Older ones move to the compressed *archive*, in *segments* of 512
//! entries. The tail's first entry determines how much of the archive counts, so atomically replacing
//! the tail is what moves entries between the two.
//!
//! The signer's journal records the *acknowledged* head, which the copy must reach. The copy is only
//! truncated before that head when a quorum rolls back the log.
//!
//! The write order matters: verify and apply the received entries, call [`LogCopy::commit`], record
//! the new head in the journal, and only then respond. Nothing after the journal's head was
//! acknowledged, so [`LogCopy::open`] can truncate an entry that a crash left incomplete there.

mod reader;

use std::{
    fs::{File, OpenOptions},
    io::{self, Seek as _, SeekFrom, Write},
    path::{Path, PathBuf},
};

use strongroom_eventlog::{
    ChainError, Digest, EntryRef, HashChain, Head, PAYLOAD_LIMIT, Position,
    export::{ExportError, ExportWriter, RawEntry},
};
use strongroom_secrets::{
    IfExists, remove_drafts, sync_inherited, write_durably, write_durably_by,
};
use thiserror::Error;

pub use reader::{CopyIndex, LogCopyReader};

use crate::{BoxError, archive_file};

/// The number of entries in a segment of the archive, and the most that [`LogCopy::page_after`] returns.
const SEGMENT_ENTRIES: u64 = 512;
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
    /// Corrupt: the archive lacks the entry at `position`, which precedes the tail.
    #[error(
        "can't read entry {position} from {}: {source}. Don't use this copy, and ask an operator",
        path.display()
    )]
    Archive { path: PathBuf, position: u64, source: ExportError },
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
    /// The tail.
    file: File,
    chain: HashChain,
    index: CopyIndex,
    /// Verified entries that are not on disk yet.
    staged: ExportWriter<Vec<u8>>,
    /// Whether a write has failed, or the copy was opened read-only.
    stopped: bool,
}

/// Returns the path of the archive that belongs to the tail at `path`.
pub fn archive_path(path: &Path) -> PathBuf {
    path.with_extension("archive")
}

/// Looks for `head` in the copy, and returns a verifier that continues after it.
fn locate(path: &Path, index: &CopyIndex, head: Head) -> Option<HashChain> {
    let Some(previous) = head.position.previous() else { return Some(HashChain::start()) };
    let mut pair = RawEntry::default();
    let mut reader = LogCopyReader::open_after(path, index, previous.get()).ok()?;
    reader.read(&mut pair).ok().filter(|is_read| *is_read)?;
    let leaf = EntryRef::parse(&pair.entry).ok()?.prev;
    let mut chain = HashChain::resume(Head { position: previous, leaf });
    chain.extend(&pair.entry, &pair.payload).ok()?;
    (chain.head() == head).then_some(chain)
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
    /// Returns `None` unless the copy has `last`, and also has `acknowledged`
    /// if that comes earlier. Other entries aren't read, so damage to them goes unnoticed.
    pub fn find(path: &Path, mut index: CopyIndex, last: Head, acknowledged: Head) -> Option<Self> {
        // Reading the last segment shows that the index fits the archive, which is appended to by it.
        index.0.pop();
        let chain = locate(path, &index, last)?;
        let is_acknowledged_later = acknowledged == last || acknowledged.position > last.position;
        let agrees = is_acknowledged_later || locate(path, &index, acknowledged).is_some();
        agrees.then_some(Self { chain, index })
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

    /// Verifies the whole copy's hash chain, calling `apply` with each entry, its leaf hash and its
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
        let VerifiedPrefix { mut chain, index } = prefix;
        let is_exclusive = access == CopyAccess::Exclusive;
        let file = OpenOptions::new().read(true).append(is_exclusive).open(path);
        let file = file.map_err(failure("open", path))?;
        if is_exclusive {
            remove_drafts(path).map_err(failure("clean up after", path))?;
        }
        let length = file.metadata().map_err(failure("open", path))?.len();
        let mut reader = LogCopyReader::open_after(path, &index, chain.head().position.get())?;
        let mut end = reader.tail_offset;
        let mut pair = RawEntry::default();
        while is_exclusive || chain.head().position < acknowledged.position {
            let may_be_torn =
                reader.may_be_torn() && chain.head().position >= acknowledged.position;
            let verified = match reader.read(&mut pair) {
                Ok(false) => break,
                Ok(true) => chain.extend(&pair.entry, &pair.payload).map_err(LogCopyError::from),
                Err(error) => Err(error),
            };
            let entry = match verified {
                Ok(entry) => entry,
                // Torn by a crash. The journal never acknowledged this entry, so it is truncated
                // below.
                Err(_incomplete) if may_be_torn => break,
                Err(corruption) => return Err(corruption),
            };
            let position = entry.position;
            apply(&entry, chain.head().leaf, &pair.payload).map_err(|source| {
                LogCopyError::RefusedEntry { position: position.get(), source }
            })?;
            if position == acknowledged.position && chain.head() != acknowledged {
                return Err(LogCopyError::Forked { actual: chain.head(), acknowledged });
            }
            end = reader.tail_offset;
        }
        if chain.head().position < acknowledged.position {
            return Err(LogCopyError::Short { actual: chain.head(), acknowledged });
        }
        let cut = if is_exclusive { length.saturating_sub(end) } else { 0 };
        if cut > 0 {
            file.set_len(end).map_err(failure("truncate", path))?;
        }
        if is_exclusive {
            sync_inherited(path, 0).map_err(failure("sync", path))?;
        }
        let (index, staged) = (reader.index, ExportWriter::new(Vec::new()));
        let copy =
            Self { path: path.to_owned(), file, chain, index, staged, stopped: !is_exclusive };
        Ok(OpenedLogCopy { copy, cut })
    }

    /// Removes everything after the entry `last` for a rollback, and returns the number of bytes
    /// removed, before compression.
    ///
    /// Does nothing if the next entry's payload starts with `continued` (the rollback's command), so
    /// it is safe to repeat after a crash.
    pub fn truncate(path: &Path, last: Position, continued: &[u8]) -> Result<u64, LogCopyError> {
        let mut reader = LogCopyReader::open(path)?;
        let mut pair = RawEntry::default();
        // The new tail: the start of the segment that has `last`, or of the old tail.
        let mut kept = ExportWriter::new(Vec::new());
        for previous in 0..last.get() {
            if reader.tail_offset == 0 && previous.is_multiple_of(SEGMENT_ENTRIES) {
                kept = ExportWriter::new(Vec::new());
            }
            if !reader.read(&mut pair)? {
                return Ok(0);
            }
            kept.write(&pair.entry, &pair.payload)?;
        }
        let length = path.metadata().map_err(failure("open", path))?.len();
        let mut cut = length.saturating_sub(reader.tail_offset);
        // An unreadable entry was never acknowledged, so it can be removed.
        let mut is_read = matches!(reader.read(&mut pair), Ok(true));
        if cut == 0 || (is_read && pair.payload.starts_with(continued)) {
            return Ok(0);
        }
        while is_read && reader.tail_offset == 0 {
            cut = cut.saturating_add(bytes_on_disk(&pair));
            is_read = matches!(reader.read(&mut pair), Ok(true));
        }
        let replaced = write_durably(path, &kept.finish()?, IfExists::Replace);
        replaced.map_err(io::Error::other).map_err(failure("truncate", path))?;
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

    /// Returns the index of the archive.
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
        Ok(parsed)
    }

    /// Reads a page of committed entries, starting after position `after`. It is empty only at the
    /// end of the log.
    pub(crate) fn page_after(&self, after: u64) -> Result<Vec<RawEntry>, LogCopyError> {
        let mut reader = LogCopyReader::open_after(&self.path, &self.index, after)?;
        let (mut page, mut bytes) = (Vec::new(), 0_u64);
        for _ in after % SEGMENT_ENTRIES..SEGMENT_ENTRIES {
            let mut pair = RawEntry::default();
            if bytes > MAX_PAGE_BYTES || !reader.read(&mut pair)? {
                break;
            }
            bytes = bytes.saturating_add(bytes_on_disk(&pair));
            page.push(pair);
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
        let appended = self.file.write_all(&staged).and_then(|()| self.file.sync_data());
        let appended = appended.map_err(failure("append to", &self.path));
        // Never retried: a second fsync may succeed even though the first one lost data.
        appended.and_then(|()| self.archive_segments()).inspect_err(|_| self.stopped = true)?;
        Ok(self.head())
    }

    /// Moves every complete segment to the archive, except that the tail keeps at least one entry.
    /// After a crash, the old tail is still in place, so the archive's new segments don't count.
    fn archive_segments(&mut self) -> Result<(), LogCopyError> {
        let head = self.head().position.get();
        let is_due = |index: &CopyIndex| head.saturating_sub(index.entries()) > SEGMENT_ENTRIES;
        if !is_due(&self.index) {
            return Ok(());
        }
        let (path, archive) = (&self.path, &archive_path(&self.path));
        let mut reader = LogCopyReader::open_after(path, &self.index, self.index.entries())?;
        let (mut index, mut pair) = (self.index.clone(), RawEntry::default());
        while is_due(&index) {
            let end = archive_file::append(archive, index.end(), |blocks| {
                let mut segment = ExportWriter::new(blocks);
                (0..SEGMENT_ENTRIES).try_for_each(|_| {
                    if !reader.read(&mut pair).map_err(io::Error::other)? {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                    segment.write(&pair.entry, &pair.payload).map_err(io::Error::other)
                })
            });
            index.0.push(end.map_err(failure("append to", archive))?);
        }
        let replaced = write_durably_by(path, IfExists::Replace, |tail| {
            self.file.seek(SeekFrom::Start(reader.tail_offset))?;
            io::copy(&mut self.file, tail).map(drop)
        });
        replaced.map_err(io::Error::other).map_err(failure("shorten", path))?;
        let file = OpenOptions::new().read(true).append(true).open(path);
        self.file = file.map_err(failure("open", path))?;
        self.index = index;
        Ok(())
    }
}

/// Writes the copy whose tail is at `path` to `out` as an export, and returns its last entry. Works
/// while the signer runs.
///
/// # Errors
///
/// Fails if the copy is unreadable, has a broken hash chain or ends before `acknowledged`, or if `out`
/// can't be written. The valid entries up to that point have been written then.
pub fn export(path: &Path, acknowledged: Head, out: impl Write) -> Result<Head, LogCopyError> {
    let (mut reader, mut writer) = (LogCopyReader::open(path)?, ExportWriter::new(out));
    let (mut chain, mut pair) = (HashChain::start(), RawEntry::default());
    while reader.read_complete(&mut pair)? {
        chain.extend(&pair.entry, &pair.payload)?;
        writer.write(&pair.entry, &pair.payload)?;
    }
    writer.finish()?;
    if chain.head().position < acknowledged.position {
        return Err(LogCopyError::Short { actual: chain.head(), acknowledged });
    }
    Ok(chain.head())
}

/// Returns the size of an entry and its payload in the export format, including both newlines.
const fn bytes_on_disk(pair: &RawEntry) -> u64 {
    pair.entry.len().saturating_add(pair.payload.len()).saturating_add(2) as u64
}

fn failure(step: &'static str, path: &Path) -> impl FnOnce(io::Error) -> LogCopyError {
    let path = path.to_owned();
    move |source| LogCopyError::Io { step, path, source }
}

#[cfg(test)]
mod tests;
