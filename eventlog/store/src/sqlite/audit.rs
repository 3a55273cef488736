//! A SQLite log that is opened only for reading, possibly while a server writes to it.

use std::path::Path;

use rusqlite::Connection;
use strongroom_eventlog::{Head, Position};

use crate::log::{BoxFuture, RawLog, RawOutcome, RawRow};
use crate::open::OpenError;
use crate::read::ReadError;
use crate::sqlite::{query, schema};

/// Opening the log verifies no entry.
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
        Ok(query::heads(&self.db)?.0)
    }

    /// See [`RawLog::raw_after`].
    pub fn raw_after(&self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError> {
        Ok(query::rows_from(&self.db, after.saturating_add(1), limit)?.rows)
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
