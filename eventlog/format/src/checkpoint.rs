//! The body of a checkpoint (C2SP tlog-checkpoint): a log's name (its *origin*), and the size and
//! root hash of its Merkle tree.
//!
//! This module only parses and formats the text. [`crate::LogVerifier`] and
//! [`crate::WitnessPolicy`] verify the signatures on it.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::hash::Digest;
use crate::tree::TreeHead;

/// The largest accepted size, because other implementations store sizes as signed 64-bit integers.
const SIZE_LIMIT: u64 = i64::MAX.unsigned_abs();

/// The unsigned body of a checkpoint, which commits to the log's contents at one size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    /// The log's name.
    origin: String,
    head: TreeHead,
    /// The extension lines after the root hash, each with its trailing newline.
    extensions: String,
}

/// Why a string is not a [`Checkpoint`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    /// There are fewer than three lines, a line is empty, or the last newline is missing.
    #[error("a checkpoint must have at least three non-empty lines, each ending in a newline")]
    Lines,
    /// The second line is not a canonical decimal in range.
    #[error("a checkpoint's size must be a decimal from 0 to 2^63-1 without leading zeros")]
    Size,
    /// The third line is not a base64-encoded hash.
    #[error("a checkpoint's root hash must be 32 bytes in base64")]
    Root,
}

impl Checkpoint {
    /// Creates a checkpoint without extension lines, which our logs never use.
    pub fn new(origin: &crate::KeyName, head: TreeHead) -> Self {
        Self { origin: origin.as_str().to_owned(), head, extensions: String::new() }
    }

    /// Returns the log's name.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    /// Returns the tree size and root hash.
    pub const fn head(&self) -> TreeHead {
        self.head
    }

    /// Returns the extension lines after the root hash.
    ///
    /// The ML-DSA-44 signature doesn't cover them, so [`crate::LogVerifier`] rejects a checkpoint
    /// that has any.
    pub fn extensions(&self) -> &str {
        &self.extensions
    }
}

impl FromStr for Checkpoint {
    type Err = CheckpointError;

    /// Accepts only the canonical form that `Display` produces.
    fn from_str(text: &str) -> Result<Self, CheckpointError> {
        let lines = text.strip_suffix('\n').ok_or(CheckpointError::Lines)?;
        if lines.split('\n').any(str::is_empty) {
            return Err(CheckpointError::Lines);
        }
        let mut parts = text.splitn(4, '\n');
        let mut next = || parts.next().ok_or(CheckpointError::Lines);
        let origin = next()?;
        let size = next()?;
        let root = next()?;
        let extensions = next()?;
        let size = decimal(size).ok_or(CheckpointError::Size)?;
        let root = base64_hash(root).ok_or(CheckpointError::Root)?;
        let head = TreeHead { size, root };
        Ok(Self { origin: origin.to_owned(), head, extensions: extensions.to_owned() })
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let root = STANDARD.encode(self.head.root.as_bytes());
        write!(out, "{}\n{}\n{root}\n{}", self.origin, self.head.size, self.extensions)
    }
}

/// Parses a decimal from 0 to [`SIZE_LIMIT`] without a sign or leading zeros.
pub(crate) fn decimal(text: &str) -> Option<u64> {
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
    let has_leading_zero = text.len() > 1 && text.starts_with('0');
    let number = if is_number && !has_leading_zero { text.parse().ok()? } else { return None };
    (number <= SIZE_LIMIT).then_some(number)
}

/// Parses a hash in padded standard base64.
pub(crate) fn base64_hash(text: &str) -> Option<Digest> {
    // 32 bytes encode to 44 characters. Checking the length first avoids decoding oversized input.
    let bytes = if text.len() == 44 { STANDARD.decode(text).ok()? } else { return None };
    bytes.try_into().ok().map(Digest)
}
