//! Rules for issuer freezes: a token's issuer prevents one of our addresses from sending the token.
//!
//! Withdrawals are paid from a pool, so a client could withdraw frozen tokens at the expense of other
//! clients. The frozen amount is therefore locked in the account of the address's owner. Locking
//! rests on the server's report alone, because it moves no funds. Unlocking takes a finalized
//! transfer out of the address, which observers attest, or a quorum (decision 0072).

use super::accounts;
use crate::{
    aggregates::{
        ledger::{
            account::{self, AccountEvent, FrozenChanged},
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
    client: ClientId,
    /// The token account of the address's owner. It may not exist for an omnibus address.
    pub(crate) account: AccountId,
    pub(crate) recorded: AssetBalance,
    /// The locked amount, or `None` if the address isn't frozen.
    pub(crate) frozen: Option<Amount>,
}

impl TokenBalance {
    /// Refuses an unknown address, and a wallet on a UTXO network.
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

    /// Sets the frozen amount in both the wallet and the account. `None` ends the freeze.
    pub(crate) fn set_frozen(&self, state: &State, frozen: Option<Amount>) -> DecisionResult {
        let Self { wallet, path, asset, client, account, .. } = *self;
        if frozen == self.frozen {
            return Ok(Events::default());
        }
        let event: WalletEvent = match frozen {
            Some(amount) => BalanceFrozen { path, asset, amount }.into(),
            None => BalanceUnfrozen { path, asset }.into(),
        };
        let before = self.frozen.unwrap_or_default();
        let after = frozen.unwrap_or_default();
        let locked = if state.accounts.contains_key(&account) {
            state.decide_account(account, account::Command::ChangeFrozen { before, after })?
        } else {
            let changed = AccountEvent::from(FrozenChanged { frozen: after });
            let opened = accounts::open(state, account, client, asset)?;
            opened.and(Events::one(Stream::Account(account), changed))
        };
        Ok(Events::one(Stream::Wallet(wallet), event).and(locked))
    }
}

/// Returns the amount of `asset` that is frozen at an address, or `None` if the address isn't frozen.
fn frozen_at(state: &State, wallet: WalletId, address: &Address, asset: Asset) -> Option<Amount> {
    let wallet = state.active_wallet(wallet).ok().filter(|_| !asset.is_native())?;
    wallet.funds.balance().ok()?.frozen_at(wallet.addresses.get(address)?.path, asset)
}

/// Locks an address's whole balance of a token. Repeating the command never lowers the lock.
pub(in crate::rules) fn freeze(
    state: &State,
    wallet: WalletId,
    address: &Address,
    asset: Asset,
) -> DecisionResult {
    let balance = TokenBalance::find(state, wallet, address, asset)?;
    accounts::check_admitted(state, asset)?;
    let is_token = !asset.is_native() && asset.item().is_none();
    // An empty omnibus address counts too, because sweeps into it must stop.
    let is_in_use = !balance.recorded.amount.is_zero() || balance.path == AddressPath::OMNIBUS;
    if !is_token || !is_in_use || !state.active_wallet(wallet)?.network.holds(asset) {
        return ErrorCode::WalletFunds.refuse(reasons::nothing_to_freeze(address, asset));
    }
    balance.set_frozen(state, balance.frozen.max(Some(balance.recorded.amount)))
}

/// Adjusts the lock when a deposit at a frozen address is credited or reverted. `change` combines the
/// frozen amount with the deposit's. Some tokens, such as USDT, still let a frozen address receive.
pub(in crate::rules) fn follow_deposit(
    state: &State,
    seen: &DepositSeen,
    change: fn(Amount, Amount) -> Amount,
) -> DecisionResult {
    let Some(frozen) = frozen_at(state, seen.wallet, &seen.address, seen.asset) else {
        return Ok(Events::default());
    };
    let balance = TokenBalance::find(state, seen.wallet, &seen.address, seen.asset)?;
    balance.set_frozen(state, Some(change(frozen, seen.amount)))
}

/// Ends a freeze if finalizing transfer `id` proves that frozen tokens have left their address.
///
/// A sweep from before the freeze proves nothing, and neither does one that isn't finalized. So the
/// lock stays while the address's balance and its other confirmed transfers account for all of it.
pub(in crate::rules) fn follow_finalized(state: &State, id: TransferId) -> DecisionResult {
    let confirmed = |id: &TransferId| {
        let Transfer::Confirmed(payment) = state.transfer(*id) else { return None };
        let request = &payment.attempts.request;
        let source = (request.intent.wallet, request.sender(), request.intent.asset);
        Some((source, payment.confirmed.paid))
    };
    let Some((source @ (wallet, path, asset), _)) = confirmed(&id) else {
        return Ok(Events::default());
    };
    let address = state.active_wallet(wallet)?.addresses.at(path);
    let frozen = address.and_then(|address| frozen_at(state, wallet, address, asset));
    let (Some(address), Some(frozen)) = (address, frozen) else { return Ok(Events::default()) };
    let balance = TokenBalance::find(state, wallet, address, asset)?;
    let others = state.open_transfers.iter().filter(|other| **other != id).filter_map(confirmed);
    let unfinalized = others.filter(|(other, _)| *other == source).map(|(_, paid)| paid);
    if unfinalized.fold(balance.recorded.amount, Amount::saturating_add) >= frozen {
        return Ok(Events::default());
    }
    balance.set_frozen(state, None)
}

/// Checks that no issuer freeze prevents a transfer's first attempt. Later attempts aren't checked,
/// because the transfer may then be signed already, and its nonce would block the wallet.
///
/// # Errors
///
/// [`ErrorCode::Frozen`] for an internal transfer to a frozen address, for a withdrawal whose
/// account can no longer cover all its holds, and for paying out a held deposit that may be frozen.
pub fn check_issuer_freeze(state: &State, request: &TransferRequest) -> Result<(), Refusal> {
    let Intent { account, asset, destination, .. } = &request.intent;
    if let Some(to) = request.kind.receiver() {
        if frozen_at(state, to, destination, *asset).is_none() {
            return Ok(());
        }
        return ErrorCode::Frozen
            .refuse(reasons::destination_frozen_by_issuer(destination, *asset));
    }
    let account = state.active_account(*account)?;
    // A deposit that compliance holds may be among the frozen tokens, but the lock is in the
    // client's own account.
    if account.only_to.is_some()
        && let Ok(own) = state.active_account(AccountId::derive(account.client, *asset))
        && !own.frozen.is_zero()
    {
        return ErrorCode::Frozen
            .refuse(reasons::held_deposit_may_be_frozen(asset.amount(own.frozen)));
    }
    if account.frozen <= account.without_holds() {
        return Ok(());
    }
    ErrorCode::Frozen.refuse(reasons::withdrawals_exceed_unfrozen(asset.amount(account.frozen)))
}
