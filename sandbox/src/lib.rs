//! A complete local deployment of real processes: chain nodes, signers, servers and approvers. The
//! quick start, the sandbox, the end-to-end tests and the soak test all run on it.
//!
//! - [`regtest`] starts the chain nodes, and [`deployment`] everything else.
//! - [`journey`] has the steps from an empty deployment to a withdrawal.
//!
//! What only tests and benchmarks need is in `tests/harness`.

pub mod deployment;
pub mod installed;
pub mod invitations;
pub mod journey;
pub mod reasons;
pub mod regtest;
pub mod timeouts;
