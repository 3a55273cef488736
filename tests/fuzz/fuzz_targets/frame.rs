//! Fuzzes the framing of the byte stream between server and signer. The decoded frames must
//! re-encode to the same bytes.
//!
//! The checks are in `src/decoders/frames.rs`. Run with `scripts/fuzz SECONDS frame`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("frame")(bytes);
});
