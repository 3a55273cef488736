//! Fuzzes the parser of PSBTs from a cosigner's device or another wallet. An accepted PSBT's
//! transaction must survive a round trip through our encoding.
//!
//! The checks are in `src/decoders/transactions.rs`. Run with `scripts/fuzz SECONDS psbt`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("psbt")(bytes);
});
