//! What signers and auditors run to verify the server's log. No other layer depends on it.

pub mod audit;
pub mod deployment;
