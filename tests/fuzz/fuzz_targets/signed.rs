//! Fuzzes the decoders of signed transactions, as a node returns them. No input may cause a panic.
//!
//! The checks are in `src/decoders/transactions.rs`. Run with `scripts/fuzz SECONDS signed`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("signed")(bytes);
});
