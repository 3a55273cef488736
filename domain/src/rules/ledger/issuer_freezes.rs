//! Rules for issuer freezes: a token's issuer, such as Tether, blocks one of our addresses from
//! sending the token.
//!
//! Suppose that a client deposits 100 USDT, and the issuer freezes the deposit address before we
//! sweep it. Withdrawals are paid from the omnibus address, so the client could still withdraw 100
//! USDT, at other clients' expense. To prevent that, we record the frozen amount twice: the wallet
//! marks it as *frozen* at the address, and the account of the address's owner *locks* it.
//!
//! 1. [`freeze`] starts a freeze. The server's report suffices, because a lock moves no funds.
//! 2. [`lock_credited_deposit`] and [`unlock_reverted_deposit`] keep the amount up to date.
//! 3. [`check_issuer_freeze`] refuses the transfers that a freeze affects.
//! 4. [`unfreeze_if_tokens_left`] ends it once a finalized transfer, which observers attest, has
//!    moved frozen tokens. A quorum can also end it: see `proposal_kinds/frozen_balance.rs`.
//!
//! Decision 0072 discusses the alternatives.

use super::accounts;
use crate::{
    aggregates::{
        ledger::{
            account::{self, AccountEvent, ActiveAccount, FrozenChanged},
            deposit::DepositSeen,
            wallet::{AssetBalance, BalanceFrozen, BalanceUnfrozen, WalletEvent, path_of},
        },
        transfers::{
            intent::Intent,
            transfer::{Transfer, TransferRequest},
        },
    },
    rules::{DecisionResult, Events},
    state::{State, Stream},
};
use strongroom_primitives::{
    AccountId, Address, AddressPath, Amount, Asset, ClientId, ErrorCode, Refusal, TransferId,
    WalletId, reasons,
};

/// One token's balance at one address, with the account in which a freeze locks it.
pub(crate) struct TokenBalance {
    wallet: WalletId,
    pub(crate) path: AddressPath,
    asset: Asset,
    /// The owner of the address.
    client: ClientId,
    /// The token account of the address's owner. It may not exist for an omnibus address.
    pub(crate) account: AccountId,
    /// The balance according to the log, including any frozen tokens.
    pub(crate) recorded: AssetBalance,
    /// The frozen amount, or `None` if the address isn't frozen. An empty address can be frozen too.
    pub(crate) frozen: Option<Amount>,
}

impl TokenBalance {
    /// Looks up the balance. Refuses an unknown address, and a wallet on a UTXO network.
    pub(crate) fn find(
        state: &State,
        wallet: WalletId,
        address: &Address,
        asset: Asset,
    ) -> Result<Self, Refusal> {
        let active_wallet = state.active_wallet(wallet)?;
        let balance = active_wallet.funds.balance()?;
        let path = path_of(active_wallet, address)?;
        let Some((_, Some(owner))) = active_wallet.address_at(path) else {
            return ErrorCode::AddressState.refuse(reasons::address_not_in_wallet(address));
        };
        let client = state.active_account(owner)?.client;
        let account = AccountId::derive(client, asset);
        let recorded = balance.at(path).balance_in(asset);
        let frozen = balance.frozen_at(path, asset);
        Ok(Self { wallet, path, asset, client, account, recorded, frozen })
    }

    /// Returns the events that set the frozen amount in both the wallet and the account. `None` ends
    /// the freeze.
    pub(crate) fn set_frozen(&self, state: &State, frozen: Option<Amount>) -> DecisionResult {
        if frozen == self.frozen {
            return Ok(Events::default());
        }
        let Self { wallet, path, asset, .. } = *self;
        let wallet_event: WalletEvent = match frozen {
            Some(amount) => BalanceFrozen { path, asset, amount }.into(),
            None => BalanceUnfrozen { path, asset }.into(),
        };
        let account_events = self.set_account_lock(state, frozen.unwrap_or(Amount::ZERO))?;
        Ok(Events::one(Stream::Wallet(wallet), wallet_event).and(account_events))
    }

    /// Sets this address's part of the account's lock, which sums all of the owner's addresses.
    fn set_account_lock(&self, state: &State, after: Amount) -> DecisionResult {
        let Self { asset, client, account, .. } = *self;
        if state.accounts.contains_key(&account) {
            let before = self.frozen.unwrap_or(Amount::ZERO);
            return state.decide_account(account, account::Command::ChangeFrozen { before, after });
        }
        // An account can't take a command in the decision that opens it, so build its event here.
        let opened = accounts::open(state, account, client, asset)?;
        let locked = AccountEvent::from(FrozenChanged { frozen: after });
        Ok(opened.and(Events::one(Stream::Account(account), locked)))
    }
}

/// Returns the amount of `asset` that is frozen at an address, or `None` if the address isn't frozen.
fn frozen_at(state: &State, wallet: WalletId, address: &Address, asset: Asset) -> Option<Amount> {
    if asset.is_native() {
        return None;
    }
    let wallet = state.active_wallet(wallet).ok()?;
    let path = wallet.addresses.get(address)?.path;
    wallet.funds.balance().ok()?.frozen_at(path, asset)
}

/// Freezes an address's whole balance of a token.
pub(in crate::rules) fn freeze(
    state: &State,
    wallet: WalletId,
    address: &Address,
    asset: Asset,
) -> DecisionResult {
    let balance = TokenBalance::find(state, wallet, address, asset)?;
    accounts::check_admitted(state, asset)?;
    let is_fungible_token = !asset.is_native() && asset.item().is_none();
    // An empty omnibus address counts too, because sweeps into it must stop.
    let is_in_use = !balance.recorded.amount.is_zero() || balance.path == AddressPath::OMNIBUS;
    if !is_fungible_token || !is_in_use || !state.active_wallet(wallet)?.network.holds(asset) {
        return ErrorCode::WalletFunds.refuse(reasons::nothing_to_freeze(address, asset));
    }
    // The server alone must not unlock funds, so a repeated report never lowers the amount.
    let already_frozen = balance.frozen.unwrap_or(Amount::ZERO);
    balance.set_frozen(state, Some(already_frozen.max(balance.recorded.amount)))
}

/// Locks a deposit that is being credited, if its address is frozen. Some tokens, such as USDT, still
/// let a frozen address receive.
pub(super) fn lock_credited_deposit(state: &State, deposit: &DepositSeen) -> DecisionResult {
    adjust_if_frozen(state, deposit, |frozen| frozen.saturating_add(deposit.amount))
}

/// Removes a deposit that a reorg reverted from the frozen amount. The address stays frozen even at
/// zero, so that a falsely reported reorg can't end a freeze.
pub(super) fn unlock_reverted_deposit(state: &State, deposit: &DepositSeen) -> DecisionResult {
    adjust_if_frozen(state, deposit, |frozen| frozen.saturating_sub(deposit.amount))
}

fn adjust_if_frozen(
    state: &State,
    deposit: &DepositSeen,
    adjust: impl FnOnce(Amount) -> Amount,
) -> DecisionResult {
    let Some(frozen) = frozen_at(state, deposit.wallet, &deposit.address, deposit.asset) else {
        return Ok(Events::default());
    };
    let balance = TokenBalance::find(state, deposit.wallet, &deposit.address, deposit.asset)?;
    balance.set_frozen(state, Some(adjust(frozen)))
}

/// Returns whether a confirmed transfer spent a token that is now frozen at its sender's address.
pub(in crate::rules) fn is_from_frozen_address(state: &State, id: TransferId) -> bool {
    let Transfer::Confirmed(payment) = state.transfer(id) else { return false };
    let request = &payment.attempts.request;
    let Intent { wallet, asset, .. } = request.intent;
    let balance = state.active_wallet(wallet).and_then(|wallet| wallet.funds.balance());
    balance.is_ok_and(|balance| balance.frozen_at(request.sender(), asset).is_some())
}

/// Ends a freeze if the transfer that is being finalized moved frozen tokens, which proves that the
/// issuer has unblocked the address.
///
/// Not every transfer from the address proves that. One that was confirmed before the freeze moved
/// other tokens, and leaves the whole frozen amount behind.
pub(in crate::rules) fn unfreeze_if_tokens_left(
    state: &State,
    finalized: TransferId,
) -> DecisionResult {
    let Transfer::Confirmed(payment) = state.transfer(finalized) else {
        return Ok(Events::default());
    };
    let request = &payment.attempts.request;
    let Intent { wallet, asset, .. } = request.intent;
    let Some(address) = state.active_wallet(wallet)?.addresses.at(request.sender()) else {
        return Ok(Events::default());
    };
    let Some(frozen) = frozen_at(state, wallet, address, asset) else {
        return Ok(Events::default());
    };
    let balance = TokenBalance::find(state, wallet, address, asset)?;

    // The log deducts a transfer once it is confirmed, but only a finalized one counts as proof. So
    // add back the others.
    let mut may_remain = balance.recorded.amount;
    for &id in &state.open_transfers {
        if id != finalized
            && let Transfer::Confirmed(other) = state.transfer(id)
            && spend_same_balance(request, &other.attempts.request)
        {
            may_remain = may_remain.saturating_add(other.confirmed.paid);
        }
    }
    if may_remain >= frozen {
        return Ok(Events::default());
    }
    balance.set_frozen(state, None)
}

/// Whether two transfers send the same asset from the same address.
fn spend_same_balance(a: &TransferRequest, b: &TransferRequest) -> bool {
    a.intent.wallet == b.intent.wallet
        && a.sender() == b.sender()
        && a.intent.asset == b.intent.asset
}

/// Checks that no issuer freeze prevents a transfer's first attempt. Later attempts aren't checked,
/// because the transfer may then be signed already, and its nonce would block the wallet.
///
/// # Errors
///
/// [`ErrorCode::Frozen`] for an internal transfer to a frozen address, for a withdrawal whose
/// account can no longer cover all its holds, and for paying out a held deposit that may be frozen.
pub fn check_issuer_freeze(state: &State, request: &TransferRequest) -> Result<(), Refusal> {
    let Intent { asset, destination, .. } = &request.intent;
    if let Some(receiving_wallet) = request.kind.receiver() {
        return check_destination(state, receiving_wallet, destination, *asset);
    }
    let account = state.active_account(request.intent.require_account()?)?;
    check_held_deposit(state, account, *asset)?;
    check_holds_covered(account, *asset)
}

/// Refuses to move tokens to one of our frozen addresses, where they would be stuck.
fn check_destination(
    state: &State,
    wallet: WalletId,
    address: &Address,
    asset: Asset,
) -> Result<(), Refusal> {
    if frozen_at(state, wallet, address, asset).is_some() {
        return ErrorCode::Frozen.refuse(reasons::destination_frozen_by_issuer(address, asset));
    }
    Ok(())
}

/// Refuses to pay out a deposit that compliance holds while its client has any frozen tokens.
///
/// Such a deposit is in a separate account, but a freeze locks only the client's main account. The
/// deposit may still be among the frozen tokens.
fn check_held_deposit(state: &State, account: &ActiveAccount, asset: Asset) -> Result<(), Refusal> {
    let is_held_deposit = account.only_to.is_some();
    if is_held_deposit
        && let Ok(main_account) = state.active_account(AccountId::derive(account.client, asset))
        && !main_account.frozen.is_zero()
    {
        let frozen = asset.amount(main_account.frozen);
        return ErrorCode::Frozen.refuse(reasons::held_deposit_may_be_frozen(frozen));
    }
    Ok(())
}

/// Refuses a withdrawal unless the account's balance covers both its lock and its holds (the funds
/// reserved for pending withdrawals). A freeze can begin after the holds were placed.
fn check_holds_covered(account: &ActiveAccount, asset: Asset) -> Result<(), Refusal> {
    if account.frozen > account.without_holds() {
        let frozen = asset.amount(account.frozen);
        return ErrorCode::Frozen.refuse(reasons::withdrawals_exceed_unfrozen(frozen));
    }
    Ok(())
}
