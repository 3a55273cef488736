//! Verifies one cosigner's signature in a multisig key's proof of possession, which shows that
//! every cosigner can sign. Each proof is for one *epoch*, a generation of the key.
//!
//! Hardware wallets that can't sign a raw digest may sign the text as a Bitcoin message (BIP 137)
//! instead.

use super::{PROOF_BRANCH, ProofOfPossessionError, digest};
use crate::bitcoin::{
    SECP,
    multisig::{Descriptor, KeyExpression},
};
use bitcoin::{
    bip32::ChildNumber,
    secp256k1::PublicKey,
    sign_message::{MessageSignature, signed_msg_hash},
};
use strongroom_domain::Bytes;

/// Verifies that the cosigner at `key_index` in the descriptor signed `message`.
///
/// An extended key signs with its child `2/epoch`, and a fixed key signs directly. The signature is
/// either 64 bytes over [`digest`] in the wallet's own scheme (low-*s* ECDSA or BIP 340) or, for
/// extended keys only, 65 bytes over the text (BIP 137).
pub fn verify_cosigner(
    descriptor: &Descriptor,
    key_index: usize,
    epoch: u32,
    message: &str,
    signature: &Bytes,
) -> Result<(), ProofOfPossessionError> {
    let refuse = || ProofOfPossessionError::Signature { place: key_index.saturating_add(1) };
    let key = descriptor.keys().get(key_index).ok_or_else(refuse)?;
    let public = proving_key(key, epoch).ok_or_else(refuse)?;
    let is_valid = match (signature.array::<64>(), signature.array::<65>()) {
        (Some(signature), _) => {
            descriptor.script_type().verifies(&public, &digest(message), &signature)
        }
        // BIP 137 is not accepted for a fixed key. It is also the key of every address, so its
        // owner may have signed such a message for another purpose.
        (None, Some(signature)) if key.derives() => verify_message(message, &signature, &public),
        (None, _) => false,
    };
    if is_valid { Ok(()) } else { Err(refuse()) }
}

/// Returns the public key that signs a cosigner's proof for `epoch`.
fn proving_key(key: &KeyExpression, epoch: u32) -> Option<PublicKey> {
    match key {
        KeyExpression::Fixed(key) => Some(*key),
        KeyExpression::Extended { xpub, .. } => {
            let steps = [PROOF_BRANCH, epoch].map(ChildNumber::from_normal_idx);
            let [Ok(branch), Ok(epoch)] = steps else { return None };
            Some(xpub.derive_pub(&*SECP, &[branch, epoch]).ok()?.public_key)
        }
    }
}

/// Verifies a BIP 137 message signature.
fn verify_message(message: &str, signature: &[u8; 65], public: &PublicKey) -> bool {
    let recovered = MessageSignature::from_slice(signature)
        .and_then(|signature| signature.recover_pubkey(&SECP, signed_msg_hash(message)));
    recovered.is_ok_and(|recovered| recovered.inner == *public)
}
