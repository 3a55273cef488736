//! Largest-first coin selection for the Bitcoin family.
//!
//! The planner calls [`select`] to choose the inputs, change and fee of a transfer's first
//! transaction. Selection is deterministic.

use super::{
    Chain, Destination, SatPerKvb,
    fee::{MAX_STANDARD, WeightUnits, amount, dust_limit, fee, weight_with},
};
use std::{cmp::Reverse, collections::BTreeMap};
use strongroom_domain::{
    Amount,
    wallet::{OutPoint, Utxo},
};

/// The multiple of the market fee that a transaction's change should be able to pay: enough for a
/// tenfold rise, even if that takes a CPFP child.
const SURGE_FACTOR: u64 = 20;

/// The input to [`select`]: the payment, its limits and the available UTXOs.
#[derive(Clone, Debug)]
pub struct SelectionRequest<'a> {
    /// The network's parameters.
    pub chain: &'static Chain,
    /// The recipients. Only a batch has more than one.
    pub destinations: Vec<Destination>,
    /// The total amount for all destinations.
    pub amount: Amount,
    /// Whether the fee is subtracted from `amount` rather than paid on top of it.
    pub subtract_fee: bool,
    /// The upper bound on the fee, in base units.
    pub max_fee: Amount,
    /// The minimum fee rate.
    pub rate: SatPerKvb,
    /// The weight of one input: [`super::KEY_PATH_INPUT`], or that of the wallet's descriptor.
    pub input: WeightUnits,
    /// The maximum number of inputs that the wallet's signers can sign at once.
    pub max_inputs: usize,
    /// Confirmed UTXOs that may be spent.
    pub utxos: &'a [Utxo],
    /// UTXOs that must be spent. If an earlier withdrawal from the account was canceled, these
    /// include an output of the cancellation, so this withdrawal is invalid if the earlier one
    /// confirmed after all.
    pub keep: &'a [Utxo],
}

/// The result of coin selection.
///
/// `inputs = amount + change + fee`, or `inputs = amount + change` if the fee is subtracted from
/// the amount.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CoinSelection {
    /// The UTXOs to spend, sorted by outpoint.
    pub inputs: Vec<Utxo>,
    /// The change amount. `None` if there is no change, or it would be dust.
    pub change: Option<Amount>,
    /// The fee, including any change that was too small for an output.
    pub fee: Amount,
}

/// Why coin selection failed. Amounts are in base units, so the messages omit them. The planner
/// reports them with their asset, in a [`PlanError`](crate::PlanError).
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SelectionError {
    /// The UTXOs that are economical to spend don't cover the payment.
    #[error("the UTXOs that are economical to spend don't cover the amount and the fee")]
    Insufficient { available: Amount, needed: Amount },
    /// The fee would exceed the max fee.
    #[error("the fee would exceed the max fee")]
    AboveMaxFee { fee: Amount, max_fee: Amount },
    /// The recipient would receive less than the dust limit.
    #[error("the amount is below the destination's dust limit")]
    Dust {
        amount: Amount,
        /// The dust limit.
        min: Amount,
    },
    /// The requested fee rate is below the minimum relay rate.
    #[error("the fee rate is below the minimum relay rate")]
    RateTooLow { rate: u64, min: u64 },
    /// The transaction would have more inputs than nodes relay or signers can sign.
    #[error("the payment needs more UTXOs than one transaction can spend")]
    TooLarge,
    /// An amount overflows or exceeds the network's total supply.
    #[error("an amount is above the total supply of the network")]
    OutOfRange,
}

/// Selects UTXOs, largest first, until they cover the payment.
///
/// Change below the dust limit goes to the fee. If that would exceed the max fee, another UTXO is
/// added so that the change is large enough for its own output.
///
/// Fee bumps never add inputs, so they are paid from the change. If possible, UTXOs are added until
/// that covers both the max fee and a surge in fees, for which a quorum may raise the max fee.
pub fn select(request: &SelectionRequest<'_>) -> Result<CoinSelection, SelectionError> {
    let goal = SelectionTarget::from_request(request)?;
    let mut inputs: BTreeMap<&OutPoint, &Utxo> =
        request.keep.iter().map(|utxo| (&utxo.outpoint, utxo)).collect();
    let mut candidates = candidates(request).into_iter();
    let mut fee_error = None;
    loop {
        let mut amounts = inputs.values().map(|utxo| utxo.amount);
        let available = amounts.try_fold(Amount::ZERO, Amount::checked_add);
        let available = available.ok_or(SelectionError::OutOfRange)?;
        let sum = units(request.chain, available)?;
        let needed = goal.needed(inputs.len(), sum)?;
        if sum >= needed && !inputs.is_empty() {
            let (change, fee) = goal.change_and_fee(inputs.len(), sum)?;
            if amount(fee) <= request.max_fee {
                goal.check_dust(fee)?;
                if let Some(utxo) = goal.bump_funding(&inputs, sum, candidates.as_slice()) {
                    inputs.insert(&utxo.outpoint, utxo);
                    continue;
                }
                let inputs = inputs.into_values().cloned().collect();
                return Ok(CoinSelection { inputs, change: change.map(amount), fee: amount(fee) });
            }
            let over = SelectionError::AboveMaxFee { fee: amount(fee), max_fee: request.max_fee };
            if change.is_some() {
                return Err(fee_error.unwrap_or(over));
            }
            fee_error.get_or_insert(over);
        }
        let Some(utxo) = candidates.next() else {
            let needed = amount(needed);
            return Err(fee_error.unwrap_or(SelectionError::Insufficient { available, needed }));
        };
        inputs.insert(&utxo.outpoint, utxo);
    }
}

/// Rejects a selection whose change can't fund fee bumps, if the wallet can do better later.
///
/// `market` is the request at the market rate. `total` includes the wallet's reserved UTXOs.
pub(super) fn check_bumpable(
    market: &SelectionRequest<'_>,
    selected: CoinSelection,
    total: Amount,
) -> Result<CoinSelection, SelectionError> {
    if !market.bumps_from_change() {
        return Ok(selected);
    }
    let goal = SelectionTarget::from_request(market)?;
    let fee = goal.min_fee(selected.inputs.len(), selected.change.is_some())?;
    let available =
        selected.inputs.iter().map(|utxo| utxo.amount).fold(Amount::ZERO, Amount::saturating_add);
    let can_improve_to = |needed: Amount| available < needed && needed <= total;
    let max_fee = market.max_fee;
    // The max fee doesn't cover the market rate, so the transaction would need a bump. Raising the
    // max fee after signing can't add the inputs to pay for one.
    if amount(fee) > max_fee && can_improve_to(market.amount.saturating_add(surge(fee))) {
        return Err(SelectionError::AboveMaxFee { fee: amount(fee), max_fee });
    }
    // Every free UTXO is selected, so the rest of `total` is reserved, and its change will return.
    let needed = market.amount.saturating_add(max_fee.min(surge(fee)));
    if selected.inputs.len() == market.utxos.len() && can_improve_to(needed) {
        return Err(SelectionError::Insufficient { available, needed });
    }
    Ok(selected)
}

/// Returns the fee after a surge in fee rates: `SURGE_FACTOR` times `fee`.
fn surge(fee: u64) -> Amount {
    amount(fee.saturating_mul(SURGE_FACTOR))
}

impl SelectionRequest<'_> {
    /// Bitcoin Cash has no fee market, and with `subtract_fee` the recipient pays for fee bumps.
    const fn bumps_from_change(&self) -> bool {
        !self.chain.cash && !self.subtract_fee
    }
}

/// Returns the UTXOs that are worth more than the cost of spending them, largest first.
fn candidates<'a>(request: &SelectionRequest<'a>) -> Vec<&'a Utxo> {
    // The rate is per 1000 virtual bytes, or 4000 weight units.
    let cost = amount(request.input.0.saturating_mul(request.rate.0) / 4_000);
    // If the fee is subtracted from the amount, the recipient bears the cost of each input.
    let is_worth = |utxo: &&Utxo| request.subtract_fee || utxo.amount > cost;
    let mut utxos: Vec<&Utxo> = request.utxos.iter().filter(is_worth).collect();
    utxos.sort_by_key(|utxo| (Reverse(utxo.amount), &utxo.outpoint));
    utxos
}

/// A validated request, with its amounts and dust limits in base units.
struct SelectionTarget<'a> {
    request: &'a SelectionRequest<'a>,
    amount: u64,
    /// The first destination's dust limit. For a batch, the code that forms it checks each payment.
    min_payment: u64,
    /// The script length of the change output, followed by those of the payments.
    scripts: Vec<usize>,
    /// The change output's dust limit.
    min_change: u64,
}

impl<'a> SelectionTarget<'a> {
    fn from_request(request: &'a SelectionRequest<'a>) -> Result<Self, SelectionError> {
        let min_rate = request.chain.relay_rate;
        if request.rate < min_rate {
            return Err(SelectionError::RateTooLow { rate: request.rate.0, min: min_rate.0 });
        }
        let amount = units(request.chain, request.amount)?;
        let scripts: Vec<_> = request.destinations.iter().map(Destination::script).collect();
        let min_payment = scripts.first().and_then(|script| dust_limit(request.chain, script));
        // A placeholder: only the script's type and length matter here.
        let change = if request.chain.cash {
            Destination::P2pkh([0; 20]).script()
        } else {
            Destination::P2tr([0; 32]).script()
        };
        let goal = Self {
            request,
            amount,
            min_payment: min_payment.ok_or(SelectionError::OutOfRange)?,
            scripts: [&change].into_iter().chain(&scripts).map(|script| script.len()).collect(),
            min_change: dust_limit(request.chain, &change).ok_or(SelectionError::OutOfRange)?,
        };
        goal.check_dust(0)?;
        Ok(goal)
    }

    /// Verifies that the recipient receives at least the dust limit, given `fee`.
    fn check_dust(&self, fee: u64) -> Result<(), SelectionError> {
        let fee = if self.request.subtract_fee { fee } else { 0 };
        let arrives = self.amount.saturating_sub(fee);
        if arrives >= self.min_payment {
            return Ok(());
        }
        Err(SelectionError::Dust { amount: amount(arrives), min: amount(self.min_payment) })
    }

    /// Returns the minimum fee for this many inputs, with or without a change output.
    fn min_fee(&self, inputs: usize, change: bool) -> Result<u64, SelectionError> {
        let scripts = self.scripts.get(usize::from(!change)..).unwrap_or_default();
        let weight =
            weight_with(self.request.input, inputs, scripts).ok_or(SelectionError::OutOfRange)?;
        if weight > MAX_STANDARD || inputs > self.request.max_inputs {
            return Err(SelectionError::TooLarge);
        }
        fee(weight, self.request.rate).ok_or(SelectionError::OutOfRange)
    }

    /// Returns which of `candidates` (sorted largest first) to add so that the change can fund fee
    /// bumps. `None` if `inputs`, which total `sum`, already can, or if no UTXO would help.
    ///
    /// The change should cover both the max fee and a fee surge. Inputs are added as needed to
    /// cover the lower of the two, but the higher only justifies a single UTXO that covers it
    /// alone.
    fn bump_funding<'u>(
        &self,
        inputs: &BTreeMap<&OutPoint, &Utxo>,
        sum: u64,
        candidates: &[&'u Utxo],
    ) -> Option<&'u Utxo> {
        let max_fee = self.request.max_fee;
        let fee = self.min_fee(inputs.len(), true).ok()?;
        let next_fee = self.min_fee(inputs.len().checked_add(1)?, true).ok()?;
        let outputs = amount(self.amount.checked_add(self.min_change)?);
        let gap = |reserve: Amount| outputs.saturating_add(reserve).saturating_sub(amount(sum));
        let is_funded = gap(max_fee.max(surge(fee))).is_zero();
        if is_funded || !self.request.bumps_from_change() || amount(next_fee) >= max_fee {
            return None;
        }
        let mut unused = candidates.to_vec();
        unused.retain(|utxo| !inputs.contains_key(&utxo.outpoint));
        let smallest_for =
            |reserve: Amount| unused.iter().copied().rfind(|utxo| utxo.amount >= gap(reserve));
        let ample = smallest_for(max_fee.max(surge(next_fee)));
        if gap(max_fee.min(surge(fee))).is_zero() {
            // The last free UTXO is better left for the next withdrawal.
            return ample.filter(|_| unused.len() > 1);
        }
        // A smaller UTXO could lower the fee rate that the transaction can reach.
        let spare_per_input =
            sum.saturating_sub(self.amount).checked_div(u64::try_from(inputs.len()).ok()?)?;
        let min_useful = amount(spare_per_input).max(gap(amount(next_fee)));
        let largest = unused.first().copied().filter(|utxo| utxo.amount >= min_useful);
        ample.or_else(|| smallest_for(max_fee.min(surge(next_fee)))).or(largest)
    }

    /// Returns the total that the inputs must reach, given their count and current `sum`.
    fn needed(&self, inputs: usize, sum: u64) -> Result<u64, SelectionError> {
        let more = if !self.request.subtract_fee {
            self.min_fee(inputs, false)?
        } else if sum > self.amount {
            // The excess belongs to other clients, so it must return as change and can't go to the
            // recipient or the fee.
            self.min_change
        } else {
            0
        };
        self.amount.checked_add(more).ok_or(SelectionError::OutOfRange)
    }

    /// Returns the change (`None` if there is none, or it would be dust) and the fee.
    fn change_and_fee(
        &self,
        inputs: usize,
        sum: u64,
    ) -> Result<(Option<u64>, u64), SelectionError> {
        let rest = sum.checked_sub(self.amount).ok_or(SelectionError::OutOfRange)?;
        if self.request.subtract_fee {
            let change = Some(rest).filter(|change| *change > 0);
            return Ok((change, self.min_fee(inputs, change.is_some())?));
        }
        let with_change = self.min_fee(inputs, true)?;
        let change = rest.checked_sub(with_change).filter(|change| *change >= self.min_change);
        Ok(if change.is_some() { (change, with_change) } else { (None, rest) })
    }
}

/// Converts an amount to base units. Fails above the network's total supply.
fn units(chain: &Chain, amount: Amount) -> Result<u64, SelectionError> {
    u64::try_from(amount.units())
        .ok()
        .filter(|units| *units <= chain.max_money)
        .ok_or(SelectionError::OutOfRange)
}
