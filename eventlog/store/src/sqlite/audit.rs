//! Read-only access to a SQLite log for audit tools, possibly while a server writes to it.

use std::path::Path;

use async_trait::async_trait;
use rusqlite::Connection;
use strongroom_eventlog::{Head, Position};

use crate::log::{RawLog, RawOutcome, RawRow};
use crate::open::OpenError;
use crate::read::ReadError;
use crate::sqlite::{query, schema};

/// A [`RawLog`] on SQLite. Opening it verifies no entries.
pub struct SqliteAudit {
    db: Connection,
}

impl SqliteAudit {
    /// Opens the log at `path`, which may be on a read-only medium.
    pub fn open_read_only(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        schema::check_sqlite()?;
        Ok(Self { db: schema::reader(path.as_ref())? })
    }

    /// Returns the stored head, without checking it against the entries.
    pub fn head(&self) -> Result<Head, ReadError> {
        Ok(query::heads(&self.db)?.0)
    }

    /// The blocking equivalent of [`RawLog::raw_after`].
    pub fn raw_after(&self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError> {
        Ok(query::rows_from(&self.db, after.saturating_add(1), limit)?.rows)
    }
}

/// Reads block the caller's thread, which is acceptable because pages are small.
#[async_trait]
impl RawLog for SqliteAudit {
    async fn head(&mut self) -> Result<Head, ReadError> {
        Self::head(self)
    }

    async fn raw_after(&mut self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError> {
        Self::raw_after(self, after, limit)
    }

    async fn outcomes(&mut self, after: Position) -> Result<Vec<RawOutcome>, ReadError> {
        query::outcomes(&self.db, after)
    }
}
