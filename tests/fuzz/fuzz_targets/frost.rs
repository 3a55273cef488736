//! Fuzzes the aggregation of FROST commitments and partial signatures. It must never yield a
//! signature, nor blame a party outside the session.
//!
//! The checks are in `src/decoders/frost.rs`. Run with `scripts/fuzz SECONDS frost`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("frost")(bytes);
});
