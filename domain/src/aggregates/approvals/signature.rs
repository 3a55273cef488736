//! Strict verification of Ed25519 signatures.

use ed25519_dalek::{Signature, VerifyingKey};
use strongroom_primitives::Bytes;

/// Returns whether `key` is a valid Ed25519 public key (RFC 8032 §5.1.3) that is not of small
/// order.
pub fn is_public_key(key: &Bytes) -> bool {
    key.array()
        .and_then(|bytes| VerifyingKey::from_bytes(&bytes).ok())
        .is_some_and(|key| !key.is_weak())
}

/// Returns whether `signature` is `key`'s Ed25519 signature over exactly `text`. Rejects malleable
/// signatures and keys of small order.
pub fn verify(key: &Bytes, text: &str, signature: &Bytes) -> bool {
    let Some(key) = key.array().and_then(|bytes| VerifyingKey::from_bytes(&bytes).ok()) else {
        return false;
    };
    let Some(signature) = signature.array().map(|bytes| Signature::from_bytes(&bytes)) else {
        return false;
    };
    key.verify_strict(text.as_bytes(), &signature).is_ok()
}
