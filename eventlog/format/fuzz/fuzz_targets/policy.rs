//! Fuzzes the parser of witness policies, which define whose cosignatures a checkpoint needs. Any
//! accepted policy must survive a round trip through its text form, and must reject a note without
//! valid cosignatures.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_eventlog::{Note, WitnessPolicy};

fuzz_target!(|text: &str| {
    if let Ok(policy) = text.parse::<WitnessPolicy>() {
        assert_eq!(policy.to_string().parse::<WitnessPolicy>().as_ref(), Ok(&policy));
        let note: Note = "text\n\n\u{2014} name AAAAAAA=\n".parse().expect("a note");
        assert!(policy.witnessed_checkpoint(&note).is_err());
    }
});
