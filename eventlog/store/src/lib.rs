//! Storage for Strongroom's append-only event log: the traits that every backend implements, and
//! the SQLite and PostgreSQL backends.
//!
//! The entry format and proofs are defined in `strongroom_eventlog`. The KurrentDB backend is a
//! separate crate, `eventlog/kurrentdb`, because its client is slow to build and auditors don't
//! need it.
//!
//! Readers see only durable entries, and an append is durable by the time it is acknowledged. A
//! backend that can no longer guarantee this stops permanently.
//!
//! # Example
//!
//! ```
//! use strongroom_eventlog::{Digest, Entry, Payload, export::RawEntry};
//! use strongroom_store::{Append, AppendLog as _, Position, ReadLog as _, SqliteLog};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let payload = br#"["open_account","account.opened"]"#.to_vec();
//! let entry = Entry {
//!     position: Position::FIRST,
//!     time: "2026-11-22T12:00:00.000000Z".parse()?,
//!     actor: "genesis".to_owned(),
//!     payload_root: Payload::parse(&payload)?.root(),
//!     prev: Digest::ZERO,
//! };
//! let entries = vec![RawEntry { entry: entry.encode()?, payload }];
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
//! - [`ReadLog`] and [`AppendLog`]: the interface of every backend
//! - [`Append`] and [`Record`]: the units of writing and reading
//! - [`LogLocation`]: opens the log at a configured location
//! - [`SqliteLog`] and [`PostgresLog`]: the backends
//! - [`inclusion`] and [`consistency`]: Merkle proofs from a stored log
//! - [`backend`]: building blocks for a new backend, which must pass the conformance tests in
//!   `eventlog/testkit/`

// The shared conformance tests refer to this crate by its external name.
#[cfg(test)]
extern crate self as strongroom_store;

mod append;
#[cfg(test)]
#[allow(dead_code, unreachable_pub, unused_imports, reason = "other crates' tests use the rest")]
#[path = "../../testkit/src/lib.rs"]
mod conformance;
pub mod copy;
mod key_values;
mod location;
mod log;
mod open;
mod password;
mod postgres;
mod proof;
mod read;
mod recent;
mod sequencer;
mod sql;
mod sqlite;
mod tip;
mod tree;

pub use append::{Append, AppendError, Appended, ENTRIES_LIMIT, Idempotency, StoredOutcome};
/// Implementations of this crate's traits need this attribute.
pub use async_trait::async_trait;
pub use key_values::{KeyValueChange, KeyValues, KeyValuesError, StoredValue};
pub use location::{LocationError, LogLocation};
pub use log::{AppendLog, BoxFuture, RawLog, RawOutcome, RawRow, ReadLog, Subscription};
pub use open::{OpenError, StoreOptions};
pub use password::Password;
pub use postgres::{PostgresAudit, PostgresLog};
pub use proof::{consistency, frontier, inclusion, tree_head};
pub use read::{PAGE_BYTES, PAGE_LIMIT, ReadError, Record};
pub use sqlite::{
    SqliteLog,
    audit::SqliteAudit,
    read_only::{ReadOnlyError, open_read_only},
};

/// Building blocks shared by all backends, including those in other crates.
pub mod backend {
    pub use crate::log::SplitLog;
    pub use crate::read::Continuity;
    pub use crate::sequencer::{AppendQueue, Batch, OutcomesByKey, Sequencer};
    pub use crate::tip::{CheckedAppend, Row, Tip};
    pub use crate::tree::{CompletedHashes, Subtree, TileSource, Tree, check_width};
}

pub use strongroom_eventlog::{self as eventlog, Head, Position};
