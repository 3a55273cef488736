//! The public key package of a DKLs23 (threshold ECDSA) key.
//!
//! The package is identical for all participants and is recorded in the log. Ceremonies and signing
//! sessions use it to verify shares. Participants are numbered consecutively from 1.

use dkls23_secp256k1::{
    PublicKeyPackage,
    protocols::{Parameters, PartyIndex},
};
use k256_of_dkls23::elliptic_curve::group::GroupEncoding;
use k256_of_dkls23::{AffinePoint, ProjectivePoint, Scalar, elliptic_curve::ff::Field};

use super::wire::{decode, encode};
use crate::threshold::{MAX_PARTICIPANTS, RoundError};

/// A threshold ECDSA key's public key, its threshold, and each participant's verifying share.
pub struct DklsPublic(PublicKeyPackage);

/// Converts a participant number to the library's index type.
pub(super) fn index(participant: u16) -> Result<PartyIndex, RoundError> {
    let index = u8::try_from(participant).ok().and_then(|number| PartyIndex::new(number).ok());
    index.ok_or_else(|| {
        RoundError::Corrupt(format!("{participant} is not a valid participant number"))
    })
}

/// Converts a threshold and a participant count to the library's parameters.
pub(super) fn parameters(threshold: u16, participants: u16) -> Result<Parameters, RoundError> {
    let numbers = u8::try_from(threshold).ok().zip(u8::try_from(participants).ok());
    let parameters =
        numbers.and_then(|(threshold, participants)| Parameters::new(threshold, participants).ok());
    parameters.ok_or_else(|| {
        RoundError::Corrupt(format!(
            "the library doesn't support {threshold} of {participants} participants"
        ))
    })
}

impl DklsPublic {
    pub(super) const fn new(package: PublicKeyPackage) -> Self {
        Self(package)
    }

    /// Decodes and validates a public key package.
    ///
    /// # Errors
    ///
    /// [`RoundError::Corrupt`] unless the encoding is canonical, the participants are numbered from
    /// 1 to at most [`MAX_PARTICIPANTS`], and every point is valid and not the identity.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, RoundError> {
        let malformed = || RoundError::Corrupt("the public key package is malformed".to_owned());
        // The package isn't a participant's message, so replace the error that blames a sender.
        let package: PublicKeyPackage = decode(bytes, 0).map_err(|_| malformed())?;
        let public = Self(package);
        let is_valid = public.participants() <= MAX_PARTICIPANTS
            && !is_identity(public.0.verifying_key())
            && public
                .points()
                .is_ok_and(|points| points.iter().all(|(_, point)| !is_identity(point)));
        // The library doesn't check the number of shares against the parameters, so rebuild the
        // package and compare the encodings.
        let exact = PublicKeyPackage::new(
            *public.0.verifying_key(),
            public.points()?.into_iter().collect(),
            parameters(public.threshold(), public.participants())?,
        );
        if is_valid && encode(&exact)? == bytes { Ok(public) } else { Err(malformed()) }
    }

    /// Returns the canonical encoding, as accepted by [`Self::from_bytes`].
    pub fn to_bytes(&self) -> Result<Vec<u8>, RoundError> {
        encode(&self.0)
    }

    /// Returns the public key as a compressed point (SEC 1, section 2.3.3).
    pub fn key(&self) -> [u8; 33] {
        compressed(self.0.verifying_key())
    }

    /// Returns how many participants are needed to sign.
    pub fn threshold(&self) -> u16 {
        self.0.threshold().into()
    }

    /// Returns how many participants hold a share.
    pub fn participants(&self) -> u16 {
        self.0.share_count().into()
    }

    pub(super) const fn package(&self) -> &PublicKeyPackage {
        &self.0
    }

    /// Returns each participant's verifying share, in participant order.
    fn points(&self) -> Result<Vec<(PartyIndex, AffinePoint)>, RoundError> {
        let missing =
            || RoundError::Corrupt("the public key package lacks a participant's share".to_owned());
        (1..=self.participants())
            .map(|participant| {
                let index = index(participant)?;
                Ok((index, *self.0.verifying_share(index).ok_or_else(missing)?))
            })
            .collect()
    }

    /// Returns the package of the same key for a different participant count, by dropping the last
    /// verifying shares or interpolating additional ones.
    pub(super) fn resized(&self, participants: u16) -> Result<Self, RoundError> {
        let first: Vec<_> = self.points()?.into_iter().take(self.0.threshold().into()).collect();
        let mut shares: std::collections::BTreeMap<_, _> =
            self.points()?.into_iter().take(participants.into()).collect();
        for participant in self.participants().saturating_add(1)..=participants {
            let index = index(participant)?;
            shares.insert(index, evaluate(&first, index)?);
        }
        let parameters = parameters(self.threshold(), participants)?;
        Ok(Self(PublicKeyPackage::new(*self.0.verifying_key(), shares, parameters)))
    }
}

pub(super) fn compressed(point: &AffinePoint) -> [u8; 33] {
    let mut bytes = [0; 33];
    bytes.copy_from_slice(GroupEncoding::to_bytes(point).as_ref());
    bytes
}

fn is_identity(point: &AffinePoint) -> bool {
    *point == AffinePoint::IDENTITY
}

/// Evaluates the public polynomial through `points` at `target` by Lagrange interpolation.
fn evaluate(
    points: &[(PartyIndex, AffinePoint)],
    target: PartyIndex,
) -> Result<AffinePoint, RoundError> {
    let scalar = |index: PartyIndex| Scalar::from(u64::from(index.as_u8()));
    let mut sum = ProjectivePoint::IDENTITY;
    for (own, point) in points {
        let mut numerator = Scalar::ONE;
        let mut denominator = Scalar::ONE;
        for (other, _) in points.iter().filter(|(other, _)| other != own) {
            numerator *= scalar(target) - scalar(*other);
            denominator *= scalar(*own) - scalar(*other);
        }
        let inverse: Option<Scalar> = Field::invert(&denominator).into();
        let inverse = inverse.ok_or_else(|| {
            RoundError::Corrupt("two participants have the same number".to_owned())
        })?;
        sum += *point * (numerator * inverse);
    }
    Ok(sum.to_affine())
}
