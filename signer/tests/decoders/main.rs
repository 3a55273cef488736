//! Property tests that none of the signer's decoders panics on random bytes or mutated seeds. A
//! *seed* is a sample message or file, usually a real one.
//!
//! The decoders are the fuzz harnesses of `tests/fuzz`, which runs them for longer. Each takes
//! bytes and returns whether it accepted them.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::wildcard_enum_match_arm,
    reason = "clippy takes helpers of an integration test for product code"
)]

#[path = "../../../tests/fuzz/src/decoders/mod.rs"]
mod decoders;
mod lengths;
mod seeds;

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use seeds::{is_valid, seeds_of};
use strongroom_domain_testkit::repetitions;
// `decoders` includes one of the signer's source files by path, and that file refers to
// `crate::threshold`.
use strongroom_signer::threshold;

/// Generates a sequence of mutations for [`mutate`]. Each has an offset, an operation and its
/// bytes.
fn mutations() -> impl Strategy<Value = Vec<(prop::sample::Index, u8, Vec<u8>)>> {
    let bytes = prop_oneof![
        prop::collection::vec(any::<u8>(), 1..5),
        Just(vec![0xff; 9]),
        Just(vec![0; 4]),
        Just(b"\"}]{[\n".to_vec()),
    ];
    prop::collection::vec((any::<prop::sample::Index>(), 0..5_u8, bytes), 1..4)
}

/// Applies mutations in order. The operations 0 to 4 overwrite, insert, truncate, delete and flip
/// bits.
fn mutate(seed: &[u8], mutations: &[(prop::sample::Index, u8, Vec<u8>)]) -> Vec<u8> {
    let mut message = seed.to_vec();
    for (place, how, bytes) in mutations {
        let place = place.index(message.len() + 1);
        let end = (place + bytes.len()).min(message.len());
        match how {
            0 => drop(message.splice(place..end, bytes.iter().copied())),
            1 => drop(message.splice(place..place, bytes.iter().copied())),
            2 => message.truncate(place),
            3 => drop(message.drain(place..end)),
            _ => message.iter_mut().skip(place).take(1).for_each(|byte| *byte ^= bytes[0] | 1),
        }
    }
    message
}

/// Checks that a decoder doesn't panic on `cases` random inputs and as many mutated seeds. The
/// decoder makes its own assertions about inputs that it accepts.
fn assert_no_panic(name: &str, cases: u32) {
    let read = decoders::decoder(name);
    let seeds = seeds_of(name);
    assert!(!seeds.is_empty(), "no seeds of {name}");
    let config = Config { cases, failure_persistence: None, ..Config::default() };
    let any_bytes = prop::collection::vec(any::<u8>(), 0..400);
    let mut runner = TestRunner::new(config.clone());
    let of_any = |bytes: Vec<u8>| {
        read(&bytes);
        Ok(())
    };
    runner.run(&any_bytes, of_any).unwrap();
    let mut runner = TestRunner::new(config);
    let strategy = (any::<prop::sample::Index>(), mutations());
    let of_one = |(which, mutations): (prop::sample::Index, Vec<_>)| {
        read(&mutate(&seeds[which.index(seeds.len())].1, &mutations));
        Ok(())
    };
    runner.run(&strategy, of_one).unwrap();
}

/// Defines one test per line, from its name, its decoder and the number of cases.
macro_rules! no_panic_tests {
    ($($test:ident $name:literal $cases:literal)*) => {$(
        #[test]
        fn $test() {
            assert_no_panic($name, $cases);
        }
    )*};
}

no_panic_tests! {
    frames_survive_any_bytes "frame" 512
    halts_survive_any_bytes "halt" 512
    requests_survive_any_bytes "request" 512
    responses_survive_any_bytes "response" 512
    certificates_survive_any_bytes "certificate" 512
    entries_survive_any_bytes "entry" 512
    snapshots_survive_any_bytes "snapshot" 64
    qr_codes_survive_any_bytes "codes" 256
    the_log_copy_survives_any_bytes "copy" 128
    the_journal_survives_any_bytes "journal" 256
    private_messages_survive_any_bytes "private_message" 128
    frosts_messages_survive_any_bytes "frost" 128
    ecdsas_messages_survive_any_bytes "dkls" 256
    packages_survive_any_bytes "package" 256
    transactions_survive_any_bytes "transaction" 256
    offered_psbts_survive_any_bytes "psbt" 128
    signed_transactions_survive_any_bytes "signed" 256
    texts_survive_any_bytes "text" 256
    sealed_files_survive_any_bytes "envelope" 256
    mnemonics_survive_any_bytes "mnemonic" 256
    state_machines_survive_any_message "round" 16
}

/// Keeps the lists in step: each decoder needs a valid seed, a test above and a fuzz target.
#[test]
fn every_decoder_has_a_test_and_accepted_seeds() {
    let this = include_str!("main.rs");
    for (name, read) in decoders::ALL {
        let seeds = seeds_of(name);
        assert!(seeds.iter().any(|(file, _)| is_valid(file)), "{name} has no seed");
        for (file, bytes) in seeds.iter().filter(|(file, _)| is_valid(file)) {
            // `[kind, 1]` delivers a round's message unmodified, which `message_of_round` already
            // checks.
            let is_unchanged_message = *name == "round" && matches!(bytes.as_slice(), [_, 1]);
            assert!(is_unchanged_message || read(bytes), "{file} is refused");
        }
        assert!(this.contains(&format!("any_bytes \"{name}\"")) || *name == "round");
        let target = format!("../tests/fuzz/fuzz_targets/{name}.rs");
        let target = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(target);
        assert!(std::fs::read_to_string(target).unwrap().contains(&format!("decoder(\"{name}\")")));
    }
}

/// Covers every message that signers send one another, in all rounds of all protocols.
#[test]
fn each_kind_of_round_message_survives_truncation_and_overwriting() {
    assert_eq!(decoders::ROUNDS.len(), 24);
    let read = decoders::decoder("round");
    for (number, kind) in (0_u8..).zip(decoders::ROUNDS) {
        let length = decoders::message_of_round(kind).len();
        let cuts = [length / 2, 1];
        for cut in &cuts[..repetitions::part_or_all(1, 2)] {
            let [_, cut @ ..] = u32::try_from(*cut).unwrap().to_be_bytes();
            // The input is the kind of message, 1 (patch it), a 3-byte offset and an operation:
            // first 2 (truncate), then 0 (overwrite).
            read(&[&[number, 1], cut.as_slice(), &[2]].concat());
            read(&[&[number, 1], cut.as_slice(), &[0, 0xff, 0xff, 0xff, 0xff]].concat());
        }
        assert!(!read(&[number, 0]), "{}: an empty message was accepted", kind.name);
    }
}
