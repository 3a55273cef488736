//! Public-key operations for secp256k1 MPC keys: child key derivation and BIP 340 verification.
//!
//! A *group key* is a public key whose private key is shared among several signers, for either
//! FROST or threshold ECDSA. Each address uses a child of it, derived by adding an offset (BIP 32).

mod child;

use std::sync::LazyLock;

use bitcoin::{
    XOnlyPublicKey,
    secp256k1::{self, Message, Secp256k1, VerifyOnly, schnorr::Signature},
};
use thiserror::Error;

pub use child::{ChildKey, GroupKey, KeyPath};

/// The shared libsecp256k1 verification context. Creating one costs more than a verification.
pub(crate) static SECP: LazyLock<Secp256k1<VerifyOnly>> =
    LazyLock::new(Secp256k1::verification_only);

/// Why a group key can't be parsed or derived from, or a signature is invalid.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum FrostError {
    /// The bytes aren't a compressed point (SEC 1, section 2.3.3).
    #[error("the group key is not a compressed secp256k1 point of 33 bytes")]
    GroupKey,
    /// A path component is in the hardened range, which public derivation can't reach.
    #[error(
        "path {change}/{index}: both numbers must be below 2^31, because public keys have no hardened children"
    )]
    Path { change: u32, index: u32 },
    /// The path yields an invalid key, which happens for about one in 2^127 indices (BIP 32, BIP
    /// 341).
    #[error("path {change}/{index} has no key; take the next index")]
    NoChild { change: u32, index: u32 },
    /// The BIP 340 signature is invalid.
    #[error("the signature does not verify under the output key")]
    Unverified,
}

/// Verifies a BIP 340 signature with libsecp256k1, which shares no code with the FROST crates.
pub fn verify(
    output_key: &XOnlyPublicKey,
    message: &[u8; 32],
    signature: &[u8; 64],
) -> Result<(), FrostError> {
    let verified = |signature: Signature| -> Result<(), secp256k1::Error> {
        SECP.verify_schnorr(&signature, &Message::from_digest(*message), output_key)
    };
    Signature::from_slice(signature).and_then(verified).map_err(|_any| FrostError::Unverified)
}

#[cfg(test)]
mod tests;
