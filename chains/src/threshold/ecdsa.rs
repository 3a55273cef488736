//! The last step of threshold ECDSA (DKLs23, phase 4): combines the signers' partial signatures.
//!
//! The signature is *s* = Σ*w* / Σ*u*. Both sums contain a random mask that hides the nonce, and
//! the division cancels it. This step needs no secrets, so the server runs it, through
//! [`super::combine`].

#![allow(clippy::arithmetic_side_effects, reason = "arithmetic in the field can't overflow")]

use k256::{Scalar, ecdsa::Signature, elliptic_curve::PrimeField as _};

use super::{ByParticipant, CombineError, SigningPayload};
use crate::{DevicePublicKey, frost::GroupKey};

/// The length of a partial ECDSA signature: *x* ‖ *u* ‖ *w*, 32 bytes each, where *x* is the nonce
/// point's X coordinate.
pub const PARTIAL_SIGNATURE_BYTES: usize = 96;

/// Combines the last round's partial signatures into one verified, low-*s* signature per payload.
///
/// A well-formed but wrong partial signature invalidates the result without identifying its sender.
pub(super) fn combine(
    public_key: &[u8],
    payloads: &[SigningPayload],
    rounds: &[ByParticipant<Vec<u8>>],
) -> Result<Vec<[u8; 64]>, CombineError> {
    let Some(last) = rounds.last() else { return Err(invalid("the session has no rounds")) };
    // For each payload: *x*, the sum of *u* and the sum of *w*.
    let mut sums = vec![(None, Scalar::ZERO, Scalar::ZERO); payloads.len()];
    for (participant, bytes) in last {
        let malformed = || CombineError::Culprit {
            participant: *participant,
            reason: "it sent a malformed partial signature".to_owned(),
        };
        let (partials, rest) = bytes.as_chunks::<PARTIAL_SIGNATURE_BYTES>();
        if partials.len() != payloads.len() || !rest.is_empty() {
            return Err(malformed());
        }
        for ((known_x, sum_u, sum_w), partial) in sums.iter_mut().zip(partials) {
            let ([x, u, w], []) = partial.as_chunks::<32>() else { return Err(malformed()) };
            if known_x.is_some_and(|earlier| earlier != *x) {
                return Err(invalid("the signers computed different nonce points"));
            }
            *known_x = Some(*x);
            *sum_u += scalar(u).ok_or_else(malformed)?;
            *sum_w += scalar(w).ok_or_else(malformed)?;
        }
    }
    let mut signatures = Vec::with_capacity(payloads.len());
    for (payload, (x, u, w)) in payloads.iter().zip(sums) {
        let inverse: Option<Scalar> = u.invert().into();
        let (Some(x), Some(inverse)) = (x, inverse) else {
            return Err(invalid("the sum of the masks is zero"));
        };
        let signature = Signature::from_scalars(x, (w * inverse).to_bytes())
            .map_err(|_zero| invalid("`r` or `s` is zero"))?;
        // Both *s* and its negation verify, but we accept only the low one.
        let signature = signature.normalize_s().unwrap_or(signature);
        let signature: [u8; 64] = signature.to_bytes().into();
        if !verifies(public_key, payload, &signature)? {
            return Err(invalid("the signature doesn't verify under the key"));
        }
        signatures.push(signature);
    }
    Ok(signatures)
}

fn invalid(reason: &str) -> CombineError {
    CombineError::Invalid(reason.to_owned())
}

fn scalar(bytes: &[u8; 32]) -> Option<Scalar> {
    Scalar::from_repr((*bytes).into()).into()
}

/// Verifies `signature` under the child key at the payload's path, or under the key itself if it
/// has no path.
fn verifies(
    public_key: &[u8],
    payload: &SigningPayload,
    signature: &[u8; 64],
) -> Result<bool, CombineError> {
    let corrupt = |error: crate::frost::FrostError| CombineError::Key(error.to_string());
    let hash = payload.hash().ok_or(CombineError::Unsignable("ECDSA signs a hash of 32 bytes"))?;
    let key = GroupKey::from_bytes(public_key).map_err(corrupt)?;
    let point = match payload.path {
        Some(path) => key.child(path).map_err(corrupt)?.to_bytes(),
        None => key.to_bytes(),
    };
    Ok(DevicePublicKey::Secp256k1(point).verifies(&hash, signature))
}
