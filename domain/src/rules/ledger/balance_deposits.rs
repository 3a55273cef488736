//! Rules for balance deposits, which credit funds that reached an address of an account-based
//! network without a payment that the scanner could identify.
//!
//! The server reports the address's balance at a block. Observers (independent services with their
//! own nodes) attest only that figure, and the *surplus* over the log's balance is credited. Two
//! rules ensure that nothing is credited twice; decision 0071 has the full argument.
//!
//! 1. The amount excludes everything up to that block that the log counts or could count later
//!    ([`creditable_surplus`]).
//! 2. While the balance deposit stands, no other deposit up to that block can be recorded for the
//!    same address and asset ([`supersede`]). Lightning needs no such rule, because the log has all
//!    of the gate's payments up to that event, and the first rule excludes them.

use crate::{
    aggregates::{
        ledger::{
            deposit::{self, BalanceKey, Deposit, DepositOrigin, DepositSeen},
            wallet::{ActiveWallet, SpentFunds},
        },
        transfers::transfer::Transfer,
    },
    rules::{DecisionResult, Events},
    state::State,
};
use std::ops::RangeInclusive;
use strongroom_primitives::{
    AddressPath, Amount, DepositId, ErrorCode, Refusal, TransferId, reasons,
};

/// Returns the most that a balance deposit may credit, given that `key` held `balance` after one
/// of the blocks in `heights`. That is a single block unless the node lacks historical state.
///
/// # Errors
///
/// Refuses if the log can't bound what it already counts of that balance, or if the wallet has an
/// open shortfall of the asset.
pub fn creditable_surplus(
    state: &State,
    key: BalanceKey,
    balance: Amount,
    heights: RangeInclusive<u64>,
) -> Result<Amount, Refusal> {
    let (first, last) = heights.into_inner();
    // The surplus may be the very funds that are missing at another address.
    if state.reconciliation.has_shortfall(key.wallet, key.asset) {
        return ErrorCode::DiscrepancyState
            .refuse(reasons::deposit_blocked_by_shortfall(key.wallet, key.asset));
    }
    let outflow = state.balance_index.last_outflow(key);
    if outflow > first {
        return ErrorCode::DepositState.refuse(reasons::balance_predates_outflow(outflow));
    }
    if has_allowance(state, key, first) {
        return ErrorCode::DepositState.refuse(reasons::balance_has_allowance());
    }
    let mut counted = state.recorded_balance(key, last);
    for (_, waiting, _) in state.gate_deposits(state.active_wallet(key.wallet)?.network) {
        counted = counted.saturating_add(waiting.amount);
    }
    for id in &state.open_transfers {
        let outflow = doubtful_outflow(state, *id, key, first)?;
        let inflow = doubtful_inflow(state, *id, key).unwrap_or_default();
        counted = counted.saturating_add(outflow).saturating_add(inflow);
    }
    Ok(balance.saturating_sub(counted))
}

/// Whether the open transfer was paid in a block up to `height`. Observers have attested its block.
fn is_paid_by(state: &State, id: TransferId, height: u64) -> bool {
    matches!(state.transfer(id), Transfer::Confirmed(paid) if paid.confirmed.block.height <= height)
}

/// Returns what the ledger has deducted from `key` for a transfer that hadn't left by `height`.
fn doubtful_outflow(
    state: &State,
    id: TransferId,
    key: BalanceKey,
    height: u64,
) -> Result<Amount, Refusal> {
    if let Transfer::Confirmed(payment) = state.transfer(id)
        && let Some(SpentFunds::Nonce(reservation)) = &payment.spent
        && payment.attempts.request.intent.wallet == key.wallet
        && reservation.payer(key.asset) == key.path
        && !is_paid_by(state, id, height)
    {
        let intent = &payment.attempts.request.intent;
        let spent = intent.outflows(payment.confirmed.paid, payment.confirmed.fee)?;
        return Ok(spent.get(&key.asset).copied().unwrap_or_default());
    }
    Ok(Amount::ZERO)
}

/// Returns how much an unconfirmed internal transfer may have brought to `key`. Any authorized
/// attempt counts, because the server can conceal its signature.
fn doubtful_inflow(state: &State, id: TransferId, key: BalanceKey) -> Option<Amount> {
    let request = &state.transfer(id).attempts()?.request;
    let intent = &request.intent;
    let receiver = request.kind.receiver()?;
    (state.balance_key(receiver, &intent.destination, intent.asset) == Some(key))
        .then_some(intent.amount)
}

/// Whether a contract could still take the token after `height`. The ledger deducts a call's whole
/// amount, so what the contract hasn't taken yet looks like a surplus.
fn has_allowance(state: &State, key: BalanceKey, height: u64) -> bool {
    let token = state.policy().ok().and_then(|policy| policy.tokens.get(key.asset));
    let Some(token) = token.filter(|_| key.path == AddressPath::OMNIBUS) else { return false };
    let is_doubtful = |id| state.transfer(id).is_open() && !is_paid_by(state, id, height);
    state.allowances.values().any(|allowance| {
        allowance.wallet == key.wallet
            && allowance.token == *token.id.contract()
            && (!allowance.has_ended() || allowance.revocation().is_some_and(is_doubtful))
    })
}

/// Checks the form and the amount of a new balance deposit. Other deposits pass.
pub(in crate::rules) fn check(
    state: &State,
    id: DepositId,
    seen: &DepositSeen,
) -> Result<(), Refusal> {
    let DepositOrigin::Balance(balance) = seen.origin else { return Ok(()) };
    // A reverted deposit must return unchanged, because compliance decisions about its ID were made
    // for the original amount.
    if matches!(state.deposits.get(&id), Some(Deposit::Reverted(before)) if **before != *seen) {
        return ErrorCode::DepositState.refuse(reasons::balance_deposit_changed());
    }
    let ActiveWallet { addresses, network, .. } = state.active_wallet(seen.wallet)?;
    // Two keys with the same key material would let two wallets count the same funds.
    let is_shared = state.active_wallets().any(|(id, other)| {
        id != seen.wallet
            && other.network == *network
            && other.addresses.contains_key(&seen.address)
    });
    // Without a gate's event in the log, a payment that it reports later would be credited again.
    let last_event = state.last_gate_event(*network);
    let has_events = !network.has_own_node() || (last_event > 0 && seen.block.height <= last_event);
    let key = state.balance_key(seen.wallet, &seen.address, seen.asset).filter(|key| {
        addresses.at(key.path) == Some(&seen.address)
            && !is_shared
            && has_events
            && seen.source_addresses.is_none()
            && seen.locator == DepositSeen::balance_locator(&seen.block, &seen.address, seen.asset)
    });
    let Some(key) = key else {
        return ErrorCode::DepositState.refuse(reasons::balance_deposit_malformed());
    };
    let height = seen.block.height;
    let surplus = creditable_surplus(state, key, balance, height..=height)?;
    if seen.amount > surplus {
        return ErrorCode::DepositState
            .refuse(reasons::balance_deposit_exceeds_surplus(seen.asset.amount(surplus)));
    }
    Ok(())
}

/// Makes way for a new deposit in a block that balance deposits already cover.
///
/// If those balance deposits are all still uncredited, an identified payment takes precedence,
/// because it has source addresses to screen. They are reverted, and reconciliation finds any
/// remainder. In every other case the new deposit is refused.
pub(in crate::rules) fn supersede(state: &State, seen: &DepositSeen) -> DecisionResult {
    let Some(key) = state.balance_key(seen.wallet, &seen.address, seen.asset) else {
        return Ok(Events::default());
    };
    let height = seen.block.height;
    let mut pending = state
        .uncredited_at(key)
        .filter(|(_, other)| other.origin.is_balance() && other.block.height >= height)
        .peekable();
    let network = state.active_wallet(seen.wallet)?.network;
    let is_gates = !seen.origin.is_balance() && network.has_own_node();
    if (!is_gates && state.balance_index.watermark(key) >= Some(height))
        || (seen.origin.is_balance() && pending.peek().is_some())
    {
        return ErrorCode::DepositState.refuse(reasons::deposit_covered_by_balance(height));
    }
    pending.map(|(id, _)| state.decide_deposit(id, deposit::Command::Revert)).collect()
}
