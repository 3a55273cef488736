//! Reads an export file, or a signer's copy of the log (`log.jsonl`), as a [`RawLog`], so that it
//! can be the source of [`crate::copy::copy`]. The entries are not verified here.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use strongroom_eventlog::export::{ExportError, ExportReader, RawEntry};
use strongroom_eventlog::{Head, Position, leaf_hash};

use crate::log::{RawLog, RawOutcome, RawRow};
use crate::open::OpenError;
use crate::read::{PAGE_BYTES, PAGE_LIMIT, ReadError};

/// A sequential reader of an exported log. An entry's position is its ordinal in the file.
///
/// A truncated last entry is ignored. A signer that is killed during a write leaves one behind, and
/// never acknowledged it.
pub struct ExportFile {
    path: PathBuf,
    reader: ExportReader<BufReader<File>>,
    /// The position of the next entry in the file.
    next: i64,
}

impl ExportFile {
    /// Opens the file at `path`, or returns [`OpenError::Unavailable`] if it can't be opened.
    pub fn open(path: &Path) -> Result<Self, OpenError> {
        Ok(Self { path: path.to_owned(), reader: reader(path)?, next: 1 })
    }

    fn rewind(&mut self) -> Result<(), ReadError> {
        let unavailable = |error: OpenError| ReadError::Unavailable { reason: error.to_string() };
        self.reader = reader(&self.path).map_err(unavailable)?;
        self.next = 1;
        Ok(())
    }

    /// Reads the next entry. Returns `None` at the end of the file.
    fn next_pair(&mut self) -> Result<Option<RawEntry>, ReadError> {
        let mut pair = RawEntry::default();
        match self.reader.read(&mut pair) {
            Ok(true) => {
                self.next += 1;
                Ok(Some(pair))
            }
            Ok(false) | Err(ExportError::Truncated { .. }) => Ok(None),
            Err(ExportError::Io(error)) => {
                Err(ReadError::Unavailable { reason: error.to_string() })
            }
            Err(error @ (ExportError::TooLong { .. } | ExportError::Newline { .. })) => {
                let position = u64::try_from(self.next).ok().and_then(Position::new);
                Err(ReadError::corrupt(position.unwrap_or(Position::LAST), error.to_string()))
            }
        }
    }

    /// Scans the whole file to find its last entry.
    fn read_head(&mut self) -> Result<Head, ReadError> {
        self.rewind()?;
        let mut head = Head::EMPTY;
        let mut position = Position::START;
        while let Some(pair) = self.next_pair()? {
            position = position.next().unwrap_or(Position::LAST);
            head = Head { position, leaf: leaf_hash(&pair.entry) };
        }
        Ok(head)
    }

    fn read_page(&mut self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError> {
        if self.next > after.saturating_add(1) {
            self.rewind()?;
        }
        let mut page = Vec::new();
        let mut bytes = 0;
        while page.len() < limit.min(PAGE_LIMIT) && bytes <= PAGE_BYTES {
            let stored_position = self.next;
            let Some(RawEntry { entry, payload }) = self.next_pair()? else { break };
            if stored_position > after {
                bytes += entry.len() + payload.len();
                page.push(RawRow { stored_position, entry, payload });
            }
        }
        Ok(page)
    }
}

fn reader(path: &Path) -> Result<ExportReader<BufReader<File>>, OpenError> {
    let file = File::open(path);
    let file = file.map_err(|error| {
        OpenError::Unavailable(format!("cannot read {}: {error}", path.display()))
    })?;
    Ok(ExportReader::new(BufReader::new(file)))
}

#[async_trait]
impl RawLog for ExportFile {
    async fn head(&mut self) -> Result<Head, ReadError> {
        self.read_head()
    }

    async fn raw_after(&mut self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError> {
        self.read_page(after, limit)
    }

    /// An export contains no stored responses.
    async fn outcomes(&mut self, _after: Position) -> Result<Vec<RawOutcome>, ReadError> {
        Ok(Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use strongroom_eventlog::export::ExportWriter;

    use super::*;
    use crate::conformance::MemoryLog;
    use crate::conformance::{BlockingAudit as _, append_after};
    use crate::copy::{CopyError, copy};
    use crate::{AppendLog, ReadLog, SqliteAudit, SqliteLog};

    async fn log(path: &Path, entries: u64) -> SqliteLog {
        let log = SqliteLog::open(path).unwrap();
        for _ in 0..entries {
            log.append(append_after(log.head(), &["a"])).await.unwrap();
        }
        log
    }

    #[tokio::test]
    async fn a_log_that_lost_its_end_gets_it_back_from_an_export() {
        let directory = tempfile::tempdir().unwrap();
        let whole = directory.path().join("whole.db");
        let backup = directory.path().join("backup.db");
        let export = directory.path().join("log.jsonl");
        let log = log(&whole, 20).await;
        let restored = SqliteLog::open(&backup).unwrap();
        copy(&mut SqliteAudit::open_read_only(&whole).unwrap(), &restored, |_| ()).await.unwrap();
        for _ in 20..35 {
            log.append(append_after(log.head(), &["a"])).await.unwrap();
        }
        SqliteAudit::open_read_only(&whole)
            .unwrap()
            .export(File::create(&export).unwrap())
            .unwrap();
        assert_eq!(restored.head().position.get(), 20);
        let mut source = ExportFile::open(&export).unwrap();
        let copied = copy(&mut source, &restored, |_| ()).await.unwrap();
        assert_eq!((copied.entries, copied.head), (15, log.head()));
        // A signer that is killed mid-write leaves a truncated entry.
        let mut file = File::options().append(true).open(&export).unwrap();
        file.write_all(b"{\"position\":36,").unwrap();
        let again = copy(&mut source, &restored, |_| ()).await.unwrap();
        assert_eq!((again.entries, again.head), (0, log.head()));
    }

    #[tokio::test]
    async fn an_export_of_another_history_is_not_taken() {
        let directory = tempfile::tempdir().unwrap();
        let log = log(&directory.path().join("log.db"), 3).await;
        let other = MemoryLog::default();
        for _ in 0..9 {
            other.append(append_after(other.head(), &["other"])).await.unwrap();
        }
        let path = directory.path().join("other.jsonl");
        let mut writer = ExportWriter::new(File::create(&path).unwrap());
        for record in other.read_from(Position::FIRST, 9).await.unwrap() {
            writer.write(&record.bytes, &record.payload).unwrap();
        }
        writer.finish().unwrap();
        let refused = copy(&mut ExportFile::open(&path).unwrap(), &log, |_| ()).await;
        assert!(matches!(refused, Err(CopyError::Diverged { .. })), "{refused:?}");
        assert_eq!(log.head().position.get(), 3);
    }
}
