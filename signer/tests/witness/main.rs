//! Tests the signer as a witness, and which cosignatures it requires before it acts. Calls a real
//! signer with the server's messages, without a network.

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
mod snapshots;
mod steps;
mod unreadable;
