//! Raises the max fee of an automatic internal transfer, such as a sweep, without an approval.
//!
//! Its fees are limited by a cap per transfer and by a budget. Both come from the *gas station*
//! (the policy's account for such fees) or from the wallet's approved key rotation.
//!
//! A transfer is requested with the max fee that those limits and its address's balance allow at
//! that moment. Either can grow later, through a new policy, a new day or a gas top-up. An increase
//! is subject to the same cap and the same budget as a request, so it adds nothing to what a
//! compromised server can burn.

use crate::{
    aggregates::{
        approvals::proposal::RaiseMaxFee,
        ledger::wallet::ActiveWallet,
        transfers::{
            budget::max_internal_transfer_cost,
            transfer::{self, MaxFeeRaised, TransferRequest},
        },
    },
    rules::{DecisionResult, Events, InternalTransferLimits},
    state::State,
};
use strongroom_primitives::{
    AddressPath, Amount, ErrorCode, Refusal, Timestamp, TransferId, reasons,
};

/// What bounds an increase of an automatic transfer's max fee. Amounts are in base units of the
/// native asset.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MaxFeeHeadroom {
    /// The current limits of the gas station or rotation that authorized the transfer.
    pub limits: InternalTransferLimits,
    /// What already counts toward `limits.max_fee`: the transfer's max fee or, for a gas top-up, the
    /// cost of all top-ups for its deposit.
    pub committed: Amount,
    /// The largest increase that the transfer's amount justifies.
    pub in_amount: Amount,
    /// What the fee account has available.
    pub in_account: Amount,
    /// The largest increase that the address which pays the fee can fund.
    pub at_address: Amount,
}

impl MaxFeeHeadroom {
    /// Returns the headroom at `now`.
    ///
    /// # Errors
    ///
    /// Refuses if the transfer isn't automatic, its fee account has been replaced, or its state
    /// allows no higher max fee.
    pub fn for_transfer(state: &State, id: TransferId, now: Timestamp) -> Result<Self, Refusal> {
        let request = state.request(id)?;
        let intent = &request.intent;
        if !request.is_automatic() || intent.network().has_own_node() {
            return ErrorCode::InternalTransfer.refuse(reasons::max_fee_requires_quorum());
        }
        let max_fee = intent.max_fee.saturating_add(Amount::new(1));
        let smallest = MaxFeeRaised { proposal: None, max_fee };
        state.decide_transfer(id, transfer::Command::RaiseMaxFee(smallest))?;
        let is_rotation = request.has_rotation_budget();
        let mut limits = if is_rotation {
            InternalTransferLimits::for_wallet(state, intent.wallet, now)?
        } else {
            InternalTransferLimits::from_gas_station(state, intent.wallet, now)?
        };
        // Otherwise a reverted transfer could get a max fee for which the budget allows no attempt.
        limits.budget.count_reopened(id);
        if intent.fee_account != Some(limits.account) {
            return ErrorCode::InternalTransfer
                .refuse(reasons::internal_transfer_wrong_fee_account(limits.account));
        }
        let justified = match (intent.subtract_fee, is_rotation) {
            (false, _) => Amount::MAX,
            // The rotation's approvers were promised this ratio of fee to amount.
            (true, true) => max_internal_transfer_cost(intent.amount),
            // A stuck transfer blocks its address or UTXOs, so it is worth completing even if fees
            // have risen tenfold since it was barely worth requesting.
            (true, false) => Amount::new(intent.amount.units() / 2),
        };
        let wallet = state.active_wallet(intent.wallet)?;
        Ok(Self {
            committed: committed(wallet, request)?,
            in_amount: justified.saturating_sub(intent.max_fee),
            in_account: state.active_account(limits.account)?.available(),
            at_address: spare_gas(wallet, request)?,
            limits,
        })
    }

    /// Returns the largest increase that the approved max fee and budget allow.
    pub fn in_limits(&self) -> Amount {
        let InternalTransferLimits { max_fee, total, budget, .. } = &self.limits;
        max_fee.saturating_sub(self.committed).min(budget.left(*total))
    }

    /// Returns the largest possible increase, which can be zero.
    pub fn amount(&self) -> Amount {
        self.in_limits().min(self.in_amount).min(self.in_account).min(self.at_address)
    }
}

/// Computes [`MaxFeeHeadroom::committed`].
fn committed(wallet: &ActiveWallet, request: &TransferRequest) -> Result<Amount, Refusal> {
    let intent = &request.intent;
    if !request.is_gas_top_up() {
        return Ok(intent.max_fee);
    }
    let balance = wallet.funds.balance()?;
    let cost = wallet.addresses.get(&intent.destination).and_then(|derived| {
        let account = balance.at(derived.path);
        Some(account.balance_in(account.topped_up_asset(intent.transfer)?).top_up_cost)
    });
    match cost {
        Some(cost) => Ok(cost.max(intent.amount.saturating_add(intent.max_fee))),
        None => ErrorCode::InternalTransfer.refuse(reasons::gas_top_up_not_needed()),
    }
}

/// Computes [`MaxFeeHeadroom::at_address`].
fn spare_gas(wallet: &ActiveWallet, request: &TransferRequest) -> Result<Amount, Refusal> {
    if request.intent.subtract_fee {
        return Ok(Amount::MAX);
    }
    let native = wallet.network.native_asset();
    let balance = wallet.funds.balance()?;
    let payer = if request.omnibus_pays_fee() { AddressPath::OMNIBUS } else { request.sender() };
    // Nothing is reserved before the first attempt.
    let reservation = balance.reserved.get(&request.intent.transfer);
    let reserved = reservation.and_then(|reservation| reservation.amounts.get(&native).copied());
    let needed = request.to_reserve()?.get(&native).copied().unwrap_or_default();
    let free = balance.at(payer).balance_in(native).free();
    Ok(free.saturating_add(reserved.unwrap_or_default()).saturating_sub(needed))
}

/// Raises the max fee within the transfer's [`MaxFeeHeadroom`].
pub(in crate::rules) fn raise(
    state: &State,
    id: TransferId,
    max_fee: Amount,
    now: Timestamp,
) -> DecisionResult {
    let intent = &state.request(id)?.intent;
    // Idempotent, because the worker may repeat this step, for example after a crash.
    if max_fee == intent.max_fee {
        return Ok(Events::default());
    }
    let headroom = MaxFeeHeadroom::for_transfer(state, id, now)?;
    let limit = intent.max_fee.saturating_add(headroom.amount());
    if max_fee > limit {
        let native = intent.network().native_asset();
        return ErrorCode::MaxFee.refuse(reasons::internal_transfer_max_fee_out_of_range(
            native.amount(max_fee),
            native.amount(limit),
        ));
    }
    RaiseMaxFee { transfer: id, max_fee }.apply(state, None)
}
