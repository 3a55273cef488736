//! The subcommands. Each prints its result and returns an exit code, or fails with a
//! [`strongroom_replay::LogFinding`], whose fault determines the exit code.

pub(crate) mod as_of;
pub(crate) mod compare;
pub(crate) mod diff;
#[cfg(feature = "enclaves")]
pub(crate) mod enclaves;
pub(crate) mod explain;
pub(crate) mod export;
pub(crate) mod exposure;
pub(crate) mod lists;
pub(crate) mod rebuild;
pub(crate) mod receipt;
pub(crate) mod records;
pub(crate) mod report;
pub(crate) mod reserves;
pub(crate) mod verify;
pub(crate) mod witness;
