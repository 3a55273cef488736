//! How a log is opened, and why it can't be.

use std::path::PathBuf;
use std::time::Duration;

use crate::read::ReadError;

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Unavailable: another process writes to this log.
    #[error("another process has this log open for writing: it holds the lock on {path}")]
    Locked { path: PathBuf },
    /// This program links a SQLite version that can corrupt a log.
    #[error("this program uses SQLite {actual}, but needs at least {least}")]
    SqliteTooOld {
        /// Such as 3051003 for 3.51.3.
        actual: i32,
        least: i32,
    },
    #[error("this is not a log of Strongroom")]
    NotALog,
    #[error("this log has format {actual}, expected format {expected}")]
    Format { actual: i32, expected: i32 },
    /// Refused: a human must change the log's location, its options, or the database's settings.
    #[error("{0}")]
    Refused(String),
    /// Corrupt: the log is invalid. Stop and alert an operator.
    #[error(transparent)]
    Corrupt(ReadError),
    /// Unavailable: try again later.
    #[error("the log cannot be opened now: {0}")]
    Unavailable(String),
}

impl From<std::io::Error> for OpenError {
    fn from(error: std::io::Error) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<ReadError> for OpenError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Unavailable { reason } => Self::Unavailable(reason),
            ReadError::Closed => Self::Unavailable(error.to_string()),
            ReadError::Corrupt { .. } | ReadError::Chain(_) => Self::Corrupt(error),
        }
    }
}

/// How a log is used. The defaults acknowledge each append as soon as possible.
#[derive(Clone)]
pub struct StoreOptions {
    /// How many appends can wait. Further ones are refused immediately.
    pub queue: usize,
    /// How many appends can share one fsync.
    pub batch: usize,
    /// The longest pause between two commits on SQLite while many callers append at once. With a pause, more of them
    /// share a commit, which saves processor time. A single caller never waits.
    pub max_commit_pause: Duration,
    /// How many callers can read at the same time.
    pub readers: usize,
    /// The file with the database's password, mode 0600. SQLite needs none.
    pub password_file: Option<PathBuf>,
}

impl Default for StoreOptions {
    fn default() -> Self {
        let max_commit_pause = Duration::ZERO;
        Self { queue: 4096, batch: 1024, max_commit_pause, readers: 4, password_file: None }
    }
}
