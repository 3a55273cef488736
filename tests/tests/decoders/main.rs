//! Property tests that no decoder of untrusted input panics on random bytes or mutated seeds. A
//! *seed* is a sample message or file, usually a real one.
//!
//! The decoders are the fuzz harnesses of `tests/fuzz`, which runs them for longer. Each takes
//! bytes and returns whether it accepted them. Their list also defines a test of each.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::wildcard_enum_match_arm,
    reason = "clippy takes helpers of an integration test for product code"
)]

#[path = "../../fuzz/src/decoders/mod.rs"]
mod decoders;
#[path = "../../fuzz/src/json.rs"]
mod json;
mod lengths;
mod seeds;

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use seeds::{is_finding, is_valid, seeds_of};
use strongroom_testkit::repetitions;
// `decoders` includes source files by path, and those expect these modules in the crate's root.
use {decoders::private, strongroom_signer::threshold};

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

/// Checks that a decoder doesn't panic on `cases` random inputs and as many mutated seeds, with
/// half of the JSON ones still valid JSON. The decoder makes its own assertions about inputs that
/// it accepts.
fn assert_no_panic(name: &str, cases: u32) {
    let read = decoders::decoder(name);
    let mut seeds = seeds_of(name);
    // Skip the inputs that once broke a decoder, because they can be slow.
    seeds.retain(|(file, _)| !is_finding(file));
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
    let strategy = (any::<prop::sample::Index>(), mutations(), any::<Option<u32>>());
    let of_one = |(which, mutations, random): (prop::sample::Index, Vec<_>, Option<u32>)| {
        let (_, seed) = which.get(&seeds);
        let as_json = random.and_then(|random| json::mutate(seed, random));
        read(&as_json.unwrap_or_else(|| mutate(seed, &mutations)));
        Ok(())
    };
    runner.run(&strategy, of_one).unwrap();
}

/// A seed that is refused would leave the fuzzer stuck at the first check.
#[test]
#[ignore = "exhaustive"]
fn every_decoder_accepts_its_seeds_and_survives_its_findings() {
    let mut refused = Vec::new();
    for (name, read) in decoders::ALL {
        let seeds = seeds_of(name);
        assert!(seeds.iter().any(|(file, _)| is_valid(file)), "{name} has no seed");
        for (file, bytes) in seeds {
            // `[kind, 1]` delivers a round's message unmodified, which `message_of_round` already
            // checks.
            let is_unchanged_message = *name == "round" && matches!(bytes.as_slice(), [_, 1]);
            if is_finding(&file) {
                read(&bytes);
            } else if is_valid(&file) && !is_unchanged_message && !read(&bytes) {
                // `scripts/regenerate` parses these lines.
                refused.push(format!("refused seed: {file}"));
            }
        }
    }
    assert!(refused.is_empty(), "run `make regenerate`:\n{}", refused.join("\n"));
}

/// Covers every message that signers send one another, in all rounds of all protocols.
#[test]
#[ignore = "exhaustive"]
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
