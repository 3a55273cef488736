//! Fuzzes the reader of a signer's local copy of the event log. An accepted copy must re-encode to
//! the same bytes.
//!
//! The checks are in `src/decoders/journals.rs`. Run with `scripts/fuzz SECONDS copy`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("copy")(bytes);
});
