//! The in-process fixture for the tests of all crates. Tests that need real processes use the
//! sandbox instead.
//!
//! Start from [`TestLedger`], an in-memory event log; [`TestLedger::funded`] comes with keys,
//! wallets and deposits. [`names`] has the well-known IDs, [`genesis`] the configurations, and
//! [`commands`] and [`builders`] the commands to execute. [`observers`] signs attestations
//! and scans, [`compliance`] screening results, and [`mainnet`] prepares a configuration for real
//! funds.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    clippy::needless_pass_by_value,
    clippy::return_self_not_must_use,
    clippy::wildcard_enum_match_arm,
    clippy::wildcard_imports,
    reason = "test code, where a panic fails the test"
)]

pub mod builders;
pub mod checkpoints;
pub mod commands;
pub mod compliance;
pub mod gate;
pub mod genesis;
pub mod institution;
mod invariants;
pub mod ledger;
pub mod mainnet;
pub mod names;
pub mod observers;
pub mod passkeys;
mod scenarios;
pub mod signed_orders;
pub mod subsidies;

pub use ledger::TestLedger;
