//! Polynomial arithmetic on curve points for any FROST ciphersuite, used to verify a reshare.
//!
//! A key's shares are evaluations of a secret polynomial whose value at 0 is the private key. Each
//! *verifying share* is a share times the generator. The public key and any participant's verifying
//! share can therefore be interpolated from public data alone.

use std::collections::{BTreeMap, BTreeSet};

use frost_core::{
    Ciphersuite, Field, Group,
    keys::{CoefficientCommitment, VerifyingShare, dkg::round1},
};
use strongroom_chains::threshold::frost::Scalar;

use crate::threshold::RoundError;

pub(super) type Point<C> = <<C as Ciphersuite>::Group as Group>::Element;

/// Converts a participant number to a scalar by double-and-add.
pub(super) fn scalar<C: Ciphersuite>(participant: u16) -> Scalar<C> {
    let zero = <C::Group as Group>::Field::zero();
    let one = <C::Group as Group>::Field::one();
    (0..16).rev().fold(zero, |sum, bit| {
        let doubled = sum + sum;
        if (participant >> bit) & 1 == 1 { doubled + one } else { doubled }
    })
}

/// Returns the Lagrange coefficient of `participant` for interpolation at `x`.
pub(super) fn lagrange_coefficient<C: Ciphersuite>(
    participants: &BTreeSet<u16>,
    participant: u16,
    x: Scalar<C>,
) -> Result<Scalar<C>, RoundError> {
    let own = scalar::<C>(participant);
    let one = <C::Group as Group>::Field::one();
    let mut numerator = one;
    let mut denominator = one;
    for other in participants.iter().filter(|other| **other != participant) {
        let other = scalar::<C>(*other);
        numerator = numerator * (x - other);
        denominator = denominator * (own - other);
    }
    let inverse = <C::Group as Group>::Field::invert(&denominator);
    let inverse = inverse.map_err(|_zero| RoundError::Invalid("a participant is listed twice"))?;
    Ok(numerator * inverse)
}

/// Interpolates the polynomial through `points` and returns its value at `x`.
pub(super) fn interpolate<C: Ciphersuite>(
    points: &BTreeMap<u16, Point<C>>,
    x: Scalar<C>,
) -> Result<Point<C>, RoundError> {
    let participants: BTreeSet<u16> = points.keys().copied().collect();
    let mut sum = C::Group::identity();
    for (participant, point) in points {
        sum = sum + *point * lagrange_coefficient::<C>(&participants, *participant, x)?;
    }
    Ok(sum)
}

/// Interpolates the public key from verifying shares.
pub(super) fn interpolate_key<C: Ciphersuite>(
    points: &BTreeMap<u16, Point<C>>,
) -> Result<Point<C>, RoundError> {
    interpolate::<C>(points, <C::Group as Group>::Field::zero())
}

/// Serializes a point. Fails for the identity.
pub(super) fn encode<C: Ciphersuite>(point: &Point<C>) -> Result<Vec<u8>, RoundError> {
    C::Group::serialize(point)
        .map(|bytes| bytes.as_ref().to_vec())
        .map_err(|_identity| RoundError::Failed("a point is the identity".to_owned()))
}

pub(super) fn to_point<C: Ciphersuite>(share: &VerifyingShare<C>) -> Result<Point<C>, RoundError> {
    let bytes = share.serialize()?;
    // frost-core doesn't expose a verifying share's point, but does expose that of a coefficient
    // commitment, which has the same encoding.
    Ok(CoefficientCommitment::<C>::deserialize(&bytes)?.value())
}

/// Evaluates the commitment to a refresh polynomial, whose constant term is zero and omitted. The
/// result is the public point of the refresh share that `participant` must receive.
pub(super) fn evaluate_commitment<C: Ciphersuite>(
    package: &round1::Package<C>,
    participant: u16,
) -> Result<Point<C>, RoundError> {
    let x = scalar::<C>(participant);
    let mut power = x;
    let mut sum = C::Group::identity();
    for bytes in package.commitment().serialize()? {
        let point = CoefficientCommitment::<C>::deserialize(&bytes)?;
        sum = sum + point.value() * power;
        power = power * x;
    }
    Ok(sum)
}

/// Multiplies the generator by an encoded scalar.
pub(super) fn multiply_generator<C: Ciphersuite>(scalar: &[u8]) -> Result<Point<C>, RoundError> {
    let invalid = || RoundError::Failed("invalid scalar".to_owned());
    let bytes = scalar.try_into().map_err(|_length| invalid())?;
    let scalar = <C::Group as Group>::Field::deserialize(&bytes).map_err(|_range| invalid())?;
    Ok(C::Group::generator() * scalar)
}

/// Decodes concatenated points. Returns `None` if any point is invalid or bytes are left over.
pub(super) fn decode_points<C: Ciphersuite>(bytes: &[u8]) -> Option<Vec<Point<C>>> {
    let length = C::Group::serialize(&C::Group::generator()).ok()?.as_ref().len();
    let chunks = bytes.chunks_exact(length);
    if !chunks.remainder().is_empty() {
        return None;
    }
    chunks.map(|bytes| C::Group::deserialize(&bytes.try_into().ok()?).ok()).collect()
}
