//! Fuzzes the reader of a signer's journal, which tolerates a torn last write. The accepted prefix
//! must yield the same records when read on its own.
//!
//! The checks are in `src/decoders/journals.rs`. Run with `scripts/fuzz SECONDS journal`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("journal")(bytes);
});
