//! Mnemonics and their seeds (BIP 39), and Ed25519 keys derived from a seed (SLIP-10).
//!
//! `strongroom_chains::hd` has the public keys of addresses. Signers don't keep seeds. They use
//! mnemonics for shards of backups, and seeds for keys that are kept offline in a file.

mod mnemonic;
mod slip10;

pub use mnemonic::{SeedPhrase, SeedPhraseError, check_words};
pub use slip10::ed25519_key;

#[cfg(test)]
mod tests;
