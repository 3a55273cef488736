//! Fuzzes the decoder of a signer's state snapshot. No input may cause a panic.
//!
//! The checks are in `src/decoders/entries.rs`. Run with `scripts/fuzz SECONDS snapshot`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("snapshot")(bytes);
});
