//! A checkpoint (C2SP tlog-checkpoint): the log's name, its size and its root.
//! [`crate::LogVerifier`] and [`crate::WitnessPolicy`] verify the signatures.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::hash::Digest;
use crate::tree::TreeHead;

/// Other programs store sizes as signed 64-bit integers, so larger ones are refused.
const SIZE_LIMIT: u64 = i64::MAX.unsigned_abs();

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    /// The log's name.
    origin: String,
    head: TreeHead,
    /// The lines after the root, each with its newline.
    extensions: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    #[error("a checkpoint has three lines or more, none of them empty, each with a newline")]
    Lines,
    #[error("the size of a checkpoint is a decimal from 0 to 2^63-1 without leading zeros")]
    Size,
    #[error("the root of a checkpoint is the base64 of 32 bytes")]
    Root,
}

impl Checkpoint {
    /// Our checkpoints have no extension lines.
    pub fn new(origin: &crate::KeyName, head: TreeHead) -> Self {
        Self { origin: origin.as_str().to_owned(), head, extensions: String::new() }
    }

    pub fn origin(&self) -> &str {
        &self.origin
    }

    pub const fn head(&self) -> TreeHead {
        self.head
    }

    /// The lines after the root. The ML-DSA-44 signature doesn't cover them, so
    /// [`crate::LogVerifier`] refuses a checkpoint with any.
    pub fn extensions(&self) -> &str {
        &self.extensions
    }
}

impl FromStr for Checkpoint {
    type Err = CheckpointError;

    /// Accepts only what `Display` prints.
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

/// Reads a number from 0 to [`SIZE_LIMIT`] without leading zeros.
pub(crate) fn decimal(text: &str) -> Option<u64> {
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
    let has_leading_zero = text.len() > 1 && text.starts_with('0');
    let number = if is_number && !has_leading_zero { text.parse().ok()? } else { return None };
    (number <= SIZE_LIMIT).then_some(number)
}

pub(crate) fn base64_hash(text: &str) -> Option<Digest> {
    // 32 bytes have 44 base64 digits. Checking this first avoids decoding long texts.
    let bytes = if text.len() == 44 { STANDARD.decode(text).ok()? } else { return None };
    bytes.try_into().ok().map(Digest)
}
