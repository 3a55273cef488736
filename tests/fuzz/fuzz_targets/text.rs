//! Fuzzes the parsers of descriptors, key expressions, addresses and other strings. An accepted
//! value must survive formatting and parsing again.
//!
//! The checks are in `src/decoders/texts.rs`. Run with `scripts/fuzz SECONDS text`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("text")(bytes);
});
