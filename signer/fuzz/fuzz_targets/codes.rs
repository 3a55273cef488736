//! Gives libFuzzer's inputs to the decoder `codes` of `src/decoders`. It joins the texts of QR codes.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("codes")(bytes);
});
