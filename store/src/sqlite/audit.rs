//! A SQLite log that is opened only for reading, possibly while a server writes to it.

use std::io::Write;
use std::path::Path;

use rusqlite::{Connection, params};
use strongroom_ledger::export::{ExportError, Writer};
use strongroom_ledger::{Head, Position};

use crate::append::StoredOutcome;
use crate::log::BoxFuture;
use crate::log::{RawLog, RawOutcome, RawRow};
use crate::open::OpenError;
use crate::read::{PAGE_LIMIT, ReadError, Record};
use crate::sqlite::{query, schema};

/// Opening the log verifies no entry. [`Self::verify_all`] does.
pub struct SqliteAudit {
    db: Connection,
}

impl SqliteAudit {
    /// Opens the log, which can also be on a read-only medium.
    pub fn open_read_only(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        schema::check_sqlite()?;
        Ok(Self { db: schema::reader(path.as_ref())? })
    }

    /// The head that the file claims to have.
    pub fn head(&self) -> Result<Head, ReadError> {
        query::head(&self.db)
    }

    /// Returns a page of checked entries; see [`crate::ReadLog::read_from`].
    pub fn read_from(&self, from: Position, limit: usize) -> Result<Vec<Record>, ReadError> {
        query::read_from(&self.db, from, limit, self.head()?.position)
    }

    /// The stored answer for a key; see [`crate::ReadLog::outcome`].
    pub fn outcome(&self, caller: &str, key: &str) -> Result<Option<StoredOutcome>, ReadError> {
        query::outcome(&self.db, caller, key)
    }

    /// See [`RawLog::raw_after`].
    pub fn raw_after(&self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError> {
        let sql = "SELECT position, entry, payload FROM entries WHERE position > ?1
                   ORDER BY position LIMIT ?2";
        let mut statement = self.db.prepare_cached(sql)?;
        let rows = statement.query_map(params![after, crate::sql::page_rows(limit)], |row| {
            Ok(RawRow { stored_position: row.get(0)?, entry: row.get(1)?, payload: row.get(2)? })
        })?;
        Ok(rows.collect::<Result<_, _>>()?)
    }

    /// Verifies all entries, under which position they are stored, the tree, and the head.
    pub fn verify_all(&self) -> Result<Head, ReadError> {
        query::verify_all(&self.db)
    }

    /// Writes the log without checks as an export, and returns the number of entries.
    pub fn export<W: Write>(&self, out: W) -> Result<u64, AuditExportError> {
        let mut writer = Writer::new(out);
        let mut after = 0;
        let mut count = 0;
        loop {
            let page = self.raw_after(after, PAGE_LIMIT)?;
            for row in &page {
                writer.write(&row.entry, &row.payload)?;
                after = row.stored_position;
                count += 1;
            }
            if page.is_empty() {
                writer.finish()?;
                return Ok(count);
            }
        }
    }
}

/// Reads on the caller's thread, because a page is short.
impl RawLog for SqliteAudit {
    fn head(&mut self) -> BoxFuture<'_, Result<Head, ReadError>> {
        Box::pin(std::future::ready(Self::head(self)))
    }

    fn raw_after(
        &mut self,
        after: i64,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<RawRow>, ReadError>> {
        Box::pin(std::future::ready(Self::raw_after(self, after, limit)))
    }

    fn outcomes(&mut self, after: Position) -> BoxFuture<'_, Result<Vec<RawOutcome>, ReadError>> {
        Box::pin(async move { query::outcomes(&self.db, after) })
    }
}

#[derive(Debug, thiserror::Error)]
pub enum AuditExportError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(#[from] ExportError),
}
