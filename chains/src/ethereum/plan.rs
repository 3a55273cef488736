//! Transaction planning for EVM networks: the server's [`Planner`] implementation.
//!
//! Chooses the nonce, gas limit and gas prices of each *attempt*, or candidate transaction, of a
//! transfer. The event log reserves the nonce, and rejects the plan if another transfer took it in
//! the meantime. The *max fee* is the approved limit on the total fee, not EIP-1559's
//! `max_fee_per_gas`.
//!
//! A *subsidy* is the part of a stuck transfer's fee above its max fee, which the institution pays.

use super::{
    BuildError, Chain, Eip1559Fields, Ethereum, Gas, MIN_GAS, TokenPayment, UnsignedTx,
    WrittenCall, build, build_transfer, bump::GasBump, call, cancel, parse_address,
};
use crate::{
    Estimate, Payer, PlanError, PlannedTx, Planner, Sender, StuckTransfer, TransactionError,
    WalletContext, family::bad, key_address, plan::check_nonce_headroom,
};
use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Amount, Bytes, Intent, Network, Reason, Spends, Tokens,
    call::{Function, ValueSlot, ValueType},
    key::ActiveKey,
    reasons,
    transfer::{AttemptAuthorized, TransferRequest},
    wallet::Tier,
};

/// Current gas prices and costs, as reported by a node. Prices are in wei.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EthereumTxParams {
    /// The next block's base fee per gas. It is burned, and can rise by an eighth per block.
    pub next_base_fee: u128,
    /// The priority fee per gas needed for prompt inclusion.
    pub priority_fee: u128,
    /// The simulated gas of a cancellation, the cheapest transaction. On Arbitrum, it includes L1
    /// data costs.
    pub gas: u64,
    /// Costs charged in addition to gas, as on Optimism. No transaction field caps them.
    pub other_costs: u128,
}

impl EthereumTxParams {
    /// Returns twice the base fee plus the priority fee, which survives about five consecutive full
    /// blocks. The sender pays only what is needed. `None` on overflow.
    pub fn max_fee_per_gas(&self) -> Option<u128> {
        self.next_base_fee.checked_mul(2)?.checked_add(self.priority_fee)
    }

    /// Returns the part of the max fee to reserve for `other_costs`: twice their current value,
    /// because they can rise before the transaction is included.
    pub(super) const fn other_costs_reserve(&self) -> u128 {
        self.other_costs.saturating_mul(2)
    }
}

impl Planner for Ethereum {
    /// Plans the first attempt. The gas limit is based on `estimate`, and is at least that of a
    /// plain payment. Balances are checked first, because a node reports an unaffordable payment
    /// only as a generic failure.
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        estimate: &Estimate,
        tx_params: &crate::TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let plain_gas = tx_params.read().map_or(MIN_GAS, |it: EthereumTxParams| it.gas);
        let max = max_gas(request, plain_gas);
        if let Estimate::Succeeds { gas: needed } = *estimate
            && needed > max
        {
            return Err(PlanError::WouldFail(reasons::plan_too_much_gas(needed, max)));
        }
        if payer.key.is_safe() {
            return super::safe::plan(payer, request, estimate);
        }
        let tx_params: EthereumTxParams = tx_params.read()?;
        let chain = Chain::for_network(request.intent.network())?;
        payer.check_balances(request)?;
        let nonce = payer.funds.balance()?.at(request.sender()).lowest_nonce();
        let limit = gas_limit(estimate.gas()?.max(tx_params.gas));
        let limit = match payer.tier {
            Tier::Hot | Tier::Warm => limit,
            Tier::Cold => cold_gas_limit(limit, &request.intent, tx_params),
        };
        let limit = limit.min(max);
        let max_fee_per_gas = match payer.tier {
            Tier::Hot | Tier::Warm => tx_params.max_fee_per_gas(),
            // Signing can take weeks, so offer everything that the max fee allows. The chain
            // charges only the price at the time of inclusion.
            Tier::Cold => None,
        };
        let max_fee_per_gas = max_fee_per_gas.unwrap_or(u128::MAX);
        let wanted = Gas { limit, max_fee_per_gas, max_priority_fee: tx_params.priority_fee };
        let cost = |per_gas: u128| Amount::new(u128::from(limit).saturating_mul(per_gas));
        let other_costs = Amount::new(tx_params.other_costs_reserve());
        let other_costs = other_costs.saturating_add(cost(tx_params.priority_fee));
        check_nonce_headroom(request, cost(tx_params.next_base_fee), other_costs)?;
        let gas = gas_within_max_fee(chain, request.intent.max_fee, tx_params, wanted)?;
        let sender = Sender { network: chain.network, key: &payer.key, from: request.sender() };
        let payment = UnpricedPayment { chain, sender, request, tokens: &payer.tokens, nonce };
        Ok((planned(&payment.build(gas, tx_params)?, tx_params)?, Spends::AccountNonce(nonce)))
    }

    /// Plans an attempt with the same nonce as the earlier ones.
    fn replace(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        if context.key.is_safe() {
            return super::safe::cancel(context, stuck);
        }
        let escalation = tx_params.escalation();
        let tx_params: EthereumTxParams = tx_params.read()?;
        let chain = Chain::for_network(context.active_wallet.network)
            .map_err(PlanError::replacement_failed)?;
        // Nodes accept a replacement only if it pays more than every earlier attempt.
        let mut highest = Gas { limit: MIN_GAS, max_fee_per_gas: 0, max_priority_fee: 0 };
        for earlier in stuck.earlier(|bytes| UnsignedTx::parse(chain, bytes))? {
            highest.max_fee_per_gas = highest.max_fee_per_gas.max(earlier.gas().max_fee_per_gas);
            highest.max_priority_fee = highest.max_priority_fee.max(earlier.gas().max_priority_fee);
        }
        let (network, max_fee) = (chain.network, stuck.max_fee);
        let prices = GasBump { network, market: tx_params, escalation, highest, max_fee };
        let bump = |limit| prices.gas(limit);
        let plain_gas_limit = gas_limit(tx_params.gas);
        if stuck.cancels()? {
            let nonce = stuck.nonce(context)?;
            let own = key_address(context.key, chain.network, context.from)
                .map_err(PlanError::replacement_failed)?;
            let cancellation = cancel(chain, &own, nonce, bump(plain_gas_limit)?);
            return planned(&cancellation.map_err(PlanError::replacement_failed)?, tx_params);
        }
        let earlier = parse(chain, stuck.payment()?)?;
        // L1 data costs may have risen. The allowance for them is added to the first signed
        // attempt's limit, because later limits already include it.
        let first = stuck.attempts.complete.values().find(|signed| signed.returns.is_none());
        let first_limit = match first {
            Some(first) => parse(chain, &first.authorized)?.gas().limit,
            None => MIN_GAS,
        };
        let limit = first_limit.saturating_add(plain_gas_limit.saturating_sub(MIN_GAS));
        // A compromised server may have had any limit signed.
        let max = max_gas(&stuck.attempts.request, tx_params.gas);
        let gas = bump(limit.max(earlier.gas().limit).min(max))?;
        let payment = UnpricedPayment {
            chain,
            sender: context.sender(),
            request: &stuck.attempts.request,
            tokens: context.tokens,
            nonce: earlier.account_nonce(),
        };
        planned(&payment.build(gas, tx_params)?, tx_params)
    }

    /// Keeps the old limit unless the approved max fee covers the new one. A recipient can make the
    /// simulation fail or use any amount of gas, which must neither block the wallet's later nonces
    /// nor draw on a subsidy.
    fn raise_limit(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        replacement: PlannedTx,
        estimate: &Estimate,
        tx_params: &crate::TxParams,
    ) -> Result<PlannedTx, PlanError> {
        let Ok(needed) = estimate.gas() else { return Ok(replacement) };
        let tx_params: EthereumTxParams = tx_params.read()?;
        let intent = &stuck.attempts.request.intent;
        let chain = Chain::for_network(intent.network())?;
        let unsigned = UnsignedTx::parse(chain, replacement.unsigned.as_slice())
            .map_err(PlanError::replacement_failed)?;
        let gas = unsigned.gas();
        let limit = gas_limit(needed).min(affordable_gas(intent, gas.max_fee_per_gas, tx_params));
        let limit = limit.min(max_gas(&stuck.attempts.request, tx_params.gas));
        if limit <= gas.limit || limit < needed {
            return Ok(replacement);
        }
        let nonce = unsigned.account_nonce();
        let sender = context.sender();
        let request = &stuck.attempts.request;
        let payment = UnpricedPayment { chain, sender, request, tokens: context.tokens, nonce };
        planned(&payment.build(Gas { limit, ..gas }, tx_params)?, tx_params)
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

    fn uncapped_costs(&self, tx_params: &crate::TxParams) -> Option<Amount> {
        let tx_params: EthereumTxParams = tx_params.read().ok()?;
        Some(Amount::new(tx_params.other_costs))
    }

    fn has_fee_market(&self) -> bool {
        true
    }

    fn can_speed_up(&self, _: Network) -> bool {
        true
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
        let price = tx_params.next_base_fee.checked_add(tx_params.priority_fee)?;
        // Tips vary from block to block, so only one far below the market is worth a replacement.
        let has_low_tip = offered.max_priority_fee.saturating_mul(2) < tx_params.priority_fee;
        Some(offered.max_fee_per_gas < price || has_low_tip)
    }

    fn sweep_fee(&self, _: &ActiveKey, _: usize, tx_params: &crate::TxParams) -> Option<Amount> {
        self.simulated_fee(0, tx_params)
    }

    fn simulated_fee(&self, gas: u64, tx_params: &crate::TxParams) -> Option<Amount> {
        let tx_params: EthereumTxParams = tx_params.read().ok()?;
        let limit = gas_limit(gas.max(tx_params.gas));
        let fee = u128::from(limit).checked_mul(tx_params.max_fee_per_gas()?)?;
        fee.checked_add(tx_params.other_costs_reserve()).map(Amount::new)
    }
}

/// Caps the `wanted` prices at what `max_fee` allows after the reserve for non-gas costs. Fails if
/// the result is below the next block's base fee.
fn gas_within_max_fee(
    chain: Chain,
    max_fee: Amount,
    tx_params: EthereumTxParams,
    wanted: Gas,
) -> Result<Gas, PlanError> {
    let reserve = Amount::new(tx_params.other_costs_reserve());
    let budget = max_fee.checked_sub(reserve);
    let gas = budget.and_then(|budget| Gas::within_max_fee(wanted, None, budget).ok());
    gas.filter(|gas| gas.max_fee_per_gas >= tx_params.next_base_fee).ok_or_else(|| {
        let price = tx_params.next_base_fee.saturating_add(tx_params.priority_fee);
        let needed = Amount::new(price.saturating_mul(wanted.limit.into())).saturating_add(reserve);
        PlanError::above_max_fee(chain.network, needed, max_fee)
    })
}

/// Adds a 25% margin to a gas estimate above [`MIN_GAS`], because contract state or L1 data costs
/// may change before inclusion. Unused gas is not charged.
fn gas_limit(used: u64) -> u64 {
    if used <= MIN_GAS { MIN_GAS } else { used.saturating_add(used.div_ceil(4)) }
}

/// Returns the highest gas limit for a transfer. No block takes a transaction above EIP-7825's cap, so
/// it would block the wallet's later nonces. A payment gets far less, because its recipient can choose
/// how much it uses, and the institution may pay for that. A token's own code needs room too.
///
/// The limit scales with `plain_gas`, that of a plain payment, which on rollups includes L1 data costs.
fn max_gas(request: &TransferRequest, plain_gas: u64) -> u64 {
    let max: u64 = if request.is_call() || request.is_internal() {
        1 << 24
    } else if request.intent.asset.is_native() {
        500_000
    } else {
        2_000_000
    };
    max.saturating_mul(plain_gas.max(MIN_GAS)) / MIN_GAS
}

/// Raises a cold wallet's gas limit, because in the weeks that signing can take, a token can be
/// upgraded or the recipient can gain code (EIP-7702). A fee spike is more likely, so it uses only
/// the part of the max fee that a spike would leave.
fn cold_gas_limit(limit: u64, intent: &Intent, tx_params: EthereumTxParams) -> u64 {
    const SPIKE_FACTOR: u128 = 10;
    const MAX_LIMIT_FACTOR: u64 = 3;
    let price = tx_params.next_base_fee.saturating_add(tx_params.priority_fee);
    affordable_gas(intent, price.saturating_mul(SPIKE_FACTOR), tx_params)
        .clamp(limit, limit.saturating_mul(MAX_LIMIT_FACTOR))
}

/// Returns how much gas the approved max fee buys at `price`.
fn affordable_gas(intent: &Intent, price: u128, tx_params: EthereumTxParams) -> u64 {
    let budget = intent.max_fee.units().saturating_sub(tx_params.other_costs_reserve());
    budget.checked_div(price).and_then(|gas| u64::try_from(gas).ok()).unwrap_or(u64::MAX)
}

/// Converts a build failure. Those that indicate a bug share one code.
fn build_reason(chain: Chain, error: BuildError) -> Reason {
    let native = |wei| chain.network.native_asset().amount(wei);
    match error {
        BuildError::AboveMaxFee { fee, max_fee } => {
            reasons::plan_above_max_fee(native(fee), native(max_fee))
        }
        BuildError::Refused(refusal) => refusal.reason,
        BuildError::Destination(error) => {
            reasons::plan_destination_invalid().with_diagnostic(error)
        }
        BuildError::Network { .. } | BuildError::Malformed(_) => {
            reasons::plan_build_failed().with_diagnostic(error)
        }
    }
}

/// An approved payment or call whose gas has not been chosen yet.
struct UnpricedPayment<'a> {
    chain: Chain,
    sender: Sender<'a>,
    request: &'a TransferRequest,
    tokens: &'a Tokens,
    nonce: u64,
}

impl UnpricedPayment<'_> {
    /// Builds the transaction. If the fee is subtracted from the amount, so is the reserve for
    /// non-gas costs.
    fn build(&self, gas: Gas, tx_params: EthereumTxParams) -> Result<UnsignedTx, PlanError> {
        let Self { chain, sender, request, tokens, nonce } = *self;
        let intent = &request.intent;
        let from =
            || key_address(sender.key, chain.network, sender.from).map_err(PlanError::build_failed);
        if intent.call.is_some() || request.submits().is_some() {
            let WrittenCall { contract, wei, data } =
                call::approved_call(intent, request.submits(), &from()?, tokens)?;
            let empty = Eip1559Fields::empty(chain, contract, nonce, gas);
            let fields = Eip1559Fields { value: wei, input: data, ..empty };
            return UnsignedTx::validated(chain, fields).map_err(PlanError::build_failed);
        }
        let impossible = |error| PlanError::Impossible(build_reason(chain, error));
        // The caller has capped `gas` at the fee limit, which a subsidy can put above the max fee.
        let reserve = Amount::new(tx_params.other_costs_reserve());
        let fee = gas.fee().map_err(PlanError::build_failed)?.saturating_add(reserve);
        let amount = intent.amount_after_fee(fee)?;
        let intent = &Intent { amount, subtract_fee: false, max_fee: fee, ..intent.clone() };
        if let Some(token) = tokens.get(intent.asset) {
            let payment = TokenPayment { from: &from()?, intent, token };
            return build_transfer(chain, &payment, nonce, gas).map_err(impossible);
        }
        if !intent.asset.is_native() {
            return Err(PlanError::Impossible(reasons::token_not_in_policy(intent.asset)));
        }
        build(chain, intent, nonce, gas).map_err(impossible)
    }
}

/// Serializes the transaction, with a fee that includes the reserve for non-gas costs.
fn planned(unsigned: &UnsignedTx, tx_params: EthereumTxParams) -> Result<PlannedTx, PlanError> {
    let fee = unsigned.fee().map_err(PlanError::build_failed)?;
    let fee = fee.checked_add(Amount::new(tx_params.other_costs_reserve()));
    let fee = fee.ok_or_else(PlanError::out_of_range)?;
    Ok(PlannedTx { unsigned: unsigned.to_bytes(), fee })
}

fn parse(chain: Chain, attempt: &AttemptAuthorized) -> Result<UnsignedTx, PlanError> {
    UnsignedTx::parse(chain, attempt.unsigned.as_slice()).map_err(PlanError::replacement_failed)
}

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
