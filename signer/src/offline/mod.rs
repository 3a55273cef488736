//! A cosigner's key on an air-gapped host, in a file. It signs PSBTs of
//! multisig wallets after its owner has read them, and doesn't follow a log.

mod key;
mod proving;
mod review;
#[cfg(test)]
mod tests;

pub use key::{open_key, store_key};
pub use proving::ProofOfPossessionMessage;
pub use review::Review;
