//! FROST threshold Schnorr signatures (RFC 9591): DKG, resharing and signing, generic over the
//! ciphersuite.
//!
//! The request handlers drive it through [`ThresholdProtocol`]. The parts that need no secrets are
//! in [`strongroom_chains::threshold::frost`].
//!
//! As in frost-core, a *key package* holds one participant's secret share, and the *public key
//! package* holds the public key and every share's public point (its *verifying share*). A child
//! key is the key plus a publicly computable *offset*, and Taproot adds a *tweak* (BIP 341). Each
//! participant adds both to its share before signing.

mod ceremony;
mod curve;
mod reshare;
mod signing;
#[cfg(test)]
mod tests;

use std::{marker::PhantomData, sync::Arc};

use frost_core::{
    Ciphersuite, Field, Group,
    keys::{KeyPackage, PublicKeyPackage, SigningShare, VerifyingShare},
};
use strongroom_chains::{
    frost::KeyPath,
    threshold::frost::{
        self as public, Ed25519, Scalar, Taproot, child_package, identifier, read_package,
    },
};
use strongroom_domain::key::Protocol;
use strongroom_eventlog::Digest;
use strongroom_secrets::Secret;
use zeroize::{Zeroize as _, Zeroizing};

use crate::threshold::{
    CeremonyInput, CeremonyPlan, KeyShare, Round, RoundError, RoundOutput, SigningSession,
    ThresholdProtocol,
};
use ceremony::Ceremony;
use reshare::Resharing;
use signing::Signing;

/// A FROST ciphersuite, extended with the operations on secret shares.
pub trait Suite: public::Suite {
    /// The protocol that the log records for keys of this ciphersuite.
    const PROTOCOL: Protocol;
    /// Applies [`public::Suite::tweak`] to a share. The default leaves the share unchanged.
    fn tweak_share(package: KeyPackage<Self>) -> KeyPackage<Self> {
        package
    }
    /// Zeroizes a secret scalar.
    fn wipe(scalar: &mut Scalar<Self>);
}

impl Suite for Taproot {
    const PROTOCOL: Protocol = Protocol::FrostSecp256k1Tr;
    fn tweak_share(package: KeyPackage<Self>) -> KeyPackage<Self> {
        frost_secp256k1_tr::keys::Tweak::tweak(package, None::<&[u8]>)
    }
    fn wipe(scalar: &mut Scalar<Self>) {
        scalar.zeroize();
    }
}

impl Suite for Ed25519 {
    const PROTOCOL: Protocol = Protocol::FrostEd25519;
    fn wipe(scalar: &mut Scalar<Self>) {
        scalar.zeroize();
    }
}

/// The [`ThresholdProtocol`] implementation for the ciphersuite `C`.
pub struct Frost<C>(PhantomData<fn() -> C>);
/// FROST on secp256k1, producing BIP 340 signatures for Taproot.
pub static TAPROOT: Frost<Taproot> = Frost(PhantomData);
/// FROST on Ed25519.
pub static ED25519: Frost<Ed25519> = Frost(PhantomData);

/// One participant's share, with the key's public data in both decoded and encoded form.
struct FrostShare<C: Suite> {
    participant: u16,
    key_package: KeyPackage<C>,
    /// The hash of the secret scalar, used to detect memory corruption.
    checksum: Digest,
    public: PublicKeyPackage<C>,
    public_key: Vec<u8>,
    public_key_package: Vec<u8>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    FrostShare<Taproot>: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl<C: Suite> ThresholdProtocol for Frost<C> {
    fn protocol(&self) -> Protocol {
        C::PROTOCOL
    }

    fn start_ceremony(
        &self,
        input: CeremonyInput<'_>,
        plan: &CeremonyPlan,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError> {
        let (public, own) = match input {
            CeremonyInput::NewKey => return Ceremony::<C>::generate(plan),
            CeremonyInput::Share(bytes) => {
                let share = FrostShare::<C>::from_bytes(bytes)?;
                (share.public.clone(), Some(share.key_package))
            }
            CeremonyInput::Joining { public_key_package } => {
                (read_package(public_key_package)?, None)
            }
            CeremonyInput::Restored { public_key_package, signing_share } => {
                let public = read_package(public_key_package)?;
                let own = restore(&public, plan.own_id, signing_share)?;
                (public, Some(own))
            }
        };
        Resharing::start(plan.clone(), public, own)
    }

    fn load_share(&self, bytes: &Secret) -> Result<Arc<dyn KeyShare>, RoundError> {
        Ok(Arc::new(FrostShare::<C>::from_bytes(bytes)?))
    }

    fn check_signing_share(
        &self,
        public_key_package: &[u8],
        participant: u16,
        signing_share: &Secret,
    ) -> Result<(), RoundError> {
        restore::<C>(&read_package(public_key_package)?, participant, signing_share).map(drop)
    }
}

#[expect(clippy::needless_pass_by_value, reason = "an error to be mapped comes by value")]
fn corrupt(error: impl ToString) -> RoundError {
    RoundError::Corrupt(error.to_string())
}

/// Converts a library error without blaming any participant.
impl<C: Ciphersuite> From<frost_core::Error<C>> for RoundError {
    fn from(error: frost_core::Error<C>) -> Self {
        Self::Failed(error.to_string())
    }
}

/// Rebuilds a participant's key package from its secret scalar, which must match its verifying
/// share.
fn restore<C: Suite>(
    public: &PublicKeyPackage<C>,
    participant: u16,
    signing_share: &Secret,
) -> Result<KeyPackage<C>, RoundError> {
    let share = SigningShare::deserialize(signing_share.expose())
        .map_err(|_any| corrupt("the restored scalar is invalid"))?;
    let point = VerifyingShare::from(share);
    let id = identifier(participant)?;
    let fits = public.verifying_shares().get(&id) == Some(&point);
    let threshold = public.min_signers().filter(|_| fits);
    let threshold = threshold.ok_or_else(|| corrupt("the scalar belongs to another share"))?;
    Ok(KeyPackage::new(id, share, point, *public.verifying_key(), threshold))
}

impl<C: Suite> FrostShare<C> {
    /// Builds a share, verifying that the key package belongs to `participant` and matches
    /// `public`.
    fn new(
        participant: u16,
        key_package: KeyPackage<C>,
        public: PublicKeyPackage<C>,
    ) -> Result<Self, RoundError> {
        let id = identifier(participant)?;
        let fits = *key_package.identifier() == id
            && public.verifying_shares().get(&id) == Some(key_package.verifying_share())
            && public.verifying_key() == key_package.verifying_key()
            && public.min_signers() == Some(*key_package.min_signers());
        if !fits {
            return Err(corrupt("the share doesn't belong to its public key package"));
        }
        let public_key = public.verifying_key().serialize().map_err(corrupt)?;
        let public_key_package = public.serialize().map_err(corrupt)?;
        read_package::<C>(&public_key_package)?;
        let checksum = Digest::sha256(&Zeroizing::new(key_package.signing_share().serialize()));
        Ok(Self { participant, key_package, checksum, public, public_key, public_key_package })
    }

    /// Decodes participant number (u16) ‖ key package length (u32) ‖ key package ‖ public key
    /// package. The integers are big-endian.
    fn from_bytes(bytes: &Secret) -> Result<Self, RoundError> {
        let decode = || {
            let (participant, rest) = bytes.expose().split_first_chunk::<2>()?;
            let (length, rest) = rest.split_first_chunk::<4>()?;
            let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
            let (key_package, public) = rest.split_at_checked(length)?;
            let key_package = KeyPackage::deserialize(key_package).ok()?;
            Some((u16::from_be_bytes(*participant), key_package, read_package(public).ok()?))
        };
        let decoded = decode().ok_or_else(|| corrupt("it can't be decoded"))?;
        let (participant, key_package, public) = decoded;
        Self::new(participant, key_package, public)
    }

    /// Returns the key package that signs for the child at `path`.
    ///
    /// Its verifying share is derived from the public key package rather than from the secret, so a
    /// miscalculated share won't match it.
    fn child_key_package(&self, path: Option<KeyPath>) -> Result<KeyPackage<C>, RoundError> {
        let own = &self.key_package;
        let public = child_package(&self.public, path, &[self.participant].into())?;
        let mut signing_share = *own.signing_share();
        let bytes = Zeroizing::new(signing_share.serialize());
        if Digest::sha256(&bytes) != self.checksum {
            return Err(corrupt("it has changed in memory"));
        }
        if let Some(offset) = C::child_offset(&self.public_key, path)? {
            let mut bytes = bytes
                .as_slice()
                .try_into()
                .map_err(|_length| corrupt("the scalar has the wrong length"))?;
            let mut scalar =
                <C::Group as Group>::Field::deserialize(&bytes).map_err(corrupt)? + offset;
            bytes = <C::Group as Group>::Field::serialize(&scalar);
            C::wipe(&mut scalar);
            signing_share = SigningShare::deserialize(bytes.as_ref()).map_err(corrupt)?;
            bytes.as_mut().zeroize();
        }
        let id = *own.identifier();
        let verifying_share = public.verifying_shares().get(&id).copied();
        let verifying_share =
            verifying_share.ok_or_else(|| corrupt("it has no verifying share"))?;
        let key = *public.verifying_key();
        let threshold = *own.min_signers();
        Ok(C::tweak_share(KeyPackage::new(id, signing_share, verifying_share, key, threshold)))
    }
}

impl<C: Suite> KeyShare for FrostShare<C> {
    fn participant(&self) -> u16 {
        self.participant
    }

    fn public_key(&self) -> Vec<u8> {
        self.public_key.clone()
    }

    fn public_key_package(&self) -> Vec<u8> {
        self.public_key_package.clone()
    }

    fn to_bytes(&self) -> Result<Secret, RoundError> {
        let key_package = Zeroizing::new(self.key_package.serialize().map_err(corrupt)?);
        let length = u32::try_from(key_package.len()).map_err(corrupt)?;
        let participant = self.participant.to_be_bytes();
        let length = length.to_be_bytes();
        let parts: [&[u8]; 4] = [&participant, &length, &key_package, &self.public_key_package];
        Ok(Secret::new(parts.concat()))
    }

    fn signing_share(&self) -> Secret {
        Secret::new(self.key_package.signing_share().serialize())
    }

    fn verifying_share(&self) -> Vec<u8> {
        self.key_package.verifying_share().serialize().unwrap_or_default()
    }

    fn start_signing(
        &self,
        session: &SigningSession,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError> {
        Signing::start(self, session)
    }
}
