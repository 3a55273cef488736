//! The Strongroom signer: a service that holds wallet keys and signs only what the event log
//! authorizes.
//!
//! A signer doesn't trust the server. It keeps and verifies its own copy of the log, and derives
//! everything that it signs from that copy. It also acts as a *witness*, cosigning checkpoints of
//! the log. The server connects to the signer, which opens outbound connections only to reach its
//! key stores, such as Vault or AWS KMS.
//!
//! # Example
//!
//! ```
//! use strongroom_domain::{SignerId, Timestamp, protocol::LogEntry};
//! use strongroom_signer::follower::{Follower, JournalState, TrustAnchor};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let log = std::fs::read_to_string("tests/life/log.jsonl")?;
//! # let mut lines = log.lines().map(str::to_owned);
//! # let entry = lines.next().ok_or("the log is empty")?;
//! # let payload = lines.next().ok_or("the log is empty")?;
//! # let copy = tempfile::NamedTempFile::new()?;
//! # let now: Timestamp = "2100-01-01T00:00:00.000000Z".parse()?;
//! // The server sends each entry with its payload.
//! let first = LogEntry { entry, payload };
//! let pinned = TrustAnchor {
//!     genesis: strongroom_eventlog::leaf_hash(first.entry.as_bytes()),
//!     signer: SignerId(uuid::Uuid::from_u128(1)),
//!     identity_key: [1; 32],
//!     witness_key: [2; 32],
//! };
//! let mut follower = Follower::open(copy.path(), JournalState::default(), pinned, now, None)?;
//!
//! // The server can't change what users signed.
//! let payload = first.payload.replace("\"test-house\"", "\"other\"");
//! let changed = LogEntry { payload, ..first.clone() };
//! assert!(follower.extend(&[changed], now).is_err());
//!
//! follower.extend(&[first], now)?;
//! assert_eq!(follower.head().position.get(), 1);
//! # Ok(())
//! # }
//! ```
//!
//! # Where to start
//!
//! - [`handlers`]: handles the server's requests
//! - [`follower`]: verifies and applies the log
//! - [`check`]: compares a transaction with what was approved
//! - [`signing_history`]: records what may have been signed
//! - [`spending_limits`]: caps what is signed in a day, whatever the log authorizes
//! - [`threshold`] and [`strongroom_keystore`]: MPC keys and HSM keys
//! - [`strongroom_shards`]: splits a key share into backup shards for security officers

pub mod airgap;
mod archive_file;
pub mod arrivals;
pub mod channel;
pub mod check;
pub mod config;
pub mod cosigner;
#[cfg(feature = "threshold-ecdsa")]
pub mod dkls;
pub mod enclave;
pub mod follower;
pub mod frost;
pub mod handlers;
pub mod identity;
pub mod journal;
pub mod latest_checkpoint;
pub mod log_copy;
pub mod offline;
pub mod own_address;
pub mod pinned;
pub mod required_positions;
pub mod rollback;
pub mod roots;
pub mod shard_overlap;
pub mod shares;
pub mod signing_history;
pub mod snapshot;
pub mod spending_limits;
pub mod threshold;
pub mod transport;
pub mod witness_progress;

/// An error that is only displayed to the user, so callers never need to match on it.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;
