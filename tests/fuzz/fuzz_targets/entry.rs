//! Fuzzes the decoder of an event log entry and its payload. An accepted entry must re-encode to
//! the same bytes, and deciding its command must not panic.
//!
//! The checks are in `src/decoders/entries.rs`. Run with `scripts/fuzz SECONDS entry`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("entry")(bytes);
});
