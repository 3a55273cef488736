//! Rebalances funds between hot, warm and cold wallets.
//!
//! A wallet's `max_balance` rule has three amounts. Above `max`, the server sends everything over
//! `keep` to the colder wallet. Below `low`, it proposes a refill up to `keep` to the colder
//! wallet's quorum.

use super::{
    PlannedTransfer, RETRY_INTERVAL, Step, StepInput, active_wallet,
    choice::{MAX_CANDIDATES, max_utxos},
    key_of, needs_native_asset, request_internal_transfer, too_expensive,
};
use crate::{
    liquidity::{Refill, awaited_assets, is_allowed, is_making_room, receiving_address},
    reasons,
    worker::{StateReason, after},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use strongroom_domain::{
    AddressPath, Amount, Asset, InternalTransferLimits, Liquidity, Refusal, State, Timestamp,
    TransferId, UserId, WalletId, awaiting_liquidity, excess_balance,
    governance::Role,
    has_open_rebalance, is_being_refilled, max_balance_of, max_internal_transfer_cost,
    policy::{MaxBalance, RuleEffect},
    refill_amount,
    transfer::{ClosedTransfer, Transfer},
    unfrozen_balance,
    wallet::{ActiveWallet, Funds, OutPoint, Utxo},
};

/// How often the job checks whether the policy still denies a refill.
const DENIAL_RECHECK: Duration = Duration::from_secs(30);
/// How long an excess stays for a waiting withdrawal that has its funds, but no transaction yet.
const LEAVING_PATIENCE: Duration = Duration::from_mins(5);

/// Returns the oldest waiting withdrawal of each asset that has its funds, and since when it has been
/// that. `known` is the previous result.
pub(super) fn leaving(
    state: &State,
    wallet: WalletId,
    known: &BTreeMap<Asset, (TransferId, Timestamp)>,
    now: Timestamp,
) -> BTreeMap<Asset, (TransferId, Timestamp)> {
    let oldest = |asset| {
        let covered = Liquidity::new(state, wallet, asset).ok()?.covered;
        let mut waiting = state.awaiting_liquidity(wallet).map(|request| &request.intent);
        let id = waiting.find(|it| it.asset == asset && covered.contains(&it.transfer))?.transfer;
        let since = known.get(&asset).filter(|(known, _)| *known == id);
        Some((asset, since.copied().unwrap_or((id, now))))
    };
    awaited_assets(state, wallet).into_iter().filter_map(oldest).collect()
}

/// Returns whether any of a wallet's balances is outside its range.
pub(super) fn is_out_of_range(
    state: &State,
    wallet: WalletId,
    active_wallet: &ActiveWallet,
) -> bool {
    !assets_out_of_range(state, wallet, active_wallet).is_empty()
}

/// Returns the assets of which a wallet has too much or too little.
fn assets_out_of_range(
    state: &State,
    wallet: WalletId,
    active_wallet: &ActiveWallet,
) -> BTreeSet<Asset> {
    let Ok(governance) = state.governance.in_force() else { return BTreeSet::new() };
    // The max balance of a wallet on our own Lightning node only limits what the node may receive.
    if active_wallet.network.has_own_node() {
        return BTreeSet::new();
    }
    // The wallet may not yet hold an asset that has a max balance.
    let named = governance.policy.rules.iter().filter_map(|rule| {
        let RuleEffect::MaxBalance(max_balance) = &rule.effect else { return None };
        Some(max_balance.asset).filter(|asset| active_wallet.network.holds(*asset))
    });
    let mut assets = active_wallet.funds.assets(active_wallet.network.native_asset());
    assets.extend(named);
    assets.retain(|asset| {
        governance
            .policy
            .max_balance(wallet, (active_wallet.network, active_wallet.tier), *asset)
            .is_some_and(|max_balance| {
                let is_low = !refill_amount(state, wallet, max_balance).is_zero()
                    && !is_making_room(state, wallet, *asset);
                !excess_balance(state, wallet, max_balance).is_zero()
                    || (is_low && !is_being_refilled(state, wallet, *asset))
            })
    });
    assets
}

/// Decides the next step that a wallet's max balances require, if any.
pub(super) fn step(input: &StepInput<'_>) -> Result<Option<Step>, Refusal> {
    if input.active_wallet.rotation.is_some() {
        return Ok(None);
    }
    let mut first_wait = None;
    for asset in assets_out_of_range(input.state, input.wallet, input.active_wallet) {
        match step_for_asset(input, asset)? {
            Some(Step::Wait(wait)) => first_wait = first_wait.or(Some(Step::Wait(wait))),
            Some(step) => return Ok(Some(step)),
            None => {}
        }
    }
    Ok(first_wait)
}

fn step_for_asset(input: &StepInput<'_>, asset: Asset) -> Result<Option<Step>, Refusal> {
    let StepInput { state, wallet, now, scratch, .. } = *input;
    let max_balance = max_balance_of(state, wallet, asset);
    let limits = InternalTransferLimits::for_wallet(state, wallet, now);
    let (max_balance, limits) = match (max_balance, limits) {
        (Ok(Some(max_balance)), Ok(limits)) => (max_balance, limits),
        (Ok(None), _) => return Ok(None),
        (Err(refusal), _) | (_, Err(refusal)) => {
            let reason = reasons::max_balance_ineffective(refusal.reason);
            return Ok(Some(Step::Wait(StateReason::new(reason).alert(Role::Compliance))));
        }
    };
    if !excess_balance(state, wallet, &max_balance).is_zero() {
        if scratch.rejected.contains(asset, AddressPath::OMNIBUS) {
            return Ok(Some(Step::Wait(StateReason::new(reasons::awaiting_blocked_tokens()))));
        }
        // A queue that is longer than `max` would otherwise need a refill of what was just sent away.
        let until = scratch.leaving.get(&asset).map(|(_, since)| after(*since, LEAVING_PATIENCE));
        if let Some(until) = until.filter(|until| now < *until) {
            let wait = StateReason::new(reasons::awaiting_covered_withdrawals());
            return Ok(Some(Step::Wait(wait.until(until))));
        }
        let limits = InternalTransferLimits { to: max_balance.colder, ..limits };
        return move_excess(input, &max_balance, &limits).map(Some);
    }
    // Approvers aren't asked again at once after they rejected a refill, or let it expire.
    // Only the server can cancel its own.
    let needs_no_pause =
        |it: &Transfer| it.is_confirmed() || *it == Transfer::Closed(ClosedTransfer::Canceled);
    let latest = scratch.refills.get(&asset);
    let failed = latest.filter(|(id, _)| !state.transfers.get(id).is_some_and(needs_no_pause));
    let paused = failed.map(|(id, seen_open)| (id, after(*seen_open, RETRY_INTERVAL)));
    let Some((last, mut until)) = paused.filter(|(_, until)| now < *until) else {
        return request_refill(input, &max_balance).map(Some);
    };
    // No approver saw one that the policy denied, so the next needs no pause once it would pass.
    if state.transfers.get(last) == Some(&Transfer::Closed(ClosedTransfer::Refused)) {
        if let Step::Execute(request) = request_refill(input, &max_balance)?
            && is_allowed(state, (*request).clone(), now)
        {
            return Ok(Some(Step::Execute(request)));
        }
        until = until.min(after(now, DENIAL_RECHECK));
    }
    let wait = StateReason::new(reasons::wallet_still_low(wallet, asset)).until(until);
    Ok(Some(Step::Wait(wait.alert(Role::Initiator))))
}

fn move_excess(
    input: &StepInput<'_>,
    max_balance: &MaxBalance,
    limits: &InternalTransferLimits,
) -> Result<Step, Refusal> {
    let StepInput { state, wallet, active_wallet: from, .. } = *input;
    let asset = max_balance.asset;
    if has_open_rebalance(state, wallet, max_balance) {
        return Ok(Step::Wait(StateReason::new(reasons::awaiting_rebalance())));
    }
    let Some(fee) = input.fee else { return Ok(Step::AskPrice(from.network)) };
    let key = key_of(state, from)?;
    let excess = excess_balance(state, wallet, max_balance);
    let (utxos, amount) = match &from.funds {
        Funds::Utxos(utxos) => {
            let largest = utxos.free.largest_first().take(MAX_CANDIDATES);
            // On some networks a UTXO can also carry tokens, which would move with it.
            let without_tokens = largest.filter(|utxo| utxo.tokens.is_empty());
            take_utxos(without_tokens, excess, max_utxos(from, key))
        }
        Funds::Balance(_) => (Vec::new(), excess),
    };
    if amount.is_zero() {
        let wait = StateReason::new(reasons::excess_in_token_utxos());
        return Ok(Step::Wait(wait.alert(Role::Initiator)));
    }
    let max_cost = limits.max_fee.min(limits.budget.left(limits.total));
    let max_fee =
        if asset.is_native() { max_cost.min(max_internal_transfer_cost(amount)) } else { max_cost };
    let cost = fee(asset, key, utxos.len()).unwrap_or(Amount::new(u128::MAX));
    // No higher limit would help.
    if asset.is_native() && cost > max_internal_transfer_cost(amount) {
        return Ok(Step::Wait(StateReason::new(reasons::remainder_not_worth_fee())));
    }
    if cost > max_fee {
        return Ok(Step::Wait(too_expensive(state, wallet, from.network, limits, cost)));
    }
    if !asset.is_native()
        && !key.is_safe()
        && from.funds.free(from.network.native_asset()) < max_fee
    {
        return Ok(Step::Wait(needs_native_asset(wallet, from, max_fee)));
    }
    let planned = PlannedTransfer {
        from: AddressPath::OMNIBUS,
        asset,
        utxos,
        amount,
        max_fee,
        gas_for: None,
    };
    request_internal_transfer(input, limits, planned)
}

/// Takes UTXOs in the given order, largest first, until they cover `wanted`, so that none is
/// superfluous. Returns them, and how much of `wanted` they cover.
fn take_utxos<'a>(
    utxos: impl Iterator<Item = &'a Utxo>,
    wanted: Amount,
    max_utxos: usize,
) -> (Vec<OutPoint>, Amount) {
    let mut chosen = Vec::new();
    let mut sum = Amount::ZERO;
    for utxo in utxos.take(max_utxos) {
        if sum >= wanted {
            break;
        }
        sum = sum.checked_add(utxo.amount).unwrap_or(wanted);
        chosen.push(utxo.outpoint.clone());
    }
    (chosen, sum.min(wanted))
}

fn request_refill(input: &StepInput<'_>, max_balance: &MaxBalance) -> Result<Step, Refusal> {
    let StepInput { state, wallet, transfer, now, .. } = *input;
    let (destination, derive) = receiving_address(state, wallet)?;
    if let Some(derive) = derive {
        return Ok(Step::Execute(Box::new(derive)));
    }
    let MaxBalance { asset, colder, .. } = *max_balance;
    let from = active_wallet(state, colder)?;
    let fee_reserve = if asset.is_native() {
        strongroom_domain::refill_max_fee(state, colder)
    } else {
        Amount::ZERO
    };
    let available = from.funds.free(asset).checked_sub(fee_reserve).unwrap_or_default();
    let amount = refill_amount(state, wallet, max_balance).min(available);
    if amount.is_zero() {
        let reason = reasons::refill_source_empty(wallet, asset, colder);
        return Ok(Step::Wait(StateReason::new(reason).alert(Role::Initiator)));
    }
    let initiator = UserId::SERVER;
    let refill = Refill { transfer, from: colder, to: wallet, asset, amount, initiator };
    // A much smaller refill isn't worth a quorum's time, unless it covers the waiting withdrawals.
    let quarter = Amount::new(amount.units() / 4);
    let total = unfrozen_balance(input.active_wallet, asset);
    let missing = awaiting_liquidity(state, wallet, asset).saturating_sub(total);
    let min = if missing.is_zero() { quarter } else { missing.min(quarter) };
    let refill = refill.within_policy(state, &destination, min, now);
    let (command, intent) = refill.request(state, destination, now)?;
    // Otherwise a quorum would approve a refill of tokens that can't be sent.
    if from.funds.free(from.network.native_asset()) < intent.max_fee {
        return Ok(Step::Wait(needs_native_asset(colder, from, intent.max_fee)));
    }
    Ok(Step::Execute(Box::new(command)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_internal_transfer_to_the_colder_wallet_spends_only_the_utxos_it_needs() {
        let utxos = (0..).zip([50, 30, 20, 10]).map(|(vout, amount)| {
            let outpoint = OutPoint { txid: "ab".into(), vout };
            Utxo::new(outpoint, Amount::new(amount), AddressPath::OMNIBUS)
        });
        let utxos: Vec<Utxo> = utxos.collect();
        let taken = |wanted, max| {
            let (taken, worth) = take_utxos(utxos.iter(), Amount::new(wanted), max);
            (taken.into_iter().map(|outpoint| outpoint.vout).collect::<Vec<_>>(), worth.units())
        };
        assert_eq!(taken(50, 9), (vec![0], 50));
        assert_eq!(taken(70, 9), (vec![0, 1], 70));
        // A transaction's inputs are limited, so the rest goes into the next one.
        assert_eq!(taken(95, 2), (vec![0, 1], 80));
    }
}
