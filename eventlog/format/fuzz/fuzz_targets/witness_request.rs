//! Fuzzes the parser of `add-checkpoint` requests, with which the log requests a witness's
//! cosignature. The encoding must be canonical: any accepted input is printed back unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_eventlog::AddCheckpoint;

fuzz_target!(|text: &str| {
    if let Ok(read) = text.parse::<AddCheckpoint>() {
        assert_eq!(read.to_string(), text);
    }
});
