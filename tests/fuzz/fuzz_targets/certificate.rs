//! Fuzzes the JSON of a rollback certificate, in which a quorum authorizes the log to continue from
//! an earlier entry. An accepted value must survive a round trip through its encoding.
//!
//! The checks are in `src/decoders/messages.rs`. Run with `scripts/fuzz SECONDS certificate`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("certificate")(bytes);
});
