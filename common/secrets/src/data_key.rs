//! A key in memory, which encrypts many small things. Each ciphertext is bound to its purpose, such as the record that
//! it belongs to, so an attacker can't swap one for another.

use chacha20poly1305::{
    KeyInit, XChaCha20Poly1305, XNonce,
    aead::{Aead, Payload},
};
use rand::{RngCore, rngs::OsRng};

use crate::{Secret, kek::DATA_KEY};

const NONCE_BYTES: usize = 24;

/// A key for XChaCha20-Poly1305.
pub struct DataKey(Secret);

impl DataKey {
    pub fn random() -> Self {
        Self(Secret::random(DATA_KEY))
    }

    /// `None` if the key has a wrong length.
    pub fn new(key: Secret) -> Option<Self> {
        (key.len() == DATA_KEY).then_some(Self(key))
    }

    pub const fn secret(&self) -> &Secret {
        &self.0
    }

    /// Returns the nonce (24 bytes) and the ciphertext with its tag. `purpose` is authenticated, but not in the
    /// result. `None` if the content is too long for the cipher.
    pub fn encrypt(&self, purpose: &[u8], content: &[u8]) -> Option<Vec<u8>> {
        let mut nonce = [0; NONCE_BYTES];
        OsRng.fill_bytes(&mut nonce);
        let payload = Payload { msg: content, aad: purpose };
        let sealed = self.cipher()?.encrypt(XNonce::from_slice(&nonce), payload).ok()?;
        Some([nonce.as_slice(), &sealed].concat())
    }

    /// Decrypts what [`DataKey::encrypt`] returned for the same purpose. `None` if the key or the purpose is another,
    /// or if bytes were changed.
    pub fn decrypt(&self, purpose: &[u8], sealed: &[u8]) -> Option<Secret> {
        let (nonce, sealed) = sealed.split_first_chunk::<NONCE_BYTES>()?;
        let payload = Payload { msg: sealed, aad: purpose };
        self.cipher()?.decrypt(XNonce::from_slice(nonce), payload).ok().map(Secret::new)
    }

    fn cipher(&self) -> Option<XChaCha20Poly1305> {
        XChaCha20Poly1305::new_from_slice(self.0.expose()).ok()
    }
}
