//! What end-to-end tests and benchmarks need besides the deployment in [`strongroom_sandbox`]. None
//! of it is shipped.
//!
//! - [`prelude`] adds the [`steps`] and assertions of tests to the sandbox's types.
//! - [`simulators`] has the chain nodes that the sandbox never starts.
//! - [`compliance`] runs a compliance server.
//! - [`browser`] drives the console.
//! - [`soak`] and [`withdrawals`] put a deployment under load, with and without failures.
//! - [`hosts`], [`patroni`], [`lagging_node`] and [`hsm_hang`] make its infrastructure fail.
//! - [`logged`] reads the events in its log.
//!
//! As in the sandbox, functions panic on any failure.

#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    reason = "a failed step is a failed test"
)]

pub mod auto_approvers;
pub mod browser;
pub mod compliance;
pub mod cursors;
pub mod custodian;
pub mod fresh_host;
pub mod hosts;
pub mod hsm_hang;
pub mod lagging_node;
pub mod logged;
pub mod mirror_lag;
pub mod monitoring;
pub mod nginx;
pub mod offline_testnet;
pub mod patroni;
pub mod prelude;
pub mod production;
pub mod real_contracts;
pub mod reasons;
pub mod redundancy;
pub mod regulator;
pub mod simulators;
pub mod soak;
pub mod steps;
pub mod synthetic_chain;
pub mod withdrawals;
pub mod witnesses;
