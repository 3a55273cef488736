//! The log's format and its proofs. No I/O, no storage, and no custody rules, so servers, signers
//! and auditors verify a log with the same code. `tests/golden/` has examples of every format.
//!
//! # Example
//!
//! ```
//! use strongroom_eventlog::{Chain, Digest, Entry, Payload, Position};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // A command and the event that followed from it.
//! let payload = br#"["open-account","account-opened"]"#;
//! let entry = Entry {
//!     position: Position::FIRST,
//!     time: "2026-11-22T12:00:00.000000Z".parse()?,
//!     actor: "genesis".to_owned(),
//!     payload_root: Payload::parse(payload)?.root(),
//!     prev: Digest::ZERO,
//! };
//! let bytes = entry.encode()?;
//!
//! let mut chain = Chain::start();
//! chain.extend(&bytes, payload)?;
//! assert_eq!(chain.head().position, Position::FIRST);
//!
//! let changed_payload = br#"["open-account","account-closed"]"#;
//! assert!(Chain::start().extend(&bytes, changed_payload).is_err());
//! # Ok(())
//! # }
//! ```
//!
//! # Where to start
//!
//! - [`Entry`] and [`Payload`]: what the log consists of
//! - [`HashChain`]: verifies entries, one after another
//! - [`tree`]: proves that an entry is in a log, and that a log only grew
//! - [`Checkpoint`] and [`LogKeys`]: how a log signs its tree
//! - [`WitnessPolicy`] and [`witness`]: who else must have signed it
//! - [`Receipt`]: proves one entry to somebody who doesn't have the log
//! - [`reserves`]: proves to clients that they were counted
//! - [`export`]: a log as a file

mod chain;
mod checkpoint;
pub mod cosignature;
mod entry;
pub mod export;
mod hash;
mod log_keys;
mod note;
mod payload;
mod policy;
mod position;
mod receipt;
pub mod reserves;
mod signing;
mod timestamp;
pub mod tree;
mod verifier_key;
pub mod witness;

pub use chain::{ChainError, HashChain, Head, HeadError};
pub use checkpoint::{Checkpoint, CheckpointError};
pub use entry::{ENTRY_LIMIT, Entry, EntryError, EntryRef, MAX_INTEGER, PAYLOAD_LIMIT};
pub use hash::{Digest, DigestError, leaf_hash, node_hash, record_commitment};
pub use log_keys::{LogKeys, LogSignatureError, LogVerifier, SignedCheckpoint};
pub use note::{KeyId, NOTE_LIMIT, Note, NoteError, NoteSignature, SIGNATURES_LIMIT};
pub use payload::{Payload, PayloadError};
pub use policy::{
    Cosigner, POLICY_LIMIT, PolicyError, PolicyTextError, Witness, WitnessPolicy,
    WitnessedCheckpoint, WitnessedCheckpointError,
};
pub use position::{Position, PositionError};
pub use receipt::{CheckedReceipt, RECEIPT_LIMIT, Receipt, ReceiptError, UnprovenReceipt};
pub use signing::{SEED_BYTES, SignError, WitnessKey};
pub use timestamp::{Timestamp, TimestampError};
pub use tree::{Frontier, ProofError, Tile, Tiles, TreeHead};
pub use verifier_key::{
    KEY_NAME_LIMIT, KeyAlgorithm, KeyError, KeyName, KeyNameError, VerifierKey, WrongSignature,
};
pub use witness::{AcceptedCheckpoint, AddCheckpoint, RequestError, WitnessRefusal};
