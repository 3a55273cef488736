//! Authenticated encryption of the private messages that signers exchange in MPC protocols.
//!
//! The server relays these messages, but can't read or modify them, or replay them for another
//! receiver, round or session.
//!
//! The construction is NaCl's box with X25519, HChaCha20 and ChaCha20-Poly1305. Both public keys
//! come from signed broadcasts, so a message authenticates its sender. The box has no associated
//! data, so the SHA-256 of the [`MessageContext`] forms the first 32 bytes of the plaintext and is
//! compared after decryption. The encoding is a random nonce (24 bytes) ‖ box.
//!
//! Every ceremony begins with a [`KeyExchange`], which provides forward secrecy.
//!
//! There is no replay protection within one context. The calling protocols ensure that no session
//! runs twice.

mod exchange;

pub use exchange::{CeremonyChannels, Channels, KeyExchange};

use crypto_box::{
    ChaChaBox, Nonce, PublicKey, SecretKey,
    aead::{Aead, OsRng, rand_core::RngCore},
};
use curve25519_dalek::{MontgomeryPoint, traits::IsIdentity};
use sha2::{Digest, Sha256};
use strongroom_secrets::Secret;
use subtle::ConstantTimeEq;
use thiserror::Error;
use uuid::Uuid;
use zeroize::Zeroizing;

/// Domain separator for the context digest.
const DOMAIN: &[u8] = b"strongroom/sealed-letter/v1";
const NONCE_BYTES: usize = 24;
const DIGEST_BYTES: usize = 32;

/// The context to which a message is bound. Decryption requires the same context.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageContext<'a> {
    /// The purpose and protocol, such as `ceremony/frost-ed25519/1`.
    pub protocol: &'a str,
    /// The ID of the ceremony or signing session.
    pub session: Uuid,
    /// The round in which the message is sent.
    pub round: u16,
    /// The sending signer's ID.
    pub sender: Uuid,
    /// The receiving signer's ID.
    pub receiver: Uuid,
}

/// Why a key couldn't be parsed, or a message couldn't be encrypted or decrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum MessageError {
    /// The public key isn't 32 bytes long, or isn't a point of prime order.
    #[error("not an X25519 public key of prime order")]
    PublicKey,
    /// The secret key isn't 32 bytes long.
    #[error("an X25519 secret key must be 32 bytes long")]
    SecretKey,
    /// The sender, receiver or context is wrong, or the message was modified.
    #[error(
        "the message can't be decrypted: it is from another sender, for another receiver or \
         session, or it was changed"
    )]
    Refused,
    /// The cipher failed to encrypt the message.
    #[error("the message can't be encrypted")]
    Sealing,
}

/// A participant's X25519 secret key. It is boxed so that moving it leaves no copy behind, and
/// zeroized on drop.
pub struct ChannelKey(Box<Zeroizing<[u8; 32]>>);

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    ChannelKey: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// A participant's X25519 public key, as published in round 1 of a ceremony.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelPublicKey(PublicKey);

impl ChannelPublicKey {
    /// Parses a public key. Rejects small-order points, whose shared secret is predictable, and any
    /// other point outside the prime-order subgroup.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, MessageError> {
        let bytes: [u8; 32] = bytes.try_into().map_err(|_length| MessageError::PublicKey)?;
        let point = MontgomeryPoint(bytes).to_edwards(0).ok_or(MessageError::PublicKey)?;
        if point.is_identity() || !point.is_torsion_free() {
            return Err(MessageError::PublicKey);
        }
        Ok(Self(PublicKey::from_bytes(bytes)))
    }

    /// Returns the 32-byte X25519 encoding.
    pub fn to_bytes(&self) -> [u8; 32] {
        self.0.to_bytes()
    }
}

impl ChannelKey {
    /// Generates a key from the operating system's random number generator.
    pub fn generate() -> Self {
        let mut key = Self(Box::default());
        OsRng.fill_bytes(key.0.as_mut_slice());
        key
    }

    /// Parses a 32-byte secret key.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, MessageError> {
        let bytes = bytes.try_into().map_err(|_length| MessageError::SecretKey)?;
        Ok(Self(Box::new(Zeroizing::new(bytes))))
    }

    pub(crate) fn to_secret(&self) -> Secret {
        Secret::new(self.0.to_vec())
    }

    fn secret_key(&self) -> SecretKey {
        SecretKey::from_bytes(**self.0)
    }

    /// Returns the corresponding public key.
    pub fn public(&self) -> ChannelPublicKey {
        ChannelPublicKey(self.secret_key().public_key())
    }

    /// Encrypts `message` for `receiver`, bound to `context`.
    pub fn seal(
        &self,
        receiver: &ChannelPublicKey,
        context: &MessageContext<'_>,
        message: &Secret,
    ) -> Result<Vec<u8>, MessageError> {
        let mut nonce = [0; NONCE_BYTES];
        OsRng.fill_bytes(&mut nonce);
        let plaintext = Secret::new([digest(context).as_slice(), message.expose()].concat());
        let ciphertext = ChaChaBox::new(&receiver.0, &self.secret_key())
            .encrypt(Nonce::from_slice(&nonce), plaintext.expose())
            .map_err(|_opaque| MessageError::Sealing)?;
        Ok([nonce.as_slice(), &ciphertext].concat())
    }

    /// Decrypts a message from `sender`. Fails unless it was encrypted for this key and with the
    /// same context.
    pub fn open(
        &self,
        sender: &ChannelPublicKey,
        context: &MessageContext<'_>,
        sealed: &[u8],
    ) -> Result<Secret, MessageError> {
        let (nonce, ciphertext) =
            sealed.split_first_chunk::<NONCE_BYTES>().ok_or(MessageError::Refused)?;
        let plaintext = ChaChaBox::new(&sender.0, &self.secret_key())
            .decrypt(Nonce::from_slice(nonce), ciphertext)
            .map(Secret::new)
            .map_err(|_opaque| MessageError::Refused)?;
        let (context_digest, message) =
            plaintext.expose().split_first_chunk::<DIGEST_BYTES>().ok_or(MessageError::Refused)?;
        if bool::from(context_digest.ct_eq(&digest(context))) {
            Ok(Secret::new(message.to_vec()))
        } else {
            Err(MessageError::Refused)
        }
    }
}

/// Hashes the domain separator and all fields with SHA-256. Each is prefixed with its length (u64,
/// big-endian), which makes the encoding unambiguous.
fn digest(context: &MessageContext<'_>) -> [u8; DIGEST_BYTES] {
    let round = context.round.to_be_bytes();
    let fields: [&[u8]; 6] = [
        DOMAIN,
        context.protocol.as_bytes(),
        context.session.as_bytes(),
        &round,
        context.sender.as_bytes(),
        context.receiver.as_bytes(),
    ];
    let mut hash = Sha256::new();
    for field in fields {
        hash.update(u64::try_from(field.len()).unwrap_or(u64::MAX).to_be_bytes());
        hash.update(field);
    }
    hash.finalize().into()
}

#[cfg(test)]
mod tests;
