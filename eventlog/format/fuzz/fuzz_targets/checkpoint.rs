//! Fuzzes the parser of checkpoints, which commit to the log's size and Merkle root. The encoding
//! must be canonical: any accepted input is printed back unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_eventlog::Checkpoint;

fuzz_target!(|text: &str| {
    if let Ok(read) = text.parse::<Checkpoint>() {
        assert_eq!(read.to_string(), text);
    }
});
