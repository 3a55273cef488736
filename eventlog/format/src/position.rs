//! Positions of entries in the log.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::entry::MAX_INTEGER;

/// The place of an entry in the log. The first entry has 1, and there are no gaps.
///
/// [`Position::START`] (0) is before the first entry: the head of an empty log, or of a reader that
/// has read nothing.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(try_from = "u64", into = "u64")]
pub struct Position(u64);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a position: expected 0 to {MAX_INTEGER} (2^53-1)")]
pub struct PositionError;

impl Position {
    pub const START: Self = Self(0);
    pub const FIRST: Self = Self(1);
    /// The last position that a log can have, 2^53-1.
    pub const LAST: Self = Self(MAX_INTEGER);

    /// Accepts 0 to 2^53-1.
    pub const fn new(position: u64) -> Option<Self> {
        if position <= MAX_INTEGER { Some(Self(position)) } else { None }
    }

    pub const fn get(self) -> u64 {
        self.0
    }

    /// `None` if the log is full.
    pub const fn next(self) -> Option<Self> {
        match self.0.checked_add(1) {
            Some(next) => Self::new(next),
            None => None,
        }
    }

    /// `None` at the start.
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

/// For databases, whose integers are signed.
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
