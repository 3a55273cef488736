//! A witness policy that is accepted is the same after printing and parsing it, and no checkpoint
//! counts without cosignatures.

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
