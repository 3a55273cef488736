//! Gives libFuzzer's inputs to the decoder `request` of `src/decoders`. It reads a request of the
//! server to a signer, and panics if a value changes when it is written and read again.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("request")(bytes);
});
