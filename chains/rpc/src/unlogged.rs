//! The query and result of [`ChainNode::find_attempt`](crate::ChainNode::find_attempt), which finds
//! a transaction that was signed and broadcast without the server.
//!
//! An *attempt* is one of a transfer's transactions. The event log records it before it is signed,
//! so the log can lack the signatures of one that is on the chain.

use alloy_primitives::Signature;
use strongroom_domain::{Address, Bytes, Timestamp, Txid, wallet::ConflictKey};

/// What identifies an attempt without its signatures.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AttemptQuery {
    /// The txid, unless it depends on the signatures.
    pub id: Option<Txid>,
    /// The sending address. Only needed to find an attempt by its nonce.
    pub from: Option<Address>,
    /// What the attempt uses up, so that no other can confirm: a UTXO, a nonce, or on Solana the
    /// transfer's unique receipt account.
    pub conflict_key: ConflictKey,
    /// The earliest time at which it can have been signed.
    pub not_before: Timestamp,
}

/// A transaction that matches an [`AttemptQuery`]. It may be a different one with the same conflict
/// key, and the node may lie, so the caller must verify it against the attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FoundTransaction {
    /// The serialized transaction.
    Raw(Bytes),
    /// Its ECDSA signature `r ‖ s`, where nodes return transactions as JSON.
    Signature([u8; 64]),
}

impl FoundTransaction {
    /// Parses a hex-encoded signature, ignoring any recovery byte. Converts it to the low-*s* form
    /// that the log requires, because Tron accepts both.
    pub(crate) fn from_signature(digits: &str) -> Option<Self> {
        let bytes = hex::decode(digits).ok()?;
        let signature = Signature::from_bytes_and_parity(bytes.get(..64)?, false).normalized_s();
        signature.as_bytes().first_chunk().copied().map(Self::Signature)
    }
}
