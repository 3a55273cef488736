//! Fuzzes the decoders of unsigned transactions, as the event log stores them. An accepted
//! transaction must re-encode to the same bytes.
//!
//! The checks are in `src/decoders/transactions.rs`. Run with `scripts/fuzz SECONDS transaction`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("transaction")(bytes);
});
