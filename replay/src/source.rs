//! Reads entries from a database or an export, without modifying or verifying them.

use crate::{
    export::{Manifest, Segments},
    finding::LogFinding,
    prepared::Raw,
};
use std::collections::VecDeque;
use std::fs::{File, Metadata};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use strongroom_eventlog::Head;
use strongroom_eventlog::export::{ExportReader, RawEntry};
use strongroom_store::{LogLocation, RawLog, RawRow, StoreOptions};
use strongroom_terminal::ProgressMeter;

/// The first bytes of every SQLite file.
const SQLITE_HEADER: &[u8] = b"SQLite format 3\0";

/// The read buffer size for exports.
const BUFFER_BYTES: usize = 1 << 20;

/// The number of entries per database read, small enough to fit in a CPU cache.
pub(crate) const PAGE_ENTRIES: usize = 256;

/// A log in a database, read in pages.
struct StoredLog {
    runtime: tokio::runtime::Runtime,
    log: Box<dyn RawLog>,
    /// The head when the log was opened.
    head_at_start: Head,
    /// Rows that were read, but not returned yet.
    page: VecDeque<RawRow>,
    /// The position under which the last row was stored.
    last_position: i64,
}

/// A sequential reader of a log's unverified entries, from a database or an export.
pub struct LogSource {
    kind: SourceKind,
    /// The size of an export in a regular file. It doesn't state its number of entries, so its
    /// progress is measured in bytes.
    file_bytes: Option<u64>,
    /// Counts what has been read. The bar disappears when it is dropped.
    pub(crate) progress: ProgressMeter,
}

enum SourceKind {
    Log(Box<StoredLog>),
    /// An export in one file.
    Export(ExportReader<Box<dyn BufRead + Send>>),
    /// An export in a directory.
    Segments(Box<Segments>),
}

impl LogSource {
    /// Opens `place`, which is `-` for standard input, an export file, an export directory with a
    /// manifest, the server's SQLite file, or a database URL (see [`LogLocation`]). The URL must
    /// not contain a password; use `password_file` instead.
    pub fn open(place: &str, password_file: Option<PathBuf>) -> Result<Self, LogFinding> {
        if place == "-" {
            return Ok(Self::reader(Box::new(BufReader::with_capacity(BUFFER_BYTES, io::stdin()))));
        }
        if place.contains("://") || place.starts_with("sqlite:") {
            return Self::store(&place.parse().map_err(LogFinding::unreadable)?, password_file);
        }
        let path = Path::new(place);
        let io = |error| LogFinding::io(path, error);
        if path.is_dir() {
            return Ok(Self::new(SourceKind::Segments(Box::new(Segments::open(path)?))));
        }
        let mut file = File::open(path).map_err(io)?;
        let mut start = Vec::new();
        let length = u64::try_from(SQLITE_HEADER.len()).unwrap_or(u64::MAX);
        Read::by_ref(&mut file).take(length).read_to_end(&mut start).map_err(io)?;
        if start == SQLITE_HEADER {
            return Self::store(&LogLocation::Sqlite(path.to_owned()), password_file);
        }
        // A pipe can't be read twice, so put back what was read.
        let file_bytes = file.metadata().ok().filter(Metadata::is_file).map(|file| file.len());
        let input = BufReader::with_capacity(BUFFER_BYTES, io::Cursor::new(start).chain(file));
        Ok(Self { file_bytes, ..Self::reader(Box::new(input)) })
    }

    /// Creates a source that reads a single-file export from `input`.
    pub fn reader(input: Box<dyn BufRead + Send>) -> Self {
        Self::new(SourceKind::Export(ExportReader::new(input)))
    }

    fn new(kind: SourceKind) -> Self {
        Self { kind, file_bytes: None, progress: ProgressMeter::hidden() }
    }

    fn store(place: &LogLocation, password_file: Option<PathBuf>) -> Result<Self, LogFinding> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(LogFinding::unreadable)?;
        let options = StoreOptions { password_file, ..StoreOptions::default() };
        let mut log = runtime.block_on(place.audit(&options)).map_err(LogFinding::unreadable)?;
        let head_at_start = runtime.block_on(log.head()).map_err(LogFinding::unreadable)?;
        let stored =
            StoredLog { runtime, log, head_at_start, page: VecDeque::new(), last_position: 0 };
        Ok(Self::new(SourceKind::Log(Box::new(stored))))
    }

    /// Reports the progress on standard error while the source is read.
    #[must_use]
    pub fn with_progress(self) -> Self {
        let unit = if self.file_bytes.is_some() { "bytes" } else { "entries" };
        let total = match &self.kind {
            SourceKind::Log(stored) => Some(stored.head_at_start.position.get()),
            SourceKind::Segments(segments) => Some(segments.manifest.last),
            SourceKind::Export(_) => self.file_bytes,
        };
        Self { progress: ProgressMeter::start("Reading the log", unit, total), ..self }
    }

    /// Returns the next entry with its payload and stored position, or `None` at the end.
    pub fn read(&mut self) -> Result<Option<Raw>, LogFinding> {
        let mut pair = RawEntry::default();
        let has_entry = match &mut self.kind {
            SourceKind::Log(stored) => {
                self.progress.advance(1);
                return stored.next();
            }
            SourceKind::Export(reader) => reader.read(&mut pair)?,
            SourceKind::Segments(segments) => segments.read(&mut pair)?,
        };
        // The entry and its payload each end with a newline.
        let bytes = pair.entry.len().saturating_add(pair.payload.len()).saturating_add(2);
        self.progress.advance(self.file_bytes.map_or(1, |_| bytes as u64));
        Ok(has_entry.then_some(Raw { stored_position: None, pair }))
    }

    /// Returns the heads that a database reported when it was opened and reports now, or `None` for
    /// an export.
    pub(crate) fn claimed_heads(&mut self) -> Result<Option<(Head, Head)>, LogFinding> {
        let SourceKind::Log(stored) = &mut self.kind else { return Ok(None) };
        let now = stored.runtime.block_on(stored.log.head()).map_err(LogFinding::unreadable)?;
        Ok(Some((stored.head_at_start, now)))
    }

    pub(crate) fn manifest(&self) -> Option<&Manifest> {
        let SourceKind::Segments(segments) = &self.kind else { return None };
        Some(&segments.manifest)
    }
}

impl StoredLog {
    fn next(&mut self) -> Result<Option<Raw>, LogFinding> {
        if self.page.is_empty() {
            let page = self.runtime.block_on(self.log.raw_after(self.last_position, PAGE_ENTRIES));
            self.page = page.map_err(LogFinding::unreadable)?.into();
        }
        let Some(RawRow { stored_position, entry, payload }) = self.page.pop_front() else {
            return Ok(None);
        };
        self.last_position = stored_position;
        Ok(Some(Raw { stored_position: Some(stored_position), pair: RawEntry { entry, payload } }))
    }
}
