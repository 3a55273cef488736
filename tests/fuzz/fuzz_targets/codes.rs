//! Fuzzes the reassembly of animated QR codes, which carry data to and from air-gapped signers. No
//! input may cause a panic.
//!
//! The checks are in `src/decoders/codes.rs`. Run with `scripts/fuzz SECONDS codes`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("codes")(bytes);
});
