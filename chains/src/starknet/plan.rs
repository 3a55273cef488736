//! Plans Starknet transactions for the server: chooses the nonce and the resource bounds (the
//! maximum amount and price of each kind of gas).
//!
//! All attempts (candidate transactions) of a transfer use the same nonce, so at most one can take
//! effect. An account's first payment can cost twice the usual fee, because the account contract
//! must be deployed first. Prices are in fri, the base unit of STRK.

use super::{
    Starknet, account, token,
    transaction::{self, Bound, Bounds, Transaction, cost},
};
use crate::{
    Escalation, Estimate, Payer, Payment, PlanError, PlannedTx, Planner, Sender, StuckTransfer,
    WalletContext, family::bad, plan::check_nonce_headroom,
};
use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Amount, Bytes, Intent, Network, Spends, Tokens, key::ActiveKey, reasons,
    transfer::TransferRequest,
};

/// The gas prices of the latest block, in fri per unit.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StarknetTxParams {
    /// The price of L1 gas, which pays for messages to L1. Payments use none, but their bounds must
    /// still cover the price.
    pub l1_gas: u128,
    /// The price of L2 gas, which pays for computation.
    pub l2_gas: u128,
    /// The price of L1 data gas, which pays for publishing state diffs.
    pub l1_data_gas: u128,
}

/// An upper bound on the L2 gas that an account needs to deploy itself or to pay STRK. Our test
/// class uses 51 million, and OpenZeppelin's half of that (`docs/internals/decisions/0053-starknet.md`).
pub(super) const ACCOUNT_GAS: u64 = 60_000_000;

/// The most L2 gas that a transaction gets. Starknet's gateway rejects those that ask for much more.
const MAX_GAS: u64 = 1_000_000_000;

/// An upper bound on the L1 data gas of a payment or of an account deployment, which publishes
/// about 1,000 bytes.
const DATA_GAS: u64 = 2_000;

/// The maximum prices that a transaction offers, as a percentage of the latest block's. The network
/// charges only the actual price, so the rest is headroom for rising prices.
const OFFER_PERCENT: u128 = 200;

/// The percentage by which a replacement must raise the L2 gas price and the tip. Otherwise nodes
/// keep the earlier transaction.
const MIN_INCREASE_PERCENT: u128 = 10;

/// The first tip is the L2 gas price divided by this. Sequencers order by tip only when blocks are
/// full, so a transaction gets a tip only once blocks leave it out or a fee bump is requested.
const FIRST_TIP_DIVISOR: u128 = 8;

impl Planner for Starknet {
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        estimate: &Estimate,
        tx_params: &crate::TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let tx_params: &StarknetTxParams = &tx_params.read()?;
        payer.check_balances(request)?;
        let ledger_nonce = payer.funds.balance()?.at(request.sender()).lowest_nonce();
        let gas = gas_limit(estimate.gas()?);
        if gas > MAX_GAS {
            return Err(PlanError::WouldFail(reasons::plan_too_much_gas(gas, MAX_GAS)));
        }
        let fee_params = FeeParams {
            tx_params,
            gas,
            // The ledger numbers payments from 0, but on chain nonce 0 is the account's deployment.
            nonce: ledger_nonce
                .checked_add(1)
                .ok_or_else(|| bad("the account's nonce would overflow"))?,
            min_price: 0,
            escalated_price: 0,
            tip: Tip::default(),
            max_fee: request.intent.max_fee,
        };
        let sender =
            Sender { network: request.intent.network(), key: &payer.key, from: request.sender() };
        check_nonce_headroom(request, fee_params.current_cost(), Amount::ZERO)?;
        let planned = fee_params.plan(sender, Some((&request.intent, &payer.tokens)))?;
        Ok((planned, Spends::AccountNonce(ledger_nonce)))
    }

    /// Plans a fee bump or a cancellation, with the same nonce as the earlier attempts.
    fn replace(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        let is_rejected = tx_params.escalation().is_some_and(Escalation::is_rejection);
        let raises_tip = tx_params.escalation() == Some(Escalation::Stalled)
            || stuck.attempts.is_bump_requested();
        let tx_params: &StarknetTxParams = &tx_params.read()?;
        // Offered prices are multiples of the L2 gas price. If that is 0, the rejected offer would
        // be signed again and again.
        if is_rejected && tx_params.l2_gas == 0 {
            return Err(PlanError::NotYet(reasons::plan_node_params_invalid()));
        }
        let sender = context.sender();
        let account = account(sender).map_err(PlanError::replacement_failed)?;
        let mut earlier = stuck.earlier(|bytes| Transaction::parse(&account, bytes))?;
        // A compromised server may have had any amount of gas signed, and with a tiny one, any price.
        // No mempool keeps such an attempt, and following it would block the nonce for good.
        earlier.retain(|it| (ACCOUNT_GAS..=MAX_GAS).contains(&it.l2_gas().max_amount));
        let prices = earlier.iter().map(|transaction| transaction.l2_gas().price);
        let highest = prices.max().unwrap_or_default();
        let (min_price, escalated_price) = if is_rejected {
            (highest.saturating_add(1), highest.saturating_mul(2))
        } else {
            (min_replacement_price(highest), 0)
        };
        let offered = earlier.iter().map(|transaction| transaction.tip).fold(0, u64::max).into();
        let min = if raises_tip || offered > 0 { min_replacement_price(offered) } else { 0 };
        let raised = offered.saturating_mul(2).max(tx_params.l2_gas / FIRST_TIP_DIVISOR);
        let tip = Tip { min, wanted: if raises_tip { raised.max(min) } else { min } };
        let amounts = earlier.iter().map(|transaction| transaction.l2_gas().max_amount);
        let pays = !stuck.cancels()?;
        let gas = amounts.max().filter(|_| pays).unwrap_or(ACCOUNT_GAS);
        let fee_params = FeeParams {
            tx_params,
            gas,
            nonce: stuck.nonce(context)?.saturating_add(1),
            min_price,
            escalated_price,
            tip,
            max_fee: stuck.max_fee,
        };
        fee_params.plan(sender, pays.then_some((&stuck.attempts.request.intent, context.tokens)))
    }

    fn has_fee_market(&self) -> bool {
        true
    }

    fn can_speed_up(&self, _: Network) -> bool {
        true
    }

    fn is_underpriced(
        &self,
        _: Network,
        unsigned: &Bytes,
        tx_params: &crate::TxParams,
    ) -> Option<bool> {
        let tx_params: StarknetTxParams = tx_params.read().ok()?;
        let offered = transaction::bounds(unsigned.as_slice())?;
        let block_prices = [tx_params.l1_gas, tx_params.l2_gas, tx_params.l1_data_gas];
        Some(offered.iter().zip(block_prices).any(|(bound, price)| bound.price < price))
    }

    /// Includes the cost of deploying the account, because a sweep can be an address's first
    /// payment.
    fn sweep_fee(&self, _: &ActiveKey, _: usize, tx_params: &crate::TxParams) -> Option<Amount> {
        self.simulated_fee(0, tx_params)
    }

    fn simulated_fee(&self, gas: u64, tx_params: &crate::TxParams) -> Option<Amount> {
        let tx_params = tx_params.read().ok()?;
        let with_deployment = cost(&bounds(&tx_params, ACCOUNT_GAS, OFFER_PERCENT)?, true)?;
        // Only a deployed account can be simulated.
        let simulated = cost(&bounds(&tx_params, gas_limit(gas), OFFER_PERCENT)?, false)?;
        Some(with_deployment.max(simulated))
    }
}

/// Adds 25% to a simulation's L2 gas, because the contract's state can change before the payment
/// executes, and [`ACCOUNT_GAS`] for the signature validation that the simulation skips.
const fn gas_limit(used: u64) -> u64 {
    ACCOUNT_GAS.saturating_add(used).saturating_add(used.div_ceil(4))
}

/// Returns the lowest L2 gas price or tip that can replace a transaction at `price`, rounded up.
fn min_replacement_price(price: u128) -> u128 {
    price
        .saturating_add(price.saturating_mul(MIN_INCREASE_PERCENT).div_ceil(100))
        .max(price.saturating_add(1))
}

/// The acceptable tips, in fri per unit of L2 gas.
#[derive(Clone, Copy, Default)]
struct Tip {
    min: u128,
    wanted: u128,
}

/// The inputs from which one transaction's resource bounds are computed.
struct FeeParams<'a> {
    tx_params: &'a StarknetTxParams,
    /// The maximum amount of L2 gas.
    gas: u64,
    /// The on-chain nonce, which is the ledger's nonce plus 1.
    nonce: u64,
    /// The lowest acceptable L2 gas price. 0 unless the transaction replaces another.
    min_price: u128,
    /// The L2 gas price to aim for after a rejection. Otherwise 0.
    escalated_price: u128,
    tip: Tip,
    max_fee: Amount,
}

impl FeeParams<'_> {
    /// Returns the cost at the latest prices. Saturates on overflow.
    fn current_cost(&self) -> Amount {
        // Nonce 0 is the account's deployment, so its first payment has nonce 1.
        let is_first = self.nonce == 1;
        let bounds = bounds(self.tx_params, self.gas, 100);
        bounds.and_then(|bounds| cost(&bounds, is_first)).unwrap_or(Amount::new(u128::MAX))
    }

    /// Computes the resource bounds at [`OFFER_PERCENT`] of the latest prices, raised to what a
    /// replacement needs and capped by the max fee, and the tip, which takes precedence over headroom.
    ///
    /// Fails if the max fee doesn't cover the current prices or the replacement's minimum.
    fn bounds_and_tip(&self, network: Network) -> Result<(Bounds, u64), PlanError> {
        let above_max_fee = |fee| PlanError::above_max_fee(network, fee, self.max_fee);
        let bounds_at = |percent| bounds(self.tx_params, self.gas, percent);
        let current_cost = self.current_cost();
        let percent_of_market =
            |price: u128| price.saturating_mul(100).div_ceil(self.tx_params.l2_gas.max(1));
        let min_percent = percent_of_market(self.min_price).max(100);
        let needed_percent = percent_of_market(self.escalated_price).max(min_percent);
        let cost_at = |percent: u128| current_cost.units().saturating_mul(percent).div_ceil(100);
        // The tip is charged per unit of L2 gas. A first payment (nonce 1) also pays it for the
        // account's deployment.
        let tipped_gas = u128::from(self.gas).saturating_mul(if self.nonce == 1 { 2 } else { 1 });
        let spare = self.max_fee.units().checked_sub(cost_at(min_percent));
        let max_tip = spare.and_then(|spare| spare.checked_div(tipped_gas));
        let Some(max_tip) = max_tip.filter(|max_tip| *max_tip >= self.tip.min) else {
            let tips = self.tip.wanted.saturating_mul(tipped_gas);
            return Err(above_max_fee(Amount::new(cost_at(needed_percent).saturating_add(tips))));
        };
        let tip = self.tip.wanted.min(max_tip);
        let budget = self.max_fee.units().saturating_sub(tip.saturating_mul(tipped_gas));
        let max_percent = budget.saturating_mul(100).checked_div(current_cost.units());
        bounds_at(needed_percent.max(OFFER_PERCENT).min(max_percent.unwrap_or(min_percent)))
            .zip(u64::try_from(tip).ok())
            .ok_or_else(|| above_max_fee(Amount::new(u128::MAX)))
    }

    /// Builds the transaction that pays the intent in `paid`, or a cancellation if that is `None`.
    fn plan(
        &self,
        sender: Sender<'_>,
        paid: Option<(&Intent, &Tokens)>,
    ) -> Result<PlannedTx, PlanError> {
        let (bounds, tip) = self.bounds_and_tip(sender.network)?;
        let account = account(sender).map_err(PlanError::build_failed)?;
        let draft = Transaction { nonce: self.nonce, bounds, tip, pays: None };
        let fee = draft.cost().ok_or_else(PlanError::out_of_range)?;
        let pays = paid.map(|(intent, tokens)| {
            let asset = intent.asset;
            let to = intent.destination.clone();
            let payment = Payment { asset, to, amount: intent.amount_after_fee(fee)? };
            token::pays(&payment, tokens).map_err(PlanError::from)
        });
        let transaction = Transaction { pays: pays.transpose()?, ..draft };
        Ok(PlannedTx { unsigned: transaction.encode(&account).into(), fee })
    }
}

/// Returns resource bounds for `gas` units of L2 gas at `percent` of the latest prices, or `None`
/// on overflow.
fn bounds(tx_params: &StarknetTxParams, gas: u64, percent: u128) -> Option<Bounds> {
    let bound_at = |max_amount, price: u128| {
        Some(Bound { max_amount, price: price.checked_mul(percent)?.checked_div(100)? })
    };
    Some([
        bound_at(0, tx_params.l1_gas)?,
        bound_at(gas, tx_params.l2_gas)?,
        bound_at(DATA_GAS, tx_params.l1_data_gas)?,
    ])
}
