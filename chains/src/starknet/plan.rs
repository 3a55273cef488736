//! Plans the transactions of an account: its nonce, and what they may use and pay. All attempts of a transfer have the
//! same nonce, so at most one can take effect. An account's first payment may cost twice as much, because the account
//! must be deployed before it.

use super::{
    Starknet, account, token,
    transaction::{self, Bound, Bounds, Transaction, cost},
};
use crate::{
    Estimate, Payer, Payment, PlanError, PlannedTx, Planner, Sender, StuckTransfer, WalletContext,
    family::bad,
};
use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Amount, Bytes, Intent, Network, Spends, Tokens, key::ActiveKey, transfer::TransferRequest,
};

/// The last block's prices for a unit of each resource, in fri.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StarknetTxParams {
    /// For messages to L1. Payments use none, but must allow the price.
    pub l1_gas: u128,
    /// For computation.
    pub l2_gas: u128,
    /// For publishing what changes.
    pub l1_data_gas: u128,
}

/// More L2 gas than an account needs to deploy itself or to pay STRK: 51 million with the class of our
/// tests, and half of it with OpenZeppelin's (docs/decisions/0053-starknet.md).
const ACCOUNT_GAS: u64 = 60_000_000;

/// More than a payment publishes, and an account's deployment, which has about 1 000 bytes.
const DATA_GAS: u64 = 2_000;

/// The prices that are offered, in per cent of the last block's. Only the real price is paid, so the rest is room for
/// rising prices.
const OFFER_PERCENT: u128 = 200;

/// A replacement must raise the price of L2 gas by this many per cent, or nodes keep the earlier transaction.
const MIN_INCREASE_PERCENT: u128 = 10;

impl Planner for Starknet {
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        estimate: &Estimate,
        tx_params: &crate::TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let tx_params: &StarknetTxParams = &tx_params.read()?;
        payer.check_balances(request, false)?;
        // The node tries payments without checking a signature, so `ACCOUNT_GAS` is added for that below. A quarter
        // more, because the contract's state can change before the payment arrives.
        let used = estimate.gas()?;
        let gas = used.saturating_add(used.div_ceil(4));
        let ledger_nonce = payer.funds.balance()?.at(request.sender()).lowest_nonce();
        let offer = Offer {
            tx_params,
            gas: ACCOUNT_GAS.saturating_add(gas),
            // The ledger's nonces begin with 0 for the first payment. On the network, 0 is the account's deployment.
            nonce: ledger_nonce
                .checked_add(1)
                .ok_or_else(|| bad("the account has no nonce left"))?,
            min_price: 0,
            max_fee: request.intent.max_fee,
        };
        let sender =
            Sender { network: request.intent.network(), key: &payer.key, from: request.sender() };
        let planned = offer.plan(sender, Some((&request.intent, &payer.tokens)))?;
        Ok((planned, Spends::AccountNonce(ledger_nonce)))
    }

    /// Plans an attempt with the same nonce as the earlier ones.
    fn replace(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        let tx_params: &StarknetTxParams = &tx_params.read()?;
        let sender = context.sender();
        let account = account(sender).map_err(PlanError::not_yet)?;
        let earlier = stuck.earlier(|bytes| Transaction::parse(&account, bytes))?;
        let prices = earlier.iter().map(|transaction| transaction.l2_gas().price);
        let amounts = earlier.iter().map(|transaction| transaction.l2_gas().max_amount);
        let gas = amounts.max().unwrap_or(ACCOUNT_GAS);
        let nonce = earlier.first().map(|transaction| transaction.nonce);
        let offer = Offer {
            tx_params,
            gas,
            nonce: nonce.ok_or_else(|| PlanError::not_yet("there is no earlier attempt"))?,
            min_price: raised(prices.max().unwrap_or_default()),
            max_fee: stuck.max_fee,
        };
        let pays = !stuck.cancels()?;
        offer.plan(sender, pays.then_some((&stuck.attempts.request.intent, context.tokens)))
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

    /// A sweep may be the address's first payment, which comes with the deployment of its account.
    fn sweep_fee(&self, _: &ActiveKey, _: usize, tx_params: &crate::TxParams) -> Option<Amount> {
        self.token_sweep_fee(tx_params)
    }

    fn token_sweep_fee(&self, tx_params: &crate::TxParams) -> Option<Amount> {
        cost(&bounds(&tx_params.read().ok()?, ACCOUNT_GAS, OFFER_PERCENT)?, true)
    }
}

/// The lowest price that replaces this one, rounded up.
fn raised(price: u128) -> u128 {
    price
        .saturating_add(price.saturating_mul(MIN_INCREASE_PERCENT).div_ceil(100))
        .max(price.saturating_add(1))
}

/// The resources that a transaction may use, and the prices that it may pay for them.
struct Offer<'a> {
    tx_params: &'a StarknetTxParams,
    /// L2 gas.
    gas: u64,
    nonce: u64,
    /// The lowest price of L2 gas.
    min_price: u128,
    max_fee: Amount,
}

impl Offer<'_> {
    /// Twice the last block's prices, at least what a replacement needs, and at most what the max fee allows.
    fn bounds(&self) -> Result<Bounds, PlanError> {
        // Nonce 0 is the account's deployment, so its first payment has nonce 1.
        let is_first = self.nonce == 1;
        let above_max_fee = |fee: Amount| {
            PlanError::AboveMaxFee(format!(
                "it costs up to {fee} fri, above the max fee of {}",
                self.max_fee
            ))
        };
        let bounds_at = |percent| bounds(self.tx_params, self.gas, percent);
        let current_cost = bounds_at(100).and_then(|bounds| cost(&bounds, is_first));
        let current_cost = current_cost.ok_or_else(|| above_max_fee(Amount::new(u128::MAX)))?;
        let min_percent =
            self.min_price.saturating_mul(100).div_ceil(self.tx_params.l2_gas.max(1)).max(100);
        let scaled_max_fee = self.max_fee.units().saturating_mul(100);
        let max_percent = scaled_max_fee.checked_div(current_cost.units()).unwrap_or(min_percent);
        if max_percent < min_percent {
            return Err(above_max_fee(Amount::new(
                current_cost.units().saturating_mul(min_percent).div_ceil(100),
            )));
        }
        bounds_at(OFFER_PERCENT.clamp(min_percent, max_percent))
            .ok_or_else(|| above_max_fee(Amount::new(u128::MAX)))
    }

    /// Plans a transaction that makes this payment, or a cancellation if there is none.
    fn plan(
        &self,
        sender: Sender<'_>,
        paid: Option<(&Intent, &Tokens)>,
    ) -> Result<PlannedTx, PlanError> {
        let bounds = self.bounds()?;
        let account = account(sender).map_err(PlanError::impossible)?;
        let draft = Transaction { nonce: self.nonce, bounds, pays: None };
        let fee = draft.cost().ok_or_else(|| PlanError::impossible("a fee above 2^128 fri"))?;
        let pays = paid.map(|(intent, tokens)| {
            let asset = intent.asset;
            let to = intent.destination.clone();
            let payment = Payment { asset, to, amount: intent.amount_after_fee(fee)? };
            token::pays(&payment, tokens).map_err(PlanError::impossible)
        });
        let transaction = Transaction { pays: pays.transpose()?, ..draft };
        Ok(PlannedTx { unsigned: transaction.encode(&account).into(), fee })
    }
}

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
