//! Fuzzes the decoders of an MPC key's public key package and of public keys. An accepted package
//! must re-encode to the same bytes.
//!
//! The checks are in `src/decoders/packages.rs`. Run with `scripts/fuzz SECONDS package`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("package")(bytes);
});
