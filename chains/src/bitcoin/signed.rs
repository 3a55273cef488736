//! Reads signed transactions, ours and others', without checking signatures, because nodes have
//! done that.
//!
//! Also adds signatures to an unsigned transaction, after verifying each.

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
    pub id: Txid,
    /// In the order of the inputs.
    pub spends: Vec<OutPoint>,
    /// In the order of the outputs. The address is `None` for a non-standard script.
    pub pays: Vec<(Option<Address>, Amount)>,
}

/// Reads the bytes of a transaction on the network.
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

/// The outputs to the wallet's change address.
pub(super) fn change(wallet: &ActiveWallet, raw: &Bytes) -> Result<Vec<Utxo>, TransactionError> {
    let signed = decode_signed(Chain::for_network(wallet.network)?, raw.as_slice())?;
    let utxo = |(vout, (address, amount)): (u32, (Option<Address>, Amount))| {
        let path = wallet.addresses.get(&address?)?.path;
        let outpoint = OutPoint { txid: signed.id.clone(), vout };
        matches!(path.branch, Branch::Change).then_some(Utxo::new(outpoint, amount, path))
    };
    Ok((0..).zip(signed.pays).filter_map(utxo).collect())
}

/// The signatures of all inputs, in order. `None` if Strongroom could not have signed these bytes.
pub(super) fn signatures(raw: &Bytes) -> Option<Vec<[u8; 64]>> {
    let transaction: Transaction = encode::deserialize(raw.as_slice()).ok()?;
    let each = transaction.input.iter().map(input_signatures);
    Some(each.collect::<Option<Vec<_>>>()?.concat())
}

/// An input without a witness is one of Bitcoin Cash.
fn input_signatures(input: &TxIn) -> Option<Vec<[u8; 64]>> {
    if input.witness.is_empty() {
        cash::signature(&input.script_sig).map(|only| vec![only])
    } else {
        witness_signatures(&input.witness)
    }
}

/// A key-path witness has one item. A script-path witness ends with the script, and on Taproot also
/// with the control block (BIP 141, BIP 341). Our control block has 33 bytes, because our scripts
/// have one leaf. No multisig script has this length.
fn witness_signatures(witness: &Witness) -> Option<Vec<[u8; 64]>> {
    let items_after_signatures = match witness.last() {
        Some(_) if witness.len() == 1 => 0,
        Some(control) if control.len() == 33 => 2,
        Some(_) => 1,
        None => return None,
    };
    let items = witness.iter().take(witness.len().saturating_sub(items_after_signatures));
    let signed = items.filter(|item| !item.is_empty());
    // Only P2WSH has ECDSA signatures, and its witness ends with the script alone.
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

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AssembleError {
    #[error("{actual} signatures for {expected} inputs")]
    Count { actual: usize, expected: usize },
    /// The signature is another key's, or for another message.
    #[error("the signature of input {input} does not verify under its key")]
    BadSignature { input: usize },
    #[error("the bytes are not this transaction with one valid signature for each input")]
    NotThisTransaction,
    #[error(transparent)]
    Decode(#[from] DecodeError),
}

impl UnsignedTx {
    /// The hash that each input's key signs, in the inputs' order: BIP 341, "Common signature
    /// message", with the default sighash, which covers all inputs with their amounts and scripts,
    /// and all outputs. On Bitcoin Cash see `cash.rs`.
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

    /// Adds one signature to each input, after verifying it: BIP 340, or ECDSA on Bitcoin Cash.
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

    /// Checks that `raw` is this transaction, and verifies all its signatures.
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
