//! Fuzzes the decryption of private messages between signers. Only the original plaintext may come
//! out, and only under its own context.
//!
//! The checks are in `src/decoders/private_messages.rs`. Run with
//! `scripts/fuzz SECONDS private_message`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("private_message")(bytes);
});
