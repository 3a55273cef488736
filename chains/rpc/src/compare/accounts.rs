//! Reconciliation on account-based networks: compares each address's on-chain balances with those
//! that the event log records.
//!
//! Nodes without historical state read a balance at an unknown block within a range. A deposit or
//! transfer in that range may or may not be included, so it causes neither a shortfall nor a
//! surplus.
//!
//! A transfer is *booked* once the log records it as confirmed and deducts it from the wallet's
//! funds. An *attempt* is one of its transactions, such as the original or a fee bump. An *item* is
//! an NFT.

use super::{
    AddressSelection, COPY_BATCH, FundsLocation, ScanBreadth, ScanResult, Surplus, active_wallet,
    add,
};
use crate::{
    ChainNode, LosingOutcome, NftCandidates, NodeError, OnChainBalance, ReadState,
    TransactionStatus,
};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Asset, Network, State, TransferId, WalletId,
    deposit::BalanceKey,
    transfer::{Attempts, Transfer},
    wallet::{ChainAccount, Reservation, SpentFunds},
};
use tokio::task::yield_now;

/// A copy of the log's records about the selected addresses of one network.
#[derive(Default)]
pub(super) struct RecordedBalances {
    /// The addresses to read. Those with a deposit or transfer in progress come first, so that they
    /// are read soon after the copy.
    pub(super) addresses: Vec<Address>,
    pub(super) items: NftCandidates,
    owners: HashMap<Address, (WalletId, AddressPath)>,
    ledger: BTreeMap<BalanceKey, Amount>,
    /// The uncredited deposits, each with its height.
    uncredited: Vec<(BalanceKey, u64, Amount)>,
    /// Transfers that were booked, but not finalized, when the scan began.
    booked: BTreeSet<TransferId>,
    /// The other transfers. They are copied because they may be finalized before the scan ends.
    unbooked: BTreeMap<TransferId, UnbookedTransfer>,
}

struct UnbookedTransfer {
    attempts: Attempts,
    reservation: Reservation,
    /// The balance that an internal transfer increases.
    receiver: Option<BalanceKey>,
}

/// One balance on chain, and the changes that its ledger balance doesn't include.
#[derive(Default)]
struct BalanceComparison {
    chain: Amount,
    ledger: Amount,
    /// The height and amount of each inflow.
    inflows: Vec<(u64, Amount)>,
    outflows: Vec<(u64, Amount)>,
}

impl BalanceComparison {
    /// Returns the expected balance with the inflows and outflows up to these heights.
    fn expected(&self, inflows_to: u64, outflows_to: u64) -> Amount {
        let sum = |flows: &[(u64, Amount)], last: u64| {
            let included = flows.iter().filter(|(height, _)| *height <= last);
            included.fold(Amount::ZERO, |sum, (_, amount)| sum.saturating_add(*amount))
        };
        let received = self.ledger.saturating_add(sum(&self.inflows, inflows_to));
        received.saturating_sub(sum(&self.outflows, outflows_to))
    }
}

impl RecordedBalances {
    /// Copies the selected addresses in batches, so that appends to the log aren't blocked for long.
    pub(super) async fn copy(
        log: &impl ReadState,
        network: Network,
        wallets: &[WalletId],
        selection: &AddressSelection,
    ) -> Self {
        let mut recorded = Self::default();
        log.read_state(|state| recorded.copy_active(state, network, wallets, selection));
        // A Lightning node has a single balance, at the omnibus address.
        if selection.breadth == ScanBreadth::Named || network.has_own_node() {
            return recorded;
        }
        for wallet in wallets {
            let mut next = Some(0);
            while let Some(first) = next {
                next = log.read_state(|state| {
                    recorded.copy_batch(state, *wallet, first, selection.breadth)
                });
                yield_now().await;
            }
        }
        recorded
    }

    /// Copies the deposits and transfers in progress together with their addresses. This takes a
    /// single read of the state, so each of them counts exactly once.
    fn copy_active(
        &mut self,
        state: &State,
        network: Network,
        wallets: &[WalletId],
        selection: &AddressSelection,
    ) {
        let is_booked =
            |id: &TransferId| state.transfers.get(id).is_some_and(Transfer::is_confirmed);
        self.booked = state.open_transfers.iter().copied().filter(is_booked).collect();
        self.copy_transfers(state, network);
        let deposits =
            state.uncredited_deposits().filter(|(key, ..)| wallets.contains(&key.wallet));
        // A replaced Lightning gate's heights can't be compared with its successor's.
        let height = |height| if network.has_own_node() { 0 } else { height };
        self.uncredited =
            deposits.map(|(key, _, seen)| (key, height(seen.block.height), seen.amount)).collect();
        let mut active = Vec::new();
        if selection.breadth != ScanBreadth::Named {
            active.extend(wallets.iter().map(|wallet| (*wallet, AddressPath::OMNIBUS)));
            active.extend(self.uncredited.iter().map(|(key, ..)| (key.wallet, key.path)));
            for UnbookedTransfer { attempts, reservation, receiver } in self.unbooked.values() {
                active.push((attempts.request.intent.wallet, reservation.from));
                active.extend(receiver.map(|key| (key.wallet, key.path)));
            }
        }
        for wallet in wallets {
            let key = |address| state.balance_key(*wallet, address, network.native_asset());
            active.extend(selection.named.iter().filter_map(key).map(|key| (key.wallet, key.path)));
        }
        for (wallet, path) in active {
            self.copy_address(state, wallet, path);
        }
    }

    /// Copies the selected addresses of the batch that starts at index `first`. Returns the first
    /// index of the next batch, if there is one.
    fn copy_batch(
        &mut self,
        state: &State,
        id: WalletId,
        first: u32,
        breadth: ScanBreadth,
    ) -> Option<u32> {
        let wallet = active_wallet(state, id)?;
        let funds = wallet.funds.balance().ok()?;
        let mut indexes = wallet.addresses.deposits_from(first).map(|(index, _)| index);
        for path in indexes.by_ref().take(COPY_BATCH).map(AddressPath::deposit) {
            if breadth.includes(state, wallet, path, funds.at(path)) {
                self.copy_address(state, id, path);
            }
        }
        indexes.next()
    }

    /// Copies an address's ledger balances, unless that is already done.
    fn copy_address(&mut self, state: &State, id: WalletId, path: AddressPath) {
        let Some(wallet) = active_wallet(state, id) else { return };
        let (Some((address, owner)), Ok(funds)) = (wallet.address_at(path), wallet.funds.balance())
        else {
            return;
        };
        if self.owners.insert(address.clone(), (id, path)).is_some() {
            return;
        }
        self.addresses.push(address.clone());
        let account = funds.at(path);
        for (asset, held) in &account.assets {
            self.ledger.insert(BalanceKey { wallet: id, path, asset: *asset }, held.amount);
        }
        let items = candidate_nfts(state, account, owner, wallet.network);
        if !items.is_empty() {
            self.items.insert(address.clone(), items);
        }
    }

    /// Copies the latest attempts of the transfers that weren't booked when the scan began.
    fn copy_transfers(&mut self, state: &State, network: Network) {
        let copy = |id: &TransferId| {
            let transfer = state.transfers.get(id)?;
            let attempts = transfer.unfinalized_attempts()?;
            let intent = &attempts.request.intent;
            let wallet =
                active_wallet(state, intent.wallet).filter(|wallet| wallet.network == network)?;
            let reservation = if let Transfer::Confirmed(payment) = transfer
                && let Some(SpentFunds::Nonce(reservation)) = &payment.spent
            {
                reservation.clone()
            } else {
                wallet.funds.balance().ok()?.reserved.get(id)?.clone()
            };
            let receiver = attempts
                .request
                .kind
                .receiver()
                .and_then(|to| state.balance_key(to, &intent.destination, intent.asset));
            Some((*id, UnbookedTransfer { attempts: attempts.clone(), reservation, receiver }))
        };
        self.unbooked.extend(state.open_transfers.difference(&self.booked).filter_map(copy));
    }

    /// Compares the copy with the balances in `held`, and adds the findings to `result`.
    pub(super) async fn compare(
        mut self,
        log: &impl ReadState,
        network: Network,
        node: &dyn ChainNode,
        held: &[OnChainBalance],
        result: &mut ScanResult,
    ) -> Result<(), NodeError> {
        let (first, last) = (result.first_height, result.block.height);
        let mut balances = BTreeMap::<BalanceKey, BalanceComparison>::new();
        for (key, amount) in &self.ledger {
            balances.entry(*key).or_default().ledger = *amount;
            result.on_chain.entry((key.wallet, key.asset)).or_default();
        }
        for OnChainBalance { address, asset, amount, .. } in held {
            let Some(&(wallet, path)) = self.owners.get(address) else { continue };
            add(result.on_chain.entry((wallet, *asset)).or_default(), *amount);
            balances.entry(BalanceKey { wallet, path, asset: *asset }).or_default().chain = *amount;
        }
        for (key, height, amount) in &self.uncredited {
            if let Some(sides) = balances.get_mut(key) {
                sides.inflows.push((*height, *amount));
            }
        }
        if balances.values().any(|sides| sides.chain != sides.expected(first, last)) {
            log.read_state(|state| self.copy_transfers(state, network));
            for transfer in self.unbooked.values() {
                transfer.add_flows(node, last, &mut balances).await?;
            }
        }
        for (key, sides) in balances {
            let missing = sides.expected(first, last).saturating_sub(sides.chain);
            let extra = sides.chain.saturating_sub(sides.expected(last, first));
            if !missing.is_zero() || !extra.is_zero() {
                log.read_state(|state| {
                    add_finding(state, key, sides.chain, missing, extra, result);
                });
            }
        }
        Ok(())
    }
}

/// Adds a balance's shortfall or surplus to `result`.
fn add_finding(
    state: &State,
    key: BalanceKey,
    balance: Amount,
    missing: Amount,
    extra: Amount,
    result: &mut ScanResult,
) {
    let Some(location) = FundsLocation::new(state, key, None) else { return };
    // Deposits that were recorded during the scan are not a surplus.
    let amount =
        extra.min(balance.saturating_sub(state.recorded_balance(key, result.block.height)));
    if !missing.is_zero() {
        result.shortfalls.insert(location, missing);
    } else if !amount.is_zero() {
        result.surpluses.insert(location, Surplus { amount, balance });
    }
}

impl UnbookedTransfer {
    /// Adds what the transfer's mined attempts have moved. A withdrawal is booked some seconds after
    /// its block, and the fee of a cancellation only at finalization.
    ///
    /// Pending transactions don't count, or a steady stream of them would mask a loss.
    async fn add_flows(
        &self,
        node: &dyn ChainNode,
        height: u64,
        balances: &mut BTreeMap<BalanceKey, BalanceComparison>,
    ) -> Result<(), NodeError> {
        let intent = &self.attempts.request.intent;
        let attempts = self.attempts.complete.values();
        // Several attempts can have the same transaction.
        let by_txid: BTreeMap<_, _> =
            attempts.map(|attempt| (&attempt.signed.transaction, attempt)).collect();
        let mut losers = BTreeSet::new();
        for attempt in by_txid.into_values() {
            let (height, fee, has_paid) = if let TransactionStatus::InBlock(block) =
                node.attempt_status(attempt, height).await?
            {
                let fee = block.cost.unwrap_or(attempt.authorized.fee);
                (block.at.height, fee, block.succeeded && attempt.returns.is_none())
            } else {
                // A transaction that was signed twice can have two txids, but only one fee.
                if !losers.insert(&attempt.authorized.unsigned) {
                    continue;
                }
                match node.losing_outcome(&attempt.authorized.unsigned).await? {
                    LosingOutcome::Charged { height, fee } => (height, fee, false),
                    LosingOutcome::Pending | LosingOutcome::Excluded => continue,
                }
            };
            let paid = intent.amount_after_fee(attempt.authorized.fee).ok().filter(|_| has_paid);
            let paid = paid.unwrap_or_default();
            for (asset, amount) in intent.outflows(paid, fee).unwrap_or_default() {
                let key = BalanceKey {
                    wallet: intent.wallet,
                    path: self.reservation.payer(asset),
                    asset,
                };
                if let Some(sides) = balances.get_mut(&key) {
                    sides.outflows.push((height, amount));
                }
            }
            if let Some(sides) = self.receiver.and_then(|key| balances.get_mut(&key)) {
                sides.inflows.push((height, paid));
            }
        }
        Ok(())
    }
}

/// Returns the items that an address may hold: those recorded there, and those for which its client
/// has an account. The latter may have arrived before the account was opened.
fn candidate_nfts(
    state: &State,
    account: &ChainAccount,
    owner: Option<AccountId>,
    network: Network,
) -> BTreeSet<Asset> {
    let held = account.assets.iter().filter(|(_, held)| !held.amount.is_zero());
    let held = held.map(|(asset, _)| *asset).filter(|asset| asset.item().is_some());
    let active_account = owner.and_then(|owner| state.accounts.get(&owner)?.active().ok());
    let expected =
        active_account.into_iter().flat_map(|active_account| state.items_of(active_account.client));
    held.chain(expected.filter(|asset| network.holds(*asset))).collect()
}
