//! The regulator's program on real exports, with a PostgreSQL server of its own. The exports are of the log that the
//! audit tool's tests use (`book`).
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that does not hold stops"
)]

#[path = "../../../../replay/tests/replay/book.rs"]
#[expect(dead_code, reason = "the audit tool's tests use more of it")]
mod book;
#[path = "../../../../eventlog/testkit/src/postgres.rs"]
mod cluster;
mod reading;
#[path = "../../../../replay/tests/replay/witnesses.rs"]
#[expect(dead_code, reason = "the audit tool's tests use more of it")]
mod witnesses;
#[path = "../../../../projections/tests/projections/world/mod.rs"]
#[expect(dead_code, reason = "the tests of reports use more of it")]
mod world;

/// The program that [`book::run`] runs.
const PROGRAM: &str = env!("CARGO_BIN_EXE_strongroom-regulator");
