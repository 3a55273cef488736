//! Backups of key shares: splits a share's secret scalar among officers, and restores it. Uses
//! Feldman's verifiable secret sharing (the dealer's part of RFC 9591, appendix C.2). Each shard is
//! written as 24 words.
//!
//! The commitment is public and in the log, so each shard can be checked without the others. A
//! shard reveals nothing about the key, and fewer shards than the threshold reveal nothing about
//! the share.

mod overlap;
mod shards;

pub use overlap::ShardOverlap;
pub use shards::{BackupError, BackupShards, Split, check, rebuild, split};

#[cfg(test)]
mod tests;
