//! Sizes gas top-ups, and requests them for sweeps that already have a transaction. A *gas top-up*
//! sends some of the native asset to a deposit address, so that it can pay the fee for sweeping its
//! tokens.
//!
//! An address is topped up as often as its sweep needs it, until the top-ups for its latest deposit
//! have cost the approved max fee.

use super::{
    InternalTransferScratch, InternalTransfers, Step, StepInput,
    choice::{Choice, GasReceiver, PlannedTransfer},
    key_of, needs_native_asset, request_internal_transfer, starves_subsidies, too_expensive, wait,
};
use crate::{
    reasons,
    worker::{Next, StateReason, StepError},
};
use strongroom_domain::{
    AddressPath, Amount, Asset, InternalTransferLimits, Refusal, transfer::TransferRequest,
    wallet::Balance,
};

/// A sweep whose address can't pay for its next transaction.
#[derive(Clone, Copy)]
pub(super) struct UnfundedSweep {
    pub(super) address: AddressPath,
    pub(super) asset: Asset,
    /// What the address must be able to pay.
    pub(super) fee: Amount,
}

impl UnfundedSweep {
    /// Chooses a top-up to twice the fee, as far as the limits and the omnibus address allow.
    /// `top_up_fee` is the top-up's own fee, or `None` on overflow.
    pub(super) fn top_up(
        self,
        funds: &Balance,
        limits: &InternalTransferLimits,
        top_up_fee: Option<Amount>,
    ) -> Choice {
        let Self { address, asset, fee } = self;
        let native = asset.network().native_asset();
        let swept = funds.at(address).balance_in(asset);
        let missing = fee.saturating_sub(funds.at(address).balance_in(native).amount);
        let Some(deposit) = swept.last.filter(|_| !missing.is_zero()) else {
            return Choice::TooLittle;
        };
        let top_up_fee = top_up_fee.unwrap_or(Amount::new(u128::MAX));
        let min_cost = missing.saturating_add(top_up_fee);
        let left = limits.max_fee.saturating_sub(swept.top_up_cost);
        let allowed = left.min(limits.budget.left(limits.total));
        if min_cost > allowed || fee > limits.max_fee {
            return Choice::TooExpensive(swept.top_up_cost.saturating_add(min_cost).max(fee));
        }
        let max_cost = allowed.min(funds.balance_in(native).free());
        if min_cost > max_cost {
            return Choice::Needs(allowed);
        }
        let amount = missing.saturating_add(fee).min(max_cost.saturating_sub(top_up_fee));
        Choice::Move(PlannedTransfer {
            from: AddressPath::OMNIBUS,
            asset: native,
            utxos: Vec::new(),
            amount,
            max_fee: max_cost.saturating_sub(amount),
            gas_for: Some(GasReceiver { address, deposit }),
        })
    }

    /// Decides the next step toward a top-up for a pending sweep.
    pub(super) fn step(self, input: &StepInput<'_>) -> Result<Step, Refusal> {
        let StepInput { state, wallet, active_wallet: from, now, .. } = *input;
        let receivers: Vec<AddressPath> = state
            .transfers_from(wallet)
            .filter(|(_, request)| request.is_gas_top_up())
            .filter_map(|(_, request)| Some(from.addresses.get(&request.intent.destination)?.path))
            .collect();
        let awaited = wait(reasons::awaiting_gas_top_up());
        if receivers.contains(&self.address) {
            return Ok(awaited);
        }
        let Some(fee) = input.fee else { return Ok(Step::AskPrice(from.network)) };
        let limits = InternalTransferLimits::for_wallet(state, wallet, now)?;
        let key = key_of(state, from)?;
        let top_up_fee = input.top_up_fee.or_else(|| fee(from.network.native_asset(), key, 1));
        // Other top-ups release most of their share of the budget when they confirm.
        let has_others = !receivers.is_empty();
        Ok(match self.top_up(from.funds.balance()?, &limits, top_up_fee) {
            Choice::Move(planned) if has_others && starves_subsidies(&limits, &planned) => awaited,
            Choice::Move(planned) => request_internal_transfer(input, &limits, planned)?,
            Choice::TooExpensive(cost) if has_others && cost <= limits.max_fee => awaited,
            Choice::TooExpensive(cost) => {
                Step::Wait(too_expensive(state, wallet, from.network, &limits, cost))
            }
            Choice::Needs(amount) => Step::Wait(needs_native_asset(wallet, from, amount)),
            // The gas has just arrived.
            Choice::TooLittle => awaited,
        })
    }
}

impl InternalTransfers {
    /// Requests a top-up with which a pending sweep's address can pay `fee`, or returns what the
    /// sweep must wait for.
    pub(crate) async fn top_up(
        &self,
        sweep: &TransferRequest,
        fee: Amount,
    ) -> Result<Next, StepError> {
        let unfunded = UnfundedSweep { address: sweep.sender(), asset: sweep.intent.asset, fee };
        let mut scratch = InternalTransferScratch::default();
        let next = self.advance(sweep.intent.wallet, Some(unfunded), &mut scratch).await?;
        Ok(scratch.rejected.reason().map_or(next, |reason| Next::Wait(StateReason::new(reason))))
    }
}
