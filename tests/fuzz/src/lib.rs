//! Fuzz harnesses for the decoders of untrusted input (docs/internals/fuzzing.md).
//!
//! The harnesses are in [`decoders`]. `scripts/fuzz` runs them under libFuzzer.

pub mod decoders;

// `decoders` includes source files by path, and those expect these modules in the crate's root.
use {decoders::private, strongroom_signer::threshold};
