//! Fuzzes the JSON of a signer's responses to the server. An accepted value must survive a round
//! trip through its encoding.
//!
//! The checks are in `src/decoders/messages.rs`. Run with `scripts/fuzz SECONDS response`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("response")(bytes);
});
