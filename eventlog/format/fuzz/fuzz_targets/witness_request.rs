//! Each request to a witness has only one spelling: a text that is accepted is printed unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_eventlog::AddCheckpoint;

fuzz_target!(|text: &str| {
    if let Ok(read) = text.parse::<AddCheckpoint>() {
        assert_eq!(read.to_string(), text);
    }
});
