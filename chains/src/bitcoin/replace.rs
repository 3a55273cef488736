//! Builds the transactions that unblock a stuck Bitcoin-family payment. The planner chooses one:
//!
//! - [`replace`]: the same payment at a higher fee (RBF, BIP 125). The increase comes out of the
//!   change, or out of the payment if the fee is subtracted from the amount.
//! - [`cancel`]: double-spends the payment's inputs back to the wallet.
//! - [`cpfp`]: spends the change back to the wallet, with a fee that also pays for its ancestors.

use super::{
    BuildError, Chain, DecodeError, Destination, KEY_PATH_INPUT, Ownership, SatPerKvb,
    SpendCondition, UnsignedTx,
    build::{self, build_with, spend_condition_at, total},
    cash, dust_limit,
    fee::{CHANGE_SCRIPT, MAX_STANDARD, WeightUnits, amount, fee, rate, weight, weight_with},
};
use bitcoin::{Amount as Sats, ScriptBuf, TxOut};
use std::ops::RangeInclusive;
use strongroom_domain::{
    AddressPath, Amount, Branch,
    wallet::{OutPoint, Utxo},
};

/// The fee target and limits for a replacement, cancellation or CPFP child.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FeeBump {
    /// The target fee rate, normally the current market rate.
    pub rate: SatPerKvb,
    /// The upper bound on the fee.
    pub max_fee: Amount,
    /// The highest fee among the transactions being replaced, if there are any.
    pub replaced: Option<Amount>,
}

/// Why a replacement, cancellation or CPFP child can't be built. Amounts are in base units, so the
/// messages omit them. The planner reports them with their asset.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum FeeBumpError {
    /// The lowest feasible fee exceeds the max fee.
    #[error("the lowest feasible fee exceeds the max fee")]
    AboveMaxFee {
        /// The lowest feasible fee, which must satisfy BIP 125, rules 3 and 4.
        min: Amount,
        max_fee: Amount,
    },
    /// The output that would fund the fee is missing or too small.
    #[error("the transaction has no output that can fund the higher fee")]
    NoChange { spare: Amount, needed: Amount },
    /// An amount overflows, or the transaction exceeds the standard weight limit.
    #[error(
        "an amount is above the network's total supply, or the transaction is too large for nodes to relay"
    )]
    OutOfRange,
    /// The new transaction can't be built.
    #[error(transparent)]
    Build(#[from] BuildError),

    /// The replaced transaction is not a payment of this wallet.
    #[error(transparent)]
    Decode(#[from] DecodeError),
}

impl FeeBump {
    /// Returns the fee for `weight` at the target rate, clamped between the BIP 125 minimum and the
    /// max fee. The minimum is the replaced fee (rule 3) plus the new transaction's relay fee (rule
    /// 4).
    pub(super) fn fee(&self, chain: &Chain, weight: WeightUnits) -> Result<u64, FeeBumpError> {
        if weight > MAX_STANDARD {
            return Err(FeeBumpError::OutOfRange);
        }
        let relayed = fee(weight, chain.relay_rate).ok_or(FeeBumpError::OutOfRange)?;
        let replaced = self.replaced.map_or(Ok(0), sats)?;
        let min = relayed.checked_add(replaced).ok_or(FeeBumpError::OutOfRange)?;
        let by_rate = fee(weight, self.rate).ok_or(FeeBumpError::OutOfRange)?;
        // A max fee above the total supply has no effect.
        let max_fee = sats(self.max_fee).unwrap_or(chain.max_money);
        if min > max_fee {
            return Err(FeeBumpError::AboveMaxFee { min: amount(min), max_fee: self.max_fee });
        }
        Ok(by_rate.clamp(min, max_fee))
    }
}

impl UnsignedTx {
    /// Returns the weight that the transaction will have once signed.
    pub fn weight(&self) -> Option<WeightUnits> {
        let outputs = &self.psbt.unsigned_tx.output;
        let scripts: Vec<usize> = outputs.iter().map(|paid| paid.script_pubkey.len()).collect();
        weight_with(self.input_weight()?, self.psbt.inputs.len(), &scripts)
    }

    /// Returns the weight of one signed input. All inputs of a wallet have the same script type.
    fn input_weight(&self) -> Option<WeightUnits> {
        match self.psbt.inputs.first() {
            Some(first) if self.chain.cash => cash::input_weight(first),
            Some(_) | None => Some(KEY_PATH_INPUT),
        }
    }

    /// Returns the fee rate that the transaction will have once signed.
    pub fn rate(&self) -> Option<SatPerKvb> {
        rate(self.weight()?, self.fee().ok()?)
    }

    /// Returns the index, address path and value of the change output, if there is one.
    pub(super) fn change(&self, owns: Ownership<'_>) -> Option<(usize, AddressPath, Sats)> {
        let outputs = self.psbt.unsigned_tx.output.iter().enumerate();
        outputs.into_iter().find_map(|(output, paid)| {
            let address =
                Destination::from_script(&paid.script_pubkey)?.address(self.chain).ok()?;
            let path = owns(&address).filter(|path| path.branch == Branch::Change)?;
            Some((output, path, paid.value))
        })
    }
}

/// Builds an RBF replacement (BIP 125) for the payment `earlier`.
///
/// If the remaining change would be dust, it goes to the fee, provided that the max fee allows it.
/// `subtract_fee` has the same meaning as in [`Intent`](strongroom_domain::Intent).
pub fn replace(
    earlier: &UnsignedTx,
    owns: Ownership<'_>,
    subtract_fee: bool,
    bump: FeeBump,
) -> Result<UnsignedTx, FeeBumpError> {
    earlier.paths(owns)?;
    let mut transaction = earlier.psbt.unsigned_tx.clone();
    let replaced = Replaced {
        chain: earlier.chain,
        fee: sats(earlier.fee()?)?,
        change: earlier.change(owns).map(|(at, _, _)| at),
        subtract_fee,
        inputs: transaction.input.len(),
        input_weight: earlier.input_weight().ok_or(FeeBumpError::OutOfRange)?,
    };
    transaction.output = replaced.with_higher_fee(transaction.output, bump)?;
    let mut psbt = build::empty_psbt(transaction)?;
    psbt.inputs.clone_from(&earlier.psbt.inputs);
    Ok(UnsignedTx::validated(earlier.chain, psbt)?)
}

/// The properties of a replaced transaction that determine its fee bump. Shared by single-key and
/// multisig wallets.
pub(super) struct Replaced {
    pub(super) chain: &'static Chain,
    pub(super) fee: u64,
    /// The index of the change output.
    pub(super) change: Option<usize>,
    /// Whether the fee increase comes out of the payment rather than the change.
    pub(super) subtract_fee: bool,
    pub(super) inputs: usize,
    pub(super) input_weight: WeightUnits,
}

impl Replaced {
    fn weight_with(&self, outputs: &[TxOut]) -> Result<WeightUnits, FeeBumpError> {
        let scripts: Vec<usize> = outputs.iter().map(|paid| paid.script_pubkey.len()).collect();
        weight_with(self.input_weight, self.inputs, &scripts).ok_or(FeeBumpError::OutOfRange)
    }

    /// Deducts the fee increase from `outputs`, and returns them in BIP 69 order.
    pub(super) fn with_higher_fee(
        &self,
        mut outputs: Vec<TxOut>,
        bump: FeeBump,
    ) -> Result<Vec<TxOut>, FeeBumpError> {
        let fee = bump.fee(self.chain, self.weight_with(&outputs)?)?;
        let payment = || (0..outputs.len()).find(|index| Some(*index) != self.change);
        let paying_output = if self.subtract_fee { payment() } else { self.change };
        let Some(index) = paying_output else {
            return Err(no_change(0, fee.saturating_sub(self.fee)));
        };
        let output = outputs.get_mut(index).ok_or(FeeBumpError::OutOfRange)?;
        let value = output.value.to_sat();
        // The budget for the new fee is the old fee plus this whole output.
        let spare = value.checked_add(self.fee).ok_or(FeeBumpError::OutOfRange)?;
        let dust = dust_limit(self.chain, &output.script_pubkey).ok_or(FeeBumpError::OutOfRange)?;
        if let Some(remaining) = spare.checked_sub(fee).filter(|remaining| *remaining >= dust) {
            output.value = Sats::from_sat(remaining);
        } else if self.subtract_fee {
            return Err(no_change(value, fee.saturating_sub(self.fee)));
        } else {
            // Drop the change output and give its value to the fee. The transaction shrinks, so the
            // minimum fee can only fall.
            outputs.remove(index);
            let lowest_bump = FeeBump { rate: self.chain.relay_rate, ..bump };
            let min = lowest_bump.fee(self.chain, self.weight_with(&outputs)?)?;
            if spare < min {
                return Err(no_change(value, min.saturating_sub(self.fee)));
            }
            if amount(spare) > bump.max_fee {
                return Err(FeeBumpError::AboveMaxFee {
                    min: amount(spare),
                    max_fee: bump.max_fee,
                });
            }
        }
        build::sort_outputs(&mut outputs);
        Ok(outputs)
    }
}

pub(super) fn no_change(spare: u64, needed: u64) -> FeeBumpError {
    FeeBumpError::NoChange { spare: amount(spare), needed: amount(needed) }
}

pub(super) fn sats(amount: Amount) -> Result<u64, FeeBumpError> {
    u64::try_from(amount.units()).map_err(|_| FeeBumpError::OutOfRange)
}

/// Builds a cancellation, which sends all of `utxos` to the wallet's `change` address. It conflicts
/// with every other transaction that spends any of them.
pub fn cancel<K: Into<SpendCondition>>(
    chain: &'static Chain,
    utxos: &[Utxo],
    change: AddressPath,
    key_of: impl Fn(AddressPath) -> Option<K>,
    bump: FeeBump,
) -> Result<UnsignedTx, FeeBumpError> {
    // The fee depends on the weight, so build a zero-fee draft first.
    let unpaid = return_to_wallet(chain, utxos, change, &key_of, 0)?;
    let fee = bump.fee(chain, unpaid.weight().ok_or(FeeBumpError::OutOfRange)?)?;
    return_to_wallet(chain, utxos, change, &key_of, fee)
}

/// Returns the total weight and fee of several transactions. `None` on overflow.
fn totals(package: &[UnsignedTx]) -> Option<(WeightUnits, Amount)> {
    package.iter().try_fold((WeightUnits(0), Amount::ZERO), |(weight, fee), unsigned| {
        let weight = WeightUnits(weight.0.checked_add(unsigned.weight()?.0)?);
        Some((weight, fee.checked_add(unsigned.fee().ok()?)?))
    })
}

/// Returns the combined fee rate of transactions that confirm together.
pub(super) fn package_rate(package: &[UnsignedTx]) -> Option<SatPerKvb> {
    totals(package).and_then(|(weight, fee)| rate(weight, fee))
}

/// Returns the fees that a CPFP child of the last of its `ancestors` can pay, whatever the max fee.
/// The range is empty if the change is too small for any child. `None` without change, or on
/// overflow.
///
/// The log admits no other fee, so narrowing this range invalidates existing logs.
pub(super) fn child_fees(
    ancestors: &[UnsignedTx],
    owns: Ownership<'_>,
) -> Option<RangeInclusive<u64>> {
    let parent = ancestors.last()?;
    let chain = parent.chain();
    let (_, _, change) = parent.change(owns)?;
    // The transfer waits for its last child, so one with a lower fee rate would only delay it.
    let min_rate = package_rate(ancestors)?.max(chain.relay_rate);
    let min = fee(weight(1, &[CHANGE_SCRIPT])?, min_rate)?;
    let dust = dust_limit(chain, &Destination::P2tr([0; 32]).script())?;
    Some(min..=change.to_sat().saturating_sub(dust))
}

/// Builds a CPFP child that spends the change of the last of its `ancestors`, and brings the package
/// up to the target fee rate. The max fee applies to the sum of all their fees.
pub fn cpfp<K: Into<SpendCondition>>(
    ancestors: &[UnsignedTx],
    owns: Ownership<'_>,
    change: AddressPath,
    key_of: impl Fn(AddressPath) -> Option<K>,
    bump: FeeBump,
) -> Result<UnsignedTx, FeeBumpError> {
    let parent = ancestors.last().ok_or(FeeBumpError::OutOfRange)?;
    let chain = parent.chain();
    let (ancestor_weight, ancestor_fee) = totals(ancestors).ok_or(FeeBumpError::OutOfRange)?;
    let ancestor_fee = sats(ancestor_fee)?;
    let Some((change_index, path, value)) = parent.change(owns) else {
        // Without change, a child has nothing to spend.
        return Err(no_change(0, 1));
    };
    let vout = u32::try_from(change_index).map_err(|_| FeeBumpError::OutOfRange)?;
    let outpoint = OutPoint { txid: parent.id(), vout };
    let utxo = Utxo::new(outpoint, Amount::new(value.to_sat().into()), path);
    let cpfp_weight = weight(1, &[CHANGE_SCRIPT]).ok_or(FeeBumpError::OutOfRange)?;
    let total_weight = ancestor_weight.0.checked_add(cpfp_weight.0);
    let total_weight = WeightUnits(total_weight.ok_or(FeeBumpError::OutOfRange)?);
    // Nodes require the relay fee for the child's own size, plus the fee of any earlier child that
    // it replaces.
    let relayed = fee(cpfp_weight, chain.relay_rate).ok_or(FeeBumpError::OutOfRange)?;
    let replaced = bump.replaced.map_or(Ok(0), sats)?;
    let min = relayed.checked_add(replaced).ok_or(FeeBumpError::OutOfRange)?;
    let (lowest, affordable) =
        child_fees(ancestors, owns).ok_or(FeeBumpError::OutOfRange)?.into_inner();
    let min = min.max(lowest);
    let fee_at_rate =
        fee(total_weight, bump.rate).ok_or(FeeBumpError::OutOfRange)?.saturating_sub(ancestor_fee);
    let max = sats(bump.max_fee).unwrap_or(chain.max_money).saturating_sub(ancestor_fee);
    if min > max {
        let min = min.checked_add(ancestor_fee).ok_or(FeeBumpError::OutOfRange)?;
        return Err(FeeBumpError::AboveMaxFee {
            min: Amount::new(min.into()),
            max_fee: bump.max_fee,
        });
    }
    // Change that can't reach the target rate still pays what it can.
    return_to_wallet(chain, &[utxo], change, &key_of, fee_at_rate.min(affordable).clamp(min, max))
}

/// Builds a transaction that sends all of `utxos`, minus `fee`, to the address at `change`.
fn return_to_wallet<K: Into<SpendCondition>>(
    chain: &'static Chain,
    utxos: &[Utxo],
    change: AddressPath,
    key_of: &impl Fn(AddressPath) -> Option<K>,
    fee: u64,
) -> Result<UnsignedTx, FeeBumpError> {
    let script =
        spend_condition_at(key_of, change)?.destination(chain).map_err(BuildError::Key)?.script();
    Ok(build_with(chain, utxos, vec![remainder(chain, utxos, script, fee)?], key_of)?)
}

/// Returns an output worth the sum of `utxos` minus `fee`. Fails if that would be dust.
pub(super) fn remainder(
    chain: &Chain,
    utxos: &[Utxo],
    script: ScriptBuf,
    fee: u64,
) -> Result<TxOut, FeeBumpError> {
    let sum = sats(total(utxos).ok_or(FeeBumpError::OutOfRange)?)?;
    let dust = dust_limit(chain, &script).ok_or(FeeBumpError::OutOfRange)?;
    let remaining = sum.checked_sub(fee).filter(|remaining| *remaining >= dust);
    let remaining = remaining.ok_or_else(|| no_change(sum, fee.saturating_add(dust)))?;
    Ok(TxOut { value: Sats::from_sat(remaining), script_pubkey: script })
}
