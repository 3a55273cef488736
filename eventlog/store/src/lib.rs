//! The append-only log: the traits that every backend implements, and the backends for SQLite and
//! PostgreSQL. KurrentDB has its own crate, `eventlog/kurrentdb`, because its client takes long to
//! build and auditors don't need it.
//!
//! Readers see only durable entries, and an append is durable when it gets a response. A backend that
//! can't guarantee this any more stops for good.
//!
//! # Example
//!
//! ```
//! use strongroom_eventlog::{Digest, Entry, Payload, export::Pair};
//! use strongroom_store::{Append, AppendLog as _, Position, ReadLog as _, SqliteLog};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let payload = br#"["open-account","account-opened"]"#.to_vec();
//! let entry = Entry {
//!     position: Position::FIRST,
//!     time: "2026-11-22T12:00:00.000000Z".parse()?,
//!     actor: "genesis".to_owned(),
//!     payload_root: Payload::parse(&payload)?.root(),
//!     prev: Digest::ZERO,
//! };
//! let entries = vec![Pair { entry: entry.encode()?, payload }];
//!
//! # let directory = tempfile::tempdir()?;
//! let log = SqliteLog::open(directory.path().join("log.db"))?;
//! log.append(Append { entries, idempotency: None }).await?;
//!
//! let page = log.read_from(Position::FIRST, 100).await?;
//! assert_eq!(page[0].entry, entry);
//! # Ok(())
//! # }
//! ```
//!
//! # Where to start
//!
//! - [`ReadLog`] and [`AppendLog`]: what every log can do
//! - [`Append`] and [`Record`]: what is written and read
//! - [`LogLocation`]: opens the log that a setting names
//! - [`SqliteLog`] and [`PostgresLog`]: the backends
//! - [`inclusion`] and [`consistency`]: proofs from a stored log
//! - [`backend`]: the parts for a new backend. It must pass the tests in `eventlog/testkit/`

// The shared test code names this crate as other crates do.
#[cfg(test)]
extern crate self as strongroom_store;

mod append;
#[cfg(test)]
#[allow(dead_code, unreachable_pub, unused_imports, reason = "other crates' tests use the rest")]
#[path = "../../testkit/src/lib.rs"]
mod conformance;
pub mod copy;
mod export_file;
mod key_values;
mod location;
mod log;
mod open;
mod password;
mod postgres;
mod proof;
mod read;
mod sequencer;
mod sql;
mod sqlite;
mod tip;
mod tree;

pub use append::{Append, AppendError, Appended, ENTRIES_LIMIT, Idempotency, StoredOutcome};
pub use export_file::ExportFile;
pub use key_values::{Change, KeyValues, KeyValuesError, StoredValue};
pub use location::{LocationError, LogLocation};
pub use log::{AppendLog, BoxFuture, RawLog, RawOutcome, RawRow, ReadLog, Subscription};
pub use open::{OpenError, StoreOptions};
pub use password::Password;
pub use postgres::{PostgresAudit, PostgresLog};
pub use proof::{consistency, inclusion, tree_head};
pub use read::{PAGE_BYTES, PAGE_LIMIT, ReadError, Record};
pub use sqlite::{
    SqliteLog,
    audit::SqliteAudit,
    read_only::{ReadOnlyError, open_read_only},
};

/// Code that all backends share, also those in other crates.
pub mod backend {
    pub use crate::log::SplitLog;
    pub use crate::read::Continuity;
    pub use crate::sequencer::{AppendQueue, Batch, OutcomesByKey, Sequencer};
    pub use crate::tip::{CheckedAppend, Row, Tip};
    pub use crate::tree::{CompletedHashes, Subtree, TileSource, Tree, check_width};
}

pub use strongroom_eventlog::{self as ledger, Head, Position};
