//! Integration tests for how a signer follows the event log: cosigning, required cosignatures,
//! rollbacks, snapshots and offline signing sessions. Most call a real signer in-process with the
//! server's messages; the fixture is in [`home`].
//!
//! A *checkpoint* is the log's signed size and Merkle root. A *witness* cosigns checkpoints that
//! extend the last one it saw. Signers are witnesses, and act only on entries that enough witnesses
//! have cosigned, so that a compromised server can't show one signer a private fork.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::wildcard_enum_match_arm,
    reason = "tests: a panic is how they speak"
)]

mod cold;
mod cosigning;
mod full_disk;
mod home;
mod offline_sessions;
mod required_witnesses;
mod rollbacks;
mod signing;
mod snapshots;
mod steps;
mod unreadable;
