//! [`Position`], the sequence number by which stores, signers and proofs refer to an entry of the
//! event log.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::entry::MAX_INTEGER;

/// The sequence number of an entry in the log. Positions start at 1 and have no gaps.
///
/// [`Position::START`] (0) precedes the first entry. It is the head of an empty log, and the cursor
/// of a reader that has read nothing.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(try_from = "u64", into = "u64")]
pub struct Position(u64);

/// A number is outside the range of a [`Position`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid log position: expected 0 to {MAX_INTEGER} (2^53-1)")]
pub struct PositionError;

impl Position {
    /// The position before the first entry, 0.
    pub const START: Self = Self(0);
    /// The position of the first entry, 1.
    pub const FIRST: Self = Self(1);
    /// The highest possible position, 2^53-1.
    pub const LAST: Self = Self(MAX_INTEGER);

    /// Creates a position, or returns `None` if it exceeds [`Self::LAST`].
    pub const fn new(position: u64) -> Option<Self> {
        if position <= MAX_INTEGER { Some(Self(position)) } else { None }
    }

    /// Returns the position as an integer.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the following position, or `None` for [`Self::LAST`].
    pub const fn next(self) -> Option<Self> {
        match self.0.checked_add(1) {
            Some(next) => Self::new(next),
            None => None,
        }
    }

    /// Returns the preceding position, or `None` for [`Self::START`].
    pub const fn previous(self) -> Option<Self> {
        match self.0.checked_sub(1) {
            Some(previous) => Some(Self(previous)),
            None => None,
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

impl TryFrom<u64> for Position {
    type Error = PositionError;

    fn try_from(position: u64) -> Result<Self, PositionError> {
        Self::new(position).ok_or(PositionError)
    }
}

/// Converts from a database integer, which is signed.
impl TryFrom<i64> for Position {
    type Error = PositionError;

    fn try_from(position: i64) -> Result<Self, PositionError> {
        u64::try_from(position).map_err(|_| PositionError)?.try_into()
    }
}

impl From<Position> for u64 {
    fn from(position: Position) -> Self {
        position.0
    }
}
