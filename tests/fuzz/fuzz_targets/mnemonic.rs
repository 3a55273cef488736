//! Fuzzes the parser of a backup shard's mnemonic. An altered shard must fail verification.
//!
//! The checks are in `src/decoders/mnemonic.rs`. Run with `scripts/fuzz SECONDS mnemonic`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("mnemonic")(bytes);
});
