//! Fuzzes the JSON of the server's requests to a signer. An accepted value must survive a round
//! trip through its encoding.
//!
//! The checks are in `src/decoders/messages.rs`. Run with `scripts/fuzz SECONDS request`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("request")(bytes);
});
