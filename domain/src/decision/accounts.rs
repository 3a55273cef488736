//! Rules for client accounts: opening one, the assets it may hold, and where its funds may go.

use super::DecisionResult;
use crate::{
    AccountId, Asset, ClientId, ErrorCode, Intent, Refusal, State, UserId,
    account::{self, NameRequested},
    governance::Role,
};

/// The most accounts of a client, because signers keep them all in memory.
const MAX_ACCOUNTS: u32 = 10_000;

pub(super) fn open_account(
    state: &State,
    id: AccountId,
    client: ClientId,
    asset: Asset,
    initiator: UserId,
) -> DecisionResult {
    state.governance.in_force()?.may(initiator, &[Role::Initiator])?;
    open(state, id, client, asset)
}

pub(super) fn open(state: &State, id: AccountId, client: ClientId, asset: Asset) -> DecisionResult {
    if !asset.is_native() {
        check_admitted(state, asset)?;
        let expected_id = AccountId::derive(client, asset);
        if id != expected_id {
            let reason = format!("the client's account in {asset} has the id {expected_id}");
            return ErrorCode::AccountState.refuse(reason);
        }
    } else if crate::id::is_derived(id.0) {
        // Otherwise it could take the id of an account in a token, and get its deposits as native
        // coins.
        let reason = "ids of UUID version 8 are for accounts in tokens: use a random one";
        return ErrorCode::AccountState.refuse(reason);
    }
    // Deposits open accounts in tokens, and must not be refused. There can't be many of these,
    // because the policy names the tokens.
    let is_limited = asset.is_native() || asset.item().is_some();
    if is_limited && state.account_holders.get(&client).is_some_and(|count| *count >= MAX_ACCOUNTS)
    {
        let reason = format!("client {client} has {MAX_ACCOUNTS} accounts, and can't have more");
        return ErrorCode::CountLimit.refuse(reason);
    }
    state.decide_account(id, account::Command::Open { client, asset })
}

/// Checks that money which was held from a client goes where compliance officers said.
pub(super) fn check_restricted(state: &State, intent: &Intent) -> Result<(), Refusal> {
    for id in intent.payers() {
        let only_to = &state.active_account(id)?.only_to;
        if let Some(to) = only_to.as_ref().filter(|to| **to != intent.destination) {
            let reason = format!("the money in account {id} can only go to {to}");
            return ErrorCode::AccountRestricted.refuse(reason);
        }
    }
    Ok(())
}

/// Records that a supervisor asked for a client's name. The log has neither names nor the response.
pub(super) fn request_name(
    state: &State,
    id: AccountId,
    requested: NameRequested,
) -> DecisionResult {
    state.governance.in_force()?.may(requested.user, &[Role::Regulator, Role::Auditor])?;
    state.decide_account(id, account::Command::RequestName(requested))
}

/// Refuses tokens that the policy doesn't admit.
pub(super) fn check_admitted(state: &State, asset: Asset) -> Result<(), Refusal> {
    let tokens = &state.policy()?.tokens;
    if asset.is_native() || tokens.get(asset).is_some() {
        return Ok(());
    }
    let reason = if tokens.0.contains_key(&asset) {
        format!("{asset} is a collection: name one of its items, such as {asset}#1")
    } else {
        format!("the policy doesn't admit {asset}: a quorum must add the token first")
    };
    ErrorCode::TokenUnknown.refuse(reason)
}

/// Returns the account that gets a deposit at an address of account `owner`. For a token, this is
/// the same client's account in that token.
pub fn credited_account(
    state: &State,
    owner: AccountId,
    asset: Asset,
) -> Result<AccountId, Refusal> {
    let account = state.active_account(owner)?;
    Ok(if account.asset == asset { owner } else { AccountId::derive(account.client, asset) })
}

/// Whether a client can be credited with an asset. Anybody can send thousands of worthless items of a collection, and
/// each is an asset of its own that stays in the log. So an item counts only if the client's account in it was opened
/// before.
pub fn can_credit(state: &State, account: AccountId, asset: Asset) -> bool {
    asset.item().is_none() || state.accounts.contains_key(&account)
}
