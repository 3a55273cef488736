//! Secret bytes and strings. They are zeroized on drop, compared in constant time, and can't be
//! printed or serialized.

use rand::{RngCore, rngs::OsRng};
use subtle::ConstantTimeEq;
use thiserror::Error;
use zeroize::{Zeroize, Zeroizing};

use crate::memory;

/// Secret bytes. Only `expose` reads them, so a reviewer can search for that word.
pub struct Secret(Zeroizing<Vec<u8>>);

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Secret: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl Secret {
    /// Takes ownership of `bytes`, and locks their pages in memory if [`harden`](crate::harden)
    /// requires it.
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

    /// Borrows the secret bytes. Keep the borrow short, and don't copy from it.
    pub fn expose(&self) -> &[u8] {
        &self.0
    }

    /// Borrows the secret bytes mutably, to fill them in place.
    pub fn expose_mut(&mut self) -> &mut [u8] {
        &mut self.0
    }

    /// Returns the length in bytes, which is not treated as secret.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether the secret has no bytes.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Converts to a string without copying. If the bytes are not UTF-8, zeroizes them and fails.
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

/// A secret string, such as a passphrase, a PIN or an API token.
pub struct SecretText(Zeroizing<String>);

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    SecretText: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl SecretText {
    /// Takes ownership of `text`, and locks its pages in memory if [`harden`](crate::harden)
    /// requires it.
    pub fn new(text: String) -> Self {
        memory::lock_secret(text.as_bytes());
        Self(Zeroizing::new(text))
    }

    /// Borrows the secret string. Keep the borrow short, and don't copy from it.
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

/// The error for a secret that isn't UTF-8. It omits the offending byte, which would reveal part of
/// the secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the secret is not UTF-8 text")]
pub struct NotText;
