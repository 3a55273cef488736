//! Fuzzes the parsing and verification of receipts, which prove inclusion in a witnessed
//! checkpoint.
//!
//! The encoding must be canonical. A receipt may verify only with the golden log's checkpoint,
//! because the keys in the golden policy have signed no other.

#![no_main]

use libfuzzer_sys::fuzz_target;
use strongroom_eventlog::{Receipt, WitnessPolicy};

const POLICY: &str = include_str!("../../tests/golden/policy.txt");

fuzz_target!(|text: &str| {
    if let Ok(read) = text.parse::<Receipt>() {
        assert_eq!(read.to_string(), text);
        let policy: WitnessPolicy = POLICY.parse().expect("the golden policy");
        if let Ok(checked) = read.verify(&policy) {
            // The only signed checkpoint has five entries.
            assert_eq!(checked.checkpoint().head().size, 5);
        }
    }
});
