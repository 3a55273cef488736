//! Backups of key shares: splits a share's secret scalar among officers, and restores it. Uses
//! Feldman's verifiable secret sharing (the dealer's part of RFC 9591, appendix C.2). Each piece is
//! written as 24 words.
//!
//! The commitment is public and in the log, so each piece can be checked without the others. A
//! piece reveals nothing about the key, and fewer pieces than the threshold reveal nothing about
//! the share.

mod overlap;
mod pieces;

pub use overlap::ShardOverlap;
pub use pieces::{BackupError, BackupShards, Split, check, rebuild, split};

#[cfg(test)]
mod tests;
