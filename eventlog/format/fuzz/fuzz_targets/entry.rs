//! Fuzzes the parser of log entries. Entries are hashed, so their encoding must be canonical: the
//! encoder writes exactly the bytes that the parser accepted.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_eventlog::EntryRef;

fuzz_target!(|bytes: &[u8]| {
    if let Ok(entry) = EntryRef::parse(bytes) {
        assert_eq!(entry.encode().expect("a parsed entry can be encoded"), bytes);
    }
});
