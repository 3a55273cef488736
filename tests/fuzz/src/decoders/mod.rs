//! One fuzz harness per decoder. A harness panics if an invariant is violated, and otherwise
//! returns whether the decoder accepted the input.
//!
//! Two drivers call them: libFuzzer (`tests/fuzz/src/main.rs`), and `cargo test` with randomly
//! mutated seeds (`tests/tests/decoders`). Private decoders are included with `#[path]`.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "it is of tests alone"
)]

mod api_text;
mod approvals;
mod attempts;
mod codes;
mod dkls;
mod entries;
mod envelopes;
mod eventlog;
mod frames;
mod frost;
mod halts;
mod journals;
mod messages;
mod mnemonic;
mod nodes;
mod packages;
mod passkeys;
mod private_messages;
mod rounds;
mod sanctions;
mod texts;
mod transactions;
mod travel_rule;

/// A fuzz harness. Returns whether the input was accepted.
pub type Decoder = fn(&[u8]) -> bool;

/// Defines [`ALL`] and a test of each target, from its name, its harness and the number of random
/// inputs of each kind that the test tries. `scripts/fuzz` reads the names from the list below.
macro_rules! targets {
    ($($name:ident: $harness:path, $cases:literal;)*) => {
        /// All harnesses, by the name of their fuzz target. The names of a target's seeds start
        /// with it.
        pub const ALL: &[(&str, Decoder)] = &[$((stringify!($name), $harness)),*];

        #[cfg(test)]
        mod survives_any_bytes {$(
            #[test]
            #[ignore = "exhaustive"]
            fn $name() {
                crate::assert_no_panic(stringify!($name), $cases);
            }
        )*}
    };
}

targets! {
    frame: frames::read, 512;
    halt: halts::read, 512;
    request: messages::request, 512;
    response: messages::response, 512;
    certificate: messages::certificate, 512;
    entry: entries::read, 512;
    snapshot: entries::snapshot, 64;
    codes: codes::scan, 256;
    copy: journals::copy, 128;
    journal: journals::journal, 256;
    private_message: private_messages::open, 128;
    frost: frost::read, 128;
    dkls: dkls::read, 256;
    round: rounds::deliver, 16;
    package: packages::read, 256;
    transaction: transactions::unsigned, 256;
    attempt: attempts::verify, 64;
    psbt: transactions::psbt, 128;
    signed: transactions::signed, 256;
    finalized: transactions::finalized, 64;
    text: texts::read, 256;
    envelope: envelopes::open, 256;
    mnemonic: mnemonic::read, 256;
    eventlog_entry: eventlog::entry, 64;
    eventlog_note: eventlog::note, 64;
    eventlog_checkpoint: eventlog::checkpoint, 64;
    eventlog_policy: eventlog::policy, 32;
    eventlog_receipt: eventlog::receipt, 32;
    eventlog_witness_request: eventlog::witness_request, 64;
    eventlog_proof: eventlog::proof, 32;
    node_bitcoin: nodes::bitcoin, 32;
    node_evm: nodes::evm, 32;
    node_solana: nodes::solana, 32;
    node_tron: nodes::tron, 32;
    node_cardano: nodes::cardano, 32;
    node_starknet: nodes::starknet, 32;
    node_lightning: nodes::lightning, 32;
    approval: approvals::render, 128;
    passkey: passkeys::verify, 32;
    api_text: api_text::read, 64;
    sanctions: sanctions::read, 32;
    travel_rule: travel_rule::read, 64;
}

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
pub use passkeys::seed as passkey_seed;
pub use private_messages::seal as seal_private_message;
pub use rounds::{KINDS as ROUNDS, message as message_of_round, packages as public_packages};
pub(crate) use travel_rule::private;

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
