//! Builds the unsigned transaction (a PSBT) of a single-key or threshold wallet during planning.
//!
//! The [`Intent`] describes the payment, and the [`CoinSelection`] has already fixed the inputs,
//! the change and the fee. Multisig wallets and fee bumps reuse the lower-level functions here.

use super::{
    Chain, CoinSelection, DecodeError, Destination, SpendCondition, UnsignedTx,
    multisig::{MAX_LOGGED_BYTES, ReadError},
    outpoint,
};
use crate::{AddressError, KeyError};
use bitcoin::{
    Amount as Sats, Psbt, ScriptBuf, Sequence, Transaction, TxIn, TxOut, absolute::LockTime,
    transaction::Version,
};
use strongroom_domain::{
    AddressPath, Amount, Intent, Network, Refusal,
    transfer::BatchWithdrawal,
    wallet::{OutPoint, Utxo},
};

/// Why a transaction could not be built.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BuildError {
    /// The intent is for a different network than the chain.
    #[error("the intent is for {actual}; expected {expected}")]
    Network { actual: Network, expected: Network },
    /// The destination is not a valid address on this chain.
    #[error("the destination: {0}")]
    Destination(#[from] AddressError),
    /// The fee is subtracted from the amount, and nothing would remain.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// No key is known for the wallet's address at `path`.
    #[error("the wallet has no key for its address {path}")]
    NoKey { path: AddressPath },
    /// One of the wallet's public keys is invalid.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The inputs don't equal the outputs plus the fee, so the coin selection belongs to another
    /// transfer.
    #[error("the plan's UTXOs don't add up to the amount, the change and the fee")]
    Unbalanced,
    /// A UTXO's outpoint is malformed.
    #[error("{outpoint} is not an outpoint: expected `<64 hex digits>:<number>`")]
    OutPoint { outpoint: OutPoint },
    /// An amount is too large for the network.
    #[error("an amount is above the total supply of the network")]
    OutOfRange,
    /// The built transaction failed validation.
    #[error("the built transaction is invalid: {0}")]
    Malformed(#[from] DecodeError),
    /// The built multisig PSBT failed validation.
    #[error("the built transaction is invalid: {0}")]
    Unreadable(#[from] ReadError),
    /// A UTXO's previous transaction is missing or doesn't match. P2WSH signers need it to verify
    /// the amount.
    #[error("the transaction that created the UTXO {utxo} is missing, or another one was given")]
    NoPrevious { utxo: OutPoint },
    /// The multisig PSBT, at `actual` bytes, is too large for the event log.
    #[error(
        "{utxos} UTXOs have {actual} bytes with the transactions that created them; the log has room for \
         {MAX_LOGGED_BYTES} for each transaction: spend fewer UTXOs at a time"
    )]
    TooLarge { utxos: usize, actual: usize },
}

/// Builds an unsigned payment: version 2, no lock time, signaling RBF (BIP 125), with inputs and
/// outputs in BIP 69 order.
///
/// `change` is the path of the change address, and `key_of` returns the key of each of the wallet's
/// addresses.
pub fn build<K: Into<SpendCondition>>(
    chain: &'static Chain,
    intent: &Intent,
    plan: &CoinSelection,
    change: AddressPath,
    key_of: impl Fn(AddressPath) -> Option<K>,
) -> Result<UnsignedTx, BuildError> {
    let change = || Ok(spend_condition_at(&key_of, change)?.destination(chain)?.script());
    build_with(chain, &plan.inputs, payment_outputs(chain, intent, plan, change)?, &key_of)
}

/// Like [`build`], but with one output for each withdrawal in a batch.
pub fn build_batch<K: Into<SpendCondition>>(
    chain: &'static Chain,
    withdrawals: &[BatchWithdrawal],
    plan: &CoinSelection,
    change: AddressPath,
    key_of: impl Fn(AddressPath) -> Option<K>,
) -> Result<UnsignedTx, BuildError> {
    let pay = |withdrawal: &BatchWithdrawal| {
        output(
            withdrawal.amount,
            Destination::parse(chain, withdrawal.destination.as_str())?.script(),
        )
    };
    let change_output =
        |amount| output(amount, spend_condition_at(&key_of, change)?.destination(chain)?.script());
    let outputs = withdrawals.iter().map(pay).chain(plan.change.map(change_output));
    let unsigned = build_with(chain, &plan.inputs, outputs.collect::<Result<_, _>>()?, &key_of)?;
    if unsigned.fee()? == plan.fee { Ok(unsigned) } else { Err(BuildError::Unbalanced) }
}

/// Returns a payment's outputs, after checking that they balance with the inputs and the fee.
/// `change` returns the script of the wallet's change address.
pub(super) fn payment_outputs(
    chain: &Chain,
    intent: &Intent,
    plan: &CoinSelection,
    change: impl FnOnce() -> Result<ScriptBuf, BuildError>,
) -> Result<Vec<TxOut>, BuildError> {
    if intent.network() != chain.network {
        return Err(BuildError::Network { actual: intent.network(), expected: chain.network });
    }
    let destination = Destination::parse(chain, intent.destination.as_str())?;
    let amount = intent.amount_after_fee(plan.fee)?;
    let mut outputs = vec![output(amount, destination.script())?];
    if let Some(amount) = plan.change {
        outputs.push(output(amount, change()?)?);
    }
    let paid = plan.change.into_iter().chain([plan.fee]).try_fold(amount, Amount::checked_add);
    if paid.is_some() && paid == total(&plan.inputs) {
        Ok(outputs)
    } else {
        Err(BuildError::Unbalanced)
    }
}

/// Sums the UTXOs' amounts. `None` on overflow.
pub(super) fn total(utxos: &[Utxo]) -> Option<Amount> {
    utxos.iter().try_fold(Amount::ZERO, |sum, utxo| sum.checked_add(utxo.amount))
}

/// Builds a transaction in BIP 69 order. Also returns the UTXOs in the order of its inputs.
pub(super) fn transaction(
    utxos: &[Utxo],
    mut output: Vec<TxOut>,
) -> Result<(Transaction, Vec<Utxo>), BuildError> {
    sort_outputs(&mut output);
    let mut utxos = utxos.to_vec();
    // BIP 69 order: by the txid's hex string, then by output index.
    utxos.sort_by(|a, b| a.outpoint.cmp(&b.outpoint));
    let input = utxos.iter().map(|utxo| input(&utxo.outpoint)).collect::<Result<_, _>>()?;
    Ok((Transaction { version: Version::TWO, lock_time: LockTime::ZERO, input, output }, utxos))
}

/// Returns the spend condition (the key or script that locks the outputs) of the wallet's address
/// at `path`.
pub(super) fn spend_condition_at<K: Into<SpendCondition>>(
    key_of: &impl Fn(AddressPath) -> Option<K>,
    path: AddressPath,
) -> Result<SpendCondition, BuildError> {
    key_of(path).map(Into::into).ok_or(BuildError::NoKey { path })
}

/// Builds and validates the PSBT that spends `utxos` to `outputs`.
pub(super) fn build_with<K: Into<SpendCondition>>(
    chain: &'static Chain,
    utxos: &[Utxo],
    outputs: Vec<TxOut>,
    key_of: &impl Fn(AddressPath) -> Option<K>,
) -> Result<UnsignedTx, BuildError> {
    let (transaction, utxos) = transaction(utxos, outputs)?;
    let mut psbt = empty_psbt(transaction)?;
    for (input, utxo) in psbt.inputs.iter_mut().zip(&utxos) {
        let condition = spend_condition_at(key_of, utxo.path)?;
        *input = condition.fields(chain)?;
        input.witness_utxo = Some(output(utxo.amount, condition.destination(chain)?.script())?);
    }
    Ok(UnsignedTx::validated(chain, psbt)?)
}

/// Wraps a transaction in a PSBT without any other fields. Fails if an input is already signed.
pub(super) fn empty_psbt(transaction: Transaction) -> Result<Psbt, DecodeError> {
    Psbt::from_unsigned_tx(transaction)
        .map_err(|error| DecodeError::NotAPsbt { reason: error.to_string() })
}

/// Sorts outputs in BIP 69 order: by amount, then by script.
pub(super) fn sort_outputs(outputs: &mut [TxOut]) {
    outputs.sort_by(|a, b| a.value.cmp(&b.value).then(a.script_pubkey.cmp(&b.script_pubkey)));
}

fn input(utxo: &OutPoint) -> Result<TxIn, BuildError> {
    let refuse = || BuildError::OutPoint { outpoint: utxo.clone() };
    let previous_output = outpoint::to_bitcoin(utxo).ok_or_else(refuse)?;
    Ok(TxIn { previous_output, sequence: Sequence::ENABLE_RBF_NO_LOCKTIME, ..TxIn::default() })
}

pub(super) fn output(amount: Amount, script_pubkey: ScriptBuf) -> Result<TxOut, BuildError> {
    let sats = u64::try_from(amount.units()).map_err(|_| BuildError::OutOfRange)?;
    Ok(TxOut { value: Sats::from_sat(sats), script_pubkey })
}
