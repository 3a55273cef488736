//! Decoding and assembly of signed Bitcoin-family transactions.
//!
//! [`decode_signed`] parses any transaction, ours or a third party's, and leaves signature
//! verification to the node that supplied it. [`UnsignedTx::assemble`] verifies the wallet's
//! signatures and attaches them to an unsigned transaction.

use super::{Chain, DecodeError, UnsignedTx, address_of_script, cash, fee::amount, outpoint};
use crate::{SignedTx, TransactionError, family::bad, frost};
use bitcoin::{
    Transaction, TxIn, TxOut, Witness,
    consensus::encode,
    ecdsa,
    hashes::Hash,
    sighash::{Prevouts, SighashCache, TapSighashType},
};
use strongroom_domain::{
    Address, Amount, Branch, Bytes, Txid,
    wallet::{ActiveWallet, OutPoint, Utxo},
};

/// The inputs and outputs of a signed transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignedView {
    /// The txid.
    pub id: Txid,
    /// The spent outpoints, in input order.
    pub spends: Vec<OutPoint>,
    /// The address and amount of each output, in order. The address is `None` for a non-standard
    /// script.
    pub pays: Vec<(Option<Address>, Amount)>,
}

/// Decodes a raw transaction (BIP 144) without verifying its signatures.
///
/// # Errors
///
/// Fails if `raw` is malformed or not canonically encoded.
pub fn decode_signed(chain: &Chain, raw: &[u8]) -> Result<SignedView, TransactionError> {
    let refuse = |reason: &dyn std::fmt::Display| {
        bad(format!("not a canonical transaction (BIP 144): {reason}"))
    };
    let transaction: Transaction = encode::deserialize(raw).map_err(|error| refuse(&error))?;
    if encode::serialize(&transaction) != raw {
        return Err(refuse(&"it is not in the canonical encoding"));
    }
    let address = |script: &bitcoin::Script| address_of_script(chain, script.as_bytes());
    let spends =
        transaction.input.iter().map(|input| outpoint::from_bitcoin(input.previous_output));
    let pays = transaction
        .output
        .iter()
        .map(|paid| (address(&paid.script_pubkey), amount(paid.value.to_sat())));
    let id = transaction.compute_txid().to_string().into();
    Ok(SignedView { id, spends: spends.collect(), pays: pays.collect() })
}

/// Returns the transaction's outputs to the wallet's change address, as UTXOs.
pub(super) fn change(wallet: &ActiveWallet, raw: &Bytes) -> Result<Vec<Utxo>, TransactionError> {
    let signed = decode_signed(Chain::for_network(wallet.network)?, raw.as_slice())?;
    let utxo = |(vout, (address, amount)): (u32, (Option<Address>, Amount))| {
        let path = wallet.addresses.get(&address?)?.path;
        let outpoint = OutPoint { txid: signed.id.clone(), vout };
        matches!(path.branch, Branch::Change).then_some(Utxo::new(outpoint, amount, path))
    };
    Ok((0..).zip(signed.pays).filter_map(utxo).collect())
}

/// Extracts the signatures of all inputs, in order. Returns `None` if Strongroom could not have
/// signed this transaction.
pub(super) fn signatures(raw: &Bytes) -> Option<Vec<[u8; 64]>> {
    let transaction: Transaction = encode::deserialize(raw.as_slice()).ok()?;
    let each = transaction.input.iter().map(input_signatures);
    Some(each.collect::<Option<Vec<_>>>()?.concat())
}

/// Extracts an input's signatures. An input without a witness is assumed to be Bitcoin Cash.
fn input_signatures(input: &TxIn) -> Option<Vec<[u8; 64]>> {
    if input.witness.is_empty() {
        cash::signature(&input.script_sig).map(|only| vec![only])
    } else {
        witness_signatures(&input.witness)
    }
}

/// Extracts the signatures from a witness, inferring its type from its shape.
///
/// A key-path witness has one item. A script witness ends with the script, followed on Taproot by
/// the control block (BIP 141, BIP 341). Our trees have one leaf, so our control blocks have 33
/// bytes, a length that no multisig script has.
fn witness_signatures(witness: &Witness) -> Option<Vec<[u8; 64]>> {
    let items_after_signatures = match witness.last() {
        Some(_) if witness.len() == 1 => 0,
        Some(control) if control.len() == 33 => 2,
        Some(_) => 1,
        None => return None,
    };
    let items = witness.iter().take(witness.len().saturating_sub(items_after_signatures));
    let signed = items.filter(|item| !item.is_empty());
    // Only P2WSH uses ECDSA, and only there is the script the sole trailing item.
    let is_p2wsh = items_after_signatures == 1;
    let each = signed.map(|item| {
        if is_p2wsh {
            Some(ecdsa::Signature::from_slice(item).ok()?.signature.serialize_compact())
        } else {
            item.try_into().ok()
        }
    });
    each.collect()
}

/// Why a signed transaction can't be assembled or verified.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AssembleError {
    /// The number of signatures differs from the number of inputs.
    #[error("{actual} signatures for {expected} inputs")]
    Count { actual: usize, expected: usize },
    /// A signature is from a different key, or for a different message.
    #[error("the signature of input {input} does not verify under its key")]
    BadSignature { input: usize },
    /// The raw bytes are not a signed form of the expected transaction.
    #[error("the bytes are not this transaction with one valid signature for each input")]
    NotThisTransaction,
    /// The signature hashes can't be computed from the PSBT.
    #[error(transparent)]
    Decode(#[from] DecodeError),
}

impl UnsignedTx {
    /// Returns the signature hash of each input, in order (BIP 341, "Common signature message").
    ///
    /// `SIGHASH_DEFAULT` commits to all inputs with their amounts and scripts, and to all outputs.
    /// For Bitcoin Cash, see `cash.rs`.
    pub(super) fn digests(&self) -> Result<Vec<[u8; 32]>, DecodeError> {
        if self.chain.cash {
            return cash::digests(self);
        }
        let utxos: Vec<&TxOut> = self.spent.iter().map(|(utxo, _)| utxo).collect();
        let prevouts = Prevouts::All(&utxos);
        let mut cache = SighashCache::new(&self.psbt.unsigned_tx);
        (0..utxos.len())
            .map(|input| {
                cache
                    .taproot_key_spend_signature_hash(input, &prevouts, TapSighashType::Default)
                    .map(Hash::to_byte_array)
                    .map_err(|_| DecodeError::Incomplete { input })
            })
            .collect()
    }

    /// Verifies one signature per input and attaches it: BIP 340, or ECDSA on Bitcoin Cash.
    pub fn assemble(&self, signatures: &[[u8; 64]]) -> Result<SignedTx, AssembleError> {
        let digests = self.digests()?;
        if signatures.len() != digests.len() {
            return Err(AssembleError::Count { actual: signatures.len(), expected: digests.len() });
        }
        let mut signed = self.psbt.unsigned_tx.clone();
        for (input, (digest, signature)) in digests.iter().zip(signatures).enumerate() {
            let refuse = || AssembleError::BadSignature { input };
            let signed_input = signed.input.get_mut(input).ok_or_else(refuse)?;
            if self.chain.cash {
                let fields = self.psbt.inputs.get(input).ok_or_else(refuse)?;
                let script = cash::unlock(fields, digest, signature);
                signed_input.script_sig = script.ok_or_else(refuse)?;
                continue;
            }
            let (_, destination) = self.spent.get(input).ok_or_else(refuse)?;
            let key = destination.output_key().ok_or_else(refuse)?;
            frost::verify(&key, digest, signature).map_err(|_| refuse())?;
            signed_input.witness = Witness::from_slice(&[signature]);
        }
        Ok(SignedTx::from(&signed))
    }

    /// Verifies that `raw` is exactly this transaction with valid signatures.
    pub fn check_signed(&self, raw: &Bytes) -> Result<SignedTx, AssembleError> {
        let refuse = || AssembleError::NotThisTransaction;
        let signed = self.assemble(&signatures(raw).ok_or_else(refuse)?)?;
        if signed.raw == *raw { Ok(signed) } else { Err(refuse()) }
    }
}

impl From<&Transaction> for SignedTx {
    fn from(signed: &Transaction) -> Self {
        Self { id: signed.compute_txid().to_string().into(), raw: encode::serialize(signed).into() }
    }
}
