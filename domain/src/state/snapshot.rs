//! The JSON encoding of snapshots, which contain a [`State`].
//!
//! Serde compiles megabytes of code for the state, for each type of reader and writer and in each
//! crate that uses one. So every snapshot goes through the two types here, which this crate compiles
//! once.

use crate::state::State;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Result;
use std::io::{BufReader, Read, Write};

/// Serializes a snapshot. Fails only if `out` does.
pub fn write(out: &mut dyn Write, snapshot: &impl Serialize) -> Result<()> {
    serde_json::to_writer(out, snapshot)
}

/// Serializes a snapshot in memory. An error indicates a bug.
pub fn to_vec(snapshot: &impl Serialize) -> Result<Vec<u8>> {
    let mut json = Vec::new();
    write(&mut json, snapshot).map(|()| json)
}

/// Parses a snapshot, without checking it against any log.
pub fn read<T: DeserializeOwned>(json: &mut dyn Read) -> Result<T> {
    serde_json::from_reader(BufReader::new(json))
}

/// Parses a snapshot that consists of a state alone.
// Without the attribute, each caller would compile the parser again.
#[inline(never)]
pub fn read_state(json: &mut dyn Read) -> Result<State> {
    read(json)
}
