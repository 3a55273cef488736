//! Gives libFuzzer's inputs to the decoder `package` of `src/decoders`. It reads the public data of
//! an MPC key, and panics if accepted data would be written with other bytes.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("package")(bytes);
});
