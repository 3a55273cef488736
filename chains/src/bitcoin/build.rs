//! Builds the unsigned transaction of an [`Intent`] and a [`Plan`], which has chosen the UTXOs, the
//! change and the fee.

use super::{Chain, DecodeError, Destination, Lock, Plan, UnsignedTx, outpoint};
use crate::{AddressError, KeyError};
use bitcoin::{
    Amount as Sats, Psbt, ScriptBuf, Sequence, Transaction, TxIn, TxOut, Witness,
    absolute::LockTime, transaction::Version,
};
use strongroom_domain::{
    AddressPath, Amount, Intent, Network, Refusal,
    wallet::{Coin, OutPoint},
};

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BuildError {
    #[error("the intent is for {actual}; expected {expected}")]
    Network { actual: Network, expected: Network },
    #[error("the destination: {0}")]
    Destination(#[from] AddressError),
    /// The amount includes the fee, and nothing would be left.
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("the wallet has no key for its address {path}")]
    NoKey { path: AddressPath },
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The plan belongs to another transfer.
    #[error("the plan's UTXOs don't add up to the amount, the change and the fee")]
    Unbalanced,
    #[error("{outpoint} is not an outpoint: expected `<64 hex digits>:<number>`")]
    OutPoint { outpoint: OutPoint },
    #[error("an amount is above the total supply of the network")]
    OutOfRange,
    #[error("the built transaction is invalid: {0}")]
    Malformed(#[from] DecodeError),
}

/// Builds the unsigned transaction: version 2, no lock time, replaceable (BIP 125), inputs and
/// outputs in the order of BIP 69. `key_of` returns the key of each of the wallet's addresses.
pub fn build<K: Into<Lock>>(
    chain: &'static Chain,
    intent: &Intent,
    plan: &Plan,
    change: AddressPath,
    key_of: impl Fn(AddressPath) -> Option<K>,
) -> Result<UnsignedTx, BuildError> {
    if intent.network() != chain.network {
        let expected = chain.network;
        return Err(BuildError::Network { actual: intent.network(), expected });
    }
    let destination = Destination::parse(chain, intent.destination.as_str())?;
    let amount = intent.amount_after_fee(plan.fee)?;
    let mut outputs = vec![output(amount, destination.script())?];
    if let Some(amount) = plan.change {
        outputs.push(output(amount, lock(&key_of, change)?.destination(chain)?.script())?);
    }
    if !is_balanced(plan, amount) {
        return Err(BuildError::Unbalanced);
    }
    build_with(chain, &plan.inputs, outputs, &key_of)
}

pub(super) fn lock<K: Into<Lock>>(
    key_of: &impl Fn(AddressPath) -> Option<K>,
    path: AddressPath,
) -> Result<Lock, BuildError> {
    key_of(path).map(Into::into).ok_or(BuildError::NoKey { path })
}

/// Builds the transaction that spends these UTXOs and has these outputs.
pub(super) fn build_with<K: Into<Lock>>(
    chain: &'static Chain,
    coins: &[Coin],
    mut outputs: Vec<TxOut>,
    key_of: &impl Fn(AddressPath) -> Option<K>,
) -> Result<UnsignedTx, BuildError> {
    sort_outputs(&mut outputs);
    let mut coins = coins.to_vec();
    // The order of BIP 69: by the transaction id as text, then by output number.
    coins.sort_by(|a, b| a.outpoint.cmp(&b.outpoint));
    let inputs = coins.iter().map(|coin| input(&coin.outpoint)).collect::<Result<_, _>>()?;
    let transaction = Transaction {
        version: Version::TWO,
        lock_time: LockTime::ZERO,
        input: inputs,
        output: outputs,
    };
    let mut psbt = empty_psbt(transaction)?;
    for (input, coin) in psbt.inputs.iter_mut().zip(&coins) {
        let lock = lock(key_of, coin.path)?;
        *input = lock.fields(chain)?;
        input.witness_utxo = Some(output(coin.amount, lock.destination(chain)?.script())?);
    }
    Ok(UnsignedTx::of(chain, psbt)?)
}

/// Returns a PSBT without any fields. Fails if an input is signed already.
pub(super) fn empty_psbt(transaction: Transaction) -> Result<Psbt, DecodeError> {
    Psbt::from_unsigned_tx(transaction)
        .map_err(|error| DecodeError::NotAPsbt { reason: error.to_string() })
}

/// Sorts as BIP 69 says.
pub(super) fn sort_outputs(outputs: &mut [TxOut]) {
    outputs.sort_by(|a, b| a.value.cmp(&b.value).then(a.script_pubkey.cmp(&b.script_pubkey)));
}

pub(super) fn is_balanced(plan: &Plan, amount: Amount) -> bool {
    let spent = plan.inputs.iter().try_fold(Amount::ZERO, |sum, c| sum.checked_add(c.amount));
    let paid = amount
        .checked_add(plan.fee)
        .and_then(|sum| sum.checked_add(plan.change.unwrap_or(Amount::ZERO)));
    spent.is_some() && spent == paid
}

pub(super) fn input(coin: &OutPoint) -> Result<TxIn, BuildError> {
    let refuse = || BuildError::OutPoint { outpoint: coin.clone() };
    Ok(TxIn {
        previous_output: outpoint::to_bitcoin(coin).ok_or_else(refuse)?,
        script_sig: ScriptBuf::new(),
        sequence: Sequence::ENABLE_RBF_NO_LOCKTIME,
        witness: Witness::new(),
    })
}

pub(super) fn output(amount: Amount, script_pubkey: ScriptBuf) -> Result<TxOut, BuildError> {
    let sats = u64::try_from(amount.units()).map_err(|_| BuildError::OutOfRange)?;
    Ok(TxOut { value: Sats::from_sat(sats), script_pubkey })
}
