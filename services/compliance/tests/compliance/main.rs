//! The travel rule between institutions, over mutual TLS. Each has a log and a compliance server in this process. One
//! is written in Python from the protocol's specification (`peer.py`), and misbehaves.

#![expect(clippy::unwrap_used, reason = "a test that can't go on fails")]
#![expect(clippy::indexing_slicing, reason = "missing JSON is null, and fails the assertion")]

mod bank;
#[path = "../../../../replay/tests/replay/book.rs"]
#[expect(dead_code, reason = "the audit tool's tests use more of it")]
mod book;
mod cases;
mod intake;
mod losses;
mod peer;
mod travel;
#[path = "../../../../projections/tests/projections/world/mod.rs"]
#[expect(dead_code, reason = "this house is used for more elsewhere")]
mod world;

/// The program that `book::run` runs.
const PROGRAM: &str = env!("CARGO_BIN_EXE_strongroom-compliance");
