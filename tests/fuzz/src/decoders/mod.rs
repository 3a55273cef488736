//! One fuzz harness per decoder. A harness panics if an invariant is violated, and otherwise
//! returns whether the decoder accepted the input.
//!
//! Two drivers call them: libFuzzer (`fuzz_targets`), and `cargo test` with randomly mutated seeds
//! (`signer/tests/decoders`). Decoders that are private to the signer are included with `#[path]`.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "it is of tests alone"
)]

mod codes;
mod dkls;
mod entries;
mod envelopes;
mod frames;
mod frost;
mod halts;
mod journals;
mod messages;
mod mnemonic;
mod packages;
mod private_messages;
mod rounds;
mod texts;
mod transactions;

/// A fuzz harness. Returns whether the input was accepted.
pub type Decoder = fn(&[u8]) -> bool;

/// All harnesses, by the name of their fuzz target. The names of a target's seeds start with it.
pub const ALL: &[(&str, Decoder)] = &[
    ("frame", frames::read),
    ("halt", halts::read),
    ("request", messages::request),
    ("response", messages::response),
    ("certificate", messages::certificate),
    ("entry", entries::read),
    ("snapshot", entries::snapshot),
    ("codes", codes::scan),
    ("copy", journals::copy),
    ("journal", journals::journal),
    ("private_message", private_messages::open),
    ("frost", frost::read),
    ("dkls", dkls::read),
    ("round", rounds::deliver),
    ("package", packages::read),
    ("transaction", transactions::unsigned),
    ("psbt", transactions::psbt),
    ("signed", transactions::signed),
    ("text", texts::read),
    ("envelope", envelopes::open),
    ("mnemonic", mnemonic::read),
];

/// Returns the harness of the named fuzz target.
///
/// # Panics
/// If no target has this name.
pub fn decoder(name: &str) -> Decoder {
    ALL.iter().find(|(candidate, _)| *candidate == name).expect("a decoder of this name").1
}

pub use codes::seeds as code_seeds;
pub use entries::snapshot_seed;
pub use frost::seeds as frost_seeds;
pub use halts::seed as halt_seed;
pub use private_messages::seal as seal_private_message;
pub use rounds::{KINDS as ROUNDS, message as message_of_round, packages as public_packages};

/// Applies a fuzzer-chosen patch to a valid message. `patch` is an offset (3 bytes), an operation
/// (overwrite, insert, truncate, repeat the tail or flip bits), and the operation's bytes.
fn patched(message: &[u8], patch: &[u8]) -> Vec<u8> {
    let [high, middle, low, how, rest @ ..] = patch else { return message.to_vec() };
    let mut bytes = message.to_vec();
    let position = u32::from_be_bytes([0, *high, *middle, *low]);
    let offset = usize::try_from(position).unwrap() % (bytes.len() + 1);
    match how % 5 {
        0 => bytes[offset..].iter_mut().zip(rest).for_each(|(byte, new)| *byte = *new),
        1 => drop(bytes.splice(offset..offset, rest.iter().copied())),
        2 => bytes.truncate(offset),
        3 => bytes.extend_from_within(offset..),
        _ => bytes[offset..].iter_mut().zip(rest).for_each(|(byte, bits)| *byte ^= bits),
    }
    bytes
}
