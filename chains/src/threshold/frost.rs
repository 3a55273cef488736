//! The public operations of FROST (RFC 9591), generic over the ciphersuite: derives child keys,
//! aggregates partial signatures and verifies the result.
//!
//! Nothing here handles a secret, so the server and the signers share this code. A *public key
//! package* holds a key's group public key, its threshold and each participant's verifying share.
//! The suites differ only in how they derive child keys, and in Taproot's tweak.

#![allow(clippy::arithmetic_side_effects, reason = "arithmetic on the curve can't overflow")]

use super::{ByParticipant, CombineError, PublicKey, SigningPayload};
use crate::{
    DevicePublicKey, ed25519,
    frost::{GroupKey, KeyPath, verify},
};
use frost_core::{
    CheaterDetection, Ciphersuite, Field, Group, Identifier, SigningPackage, VerifyingKey,
    keys::{PublicKeyPackage, VerifyingShare},
    round1::SigningCommitments,
    round2::SignatureShare,
};
use std::collections::{BTreeMap, BTreeSet};

/// The ciphersuite for BIP 340 Schnorr signatures on secp256k1.
pub type Taproot = frost_secp256k1_tr::Secp256K1Sha256TR;
/// The FROST(Ed25519, SHA-512) ciphersuite of RFC 9591.
pub type Ed25519 = frost_ed25519::Ed25519Sha512;
/// An element of the scalar field of ciphersuite `C`.
pub type Scalar<C> = <<<C as Ciphersuite>::Group as Group>::Field as Field>::Scalar;

/// An upper bound on participant numbers. It limits the search for them in a public key package.
const MAX_PARTICIPANTS: u16 = 32;

/// A FROST ciphersuite, extended with child key derivation and independent verification.
pub trait Suite: Ciphersuite {
    /// Returns the public scalar to add to the key and to each share to derive the child at `path`,
    /// or `None` if the key itself signs.
    fn child_offset(
        public_key: &[u8],
        path: Option<KeyPath>,
    ) -> Result<Option<Scalar<Self>>, CombineError>;
    /// Applies the key tweak that the network expects. The default is none.
    fn tweak(package: PublicKeyPackage<Self>) -> PublicKeyPackage<Self> {
        package
    }
    /// Verifies a signature with a library other than the one that produced it.
    fn verifies(public_key: &[u8], payload: &SigningPayload, signature: &[u8; 64]) -> bool;
}

impl Suite for Taproot {
    fn child_offset(
        public_key: &[u8],
        path: Option<KeyPath>,
    ) -> Result<Option<Scalar<Self>>, CombineError> {
        let Some(path) = path else {
            return Err(CombineError::Unsignable(
                "a Taproot key requires a derivation path to sign",
            ));
        };
        let child = GroupKey::from_bytes(public_key).and_then(|key| key.child(path));
        let offset = child.map_err(corrupt)?.offset();
        let offset = <<Self as Ciphersuite>::Group as Group>::Field::deserialize(&offset);
        offset.map(Some).map_err(corrupt)
    }

    /// Applies the BIP 341 tweak for an output without a script tree.
    fn tweak(package: PublicKeyPackage<Self>) -> PublicKeyPackage<Self> {
        frost_secp256k1_tr::keys::Tweak::tweak(package, None::<&[u8]>)
    }

    fn verifies(public_key: &[u8], payload: &SigningPayload, signature: &[u8; 64]) -> bool {
        let (Some(path), Ok(message)) = (payload.path, payload.message.as_slice().try_into())
        else {
            return false;
        };
        let child = GroupKey::from_bytes(public_key).and_then(|key| key.child(path));
        child.is_ok_and(|child| verify(&child.output_key(), message, signature).is_ok())
    }
}

impl Suite for Ed25519 {
    fn child_offset(
        public_key: &[u8],
        path: Option<KeyPath>,
    ) -> Result<Option<Scalar<Self>>, CombineError> {
        let key: &[u8; 32] = public_key.try_into().map_err(corrupt)?;
        Ok(path.map(|path| ed25519::offset(key, path)))
    }

    fn verifies(public_key: &[u8], payload: &SigningPayload, signature: &[u8; 64]) -> bool {
        let key = public_key.try_into().ok().and_then(|key| ed25519::child(key, payload.path).ok());
        key.is_some_and(|key| DevicePublicKey::Ed25519(key).verifies(&payload.message, signature))
    }
}

#[expect(clippy::needless_pass_by_value, reason = "an error to be mapped comes by value")]
fn corrupt(error: impl ToString) -> CombineError {
    CombineError::Key(error.to_string())
}

fn malformed(participant: u16, what: &str) -> CombineError {
    CombineError::Culprit { participant, reason: format!("it sent malformed {what}") }
}

/// Converts a participant's number to its FROST identifier. Fails for 0, because numbers start at
/// 1.
pub fn identifier<C: Ciphersuite>(participant: u16) -> Result<Identifier<C>, CombineError> {
    let zero = |_zero| CombineError::Unsignable("participants are numbered from 1");
    Identifier::try_from(participant).map_err(zero)
}

/// Parses a public key package as stored in the event log.
///
/// # Errors
///
/// [`CombineError::Key`] if the encoding is not canonical, the threshold is not between 2 and the
/// number of shares, or a share belongs to no valid participant number.
pub fn read_package<C: Ciphersuite>(bytes: &[u8]) -> Result<PublicKeyPackage<C>, CombineError> {
    let package = PublicKeyPackage::<C>::deserialize(bytes).map_err(corrupt)?;
    let numbered_shares = participants(&package).len();
    let is_threshold_valid = package.min_signers().is_some_and(|threshold| {
        threshold >= 2 && usize::from(threshold) <= package.verifying_shares().len()
    });
    let is_canonical = package.serialize().is_ok_and(|reencoded| reencoded == bytes);
    if is_threshold_valid && is_canonical && numbered_shares == package.verifying_shares().len() {
        Ok(package)
    } else {
        Err(corrupt("the public key package is malformed"))
    }
}

/// Returns the numbers of the participants that hold a share. They have gaps once a reshare has
/// removed a participant.
pub fn participants<C: Ciphersuite>(package: &PublicKeyPackage<C>) -> BTreeSet<u16> {
    let has_share = |participant: &u16| {
        identifier(*participant).is_ok_and(|id| package.verifying_shares().contains_key(&id))
    };
    (1..=MAX_PARTICIPANTS).filter(has_share).collect()
}

/// Returns the public point of a participant's share. Fails if the participant holds no share.
pub fn verifying_share<C: Ciphersuite>(
    package: &PublicKeyPackage<C>,
    participant: u16,
) -> Result<VerifyingShare<C>, CombineError> {
    let share = package.verifying_shares().get(&identifier(participant)?);
    share.copied().ok_or(CombineError::Unsignable("one of the signers has no share of the key"))
}

/// Derives the public key package of the child key at `path`, keeping only the verifying shares of
/// `signers`.
pub fn child_package<C: Suite>(
    package: &PublicKeyPackage<C>,
    path: Option<KeyPath>,
    signers: &BTreeSet<u16>,
) -> Result<PublicKeyPackage<C>, CombineError> {
    let mut shares = BTreeMap::new();
    for signer in signers {
        shares.insert(identifier(*signer)?, verifying_share(package, *signer)?);
    }
    let key = package.verifying_key().serialize().map_err(corrupt)?;
    let Some(offset) = C::child_offset(&key, path)? else {
        return Ok(PublicKeyPackage::new(shares, *package.verifying_key(), package.min_signers()));
    };
    let offset = C::Group::generator() * offset;
    let add_offset = |point: &[u8]| {
        let point = point.try_into().map_err(|_length| corrupt("a point has the wrong length"))?;
        let child_point = C::Group::deserialize(&point).map_err(corrupt)? + offset;
        C::Group::serialize(&child_point).map_err(corrupt)
    };
    for share in shares.values_mut() {
        let child_point = add_offset(&share.serialize().map_err(corrupt)?)?;
        *share = VerifyingShare::deserialize(child_point.as_ref()).map_err(corrupt)?;
    }
    let key = VerifyingKey::deserialize(add_offset(&key)?.as_ref()).map_err(corrupt)?;
    Ok(PublicKeyPackage::new(shares, key, package.min_signers()))
}

/// Builds one signing package per payload from the signers' round 1 messages, each of which is a
/// list (see [`encode_list`]) of one commitment per payload.
///
/// # Errors
///
/// [`CombineError::Culprit`] if a signer's commitments are malformed.
pub fn signing_packages<C: Ciphersuite>(
    commitments: &ByParticipant<Vec<u8>>,
    payloads: &[SigningPayload],
) -> Result<Vec<SigningPackage<C>>, CombineError> {
    let mut by_payload: Vec<_> = payloads.iter().map(|_| BTreeMap::new()).collect();
    for (signer, bytes) in commitments {
        let malformed = || malformed(*signer, "commitments");
        let list = decode_list(bytes).filter(|list| list.len() == payloads.len());
        for (payload_commitments, bytes) in by_payload.iter_mut().zip(list.ok_or_else(malformed)?) {
            let commitment = SigningCommitments::deserialize(bytes).map_err(|_any| malformed())?;
            payload_commitments.insert(identifier(*signer)?, commitment);
        }
    }
    let packages = by_payload.into_iter().zip(payloads);
    Ok(packages.map(|(signers, payload)| SigningPackage::new(signers, &payload.message)).collect())
}

/// Aggregates the partial signatures into one verified signature per payload. If a partial
/// signature is invalid, the error identifies its sender.
pub(super) fn combine<C: Suite>(
    public: PublicKey<'_>,
    payloads: &[SigningPayload],
    rounds: &[ByParticipant<Vec<u8>>],
) -> Result<Vec<[u8; 64]>, CombineError> {
    let [commitments, partial_signatures] = rounds else {
        return Err(CombineError::Invalid("a FROST session must have two rounds".to_owned()));
    };
    let package = read_package::<C>(public.package)?;
    if !commitments.keys().eq(partial_signatures.keys()) {
        return Err(CombineError::Invalid("not all signers sent both messages".to_owned()));
    }
    let signers: BTreeSet<u16> = commitments.keys().copied().collect();
    if signers.len() < usize::from(package.min_signers().unwrap_or(u16::MAX)) {
        return Err(CombineError::Unsignable("there are fewer signers than the key's threshold"));
    }
    let mut signatures = Vec::with_capacity(payloads.len());
    let packages = signing_packages::<C>(commitments, payloads)?;
    for (index, (signing, payload)) in packages.iter().zip(payloads).enumerate() {
        let mut shares = BTreeMap::new();
        for (signer, bytes) in partial_signatures {
            let malformed = || malformed(*signer, "partial signatures");
            let list = decode_list(bytes).filter(|list| list.len() == payloads.len());
            let share = list.and_then(|list| SignatureShare::deserialize(list.get(index)?).ok());
            shares.insert(identifier(*signer)?, share.ok_or_else(malformed)?);
        }
        let child = C::tweak(child_package(&package, payload.path, &signers)?);
        let detection = CheaterDetection::AllCheaters;
        let signature = frost_core::aggregate_custom(signing, &shares, &child, detection)
            .map_err(|error| explain(&signers, &error))?;
        let signature = signature.serialize().ok().and_then(|bytes| bytes.try_into().ok());
        match signature {
            Some(signature) if C::verifies(public.key, payload, &signature) => {
                signatures.push(signature);
            }
            _ => return Err(CombineError::OtherKey),
        }
    }
    Ok(signatures)
}

/// Converts a `frost-core` error to [`CombineError::Culprit`] if it blames one of `participants`,
/// and to [`CombineError::Invalid`] otherwise.
pub fn explain<C: Ciphersuite>(
    participants: &BTreeSet<u16>,
    error: &frost_core::Error<C>,
) -> CombineError {
    let culprits = error.culprits();
    let is_culprit = |id: &&u16| identifier(**id).is_ok_and(|id| culprits.contains(&id));
    match participants.iter().find(is_culprit) {
        Some(participant) => {
            CombineError::Culprit { participant: *participant, reason: error.to_string() }
        }
        None => CombineError::Invalid(error.to_string()),
    }
}

/// Encodes a list of byte strings, each prefixed with its length as a big-endian `u32`.
pub fn encode_list(items: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for item in items {
        bytes.extend_from_slice(&u32::try_from(item.len()).unwrap_or(u32::MAX).to_be_bytes());
        bytes.extend_from_slice(item);
    }
    bytes
}

/// Decodes the output of [`encode_list`]. Returns `None` if it is truncated.
pub fn decode_list(mut bytes: &[u8]) -> Option<Vec<&[u8]>> {
    let mut items = Vec::new();
    while !bytes.is_empty() {
        let (length, rest) = bytes.split_first_chunk::<4>()?;
        let (item, rest) =
            rest.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)?;
        items.push(item);
        bytes = rest;
    }
    Some(items)
}
