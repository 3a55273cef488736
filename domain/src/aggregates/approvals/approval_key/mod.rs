//! Approval keys, with which users sign their votes on proposals, and the verification of those
//! signatures.
//!
//! A user signs the *approval message*, which is the exact text that they read (see
//! [`crate::approval_message`]). Any reader of the log can therefore verify what was approved
//! without trusting the server.

mod web_authn;

#[cfg(test)]
mod tests;

pub(crate) use web_authn::origin_host;

use super::signature;
use p256::ecdsa::{Signature, VerifyingKey, signature::Verifier as _};
use serde::{Deserialize, Serialize};
use strongroom_primitives::{Bytes, ErrorCode, Refusal, reasons};

/// A public key that the governance configuration enrolls for a user's votes.
///
/// The private key can be in a file, an HSM or a WebAuthn authenticator.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ApprovalKey {
    /// Ed25519 over the approval message itself (RFC 8032).
    Ed25519 {
        /// The 32-byte public key.
        key: Bytes,
    },
    /// ECDSA on NIST P-256 with SHA-256, over the approval message itself (FIPS 186-5).
    P256 {
        /// The compressed point: 33 bytes (SEC 1 §2.3.3).
        key: Bytes,
    },
    /// A passkey, which signs an assertion that contains the approval message's hash (WebAuthn
    /// Level 2).
    #[serde(rename = "webauthn")]
    WebAuthn {
        /// The compressed P-256 point: 33 bytes (SEC 1 §2.3.3).
        key: Bytes,
        /// The credential ID, by which the authenticator finds the passkey.
        credential: Bytes,
        /// The relying party ID: the domain for which the passkey was created.
        rp_id: String,
        /// The only origin from which assertions are accepted, as browsers serialize it.
        origin: String,
    },
}

/// The signature that proves a user's vote on a proposal. It covers the approval message that the
/// user read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum VoteEvidence {
    /// A signature by an Ed25519 or P-256 key over the approval message itself.
    Signature {
        /// The 64-byte signature. For ECDSA it is `r ‖ s`, and a high `s` is accepted, because
        /// nothing relies on signatures being non-malleable.
        signature: Bytes,
    },
    /// A passkey's assertion (WebAuthn Level 2 §6.3.3).
    Assertion {
        /// `authenticatorData`: the hash of the relying party ID, the flags and the signature
        /// counter.
        authenticator_data: Bytes,
        /// `clientDataJSON`, exactly as the browser produced it.
        client_data: Bytes,
        /// A DER-encoded ECDSA signature over `authenticator_data` followed by the SHA-256 of
        /// `client_data`.
        signature: Bytes,
    },
}

impl ApprovalKey {
    /// Returns the public key. It is unique within a governance configuration, so it also
    /// identifies the approval key.
    pub const fn public(&self) -> &Bytes {
        match self {
            Self::Ed25519 { key } | Self::P256 { key } | Self::WebAuthn { key, .. } => key,
        }
    }

    /// Returns the key type's name as it appears in approval messages.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Ed25519 { .. } => "ed25519",
            Self::P256 { .. } => "p256",
            Self::WebAuthn { .. } => "passkey",
        }
    }

    /// Checks that the key is valid, and that a passkey's origin belongs to its relying party.
    pub fn check(&self) -> Result<(), Refusal> {
        match self {
            Self::Ed25519 { key } if !signature::is_public_key(key) => {
                ErrorCode::ApprovalKeyInvalid
                    .refuse(reasons::approval_key_not_ed25519(key.to_string()))
            }
            Self::P256 { key } | Self::WebAuthn { key, .. } if p256_key(key).is_none() => {
                ErrorCode::ApprovalKeyInvalid
                    .refuse(reasons::approval_key_not_p256(key.to_string()))
            }
            Self::WebAuthn { credential, rp_id, origin, .. } => {
                web_authn::check_names(credential, rp_id, origin)
            }
            Self::Ed25519 { .. } | Self::P256 { .. } => Ok(()),
        }
    }

    /// Returns whether `evidence` is this key's signature over exactly `text`.
    pub fn verify(&self, text: &str, evidence: &VoteEvidence) -> bool {
        match (self, evidence) {
            (Self::Ed25519 { key }, VoteEvidence::Signature { signature }) => {
                signature::verify(key, text, signature)
            }
            (Self::P256 { key }, VoteEvidence::Signature { signature }) => {
                verify_p256(key, text, signature)
            }
            (
                Self::WebAuthn { key, rp_id, origin, .. },
                VoteEvidence::Assertion { authenticator_data, client_data, signature },
            ) => p256_key(key).is_some_and(|key| {
                web_authn::verify(
                    &key,
                    rp_id,
                    origin,
                    text,
                    authenticator_data,
                    client_data,
                    signature,
                )
            }),
            (Self::Ed25519 { .. } | Self::P256 { .. }, VoteEvidence::Assertion { .. })
            | (Self::WebAuthn { .. }, VoteEvidence::Signature { .. }) => false,
        }
    }
}

fn verify_p256(key: &Bytes, text: &str, signature: &Bytes) -> bool {
    let Some(verifying_key) = p256_key(key) else { return false };
    let Some(signature_bytes) = signature.array::<64>() else { return false };
    Signature::from_slice(&signature_bytes)
        .is_ok_and(|signature| verifying_key.verify(text.as_bytes(), &signature).is_ok())
}

/// Parses a P-256 public key. Accepts only the compressed form, so that each key has one encoding.
fn p256_key(key: &Bytes) -> Option<VerifyingKey> {
    let bytes = key.array::<33>()?;
    VerifyingKey::from_sec1_bytes(&bytes).ok()
}

impl VoteEvidence {
    /// Returns the signature's bytes.
    pub const fn signature(&self) -> &Bytes {
        match self {
            Self::Signature { signature } | Self::Assertion { signature, .. } => signature,
        }
    }
}
