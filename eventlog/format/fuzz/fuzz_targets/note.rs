//! Each note, a text with signatures, has only one spelling: a note that is accepted is printed
//! unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_eventlog::Note;

fuzz_target!(|text: &str| {
    if let Ok(read) = text.parse::<Note>() {
        assert_eq!(read.to_string(), text);
    }
});
