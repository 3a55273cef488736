//! Assembly and decoding of signed EVM transactions.
//!
//! Signers produce a bare ECDSA signature `r ‖ s`. This module finds its recovery bit (y parity),
//! which also verifies that the network will recover the wallet as the sender.
//!
//! Tron and Starknet use the same signature format, and share [`SignatureWithParity`].

use super::{
    Chain, DecodeError, Eip1559Fields, UnsignedTx, address, encoding::malformed, keccak256,
};
use crate::{KeyError, SignedTx, frost::SECP};
use bitcoin::secp256k1::{
    Message, PublicKey,
    ecdsa::{RecoverableSignature, RecoveryId, Signature},
};
use strongroom_domain::{Address, Bytes, Txid};

/// Why a signed transaction can't be assembled or verified.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AssembleError {
    /// The wallet's public key is invalid.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The signature is in the malleable high-*s* form, which EIP-2 forbids.
    #[error("the signature's s is above half of the group order: expected n - s (EIP-2)")]
    HighS,
    /// The signature is from a different key, or for a different message.
    #[error("the signature does not verify under the wallet's key")]
    BadSignature,
    /// The raw bytes are not a signed form of the expected transaction.
    #[error("the bytes are not this transaction with signatures")]
    NotThisTransaction,
}

/// A decoded signed transaction and its sender.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedView {
    /// The transaction hash, in hex without a `0x` prefix.
    pub id: Txid,
    /// The address recovered from the signature.
    pub sender: Address,
    /// The transaction without its signature.
    pub unsigned: UnsignedTx,
}

impl UnsignedTx {
    /// Verifies the signature `r ‖ s` and attaches it. `key` is the sender's compressed public key.
    pub fn assemble(
        &self,
        key: &[u8; 33],
        signature: &[u8; 64],
    ) -> Result<SignedTx, AssembleError> {
        let signature = with_parity(key, &self.signing_hash(), signature)?;
        let raw = self.payment.encode_signed(&signature);
        Ok(SignedTx { id: hex::encode(keccak256(&raw)).into(), raw: raw.into() })
    }

    /// Verifies that `raw` is this transaction, signed by `key`. `raw` includes the parity bit, so
    /// a single key recovery is enough.
    pub(super) fn check_signed(
        &self,
        key: &[u8; 33],
        raw: &Bytes,
    ) -> Result<SignedTx, AssembleError> {
        let decoded = Eip1559Fields::decode_signed(raw.as_slice());
        let (_, signature) = decoded.map_err(|_| AssembleError::NotThisTransaction)?;
        if signer_of(&self.signing_hash(), &signature) != Some(*key) {
            return Err(AssembleError::BadSignature);
        }
        if self.payment.encode_signed(&signature) != raw.as_slice() {
            return Err(AssembleError::NotThisTransaction);
        }
        Ok(SignedTx { id: hex::encode(keccak256(raw.as_slice())).into(), raw: raw.clone() })
    }
}

/// Verifies the signature `r ‖ s`, and finds the parity bit that recovers `key`.
pub(crate) fn with_parity(
    key: &[u8; 33],
    digest: &[u8; 32],
    signature: &[u8; 64],
) -> Result<SignatureWithParity, AssembleError> {
    PublicKey::from_slice(key).map_err(|_| KeyError)?;
    let even = SignatureWithParity { r_and_s: *signature, is_odd: false };
    if even.has_high_s() {
        return Err(AssembleError::HighS);
    }
    // With a single parity bit, the two rare recovery IDs for an overflowed x can't be encoded.
    let candidates = [even, SignatureWithParity { is_odd: true, ..even }];
    let valid = candidates.into_iter().find(|signature| signer_of(digest, signature) == Some(*key));
    valid.ok_or(AssembleError::BadSignature)
}

/// Decodes a signed transaction in the form that Strongroom produces, and recovers its sender.
pub fn decode_signed(chain: Chain, raw: &[u8]) -> Result<SignedView, DecodeError> {
    let (payment, signature) = Eip1559Fields::decode_signed(raw)?;
    let unsigned = UnsignedTx::validated(chain, payment)?;
    let sender = sender(&unsigned.signing_hash(), &signature)
        .ok_or_else(|| malformed("no account could have made its signature"))?;
    Ok(SignedView { id: hex::encode(keccak256(raw)).into(), sender, unsigned })
}

/// Recovers the address that made a signature.
pub(super) fn sender(digest: &[u8; 32], signature: &SignatureWithParity) -> Option<Address> {
    address::address_of(&signer_of(digest, signature)?).ok()
}

/// Recovers the compressed key that made a signature, which also verifies it (SEC 1, section 4.1.6).
pub(crate) fn signer_of(digest: &[u8; 32], signature: &SignatureWithParity) -> Option<[u8; 33]> {
    if signature.has_high_s() {
        return None;
    }
    let recovery = RecoveryId::from_i32(signature.is_odd.into()).ok()?;
    let signature = RecoverableSignature::from_compact(&signature.r_and_s, recovery).ok()?;
    Some(SECP.recover_ecdsa(&Message::from_digest(*digest), &signature).ok()?.serialize())
}

/// A recoverable ECDSA signature.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SignatureWithParity {
    /// `r` and `s` as 32-byte big-endian integers.
    pub(super) r_and_s: [u8; 64],
    /// The parity of the nonce point's y coordinate, which selects one of the two candidate keys.
    pub(super) is_odd: bool,
}

impl SignatureWithParity {
    /// Parses hex-encoded `r ‖ s ‖ v`. Wallets encode `v` as the bare parity, as parity + 27, or as
    /// parity + 35 + twice the chain ID (EIP-155).
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut bytes = [0_u8; 65];
        hex::decode_to_slice(text.strip_prefix("0x").unwrap_or(text), &mut bytes).ok()?;
        let [r_and_s @ .., v] = bytes;
        let is_odd = match v {
            0 | 27 => false,
            1 | 28 => true,
            35.. => v.is_multiple_of(2),
            _ => return None,
        };
        Some(Self { r_and_s, is_odd })
    }

    /// Returns the hex encoding of `r ‖ s ‖ v` for each of the two parities.
    pub(crate) fn candidate_encodings(r_and_s: &[u8; 64]) -> Vec<String> {
        let encode =
            |is_odd| format!("0x{}", hex::encode(Self { r_and_s: *r_and_s, is_odd }.to_bytes()));
        vec![encode(false), encode(true)]
    }

    /// Serializes the signature as `r ‖ s ‖ v`, where `v` is 27 or 28.
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let v: u8 = if self.is_odd { 28 } else { 27 };
        [self.r_and_s.as_slice(), &[v]].concat()
    }

    /// Returns whether the signature is in the malleable high-*s* form, which EIP-2 forbids.
    pub(super) fn has_high_s(&self) -> bool {
        Signature::from_compact(&self.r_and_s).is_ok_and(|signature| {
            let mut normalized = signature;
            normalized.normalize_s();
            normalized != signature
        })
    }
}
