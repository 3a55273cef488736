//! Encrypts messages between signers. The server carries them, but can't read or change them, or
//! use them for another receiver, round or session.
//!
//! The encryption is NaCl's box with HChaCha20 and ChaCha20-Poly1305 over X25519. Both keys are
//! static, so a message also proves its sender. The box has no associated data. So the SHA-256 of
//! the context is stored in the first 32 encrypted bytes, and compared on decryption. Encoding:
//! random nonce (24 bytes) ‖ box.
//!
//! A message can be decrypted several times. The protocols above make sure that no session runs
//! twice.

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

/// Begins the digest of each context, so that no digest for another purpose equals it.
const DOMAIN: &[u8] = b"strongroom/sealed-letter/v1";
const NONCE_BYTES: usize = 24;
const DIGEST_BYTES: usize = 32;

/// What a message is bound to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageContext<'a> {
    /// The protocol and its purpose, such as `ceremony/frost-ed25519/1`.
    pub protocol: &'a str,
    pub session: Uuid,
    pub round: u16,
    pub sender: Uuid,
    pub receiver: Uuid,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum MessageError {
    /// Not 32 bytes, or a point outside of the prime-order group.
    #[error("not an X25519 public key of prime order")]
    PublicKey,
    #[error("an X25519 secret key has 32 bytes")]
    SecretKey,
    /// Wrong sender, receiver, session or round, or the message was changed.
    #[error(
        "the message can't be decrypted: it is from another sender, for another receiver or \
         session, or it was changed"
    )]
    Refused,
    #[error("the message can't be encrypted")]
    Sealing,
}

/// A signer's X25519 secret key.
pub struct SealingKey(SecretKey);

/// A signer's X25519 public key, as listed in the governance configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SealingPublic(PublicKey);

impl SealingPublic {
    /// Refuses points of small order, whose shared secret everybody knows, and points outside of
    /// the prime-order group.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, MessageError> {
        let bytes: [u8; 32] = bytes.try_into().map_err(|_length| MessageError::PublicKey)?;
        let point = MontgomeryPoint(bytes).to_edwards(0).ok_or(MessageError::PublicKey)?;
        if point.is_identity() || !point.is_torsion_free() {
            return Err(MessageError::PublicKey);
        }
        Ok(Self(PublicKey::from_bytes(bytes)))
    }

    pub fn to_bytes(&self) -> [u8; 32] {
        self.0.to_bytes()
    }
}

impl SealingKey {
    pub fn generate() -> Self {
        Self(SecretKey::generate(&mut OsRng))
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, MessageError> {
        SecretKey::from_slice(bytes).map(Self).map_err(|_length| MessageError::SecretKey)
    }

    pub(crate) fn to_secret(&self) -> Secret {
        Secret::new(self.0.to_bytes().to_vec())
    }

    pub fn public(&self) -> SealingPublic {
        SealingPublic(self.0.public_key())
    }

    /// Encrypts `message` for `receiver`.
    pub fn seal(
        &self,
        receiver: &SealingPublic,
        context: &MessageContext<'_>,
        message: &Secret,
    ) -> Result<Vec<u8>, MessageError> {
        let mut nonce = [0; NONCE_BYTES];
        OsRng.fill_bytes(&mut nonce);
        let plaintext = Secret::new([digest(context).as_slice(), message.expose()].concat());
        let ciphertext = ChaChaBox::new(&receiver.0, &self.0)
            .encrypt(Nonce::from_slice(&nonce), plaintext.expose())
            .map_err(|_opaque| MessageError::Sealing)?;
        Ok([nonce.as_slice(), &ciphertext].concat())
    }

    /// Decrypts a message from `sender`. Fails unless it was encrypted for this key and with the
    /// same context.
    pub fn open(
        &self,
        sender: &SealingPublic,
        context: &MessageContext<'_>,
        sealed: &[u8],
    ) -> Result<Secret, MessageError> {
        let (nonce, ciphertext) =
            sealed.split_first_chunk::<NONCE_BYTES>().ok_or(MessageError::Refused)?;
        let plaintext = ChaChaBox::new(&sender.0, &self.0)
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

/// SHA-256 over the domain and all fields, each preceded by its length (u64, big-endian), so that
/// different contexts have different encodings.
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
