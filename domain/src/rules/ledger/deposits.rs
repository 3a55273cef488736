//! Rules for deposits. The server first records a deposit that it sees in a block. The client and
//! the wallet are credited once the deposit has enough confirmations, has passed screening, and
//! observers (independent services with their own chain nodes) have attested to it. A reorg can
//! revert it.
//!
//! A deposit's *locator* is its on-chain location, such as `txid:vout`. Its ID is derived from
//! that, so it can be credited only once. Balance deposits have further rules, in
//! `balance_deposits.rs`.

use super::{
    accounts::{can_credit, check_admitted, credited_account, open},
    balance_deposits, capacity, issuer_freezes, unsolicited,
};
use crate::{
    aggregates::ledger::{
        account,
        deposit::{self, Deposit, DepositSeen},
        wallet::{self, ActiveWallet, FundsReceived, FundsReversed, Utxo, balance_of, path_of},
    },
    rules::{
        DecisionResult, Events,
        assurance::{gate, observers},
        compliance::screening,
        decide_on,
        transfers::{internal_transfers, own_node, safe},
    },
    state::{State, Stream},
};
use strongroom_primitives::{
    AssetAmounts, DepositId, ErrorCode, Network, OutPoint, Refusal, reasons,
};

/// Records a deposit that the server found on chain, unless it may already have been credited.
pub(in crate::rules) fn record_seen(
    state: &State,
    id: DepositId,
    seen: DepositSeen,
) -> DecisionResult {
    let network = state.active_wallet(seen.wallet)?.network;
    let height = seen.block.height;
    if state.may_have_pruned(id, network, height) {
        return ErrorCode::DepositState.refuse(reasons::deposit_block_pruned(height));
    }
    if state.has_deposit_in_block(id) {
        let corrected = correct_utxo_token(state, id, &seen)?;
        return Ok(record(state, id, seen)?.and(corrected));
    }
    // A reverted deposit can reappear with any amount and account, so it is checked like a new one.
    let superseded = balance_deposits::supersede(state, &seen)?;
    if seen.origin.is_balance() {
        return record_balance(state, id, seen, network);
    }
    gate::check_deposit(state, id, &seen)?;
    own_node::check_arrival(state, &seen)?;
    check_same_utxo(state, id, &seen)?;
    Ok(superseded.and(record(state, id, seen)?))
}

/// Replaces an unattested deposit of a token in a UTXO, if `seen` has other details in the same
/// block. This takes one entry: between a reversal and a new report, the UTXO could enter the wallet
/// without the token.
fn correct_utxo_token(state: &State, id: DepositId, seen: &DepositSeen) -> DecisionResult {
    let deposit = state.deposit(id);
    let Some(logged) = deposit.seen().filter(|logged| logged.is_utxo_token()) else {
        return Ok(Events::default());
    };
    // Honest nodes differ in whether they can determine a UTXO's source addresses.
    let mut expected = seen.clone();
    if seen.source_addresses.is_none() || logged.source_addresses.is_none() {
        expected.source_addresses.clone_from(&logged.source_addresses);
    }
    let is_misreported = seen.is_utxo_token() && logged.block == seen.block && *logged != expected;
    let native = DepositId::derive(seen.asset.network(), DepositSeen::transaction(&seen.locator));
    let is_correctable = deposit.is_waiting()
        && !state.reconciliation.attestations.was_attested(id)
        && !matches!(state.deposit(native), Deposit::Credited(_) | Deposit::Finalized);
    if !(is_misreported && is_correctable) {
        return Ok(Events::default());
    }
    let reverted = Deposit::Reverted(Box::new(logged.clone()));
    let seen_again = decide_on(Stream::Deposit(id), &reverted, deposit::Command::See(seen.clone()));
    Ok(state.decide_deposit(id, deposit::Command::Revert)?.and(seen_again?))
}

/// Records a balance deposit. Its block is already confirmed, so it is queued for screening at
/// once, and observers can read the balance before their nodes prune that block's state.
fn record_balance(
    state: &State,
    id: DepositId,
    seen: DepositSeen,
    network: Network,
) -> DecisionResult {
    balance_deposits::check(state, id, &seen)?;
    let recorded = record(state, id, seen.clone())?;
    let required = required_confirmations(state, network)?;
    let queue = deposit::Command::Credit { confirmations: required, required, is_cleared: false };
    Ok(recorded.and(decide_on(Stream::Deposit(id), &Deposit::Confirming(Box::new(seen)), queue)?))
}

/// Refuses a reverted deposit that reappears with different contents after a transfer has reserved
/// or spent its UTXO.
///
/// The wallet keeps the original UTXO in that case, so the client would be credited with funds that
/// no wallet receives.
fn check_same_utxo(state: &State, id: DepositId, seen: &DepositSeen) -> Result<(), Refusal> {
    let Deposit::Reverted(before) = state.deposit(id) else { return Ok(()) };
    let utxos = state.active_wallet(before.wallet)?.funds.utxos();
    let (Ok(utxos), Ok(utxo)) = (utxos, outpoint(before)) else { return Ok(()) };
    let is_same = (before.wallet, &before.address, before.amount)
        == (seen.wallet, &seen.address, seen.amount);
    if is_same || !utxos.gone.contains(&utxo) {
        return Ok(());
    }
    ErrorCode::DepositState.refuse(reasons::deposit_utxo_changed(&utxo))
}

/// Records a deposit, and opens the client's account in its token if necessary.
///
/// The deposit rests on the server's report alone, so its address, account and asset are first
/// checked against the log.
fn record(state: &State, id: DepositId, seen: DepositSeen) -> DecisionResult {
    let wallet = state.active_wallet(seen.wallet)?;
    if id != DepositId::derive(wallet.network, &seen.locator) {
        return ErrorCode::DepositState.refuse(reasons::deposit_id_mismatch());
    }
    unsolicited::check_not_change(state, &seen)?;
    let owner = unsolicited::address_owner(state, seen.wallet, &seen.address);
    let account = owner.map(|owner| credited_account(state, owner, seen.asset)).transpose()?;
    if account != Some(seen.account) {
        return ErrorCode::AddressState
            .refuse(reasons::deposit_address_mismatch(&seen.address, seen.account));
    }
    if !wallet.network.holds(seen.asset) {
        return ErrorCode::DepositState
            .refuse(reasons::deposit_asset_wrong_network(seen.asset, wallet.network));
    }
    check_admitted(state, seen.asset)?;
    safe::check_can_hold(state, seen.wallet, seen.asset)?;
    if seen.is_utxo_token()
        && seen.locator
            != DepositSeen::token_locator(DepositSeen::transaction(&seen.locator), seen.asset)
    {
        return ErrorCode::DepositState.refuse(reasons::deposit_token_locator_invalid());
    }
    // Otherwise it could take the ID of a token in the same output.
    if wallet.network.funds().has_utxos() && seen.asset.is_native() {
        outpoint(&seen)?;
    }
    if !can_credit(state, seen.account, seen.asset) {
        return ErrorCode::AccountState.refuse(reasons::credit_account_missing(seen.asset));
    }
    if seen.amount.is_zero() {
        return ErrorCode::AmountInvalid.refuse(reasons::deposit_amount_zero());
    }
    if internal_transfers::is_internal_transfer(state, wallet.network, &seen.locator) {
        return ErrorCode::InternalTransfer.refuse(reasons::deposit_is_internal_transfer());
    }
    let opened = match owner.filter(|_| !state.accounts.contains_key(&seen.account)) {
        Some(owner) => open(state, seen.account, state.active_account(owner)?.client, seen.asset)?,
        None => Events::default(),
    };
    Ok(opened.and(state.decide_deposit(id, deposit::Command::See(seen))?))
}

/// Returns a deposit's details as the server reported them. Refuses an unknown or finalized
/// deposit.
pub(in crate::rules) fn seen(state: &State, id: DepositId) -> Result<&DepositSeen, Refusal> {
    let refusal = |reason| Refusal::new(ErrorCode::DepositState, reason);
    let deposit = state.deposits.get(&id).ok_or_else(|| refusal(reasons::deposit_not_found(id)))?;
    let finalized = || refusal(reasons::deposit_already_finalized(id));
    deposit.seen().ok_or_else(finalized)
}

/// Credits a deposit. Until it has passed screening, fits in the ledger, and observers have
/// attested to it, this only records that it has enough confirmations.
pub(in crate::rules) fn credit(state: &State, id: DepositId, confirmations: u32) -> DecisionResult {
    let seen = seen(state, id)?;
    let is_cleared = screening::clears_deposit(state, id)?
        && capacity::check_deposit_fits(state, seen).is_ok()
        && observers::check_deposit_observed(state, id).is_ok();
    let required = required_confirmations(state, state.active_wallet(seen.wallet)?.network)?;
    let credit = deposit::Command::Credit { confirmations, required, is_cleared };
    let events = state.decide_deposit(id, credit)?;
    Ok(if is_cleared { events.and(credit_client(state, id, seen)?) } else { events })
}

fn required_confirmations(state: &State, network: Network) -> Result<u32, Refusal> {
    let policy = state.policy()?;
    policy.confirmations.get(&network).copied().ok_or_else(|| {
        let reason = reasons::confirmations_not_configured(network);
        Refusal::new(ErrorCode::PolicyInvalid, reason)
    })
}

/// Credits a confirmed deposit to the client's account and to the wallet.
fn credit_client(state: &State, id: DepositId, seen: &DepositSeen) -> DecisionResult {
    let DepositSeen { account, wallet, amount, .. } = *seen;
    let funds = received(state, id, seen)?;
    let credit = account::Command::Credit { account, deposit: id, wallet, amount };
    Ok(state.decide_account(account, credit)?.and(funds))
}

/// Returns the events that add a confirmed deposit to its wallet's funds.
pub(crate) fn received(state: &State, id: DepositId, seen: &DepositSeen) -> DecisionResult {
    let DepositSeen { wallet, asset, amount, .. } = *seen;
    let active_wallet = state.active_wallet(wallet)?;
    capacity::check_deposit_fits(state, seen)?;
    // A token's contract can report deposits that can't be spent, so stop crediting it while the
    // wallet has a shortfall.
    if !asset.is_native() && state.reconciliation.has_shortfall(wallet, asset) {
        return ErrorCode::DiscrepancyState
            .refuse(reasons::deposit_blocked_by_shortfall(wallet, asset));
    }
    let command = if !active_wallet.network.funds().has_utxos() {
        let path = balance_of(active_wallet, &seen.address)?;
        wallet::Command::Receive(FundsReceived { deposit: id, path, asset, amount })
    } else if asset.is_native() {
        wallet::Command::AddUtxo(utxo(state, active_wallet, seen)?)
    } else {
        // The UTXO is added, with its tokens, when the deposit of its native asset is credited.
        return Ok(Events::default());
    };
    let locked = issuer_freezes::lock_credited_deposit(state, seen)?;
    Ok(state.decide_wallet(wallet, command)?.and(locked))
}

fn outpoint(seen: &DepositSeen) -> Result<OutPoint, Refusal> {
    seen.locator.parse().map_err(|error: strongroom_primitives::TextError| {
        Refusal::new(
            ErrorCode::DepositState,
            reasons::deposit_outpoint_invalid().with_diagnostic(error),
        )
    })
}

/// Returns the token deposits in the same output as the native asset deposit `native`.
fn tokens_in_same_output<'a>(
    state: &'a State,
    native: &DepositSeen,
) -> Result<Vec<(DepositId, &'a DepositSeen)>, Refusal> {
    let network = native.asset.network();
    if !native.asset.is_native() || !network.funds().has_utxos() {
        return Ok(Vec::new());
    }
    let tokens = state.policy()?.tokens.on(network).filter_map(|(asset, _)| {
        let id = DepositId::derive(network, &DepositSeen::token_locator(&native.locator, asset));
        // Skip reverted deposits: a compromised server could invent a token deposit, and revert it
        // before observers check it.
        let deposit = state.deposits.get(&id).filter(|_| state.has_deposit_in_block(id))?;
        Some((id, deposit.seen()?))
    });
    Ok(tokens.collect())
}

/// Returns the uncredited token deposits in the same UTXO as the native asset deposit `seen`.
pub(crate) fn uncredited_tokens<'a>(
    state: &'a State,
    seen: &DepositSeen,
) -> Result<Vec<(DepositId, &'a DepositSeen)>, Refusal> {
    let tokens = tokens_in_same_output(state, seen)?.into_iter();
    Ok(tokens.filter(|(id, _)| state.deposit(*id).is_waiting()).collect())
}

/// Returns the tokens with which the deposit `seen` would add its UTXO to the wallet. Empty unless it
/// is the native asset of a UTXO.
///
/// # Errors
///
/// Refuses before the genesis entry.
pub fn utxo_tokens(state: &State, seen: &DepositSeen) -> Result<AssetAmounts, Refusal> {
    let tokens = tokens_in_same_output(state, seen)?.into_iter();
    Ok(tokens.map(|(_, token)| (token.asset, token.amount)).collect())
}

/// Builds the UTXO of a native asset deposit, including the tokens in the same output.
fn utxo(state: &State, wallet: &ActiveWallet, seen: &DepositSeen) -> Result<Utxo, Refusal> {
    Ok(Utxo {
        outpoint: outpoint(seen)?,
        amount: seen.amount,
        tokens: utxo_tokens(state, seen)?,
        path: path_of(wallet, &seen.address)?,
    })
}

/// Reverts a deposit that a reorg removed. If it was credited, debits the account even if that
/// creates an overdraft.
pub(in crate::rules) fn revert(state: &State, id: DepositId) -> DecisionResult {
    let seen = seen(state, id)?;
    let events = state.decide_deposit(id, deposit::Command::Revert)?;
    if !matches!(state.deposit(id), Deposit::Credited(_)) {
        return Ok(events);
    }
    let DepositSeen { account, wallet, asset, amount, .. } = *seen;
    let active_wallet = state.active_wallet(wallet)?;
    let funds = if !active_wallet.network.funds().has_utxos() {
        let path = balance_of(active_wallet, &seen.address)?;
        let reversed = FundsReversed { deposit: id, path, asset, amount };
        let unlocked = issuer_freezes::unlock_reverted_deposit(state, seen)?;
        state.decide_wallet(wallet, wallet::Command::Reverse(reversed))?.and(unlocked)
    } else if asset.is_native() {
        state.decide_wallet(wallet, wallet::Command::RemoveUtxo(outpoint(seen)?))?
    } else {
        Events::default()
    };
    let reverse = account::Command::Reverse { account, deposit: id, wallet, amount };
    Ok(events.and(state.decide_account(account, reverse)?).and(funds))
}
