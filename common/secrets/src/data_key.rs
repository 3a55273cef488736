//! An in-memory key for encrypting many small values. Each ciphertext is bound to its purpose, such
//! as the record that it belongs to, so an attacker can't swap one for another.

use chacha20poly1305::{
    KeyInit, XChaCha20Poly1305, XNonce,
    aead::{Aead, Payload},
};
use rand::{RngCore, rngs::OsRng};

use crate::{Secret, kek::DATA_KEY};

const NONCE_BYTES: usize = 24;

/// A key for XChaCha20-Poly1305.
pub struct DataKey(Secret);

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    DataKey: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl DataKey {
    /// Generates a key with the operating system's random number generator.
    pub fn random() -> Self {
        Self(Secret::random(DATA_KEY))
    }

    /// Wraps existing key material. Returns `None` unless it is [`DATA_KEY`] bytes long.
    pub fn new(key: Secret) -> Option<Self> {
        (key.len() == DATA_KEY).then_some(Self(key))
    }

    /// Returns the key material, so that a key-encryption key can wrap it.
    pub const fn secret(&self) -> &Secret {
        &self.0
    }

    /// Encrypts `content`, and returns the random 24-byte nonce followed by the ciphertext and tag.
    /// `purpose` is authenticated as associated data, but not included in the output. Returns
    /// `None` if the content is too long for the cipher.
    pub fn encrypt(&self, purpose: &[u8], content: &[u8]) -> Option<Vec<u8>> {
        let mut nonce = [0; NONCE_BYTES];
        OsRng.fill_bytes(&mut nonce);
        let payload = Payload { msg: content, aad: purpose };
        let sealed = self.cipher()?.encrypt(XNonce::from_slice(&nonce), payload).ok()?;
        Some([nonce.as_slice(), &sealed].concat())
    }

    /// Decrypts the output of [`DataKey::encrypt`]. Returns `None` if the key or purpose differs,
    /// or if the ciphertext was modified.
    pub fn decrypt(&self, purpose: &[u8], sealed: &[u8]) -> Option<Secret> {
        let (nonce, sealed) = sealed.split_first_chunk::<NONCE_BYTES>()?;
        let payload = Payload { msg: sealed, aad: purpose };
        self.cipher()?.decrypt(XNonce::from_slice(nonce), payload).ok().map(Secret::new)
    }

    fn cipher(&self) -> Option<XChaCha20Poly1305> {
        XChaCha20Poly1305::new_from_slice(self.0.expose()).ok()
    }
}
