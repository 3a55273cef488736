//! Fuzzes the decryption of a signer's files at rest. Only the original ciphertext may decrypt.
//!
//! The checks are in `src/decoders/envelopes.rs`. Run with `scripts/fuzz SECONDS envelope`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("envelope")(bytes);
});
