//! Verifies proofs of possession, which show that a key can sign before any wallet relies on it.
//!
//! A key has no network at that point, and some never get one, so proofs don't use a network's
//! [`MessageScheme`](crate::MessageScheme). Each proof is for one *epoch*, a generation of the
//! key's shares.
//!
//! A proof can't double as a transaction signature: its digest is domain-separated, and a secp256k1
//! MPC key signs it with a child key that has no address. The cosigners of a Bitcoin multisig key sign a
//! transaction that can never be valid.

use crate::{
    DevicePublicKey, MultisigKey,
    frost::{GroupKey, KeyPath, verify},
    threshold::SigningPayload,
};
use sha2::{Digest, Sha256};
use strongroom_domain::{
    Bytes, ErrorCode, KeyId, Refusal, State, approval_message,
    key::{ActiveKey, CosignerProven, KeyEvent, KeyScheme, Protocol, Proven},
    reasons,
};

mod cosigner;

pub use cosigner::{cosigner_transaction, verify_cosigner};

/// The domain separator for the proof's digest.
pub(crate) const DOMAIN: &[u8] = b"strongroom/proof-of-possession/v1\0";

/// The derivation branch reserved for proofs of possession. Addresses use branches 0 and 1 (BIP
/// 44).
const PROOF_BRANCH: u32 = 2;

/// Why a proof of possession is invalid.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ProofOfPossessionError {
    /// The number of signatures is wrong. A multisig key needs one per cosigner, and other keys
    /// need one.
    #[error("the proof has {actual} signatures; expected {expected}")]
    Count { expected: usize, actual: usize },
    /// The recorded public key is invalid for its protocol.
    #[error("the public key is not that of a {} key", protocol.name())]
    Key { protocol: Protocol },
    /// A multisig key's descriptor has no first deposit or change address.
    #[error("no address can be derived from the key's descriptor")]
    Descriptor,
    /// A signature is from a different key, for a different message, or not in canonical form.
    #[error("signature {place} is not this key's signature of its proof of possession")]
    Signature {
        /// The signature's position in the proof, starting at 1.
        place: usize,
    },
}

/// Returns the digest to sign: the SHA-256 of the domain separator, a zero byte and `message` (see
/// [`strongroom_domain::approval_message::proof_of_possession`]).
///
/// No transaction has this digest. Bitcoin's are tagged hashes (BIP 340) or have a different
/// prefix, Ethereum uses Keccak-256, and Starknet uses Poseidon. Tron also uses SHA-256, but its
/// transactions contain the sender's binary address, which is not text.
pub fn digest(message: &str) -> [u8; 32] {
    Sha256::new().chain_update(DOMAIN).chain_update(message.as_bytes()).finalize().into()
}

/// Returns the path of the child key that signs the proof for `epoch`. No address uses it.
const fn path(epoch: u32) -> KeyPath {
    KeyPath { change: PROOF_BRANCH, index: epoch }
}

/// Returns the payload that the participants of a threshold key sign.
///
/// An Ed25519 key signs directly rather than with a child, which is safe because no transaction
/// resembles the message (docs/internals/decisions/0037-ed25519-in-shares.md).
pub fn payload(protocol: Protocol, epoch: u32, message: &str) -> SigningPayload {
    let path = (protocol != Protocol::FrostEd25519).then(|| path(epoch));
    SigningPayload { path, message: digest(message).to_vec() }
}

/// Verifies the signatures in a key's event, if it records a proof of possession or a part of one.
///
/// Otherwise a compromised server could let funds reach a key that can't sign. A false proof could
/// never be replaced either, because each epoch has only one.
pub(crate) fn check_logged(state: &State, id: KeyId, event: &KeyEvent) -> Result<(), Refusal> {
    let statement = |epoch| -> Result<_, Refusal> {
        let (log, active) = (state.governance.in_force()?.log, state.key(id).existing()?);
        Ok((active, approval_message::proof_of_possession(log, id, epoch, active.proof_identity())))
    };
    let verified = if let KeyEvent::Proven(Proven { epoch, signatures }) = event {
        let (active, text) = statement(*epoch)?;
        verify_proof(active, *epoch, &text, signatures)
    } else if let KeyEvent::CosignerProven(proven) = event {
        let (active, text) = statement(proven.epoch)?;
        verify_part(active, &text, proven)
    } else {
        Ok(())
    };
    verified.map_err(|error| {
        Refusal::new(
            ErrorCode::KeyUnproven,
            reasons::possession_proof_invalid().with_diagnostic(error),
        )
    })
}

fn verify_part(
    active: &ActiveKey,
    message: &str,
    proven: &CosignerProven,
) -> Result<(), ProofOfPossessionError> {
    let (protocol, place) = (active.plan.protocol, usize::from(proven.cosigner));
    let multisig =
        MultisigKey::from_key(active).map_err(|_| ProofOfPossessionError::Key { protocol })?;
    let payload = multisig.possession(message).map_err(|_| ProofOfPossessionError::Descriptor)?;
    // Cosigners are numbered from 1 in the log, but from 0 in the descriptor.
    let checked = payload.check_one(place.saturating_sub(1), &proven.signature);
    checked.map(drop).map_err(|_| ProofOfPossessionError::Signature { place })
}

/// Verifies that `active` can sign with the shares of `epoch`. A multisig key needs a signature
/// from every cosigner.
pub fn verify_proof(
    active: &ActiveKey,
    epoch: u32,
    message: &str,
    signatures: &[Bytes],
) -> Result<(), ProofOfPossessionError> {
    let protocol = active.plan.protocol;
    let actual = signatures.len();
    if protocol.scheme() != KeyScheme::Multisig {
        let [signature] = signatures else {
            return Err(ProofOfPossessionError::Count { expected: 1, actual });
        };
        let is_valid = is_signed(active, epoch, &digest(message), signature);
        let is_valid = is_valid.ok_or(ProofOfPossessionError::Key { protocol })?;
        return if is_valid { Ok(()) } else { Err(ProofOfPossessionError::Signature { place: 1 }) };
    }
    let multisig =
        MultisigKey::from_key(active).map_err(|_| ProofOfPossessionError::Key { protocol })?;
    let expected = multisig.count();
    if expected != actual {
        return Err(ProofOfPossessionError::Count { expected, actual });
    }
    let payload = multisig.possession(message).map_err(|_| ProofOfPossessionError::Descriptor)?;
    signatures.iter().enumerate().try_for_each(|(key_index, signature)| {
        let invalid = ProofOfPossessionError::Signature { place: key_index.saturating_add(1) };
        payload.check_one(key_index, signature).map(drop).map_err(|_| invalid)
    })
}

/// Verifies the signature of a non-multisig key. Returns `None` if the public key is invalid for
/// its protocol.
fn is_signed(active: &ActiveKey, epoch: u32, digest: &[u8; 32], signature: &Bytes) -> Option<bool> {
    let protocol = active.plan.protocol;
    let child = || GroupKey::from_bytes(active.public_key.as_slice()).ok()?.child(path(epoch)).ok();
    if protocol == Protocol::FrostSecp256k1Tr {
        let key = child()?.output_key();
        return Some(signature.array().is_some_and(|signed| verify(&key, digest, &signed).is_ok()));
    }
    let public = if protocol == Protocol::Dkls23Secp256k1 {
        DevicePublicKey::Secp256k1(child()?.to_bytes())
    } else if protocol == Protocol::FrostEd25519 {
        // See `payload`: the group key signs directly, like a device key.
        DevicePublicKey::parse(Protocol::VaultEd25519, &active.public_key).ok()?
    } else {
        DevicePublicKey::parse(protocol, &active.public_key).ok()?
    };
    Some(public.verifies(digest, signature.as_slice()))
}

#[cfg(test)]
pub(crate) mod tests;
