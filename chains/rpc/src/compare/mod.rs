//! Reconciles the wallet funds recorded in the event log with those that a node reports. Used by
//! the server's reconciliation job and by observers.
//!
//! A node's scan can take minutes, during which the log keeps growing. So [`WalletScan::start`]
//! copies the recorded funds first, and [`WalletScan::compare`] allows for what was recorded in the
//! meantime. Each address and each UTXO is compared separately, so a surplus never offsets a
//! shortfall.
//!
//! A transfer is *booked* once the log records it as confirmed and deducts it from the wallet's
//! funds. An *attempt* is one of a transfer's transactions, such as the original or a fee bump. An
//! *item* is one token ID of an ERC-721 or ERC-1155 collection.

mod accounts;
mod past;
mod selection;
#[cfg(test)]
mod tests;
mod utxos;

pub use past::{LaterInflows, PastBalance, past_balance};
pub use selection::{AddressSelection, SLICES, ScanBreadth, SliceRotation, is_worth_sweeping};

use self::{accounts::RecordedBalances, utxos::RecordedUtxos};
use crate::{ChainNode, NftCandidates, NodeError, OnChainBalances, ReadState, ScanScope};
use futures::future::BoxFuture;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use strongroom_domain::{
    Address, Amount, Asset, Network, State, WalletId,
    deposit::{BalanceKey, BlockRef},
    reconciliation::{DiscrepancyKind, MAX_NAMED_SHORTFALLS, Shortfall},
    wallet::{ActiveWallet, OutPoint},
};

/// How many addresses, UTXOs or accounts are copied per read of the state. Bounded because a read
/// blocks appends to the event log.
pub const COPY_BATCH: usize = if cfg!(test) { 2 } else { 10_000 };

/// How often, and at what interval, a scan polls a node that is behind the log.
const CATCH_UP_POLLS: u32 = 15;
const CATCH_UP_INTERVAL: Duration = Duration::from_secs(1);

/// A scan of the on-chain funds of all wallets on one network.
///
/// On UTXO networks the node reads its entire UTXO set, and continues even if this value is
/// dropped.
pub struct WalletScan {
    network: Network,
    node: Arc<dyn ChainNode>,
    confirmations: u32,
    /// The height of the node's tip before it read any balance.
    tip: u64,
    recorded: RecordedFunds,
    /// Each wallet's ledger balances when the scan began.
    ledger: BTreeMap<(WalletId, Asset), Amount>,
    /// The node's result, to be awaited and passed to [`Self::compare`]. `None` if the node is busy
    /// with another scan.
    ///
    /// The flag is `true` if the node could only look up the recorded UTXOs, and so can't reveal a
    /// surplus.
    pub response: BoxFuture<'static, Result<Option<(OnChainBalances, bool)>, NodeError>>,
}

/// A copy of the recorded funds, taken when the scan begins.
enum RecordedFunds {
    Utxos(Vec<RecordedUtxos>),
    Balances(Box<RecordedBalances>),
}

/// The unit of comparison: one asset at an address, or in a UTXO.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct FundsLocation {
    /// The wallet that owns the address.
    pub wallet: WalletId,
    /// The asset compared.
    pub asset: Asset,
    /// The address compared, or that of the UTXO.
    pub address: Address,
    /// The UTXO, on networks that have them.
    pub utxo: Option<OutPoint>,
}

/// Funds on chain that the log doesn't record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Surplus {
    /// The unrecorded part of `balance`, in base units.
    pub amount: Amount,
    /// All that the address or UTXO holds of the asset.
    pub balance: Amount,
}

/// The differences between the log and the chain, after allowing for our own mined transactions.
pub struct ScanResult {
    /// The last block that the on-chain balances may reflect.
    pub block: BlockRef,
    /// The last block that they certainly reflect. It is lower than `block` only if the node lacks
    /// historical state.
    pub first_height: u64,
    /// Each wallet's ledger balance of each asset, including addresses that weren't read.
    pub ledger: BTreeMap<(WalletId, Asset), Amount>,
    /// Each wallet's on-chain total of each asset, at the addresses that were read.
    pub on_chain: BTreeMap<(WalletId, Asset), Amount>,
    /// Where the chain has less than the log, and by how much.
    pub shortfalls: BTreeMap<FundsLocation, Amount>,
    /// Where the chain has more than the log.
    pub surpluses: BTreeMap<FundsLocation, Surplus>,
    /// See [`OnChainBalances::unreadable`].
    pub unreadable: BTreeSet<Asset>,
}

impl WalletScan {
    /// Copies the recorded funds of the network's wallets, and prepares a scan of their on-chain
    /// funds at the depth of `confirmations`. Returns `None` if there is no address to read.
    pub async fn start(
        log: &impl ReadState,
        network: Network,
        node: Arc<dyn ChainNode>,
        confirmations: u32,
        selection: &AddressSelection,
    ) -> Result<Option<Self>, NodeError> {
        let wallets: Vec<WalletId> = log.read_state(|state| {
            let ids = state.wallets.keys().copied();
            ids.filter(|id| state.network_of(*id) == Some(network)).collect()
        });
        let ledger = log.read_state(|state| ledger_totals(state, &wallets));
        let recorded = RecordedFunds::copy(log, network, &wallets, selection).await;
        let (addresses, utxos, items) = recorded.scope();
        if addresses.is_empty() {
            return Ok(None);
        }
        let tokens = log.read_state(State::tokens);
        // The height is chosen after the copy. Otherwise a deposit credited in between would look
        // like a shortfall, which a stranger could provoke with a stream of dust.
        let booked = log.read_state(|state| state.last_booked_height(network));
        let booked = booked.filter(|_| !network.funds().has_utxos() && !network.has_own_node());
        let wanted = booked.map(|height| height.saturating_add(confirmations.into()));
        let tip =
            caught_up_tip(node.as_ref(), wanted.unwrap_or_default().saturating_sub(1)).await?;
        // Saturates, so that a policy with absurdly many confirmations can't switch comparisons off.
        let height = tip.saturating_add(1).saturating_sub(confirmations.into());
        let scanner = Arc::clone(&node);
        let response: BoxFuture<'static, Result<_, NodeError>> = Box::pin(async move {
            if let Some(on_chain_balances) = scanner.look_up(&utxos).await? {
                return Ok(Some((on_chain_balances, true)));
            }
            let scope = ScanScope { addresses: &addresses, tokens: &tokens, items: &items, height };
            Ok(scanner
                .on_chain_balances(scope)
                .await?
                .map(|on_chain_balances| (on_chain_balances, false)))
        });
        Ok(Some(Self { network, node, confirmations, tip, recorded, ledger, response }))
    }

    /// Compares the node's result with the recorded funds.
    pub async fn compare(
        self,
        log: &impl ReadState,
        on_chain_balances: OnChainBalances,
    ) -> Result<ScanResult, NodeError> {
        let Self { network, node, confirmations, tip, recorded, ledger, .. } = self;
        let OnChainBalances { at: block, held, unreadable } = on_chain_balances;
        let mut result = ScanResult {
            first_height: tip.min(block.height),
            block,
            on_chain: ledger.keys().map(|key| (*key, Amount::ZERO)).collect(),
            ledger,
            shortfalls: BTreeMap::new(),
            surpluses: BTreeMap::new(),
            unreadable,
        };
        match recorded {
            RecordedFunds::Utxos(wallets) => {
                for wallet in wallets {
                    wallet.compare(log, node.as_ref(), &held, confirmations, &mut result).await?;
                }
            }
            RecordedFunds::Balances(balances) => {
                balances.compare(log, network, node.as_ref(), &held, &mut result).await?;
            }
        }
        Ok(result)
    }
}

/// Returns the node's height once it reaches `wanted`. A node that trails the one which fed the log
/// would show recent deposits as shortfalls, again and again at a busy address.
///
/// Gives up after a few seconds, because a compromised server can put any height into the log.
async fn caught_up_tip(node: &dyn ChainNode, wanted: u64) -> Result<u64, NodeError> {
    for _ in 0..CATCH_UP_POLLS {
        let height = node.tip().await?.height;
        if height >= wanted {
            return Ok(height);
        }
        tokio::time::sleep(CATCH_UP_INTERVAL).await;
    }
    Ok(node.tip().await?.height)
}

impl RecordedFunds {
    async fn copy(
        log: &impl ReadState,
        network: Network,
        wallets: &[WalletId],
        selection: &AddressSelection,
    ) -> Self {
        if !network.funds().has_utxos() {
            return Self::Balances(Box::new(
                RecordedBalances::copy(log, network, wallets, selection).await,
            ));
        }
        let mut copies = Vec::new();
        for wallet in wallets {
            copies.push(RecordedUtxos::new(*wallet, network.native_asset()).copy(log).await);
        }
        Self::Utxos(copies)
    }

    /// Returns the addresses, UTXOs and items that the node must look up.
    fn scope(&self) -> (Vec<Address>, Vec<OutPoint>, NftCandidates) {
        match self {
            Self::Utxos(wallets) => (
                wallets.iter().flat_map(|wallet| &wallet.addresses).cloned().collect(),
                wallets.iter().flat_map(|wallet| wallet.utxos.keys()).cloned().collect(),
                NftCandidates::new(),
            ),
            Self::Balances(balances) => {
                (balances.addresses.clone(), Vec::new(), balances.items.clone())
            }
        }
    }
}

impl FundsLocation {
    /// Returns `None` only if the wallet has no address at all. The server reports the path of a
    /// change UTXO, so an unknown one falls back to another address rather than hide a shortfall.
    fn new(state: &State, key: BalanceKey, utxo: Option<OutPoint>) -> Option<Self> {
        let addresses = &active_wallet(state, key.wallet)?.addresses;
        let address = addresses.at(key.path).or_else(|| addresses.keys().next())?.clone();
        Some(Self { wallet: key.wallet, asset: key.asset, address, utxo })
    }
}

impl ScanResult {
    /// Sums the shortfalls that `counts` accepts into one discrepancy per wallet and asset.
    pub fn discrepancies(&self, counts: impl Fn(&FundsLocation) -> bool) -> Vec<DiscrepancyKind> {
        let mut by_wallet = BTreeMap::<_, Vec<Shortfall>>::new();
        for (location, amount) in self.shortfalls.iter().filter(|(location, _)| counts(location)) {
            let FundsLocation { wallet, asset, address, utxo } = location.clone();
            by_wallet.entry((wallet, asset)).or_default().push(Shortfall {
                address,
                utxo,
                amount: *amount,
            });
        }
        let discrepancies = by_wallet.into_iter().map(|((wallet, asset), mut largest)| {
            let amounts = largest.iter().map(|shortfall| shortfall.amount);
            let missing = amounts.fold(Amount::ZERO, Amount::saturating_add);
            largest.sort_by_key(|shortfall| Reverse(shortfall.amount));
            largest.truncate(MAX_NAMED_SHORTFALLS);
            // Uncredited deposits can be missing too, so a shortfall can exceed the ledger balance.
            let ledger =
                self.ledger.get(&(wallet, asset)).copied().unwrap_or_default().max(missing);
            let chain = ledger.saturating_sub(missing);
            DiscrepancyKind::Balance {
                wallet,
                asset,
                ledger,
                chain,
                largest,
                block: self.block.clone(),
            }
        });
        discrepancies.collect()
    }

    /// Returns the addresses that the next scan must read again: those with a shortfall, or with a
    /// surplus worth sweeping.
    pub fn addresses_to_recheck(&self, state: &State) -> BTreeSet<Address> {
        let locations = self.shortfalls.keys().chain(self.notable_surpluses(state));
        locations.map(|location| location.address.clone()).collect()
    }

    /// Returns where a surplus is worth sweeping.
    pub fn notable_surpluses(&self, state: &State) -> impl Iterator<Item = &FundsLocation> {
        self.surpluses.iter().filter_map(move |(location, surplus)| {
            is_worth_sweeping(state, location.asset, surplus.amount).then_some(location)
        })
    }
}

fn active_wallet(state: &State, id: WalletId) -> Option<&ActiveWallet> {
    state.wallets.get(&id)?.active().ok()
}

fn ledger_totals(state: &State, wallets: &[WalletId]) -> BTreeMap<(WalletId, Asset), Amount> {
    let mut totals = BTreeMap::new();
    for id in wallets {
        let Some(ActiveWallet { funds, network, .. }) = active_wallet(state, *id) else { continue };
        let assets = funds.assets(network.native_asset()).into_iter();
        totals.extend(assets.map(|asset| ((*id, asset), funds.total(asset))));
    }
    totals
}

/// Adds to a sum, saturating at 2^128 - 1. In some collections an attacker can mint that many units
/// to our addresses, which must not prevent reconciling other assets.
fn add(sum: &mut Amount, amount: Amount) {
    *sum = sum.checked_add(amount).unwrap_or(Amount::new(u128::MAX));
}
