//! Reconciles the wallet funds recorded in the event log with those that a node reports. Used by
//! the server's reconciliation job and by observers.
//!
//! A node's scan can take minutes, during which the log keeps growing. So [`WalletScan::start`]
//! copies the recorded funds first, and [`WalletScan::compare`] allows for what was recorded in the
//! meantime.
//!
//! A transfer is *booked* once the log records it as confirmed and deducts it from the wallet's
//! funds. An *attempt* is one of a transfer's transactions, such as the original or a fee bump. An
//! *item* is one token ID of an ERC-721 or ERC-1155 collection.

#[cfg(test)]
mod tests;

use crate::{
    ChainNode, NftCandidates, NodeError, NodeFuture, OnChainBalance, OnChainBalances, ReadState,
    ScanScope, TransactionStatus,
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    ops::Bound,
    sync::Arc,
};
use strongroom_domain::{
    AccountId, Address, Amount, Asset, AssetAmounts, DepositId, Network, State, TransferId, Txid,
    WalletId,
    deposit::{BlockRef, Deposit, DepositSeen},
    reconciliation::{DiscrepancyKind, ReconciledRecord},
    transfer::{Attempts, Transfer},
    wallet::{ChainAccount, Funds, OutPoint, Utxo, UtxoSet},
};
use tokio::task::yield_now;

/// A scan of the on-chain funds of all wallets on one network.
///
/// On UTXO networks the node reads its entire UTXO set, and continues even if this value is
/// dropped.
pub struct WalletScan {
    network: Network,
    node: Arc<dyn ChainNode>,
    /// Transfers that were booked, but not finalized, when the scan began.
    booked: BTreeSet<TransferId>,
    /// Transfers that were not yet booked. Their attempts are kept here because they may be booked
    /// and finalized before the scan ends.
    unbooked: BTreeMap<TransferId, Attempts>,
    /// Each wallet's recorded funds when the scan began.
    recorded: BTreeMap<WalletId, RecordedFunds>,
    /// The wallet of each address.
    owners: HashMap<Address, WalletId>,
    /// The node's result, to be awaited and passed to [`Self::compare`]. `None` if the node is busy
    /// with another scan.
    ///
    /// The flag is `true` if the node could only look up the recorded UTXOs, and so can't reveal a
    /// surplus.
    pub response: NodeFuture<'static, Option<(OnChainBalances, bool)>>,
}

/// The recorded and on-chain balances of each wallet and asset.
pub struct ScanResult {
    /// The block as of which the on-chain balances were read.
    pub block: BlockRef,
    /// One comparison per wallet and asset, including those whose two sides are equal.
    pub balances: Vec<DiscrepancyKind>,
    /// Each wallet's on-chain total of each asset.
    pub on_chain: BTreeMap<(WalletId, Asset), Amount>,
    /// See [`OnChainBalances::unreadable`].
    pub unreadable: BTreeSet<Asset>,
    /// How much of a shortfall is explained by our own transactions that were mined at or below
    /// `block`, but not yet booked when the scan began. Empty on UTXO networks, where `balances`
    /// already allows for them.
    pub unbooked: BTreeMap<ReconciledRecord, Amount>,
}

impl WalletScan {
    /// Copies the recorded funds of the network's wallets, and prepares a scan of their on-chain
    /// funds as of `height`. Returns `None` if no wallet on the network has an address.
    pub async fn start(
        log: &impl ReadState,
        network: Network,
        node: Arc<dyn ChainNode>,
        height: u64,
    ) -> Option<Self> {
        let wallets: Vec<WalletId> = log.read_state(|state| {
            let ids = state.wallets.keys().copied();
            ids.filter(|id| state.network_of(*id) == Some(network)).collect()
        });
        let tokens = log.read_state(State::tokens);
        let booked = log.read_state(confirmed_transfers);
        let unbooked = log.read_state(|state| unbooked_transfers(state, network, &booked));
        let mut owners = HashMap::new();
        let mut recorded = BTreeMap::new();
        let mut items = NftCandidates::new();
        for id in wallets {
            let (addresses, funds) = copy(log, id, &mut items).await?;
            if !addresses.is_empty() {
                owners.extend(addresses.into_iter().map(|address| (address, id)));
                recorded.insert(id, funds);
            }
        }
        if owners.is_empty() {
            return None;
        }
        let addresses: Vec<Address> = owners.keys().cloned().collect();
        let utxos: Vec<OutPoint> =
            recorded.values().flat_map(RecordedFunds::outpoints).cloned().collect();
        let scanner = Arc::clone(&node);
        let response: NodeFuture<'static, _> = Box::pin(async move {
            if let Some(on_chain_balances) = scanner.look_up(&utxos).await? {
                return Ok(Some((on_chain_balances, true)));
            }
            let scope = ScanScope { addresses: &addresses, tokens: &tokens, items: &items, height };
            Ok(scanner
                .on_chain_balances(scope)
                .await?
                .map(|on_chain_balances| (on_chain_balances, false)))
        });
        Some(Self { network, node, booked, unbooked, recorded, owners, response })
    }

    /// Compares the node's result with the recorded funds. An unrecorded UTXO counts as a surplus
    /// only once it has `required` confirmations.
    pub async fn compare(
        self,
        log: &impl ReadState,
        on_chain_balances: OnChainBalances,
        required: u32,
    ) -> Result<ScanResult, NodeError> {
        let Self { network, node, booked, unbooked: mut transfers, recorded, owners, .. } = self;
        let OnChainBalances { at: block, held, unreadable } = on_chain_balances;
        let mut by_wallet: BTreeMap<WalletId, Vec<OnChainBalance>> = BTreeMap::new();
        for held in held {
            if let Some(wallet) = owners.get(&held.address) {
                by_wallet.entry(*wallet).or_default().push(held);
            }
        }
        let mut balances = Vec::new();
        for (id, mut funds) in recorded {
            let held = by_wallet.get(&id).map(Vec::as_slice).unwrap_or_default();
            for outpoint in
                spent_by_own_transactions(log, node.as_ref(), id, &funds, held, block.height)
                    .await?
            {
                funds.mark_spent(&outpoint);
            }
            balances.extend(funds.compare(id, held, required, &block, |outpoint| {
                log.read_state(|state| is_recorded(state, id, outpoint))
            }));
        }
        let has_shortfall = balances.iter().any(|balance| balance.gap().shortfall().is_some());
        let mut unbooked = BTreeMap::new();
        if has_shortfall {
            transfers.extend(log.read_state(|state| unbooked_transfers(state, network, &booked)));
            unbooked = spending(node.as_ref(), &transfers, block.height).await?;
        }
        Ok(ScanResult { block, balances, on_chain: totals(&by_wallet), unreadable, unbooked })
    }
}

/// Returns the recorded UTXOs that are missing on chain because our own transactions spent them.
/// Without this, a busy wallet would show a shortfall in every comparison.
///
/// Having signed a transaction that spends the UTXO isn't enough, because an attacker may have
/// spent it first. The node must have one of the transfer's attempts, in its mempool or in a block.
async fn spent_by_own_transactions(
    log: &impl ReadState,
    node: &dyn ChainNode,
    wallet: WalletId,
    funds: &RecordedFunds,
    held: &[OnChainBalance],
    height: u64,
) -> Result<Vec<OutPoint>, NodeError> {
    let mut spent = Vec::new();
    let mut inputs_by_txids = BTreeMap::<_, Vec<_>>::new();
    for outpoint in funds.missing(held) {
        match log.read_state(|state| utxo_use(state, wallet, outpoint)) {
            UtxoUse::Free => {}
            UtxoUse::Reserved { txids } => {
                inputs_by_txids.entry(txids).or_default().push(outpoint.clone());
            }
            UtxoUse::Removed => spent.push(outpoint.clone()),
        }
    }
    let outpoints = held.iter().filter_map(|held| held.outpoint.as_ref());
    let with_change: BTreeSet<&Txid> = outpoints.map(|outpoint| &outpoint.txid).collect();
    for (txids, inputs) in inputs_by_txids {
        // An unspent change output proves that the transaction was mined, at any depth and even on
        // a node without a transaction index.
        let mut is_ours = txids.iter().any(|txid| with_change.contains(txid));
        for txid in &txids {
            is_ours = is_ours || node.status(txid, height).await? != TransactionStatus::Unknown;
        }
        if is_ours {
            spent.extend(inputs);
        }
    }
    Ok(spent)
}

/// Returns the transfers that are booked but not yet finalized.
fn confirmed_transfers(state: &State) -> BTreeSet<TransferId> {
    let is_confirmed =
        |id: &TransferId| matches!(state.transfers.get(id), Some(Transfer::Confirmed(_)));
    state.open_transfers.iter().copied().filter(is_confirmed).collect()
}

/// Returns the attempts of the network's open transfers, except those in `booked`. Empty on UTXO
/// networks, where [`spent_by_own_transactions`] accounts for each UTXO individually.
fn unbooked_transfers(
    state: &State,
    network: Network,
    booked: &BTreeSet<TransferId>,
) -> BTreeMap<TransferId, Attempts> {
    if network.funds().has_utxos() {
        return BTreeMap::new();
    }
    let unbooked = state.open_transfers.difference(booked);
    let attempts = unbooked.filter_map(|id| Some((*id, state.transfers.get(id)?.watched()?)));
    let on_network = attempts.filter(|(_, attempts)| attempts.request.intent.network() == network);
    on_network.map(|(id, attempts)| (id, attempts.clone())).collect()
}

/// Sums what these transfers took out of each wallet, up to and including the block at `height`.
/// This covers the posting delay: a withdrawal is posted some seconds after its block, and the
/// fee of a cancellation only at finalization.
///
/// Pending transactions and those in later blocks are excluded, because they haven't lowered the
/// compared balances. Otherwise a steady stream of them would mask a loss of the same size.
async fn spending(
    node: &dyn ChainNode,
    transfers: &BTreeMap<TransferId, Attempts>,
    height: u64,
) -> Result<BTreeMap<ReconciledRecord, Amount>, NodeError> {
    let mut spending = BTreeMap::new();
    for Attempts { request, complete, .. } in transfers.values() {
        let intent = &request.intent;
        let mut spend = |asset, amount| {
            add(
                spending.entry(ReconciledRecord::Balance(intent.wallet, asset)).or_default(),
                amount,
            );
        };
        let stays_in_wallet =
            request.internal.as_ref().is_some_and(|internal| internal.to == intent.wallet);
        for attempt in complete.values() {
            let status = node.status(&attempt.signed.transaction, height).await?;
            let TransactionStatus::InBlock(block) = status else { continue };
            if block.at.height > height {
                continue;
            }
            spend(intent.network().native_asset(), block.cost.unwrap_or(attempt.authorized.fee));
            if block.succeeded && attempt.returns.is_none() && !stays_in_wallet {
                spend(intent.asset, intent.amount);
            }
        }
    }
    Ok(spending)
}

/// Copies a wallet's addresses and recorded funds, and adds the items that it may hold to `items`.
/// Works in batches and yields between them, so that appends to the log aren't blocked for long.
async fn copy(
    log: &impl ReadState,
    wallet: WalletId,
    items: &mut NftCandidates,
) -> Option<(Vec<Address>, RecordedFunds)> {
    let mut recorded = log.read_state(|state| RecordedFunds::begin(state, wallet))?;
    let mut addresses = Vec::new();
    while log.read_state(|state| recorded.copy_addresses(state, wallet, &mut addresses, items)) {
        yield_now().await;
    }
    while log.read_state(|state| recorded.copy_utxos(state, wallet)) {
        yield_now().await;
    }
    Some((addresses, recorded))
}

/// Sums each wallet's on-chain amounts by asset.
fn totals(
    by_wallet: &BTreeMap<WalletId, Vec<OnChainBalance>>,
) -> BTreeMap<(WalletId, Asset), Amount> {
    let mut totals: BTreeMap<(WalletId, Asset), Amount> = BTreeMap::new();
    for (wallet, held) in by_wallet {
        for OnChainBalance { asset, amount, .. } in held {
            add(totals.entry((*wallet, *asset)).or_default(), *amount);
        }
    }
    totals
}

/// A copy of a wallet's recorded funds, taken when the scan begins.
enum RecordedFunds {
    Utxos(RecordedUtxos),
    Balances {
        /// The balance of each asset at each address.
        recorded: BTreeMap<(Asset, Address), Amount>,
        /// Deposits awaiting confirmations. A node that reports current balances already includes
        /// them.
        confirming: Vec<DepositSeen>,
    },
}

/// A wallet's total of one asset, as recorded and as found on chain.
#[derive(Default)]
struct Sides {
    ledger: Amount,
    chain: Amount,
    /// Addresses whose on-chain balance exceeds the recorded one.
    more: Vec<Address>,
}

/// A copy of a wallet's recorded UTXOs.
struct RecordedUtxos {
    /// The network's native asset.
    native: Asset,
    utxos: BTreeMap<OutPoint, (AssetAmounts, UtxoLocation)>,
    /// Our signed transactions that may still be mined. Their change outputs are not a surplus.
    transactions: BTreeSet<Txid>,
}

/// Whether a recorded UTXO is expected on chain.
#[derive(Clone, Copy)]
enum UtxoLocation {
    OnChain,
    /// Spent by one of our transactions.
    Spent,
    /// Removed by a reorg.
    Gone,
}

/// How many addresses, UTXOs or accounts are copied per read of the state. Bounded because a read
/// blocks appends to the event log.
pub const COPY_BATCH: usize = if cfg!(test) { 2 } else { 10_000 };

impl RecordedFunds {
    /// Starts an empty copy of the wallet's funds. Returns `None` if there is no such active
    /// wallet.
    fn begin(state: &State, wallet: WalletId) -> Option<Self> {
        let active_wallet = state.wallets.get(&wallet)?.active().ok()?;
        Some(match &active_wallet.funds {
            Funds::Utxos(_) => Self::Utxos(RecordedUtxos {
                native: active_wallet.network.native_asset(),
                utxos: BTreeMap::new(),
                transactions: BTreeSet::new(),
            }),
            Funds::Balance(_) => {
                Self::Balances { recorded: BTreeMap::new(), confirming: Vec::new() }
            }
        })
    }

    /// Copies the next batch of the wallet's addresses into `addresses`, along with their recorded
    /// balances, and adds the items that they may hold to `items`. Returns whether there may be
    /// more.
    fn copy_addresses(
        &mut self,
        state: &State,
        wallet: WalletId,
        addresses: &mut Vec<Address>,
        items: &mut NftCandidates,
    ) -> bool {
        let active_wallet = state.wallets.get(&wallet).and_then(|wallet| wallet.active().ok());
        let Some(active_wallet) = active_wallet else { return false };
        let last = addresses.last().cloned().map_or(Bound::Unbounded, Bound::Excluded);
        let checked = checked_deposits(state, wallet);
        let mut copied = 0_usize;
        for (address, derived) in
            active_wallet.addresses.range((last, Bound::Unbounded)).take(COPY_BATCH)
        {
            if let (Self::Balances { recorded, .. }, Funds::Balance(balance)) =
                (&mut *self, &active_wallet.funds)
            {
                let account = balance.at(derived.path);
                let assets = account.assets.iter();
                recorded
                    .extend(assets.map(|(asset, held)| ((*asset, address.clone()), held.amount)));
                let possible =
                    candidate_nfts(state, account, derived.account, active_wallet.network);
                if !possible.is_empty() {
                    items.insert(address.clone(), possible);
                }
                for seen in checked.get(address).into_iter().flatten() {
                    add(recorded.entry((seen.asset, address.clone())).or_default(), seen.amount);
                }
            }
            addresses.push(address.clone());
            copied = copied.saturating_add(1);
        }
        // Copied in the same read as the balances, so that a deposit credited between reads counts
        // exactly once.
        if let Self::Balances { confirming, .. } = self {
            let batch = addresses.get(addresses.len().saturating_sub(copied)..).unwrap_or_default();
            confirming.extend(confirming_deposits(state, wallet, batch).cloned());
        }
        copied == COPY_BATCH
    }

    /// Copies the next batch of the wallet's UTXOs. Returns whether there may be more.
    fn copy_utxos(&mut self, state: &State, wallet: WalletId) -> bool {
        let active_wallet = state.wallets.get(&wallet).and_then(|wallet| wallet.active().ok());
        let utxos = active_wallet.and_then(|active_wallet| active_wallet.funds.utxos().ok());
        match (self, utxos) {
            (Self::Utxos(recorded), Some(utxos)) => recorded.copy(state, utxos),
            (Self::Utxos(_) | Self::Balances { .. }, _) => false,
        }
    }

    /// Returns the recorded outpoints. Empty on account-based networks.
    fn outpoints(&self) -> impl Iterator<Item = &OutPoint> {
        let utxos = match self {
            Self::Utxos(recorded) => Some(&recorded.utxos),
            Self::Balances { .. } => None,
        };
        utxos.into_iter().flat_map(BTreeMap::keys)
    }

    /// Returns the UTXOs that are expected on chain, but that the node didn't find.
    fn missing(&self, held: &[OnChainBalance]) -> Vec<&OutPoint> {
        let Self::Utxos(recorded) = self else { return Vec::new() };
        let unspent: BTreeSet<_> = held.iter().filter_map(|held| held.outpoint.as_ref()).collect();
        let expected = recorded.utxos.iter().filter_map(|(outpoint, (_, location))| {
            matches!(location, UtxoLocation::OnChain).then_some(outpoint)
        });
        expected.filter(|outpoint| !unspent.contains(outpoint)).collect()
    }

    fn mark_spent(&mut self, outpoint: &OutPoint) {
        if let Self::Utxos(recorded) = self
            && let Some((_, location)) = recorded.utxos.get_mut(outpoint)
        {
            *location = UtxoLocation::Spent;
        }
    }

    /// Compares the copy with what the node found as of `block`, asset by asset. `is_recorded`
    /// checks an outpoint against the log's current state.
    fn compare(
        &self,
        wallet: WalletId,
        held: &[OnChainBalance],
        required: u32,
        block: &BlockRef,
        is_recorded: impl Fn(&OutPoint) -> bool,
    ) -> Vec<DiscrepancyKind> {
        let sides: BTreeMap<Asset, Sides> = match self {
            Self::Utxos(utxos) => utxos.compare(held, required, is_recorded),
            Self::Balances { recorded, confirming } => {
                let arrived = confirming.iter().filter(|seen| seen.block.height <= block.height);
                balances(recorded, arrived, held)
            }
        };
        let compared = sides.into_iter().map(|(asset, Sides { ledger, chain, mut more })| {
            // Report an address only if it is the only one with a surplus.
            let address = more.pop().filter(|_| more.is_empty());
            DiscrepancyKind::Balance { wallet, asset, ledger, chain, address, block: block.clone() }
        });
        compared.collect()
    }
}

/// Adds to a sum, saturating at 2^128 - 1. In some collections an attacker can mint that many units
/// to our addresses, which must not prevent reconciling other assets.
fn add(sum: &mut Amount, amount: Amount) {
    *sum = sum.checked_add(amount).unwrap_or(Amount::new(u128::MAX));
}

/// Returns the deposits that are pending screening, by address. They are part of the on-chain
/// balance, but not yet of the wallet's recorded funds.
fn checked_deposits(state: &State, wallet: WalletId) -> BTreeMap<&Address, Vec<&DepositSeen>> {
    let mut by_address: BTreeMap<&Address, Vec<&DepositSeen>> = BTreeMap::new();
    let deposits = state.checked_deposits.iter().filter_map(|id| state.deposits.get(id)?.seen());
    for seen in deposits.filter(|seen| seen.wallet == wallet) {
        by_address.entry(&seen.address).or_default().push(seen);
    }
    by_address
}

/// Returns the deposits to `addresses` that await confirmations. `addresses` must be sorted.
fn confirming_deposits<'a>(
    state: &'a State,
    wallet: WalletId,
    addresses: &'a [Address],
) -> impl Iterator<Item = &'a DepositSeen> {
    let deposits =
        state.deposits.values().filter(|deposit| matches!(deposit, Deposit::Confirming(_)));
    let to_wallet = deposits.filter_map(Deposit::seen).filter(move |seen| seen.wallet == wallet);
    to_wallet.filter(|seen| addresses.binary_search(&seen.address).is_ok())
}

/// Totals the recorded and on-chain balances of each asset. The recorded side includes the
/// unconfirmed deposits in `arrived`, which would otherwise mask a shortfall of the same size.
fn balances<'a>(
    recorded: &BTreeMap<(Asset, Address), Amount>,
    arrived: impl Iterator<Item = &'a DepositSeen>,
    held: &[OnChainBalance],
) -> BTreeMap<Asset, Sides> {
    let recorded = recorded.iter().map(|(place, amount)| (place.clone(), (*amount, Amount::ZERO)));
    let mut by_place: BTreeMap<(Asset, Address), (Amount, Amount)> = recorded.collect();
    for DepositSeen { address, asset, amount, .. } in arrived {
        let (ledger, _) = by_place.entry((*asset, address.clone())).or_default();
        add(ledger, *amount);
    }
    for OnChainBalance { address, asset, amount, .. } in held {
        let (_, chain) = by_place.entry((*asset, address.clone())).or_default();
        add(chain, *amount);
    }
    let mut sides = BTreeMap::<Asset, Sides>::new();
    for ((asset, address), (ledger, chain)) in by_place {
        let total = sides.entry(asset).or_default();
        add(&mut total.ledger, ledger);
        add(&mut total.chain, chain);
        if chain > ledger {
            total.more.push(address);
        }
    }
    sides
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

impl RecordedUtxos {
    fn add(&mut self, utxos: &UtxoSet, utxo: &Utxo) {
        let is_gone = utxos.gone.contains(&utxo.outpoint);
        let location = if is_gone { UtxoLocation::Gone } else { UtxoLocation::OnChain };
        self.utxos.insert(utxo.outpoint.clone(), (utxo.sums(self.native), location));
    }

    /// Copies the next batch of free UTXOs, and after the last batch the reserved ones. This order
    /// ensures that a UTXO reserved between two calls is still copied. Returns whether there may be
    /// more.
    fn copy(&mut self, state: &State, utxos: &UtxoSet) -> bool {
        let last = self.utxos.last_key_value().map(|(outpoint, _)| outpoint.clone());
        let last = last.map_or(Bound::Unbounded, Bound::Excluded);
        let mut copied = 0_usize;
        for utxo in
            utxos.free.range((last, Bound::Unbounded)).map(|(_, utxo)| utxo).take(COPY_BATCH)
        {
            self.add(utxos, utxo);
            copied = copied.saturating_add(1);
        }
        if copied == COPY_BATCH {
            return true;
        }
        for (transfer, reserved) in &utxos.reserved {
            for utxo in reserved.values() {
                self.add(utxos, utxo);
            }
            self.transactions.extend(transactions(state, *transfer));
        }
        false
    }

    /// Returns both totals for each asset. A UTXO recorded since the copy was taken is not a
    /// discrepancy.
    fn compare(
        &self,
        held: &[OnChainBalance],
        required: u32,
        is_recorded: impl Fn(&OutPoint) -> bool,
    ) -> BTreeMap<Asset, Sides> {
        let unspent = held.iter().filter_map(|held| Some((held.outpoint.as_ref()?, held.asset)));
        let unspent: BTreeSet<_> = unspent.collect();
        let mut sides = BTreeMap::from([(self.native, Sides::default())]);
        for (outpoint, (sums, location)) in &self.utxos {
            for (asset, amount) in sums {
                let is_there = match location {
                    UtxoLocation::OnChain => unspent.contains(&(outpoint, *asset)),
                    UtxoLocation::Spent => true,
                    UtxoLocation::Gone => continue,
                };
                let total = sides.entry(*asset).or_default();
                add(&mut total.ledger, *amount);
                if is_there {
                    add(&mut total.chain, *amount);
                }
            }
        }
        for OnChainBalance { outpoint, asset, amount, confirmations, .. } in held {
            let Some(outpoint) = outpoint else { continue };
            let is_expected = self.utxos.contains_key(outpoint)
                || self.transactions.contains(&outpoint.txid)
                || *confirmations < u64::from(required)
                || is_recorded(outpoint);
            if !is_expected {
                add(&mut sides.entry(*asset).or_default().chain, *amount);
            }
        }
        sides
    }
}

/// Returns the txids of a transfer's signed attempts, any of which may be mined.
fn transactions(state: &State, transfer: TransferId) -> BTreeSet<Txid> {
    let attempts = state.transfers.get(&transfer).and_then(|transfer| transfer.attempts());
    let complete = attempts.into_iter().flat_map(|attempts| attempts.complete.values());
    complete.map(|attempt| attempt.signed.transaction.clone()).collect()
}

/// The current state of a UTXO that was recorded when the scan began.
enum UtxoUse {
    Free,
    /// A transfer has reserved it. `txids` are those of its signed attempts, if any.
    Reserved {
        txids: BTreeSet<Txid>,
    },
    /// A confirmed transfer has spent it, or a reorg has reverted it.
    Removed,
}

fn utxo_use(state: &State, wallet: WalletId, outpoint: &OutPoint) -> UtxoUse {
    let active_wallet = state.wallets.get(&wallet).and_then(|wallet| wallet.active().ok());
    let utxos = active_wallet.and_then(|active_wallet| active_wallet.funds.utxos().ok());
    let Some(utxos) = utxos.filter(|utxos| !utxos.free.contains_key(outpoint)) else {
        return UtxoUse::Free;
    };
    match utxos.reserved.iter().find(|(_, reserved)| reserved.contains_key(outpoint)) {
        Some((transfer, _)) => UtxoUse::Reserved { txids: transactions(state, *transfer) },
        None => UtxoUse::Removed,
    }
}

/// Returns whether the output is recorded as a UTXO, or as a deposit that awaits confirmations or
/// screening.
fn is_recorded(state: &State, wallet: WalletId, outpoint: &OutPoint) -> bool {
    let active_wallet = state.wallets.get(&wallet).and_then(|wallet| wallet.active().ok());
    active_wallet.is_some_and(|active_wallet| {
        let deposit =
            state.deposits.get(&DepositId::derive(active_wallet.network, &outpoint.to_string()));
        let is_utxo = active_wallet.funds.utxos().is_ok_and(|utxos| {
            utxos.free.contains_key(outpoint)
                || utxos.reserved.values().any(|reserved| reserved.contains_key(outpoint))
        });
        is_utxo
            || matches!(deposit, Some(Deposit::Confirming(_) | Deposit::PendingScreening { .. }))
    })
}
