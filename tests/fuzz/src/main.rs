//! The libFuzzer binary of all targets. The environment variable `FUZZ_TARGET` selects one.
//!
//! Unlike the harnesses, this crate is compiled without coverage (see `rustc-with-coverage`).

#![no_main]

mod fork;
mod json;

use std::sync::LazyLock;

use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};
use strongroom_fuzz::decoders::{Decoder, decoder};

static NAME: LazyLock<String> =
    LazyLock::new(|| std::env::var("FUZZ_TARGET").expect("FUZZ_TARGET must name a target"));

static TARGET: LazyLock<Decoder> = LazyLock::new(|| {
    if *NAME != "round" {
        return decoder(&NAME);
    }
    fork::prepare();
    |bytes| {
        fork::deliver(bytes);
        true
    }
});

fuzz_target!(init: { LazyLock::force(&TARGET); }, |bytes: &[u8]| {
    TARGET(bytes);
});

fuzz_mutator!(|data: &mut [u8], size: usize, max_size: usize, random: u32| {
    // The first line of a node's input is our own call, and that of an attempt is the signer's
    // state. Breaking it would only fill the corpus with inputs that never reach the decoder.
    let first_line = data[..size.min(max_size)].iter().position(|byte| *byte == b'\n');
    let kept = first_line.map(|end| end + 1).filter(|kept| *kept < size.min(max_size));
    let kept = kept.filter(|_| NAME.starts_with("node_") || *NAME == "attempt").unwrap_or(0);
    kept + mutate(&mut data[kept..], size - kept, max_size - kept, random)
});

/// Mutates the first `size` bytes of `data`, and returns their new number. Three of four mutations
/// of JSON keep its structure.
fn mutate(data: &mut [u8], size: usize, max_size: usize, random: u32) -> usize {
    let mutated = if random.is_multiple_of(4) { None } else { json::mutate(&data[..size], random) };
    match mutated.filter(|bytes| bytes.len() <= max_size) {
        Some(bytes) => {
            data[..bytes.len()].copy_from_slice(&bytes);
            bytes.len()
        }
        None => fuzzer_mutate(data, size, max_size),
    }
}
