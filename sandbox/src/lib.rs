//! A complete local deployment of real processes: chain nodes, signers, servers and approvers. The
//! quick start, the sandbox, the end-to-end tests and the soak test all run on it.
//!
//! - [`regtest`] starts the chain nodes, and [`deployment`] everything else.
//! - [`journey`] has the steps from an empty deployment to a withdrawal.
//! - [`logged`] reads the events in a deployment's log.
//! - [`browser`] drives the console.

pub mod approving;
pub mod browser;
pub mod cursors;
pub mod custodian;
pub mod deployment;
pub mod hosts;
pub mod hsm_hang;
pub mod installed;
pub mod invitations;
pub mod journey;
pub mod logged;
pub mod mirror_lag;
pub mod patroni;
pub mod reasons;
pub mod regtest;
pub mod soak;
pub mod timeouts;
pub mod withdrawals;
