//! Prevents a double payment after a withdrawal on a UTXO network was canceled on chain.
//!
//! A cancellation transaction spends the withdrawal's inputs back to the wallet, and the account is
//! refunded. A compromised server could report one falsely while the payment confirms. So the
//! account's next withdrawals must spend an output of the cancellation, which makes them invalid
//! unless it really happened. See [`crate::Cancellations`].

use crate::{
    aggregates::transfers::{cancellation::Returned, intent::Intent, transfer::TransferRequest},
    state::State,
};
use std::collections::BTreeSet;
use strongroom_primitives::{
    AccountId, Amount, ErrorCode, OutPoint, Refusal, Txid, WalletId, reasons,
};

/// Returns the refunds that the account must spend first. Excludes retired wallets, which hold only
/// what sweeps left behind.
fn refunds_to_spend(state: &State, account: AccountId) -> Vec<Returned> {
    let is_retired = |wallet: WalletId| {
        let active_wallet = state.active_wallet(wallet).ok();
        let key =
            active_wallet.and_then(|active_wallet| state.key(active_wallet.key).existing().ok());
        key.is_some_and(|key| key.retired)
    };
    let outputs = state.cancellations.refunds(account);
    outputs.copied().filter(|returned| !is_retired(returned.wallet)).collect()
}

/// Refuses a withdrawal if the outputs that the account must spend first are all in other wallets.
pub(crate) fn check_wallet(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let outputs = refunds_to_spend(state, intent.require_account()?);
    let wallets: BTreeSet<_> = outputs.iter().map(|returned| returned.wallet).collect();
    let Some(other) = wallets.first().filter(|_| !wallets.contains(&intent.wallet)) else {
        return Ok(());
    };
    ErrorCode::Cancellation.refuse(reasons::refund_in_other_wallet(*other))
}

/// Refuses a withdrawal's first attempt unless it spends an output of each transaction in
/// [`crate::Cancellations::required_parents`].
pub(crate) fn check_utxos(
    state: &State,
    request: &TransferRequest,
    utxos: &[OutPoint],
) -> Result<(), Refusal> {
    if request.is_internal() {
        return Ok(());
    }
    let (account, wallet) = (request.intent.require_account()?, request.intent.wallet);
    let needed = state.cancellations.required_parents(account, wallet);
    let missing = |id: &&Txid| !utxos.iter().any(|utxo| utxo.txid == **id);
    let Some(id) = needed.into_iter().find(missing) else { return Ok(()) };
    ErrorCode::Cancellation.refuse(reasons::refund_output_not_spent(id))
}

/// Refuses a book transfer of funds that a cancellation refunded.
///
/// The receiving account would not have to spend the cancellation's outputs, so its withdrawals
/// would be valid even if the cancellation was falsely reported.
pub(crate) fn check_book_transfer(
    state: &State,
    account: AccountId,
    amount: Amount,
) -> Result<(), Refusal> {
    let active_account = state.active_account(account)?;
    // Funds on hold don't count, because their payment may have been signed with other inputs
    // before the cancellation.
    let available = active_account.available();
    let outputs = refunds_to_spend(state, account);
    let subtract = |rest: Amount, returned: &Returned| rest.checked_sub(returned.amount);
    let bookable = outputs.iter().try_fold(available, subtract).unwrap_or_default();
    if amount <= bookable {
        return Ok(());
    }
    ErrorCode::Cancellation
        .refuse(reasons::refund_blocks_book_transfer(active_account.asset.amount(bookable)))
}
