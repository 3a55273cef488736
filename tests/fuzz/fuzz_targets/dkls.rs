//! Fuzzes the decoders of threshold ECDSA (DKLs23) messages and key shares. An accepted value must
//! re-encode to the same bytes.
//!
//! The checks are in `src/decoders/dkls.rs`. Run with `scripts/fuzz SECONDS dkls`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("dkls")(bytes);
});
