//! Fuzzes requests to the halt port. None may verify unless a security officer signed it.
//!
//! The checks are in `src/decoders/halts.rs`. Run with `scripts/fuzz SECONDS halt`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("halt")(bytes);
});
