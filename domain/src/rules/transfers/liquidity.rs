//! Withdrawals that wait for a refill, because their wallet is short but its pool isn't (decision
//! 0089).
//!
//! Such a withdrawal stays approved and reserves nothing in the wallet. Its approval is extended to
//! the time that its approvers were shown, and it counts toward velocity limits until it ends.
//! Refills treat it as already spent, and go to the oldest first.

use super::safe::gas_reserve;
use crate::{
    aggregates::{
        approvals::proposal::{self, ProposalEvent, Subject},
        ledger::wallet::ActiveWallet,
        transfers::{
            budget::max_internal_transfer_cost,
            transfer::{self, Transfer, TransferEvent, TransferKind, TransferRequest},
        },
    },
    rules::{
        DecisionResult, Events, check_funded, check_request_frozen,
        ledger::{
            issuer_freezes::check_issuer_freeze,
            pools::{check_clients_covered, gas_station_account},
        },
        transfers::{internal_transfers::gas_station, signable::valid_approval},
    },
    state::{State, Stream},
};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    AddressPath, Amount, Asset, AssetAmounts, ErrorCode, Refusal, Timestamp, TransferId, UserId,
    WalletId, reasons,
};

/// How long after its approval a transfer in flight counts as about to confirm, in seconds.
const CONFIRMATION_PATIENCE_S: u64 = 3 * 3_600;

/// One wallet's funds in one asset, and the withdrawals that wait for them. In base units.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Liquidity {
    /// What the wallet holds, including the deposits that are certain to be swept.
    pub total: Amount,
    /// The most that its transfers with a transaction can still take of `total`, and its
    /// [`gas_reserve`].
    pub reserved: Amount,
    /// What the server's open refills and users' approved ones will bring.
    pub incoming: Amount,
    /// The most that the waiting withdrawals will take, including their max fees. Those that a
    /// freeze or an overdraft stops don't count.
    pub awaiting: Amount,
    /// What is kept for waiting withdrawals, so that later ones can't take it.
    pub set_aside: Amount,
    /// The waiting withdrawals for which the wallet has enough now.
    pub covered: BTreeSet<TransferId>,
    /// Those of `covered` that would pass an older one whose refill is yet to be requested, and the
    /// most that each takes.
    pub passing: BTreeMap<TransferId, Amount>,
    /// Whether the next refill can cover the oldest uncovered withdrawal only once transfers in flight
    /// have confirmed, because they count toward the max balance until then.
    pub awaits_room: bool,
}

/// Returns the most that a transfer takes of `asset` from its wallet.
fn outflow(request: &TransferRequest, asset: Asset) -> Amount {
    let stays = request.kind.receiver() == Some(request.intent.wallet);
    let sums = if stays {
        request.plus_fee(AssetAmounts::new(), request.fee_limit())
    } else {
        // No request that overflows is in the log.
        request.to_reserve().unwrap_or_default()
    };
    sums.get(&asset).copied().unwrap_or_default()
}

pub(super) fn sum(amounts: impl Iterator<Item = Amount>) -> Amount {
    amounts.fold(Amount::ZERO, Amount::saturating_add)
}

/// Returns a wallet's waiting withdrawals, oldest first, except those that no refill would let leave.
fn payable(state: &State, wallet: WalletId) -> impl Iterator<Item = &TransferRequest> {
    state.awaiting_liquidity(wallet).filter(|request| {
        check_request_frozen(state, request, None).is_ok()
            && check_funded(state, request, None).is_ok()
            && check_issuer_freeze(state, request).is_ok()
            && check_clients_covered(state, request).is_ok()
    })
}

/// Returns [`Liquidity::awaiting`].
pub fn awaiting_liquidity(state: &State, wallet: WalletId, asset: Asset) -> Amount {
    sum(payable(state, wallet).map(|request| outflow(request, asset)))
}

/// Returns a wallet's balance without the deposit addresses that the token's issuer has frozen.
///
/// A frozen omnibus address still counts, so that no refill follows its tokens there.
pub fn unfrozen_balance(wallet: &ActiveWallet, asset: Asset) -> Amount {
    let Ok(balance) = wallet.funds.balance() else { return wallet.funds.total(asset) };
    let frozen = balance
        .frozen()
        .filter(|(path, token, _)| *token == asset && *path != AddressPath::OMNIBUS)
        .map(|(path, ..)| balance.at(path).balance_in(asset).amount);
    balance.total(asset).saturating_sub(sum(frozen))
}

/// Returns a wallet's balance without the deposits that are frozen or may be too small to sweep, from
/// which it can't pay a withdrawal.
pub fn usable_balance(state: &State, id: WalletId, asset: Asset) -> Amount {
    let (Ok(wallet), Ok(policy)) = (state.active_wallet(id), state.policy()) else {
        return Amount::ZERO;
    };
    let Ok(balance) = wallet.funds.balance() else { return wallet.funds.total(asset) };
    let max_fee = policy.gas_station.get(&wallet.network).map(|station| station.max_fee);
    let is_swept = |amount| match policy.tokens.get(asset) {
        Some(token) => token.is_swept(amount),
        None => max_fee.is_some_and(|max_fee| max_fee <= max_internal_transfer_cost(amount)),
    };
    let unswept = balance.free_at(asset).take_while(|(_, amount)| is_swept(*amount));
    let can_sweep = |path| path != AddressPath::OMNIBUS && balance.frozen_at(path, asset).is_none();
    let unswept = unswept.filter(|(path, _)| can_sweep(*path)).map(|(_, amount)| amount);
    let sweeps = balance.reserved.values().filter(|sweep| can_sweep(sweep.from));
    let sweeping = sweeps.filter_map(|sweep| sweep.amounts.get(&asset).copied());
    let usable = sum(unswept.chain(sweeping).chain([balance.balance_in(asset).amount]));
    usable.min(balance.total(asset))
}

/// Returns how much of its gas station's balance a withdrawal must leave for the fee of a refill.
/// Zero unless that account pays its network fee, and it could wait for a refill.
pub fn refill_reserve(state: &State, request: &TransferRequest) -> Amount {
    let intent = &request.intent;
    let applies = intent.fee_account != intent.account
        && intent.fee_account == gas_station_account(state, intent.wallet).ok()
        && waits_until(state, request, state.time).is_some();
    let station = gas_station(state, intent.network).ok().filter(|_| applies);
    station.map_or(Amount::ZERO, |station| station.max_fee)
}

/// Refuses a new withdrawal whose max fee would take the [`refill_reserve`]. Otherwise waiting
/// withdrawals could hold the whole gas station, which then couldn't pay for their refill.
pub(super) fn check_refill_reserve(
    state: &State,
    request: &TransferRequest,
) -> Result<(), Refusal> {
    let intent = &request.intent;
    let id = intent.require_fee_account()?;
    let (reserve, available) =
        (refill_reserve(state, request), state.active_account(id)?.available());
    if reserve.is_zero() || available.saturating_sub(intent.max_fee) >= reserve {
        return Ok(());
    }
    let [available, max_fee, reserve] = [available, intent.max_fee, reserve]
        .map(|units| intent.network.native_asset().amount(units));
    ErrorCode::AccountOverdraw
        .refuse(reasons::gas_station_reserve_needed(id, available, max_fee, reserve))
}

/// Returns [`Liquidity::incoming`]. A user's unapproved refill doesn't count, or one initiator could
/// hold up the server's refill and the wallet's withdrawals until it expires.
pub(super) fn incoming(state: &State, wallet: WalletId, asset: Asset) -> Amount {
    let open = open_refills(state, wallet, asset);
    let counted = open.filter(|request| request.approved_at.is_some() || is_servers(request));
    sum(counted.map(|request| request.intent.amount))
}

/// Returns the open refills of a wallet, approved or not.
pub(super) fn open_refills(
    state: &State,
    wallet: WalletId,
    asset: Asset,
) -> impl Iterator<Item = &TransferRequest> {
    let open = state.open_transfers.iter().filter_map(|id| state.transfer(*id).request());
    open.filter(move |request| request.refills(wallet) && request.intent.asset == asset)
}

pub(super) fn is_servers(request: &TransferRequest) -> bool {
    request.kind.order().is_some_and(|order| order.initiator == UserId::SERVER)
}

/// Returns a wallet's transfers that have a transaction.
fn in_flight(state: &State, wallet: WalletId) -> impl Iterator<Item = &TransferRequest> {
    let wallet = state.active_wallet(wallet).into_iter();
    let reserving = wallet.flat_map(|wallet| wallet.funds.reserving_transfers());
    reserving.filter_map(|id| state.transfer(id).request())
}

/// Returns [`Liquidity::reserved`].
pub(super) fn reserved(state: &State, wallet: WalletId, asset: Asset) -> Amount {
    let (submissions, others): (Vec<_>, Vec<_>) =
        in_flight(state, wallet).partition(|request| request.submits().is_some());
    let total = |requests: Vec<_>| sum(requests.into_iter().map(|it| outflow(it, asset)));
    total(submissions).max(gas_reserve(state, wallet, asset)).saturating_add(total(others))
}

/// Returns whether a transfer, or a member of a batch, became free to leave only recently.
fn is_recent(state: &State, request: &TransferRequest) -> bool {
    let members =
        request.withdrawals().iter().filter_map(|member| state.transfer(member.transfer).request());
    let mut released = members.chain([request]).filter_map(TransferRequest::released_at);
    released.any(|at| state.time < at.plus_seconds(CONFIRMATION_PATIENCE_S))
}

impl Liquidity {
    /// Computes a wallet's liquidity. This takes time linear in the number of open transfers.
    ///
    /// # Errors
    ///
    /// Refuses if the wallet doesn't exist.
    pub fn new(state: &State, wallet: WalletId, asset: Asset) -> Result<Self, Refusal> {
        let ActiveWallet { network, tier, .. } = *state.active_wallet(wallet)?;
        let mut liquidity = Self {
            total: usable_balance(state, wallet, asset),
            reserved: reserved(state, wallet, asset),
            incoming: incoming(state, wallet, asset),
            ..Self::default()
        };
        let (mut left, mut coming) = (liquidity.unreserved(), liquidity.incoming);
        let limit = state.policy()?.max_balance(wallet, (network, tier), asset);
        let limit = limit.filter(|_| coming.is_zero());
        let overdue = in_flight(state, wallet).filter(|request| !is_recent(state, request));
        let stuck = sum(overdue.map(|request| outflow(request, asset)));
        let mut is_next_found = false;
        for request in payable(state, wallet) {
            let needed = outflow(request, asset);
            liquidity.awaiting = liquidity.awaiting.saturating_add(needed);
            // Smaller ones can pass one that can't be paid anyway, unless they keep its refill away.
            if needed > left.saturating_add(coming) {
                let Some(limit) = limit.filter(|_| !is_next_found) else { continue };
                // A stuck transaction mustn't stall the wallet.
                let lasting = if is_recent(state, request) { Amount::ZERO } else { stuck };
                let lasting = lasting.saturating_add(gas_reserve(state, wallet, asset));
                let Some(slack) = limit.max.checked_sub(needed).filter(|it| *it >= lasting) else {
                    continue;
                };
                is_next_found = true;
                liquidity.awaits_room = liquidity.reserved > slack;
                if liquidity.awaits_room && !limit.low.is_zero() {
                    let later =
                        in_flight(state, wallet).filter(|it| it.position > request.position);
                    left = left.min(slack.saturating_sub(sum(later.map(|it| outflow(it, asset)))));
                }
                continue;
            }
            if needed <= left {
                liquidity.covered.insert(request.intent.transfer);
                left = left.saturating_sub(needed);
                if is_next_found {
                    liquidity.passing.insert(request.intent.transfer, needed);
                }
            } else {
                left = left.saturating_sub(needed.saturating_sub(coming));
                coming = coming.saturating_sub(needed);
            }
        }
        liquidity.set_aside = liquidity.unreserved().saturating_sub(left);
        Ok(liquidity)
    }

    fn unreserved(&self) -> Amount {
        self.total.saturating_sub(self.reserved)
    }

    /// Returns what a new withdrawal can take without waiting.
    pub fn available(&self) -> Amount {
        self.unreserved().saturating_sub(self.set_aside)
    }
}

/// Returns an asset of which the wallet has too little for `requests`, which one transaction would
/// pay, unless `is_tolerated` by its liquidity.
fn short_asset(
    state: &State,
    requests: &[&TransferRequest],
    is_tolerated: impl Fn(&Liquidity) -> bool,
) -> Result<Option<Asset>, Refusal> {
    let Some(first) = requests.first() else { return Ok(None) };
    for asset in first.to_reserve()?.into_keys() {
        let liquidity = Liquidity::new(state, first.intent.wallet, asset)?;
        let mut others =
            requests.iter().filter(|request| !liquidity.covered.contains(&request.intent.transfer));
        let needed = sum(others.clone().map(|request| outflow(request, asset)));
        if others.any(|request| request.awaits_liquidity)
            || (needed > liquidity.available() && !is_tolerated(&liquidity))
        {
            return Ok(Some(asset));
        }
    }
    Ok(None)
}

/// Returns an asset that a withdrawal without a transaction must wait for, if there is one.
///
/// # Errors
///
/// Refuses if the wallet doesn't exist.
pub fn missing_liquidity(
    state: &State,
    request: &TransferRequest,
) -> Result<Option<Asset>, Refusal> {
    short_asset(state, &[request], |_| false)
}

/// Returns the waiting withdrawals that the wallet could pay now, if it set nothing aside for others.
///
/// # Errors
///
/// Refuses if the wallet doesn't exist.
pub fn held_up_withdrawals(
    state: &State,
    wallet: WalletId,
    asset: Asset,
) -> Result<impl Iterator<Item = &TransferRequest>, Refusal> {
    let liquidity = Liquidity::new(state, wallet, asset)?;
    Ok(payable(state, wallet).filter(move |request| {
        !liquidity.covered.contains(&request.intent.transfer)
            && outflow(request, asset) <= liquidity.unreserved()
    }))
}

/// Refuses the first attempt of withdrawals that would take the funds of an older, waiting one.
/// `requests` are one withdrawal, or a batch's members. Other transfers pass.
///
/// # Errors
///
/// [`ErrorCode::WalletFunds`] if they must wait.
pub fn check_liquidity_queue(state: &State, requests: &[&TransferRequest]) -> Result<(), Refusal> {
    let payment = requests.first().filter(|first| first.kind.payment().is_some());
    let Some(wallet) = payment.map(|first| first.intent.wallet) else { return Ok(()) };
    if state.awaiting_liquidity(wallet).next().is_none() {
        return Ok(());
    }
    // The actual fee is usually far below the max fee, so the reservation decides in that case.
    match short_asset(state, requests, |liquidity| liquidity.set_aside.is_zero())? {
        Some(asset) => ErrorCode::WalletFunds.refuse(reasons::awaiting_liquidity(wallet, asset)),
        None => Ok(()),
    }
}

/// Returns the other wallets that could refill `id`: those of its pool on the same network.
pub fn refill_sources(
    state: &State,
    id: WalletId,
) -> impl Iterator<Item = (WalletId, &ActiveWallet)> {
    let receiver = state.active_wallet(id).ok().filter(|wallet| {
        wallet.rotation.is_none() && wallet.sibling.is_none() && !wallet.network.has_own_node()
    });
    state.active_wallets().filter(move |(other, wallet)| {
        *other != id
            && receiver.is_some_and(|to| (to.network, to.pool) == (wallet.network, wallet.pool))
    })
}

/// Returns until when a transfer that is proposed at `at` may wait for a refill. `None` if it isn't
/// a plain withdrawal, or if nothing could refill its wallet.
pub(super) fn waits_until(
    state: &State,
    request: &TransferRequest,
    at: Timestamp,
) -> Option<Timestamp> {
    let policy = state.policy().ok()?;
    let can_wait = matches!(request.kind, TransferKind::Withdrawal(_))
        && policy.gas_station.contains_key(&request.intent.network)
        && refill_sources(state, request.intent.wallet).next().is_some();
    can_wait.then(|| at.plus_seconds(policy.offline_sessions().transfer_lifetime_s))
}

/// Returns what a wallet would hold if the others sent it all that they can.
fn held_with_refills(
    state: &State,
    (id, wallet): (WalletId, &ActiveWallet),
    asset: Asset,
) -> Amount {
    // Each of the other wallets must keep the max fee of its refill.
    let fee = |other| if asset.is_native() { refill_max_fee(state, other) } else { Amount::ZERO };
    let spare = |id, wallet: &ActiveWallet| {
        unfrozen_balance(wallet, asset).saturating_sub(gas_reserve(state, id, asset))
    };
    let others =
        refill_sources(state, id).map(|(id, other)| spare(id, other).saturating_sub(fee(id)));
    sum(others)
        .saturating_add(unfrozen_balance(wallet, asset))
        .saturating_sub(gas_reserve(state, id, asset))
}

/// Returns the most that a refill can cost the wallet that pays it: the gas station's max fee. Zero
/// for a Safe, and without a gas station.
pub fn refill_max_fee(state: &State, from: WalletId) -> Amount {
    let network = state.network_of(from).filter(|_| !state.is_safe(from));
    let station = network.and_then(|network| gas_station(state, network).ok());
    station.map_or(Amount::ZERO, |station| station.max_fee)
}

/// Returns the most of `asset` that refills could bring a withdrawal's wallet to. `None` if the
/// withdrawal can't wait for a refill.
pub fn refillable_balance(
    state: &State,
    request: &TransferRequest,
    asset: Asset,
) -> Option<Amount> {
    waits_until(state, request, state.time)?;
    let id = request.intent.wallet;
    let wallet = state.active_wallet(id).ok()?;
    let held = held_with_refills(state, (id, wallet), asset);
    let limit = state.policy().ok()?.max_balance(id, (wallet.network, wallet.tier), asset);
    Some(
        limit.map_or(held, |limit| {
            held.min(limit.max.saturating_sub(gas_reserve(state, id, asset)))
        }),
    )
}

/// Checks that refills could bring a withdrawal's wallet everything that it needs.
///
/// # Errors
///
/// [`ErrorCode::WalletFunds`] if no wallet could refill it, if its pool holds too little after the
/// refills' fees, or if the
/// withdrawal and its max fee exceed the wallet's max balance.
pub fn check_refillable(state: &State, request: &TransferRequest) -> Result<(), Refusal> {
    let id = request.intent.wallet;
    let refuse = |reason| ErrorCode::WalletFunds.refuse(reason);
    if waits_until(state, request, state.time).is_none() {
        return refuse(reasons::wallet_not_refillable(id));
    }
    let wallet = state.active_wallet(id)?;
    for (asset, needed) in request.to_reserve()? {
        let held = held_with_refills(state, (id, wallet), asset);
        if needed > held {
            return refuse(reasons::all_wallets_short(asset.amount(needed), asset.amount(held)));
        }
        let limit = state.policy()?.max_balance(id, (wallet.network, wallet.tier), asset);
        let needed = needed.saturating_add(gas_reserve(state, id, asset));
        if let Some(max) = limit.map(|limit| limit.max).filter(|max| needed > *max) {
            return refuse(reasons::refill_capped_below_withdrawal(
                asset.amount(needed),
                id,
                asset.amount(max),
            ));
        }
    }
    Ok(())
}

/// Lets an approved withdrawal wait for a refill. Changes nothing if it already does.
pub(in crate::rules) fn wait(state: &State, id: TransferId, now: Timestamp) -> DecisionResult {
    let transfer = state.transfer(id);
    let Transfer::Approved(request) = transfer else { return transfer.wrong_state() };
    if request.awaits_liquidity {
        return Ok(Events::default());
    }
    request.check_not_deferred()?;
    check_refillable(state, request)?;
    let wallet = request.intent.wallet;
    if missing_liquidity(state, request)?.is_none() {
        return ErrorCode::WalletFunds.refuse(reasons::wallet_not_short(wallet));
    }
    let votes = valid_approval(state, state.approval_of(request), now)?;
    let shown = if let Subject::Transfer(proposed) = &votes.opened.subject {
        proposed.waits_until
    } else {
        None
    };
    let Some((proposal, until)) = request.proposal().zip(shown) else {
        return ErrorCode::WalletFunds.refuse(reasons::wallet_not_refillable(wallet));
    };
    let until = until.max(votes.approval_ends_at());
    let waiting = TransferEvent::from(transfer::LiquidityAwaited { until });
    let extended = ProposalEvent::from(proposal::Extended { until });
    Ok(Events::one(Stream::Transfer(id), waiting)
        .and(Events::one(Stream::Proposal(proposal), extended)))
}
