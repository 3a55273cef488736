//! Tests `strongroom-mirror` on real exports, with its own PostgreSQL server. The exports are of
//! the sample log in `chains/testkit`.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that does not hold stops"
)]

mod agreement;
mod following;
mod reading;

const PROGRAM: &str = env!("CARGO_BIN_EXE_strongroom-mirror");

/// Runs `strongroom-mirror`, and returns its exit code and output.
fn run(arguments: &[&str]) -> (i32, String) {
    strongroom_store_testkit::run_binary(PROGRAM, arguments)
}
