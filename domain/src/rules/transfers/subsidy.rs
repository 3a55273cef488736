//! Fee subsidies: the *gas station*, the institution's own account for network fees, pays what
//! exceeds a transfer's max fee (decision 0075).
//!
//! An underpriced transaction blocks every later nonce of its address, and canceling it costs more
//! than its max fee too. The server grants a subsidy without an approval, and signers can't tell
//! whether fees have really risen. So the policy bounds what a compromised server can waste: each
//! transfer gets at most the gas station's max fee, and each subsidy counts in full toward the
//! daily fee budget, whatever fee the server reports later.

use super::internal_transfers::gas_station;
use crate::{
    aggregates::{
        ledger::{
            account,
            wallet::{self, ReservationRaised},
        },
        transfers::transfer::{self, Attempts, FeeSubsidized, TransferRequest},
    },
    rules::{DecisionResult, Events, ledger::pools::gas_station_account},
    state::State,
};
use strongroom_primitives::{
    AccountId, Amount, ErrorCode, FundsModel, Refusal, Timestamp, TransferId, reasons,
};

/// How much more the gas station can contribute to one transfer's fee.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SubsidyHeadroom {
    /// The gas station account.
    pub account: AccountId,
    /// The largest additional subsidy, in base units of the native asset. Can be zero.
    pub amount: Amount,
    /// Why a larger one is refused: the per-transfer cap, the fee budget or the account's balance.
    pub limit: Refusal,
}

impl SubsidyHeadroom {
    /// Returns the headroom at `now`, whether or not the transfer [qualifies](can_subsidize).
    ///
    /// # Errors
    ///
    /// Refuses if the network has no gas station, or if its account can't pay fees.
    pub fn for_transfer(
        state: &State,
        request: &TransferRequest,
        now: Timestamp,
    ) -> Result<Self, Refusal> {
        let network = request.intent.network();
        let native = network.native_asset();
        let station = gas_station(state, network)?;
        let id = gas_station_account(state, request.intent.wallet)?;
        let account = state.active_account(id)?;
        if account.asset != native {
            return ErrorCode::FeeAccount
                .refuse(reasons::fee_account_wrong_asset(network, account.asset));
        }
        if let Some(only_to) = &account.only_to {
            return ErrorCode::AccountRestricted
                .refuse(reasons::account_destination_restricted(only_to));
        }
        state.freezes.check_payer(request.intent.wallet, account.client)?;
        let below_cap = station.max_fee.saturating_sub(request.subsidy());
        let budget = state.fee_budgets.get(&network).cloned().unwrap_or_default();
        let in_budget = budget.on(now).left(station.per_day);
        let amount = below_cap.min(in_budget).min(account.available());
        let (code, reason) = if amount == below_cap {
            (ErrorCode::MaxFee, reasons::subsidy_above_cap(native.amount(station.max_fee)))
        } else if amount == in_budget {
            (ErrorCode::Budget, reasons::subsidy_above_budget(native.amount(amount)))
        } else {
            (ErrorCode::AccountOverdraw, reasons::subsidy_above_balance(native.amount(amount)))
        };
        Ok(Self { account: id, amount, limit: Refusal::new(code, reason) })
    }
}

/// Returns whether a transfer qualifies for a subsidy: later nonces wait for it, or it needs a
/// cancellation that takes a transaction. A Safe's never does, because it has no fee.
pub fn can_subsidize(state: &State, attempts: &Attempts) -> bool {
    let intent = &attempts.request.intent;
    if state.is_safe(intent.wallet) {
        return false;
    }
    let wallet = state.active_wallet(intent.wallet);
    wallet.is_ok_and(|wallet| wallet.funds.leaves_gap(intent.transfer))
        || (needs_cancellation(state, attempts) && has_cancellations(intent.network().funds()))
}

/// Returns whether a transfer must be canceled: a quorum has approved that, it is unfunded, or it
/// is a sweep whose deposit a reorg has removed.
///
/// On networks with nonces, that excludes an address that has none of the asset left. There, a token
/// sweep reverts, which uses its nonce too, and a native sweep first needs a gas top-up.
pub fn needs_cancellation(state: &State, attempts: &Attempts) -> bool {
    let request = &attempts.request;
    let is_short = || {
        let funds =
            state.active_wallet(request.intent.wallet).and_then(|wallet| wallet.funds.balance());
        let balance =
            funds.map(|funds| funds.at(request.sender()).balance_in(request.intent.asset));
        let has_nonces = request.intent.network().funds().has_nonces();
        balance.is_ok_and(|balance| balance.is_short() && !(has_nonces && balance.amount.is_zero()))
    };
    attempts.is_cancellation_decided() || (request.is_sweep() && is_short())
}

/// Returns whether a transaction can cancel a payment. Elsewhere, payments just expire.
pub(in crate::rules) const fn has_cancellations(funds: FundsModel) -> bool {
    !matches!(funds, FundsModel::AccountWithExpiry | FundsModel::NodeBalance)
}

/// Returns the most that an approved cancellation can cost under the current policy.
pub(crate) fn max_cancellation_cost(state: &State, request: &TransferRequest) -> Amount {
    let network = request.intent.network();
    let station = gas_station(state, network).ok().filter(|_| has_cancellations(network.funds()));
    let cap = station.map_or(Amount::ZERO, |station| station.max_fee);
    request.intent.max_fee.saturating_add(cap).max(request.fee_limit())
}

/// Raises a transfer's subsidy to `total`. Holds the increase in the gas station account, and
/// reserves it in the wallet.
pub(in crate::rules) fn subsidize(
    state: &State,
    id: TransferId,
    total: Amount,
    now: Timestamp,
) -> DecisionResult {
    let transfer = state.transfer(id);
    let Some(attempts) = transfer.attempts() else { return transfer.wrong_state() };
    let request = &attempts.request;
    let amount = total.saturating_sub(request.subsidy());
    // Idempotent, because the worker may repeat this step, for example after a crash.
    if amount.is_zero() {
        return Ok(Events::default());
    }
    if !can_subsidize(state, attempts) {
        return ErrorCode::TransferState.refuse(reasons::subsidy_not_needed());
    }
    let headroom = SubsidyHeadroom::for_transfer(state, request, now)?;
    if amount > headroom.amount {
        return Err(headroom.limit);
    }
    let account = headroom.account;
    let asset = request.intent.network().native_asset();
    let hold = match state.active_account(account)?.holds.get(&id) {
        Some(held) => {
            account::Command::RaiseHold { transfer: id, amount: held.saturating_add(amount) }
        }
        None => account::Command::PlaceHold { transfer: id, asset, amount },
    };
    let subsidized = FeeSubsidized { account, amount, total };
    Ok(state
        .decide_transfer(id, transfer::Command::SubsidizeFee(subsidized))?
        .and(state.decide_account(account, hold)?)
        .and(reserve(state, attempts, amount)?))
}

/// Extends the wallet's reservation for an additional subsidy. On UTXO networks, the reserved UTXOs
/// already fund it.
fn reserve(state: &State, attempts: &Attempts, subsidy: Amount) -> DecisionResult {
    let request = &attempts.request;
    let transfer = request.intent.transfer;
    let balance = state.active_wallet(request.intent.wallet)?.funds.balance().ok();
    let Some(reservation) = balance.and_then(|balance| balance.reserved.get(&transfer)) else {
        return Ok(Events::default());
    };
    let missing = if needs_cancellation(state, attempts) {
        // A cancellation sends nothing, so the reserved amount can fund it. That matters for a
        // sweep, which has reserved everything at its address.
        let reserved = reservation.amounts.get(&request.intent.network().native_asset());
        let limit = request.fee_limit().saturating_add(subsidy);
        limit.saturating_sub(reserved.copied().unwrap_or_default())
    } else {
        subsidy
    };
    if missing.is_zero() {
        return Ok(Events::default());
    }
    let amounts = request.plus_fee(reservation.amounts.clone(), missing);
    let raise = wallet::Command::RaiseReservation(ReservationRaised { transfer, amounts });
    state.decide_wallet(request.intent.wallet, raise)
}
