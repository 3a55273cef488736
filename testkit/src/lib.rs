//! Test support for every layer. It has no dependencies, so that it adds almost nothing to the
//! build of any crate's tests.

#![allow(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "test code, where a panic fails the test"
)]

pub mod data;
pub mod golden;
pub mod random;
pub mod repetitions;
