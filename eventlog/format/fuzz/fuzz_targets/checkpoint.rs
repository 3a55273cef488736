//! Each checkpoint has only one spelling: a text that is accepted is printed unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_eventlog::Checkpoint;

fuzz_target!(|text: &str| {
    if let Ok(read) = text.parse::<Checkpoint>() {
        assert_eq!(read.to_string(), text);
    }
});
