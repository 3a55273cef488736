//! Secret bytes and text. They are wiped on drop, compared in constant time, and can't be printed
//! or serialized.

use rand::{RngCore, rngs::OsRng};
use subtle::ConstantTimeEq;
use thiserror::Error;
use zeroize::{Zeroize, Zeroizing};

use crate::memory;

/// Secret bytes. Only `expose` reads them, so a reviewer can search for that word.
pub struct Secret(Zeroizing<Vec<u8>>);

impl Secret {
    pub fn new(bytes: Vec<u8>) -> Self {
        memory::lock_secret(&bytes);
        Self(Zeroizing::new(bytes))
    }

    /// Creates zero bytes that the caller fills in place, so that no copy stays on the stack.
    pub fn zeroed(length: usize) -> Self {
        Self::new(vec![0; length])
    }

    /// Creates random bytes in place.
    pub fn random(length: usize) -> Self {
        let mut secret = Self::zeroed(length);
        OsRng.fill_bytes(secret.expose_mut());
        secret
    }

    /// Keep the borrow short, and copy nothing out of it.
    pub fn expose(&self) -> &[u8] {
        &self.0
    }

    pub fn expose_mut(&mut self) -> &mut [u8] {
        &mut self.0
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// If the bytes are not UTF-8, they are wiped.
    pub fn into_text(mut self) -> Result<SecretText, NotText> {
        match String::from_utf8(std::mem::take(&mut *self.0)) {
            Ok(text) => Ok(SecretText::new(text)),
            Err(error) => {
                error.into_bytes().zeroize();
                Err(NotText)
            }
        }
    }
}

impl PartialEq for Secret {
    /// Constant time for equal lengths. Lengths are not hidden.
    fn eq(&self, other: &Self) -> bool {
        self.0.ct_eq(&other.0).into()
    }
}

impl Eq for Secret {}

/// A passphrase, a PIN or an API token.
pub struct SecretText(Zeroizing<String>);

impl SecretText {
    pub fn new(text: String) -> Self {
        memory::lock_secret(text.as_bytes());
        Self(Zeroizing::new(text))
    }

    /// Keep the borrow short, and copy nothing out of it.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl PartialEq for SecretText {
    /// Constant time for equal lengths. Lengths are not hidden.
    fn eq(&self, other: &Self) -> bool {
        self.0.as_bytes().ct_eq(other.0.as_bytes()).into()
    }
}

impl Eq for SecretText {}

/// The error for a secret that isn't text. It doesn't say which byte is wrong, because that would reveal
/// part of the secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the secret is not UTF-8 text")]
pub struct NotText;
