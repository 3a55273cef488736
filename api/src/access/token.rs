//! API tokens: `sr1_<id>_<secret>`. The server finds a token by its id, and stores only the SHA-256 of its secret. So
//! nobody can use a token with what the server has stored.

use std::fmt;

use rand::{RngCore as _, rngs::OsRng};
use sha2::{Digest as _, Sha256};
use strongroom_domain::Digest;
use strongroom_secrets::SecretText;
use subtle::ConstantTimeEq as _;

/// Scanners for leaked secrets can find tokens by it.
const PREFIX: &str = "sr1";

/// Not a secret.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct TokenId(String);

/// A new token. It can't be printed by accident.
pub struct TokenText(SecretText);

/// A token that a caller sent.
pub struct TokenParts {
    pub id: TokenId,
    hash: [u8; 32],
}

impl TokenId {
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Reads 16 hexadecimal digits in lower case.
    pub fn parse(text: &str) -> Option<Self> {
        let digit = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
        (text.len() == 16 && text.bytes().all(digit)).then(|| Self(text.to_owned()))
    }
}

impl fmt::Display for TokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TokenText {
    /// Returns a new token, and the parts of it that the server stores.
    pub fn generate() -> (Self, TokenParts) {
        let mut id = [0; 8];
        OsRng.fill_bytes(&mut id);
        let mut secret = zeroize::Zeroizing::new([0; 32]);
        OsRng.fill_bytes(secret.as_mut());
        let digits = zeroize::Zeroizing::new(hex::encode(secret.as_slice()));
        let id = TokenId(hex::encode(id));
        let text = SecretText::new(format!("{PREFIX}_{id}_{}", digits.as_str()));
        let hash = Sha256::digest(digits.as_bytes()).into();
        (Self(text), TokenParts { id, hash })
    }

    pub fn expose(&self) -> &str {
        self.0.expose()
    }
}

impl TokenParts {
    /// `digest` is the SHA-256 of a secret that only the token's owner has.
    pub const fn new(id: TokenId, digest: Digest) -> Self {
        Self { id, hash: digest.0 }
    }

    pub fn read(text: &str) -> Option<Self> {
        let rest = text.strip_prefix(PREFIX)?.strip_prefix('_')?;
        let (id, secret) = rest.split_once('_')?;
        if secret.len() != 64 {
            return None;
        }
        Some(Self { id: TokenId::parse(id)?, hash: Sha256::digest(secret.as_bytes()).into() })
    }

    /// The SHA-256 of the token's secret.
    pub const fn digest(&self) -> Digest {
        Digest(self.hash)
    }

    /// Compares in constant time.
    pub(super) fn has_hash(&self, stored: &[u8; 32]) -> bool {
        self.hash.ct_eq(stored).into()
    }
}
