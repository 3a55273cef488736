//! Segregation: an account's funds are only ever in the wallets of its [`Pool`] (decision 0088).
//!
//! Funds enter an account through an address, a book transfer or a service fee, and leave it through
//! a hold, a book transfer or a write-off. They move between wallets by refill, rebalancing or rotation. Each of
//! those decisions calls a check here.

use super::accounts;
use crate::{
    aggregates::{
        ledger::account::{AccountKind, AccountTotals},
        transfers::transfer::TransferRequest,
    },
    rules::{DecisionResult, Events, transfers::internal_transfers::gas_station},
    state::State,
};
use std::collections::BTreeMap;
use strongroom_primitives::{
    AccountId, Amount, Asset, ClientId, ErrorCode, Network, Pool, PoolKind, Reason, Refusal,
    WalletId, reasons,
};

fn refuse<T>(reason: Reason) -> Result<T, Refusal> {
    ErrorCode::PoolMismatch.refuse(reason)
}

fn account_pool(state: &State, account: AccountId) -> Result<Pool, Refusal> {
    Ok(state.pool_of(state.active_account(account)?.client))
}

/// Checks the pool of a client that is being created. One that already has accounts keeps its pool.
pub(in crate::rules) fn check_new_client(
    state: &State,
    client: ClientId,
    kind: AccountKind,
    pool: PoolKind,
) -> Result<(), Refusal> {
    let existing = state.pool_of(client).kind();
    if state.account_kind(client).is_some() && existing != pool {
        return refuse(reasons::client_pool_fixed(client, existing));
    }
    if pool == PoolKind::House && kind != AccountKind::House {
        return refuse(reasons::house_pool_requires_house_client());
    }
    Ok(())
}

/// Checks that a wallet on `network` can join `pool`.
pub(in crate::rules) fn check_new_wallet(
    state: &State,
    pool: Pool,
    network: Network,
) -> Result<(), Refusal> {
    if state.pool_of(pool.default_owner()) != pool {
        return refuse(reasons::dedicated_pool_not_found(pool.default_owner()));
    }
    if network.has_own_node() && !pool.is_omnibus() {
        return refuse(reasons::own_node_outside_omnibus_pool(network));
    }
    Ok(())
}

/// Opens the pool's gas station account on `network`, unless it is open or the policy names it.
pub(in crate::rules) fn open_gas_station(
    state: &State,
    pool: Pool,
    network: Network,
) -> DecisionResult {
    let (client, asset) = (pool.default_owner(), network.native_asset());
    let account = AccountId::derive(client, asset);
    if pool.is_omnibus() || state.accounts.contains_key(&account) {
        return Ok(Events::default());
    }
    accounts::open(state, account, client, asset)
}

/// Returns the account that pays for a wallet's internal transfers and fee subsidies.
///
/// The policy names it for the omnibus pool. In any other pool it is the native account of
/// [`Pool::default_owner`]. All pools of a network share its gas station's limits.
///
/// # Errors
///
/// Refuses if the network has no gas station, or if the policy names an account of another pool.
pub fn gas_station_account(state: &State, wallet: WalletId) -> Result<AccountId, Refusal> {
    let wallet = state.active_wallet(wallet)?;
    let named = gas_station(state, wallet.network)?.account;
    if !wallet.pool.is_omnibus() {
        return Ok(AccountId::derive(wallet.pool.default_owner(), wallet.network.native_asset()));
    }
    if account_pool(state, named).is_ok_and(|pool| !pool.is_omnibus()) {
        return refuse(reasons::gas_station_outside_omnibus_pool(named, wallet.network));
    }
    Ok(named)
}

/// Checks that `wallet` holds the funds of `account`.
pub(in crate::rules) fn check_account(
    state: &State,
    account: AccountId,
    wallet: WalletId,
) -> Result<(), Refusal> {
    let pool = account_pool(state, account)?;
    if pool == state.active_wallet(wallet)?.pool {
        return Ok(());
    }
    refuse(reasons::account_in_other_pool(account, pool.kind(), wallet))
}

/// Checks that funds may move between two wallets without a posting to any account.
pub(in crate::rules) fn check_wallets(
    state: &State,
    from: WalletId,
    to: WalletId,
) -> Result<(), Refusal> {
    if state.active_wallet(from)?.pool == state.active_wallet(to)?.pool {
        return Ok(());
    }
    refuse(reasons::wallets_in_different_pools(from, to))
}

/// Checks that all accounts of a book transfer are in one pool.
pub(in crate::rules) fn check_book_transfer(
    state: &State,
    mut accounts: impl Iterator<Item = AccountId>,
) -> Result<(), Refusal> {
    let Some(first) = accounts.next() else { return Ok(()) };
    let pool = account_pool(state, first)?;
    for other in accounts {
        if account_pool(state, other)? != pool {
            return refuse(reasons::book_transfer_crosses_pools(first, other));
        }
    }
    Ok(())
}

/// What one pool holds and owes of one asset according to the log, in base units.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct PoolCoverage {
    /// The total of the pool's wallets.
    pub held: Amount,
    /// The sums over its client accounts.
    pub clients: AccountTotals,
    /// The sums over its house accounts. In the omnibus pool, their total is the *operating float*.
    pub house: AccountTotals,
}

impl PoolCoverage {
    /// Computes the coverage of one pool and asset.
    pub fn new(state: &State, pool: Pool, asset: Asset) -> Self {
        let totals =
            |kind| state.pool_totals.get(&(pool, asset, kind)).copied().unwrap_or_default();
        let wallets = state.active_wallets().filter(|(_, wallet)| wallet.pool == pool);
        Self {
            held: wallets
                .map(|(_, wallet)| wallet.funds.total(asset))
                .fold(Amount::ZERO, Amount::saturating_add),
            clients: totals(AccountKind::Client),
            house: totals(AccountKind::House),
        }
    }

    /// Returns how much less the wallets hold than clients are owed.
    pub fn shortfall(&self) -> Amount {
        self.clients.total.saturating_sub(self.held)
    }
}

/// Returns the coverage of every asset that a pool holds or owes. Each NFT is an asset of its own.
pub fn pool_coverage(state: &State) -> BTreeMap<(Pool, Asset), PoolCoverage> {
    let mut all = BTreeMap::<_, PoolCoverage>::new();
    for (&(pool, asset, kind), &totals) in &state.pool_totals {
        let coverage = all.entry((pool, asset)).or_default();
        match kind {
            AccountKind::Client => coverage.clients = totals,
            AccountKind::House => coverage.house = totals,
        }
    }
    for (_, wallet) in state.active_wallets() {
        for asset in wallet.funds.assets(wallet.network.native_asset()) {
            let held = &mut all.entry((wallet.pool, asset)).or_default().held;
            *held = held.saturating_add(wallet.funds.total(asset));
        }
    }
    all.retain(|_, coverage| *coverage != PoolCoverage::default());
    all
}

/// Refuses a withdrawal or call from a house account that would leave its pool with less than the
/// pool's clients are owed. Other transfers pass.
///
/// A house balance overstates what the institution can take if clients have overdrafts, or if the
/// wallets have lost funds.
///
/// # Errors
///
/// [`ErrorCode::ClientsUncovered`], with the amount that would be missing.
pub fn check_clients_covered(state: &State, request: &TransferRequest) -> Result<(), Refusal> {
    let intent = &request.intent;
    let Some(id) = intent.account.filter(|_| request.kind.payment().is_some()) else {
        return Ok(());
    };
    let account = state.active_account(id)?;
    if account.kind != AccountKind::House {
        return Ok(());
    }
    let coverage = PoolCoverage::new(state, state.pool_of(account.client), intent.asset);
    // The house's holds include this one as soon as its request is in the log.
    let unplaced =
        request.held()?.remove(&id).filter(|_| !account.holds.contains_key(&intent.transfer));
    let leaving = coverage.house.locked.saturating_add(unplaced.unwrap_or_default());
    let missing = coverage.clients.total.saturating_sub(coverage.held.saturating_sub(leaving));
    if missing.is_zero() {
        return Ok(());
    }
    ErrorCode::ClientsUncovered
        .refuse(reasons::house_withdrawal_uncovers_clients(intent.asset.amount(missing)))
}
