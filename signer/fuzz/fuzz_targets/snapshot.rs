//! Gives libFuzzer's inputs to the decoder `snapshot` of `src/decoders`. It reads a signer's snapshot.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("snapshot")(bytes);
});
