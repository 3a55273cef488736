//! A participant's share of an ECDSA key: a secret scalar, and what it has prepared with each other participant
//! for signing. A backup contains only the scalar. The next change of shares makes the rest again.
//!
//! A client's address has a child key. Its private key is the shared one plus an offset that
//! follows from the public key. So each participant signs for it with its own share plus the offset.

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

/// A share with the key's public data. Its memory is wiped when it is dropped.
pub(super) struct DklsShare {
    party: Party,
    public: DklsPublic,
    public_key_package: Vec<u8>,
}

impl DklsShare {
    /// Checks that the share belongs to the key.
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

    /// The party that signs for the child key at `path`, or for the key itself if there is no path.
    pub(super) fn party_at(&self, path: Option<KeyPath>) -> Result<Party, RoundError> {
        let mut party = self.party.clone();
        let Some(path) = path else { return Ok(party) };
        let child = GroupKey::from_bytes(&self.public.key()).and_then(|key| key.child(path));
        let child = child.map_err(|error| RoundError::Corrupt(error.to_string()))?;
        let offset: Option<Scalar> = Scalar::from_repr(child.offset().into()).into();
        let offset = offset.ok_or_else(|| RoundError::Failed("no such child".to_owned()))?;
        party.poly_point += offset;
        party.derivation_data.poly_point = party.poly_point;
        let point = ProjectivePoint::from(party.pk) + ProjectivePoint::GENERATOR * offset;
        party.pk = point.to_affine();
        party.derivation_data.pk = party.pk;
        // The path has two steps. The depth also marks a child key, so that the library refuses to
        // repair it.
        party.derivation_data.depth = 2;
        party.derivation_data.child_number = path.index;
        if compressed(&party.pk) == child.to_bytes() {
            Ok(party)
        } else {
            Err(RoundError::Corrupt("two derivations of the child key differ".to_owned()))
        }
    }

    /// Whether the share is complete and belongs to this participant and key.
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

    pub(super) fn from_bytes(bytes: &Secret) -> Result<Self, RoundError> {
        // The share is from this participant's disk, so there is no sender to name in an error.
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

    /// 32 bytes, big-endian. A backup doesn't contain what the participant shares with each other
    /// participant.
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

/// Decodes a restored scalar, and checks that it is the one of the participant's public share.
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
