//! The public half of threshold keys: combines the partial signatures of a signing session. The
//! server has no key share and no nonce.

mod ecdsa;
pub mod frost;

use std::collections::BTreeMap;

use strongroom_domain::{
    AddressPath,
    key::{ActiveKey, Protocol},
};
use thiserror::Error;

use crate::frost::KeyPath;

pub use ecdsa::PARTIAL_SIGNATURE_BYTES;

/// Participants are numbered from 1.
pub type ByParticipant<T> = BTreeMap<u16, T>;

/// The maximum number of hashes that two signers sign together with a threshold ECDSA key. For each
/// hash they exchange 55 kB, and a message between server and signer has at most 16 MiB, in hex.
pub const MAX_ECDSA_HASHES: usize = 140;

/// A message to sign, and the child key that must sign it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SigningPayload {
    /// `None` if the key itself signs.
    pub path: Option<KeyPath>,
    /// A hash of 32 bytes for Taproot and ECDSA.
    pub message: Vec<u8>,
}

impl SigningPayload {
    /// The hash that the child key at `path` signs.
    pub fn from_hash(path: Option<AddressPath>, hash: [u8; 32]) -> Self {
        Self { path: path.map(KeyPath::from), message: hash.to_vec() }
    }

    /// `None` unless the message has 32 bytes.
    pub fn hash(&self) -> Option<[u8; 32]> {
        self.message.as_slice().try_into().ok()
    }
}

/// Why no signature resulted.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CombineError {
    /// A participant sent something malformed or provably wrong.
    #[error("participant {participant}: {reason}")]
    Culprit { participant: u16, reason: String },
    /// The result is invalid, but nobody can prove whose fault it is.
    #[error("the partial signatures can't be combined: {0}")]
    Invalid(String),
    /// Every partial signature is valid, but the signature isn't.
    #[error("the key's public data in the log belongs to another key")]
    OtherKey,
    /// The key can't sign this message, or not with these participants.
    #[error("the key can't sign this: {0}")]
    Unsignable(&'static str),
    #[error("the key's public data is corrupt: {0}")]
    Key(String),
}

/// The number of rounds in a signing session, after which the server calls [`combine`]. `None` for
/// protocols without shares.
pub const fn signing_rounds(protocol: Protocol) -> Option<u16> {
    match protocol {
        Protocol::FrostSecp256k1Tr | Protocol::FrostEd25519 => Some(2),
        Protocol::Dkls23Secp256k1 => Some(3),
        Protocol::Pkcs11Secp256k1
        | Protocol::Pkcs11P256
        | Protocol::Pkcs11Ed25519
        | Protocol::Pkcs11Rsa2048
        | Protocol::VaultEd25519
        | Protocol::MultisigP2wsh
        | Protocol::MultisigP2tr => None,
    }
}

/// The public half of a threshold key, as the log has it.
#[derive(Debug, Clone, Copy)]
pub struct PublicKey<'a> {
    pub protocol: Protocol,
    pub key: &'a [u8],
    pub package: &'a [u8],
}

impl<'a> From<&'a ActiveKey> for PublicKey<'a> {
    fn from(active: &'a ActiveKey) -> Self {
        let key = active.public_key.as_slice();
        let package = active.public_package.as_slice();
        Self { protocol: active.plan.protocol, key, package }
    }
}

/// Combines the broadcasts of a signing session, round by round, into one verified signature for
/// each payload.
pub fn combine(
    public: PublicKey<'_>,
    payloads: &[SigningPayload],
    rounds: &[ByParticipant<Vec<u8>>],
) -> Result<Vec<[u8; 64]>, CombineError> {
    match public.protocol {
        Protocol::FrostSecp256k1Tr => frost::combine::<frost::Taproot>(public, payloads, rounds),
        Protocol::FrostEd25519 => frost::combine::<frost::Ed25519>(public, payloads, rounds),
        Protocol::Dkls23Secp256k1 => ecdsa::combine(public.key, payloads, rounds),
        Protocol::Pkcs11Secp256k1
        | Protocol::Pkcs11P256
        | Protocol::Pkcs11Ed25519
        | Protocol::Pkcs11Rsa2048
        | Protocol::VaultEd25519
        | Protocol::MultisigP2wsh
        | Protocol::MultisigP2tr => Err(CombineError::Unsignable("the key has no shares")),
    }
}
