//! Fuzzes the parser of signed notes (a text followed by signature lines). The encoding must be
//! canonical: any accepted input is printed back unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_eventlog::Note;

fuzz_target!(|text: &str| {
    if let Ok(read) = text.parse::<Note>() {
        assert_eq!(read.to_string(), text);
    }
});
