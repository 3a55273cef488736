//! Builds refills, and finds what must happen next for a wallet that is low or whose withdrawals
//! wait. A *refill* is an approved transfer between two wallets of a pool.

use crate::{
    lookup::{self, active_wallet},
    reasons,
};
use std::{cmp::Reverse, collections::BTreeSet, time::Duration};
use strongroom_chains::{ChainFamily, key_address, planner};
use strongroom_domain::{
    Address, AddressPath, Amount, Asset, Branch, Command, ErrorCode, Event, Intent, Liquidity,
    Network, Priority, ProposalId, Reason, Refusal, State, Stream, Timestamp, TransferId, UserId,
    WalletId, check_issuer_freeze, check_request_frozen, decide, gas_station_account,
    governance::Role,
    is_low, max_balance_of,
    policy::{PolicyRule, RuleEffect},
    refill_amount, refill_max_fee, refill_sources,
    transfer::{Requested, Transfer, TransferEvent, TransferKind, TransferRequest},
    unfrozen_balance,
    wallet::{AddressDerived, Tier},
};
use uuid::{NoContext, Uuid};

/// What a refill moves, and who requests it.
#[derive(Clone, Copy, Debug)]
pub struct Refill {
    /// The ID of the transfer and of its proposal.
    pub transfer: TransferId,
    /// The wallet that pays.
    pub from: WalletId,
    /// The wallet that receives.
    pub to: WalletId,
    /// The asset to move.
    pub asset: Asset,
    /// The amount that arrives, in base units.
    pub amount: Amount,
    /// A user, or [`UserId::SERVER`] if the receiving wallet runs low.
    pub initiator: UserId,
}

/// Returns the path at which a wallet receives our own funds. Our own transfers to it aren't
/// deposits.
pub(crate) fn own_path(network: Network) -> AddressPath {
    let change = planner(network).ok().and_then(ChainFamily::change_path);
    change.unwrap_or(AddressPath::OMNIBUS)
}

/// Returns the address at which `wallet` receives refills, and the command that records it if the
/// log lacks it. A new omnibus address goes to the pool's gas station.
pub fn receiving_address(
    state: &State,
    wallet: WalletId,
) -> Result<(Address, Option<Command>), Refusal> {
    let receiver = active_wallet(state, wallet)?;
    let path = own_path(receiver.network);
    if let Some((address, _)) = receiver.address_at(path) {
        return Ok((address.clone(), None));
    }
    let key = lookup::key(state, receiver.key)?.existing()?;
    let address = key_address(key, receiver.network, path).map_err(|error| {
        let reason = reasons::wallet_address_underivable().with_diagnostic(error);
        Refusal::new(ErrorCode::KeyState, reason)
    })?;
    let account = match path.branch {
        Branch::Change => None,
        Branch::Deposit => Some(gas_station_account(state, wallet)?),
    };
    let derived = AddressDerived { address: address.clone(), path, account };
    Ok((address, Some(Command::DeriveAddress { wallet, derived })))
}

impl Refill {
    /// Returns the command that requests the refill to `destination`, and its intent. The max fee is
    /// the gas station's, or less if a `max_fee` rule would deny that.
    pub fn request(
        &self,
        state: &State,
        destination: Address,
        now: Timestamp,
    ) -> Result<(Command, Intent), Refusal> {
        let Self { transfer, from, to, asset, amount, initiator } = *self;
        let network = active_wallet(state, from)?.network;
        let account = Some(gas_station_account(state, from)?);
        let mut intent = Intent {
            transfer,
            account,
            wallet: from,
            network,
            asset,
            amount,
            subtract_fee: false,
            destination,
            request: None,
            call: None,
            to_contract: false,
            priority: Priority::Medium,
            external_id: None,
            fee_account: account,
            max_fee: refill_max_fee(state, from),
            service_fee: None,
        };
        let expires_at = now.plus_seconds(state.transfer_lifetime_s(from)?);
        let proposal = ProposalId(transfer.0);
        let command =
            |intent| Command::RequestRefill { intent, to, proposal, initiator, expires_at };
        if let Some(limit) = fee_limit(state, command(intent.clone()), now) {
            intent.max_fee = intent.max_fee.min(limit);
        }
        Ok((command(intent.clone()), intent))
    }

    /// Refuses a refill that a rule forbids or that its wallet can't pay, and otherwise returns its
    /// intent. A denial by the policy isn't a refusal, because the request records it.
    pub fn check(&self, state: &State, now: Timestamp) -> Result<Intent, Refusal> {
        self.dry_run(state, now).map(|(intent, _)| intent)
    }

    /// Like [`Self::check`], but also returns the request, unless the log lacks the receiving address.
    fn dry_run(
        &self,
        state: &State,
        now: Timestamp,
    ) -> Result<(Intent, Option<Requested>), Refusal> {
        let (destination, derive) = receiving_address(state, self.to)?;
        let (command, intent) = self.request(state, destination, now)?;
        let requested = match (decide(state, command, now), intent.fee_account) {
            (Ok(events), _) => requested_in(events),
            // The log lacks a new address until the request records it.
            (Err(refusal), _)
                if derive.is_some()
                    && refusal.reason.code() == reasons::refill_destination_invalid::CODE =>
            {
                None
            }
            // Only the fee is locked in an account, so a smaller amount wouldn't help.
            (Err(Refusal { code: code @ ErrorCode::AccountOverdraw, .. }), Some(account)) => {
                let max_fee = intent.network.native_asset().amount(intent.max_fee);
                return code.refuse(reasons::wallet_transfer_fee_unfunded(max_fee, account));
            }
            (Err(refusal), _) => return Err(refusal),
        };
        for (asset, needed) in intent.to_reserve()? {
            let available = Liquidity::new(state, self.from, asset)?.available();
            if needed > available {
                let [needed, available] = [needed, available].map(|units| asset.amount(units));
                return ErrorCode::WalletFunds.refuse(if asset == self.asset {
                    reasons::wallet_transfer_unfunded(needed, self.from, available)
                } else {
                    reasons::wallet_transfer_lacks_gas(needed, self.from, available)
                });
            }
        }
        Ok((intent, requested))
    }

    /// Like [`Self::check`], but also refuses a refill that would be denied, never signed, or of no use.
    fn check_advisable(&self, state: &State, now: Timestamp) -> Result<(), Refusal> {
        check_key_usable(state, self.from)?;
        check_key_usable(state, self.to)?;
        let (intent, requested) = self.dry_run(state, now)?;
        let Some(requested) = requested else { return Ok(()) };
        // A frozen wallet can receive funds, but they would be stuck there.
        state.freezes.check(&Intent { wallet: self.to, ..intent }, requested.client)?;
        requested.decision.allowed().map_err(|Refusal { code, reason }| {
            Refusal::new(
                code,
                reasons::refill_denied(self.asset.amount(self.amount), self.from, reason),
            )
        })?;
        check_issuer_freeze(state, &TransferRequest::requested(&requested, now))
    }

    /// Lowers the amount to the most that the policy allows now, such as what a velocity limit has
    /// left. It stays unchanged if that is below `min`, so that the denial is recorded.
    pub(crate) fn within_policy(
        self,
        state: &State,
        destination: &Address,
        min: Amount,
        now: Timestamp,
    ) -> Self {
        let of = |units| Self { amount: Amount::new(units), ..self };
        let fits = |units| {
            let request = of(units).request(state, destination.clone(), now);
            request.is_ok_and(|(command, _)| is_allowed(state, command, now))
        };
        let (mut allowed, mut denied) = (min.units().max(1), self.amount.units());
        if allowed >= denied || fits(denied) || !fits(allowed) {
            return self;
        }
        while allowed.midpoint(denied) > allowed {
            let middle = allowed.midpoint(denied);
            *(if fits(middle) { &mut allowed } else { &mut denied }) = middle;
        }
        of(allowed)
    }
}

fn check_key_usable(state: &State, wallet: WalletId) -> Result<(), Refusal> {
    let key = lookup::key(state, active_wallet(state, wallet)?.key)?;
    key.active().map_err(|it| Refusal::new(it.code, reasons::transfer_key_unusable(&it.reason)))?;
    Ok(())
}

/// Returns whether the rules and the policy would accept a refill's request.
pub(crate) fn is_allowed(state: &State, request: Command, now: Timestamp) -> bool {
    let is_denial = |event: &Event| matches!(event, Event::Transfer(TransferEvent::Refused(_)));
    decide(state, request, now).is_ok_and(|events| !events.iter().any(|(_, it)| is_denial(it)))
}

fn requested_in(events: Vec<(Stream, Event)>) -> Option<Requested> {
    events.into_iter().find_map(|(_, event)| {
        let Event::Transfer(TransferEvent::Requested(requested)) = event else { return None };
        Some(requested)
    })
}

/// Returns the lowest limit of the `max_fee` rules that apply to a request. `None` if it is refused
/// before the policy is evaluated.
fn fee_limit(state: &State, request: Command, now: Timestamp) -> Option<Amount> {
    let verdicts = requested_in(decide(state, request, now).ok()?)?.decision.verdicts;
    let applies = |rule: &&PolicyRule| verdicts.iter().any(|verdict| verdict.rule == rule.id);
    let rules = state.governance.in_force().ok()?.policy.rules.iter().filter(applies);
    let limits = rules.filter_map(|rule| {
        let RuleEffect::MaxFee(limit) = &rule.effect else { return None };
        Some(limit.max)
    });
    limits.min()
}

/// What brings a wallet the funds that it lacks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NextAction {
    /// What must happen.
    pub step: RefillStep,
    /// The wallet that pays.
    pub from: WalletId,
    /// The amount of the open refill, or the one to move.
    pub amount: Amount,
}

/// How far a refill has come.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RefillStep {
    /// None is open, and none would succeed. The reason says what to do about that.
    Blocked(Reason),
    /// None is open, so a user must request one.
    Request,
    /// It awaits its quorum.
    Approve(TransferId),
    /// It is approved, but a freeze or an unusable key stops it. The reason says what to do.
    Stopped(TransferId, Reason),
    /// It awaits air-gapped signers.
    SignOffline(TransferId),
    /// It proceeds like any other transfer.
    UnderWay(TransferId),
}

/// Returns the open refills that are still wanted, each with its receiving wallet and its asset.
fn open_refills(state: &State) -> impl Iterator<Item = (WalletId, Asset, &Transfer)> {
    state.open_transfers.iter().filter_map(|id| {
        let transfer = state.transfers.get(id)?;
        let request = transfer.request()?;
        let TransferKind::Refill { to, .. } = request.kind else { return None };
        active_wallet(state, to).ok()?.check_not_rotated().ok()?;
        Some((to, request.intent.asset, transfer))
    })
}

/// Returns the commands that cancel the server's unapproved refills of a wallet that isn't low.
pub(crate) fn cancel_needless_refills(state: &State, wallet: WalletId) -> Vec<Command> {
    let is_needless = |asset| {
        let rule = max_balance_of(state, wallet, asset).ok().flatten();
        rule.is_some_and(|rule| !is_low(state, wallet, &rule))
    };
    let cancel = |(to, asset, refill): (WalletId, Asset, &Transfer)| {
        let Transfer::AwaitingApproval(request) = refill else { return None };
        let order = request.kind.order().filter(|order| order.initiator == UserId::SERVER)?;
        let command = Command::CancelProposal { proposal: order.proposal?, user: order.initiator };
        (to == wallet && is_needless(asset)).then_some(command)
    };
    open_refills(state).filter_map(cancel).collect()
}

/// Returns the assets that a wallet's waiting withdrawals need, including the one for their fees.
pub fn awaited_assets(state: &State, wallet: WalletId) -> BTreeSet<Asset> {
    let intents = state.awaiting_liquidity(wallet).map(|request| &request.intent);
    intents.flat_map(|intent| [intent.asset, intent.network.native_asset()]).collect()
}

/// Returns the next action of every wallet and asset that has one.
pub fn next_actions(state: &State, now: Timestamp) -> Vec<(WalletId, Asset, NextAction)> {
    let mut candidates: BTreeSet<_> =
        open_refills(state).map(|(wallet, asset, _)| (wallet, asset)).collect();
    for (id, wallet) in state.active_wallets() {
        let held = wallet.funds.assets(wallet.network.native_asset());
        let low = held.into_iter().filter(|asset| !refill_due(state, id, *asset).is_zero());
        candidates.extend(low.chain(awaited_assets(state, id)).map(|asset| (id, asset)));
    }
    let action = |(wallet, asset)| Some((wallet, asset, next_action(state, wallet, asset, now)?));
    candidates.into_iter().filter_map(action).collect()
}

/// Returns what must happen next for a wallet to get `asset`. `None` if it has enough and no refill
/// is open, or if its pool has no other wallet.
pub fn next_action(
    state: &State,
    wallet: WalletId,
    asset: Asset,
    now: Timestamp,
) -> Option<NextAction> {
    let own = open_refills(state).filter(|(to, refilled, _)| (*to, *refilled) == (wallet, asset));
    let (proposed, counted): (Vec<_>, Vec<_>) =
        own.map(|(.., transfer)| transfer).partition(|transfer| is_users_unapproved(transfer));
    // Those that need a human come first.
    let first = counted.iter().filter_map(|transfer| progress(state, transfer)).min_by_key(
        |NextAction { step, .. }| {
            (matches!(step, RefillStep::UnderWay(_)), matches!(step, RefillStep::SignOffline(_)))
        },
    );
    first.or_else(|| {
        let suggested = suggest_refill(state, wallet, asset, now);
        // A much smaller one mustn't hide what is needed.
        let min = suggested.as_ref().map_or(0, |action| action.amount.units() / 2);
        let proposed = proposed.iter().filter_map(|transfer| progress(state, transfer));
        let useful = proposed.filter(|action| action.amount.units() >= min);
        useful.max_by_key(|action| action.amount).or(suggested)
    })
}

fn is_users_unapproved(refill: &Transfer) -> bool {
    refill.request().is_some_and(|request| {
        request.approved_at.is_none()
            && request.kind.order().is_some_and(|order| order.initiator != UserId::SERVER)
    })
}

fn progress(state: &State, refill: &Transfer) -> Option<NextAction> {
    let request = refill.request()?;
    let Intent { transfer: id, wallet: from, asset, amount, .. } = request.intent;
    let step = if matches!(refill, Transfer::AwaitingApproval(_)) {
        RefillStep::Approve(id)
    } else if matches!(refill, Transfer::Approved(_) | Transfer::Signing(_))
        && let Err(refusal) =
            check_request_frozen(state, request, None).and_then(|()| check_key_usable(state, from))
    {
        let to = request.kind.receiver()?;
        RefillStep::Stopped(id, reasons::refill_blocked(to, asset, refusal.reason))
    } else if matches!(refill, Transfer::Signing(_)) && needs_offline_session(state, from) {
        RefillStep::SignOffline(id)
    } else {
        RefillStep::UnderWay(id)
    };
    Some(NextAction { step, from, amount })
}

/// A cold wallet's tier guarantees that connected signers can't sign for it alone.
fn needs_offline_session(state: &State, wallet: WalletId) -> bool {
    active_wallet(state, wallet).is_ok_and(|wallet| wallet.tier == Tier::Cold)
}

/// Returns what the wallet's `max_balance` rule would have it refilled with now.
fn refill_due(state: &State, wallet: WalletId, asset: Asset) -> Amount {
    let rule = max_balance_of(state, wallet, asset).ok().flatten();
    rule.map_or(Amount::ZERO, |rule| refill_amount(state, wallet, &rule))
}

/// Returns whether a refill should wait for the withdrawals that are about to leave. They count
/// toward `max` until they confirm, so a refill now would be small, and the queue would need another.
pub(crate) fn is_making_room(state: &State, wallet: WalletId, asset: Asset) -> bool {
    let Ok(Some(rule)) = max_balance_of(state, wallet, asset) else { return false };
    Liquidity::new(state, wallet, asset).is_ok_and(|liquidity| {
        // A busy wallet always has some that would pass, so the refill doesn't wait for those.
        let ahead =
            liquidity.passing.values().copied().fold(liquidity.set_aside, Amount::saturating_sub);
        let leaving = liquidity.reserved.saturating_add(ahead);
        liquidity.awaits_room
            || (liquidity.awaiting > rule.max.saturating_sub(liquidity.reserved)
                && leaving > rule.max.saturating_sub(liquidity.total))
    })
}

/// Returns whether the server is about to request a refill, unless something blocks that.
pub(crate) fn is_refill_imminent(state: &State, wallet: WalletId, asset: Asset) -> bool {
    !refill_due(state, wallet, asset).is_zero() && !is_making_room(state, wallet, asset)
}

/// Returns how much a user should move to a wallet.
fn wanted_refill(state: &State, wallet: WalletId, asset: Asset) -> Option<Amount> {
    let Liquidity { total, reserved, awaiting, .. } = Liquidity::new(state, wallet, asset).ok()?;
    let missing = awaiting.saturating_sub(total.saturating_sub(reserved));
    let wanted = missing.max(refill_due(state, wallet, asset));
    let held = unfrozen_balance(active_wallet(state, wallet).ok()?, asset);
    let rule = max_balance_of(state, wallet, asset).ok().flatten();
    let wanted = rule.map_or(wanted, |rule| wanted.min(rule.max.saturating_sub(held)));
    (!wanted.is_zero() && !is_making_room(state, wallet, asset)).then_some(wanted)
}

/// Returns what each other wallet can spare of `wanted`: the most first, and then the warmest.
fn offers(state: &State, to: WalletId, asset: Asset, wanted: Amount) -> Vec<(Amount, WalletId)> {
    let sources = refill_sources(state, to).filter(|(_, source)| source.rotation.is_none());
    let offers = sources.filter_map(|(id, source)| {
        let fee = if asset.is_native() { refill_max_fee(state, id) } else { Amount::ZERO };
        let liquidity = Liquidity::new(state, id, asset).ok()?;
        let unawaited = source.funds.free(asset).saturating_sub(liquidity.awaiting);
        let amount = unawaited.min(liquidity.available()).saturating_sub(fee).min(wanted);
        Some((Reverse(amount), source.tier, id))
    });
    let sorted: BTreeSet<_> = offers.collect();
    sorted.into_iter().map(|(Reverse(amount), _, id)| (amount, id)).collect()
}

/// Suggests the best offer that some initiator could request now, or else says what blocks the best.
fn suggest_refill(state: &State, to: WalletId, asset: Asset, now: Timestamp) -> Option<NextAction> {
    let wanted = wanted_refill(state, to, asset)?;
    let offers = offers(state, to, asset, wanted);
    let governance = state.governance.in_force().ok()?;
    let users = governance.users.keys().chain(governance.service_accounts.keys());
    let initiators = users.filter(|user| governance.may(**user, &[Role::Initiator]).is_ok());
    // The ledger accepts only a new ID that has a recent date.
    let date =
        uuid::Timestamp::from_unix(NoContext, Duration::from_micros(now.micros()).as_secs(), 0);
    let transfer = TransferId(Uuid::new_v7(date));
    let mut refused = None;
    for &(amount, from) in offers.iter().filter(|(amount, _)| !amount.is_zero()) {
        for &initiator in initiators.clone() {
            let refill = Refill { transfer, from, to, asset, amount, initiator };
            let Err(refusal) = refill.check_advisable(state, now) else {
                return Some(NextAction { step: RefillStep::Request, from, amount });
            };
            refused.get_or_insert((from, amount, refusal.reason));
        }
    }
    let (from, amount, cause) = refused.or_else(|| {
        let (_, from) = offers.first().filter(|(amount, _)| amount.is_zero())?;
        Some((*from, wanted, reasons::nothing_to_spare()))
    })?;
    let step = RefillStep::Blocked(reasons::refill_blocked(to, asset, cause));
    Some(NextAction { step, from, amount })
}
