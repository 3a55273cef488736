//! Plans the transactions of an account: its nonce, the gas limit and what is offered for gas. The log reserves
//! the nonce, and refuses a plan if another transfer took it meanwhile.

use super::{
    Chain, Eip1559Fields, Ethereum, Gas, MIN_GAS, TokenPayment, UnsignedTx, WrittenCall, build,
    build_transfer, call, cancel, parse_address, write_call,
};
use crate::{
    Estimate, Payer, PlanError, PlannedTx, Planner, Sender, StuckTransfer, TransactionError,
    WalletContext, family::bad, key_address,
};
use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Amount, Bytes, Intent, Network, Spends, Tokens,
    call::{Function, ValueSlot, ValueType},
    key::ActiveKey,
    transfer::{AttemptAuthorized, TransferRequest},
    wallet::Tier,
};

/// What a payment costs now, in wei and gas.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EthereumTxParams {
    /// The base fee per gas of the next block. It is burnt, and can rise by an eighth with each
    /// block.
    pub next_base_fee: u128,
    /// The priority fee per gas with which a block's builder soon includes a transaction.
    pub priority_fee: u128,
    /// The gas of a payment to an account without code: 21 000, or more if gas also pays for
    /// publishing the transaction on another chain, as on Arbitrum.
    pub gas: u64,
    /// Charged besides gas, as on Optimism. No field of a transaction limits it.
    pub other_costs: u128,
}

impl EthereumTxParams {
    /// A `max_fee_per_gas` that is enough for about five full blocks in a row: twice the base fee,
    /// plus the priority fee. The sender gets back what isn't needed. `None` on overflow.
    pub fn max_fee_per_gas(&self) -> Option<u128> {
        self.next_base_fee.checked_mul(2)?.checked_add(self.priority_fee)
    }

    /// The part of a max fee that is reserved for `other_costs`: twice as much, because they can
    /// rise before the transaction is in a block.
    pub(super) const fn other_costs_reserve(&self) -> u128 {
        self.other_costs.saturating_mul(2)
    }
}

impl Planner for Ethereum {
    /// Plans the first attempt. The transaction may use the gas of `estimate`, and at least that of a payment to an account
    /// without code. Checks the balances first, because a node would say of a payment that the wallet can't afford only
    /// that it fails.
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        estimate: &Estimate,
        tx_params: &crate::TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let tx_params: EthereumTxParams = tx_params.read()?;
        let chain = Chain::for_network(request.intent.network())?;
        payer.check_balances(request, false)?;
        let nonce = payer.funds.balance()?.at(request.sender()).lowest_nonce();
        let limit = gas_limit(estimate.gas()?.max(tx_params.gas));
        let max_fee_per_gas = match payer.tier {
            Tier::Hot | Tier::Warm => tx_params.max_fee_per_gas(),
            // Weeks can pass until it is signed, so it offers all that the max fee allows. The chain takes
            // only what a block costs then.
            Tier::Cold => None,
        };
        let max_fee_per_gas = max_fee_per_gas.unwrap_or(u128::MAX);
        let wanted = Gas { limit, max_fee_per_gas, max_priority_fee: tx_params.priority_fee };
        let gas = gas_within_max_fee(
            max_fee_for_gas(request.intent.max_fee, tx_params)?,
            tx_params,
            wanted,
        )?;
        let sender = Sender { network: chain.network, key: &payer.key, from: request.sender() };
        let payment = UnpricedPayment {
            chain,
            sender,
            intent: &request.intent,
            tokens: &payer.tokens,
            nonce,
        };
        Ok((planned(&payment.build(gas, tx_params)?, tx_params)?, Spends::AccountNonce(nonce)))
    }

    /// Plans an attempt with the same nonce as the earlier ones.
    fn replace(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        let tx_params: EthereumTxParams = tx_params.read()?;
        let chain =
            Chain::for_network(context.active_wallet.network).map_err(PlanError::not_yet)?;
        // Nodes replace a transaction only by one that offers more.
        let mut highest = parse(chain, &stuck.attempts.current)?.gas();
        for earlier in stuck.earlier(|bytes| UnsignedTx::parse(chain, bytes))? {
            highest.max_fee_per_gas = highest.max_fee_per_gas.max(earlier.gas().max_fee_per_gas);
            highest.max_priority_fee = highest.max_priority_fee.max(earlier.gas().max_priority_fee);
        }
        let max_fee = max_fee_for_gas(stuck.max_fee, tx_params)?;
        let max_fee_per_gas = tx_params.max_fee_per_gas().unwrap_or(u128::MAX);
        let max_priority_fee = tx_params.priority_fee;
        let bump = |limit| {
            let market = Gas { limit, max_fee_per_gas, max_priority_fee };
            Gas::within_max_fee(market, Some(highest), max_fee).map_err(|error| {
                PlanError::above_max_fee(format!("{error}: the max fee must be raised"))
            })
        };
        let plain_gas_limit = gas_limit(tx_params.gas);
        if stuck.cancels()? {
            let nonce = parse(chain, &stuck.attempts.current)?.account_nonce();
            let own = key_address(context.key, chain.network, context.from)
                .map_err(PlanError::not_yet)?;
            let cancellation = cancel(chain, &own, nonce, bump(plain_gas_limit)?);
            return planned(&cancellation.map_err(PlanError::not_yet)?, tx_params);
        }
        let earlier = parse(chain, stuck.payment()?)?;
        // Publishing the transaction may take more gas than it did.
        let added_gas = plain_gas_limit.saturating_sub(MIN_GAS);
        let gas = bump(earlier.gas().limit.saturating_add(added_gas))?;
        let payment = UnpricedPayment {
            chain,
            sender: context.sender(),
            intent: &stuck.attempts.request.intent,
            tokens: context.tokens,
            nonce: earlier.account_nonce(),
        };
        planned(&payment.build(gas, tx_params)?, tx_params)
    }

    fn check_function(
        &self,
        network: Network,
        function: &Function,
    ) -> Result<(), TransactionError> {
        for slot in function.slots() {
            if let (ValueType::Address, ValueSlot::Fixed(text)) = slot {
                parse_address(network, text).map_err(|error| bad(format!("{text}: {error}")))?;
            }
        }
        call::selector(function).map(drop)
    }

    fn is_underpriced(
        &self,
        network: Network,
        unsigned: &Bytes,
        tx_params: &crate::TxParams,
    ) -> Option<bool> {
        let tx_params: EthereumTxParams = tx_params.read().ok()?;
        let offered =
            UnsignedTx::parse(Chain::for_network(network).ok()?, unsigned.as_slice()).ok()?.gas();
        Some(
            offered.max_fee_per_gas
                < tx_params.next_base_fee.checked_add(tx_params.priority_fee)?,
        )
    }

    fn sweep_fee(&self, _: &ActiveKey, _: usize, tx_params: &crate::TxParams) -> Option<Amount> {
        payment_fee(tx_params.read().ok()?)
    }

    fn token_sweep_fee(&self, tx_params: &crate::TxParams) -> Option<Amount> {
        let tx_params: EthereumTxParams = tx_params.read().ok()?;
        payment_fee(EthereumTxParams {
            gas: tx_params.gas.saturating_add(TRANSFER_GAS),
            ..tx_params
        })
    }
}

/// Returns what is wanted, or what the max fee allows if that pays the next block's base fee.
fn gas_within_max_fee(
    max_fee: Amount,
    tx_params: EthereumTxParams,
    wanted: Gas,
) -> Result<Gas, PlanError> {
    let gas = Gas::within_max_fee(wanted, None, max_fee).map_err(PlanError::above_max_fee)?;
    if gas.max_fee_per_gas < tx_params.next_base_fee {
        let least = u128::from(gas.limit).saturating_mul(tx_params.next_base_fee);
        return Err(PlanError::AboveMaxFee(format!(
            "it costs at least {least} wei now, and {max_fee} are left of the max fee"
        )));
    }
    Ok(gas)
}

/// Adds a quarter to what a payment uses now, because a contract's state, or the price of publishing the transaction,
/// may change before it arrives. Gas that isn't used isn't paid.
fn gas_limit(used: u64) -> u64 {
    if used <= MIN_GAS { MIN_GAS } else { used.saturating_add(used.div_ceil(4)) }
}

/// Returns what is left of a max fee for gas.
fn max_fee_for_gas(max_fee: Amount, tx_params: EthereumTxParams) -> Result<Amount, PlanError> {
    let reserve = Amount::new(tx_params.other_costs_reserve());
    max_fee.checked_sub(reserve).ok_or_else(|| {
        PlanError::AboveMaxFee(format!(
            "{reserve} is kept for what the network charges besides gas, above the max fee of {max_fee}"
        ))
    })
}

/// An approved payment, before its gas is chosen.
struct UnpricedPayment<'a> {
    chain: Chain,
    sender: Sender<'a>,
    intent: &'a Intent,
    tokens: &'a Tokens,
    nonce: u64,
}

impl UnpricedPayment<'_> {
    /// Builds the transaction. If the amount includes the fee, it also includes what is charged besides gas.
    fn build(&self, gas: Gas, tx_params: EthereumTxParams) -> Result<UnsignedTx, PlanError> {
        let Self { chain, sender, intent, tokens, nonce } = *self;
        let from =
            || key_address(sender.key, chain.network, sender.from).map_err(PlanError::impossible);
        if intent.call.is_some() {
            let WrittenCall { contract, wei, data } = write_call(intent, &from()?, tokens)?;
            let empty = Eip1559Fields::empty(chain, contract, nonce, gas);
            let fields = Eip1559Fields { value: wei, input: data, ..empty };
            return UnsignedTx::validated(chain, fields).map_err(PlanError::impossible);
        }
        if let Some(token) = tokens.get(intent.asset) {
            let payment = TokenPayment { from: &from()?, intent, token };
            return build_transfer(chain, &payment, nonce, gas).map_err(PlanError::impossible);
        }
        if !intent.asset.is_native() {
            return Err(PlanError::impossible(format!("the policy has no token {}", intent.asset)));
        }
        let amount = intent.amount_after_fee(Amount::new(tx_params.other_costs_reserve()))?;
        let intent = Intent { amount, ..intent.clone() };
        build(chain, &intent, nonce, gas).map_err(PlanError::impossible)
    }
}

fn planned(unsigned: &UnsignedTx, tx_params: EthereumTxParams) -> Result<PlannedTx, PlanError> {
    let fee = unsigned.fee().map_err(PlanError::impossible)?;
    let fee = fee.checked_add(Amount::new(tx_params.other_costs_reserve()));
    let fee = fee.ok_or_else(|| PlanError::impossible("a fee above 2^128 wei"))?;
    Ok(PlannedTx { unsigned: unsigned.to_bytes(), fee })
}

fn parse(chain: Chain, attempt: &AttemptAuthorized) -> Result<UnsignedTx, PlanError> {
    UnsignedTx::parse(chain, attempt.unsigned.as_slice()).map_err(PlanError::not_yet)
}

/// The fee of a payment to an account without code. `None` on overflow.
fn payment_fee(tx_params: EthereumTxParams) -> Option<Amount> {
    let gas = u128::from(gas_limit(tx_params.gas)).checked_mul(tx_params.max_fee_per_gas()?)?;
    gas.checked_add(tx_params.other_costs_reserve()).map(Amount::new)
}

/// More gas than a payment of nearly every token takes: one of USDT takes 65 000.
const TRANSFER_GAS: u64 = 100_000;

#[cfg(test)]
mod tests {
    use super::gas_limit;

    #[test]
    fn a_contract_gets_a_quarter_more_gas_than_it_uses_now() {
        for (used, limit) in [(21_000, 21_000), (21_001, 26_252), (30_000, 37_500)] {
            assert_eq!(gas_limit(used), limit, "{used}");
        }
    }
}
