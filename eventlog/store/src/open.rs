//! The options for opening an event log and the errors from doing so, shared by all backends.

use std::path::PathBuf;
use std::time::Duration;

use crate::read::ReadError;

/// The reason why a log could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Unavailable: another process has this log open for writing.
    #[error("another process has this log open for writing: it holds the lock on {path}")]
    Locked {
        /// The lock file for SQLite, or a description of the database for a database server.
        path: PathBuf,
    },
    /// This binary links a SQLite version that can corrupt a log.
    #[error("this binary uses SQLite {actual}, but needs at least {min}")]
    SqliteTooOld {
        /// The linked version in SQLite's numeric form, such as 3051003 for 3.51.3.
        actual: i32,
        /// The minimum version, in the same form.
        min: i32,
    },
    /// The file or database doesn't contain an event log.
    #[error("this is not a Strongroom event log")]
    NotALog,
    /// The log's storage format is not the one that this binary supports.
    #[error("this log has format {actual}, expected format {expected}")]
    Format {
        /// The format version recorded in the log.
        actual: i32,
        /// The supported format version.
        expected: i32,
    },
    /// Retrying won't help: an operator must fix the log's location, its options or the database's
    /// settings.
    #[error("{0}")]
    Refused(String),
    /// The log is corrupt. Stop and alert an operator.
    #[error(transparent)]
    Corrupt(ReadError),
    /// A possibly transient failure. Retry later.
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

/// Tuning options and credentials for a log. The defaults minimize the latency of each append.
#[derive(Clone)]
pub struct StoreOptions {
    /// The capacity of the append queue. Appends are rejected immediately while it is full.
    pub queue: usize,
    /// The maximum number of appends in one group commit, which shares a single fsync.
    pub batch: usize,
    /// The longest pause between two SQLite commits under concurrent load.
    ///
    /// Pausing lets more appends share a commit, which saves CPU time. A lone caller is never
    /// delayed.
    pub max_commit_pause: Duration,
    /// For how long an appended entry is served from memory. Zero disables that cache.
    ///
    /// Tampering with an entry in the database goes unnoticed for this long.
    pub cache_appended_for: Duration,
    /// The size of the SQLite writer's page cache, in KiB. It mostly holds the index of idempotency
    /// keys.
    pub writer_cache_kib: u32,
    /// The number of connections for concurrent reads.
    pub readers: usize,
    /// The file that holds the database password, with mode 0600. Unused for SQLite.
    pub password_file: Option<PathBuf>,
}

impl Default for StoreOptions {
    fn default() -> Self {
        let max_commit_pause = Duration::ZERO;
        Self {
            queue: 4096,
            batch: 1024,
            max_commit_pause,
            cache_appended_for: Duration::ZERO,
            writer_cache_kib: 64 * 1024,
            readers: 4,
            password_file: None,
        }
    }
}
