//! The unsigned transaction as a PSBT (BIP 174, BIP 371). Every [`UnsignedTx`] has the one form
//! that Strongroom writes, and everything else is refused. So signers know the meaning of every
//! byte that they are asked to sign.
//!
//! Bitcoin Cash has no PSBTs of its own. There, an input contains the bytes that it will reveal as
//! the preimage of a hash.

use super::{Chain, Destination, cash, outpoint};
use bitcoin::{
    Amount as Sats, Psbt, Sequence, Transaction, TxOut, absolute::LockTime, transaction::Version,
};
use std::collections::BTreeSet;
use strongroom_domain::{Bytes, Txid, wallet::OutPoint};

/// More than any transaction that nodes relay.
const MAX_BYTES: usize = 1_000_000;

/// Version 2, lock time 0, and every input replaceable (without effect on Bitcoin Cash), with its
/// key and spent output. [`crate::check`] checks whom it pays.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnsignedTx {
    pub(super) chain: &'static Chain,
    pub(super) psbt: Psbt,
    /// The spent outputs, in the order of the inputs.
    pub(super) spent: Vec<(TxOut, Destination)>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("{actual} bytes are too many for one transaction in the log")]
    TooLong { actual: usize },
    #[error("not a PSBT (BIP 174): {reason}")]
    NotAPsbt { reason: String },
    /// Includes bytes after the end.
    #[error("not the canonical encoding: something is out of order, or left over at the end")]
    NotCanonical,
    #[error("an unknown field: expected only the spent output and key of each input")]
    UnknownField,
    /// Another type could leave a part of the transaction unsigned.
    #[error("input {input} asks for another sighash type: expected none, which signs everything")]
    SighashType { input: usize },
    #[error("transaction version {actual}: expected 2")]
    Version { actual: i32 },
    #[error("lock time {actual}: expected 0")]
    LockTime { actual: u32 },
    /// The input is not replaceable, or has a relative time lock.
    #[error("input {input} has sequence {actual:#010x}: expected 0xfffffffd (BIP 125)")]
    Sequence { input: usize, actual: u32 },
    #[error("no inputs")]
    NoInputs,
    #[error("two inputs spend the same UTXO {utxo}")]
    SameUtxoTwice { utxo: OutPoint },
    #[error("input {input} lacks the output that it spends, or its key")]
    Incomplete { input: usize },
    #[error(
        "input {input} spends no output of its key: expected P2TR without scripts (BIP 86), on Bitcoin Cash P2PKH"
    )]
    NotKeyPath { input: usize },
    #[error("input {input} is not on an address of this wallet")]
    ForeignInput { input: usize },
    /// Includes data outputs (`OP_RETURN`).
    #[error("output {output} has a script without an address on this network")]
    UnknownScript { output: usize },
    #[error("output {output} is a second change output: expected at most one")]
    SecondChange { output: usize },
    /// Everything would go to the fee.
    #[error("no outputs")]
    NoOutputs,
    #[error("the outputs are worth more than the inputs or than the network's total supply")]
    Money,
}

impl UnsignedTx {
    /// Reads the PSBT. Refuses everything that [`super::build`] would not have written.
    pub fn parse(chain: &'static Chain, bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > MAX_BYTES {
            return Err(DecodeError::TooLong { actual: bytes.len() });
        }
        let psbt = Psbt::deserialize(bytes)
            .map_err(|error| DecodeError::NotAPsbt { reason: error.to_string() })?;
        if psbt.serialize() != bytes {
            return Err(DecodeError::NotCanonical);
        }
        Self::validated(chain, psbt)
    }

    /// The PSBT's bytes.
    pub fn to_bytes(&self) -> Bytes {
        self.psbt.serialize().into()
    }

    pub const fn chain(&self) -> &'static Chain {
        self.chain
    }

    /// The transaction's id. Signatures don't change it (BIP 141), except on Bitcoin Cash.
    pub fn id(&self) -> Txid {
        self.psbt.unsigned_tx.compute_txid().to_string().into()
    }

    /// The UTXOs that the transaction spends, in the order of its inputs.
    pub fn spends(&self) -> impl Iterator<Item = OutPoint> + '_ {
        let inputs = self.psbt.unsigned_tx.input.iter();
        inputs.map(|input| outpoint::from_bitcoin(input.previous_output))
    }

    pub(super) fn validated(chain: &'static Chain, psbt: Psbt) -> Result<Self, DecodeError> {
        check_form(&psbt.unsigned_tx)?;
        check_inputs(&psbt.unsigned_tx)?;
        let inputs = (0..).zip(&psbt.inputs);
        let spent = inputs.map(|(input, fields)| spent_output(chain, input, fields));
        let spent = spent.collect::<Result<Vec<_>, _>>()?;
        // A PSBT built only from known fields must be equal. Otherwise there are unknown ones.
        let mut expected = Psbt::from_unsigned_tx(psbt.unsigned_tx.clone())
            .map_err(|_| DecodeError::UnknownField)?;
        for (input, fields) in expected.inputs.iter_mut().zip(&psbt.inputs) {
            input.witness_utxo.clone_from(&fields.witness_utxo);
            if chain.cash {
                input.hash160_preimages.clone_from(&fields.hash160_preimages);
            } else {
                input.tap_internal_key = fields.tap_internal_key;
            }
        }
        if expected != psbt {
            return Err(DecodeError::UnknownField);
        }
        check_money(chain, spent.iter().map(|(utxo, _)| utxo), &psbt.unsigned_tx)?;
        Ok(Self { chain, psbt, spent })
    }
}

/// Checks that the transaction creates no money, and stays within the network's total supply.
pub(super) fn check_money<'a>(
    chain: &Chain,
    spent: impl Iterator<Item = &'a TxOut>,
    transaction: &Transaction,
) -> Result<(), DecodeError> {
    match (sum_within_supply(chain, spent), sum_within_supply(chain, &transaction.output)) {
        (Some(incoming), Some(outgoing)) if outgoing <= incoming => Ok(()),
        _ => Err(DecodeError::Money),
    }
}

/// The sum of the outputs. `None` if it exceeds the network's total supply.
fn sum_within_supply<'a>(
    chain: &Chain,
    outputs: impl IntoIterator<Item = &'a TxOut>,
) -> Option<Sats> {
    let mut values = outputs.into_iter().map(|output| output.value);
    let sum = values.try_fold(Sats::ZERO, Sats::checked_add)?;
    (sum.to_sat() <= chain.max_money).then_some(sum)
}

/// Checks what is true of all our own transactions, but not of others.
pub(super) fn check_form(transaction: &Transaction) -> Result<(), DecodeError> {
    if transaction.version != Version::TWO {
        return Err(DecodeError::Version { actual: transaction.version.0 });
    }
    if transaction.lock_time != LockTime::ZERO {
        let actual = transaction.lock_time.to_consensus_u32();
        return Err(DecodeError::LockTime { actual });
    }
    for (input, spend) in transaction.input.iter().enumerate() {
        if spend.sequence != Sequence::ENABLE_RBF_NO_LOCKTIME {
            let actual = spend.sequence.to_consensus_u32();
            return Err(DecodeError::Sequence { input, actual });
        }
    }
    Ok(())
}

/// Checks that there are inputs, and that no two spend the same UTXO.
pub(super) fn check_inputs(transaction: &Transaction) -> Result<(), DecodeError> {
    if transaction.input.is_empty() {
        return Err(DecodeError::NoInputs);
    }
    let mut seen = BTreeSet::new();
    for spend in &transaction.input {
        if !seen.insert(spend.previous_output) {
            let utxo = outpoint::from_bitcoin(spend.previous_output);
            return Err(DecodeError::SameUtxoTwice { utxo });
        }
    }
    Ok(())
}

/// The output that an input spends, if it has the address of the input's key.
fn spent_output(
    chain: &Chain,
    input: usize,
    fields: &bitcoin::psbt::Input,
) -> Result<(TxOut, Destination), DecodeError> {
    if fields.sighash_type.is_some() {
        return Err(DecodeError::SighashType { input });
    }
    let expected = if chain.cash {
        cash::revealed(fields).and_then(cash::destination)
    } else {
        fields.tap_internal_key.map(Destination::p2tr_internal)
    };
    let (Some(utxo), Some(expected)) = (&fields.witness_utxo, expected) else {
        return Err(DecodeError::Incomplete { input });
    };
    if expected.script() == utxo.script_pubkey {
        Ok((utxo.clone(), expected))
    } else {
        Err(DecodeError::NotKeyPath { input })
    }
}
