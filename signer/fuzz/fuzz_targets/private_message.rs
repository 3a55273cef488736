//! Gives libFuzzer's inputs to the decoder `private_message` of `src/decoders`. It decrypts a private message from
//! one signer to another, and panics if another private message than the original opens.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("private_message")(bytes);
});
