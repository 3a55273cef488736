//! Tests of the audit tool with real, damaged and forged logs. Most run the program, as auditors
//! do.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that does not hold stops"
)]

mod balancing;
mod book;
#[path = "../../../eventlog/testkit/src/postgres.rs"]
mod cluster;
mod comparing;
mod enclaves;
mod explaining;
mod exporting;
mod forging;
mod listing;
mod parting;
mod postgres;
mod python;
mod reserves;
mod resuming;
mod segments;
mod tampering;
mod watching;
mod witnesses;
mod witnessing;
#[path = "../../../projections/tests/projections/world/mod.rs"]
#[expect(dead_code, reason = "this house is used for more elsewhere")]
mod world;

/// The program that [`book::run`] runs.
const PROGRAM: &str = env!("CARGO_BIN_EXE_strongroom-replay");
