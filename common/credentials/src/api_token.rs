//! The text form of API tokens: `sr1_<id>_<secret>`.

use std::fmt;

use strongroom_domain::Digest;
use strongroom_secrets::SecretText;

use crate::SecretId;

/// Scanners for leaked secrets can find tokens by it.
const TEXT_PREFIX: &str = "sr1";

/// The public part of an API token: 16 hexadecimal digits.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ApiTokenId(String);

/// A new token. It can't be printed by accident.
pub struct TokenText(SecretText);

/// A token that a caller sent.
pub struct TokenParts {
    pub id: ApiTokenId,
    hash: Digest,
}

impl ApiTokenId {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Reads 16 hexadecimal digits in lower case.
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

    pub fn expose(&self) -> &str {
        self.0.expose()
    }
}

impl TokenParts {
    /// `digest` is the SHA-256 of a secret that only the token's owner has.
    pub const fn new(id: ApiTokenId, digest: Digest) -> Self {
        Self { id, hash: digest }
    }

    pub fn read(text: &str) -> Option<Self> {
        let rest = text.strip_prefix(TEXT_PREFIX)?.strip_prefix('_')?;
        let (id, secret) = rest.split_once('_')?;
        Some(Self { id: ApiTokenId::parse(id)?, hash: SecretId::read(secret)?.hash() })
    }

    /// The SHA-256 of the token's secret.
    pub const fn digest(&self) -> Digest {
        self.hash
    }
}
