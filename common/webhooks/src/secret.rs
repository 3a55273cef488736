//! The secrets with which an endpoint's messages are signed.

use std::path::Path;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use hmac::{Hmac, KeyInit as _, Mac as _};
use rand::{RngCore as _, rngs::OsRng};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use strongroom_secrets::read_secret_text;
use zeroize::{Zeroize as _, Zeroizing};

const PREFIX: &str = "whsec_";
/// An endpoint has two secrets during a rotation. Messages are then signed with both, and the
/// receiver accepts either.
const MAX_SECRETS: usize = 2;

/// A secret that the server generated: `whsec_` and 32 random bytes in base64.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SigningSecret(String);

// It is serialized into the encrypted state.
#[cfg(test)]
static_assertions::assert_not_impl_any!(SigningSecret: std::fmt::Debug, std::fmt::Display);

impl SigningSecret {
    /// Generates a secret with the operating system's random number generator.
    pub fn generate() -> Self {
        let mut bytes = Zeroizing::new([0; 32]);
        OsRng.fill_bytes(bytes.as_mut());
        Self(format!("{PREFIX}{}", STANDARD.encode(bytes.as_slice())))
    }

    /// Returns the secret as receivers configure it.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl Drop for SigningSecret {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

/// An endpoint's one or two decoded signing secrets, newest first.
pub struct Secrets(Vec<Zeroizing<Vec<u8>>>);

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Secrets: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// Why an endpoint's signing secrets couldn't be loaded.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// The secret file is unreadable, or accessible to other users.
    #[error(transparent)]
    File(#[from] strongroom_secrets::SecretFileError),
    /// The secrets of this file or endpoint are malformed, or there are more than two.
    #[error(
        "{0}: write one line with `whsec_` and 24 to 64 bytes in base64. While you replace the secret, write the new one in the first line and the old one in the second"
    )]
    Form(String),
}

impl Secrets {
    /// Reads a file with one or two lines, each `whsec_` followed by 24 to 64 bytes in base64.
    pub fn read(path: &Path) -> Result<Self, SecretError> {
        let text = read_secret_text(path)?;
        Self::parse(text.expose()).ok_or_else(|| SecretError::Form(path.display().to_string()))
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        Self::from_lines(text.lines().map(str::trim).filter(|line| !line.is_empty()))
    }

    pub(crate) fn from_lines<'a>(lines: impl Iterator<Item = &'a str>) -> Option<Self> {
        let secrets: Option<Vec<_>> = lines
            .map(|line| {
                let bytes = Zeroizing::new(STANDARD.decode(line.strip_prefix(PREFIX)?).ok()?);
                (24..=64).contains(&bytes.len()).then_some(bytes)
            })
            .collect();
        secrets.filter(|secrets| (1..=MAX_SECRETS).contains(&secrets.len())).map(Self)
    }

    /// Returns the header `webhook-signature`: `v1,` and HMAC-SHA256 over `id.timestamp.body`, for
    /// each secret (Standard Webhooks, "Signature scheme").
    pub fn sign(&self, id: &str, timestamp: u64, body: &str) -> String {
        let content = format!("{id}.{timestamp}.{body}");
        let signatures = self.0.iter().filter_map(|secret| {
            // HMAC takes a key of any length.
            let mut mac = Hmac::<Sha256>::new_from_slice(secret).ok()?;
            mac.update(content.as_bytes());
            Some(format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes())))
        });
        signatures.collect::<Vec<_>>().join(" ")
    }
}
