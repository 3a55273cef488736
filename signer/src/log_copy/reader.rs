//! Reads a log copy's entries in order, from the archive and then from the tail.

use std::{
    fs::File,
    io::{self, BufReader, Seek as _},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use strongroom_eventlog::{
    EntryRef,
    export::{ExportError, ExportReader, RawEntry},
};

use super::{LogCopyError, SEGMENT_ENTRIES, archive_path, bytes_on_disk, failure};
use crate::archive_file::{self, ArchiveReader};

/// The offset at which each segment ends in the archive, so that one can be read without those before
/// it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct CopyIndex(pub(super) Vec<u64>);

impl CopyIndex {
    /// Returns the offset at which the last segment ends.
    pub(super) fn end(&self) -> u64 {
        self.0.last().copied().unwrap_or(0)
    }

    /// Returns the number of entries in all segments.
    pub(super) fn entries(&self) -> u64 {
        SEGMENT_ENTRIES.saturating_mul(self.0.len() as u64)
    }
}

/// Reads a log copy without verifying it. It takes no lock, and works while the signer appends and
/// archives entries.
pub struct LogCopyReader {
    archive_path: PathBuf,
    /// The segments that end at or before `position`.
    pub(super) index: CopyIndex,
    /// The current segment, once its first entry has been read.
    segment: Option<ArchiveReader>,
    /// The position of the last entry before the tail.
    archived: u64,
    tail: ExportReader<BufReader<File>>,
    /// The position of the last entry that was read.
    position: u64,
    /// The offset at which that entry ends in the tail, or 0 if it is archived.
    pub(super) tail_offset: u64,
}

impl LogCopyReader {
    /// Opens the copy whose tail is at `path`, at its first entry.
    pub fn open(path: &Path) -> Result<Self, LogCopyError> {
        Self::open_after(path, &CopyIndex::default(), 0)
    }

    /// Opens the copy after the entry at position `after`, or at its end if it is shorter. Reads from
    /// the last segment that `index` can find.
    pub(super) fn open_after(
        path: &Path,
        index: &CopyIndex,
        after: u64,
    ) -> Result<Self, LogCopyError> {
        let mut file = File::open(path).map_err(failure("open", path))?;
        // If the first entry is unreadable, reading it again reports why.
        let first = ExportReader::new(BufReader::new(&file)).next().and_then(Result::ok);
        let first = first.and_then(|pair| EntryRef::parse(&pair.entry).ok()?.position.previous());
        let archived =
            first.map_or(0, |last| last.get().saturating_sub(last.get() % SEGMENT_ENTRIES));
        file.rewind().map_err(failure("read", path))?;
        let skipped = usize::try_from(after.min(archived) / SEGMENT_ENTRIES).unwrap_or(usize::MAX);
        let index = CopyIndex(index.0.get(..skipped).unwrap_or(&index.0).to_vec());
        let mut reader = Self {
            archive_path: archive_path(path),
            position: index.entries(),
            index,
            segment: None,
            archived,
            tail: ExportReader::new(BufReader::new(file)),
            tail_offset: 0,
        };
        let mut pair = RawEntry::default();
        while reader.position < after && reader.read(&mut pair)? {}
        Ok(reader)
    }

    /// Reads the next entry and its payload into `pair`. Returns `false` at the end of the copy.
    ///
    /// # Errors
    ///
    /// [`LogCopyError::Archive`] if the archive is missing or corrupt, and [`LogCopyError::Export`] if
    /// the tail is, or ends within an entry.
    pub fn read(&mut self, pair: &mut RawEntry) -> Result<bool, LogCopyError> {
        let position = self.position.saturating_add(1);
        if self.is_in_archive() {
            self.read_archived(pair, position).map_err(|source| LogCopyError::Archive {
                path: self.archive_path.clone(),
                position,
                source,
            })?;
        } else if self.tail.read(pair)? {
            self.tail_offset = self.tail_offset.saturating_add(bytes_on_disk(pair));
        } else {
            return Ok(false);
        }
        self.position = position;
        Ok(true)
    }

    /// Like [`Self::read`], but takes an incomplete last entry for the end, because the signer may be
    /// writing it.
    pub fn read_complete(&mut self, pair: &mut RawEntry) -> Result<bool, LogCopyError> {
        match self.read(pair) {
            Err(LogCopyError::Export(ExportError::Truncated { .. })) => Ok(false),
            result => result,
        }
    }

    /// Returns whether the next entry is in the archive.
    pub(super) const fn is_in_archive(&self) -> bool {
        self.position < self.archived
    }

    /// Returns whether a crash could have left the next entry incomplete. The archive and the entry
    /// that follows it are durable before the tail refers to them.
    pub(super) const fn may_be_torn(&self) -> bool {
        self.archived == 0 || self.position > self.archived
    }

    fn read_archived(&mut self, pair: &mut RawEntry, position: u64) -> Result<(), ExportError> {
        let start = self.index.end();
        let open = || archive_file::read_from(&self.archive_path, start);
        let mut segment = self.segment.take().map_or_else(open, Ok)?;
        if !ExportReader::new(&mut segment).read(pair)? {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        if position.is_multiple_of(SEGMENT_ENTRIES) {
            self.index.0.push(start.saturating_add(segment.consumed()));
        } else {
            self.segment = Some(segment);
        }
        Ok(())
    }
}
