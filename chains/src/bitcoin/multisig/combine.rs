//! Verifies the signatures of a multisig wallet's cosigners, and combines them into a signed
//! transaction.
//!
//! Signatures arrive directly, in a PSBT or in a signed transaction. A cosigner is identified by
//! its *key index*: the zero-based index of its key in the wallet's descriptor. *m* is the
//! descriptor's threshold.

use super::{
    super::{DecodeError, Ownership, message::encode_witness},
    ReadError, ScriptType, UnsignedTx,
    reading::deserialize_returned,
    unsigned::Spent,
};
use crate::{SignedTx, SigningPayload};
use bitcoin::{
    Psbt, PublicKey, Transaction, TxOut, Witness,
    consensus::encode,
    ecdsa,
    hashes::Hash,
    secp256k1::{ecdsa::Signature as Ecdsa, schnorr::Signature as Schnorr},
    sighash::{EcdsaSighashType, Prevouts, SighashCache, TapSighashType},
    taproot,
};
use std::collections::BTreeMap;
use strongroom_domain::{AddressPath, Bytes};

/// What one cosigner signs for one input.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct InputPayload {
    /// The signature hash. On P2WSH it is signed with low-*s* ECDSA (BIP 143, `SIGHASH_ALL`), and
    /// on P2TR with BIP 340 Schnorr (BIP 342, default sighash).
    pub digest: [u8; 32],
    /// The compressed public key that must sign.
    pub key: [u8; 33],
    /// The derivation path below the cosigner's extended key. Ignored for a fixed key.
    pub path: AddressPath,
}

/// One cosigner's signatures for all inputs of a transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartialSignatures {
    /// The zero-based index of the cosigner's key in the descriptor.
    pub key_index: usize,
    /// One signature per input: ECDSA as `r ‖ s` with low *s*, or BIP 340 Schnorr.
    pub signatures: Vec<[u8; 64]>,
}

/// Why cosigners' signatures were rejected or could not be combined.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CombineError {
    /// A cosigner supplied the wrong number of signatures, or one that doesn't verify.
    #[error("cosigner {key_index}: expected a valid signature for each of the {inputs} inputs")]
    Partial {
        /// The zero-based index of the cosigner's key in the descriptor.
        key_index: usize,
        inputs: usize,
    },
    /// Fewer cosigners signed than the threshold.
    #[error("{actual} cosigners signed; expected at least {needed}")]
    TooFew { actual: usize, needed: usize },
    /// The PSBT is malformed or has an invalid signature.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The PSBT is for a different transaction.
    #[error(
        "the signatures are for another transaction: sign the PSBT that was exported for this one"
    )]
    AnotherTransaction,
    /// The PSBT has no cosigner's complete set of signatures.
    #[error(
        "no cosigner has signed all inputs: check that the wallet has the right descriptor and key"
    )]
    NoSignatures,
    /// The raw transaction isn't this one, with exactly `needed` valid signatures per input.
    #[error(
        "the bytes are not this transaction with the signatures of {needed} cosigners in each input"
    )]
    NotThisTransaction { needed: usize },
}

impl UnsignedTx {
    /// Returns what the cosigner at `key_index` must sign, in input order. Empty if there is no
    /// such key index.
    pub fn payloads(&self, key_index: usize) -> Vec<InputPayload> {
        let digests = self.digests();
        let each = self.spent.iter().zip(digests).filter_map(|(spent, digest)| {
            let key = spent.scripts.keys.get(key_index)?.serialize();
            Some(InputPayload { digest, key, path: spent.path })
        });
        each.collect()
    }

    /// Returns the hashes that every cosigner signs, in input order, each with its derivation path.
    /// Fails if an input isn't the wallet's.
    pub(in super::super) fn signing_payloads(
        &self,
        owns: Ownership<'_>,
    ) -> Result<Vec<SigningPayload>, DecodeError> {
        self.check_paths(owns)?;
        let each = self.spent.iter().zip(self.digests());
        Ok(each.map(|(spent, hash)| SigningPayload::from_hash(Some(spent.path), hash)).collect())
    }

    /// Verifies the signature of the cosigner at `key_index` for one input. `digests` is the result
    /// of [`Self::digests`], passed in because it is expensive: each digest covers all inputs.
    pub(super) fn verifies(
        &self,
        key_index: usize,
        input: usize,
        digests: &[[u8; 32]],
        signature: &[u8; 64],
    ) -> bool {
        let key = self.spent.get(input).and_then(|spent| spent.scripts.keys.get(key_index));
        let script_type = self.descriptor.script_type();
        key.zip(digests.get(input))
            .is_some_and(|(key, digest)| script_type.verifies(key, digest, signature))
    }

    /// Checks that a cosigner supplied exactly one valid signature for each input.
    pub fn check_partial(&self, partial: &PartialSignatures) -> Result<(), CombineError> {
        let key_index = partial.key_index;
        let inputs = self.spent.len();
        let digests = self.digests();
        let mut signatures = partial.signatures.iter().enumerate();
        let is_valid = partial.signatures.len() == inputs
            && signatures
                .all(|(input, signature)| self.verifies(key_index, input, &digests, signature));
        if is_valid { Ok(()) } else { Err(CombineError::Partial { key_index, inputs }) }
    }

    /// Extracts the signatures of every cosigner that signed all inputs, from a returned PSBT or
    /// signed transaction in binary. The rest is ignored, except to check that it is this
    /// transaction.
    pub fn partials(&self, returned: &[u8]) -> Result<Vec<PartialSignatures>, CombineError> {
        let psbt = deserialize_returned(returned)?;
        // Checked first, to avoid the cost of verifying another transaction's signatures.
        if psbt.unsigned_tx != self.transaction {
            return Err(CombineError::AnotherTransaction);
        }
        let mut partials = Vec::new();
        for (key_index, by_input) in self.signatures(&psbt)? {
            if by_input.len() == self.spent.len() {
                partials.push(PartialSignatures {
                    key_index,
                    signatures: by_input.into_values().collect(),
                });
            }
        }
        if partials.is_empty() { Err(CombineError::NoSignatures) } else { Ok(partials) }
    }

    /// Returns the PSBT with these signatures added, to pass to the next cosigner.
    pub fn psbt_with(&self, partials: &[PartialSignatures]) -> Result<Bytes, CombineError> {
        let mut psbt = self.psbt();
        for partial in partials {
            self.check_partial(partial)?;
            self.add_to_psbt(&mut psbt, partial);
        }
        Ok(psbt.serialize().into())
    }

    /// Verifies all signatures, and returns the transaction signed by the *m* cosigners with the
    /// lowest key indexes.
    pub fn combine(&self, partials: &[PartialSignatures]) -> Result<SignedTx, CombineError> {
        Ok(SignedTx::from(&self.signed(partials)?))
    }

    /// Like [`Self::combine`], for a transaction from [`Self::for_message`]. Returns the BIP 322
    /// signature.
    pub fn combine_message(&self, partials: &[PartialSignatures]) -> Result<String, CombineError> {
        // A message's transaction has exactly one input.
        let inputs = self.signed(partials)?.input;
        Ok(inputs.iter().map(|input| encode_witness(&input.witness)).collect())
    }

    fn signed(&self, partials: &[PartialSignatures]) -> Result<Transaction, CombineError> {
        let needed = self.descriptor.threshold();
        let mut by_key_index: BTreeMap<usize, &PartialSignatures> = BTreeMap::new();
        for partial in partials {
            self.check_partial(partial)?;
            by_key_index.insert(partial.key_index, partial);
        }
        if by_key_index.len() < needed {
            return Err(CombineError::TooFew { actual: by_key_index.len(), needed });
        }
        let chosen: BTreeMap<_, _> = by_key_index.into_iter().take(needed).collect();
        let mut signed = self.transaction.clone();
        let signed_inputs = signed.input.iter_mut().enumerate();
        for (index, input) in signed_inputs {
            let input_signatures = chosen.iter().filter_map(|(key_index, partial)| {
                Some((*key_index, *partial.signatures.get(index)?))
            });
            input.witness = self.witness(index, &input_signatures.collect());
        }
        Ok(signed)
    }

    /// Returns the transaction with empty witnesses, which don't change its txid (BIP 141).
    pub(crate) fn without_signatures(&self) -> SignedTx {
        SignedTx::from(&self.transaction)
    }

    /// Checks that `raw` is this transaction with exactly *m* valid signatures per input, encoded
    /// as [`Self::combine`] would. Inputs may have different cosigners, because other software can
    /// finalize a transaction that way.
    pub fn check_signed(&self, raw: &Bytes) -> Result<SignedTx, CombineError> {
        let needed = self.descriptor.threshold();
        let refuse = || CombineError::NotThisTransaction { needed };
        let transaction: Transaction = encode::deserialize(raw.as_slice()).map_err(|_| refuse())?;
        let digests = self.digests();
        let mut signed = self.transaction.clone();
        if transaction.input.len() != signed.input.len() {
            return Err(refuse());
        }
        for (index, (input, own)) in transaction.input.iter().zip(&mut signed.input).enumerate() {
            let signers = self.signers(index, &digests, &input.witness).ok_or_else(refuse)?;
            let verifies = |(key_index, signature): &(usize, [u8; 64])| {
                self.verifies(*key_index, index, &digests, signature)
            };
            let signatures: BTreeMap<_, _> = signers.iter().copied().filter(verifies).collect();
            if signatures.len() != needed || signers.len() != needed {
                return Err(refuse());
            }
            own.witness = self.witness(index, &signatures);
        }
        Some(SignedTx::from(&signed)).filter(|signed| signed.raw == *raw).ok_or_else(refuse)
    }

    /// Extracts the key indexes and signatures of an input's cosigners from its witness. On P2TR
    /// the signatures are not verified.
    pub(super) fn signers(
        &self,
        index: usize,
        digests: &[[u8; 32]],
        witness: &Witness,
    ) -> Option<Vec<(usize, [u8; 64])>> {
        let spent = self.spent.get(index)?;
        let count = spent.scripts.keys.len();
        match self.descriptor.script_type() {
            ScriptType::P2wsh => {
                // Skip the leading dummy element and the trailing witness script.
                let items = witness.len().checked_sub(2)?;
                let signatures = witness.iter().skip(1).take(items).map(|item| {
                    let parsed = ecdsa::Signature::from_slice(item).ok()?;
                    let signature = parsed.signature.serialize_compact();
                    let mut key_indexes = 0..count;
                    let key_index = key_indexes
                        .find(|key_index| self.verifies(*key_index, index, digests, &signature))?;
                    Some((key_index, signature))
                });
                signatures.collect()
            }
            ScriptType::P2tr => {
                // The signatures are in the reverse order of the keys.
                let items = witness.iter().take(count).enumerate();
                let signed = items.filter(|(_, item)| !item.is_empty());
                let signatures = signed.map(|(position, item)| {
                    let key_index = count.checked_sub(1)?.checked_sub(position)?;
                    Some((key_index, item.try_into().ok()?))
                });
                signatures.collect()
            }
        }
    }

    /// Builds an input's witness from signatures keyed by key index.
    fn witness(&self, index: usize, signatures: &BTreeMap<usize, [u8; 64]>) -> Witness {
        let mut witness = Witness::new();
        let Some(scripts) = self.spent.get(index).map(|spent| &spent.scripts) else {
            return witness;
        };
        let Some(leaf) = &scripts.leaf else {
            // CHECKMULTISIG pops one extra element, which must be empty (BIP 147).
            witness.push([]);
            let key = |key_index: &usize| {
                scripts.keys.get(*key_index).map(bitcoin::secp256k1::PublicKey::serialize)
            };
            let mut sorted: Vec<_> = signatures.iter().collect();
            sorted.sort_unstable_by_key(|(key_index, _)| key(key_index));
            for signature in sorted.into_iter().filter_map(|(_, signed)| ecdsa_signature(signed)) {
                witness.push(signature.serialize());
            }
            witness.push(&scripts.script);
            return witness;
        };
        // The script checks the first key first, so its signature must be on top of the stack.
        for key_index in (0..scripts.keys.len()).rev() {
            witness.push(signatures.get(&key_index).map_or([].as_slice(), <[u8; 64]>::as_slice));
        }
        witness.push(&scripts.script);
        witness.push(leaf.control.serialize());
        witness
    }

    fn add_to_psbt(&self, psbt: &mut Psbt, partial: &PartialSignatures) {
        let each = psbt.inputs.iter_mut().zip(&self.spent).zip(&partial.signatures);
        for ((fields, spent), signature) in each {
            let Some(key) = spent.scripts.keys.get(partial.key_index) else { continue };
            match &spent.scripts.leaf {
                None => {
                    if let Some(signature) = ecdsa_signature(signature) {
                        fields.partial_sigs.insert(PublicKey::new(*key), signature);
                    }
                }
                Some(leaf) => {
                    let (x_only_key, _parity) = key.x_only_public_key();
                    if let Ok(signature) = Schnorr::from_slice(signature) {
                        let sighash_type = TapSighashType::Default;
                        let signature_field = taproot::Signature { signature, sighash_type };
                        fields.tap_script_sigs.insert((x_only_key, leaf.hash), signature_field);
                    }
                }
            }
        }
    }

    /// Returns the signature hash of each input, in input order. It is the same for every cosigner.
    pub(super) fn digests(&self) -> Vec<[u8; 32]> {
        let utxos: Vec<&TxOut> = self.spent.iter().map(|spent| &spent.output).collect();
        let prevouts = Prevouts::All(&utxos);
        let mut cache = SighashCache::new(&self.transaction);
        let digest = |(input, spent): (usize, &Spent)| {
            let Some(leaf) = &spent.scripts.leaf else {
                let script = &spent.scripts.script;
                let hash = cache.p2wsh_signature_hash(
                    input,
                    script,
                    spent.output.value,
                    EcdsaSighashType::All,
                );
                return hash.ok().map(Hash::to_byte_array);
            };
            let kind = TapSighashType::Default;
            let hash = cache.taproot_script_spend_signature_hash(input, &prevouts, leaf.hash, kind);
            hash.ok().map(Hash::to_byte_array)
        };
        self.spent.iter().enumerate().filter_map(digest).collect()
    }
}

fn ecdsa_signature(signature: &[u8; 64]) -> Option<ecdsa::Signature> {
    let signature = Ecdsa::from_compact(signature).ok()?;
    Some(ecdsa::Signature { signature, sighash_type: EcdsaSighashType::All })
}
