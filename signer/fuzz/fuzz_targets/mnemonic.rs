//! Gives libFuzzer's inputs to the decoder `mnemonic` of `src/decoders`. It parses the words of a
//! backup's shard, and panics if it accepts a changed shard.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::decoder;

fuzz_target!(|bytes: &[u8]| {
    decoder("mnemonic")(bytes);
});
