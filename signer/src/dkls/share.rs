//! A participant's share of a DKLs23 (threshold ECDSA) key.
//!
//! A share is a secret scalar plus the pairwise signing setup with each other participant. A backup
//! contains only the scalar; the next refresh or reshare regenerates the setup.
//!
//! Each client address uses a child key, whose private key is the shared key plus an offset derived
//! from the public key. A participant signs for a child by adding that offset to its share.

use dkls23_secp256k1::{Party, PublicKeyPackage};
use k256_of_dkls23::{ProjectivePoint, Scalar, elliptic_curve::PrimeField};
use strongroom_chains::frost::{GroupKey, KeyPath};
use strongroom_secrets::Secret;
use zeroize::{Zeroize, Zeroizing};

use super::{
    Signing,
    public::{DklsPublic, compressed, index},
    wire::{decode, encode_secret},
};
use crate::threshold::{KeyShare, Round, RoundError, RoundOutput, SigningSession};

/// A share together with the key's public data. Zeroized on drop.
pub(super) struct DklsShare {
    party: Party,
    public: DklsPublic,
    /// The encoding of `public`.
    public_key_package: Vec<u8>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    DklsShare: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl DklsShare {
    /// Builds a share, verifying that it is complete and belongs to the key in `package`.
    pub(super) fn new(party: Party, package: PublicKeyPackage) -> Result<Self, RoundError> {
        let public = DklsPublic::new(package);
        let public_key_package = public.to_bytes()?;
        let share = Self { party, public, public_key_package };
        if share.is_consistent() {
            Ok(share)
        } else {
            Err(RoundError::Corrupt("the share doesn't belong to the key".to_owned()))
        }
    }

    pub(super) fn party_number(&self) -> u16 {
        self.party.party_index.as_u8().into()
    }

    pub(super) const fn public(&self) -> &DklsPublic {
        &self.public
    }

    pub(super) const fn party(&self) -> &Party {
        &self.party
    }

    /// Returns the party that signs for the child key at `path`, or for the root key if `None`.
    pub(super) fn party_at(&self, path: Option<KeyPath>) -> Result<Party, RoundError> {
        let mut party = self.party.clone();
        let Some(path) = path else { return Ok(party) };
        let child = GroupKey::from_bytes(&self.public.key()).and_then(|key| key.child(path));
        let child = child.map_err(|error| RoundError::Corrupt(error.to_string()))?;
        let offset: Option<Scalar> = Scalar::from_repr(child.offset().into()).into();
        let offset =
            offset.ok_or_else(|| RoundError::Failed("invalid child key offset".to_owned()))?;
        party.poly_point += offset;
        party.derivation_data.poly_point = party.poly_point;
        let point = ProjectivePoint::from(party.pk) + ProjectivePoint::GENERATOR * offset;
        party.pk = point.to_affine();
        party.derivation_data.pk = party.pk;
        // The path has two levels. A nonzero depth also marks the party as a child, which makes the
        // library refuse to repair it.
        party.derivation_data.depth = 2;
        party.derivation_data.child_number = path.index;
        if compressed(&party.pk) == child.to_bytes() {
            Ok(party)
        } else {
            Err(RoundError::Corrupt("two derivations of the child key differ".to_owned()))
        }
    }

    /// Returns whether the share has its setup with every other participant and matches the public
    /// key package.
    fn is_consistent(&self) -> bool {
        let party = &self.party;
        let package = self.public.package();
        let mut own = ProjectivePoint::GENERATOR * party.poly_point;
        let is_complete = (1..=self.public.participants())
            .filter(|other| *other != self.party_number())
            .all(|other| {
                index(other).is_ok_and(|other| {
                    party.mul_senders.get(&other).is_some_and(|state| state.check_state().is_ok())
                        && party
                            .mul_receivers
                            .get(&other)
                            .is_some_and(|state| state.check_state(None).is_ok())
                        && party
                            .zero_share
                            .seeds
                            .iter()
                            .any(|pair| pair.index_counterparty == other)
                })
            });
        let is_consistent = is_complete
            && party.parameters.threshold == package.threshold()
            && party.parameters.share_count == package.share_count()
            && party.pk == *package.verifying_key()
            && party.derivation_data.depth == 0
            && party.derivation_data.pk == party.pk
            && party.derivation_data.poly_point == party.poly_point
            && package.verify_share(party.party_index, &own.to_affine());
        own.zeroize();
        is_consistent
    }

    /// Decodes and validates the output of [`KeyShare::to_bytes`].
    pub(super) fn from_bytes(bytes: &Secret) -> Result<Self, RoundError> {
        // The share comes from this participant's disk, so there is no sender to blame (hence 0).
        let (party, package) = decode::<(Party, PublicKeyPackage)>(bytes.expose(), 0)?;
        Self::new(party, package)
    }
}

impl KeyShare for DklsShare {
    fn participant(&self) -> u16 {
        self.party_number()
    }

    fn public_key(&self) -> Vec<u8> {
        self.public.key().to_vec()
    }

    fn public_key_package(&self) -> Vec<u8> {
        self.public_key_package.clone()
    }

    fn to_bytes(&self) -> Result<Secret, RoundError> {
        encode_secret(&(&self.party, self.public.package()))
    }

    /// Returns the scalar as 32 big-endian bytes. The pairwise setup isn't part of a backup.
    fn signing_share(&self) -> Secret {
        Secret::new(self.party.poly_point.to_repr().to_vec())
    }

    fn verifying_share(&self) -> Vec<u8> {
        let point = ProjectivePoint::GENERATOR * self.party.poly_point;
        compressed(&point.to_affine()).to_vec()
    }

    fn start_signing(
        &self,
        session: &SigningSession,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError> {
        Signing::begin(self, session)
    }
}

/// Decodes a scalar restored from a backup, and verifies it against `participant`'s verifying
/// share.
pub(super) fn restored_scalar(
    public: &DklsPublic,
    participant: u16,
    secret: &Secret,
) -> Result<Zeroizing<Scalar>, RoundError> {
    let wrong = || RoundError::Corrupt("the restored scalar belongs to another share".to_owned());
    let bytes: [u8; 32] = secret.expose().try_into().map_err(|_length| wrong())?;
    let bytes = Zeroizing::new(bytes);
    let scalar: Option<Scalar> = Scalar::from_repr((*bytes).into()).into();
    let scalar = Zeroizing::new(scalar.ok_or_else(wrong)?);
    let point = (ProjectivePoint::GENERATOR * *scalar).to_affine();
    if public.package().verify_share(index(participant)?, &point) {
        Ok(scalar)
    } else {
        Err(wrong())
    }
}
