//! The string format of API tokens: `sr1_<id>_<secret>`.

use std::fmt;

use strongroom_domain::Digest;
use strongroom_secrets::SecretText;

use crate::SecretId;

/// A fixed prefix, so that secret scanners can recognize leaked tokens.
const TEXT_PREFIX: &str = "sr1";

/// The public part of an API token: 16 hexadecimal digits.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ApiTokenId(String);

/// A newly generated API token, including its secret. It implements neither `Debug` nor `Display`,
/// so it can't be logged by accident.
pub struct TokenText(SecretText);

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    TokenText: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// An API token's ID and the hash of its secret, which is all that the server needs to verify it.
pub struct TokenParts {
    /// The ID under which the server stores the token.
    pub id: ApiTokenId,
    hash: Digest,
}

impl ApiTokenId {
    /// Returns the ID as 16 lowercase hex digits.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Parses an ID. Returns `None` unless `text` is exactly 16 lowercase hex digits.
    pub fn parse(text: &str) -> Option<Self> {
        let digit = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
        (text.len() == 16 && text.bytes().all(digit)).then(|| Self(text.to_owned()))
    }
}

impl fmt::Display for ApiTokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TokenText {
    /// Returns a new token, and the parts of it that the server stores.
    pub fn generate() -> (Self, TokenParts) {
        let id = ApiTokenId(hex::encode(rand::random::<[u8; 8]>()));
        let secret = SecretId::generate();
        let text = SecretText::new(format!("{TEXT_PREFIX}_{id}_{}", secret.expose()));
        (Self(text), TokenParts { id, hash: secret.hash() })
    }

    /// Returns the full token, including its secret.
    pub fn expose(&self) -> &str {
        self.0.expose()
    }
}

impl TokenParts {
    /// Creates the parts from an ID and the SHA-256 of a secret that only the token's owner knows.
    pub const fn new(id: ApiTokenId, digest: Digest) -> Self {
        Self { id, hash: digest }
    }

    /// Parses a token that a caller presented, and hashes its secret. Returns `None` if it is
    /// malformed.
    pub fn read(text: &str) -> Option<Self> {
        let rest = text.strip_prefix(TEXT_PREFIX)?.strip_prefix('_')?;
        let (id, secret) = rest.split_once('_')?;
        Some(Self { id: ApiTokenId::parse(id)?, hash: SecretId::read(secret)?.hash() })
    }

    /// Returns the SHA-256 of the token's secret.
    pub const fn digest(&self) -> Digest {
        self.hash
    }
}
