//! Rules for client accounts: opening one, the assets it may hold, and where its funds may go.
//!
//! An account is what we owe one client in one asset. Its ID is derived from the client and the
//! asset, so that a token deposit or a request for an address can find or open it. Further accounts
//! in a native asset have random IDs.
//!
//! All accounts of a client ID have the same [`AccountKind`]. Otherwise a client could verify one
//! balance in a proof of reserves while another is hidden in a house account.

use crate::{
    aggregates::{
        ledger::account::{self, AccountKind, NameRequested},
        transfers::intent::Intent,
    },
    rules::DecisionResult,
    state::State,
};
use strongroom_primitives::{
    AccountId, Asset, ClientId, ErrorCode, Refusal, Role, UserId, reasons,
};

/// The number of accounts from which on a client gets only its first in each asset. Limited because signers keep all accounts in memory.
const MAX_ACCOUNTS: u32 = 10_000;

/// Opens an account for a user, who must have the initiator role.
pub(in crate::rules) fn open_account(
    state: &State,
    id: AccountId,
    client: ClientId,
    asset: Asset,
    kind: AccountKind,
    initiator: UserId,
) -> DecisionResult {
    state.governance.in_force()?.may(initiator, &[Role::Initiator])?;
    if let Some(existing) = state.account_kind(client).filter(|existing| *existing != kind) {
        let reason = reasons::account_kind_mismatch(client, existing.name(), kind.name());
        return ErrorCode::AccountState.refuse(reason);
    }
    open_as(state, id, client, asset, kind)
}

/// Opens another account of the client's kind, without checking any role. Deposits use this to open
/// accounts in tokens.
pub(in crate::rules) fn open(
    state: &State,
    id: AccountId,
    client: ClientId,
    asset: Asset,
) -> DecisionResult {
    let kind = state.account_kind(client).unwrap_or(AccountKind::Client);
    open_as(state, id, client, asset, kind)
}

fn open_as(
    state: &State,
    id: AccountId,
    client: ClientId,
    asset: Asset,
    kind: AccountKind,
) -> DecisionResult {
    if !asset.is_native() {
        check_admitted(state, asset)?;
        let expected_id = AccountId::derive(client, asset);
        if id != expected_id {
            return ErrorCode::AccountState
                .refuse(reasons::token_account_id_mismatch(asset, expected_id.to_string()));
        }
    } else if strongroom_primitives::id::is_derived(id.0) && id != AccountId::derive(client, asset)
    {
        // Otherwise this account could take the ID of a token account, whose deposits would then be
        // credited in the native asset.
        return ErrorCode::AccountState.refuse(reasons::account_id_reserved_for_tokens());
    }
    // Deposits, siblings and gas stations need the derived account, so nothing may use up its place.
    let is_limited = id != AccountId::derive(client, asset);
    if is_limited && state.account_holders.get(&client).is_some_and(|count| *count >= MAX_ACCOUNTS)
    {
        return ErrorCode::CountLimit.refuse(reasons::account_limit_reached(client, MAX_ACCOUNTS));
    }
    state.decide_account(id, account::Command::Open { client, asset, kind })
}

/// Checks that an account of funds that compliance withholds from a client pays only the address
/// that compliance officers approved (`only_to`).
pub(in crate::rules) fn check_restricted(state: &State, intent: &Intent) -> Result<(), Refusal> {
    for id in intent.payers()? {
        let only_to = &state.active_account(id)?.only_to;
        if let Some(to) = only_to.as_ref().filter(|to| **to != intent.destination) {
            return ErrorCode::AccountRestricted
                .refuse(reasons::account_destination_restricted(to));
        }
    }
    Ok(())
}

/// Records that a regulator or an auditor requested a client's name. The log stores neither names
/// nor the response.
pub(in crate::rules) fn request_name(
    state: &State,
    id: AccountId,
    requested: NameRequested,
) -> DecisionResult {
    state.governance.in_force()?.may(requested.user, &[Role::Regulator, Role::Auditor])?;
    state.decide_account(id, account::Command::RequestName(requested))
}

/// Refuses tokens that the policy doesn't admit.
pub(in crate::rules) fn check_admitted(state: &State, asset: Asset) -> Result<(), Refusal> {
    let tokens = &state.policy()?.tokens;
    if asset.is_native() || tokens.get(asset).is_some() {
        return Ok(());
    }
    let reason = if tokens.0.contains_key(&asset) {
        reasons::nft_item_required(asset)
    } else {
        reasons::token_not_in_policy(asset)
    };
    ErrorCode::TokenUnknown.refuse(reason)
}

/// Returns the account to credit for a deposit to one of `owner`'s addresses: `owner` itself if the
/// asset matches, and otherwise the same client's account in `asset`.
pub fn credited_account(
    state: &State,
    owner: AccountId,
    asset: Asset,
) -> Result<AccountId, Refusal> {
    let account = state.active_account(owner)?;
    Ok(if account.asset == asset { owner } else { AccountId::derive(account.client, asset) })
}

/// Returns whether a deposit of `asset` can be credited to `account`.
///
/// An NFT is credited only if its account was opened beforehand. An attacker could otherwise send
/// thousands of worthless NFTs, each of which is a separate asset that stays in the log.
pub fn can_credit(state: &State, account: AccountId, asset: Asset) -> bool {
    asset.item().is_none() || state.accounts.contains_key(&account)
}
