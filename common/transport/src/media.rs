//! The names of the files that key custodians carry to and from air-gapped signers. Each has its
//! signer's ID, so several signers can share a directory.

use std::fmt::Display;

/// Returns the name of the file that carries the log to a signer. It consists of
/// [compressed blocks](crate::blocks), in which each line is a request with log entries or a checkpoint.
pub fn log_file(signer: impl Display) -> String {
    format!("log-{signer}.blocks")
}

/// Returns the name of the file with the signed responses of a signer's latest offline session.
pub fn responses_file(signer: impl Display) -> String {
    format!("responses-{signer}.json")
}

/// Returns whether `name` is some signer's [`responses_file`].
pub fn is_responses_file(name: &str) -> bool {
    name.strip_suffix(".json").is_some_and(|stem| stem.starts_with("responses-"))
}
