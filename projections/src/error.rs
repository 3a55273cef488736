//! Errors of the read model.

use crate::CellError;
use strongroom_domain::{Position, UnreadableEntry};
use strongroom_store::{ReadError, ReadOnlyError};

/// Why a read model couldn't be opened or created.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The file at `path` isn't a read model. It is left in place, because it may be the only copy
    /// of unrelated data.
    #[error("{path} is not a Strongroom read model: choose another path, or delete the file")]
    NotOurs { path: String },
    /// The file at `path` has format `actual` instead of `expected`, and a read-only connection
    /// can't rebuild it.
    #[error("{path} has format {actual}, but this build reads {expected}: use the server's build")]
    Format { path: String, actual: i32, expected: i32 },
    /// SQLite reported an error.
    #[error("the read model cannot be opened: {0}")]
    Database(#[from] rusqlite::Error),
    /// The file couldn't be opened read-only.
    #[error("the read model cannot be opened: {0}")]
    ReadOnly(#[from] ReadOnlyError),
    /// The file couldn't be created or removed.
    #[error("the read model cannot be replaced: {0}")]
    Io(#[from] std::io::Error),
}

/// Why a query failed.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// Unavailable: retry later. If the error persists, delete the file and restart.
    #[error("the read model cannot be read: {0}")]
    Database(#[from] rusqlite::Error),
    /// Corrupt: no event could have written this row.
    #[error("the read model is corrupt: {0}. Delete the file, and the server will rebuild it")]
    Corrupt(String),
    /// The filter or sort order is invalid for this projection, or would read too many rows.
    #[error("{0}")]
    Filter(String),
    /// Unavailable: a new read model lacks indexes until it has caught up with the log.
    #[error("the projections are being rebuilt from the log: try again later")]
    Rebuilding,
    /// The connection is gone, because a write failed or the query's thread didn't finish.
    #[error("the read model was closed")]
    Closed,
}

/// Why an entry can't be applied to a projection.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// Unavailable: the file can't be written.
    #[error(transparent)]
    Database(rusqlite::Error),
    /// Corrupt: the entry is inconsistent with the rows, so the log or the read model is corrupt.
    #[error("{0}")]
    Misfit(String),
}

impl ApplyError {
    /// Adds the position of the entry that can't be applied.
    pub(crate) fn at(self, position: Position) -> RunError {
        match self {
            Self::Database(error) => RunError::Database(error),
            Self::Misfit(reason) => RunError::Misfit { position, reason },
        }
    }
}

impl From<rusqlite::Error> for ApplyError {
    fn from(error: rusqlite::Error) -> Self {
        if error.sqlite_error_code() == Some(rusqlite::ErrorCode::ConstraintViolation) {
            return Self::Misfit(format!("the row can't be stored ({error})"));
        }
        Self::Database(error)
    }
}

/// Why the read model stopped following the log.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The log couldn't be read.
    #[error("the read model stopped: {0}")]
    Log(#[from] ReadError),
    /// An entry couldn't be decoded.
    #[error("the read model stopped: {0}")]
    Unreadable(#[from] UnreadableEntry),
    /// Corrupt: the entry at `position` is inconsistent with earlier entries, as `reason` explains.
    #[error("the read model stopped at entry {position}: {reason}")]
    Misfit { position: Position, reason: String },
    /// Unavailable: the file can't be written.
    #[error("the read model cannot be written: {0}")]
    Database(#[from] rusqlite::Error),
    /// The write connection was closed by an earlier error or panic.
    #[error("the read model was closed")]
    Closed,
}

impl RunError {
    /// Returns whether the disk is full, or another process has locked the file. Other I/O errors
    /// suggest a failed disk, from which a server should fail over.
    pub(crate) fn is_transient(&self) -> bool {
        let Self::Database(rusqlite::Error::SqliteFailure(error, _)) = self else { return false };
        matches!(error.code, rusqlite::ErrorCode::DiskFull | rusqlite::ErrorCode::DatabaseBusy)
            // A full disk gives this code if it's the write-ahead log's index that can't grow.
            || error.extended_code.get() == rusqlite::ffi::SQLITE_IOERR_SHMSIZE
    }
}

/// The read model didn't reach a position before the deadline.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "the projections {}, and have applied {reached} of {wanted} log entries ({} %): try again later",
    if *is_unwritable { "can't be written" } else { "are catching up" },
    reached.saturating_mul(100).checked_div(*wanted).unwrap_or_default()
)]
pub struct Behind {
    /// The position that the caller waited for.
    pub wanted: u64,
    /// The position that the read model had reached.
    pub reached: u64,
    /// Whether it has yet to recover from a failed write, as on a full disk.
    pub is_unwritable: bool,
}

impl From<CellError> for QueryError {
    fn from(error: CellError) -> Self {
        Self::Corrupt(error.to_string())
    }
}

impl From<CellError> for ApplyError {
    fn from(error: CellError) -> Self {
        Self::Misfit(error.to_string())
    }
}
