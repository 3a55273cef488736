//! Selects the UTXOs that pay for a transfer. The same arguments always give the same result.

use super::{
    Chain, Destination, SatPerKvb,
    fee::{MAX_STANDARD, WeightUnits, amount, dust_limit, fee, weight_with},
};
use std::{cmp::Reverse, collections::BTreeMap};
use strongroom_domain::{
    Amount,
    wallet::{OutPoint, Utxo},
};

/// The payment, its limits and the available UTXOs.
#[derive(Clone, Debug)]
pub struct SelectionRequest<'a> {
    pub chain: &'static Chain,
    /// Only a batch has more than one.
    pub destinations: Vec<Destination>,
    /// The sum for all destinations.
    pub amount: Amount,
    /// Whether the fee is taken out of `amount`. Otherwise it is added.
    pub subtract_fee: bool,
    pub max_fee: Amount,
    /// The minimum fee rate.
    pub rate: SatPerKvb,
    /// The weight of one input: [`super::KEY_PATH_INPUT`], or that of the wallet's descriptor.
    pub input: WeightUnits,
    /// The maximum number of inputs that the wallet's signers can sign together.
    pub max_inputs: usize,
    /// Confirmed UTXOs that may be spent.
    pub utxos: &'a [Utxo],
    /// UTXOs that must be spent. If an earlier payment of the account was canceled, an output of
    /// that cancellation is among them. So if the payment took effect after all, this one is invalid.
    pub keep: &'a [Utxo],
}

/// The selected UTXOs. `inputs = amount + change + fee`, or `inputs = amount + change` if the
/// amount includes the fee.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CoinSelection {
    /// Sorted by outpoint.
    pub inputs: Vec<Utxo>,
    /// `None` if the change would be dust.
    pub change: Option<Amount>,
    pub fee: Amount,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SelectionError {
    #[error("the UTXOs that are worth spending have {available}; the payment needs {needed}")]
    Insufficient { available: Amount, needed: Amount },
    #[error("the fee would be {fee}, above the max fee of {max_fee}")]
    AboveMaxFee { fee: Amount, max_fee: Amount },
    #[error("{amount} is dust for this destination: expected at least {least}")]
    Dust {
        amount: Amount,
        /// The dust limit.
        least: Amount,
    },
    #[error("a rate of {rate} per 1000 bytes is below the {least} that nodes relay")]
    RateTooLow { rate: u64, least: u64 },
    /// Nodes would not relay so many inputs, or signers could not sign them.
    #[error("the payment needs more UTXOs than one transaction can spend")]
    TooLarge,
    #[error("an amount is above the total supply of the network")]
    OutOfRange,
}

/// Adds UTXOs until they are enough, the largest first. Change below the dust limit goes to the fee. If that
/// exceeds the max fee, adds another UTXO, so that the change becomes large enough.
pub fn select(request: &SelectionRequest<'_>) -> Result<CoinSelection, SelectionError> {
    let goal = Goal::from_request(request)?;
    let mut inputs: BTreeMap<&OutPoint, &Utxo> =
        request.keep.iter().map(|utxo| (&utxo.outpoint, utxo)).collect();
    let mut candidates = candidates(request).into_iter();
    let mut refusal = None;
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
                let inputs = inputs.into_values().cloned().collect();
                return Ok(CoinSelection { inputs, change: change.map(amount), fee: amount(fee) });
            }
            let over = SelectionError::AboveMaxFee { fee: amount(fee), max_fee: request.max_fee };
            if change.is_some() {
                return Err(refusal.unwrap_or(over));
            }
            refusal.get_or_insert(over);
        }
        let Some(utxo) = candidates.next() else {
            let needed = amount(needed);
            return Err(refusal.unwrap_or(SelectionError::Insufficient { available, needed }));
        };
        inputs.insert(&utxo.outpoint, utxo);
    }
}

/// The UTXOs that are worth more than it costs to spend them, the largest first.
fn candidates<'a>(request: &SelectionRequest<'a>) -> Vec<&'a Utxo> {
    // A rate is for 1000 virtual bytes, which are 4000 weight units.
    let cost = amount(request.input.0.saturating_mul(request.rate.0) / 4_000);
    // If the amount includes the fee, the payee bears the cost of each input.
    let is_worth = |utxo: &&Utxo| request.subtract_fee || utxo.amount > cost;
    let mut utxos: Vec<&Utxo> = request.utxos.iter().filter(is_worth).collect();
    utxos.sort_by_key(|utxo| (Reverse(utxo.amount), &utxo.outpoint));
    utxos
}

/// A request in base units.
struct Goal<'a> {
    request: &'a SelectionRequest<'a>,
    amount: u64,
    /// The dust limit of the payment. Whoever forms a batch checks each of its payments.
    min_payment: u64,
    /// The script lengths of the change, and then of the payments.
    scripts: Vec<usize>,
    min_change: u64,
}

impl<'a> Goal<'a> {
    fn from_request(request: &'a SelectionRequest<'a>) -> Result<Self, SelectionError> {
        let min_rate = request.chain.relay_rate;
        if request.rate < min_rate {
            return Err(SelectionError::RateTooLow { rate: request.rate.0, least: min_rate.0 });
        }
        let amount = units(request.chain, request.amount)?;
        let scripts: Vec<_> = request.destinations.iter().map(Destination::script).collect();
        let min_payment = scripts.first().and_then(|script| dust_limit(request.chain, script));
        // Only the length of the script and its type matter here.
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

    /// Checks that the payee gets more than dust after this fee.
    fn check_dust(&self, fee: u64) -> Result<(), SelectionError> {
        let fee = if self.request.subtract_fee { fee } else { 0 };
        let arrives = self.amount.saturating_sub(fee);
        if arrives >= self.min_payment {
            return Ok(());
        }
        Err(SelectionError::Dust { amount: amount(arrives), least: amount(self.min_payment) })
    }

    /// The minimum fee for this number of inputs, with or without change.
    fn min_fee(&self, inputs: usize, change: bool) -> Result<u64, SelectionError> {
        let scripts = self.scripts.get(usize::from(!change)..).unwrap_or_default();
        let weight =
            weight_with(self.request.input, inputs, scripts).ok_or(SelectionError::OutOfRange)?;
        if weight > MAX_STANDARD || inputs > self.request.max_inputs {
            return Err(SelectionError::TooLarge);
        }
        fee(weight, self.request.rate).ok_or(SelectionError::OutOfRange)
    }

    /// The amount that this number of UTXOs with this sum must reach.
    fn needed(&self, inputs: usize, sum: u64) -> Result<u64, SelectionError> {
        let more = if !self.request.subtract_fee {
            self.min_fee(inputs, false)?
        } else if sum > self.amount {
            // The rest belongs to other clients, so it must return as change and not go to the
            // payee or the fee.
            self.min_change
        } else {
            0
        };
        self.amount.checked_add(more).ok_or(SelectionError::OutOfRange)
    }

    /// Returns the change, if it is above the dust limit, and the fee.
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
