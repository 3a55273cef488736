//! Rules for internal transfers: sweeps, consolidations and gas top-ups within a wallet, key
//! rotation transfers to a wallet's successor, and rebalancing to a colder wallet.
//!
//! The server requests them without an individual approval. To bound what a compromised server can
//! waste, each must go to one of our own addresses and be worth its fee, and a quorum caps their
//! total cost. The cap comes from the wallet's approved rotation, or else from the network's *gas
//! station*: the policy's fee account, max fee and daily budget.

use super::{calls, fan_out, freeze, max_balance, own_node, safe};
use crate::{
    aggregates::{
        ledger::{
            account::{JournalEntry, LedgerAccount, Purpose},
            deposit::DepositSeen,
            wallet::{
                self, ActiveWallet, AssetBalance, DerivedAddress, Funds, FundsReceived,
                FundsReversed, Rotation, SpentFunds, TransferPosted, Utxo, balance_of, tokens_in,
            },
        },
        policy::GasStation,
        transfers::{
            budget::{FeeBudget, max_internal_transfer_cost},
            intent::{Intent, Priority},
            transfer::{
                self, AutomaticTransferKind, ConfirmedTransfer, InternalRequested,
                InternalTransfer, TransferRequest,
            },
        },
    },
    rules::{
        DecisionResult, Events,
        ledger::{holds, pools},
    },
    state::State,
};
use std::collections::BTreeSet;
use strongroom_primitives::{
    AccountId, Address, AddressPath, Amount, Asset, AssetAmounts, Branch, DepositId, ErrorCode,
    Network, OutPoint, ProposalId, Reason, Refusal, Timestamp, TransferId, WalletId, reasons,
};

fn refuse<T>(reason: Reason) -> Result<T, Refusal> {
    ErrorCode::InternalTransfer.refuse(reason)
}

/// The limits that currently apply to a wallet's internal transfers: their cost, who pays, and
/// their destination.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InternalTransferLimits {
    /// The proposal that approved the wallet's key rotation, or `None` if the limits come from the
    /// policy's gas station.
    pub rotation: Option<ProposalId>,
    /// The wallet that receives the funds: the successor in a rotation, and otherwise the same
    /// wallet.
    pub to: WalletId,
    /// The institution's account that pays the fees.
    pub account: AccountId,
    /// The maximum fee of one internal transfer.
    pub max_fee: Amount,
    /// The maximum total cost for the rotation, or per day.
    pub total: Amount,
    /// How much of `total` has been authorized so far.
    pub budget: FeeBudget,
}

impl InternalTransferLimits {
    /// Returns a wallet's limits at `now`. Refuses if it has no approved rotation and its network
    /// has no gas station.
    pub fn for_wallet(state: &State, id: WalletId, now: Timestamp) -> Result<Self, Refusal> {
        let wallet = state.active_wallet(id)?;
        if let Some(approved) = &wallet.rotation {
            let Rotation { successor, fee_account, max_fee, fee_total, .. } = approved.rotation;
            return Ok(Self {
                rotation: Some(approved.proposal),
                to: successor,
                account: fee_account,
                max_fee,
                total: fee_total,
                budget: state.rotation_fee_budgets.get(&id).cloned().unwrap_or_default(),
            });
        }
        Self::from_gas_station(state, id, now)
    }

    /// Returns the intent of a call of `contract` that sends nothing, with the highest max fee.
    pub(super) fn call_intent(
        &self,
        transfer: TransferId,
        wallet: WalletId,
        network: Network,
        contract: &Address,
    ) -> Intent {
        Intent {
            transfer,
            external_id: None,
            account: Some(self.account),
            wallet,
            network,
            asset: network.native_asset(),
            amount: Amount::ZERO,
            subtract_fee: false,
            destination: contract.clone(),
            request: None,
            call: None,
            to_contract: true,
            priority: Priority::Medium,
            fee_account: Some(self.account),
            max_fee: self.max_fee,
            service_fee: None,
        }
    }

    /// Returns the source and receiver of a transfer from the omnibus address that stays in `wallet`.
    pub(super) const fn within(&self, wallet: WalletId) -> InternalTransfer {
        InternalTransfer {
            from: AddressPath::OMNIBUS,
            to: wallet,
            rotation: self.rotation,
            utxos: Vec::new(),
            allows: None,
            submits: None,
        }
    }

    /// Returns the gas station's limits for a wallet, even if it has been rotated.
    pub(in crate::rules) fn from_gas_station(
        state: &State,
        id: WalletId,
        now: Timestamp,
    ) -> Result<Self, Refusal> {
        let network = state.active_wallet(id)?.network;
        let GasStation { max_fee, per_day, .. } = *gas_station(state, network)?;
        let account = pools::gas_station_account(state, id)?;
        let budget = state.fee_budgets.get(&network).cloned().unwrap_or_default();
        Ok(Self {
            rotation: None,
            to: id,
            account,
            max_fee,
            total: per_day,
            budget: budget.on(now),
        })
    }
}

pub(in crate::rules) fn gas_station(
    state: &State,
    network: Network,
) -> Result<&GasStation, Refusal> {
    let gas_station = state.policy()?.gas_station.get(&network);
    gas_station.ok_or_else(|| {
        let reason = reasons::gas_station_not_configured(network);
        Refusal::new(ErrorCode::InternalTransfer, reason)
    })
}

/// Validates and records an internal transfer, and places a hold for its fee. It counts toward the
/// budget as of `now`.
pub(in crate::rules) fn request(
    state: &State,
    requested: &InternalRequested,
    now: Timestamp,
) -> DecisionResult {
    let InternalRequested { intent, internal } = requested;
    let wallet = state.active_wallet(intent.wallet)?;
    let limits = InternalTransferLimits::for_wallet(state, intent.wallet, now)?;
    if internal.rotation != limits.rotation {
        return refuse(reasons::internal_transfer_rotation_mismatch());
    }
    if !intent.is_on(wallet.network) {
        return refuse(reasons::wallet_on_other_network(intent.wallet, wallet.network));
    }
    // It has no approval, so it must not pay an invoice.
    if intent.request.is_some() {
        return ErrorCode::PaymentRequest.refuse(reasons::internal_transfer_pays_invoice());
    }
    if intent.account != Some(limits.account) || intent.fee_account != Some(limits.account) {
        return refuse(reasons::internal_transfer_wrong_fee_account(limits.account));
    }
    let native = wallet.network.native_asset();
    if state.is_safe(intent.wallet) {
        safe::check_intent(intent)?;
    } else if intent.max_fee.is_zero() || intent.max_fee > limits.max_fee {
        return refuse(reasons::internal_transfer_max_fee_out_of_range(
            native.amount(intent.max_fee),
            native.amount(limits.max_fee),
        ));
    }
    limits.budget.check(intent.max_fee, native.amount(limits.total))?;
    freeze::check(state, intent)?;
    state.key(wallet.key).active()?;
    check_spent(wallet, requested)?;
    if let Some(submission) = &internal.submits {
        safe::check_internal_transfer(state, submission, requested, now)?;
    } else if let Some(call) = internal.allows {
        calls::check_internal_transfer(state, call, requested, now)?;
    } else if intent.call.is_some() {
        return refuse(reasons::internal_transfer_calls_contract());
    } else if wallet.network.has_own_node() {
        own_node::check_internal_transfer(state, requested)?;
    } else {
        check_destination(state, wallet, requested, &limits)?;
        fan_out::check(state, wallet, requested)?;
    }
    let to = state.active_wallet(internal.to)?;
    check_receiver(state, to)?;
    if internal.to != intent.wallet {
        to.check_not_rotated()?;
        safe::check_can_hold(state, internal.to, intent.asset)?;
    }
    let command = transfer::Command::RequestInternal(requested.clone().into());
    let events = state.decide_transfer(intent.transfer, command)?;
    Ok(events.and(holds::place(state, &TransferRequest::from(requested))?))
}

/// Refuses to cancel or bump a reverted internal transfer if the fee budget no longer covers that.
/// Other transfers pass.
pub(in crate::rules) fn check_budget(
    state: &State,
    request: &TransferRequest,
    now: Timestamp,
) -> Result<(), Refusal> {
    let Some(internal) = request.kind.automatic() else { return Ok(()) };
    let intent = &request.intent;
    let (budget, total) = if internal.rotation.is_some() {
        let limits = InternalTransferLimits::for_wallet(state, intent.wallet, now)?;
        (limits.budget, limits.total)
    } else {
        // An internal transfer that began before its wallet was rotated still counts toward the gas station's fee budget.
        let budget = state.fee_budgets.get(&intent.network()).cloned().unwrap_or_default();
        let total = gas_station(state, intent.network())
            .map_or(Amount::ZERO, |gas_station| gas_station.per_day);
        (budget.on(now), total)
    };
    budget.check_reopened(intent.transfer, intent.network().native_asset().amount(total))
}

/// Checks that an internal transfer has a permitted destination and is worth its fee.
fn check_destination(
    state: &State,
    wallet: &ActiveWallet,
    requested: &InternalRequested,
    limits: &InternalTransferLimits,
) -> Result<(), Refusal> {
    let sweeping_wallet = if is_rebalance(requested) {
        max_balance::check_excess(state, requested)?;
        requested.internal.to
    } else {
        limits.to
    };
    match gas_top_up_path(state, requested, sweeping_wallet)? {
        Some(address) => check_gas(state, wallet, &requested.intent, address, limits),
        // A Safe's transfer has no fee of its own, so it must be worth that of its submission.
        None if state.is_safe(requested.intent.wallet) => {
            check_economical(state, &Intent { max_fee: limits.max_fee, ..requested.intent.clone() })
        }
        None => check_economical(state, &requested.intent),
    }
}

/// Refuses to start a transfer that can empty its address while an automatic one has an earlier nonce
/// there. That one's fee bump would need the funds that this one reserves, and neither could confirm.
pub(in crate::rules) fn check_is_next(
    state: &State,
    request: &TransferRequest,
) -> Result<(), Refusal> {
    let intent = &request.intent;
    let can_empty = request.is_sweep() || (request.has_rotation_budget() && intent.subtract_fee);
    if !can_empty || !intent.network().funds().has_nonces() {
        return Ok(());
    }
    let reserved = &state.active_wallet(intent.wallet)?.funds.balance()?.reserved;
    let is_automatic = |id| state.request(id).is_ok_and(|it| it.kind.automatic().is_some());
    match reserved.iter().find(|(id, it)| it.from == request.sender() && is_automatic(**id)) {
        Some((earlier, _)) => refuse(reasons::address_has_open_transfer(*earlier)),
        None => Ok(()),
    }
}

/// Refuses a receiving wallet whose key is not active. An attacker may hold a quarantined key.
pub(crate) fn check_receiver(state: &State, to: &ActiveWallet) -> Result<(), Refusal> {
    let unusable = |Refusal { reason, .. }| {
        Refusal::new(ErrorCode::InternalTransfer, reasons::receiving_wallet_unusable(reason))
    };
    state.key(to.key).active().map(drop).map_err(unusable)
}

/// Returns whether the transfer moves the excess over a max balance to a colder wallet. Unlike
/// other internal transfers, it can have change.
fn is_rebalance(requested: &InternalRequested) -> bool {
    use AutomaticTransferKind as Kind;
    match requested.kind() {
        Kind::Rebalance => true,
        Kind::Sweep
        | Kind::Consolidation
        | Kind::FanOut
        | Kind::GasTopUp
        | Kind::Rotation
        | Kind::Allowance
        | Kind::SafeSubmission
        | Kind::Channel => false,
    }
}

/// Returns whether `path` is where a wallet pools funds that belong to no particular client: a
/// change address on UTXO networks, and otherwise the omnibus address.
pub(in crate::rules) fn is_pool_address(network: Network, path: AddressPath) -> bool {
    if network.funds().has_utxos() {
        path.branch == Branch::Change
    } else {
        path == AddressPath::OMNIBUS
    }
}

/// Validates an internal transfer's destination, and returns its path if the transfer is a gas
/// top-up: native asset sent to a deposit address to pay for sweeping a token.
///
/// Returns `None` if the transfer pools funds in `sweeping_wallet`, and refuses any other
/// destination. Ownership of the address is taken from the log here, and signers verify it by
/// deriving the address again.
fn gas_top_up_path(
    state: &State,
    requested: &InternalRequested,
    sweeping_wallet: WalletId,
) -> Result<Option<AddressPath>, Refusal> {
    let InternalRequested { intent, internal: InternalTransfer { from, to, .. } } = requested;
    let refuse_destination =
        || refuse(reasons::internal_transfer_destination_invalid(&intent.destination));
    let derived = state.active_wallet(*to)?.addresses.get(&intent.destination);
    let Some(DerivedAddress { path, .. }) = derived.copied() else { return refuse_destination() };
    let is_collected = *to == sweeping_wallet;
    let stays = *to == intent.wallet;
    let (is_allowed, gas_address) = if intent.network().funds().has_utxos() {
        (is_collected && is_pool_address(intent.network(), path), None)
    } else if path == AddressPath::OMNIBUS {
        // Funds are swept to the omnibus address, unless they are already there.
        (is_collected && !(stays && *from == AddressPath::OMNIBUS), None)
    } else {
        // A deposit address may receive only gas, and only from the same wallet's omnibus address.
        (stays && *from == AddressPath::OMNIBUS, Some(path))
    };
    if is_allowed { Ok(gas_address) } else { refuse_destination() }
}

/// Allows a gas top-up only where a token is waiting to be swept, or where a reorg has removed the
/// funds of a sweep, whose nonce must still be used.
///
/// All top-ups for one credited deposit, with their fees, must fit within the max fee, and each
/// within the budget, so that a compromised server can't scatter significant funds.
fn check_gas(
    state: &State,
    wallet: &ActiveWallet,
    intent: &Intent,
    address: AddressPath,
    limits: &InternalTransferLimits,
) -> Result<(), Refusal> {
    let tokens = &state.policy()?.tokens;
    let account = wallet.funds.balance()?.at(address);
    let waiting = account.assets.iter().find(|(asset, balance)| {
        let is_swept = tokens.get(**asset).is_some_and(|token| token.is_swept(balance.amount));
        (is_swept || balance.is_short())
            && balance.last.is_some_and(|deposit| intent.transfer.is_gas_for(deposit))
    });
    let Some((_, AssetBalance { top_up_cost, .. })) = waiting else {
        return refuse(reasons::gas_top_up_not_needed());
    };
    let left = limits.max_fee.saturating_sub(*top_up_cost);
    let cost = intent.amount.checked_add(intent.max_fee).filter(|cost| *cost <= left);
    let native = wallet.network.native_asset();
    match cost.filter(|_| intent.asset.is_native() && !intent.subtract_fee) {
        Some(cost) => limits.budget.check(cost, native.amount(limits.total)),
        None => refuse(reasons::gas_top_up_above_limit(native.amount(left))),
    }
}

/// Checks that an internal transfer is worth its fee. For the native asset, at least 20 times the
/// max fee must arrive. For a token, whose fee is paid in the native asset, the policy sets a
/// minimum amount.
fn check_economical(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let Intent { asset, amount, subtract_fee, max_fee, .. } = *intent;
    if asset.is_native() {
        if subtract_fee && max_fee <= max_internal_transfer_cost(amount) {
            return Ok(());
        }
        return refuse(reasons::internal_transfer_uneconomical(
            asset.amount(amount),
            asset.amount(max_fee),
        ));
    }
    let Some(token) = state.policy()?.tokens.get(asset) else {
        return refuse(reasons::token_not_in_policy(asset));
    };
    if !subtract_fee && token.is_swept(amount) {
        return Ok(());
    }
    refuse(reasons::token_sweep_invalid(asset.amount(token.min_sweep)))
}

/// Checks that the funds to spend are unreserved and cover the amount.
fn check_spent(wallet: &ActiveWallet, requested: &InternalRequested) -> Result<(), Refusal> {
    let InternalRequested { intent, internal: InternalTransfer { from, utxos: outpoints, .. } } =
        requested;
    match &wallet.funds {
        Funds::Utxos(utxos) => {
            // With another source it would count as a sweep, which can be canceled without a quorum.
            if *from != AddressPath::OMNIBUS {
                return refuse(reasons::internal_transfer_utxos_invalid());
            }
            let distinct: BTreeSet<_> = outpoints.iter().collect();
            let free_utxos = distinct.iter().filter_map(|outpoint| utxos.free.get(*outpoint));
            let sum =
                free_utxos.clone().try_fold(Amount::ZERO, |sum, utxo| sum.checked_add(utxo.amount));
            let is_enough = sum.is_some_and(|sum| {
                sum == intent.amount || (is_rebalance(requested) && sum > intent.amount)
            });
            if free_utxos.count() != outpoints.len() || !is_enough || outpoints.is_empty() {
                return refuse(reasons::internal_transfer_utxos_invalid());
            }
            if !intent.asset.is_native() {
                return refuse(reasons::internal_transfer_of_utxo_token());
            }
        }
        Funds::Balance(balance) => {
            // Balances are keyed by index alone. A path on another branch would debit the deposit
            // address with that index, while signers sign for an unrelated address.
            if wallet.addresses.at(*from).is_none() || *from != AddressPath::deposit(from.index) {
                return refuse(reasons::internal_transfer_source_unknown());
            }
            let free = balance.at(*from).balance_in(intent.asset).free();
            if !outpoints.is_empty() || intent.amount > free {
                return refuse(reasons::internal_transfer_exceeds_balance(
                    intent.asset.amount(free),
                ));
            }
        }
    }
    Ok(())
}

/// Checks that the rotation or the current policy still allows an internal transfer. Signers call
/// this before they sign.
pub(crate) fn check_allowed(
    state: &State,
    intent: &Intent,
    internal: &InternalTransfer,
) -> Result<(), Refusal> {
    if internal.rotation.is_some() {
        return state.active_wallet(intent.wallet)?.rotation().map(drop);
    }
    if internal.to != intent.wallet {
        let max_balance = max_balance::max_balance_of(state, intent.wallet, intent.asset)?;
        if max_balance.is_none_or(|max_balance| max_balance.colder != internal.to) {
            return refuse(reasons::rebalance_not_configured(intent.wallet, internal.to));
        }
    }
    if intent.network().has_own_node() {
        own_node::check_peer(state, intent)?;
    }
    check_gas_station_terms(state, intent)
}

/// Checks that the gas station of the paying wallet's pool pays the fee, within its max fee.
pub(in crate::rules) fn check_gas_station_terms(
    state: &State,
    intent: &Intent,
) -> Result<(), Refusal> {
    let max_fee = gas_station(state, intent.network())?.max_fee;
    let account = pools::gas_station_account(state, intent.wallet)?;
    if [intent.account, intent.fee_account] == [Some(account); 2] && intent.max_fee <= max_fee {
        return Ok(());
    }
    let max_fee = intent.network().native_asset().amount(max_fee);
    refuse(reasons::gas_station_terms_violated(account, max_fee))
}

/// Checks that an attempt of an automatic internal transfer spends exactly the UTXOs in its
/// request.
pub(in crate::rules) fn check_utxos(
    request: &TransferRequest,
    outpoints: &[OutPoint],
) -> Result<(), Refusal> {
    let Some(InternalTransfer { utxos, .. }) = request.kind.automatic() else {
        return Ok(());
    };
    let mut spent = outpoints.to_vec();
    let mut requested = utxos.clone();
    spent.sort_unstable();
    requested.sort_unstable();
    if spent == requested { Ok(()) } else { refuse(reasons::internal_transfer_utxos_changed()) }
}

/// Returns the wallet that a confirmed transfer credits. That excludes a consolidation, whose
/// output is recorded as change, and an automatic call, which moves no funds.
fn credited_wallet(request: &TransferRequest) -> Option<WalletId> {
    request.kind.receiver().filter(|_| !request.is_all_change() && !request.is_automatic_call())
}

/// Credits a confirmed internal transfer to the receiving wallet. Does nothing for other transfers.
pub(in crate::rules) fn arrive(
    state: &State,
    request: &TransferRequest,
    paid: Amount,
    outpoint: OutPoint,
) -> DecisionResult {
    let Some(to) = credited_wallet(request) else {
        return Ok(Events::default());
    };
    let from = request.intent.wallet;
    // Tokens in the spent UTXOs move along with them, except in a refill, where they return with
    // the change.
    let tokens = if request.is_automatic() {
        state.active_wallet(from)?.funds.reserved_tokens(request.intent.transfer)
    } else {
        AssetAmounts::new()
    };
    let transfer_posted =
        post_transfer(state, request, to, from, &with_tokens(request, paid, &tokens))?;
    let wallet = state.active_wallet(to)?;
    let path = balance_of(wallet, &request.intent.destination)?;
    let funds = if wallet.network.funds().has_utxos() {
        wallet::Command::AddUtxo(Utxo { outpoint, amount: paid, tokens, path })
    } else {
        let deposit = DepositId::derive(wallet.network, outpoint.txid.as_str());
        let asset = request.intent.asset;
        wallet::Command::Receive(FundsReceived { deposit, path, asset, amount: paid })
    };
    Ok(transfer_posted.and(state.decide_wallet(to, funds)?))
}

/// Returns the paid amount, followed by the tokens that moved in the same UTXOs.
fn with_tokens(
    request: &TransferRequest,
    paid: Amount,
    tokens: &AssetAmounts,
) -> Vec<(Asset, Amount)> {
    let tokens = tokens.iter().map(|(asset, sum)| (*asset, *sum));
    std::iter::once((request.intent.asset, paid)).chain(tokens).collect()
}

/// Posts the journal entries that move these amounts from wallet `credit` to wallet `debit`. A
/// transfer within one wallet needs none.
fn post_transfer(
    state: &State,
    request: &TransferRequest,
    debit: WalletId,
    credit: WalletId,
    moved: &[(Asset, Amount)],
) -> DecisionResult {
    if debit == credit {
        return Ok(Events::default());
    }
    let Intent { transfer, wallet, .. } = request.intent;
    let post = |&(asset, amount)| {
        let entries = vec![JournalEntry {
            debit: LedgerAccount::Custody(debit),
            credit: LedgerAccount::Custody(credit),
            amount,
            purpose: Purpose::InternalTransfer,
        }];
        state.decide_wallet(
            wallet,
            wallet::Command::PostTransfer(TransferPosted { transfer, asset, entries }),
        )
    };
    moved.iter().map(post).collect()
}

/// Reverses [`arrive`] after a reorg reverted the internal transfer.
pub(in crate::rules) fn undo(state: &State, payment: &ConfirmedTransfer) -> DecisionResult {
    let request = &payment.attempts.request;
    let paid = payment.confirmed.paid;
    let outpoint = payment.confirmed.outpoint();
    let Some(to) = credited_wallet(request) else {
        return Ok(Events::default());
    };
    let tokens = match &payment.spent {
        Some(SpentFunds::Utxos(utxos)) if request.is_automatic() => tokens_in(utxos.iter()),
        Some(SpentFunds::Utxos(_) | SpentFunds::Nonce(_)) | None => AssetAmounts::new(),
    };
    let moved = with_tokens(request, paid, &tokens);
    let transfer_posted = post_transfer(state, request, request.intent.wallet, to, &moved)?;
    let network = request.intent.network();
    let funds = if network.funds().has_utxos() {
        wallet::Command::RemoveUtxo(outpoint)
    } else {
        let deposit = DepositId::derive(network, outpoint.txid.as_str());
        let path = balance_of(state.active_wallet(to)?, &request.intent.destination)?;
        let asset = request.intent.asset;
        wallet::Command::Reverse(FundsReversed { deposit, path, asset, amount: paid })
    };
    Ok(transfer_posted.and(state.decide_wallet(to, funds)?))
}

/// Returns whether the on-chain location `locator`, such as `txid:vout`, belongs to one of our
/// internal transfers, and so is not a deposit.
pub(in crate::rules) fn is_internal_transfer(
    state: &State,
    network: Network,
    locator: &str,
) -> bool {
    state
        .internal_deposit_ids
        .contains(&DepositId::derive(network, DepositSeen::transaction(locator)))
}
