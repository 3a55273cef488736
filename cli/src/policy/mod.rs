//! The policy: its commands, and its file format.

pub(crate) mod command;
pub mod file;

pub use command::read_policy;
