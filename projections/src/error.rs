//! Errors of the read model.

use strongroom_domain::{Position, UnreadableEntry};
use strongroom_store::{ReadError, ReadOnlyError};

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The file isn't removed, because it may be the only copy of unrelated data.
    #[error("{path} is not a read model of Strongroom: name another file, or remove it yourself")]
    NotOurs { path: String },
    /// Another build created the file, and this program only reads it.
    #[error("{path} has format {actual}, but this build reads {expected}: use the server's build")]
    Format { path: String, actual: i32, expected: i32 },
    #[error("the read model cannot be opened: {0}")]
    Database(#[from] rusqlite::Error),
    #[error("the read model cannot be opened: {0}")]
    ReadOnly(#[from] ReadOnlyError),
    #[error("the read model cannot be replaced: {0}")]
    Io(#[from] std::io::Error),
}

/// A value doesn't fit a column.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ColumnError {
    #[error("{column} can't be `{value}`: expected a lower-case hyphenated UUID")]
    NotId { column: &'static str, value: String },
    #[error("{column} can't be `{value}`: expected {}", allowed.join(", "))]
    NotAllowed { column: &'static str, value: String, allowed: &'static [&'static str] },
    #[error("{column} can't be `{value}`: expected a whole number")]
    NotInteger { column: &'static str, value: String },
    #[error("{column} can't be `{value}`: expected true or false")]
    NotBoolean { column: &'static str, value: String },
    #[error("rows can't be filtered by {column}")]
    NotFilterable { column: &'static str },
    /// A JSON value or a stored cell isn't of the column's kind.
    #[error("{column} can't be {value}")]
    WrongKind { column: &'static str, value: String },
}

/// Why a query failed.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// Unavailable: try again later. If it stays, remove the file and start again.
    #[error("the read model cannot be read: {0}")]
    Database(#[from] rusqlite::Error),
    /// Corrupt: no event could have written this row.
    #[error(
        "the read model is corrupt: {0}. Remove the file: the server creates it again from the log"
    )]
    Corrupt(String),
    /// The projection has no such column, or the column no such value.
    #[error("{0}")]
    Filter(String),
    #[error("the read model was closed")]
    Closed,
}

/// Why an entry can't be applied to a projection.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// Unavailable: the file can't be written.
    #[error(transparent)]
    Database(rusqlite::Error),
    /// Corrupt: the entry doesn't fit the rows, so the log or the read model is corrupt.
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

/// An event doesn't fit a row: a cell is missing or malformed, or a number would overflow or
/// underflow.
///
/// [`Rows::change`](crate::Rows::change) reports this as [`ApplyError::Misfit`], naming the row.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the event doesn't fit the row")]
pub struct RowMisfit;

/// Why the read model stopped following the log.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("the read model stops: {0}")]
    Log(#[from] ReadError),
    #[error("the read model stops: {0}")]
    Unreadable(#[from] UnreadableEntry),
    /// Corrupt: the entry doesn't fit the entries before it.
    #[error("the read model stops at entry {position}: {reason}")]
    Misfit { position: Position, reason: String },
    /// Unavailable: the file can't be written.
    #[error("the read model cannot be written: {0}")]
    Database(#[from] rusqlite::Error),
    #[error("the read model was closed")]
    Closed,
}

/// The read model didn't reach a position in time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "the projections are being brought up to date, and have {reached} of {wanted} log entries ({} %): \
     try again later",
    reached.saturating_mul(100).checked_div(*wanted).unwrap_or_default()
)]
pub struct Behind {
    pub wanted: u64,
    pub reached: u64,
}
