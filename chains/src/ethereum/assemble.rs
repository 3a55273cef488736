//! Adds a signature to an unsigned transaction, after checking that the network recovers the wallet
//! as its sender.
//!
//! Tron's and Starknet's signatures have the same form.

use super::{
    Chain, DecodeError, Eip1559Fields, UnsignedTx, address, encoding::malformed, keccak256,
};
use crate::{KeyError, SignedTx, frost::SECP};
use bitcoin::secp256k1::{
    Message, PublicKey,
    ecdsa::{RecoverableSignature, RecoveryId, Signature},
};
use strongroom_domain::{Address, Bytes, Txid};

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AssembleError {
    #[error(transparent)]
    Key(#[from] KeyError),
    /// Every signature has a second form with high *s*, which EIP-2 forbids.
    #[error("the signature's s is above half of the group order: expected n - s (EIP-2)")]
    HighS,
    /// The signature is another key's, or for another message.
    #[error("the signature does not verify under the wallet's key")]
    BadSignature,
    #[error("the bytes are not this transaction with signatures")]
    NotThisTransaction,
}

/// A signed payment and its sender.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedView {
    pub id: Txid,
    /// The owner of the signature.
    pub sender: Address,
    pub unsigned: UnsignedTx,
}

impl UnsignedTx {
    /// Adds the signature `r ‖ s` after verifying it. `key` is the wallet's compressed key.
    pub fn assemble(
        &self,
        key: &[u8; 33],
        signature: &[u8; 64],
    ) -> Result<SignedTx, AssembleError> {
        let signature = with_parity(key, &self.signing_hash(), signature)?;
        let raw = self.payment.encode_signed(&signature);
        Ok(SignedTx { id: hex::encode(keccak256(&raw)).into(), raw: raw.into() })
    }

    /// Checks that `raw` is this transaction, signed by `key`. It has the parity bit, so only one key must be recovered.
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

/// Verifies the signature `r ‖ s`, and computes the parity bit with which networks recover its key.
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
    // There is a single parity bit, so the two rare cases with a reduced x can't be encoded.
    let candidates = [even, SignatureWithParity { is_odd: true, ..even }];
    let valid = candidates.into_iter().find(|signature| signer_of(digest, signature) == Some(*key));
    valid.ok_or(AssembleError::BadSignature)
}

/// Reads a signed payment of our form, and recovers its sender.
pub fn decode_signed(chain: Chain, raw: &[u8]) -> Result<SignedView, DecodeError> {
    let (payment, signature) = Eip1559Fields::decode_signed(raw)?;
    let unsigned = UnsignedTx::validated(chain, payment)?;
    let sender = sender(&unsigned.signing_hash(), &signature)
        .ok_or_else(|| malformed("no account could have made its signature"))?;
    Ok(SignedView { id: hex::encode(keccak256(raw)).into(), sender, unsigned })
}

/// The account that made a signature.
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

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SignatureWithParity {
    /// Two numbers of 32 bytes each, big-endian.
    pub(super) r_and_s: [u8; 64],
    /// The parity of the nonce point's y, which chooses one of the two keys that the signature fits.
    pub(super) is_odd: bool,
}

impl SignatureWithParity {
    /// Reads `r ‖ s ‖ v` in hex. Wallets write `v` as the parity itself, or add 27, or add 35 and
    /// twice the chain id (EIP-155).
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

    /// The texts of `r ‖ s` with each of the two parities.
    pub(crate) fn spellings(r_and_s: &[u8; 64]) -> Vec<String> {
        let encode =
            |is_odd| format!("0x{}", hex::encode(Self { r_and_s: *r_and_s, is_odd }.to_bytes()));
        vec![encode(false), encode(true)]
    }

    /// Writes `r ‖ s ‖ v`, where `v` is 27 or 28.
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let v: u8 = if self.is_odd { 28 } else { 27 };
        [self.r_and_s.as_slice(), &[v]].concat()
    }

    /// Every signature has a second form with a high *s*, which EIP-2 forbids.
    pub(super) fn has_high_s(&self) -> bool {
        Signature::from_compact(&self.r_and_s).is_ok_and(|signature| {
            let mut normalized = signature;
            normalized.normalize_s();
            normalized != signature
        })
    }
}
