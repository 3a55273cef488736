//! Reconciliation on UTXO networks: compares the UTXOs that the event log records for a wallet with
//! those that a node reports.
//!
//! A recorded UTXO that is missing on chain is a *shortfall*, unless our own transaction spent it.
//! An unrecorded one is a *surplus*. An *attempt* is one of a transfer's transactions, such as the
//! original or a fee bump.

use super::{COPY_BATCH, FundsLocation, ScanResult, Surplus, active_wallet, add};
use crate::{ChainNode, NodeError, OnChainBalance, ReadState, TransactionStatus};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};
use strongroom_domain::{
    Address, Asset, DepositId, State, TransferId, Txid, WalletId,
    deposit::{BalanceKey, Deposit},
    wallet::{OutPoint, Utxo},
};
use tokio::task::yield_now;

/// A copy of a wallet's addresses and recorded UTXOs.
pub(super) struct RecordedUtxos {
    wallet: WalletId,
    /// The network's native asset.
    native: Asset,
    /// The wallet's addresses, sorted.
    pub(super) addresses: Vec<Address>,
    /// The UTXOs that are expected on chain.
    pub(super) utxos: BTreeMap<OutPoint, Utxo>,
    /// Our signed transactions that may still be mined. Their outputs are not a surplus.
    transactions: BTreeSet<Txid>,
}

impl RecordedUtxos {
    pub(super) const fn new(wallet: WalletId, native: Asset) -> Self {
        Self {
            wallet,
            native,
            addresses: Vec::new(),
            utxos: BTreeMap::new(),
            transactions: BTreeSet::new(),
        }
    }

    /// Copies the wallet in batches, so that appends to the log aren't blocked for long.
    pub(super) async fn copy(mut self, log: &impl ReadState) -> Self {
        while log.read_state(|state| self.copy_utxos(state)) {
            yield_now().await;
        }
        // The addresses come last, so that they include that of every copied UTXO.
        while log.read_state(|state| self.copy_addresses(state)) {
            yield_now().await;
        }
        self
    }

    /// Copies the next batch of addresses. Returns whether there are more.
    fn copy_addresses(&mut self, state: &State) -> bool {
        let Some(wallet) = active_wallet(state, self.wallet) else { return false };
        let last = self.addresses.last().cloned().map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = wallet.addresses.range((last, Bound::Unbounded)).map(|(address, _)| address);
        self.addresses.extend(rest.by_ref().take(COPY_BATCH).cloned());
        rest.next().is_some()
    }

    /// Copies the next batch of free UTXOs, and after the last batch the reserved ones. This order
    /// ensures that a UTXO reserved between two calls is still copied. Returns whether there are
    /// more.
    pub(super) fn copy_utxos(&mut self, state: &State) -> bool {
        let utxos = active_wallet(state, self.wallet).and_then(|wallet| wallet.funds.utxos().ok());
        let Some(utxos) = utxos else { return false };
        let entry = |utxo: &Utxo| (utxo.outpoint.clone(), utxo.clone());
        let last = self.utxos.keys().next_back().cloned().map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = utxos.free.range((last, Bound::Unbounded)).map(|(_, utxo)| utxo);
        self.utxos.extend(rest.by_ref().take(COPY_BATCH).map(entry));
        if rest.next().is_some() {
            return true;
        }
        let reserved = utxos.reserved.values().flat_map(BTreeMap::values);
        self.utxos.extend(reserved.filter(|utxo| !utxos.gone.contains(&utxo.outpoint)).map(entry));
        self.transactions.extend(utxos.reserved.keys().flat_map(|id| transactions(state, *id)));
        false
    }

    /// Compares the copy with the UTXOs in `held`, and adds the findings to `result`. An unrecorded
    /// UTXO is a surplus only once it has `required` confirmations.
    pub(super) async fn compare(
        &self,
        log: &impl ReadState,
        node: &dyn ChainNode,
        held: &[OnChainBalance],
        required: u32,
        result: &mut ScanResult,
    ) -> Result<(), NodeError> {
        let wallet = self.wallet;
        let mut unspent = BTreeMap::new();
        for OnChainBalance { address, asset, amount, outpoint, confirmations } in held {
            let (Some(outpoint), Ok(_)) = (outpoint, self.addresses.binary_search(address)) else {
                continue;
            };
            unspent.insert((outpoint, *asset), *amount);
            add(result.on_chain.entry((wallet, *asset)).or_default(), *amount);
            let is_expected = self.utxos.contains_key(outpoint)
                || self.transactions.contains(&outpoint.txid)
                || *confirmations < u64::from(required)
                || log.read_state(|state| is_recorded(state, wallet, outpoint));
            if !is_expected {
                let utxo = Some(outpoint.clone());
                let location =
                    FundsLocation { wallet, asset: *asset, address: address.clone(), utxo };
                result.surpluses.insert(location, Surplus { amount: *amount, balance: *amount });
            }
        }
        let missing: Vec<_> = self
            .utxos
            .keys()
            .filter(|outpoint| !unspent.contains_key(&(*outpoint, self.native)))
            .collect();
        let spent =
            spent_by_own_transactions(log, node, wallet, missing, held, result.block.height)
                .await?;
        for (outpoint, utxo) in self.utxos.iter().filter(|(outpoint, _)| !spent.contains(*outpoint))
        {
            for (asset, amount) in utxo.sums(self.native) {
                let on_chain = unspent.get(&(outpoint, asset)).copied().unwrap_or_default();
                if on_chain < amount {
                    let key = BalanceKey { wallet, path: utxo.path, asset };
                    let location = log
                        .read_state(|state| FundsLocation::new(state, key, Some(outpoint.clone())));
                    result.shortfalls.extend(
                        location.map(|location| (location, amount.saturating_sub(on_chain))),
                    );
                }
            }
        }
        Ok(())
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
    missing: Vec<&OutPoint>,
    held: &[OnChainBalance],
    height: u64,
) -> Result<BTreeSet<OutPoint>, NodeError> {
    let mut spent = Vec::new();
    let mut inputs_by_txids = BTreeMap::<_, Vec<_>>::new();
    for outpoint in missing {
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
    Ok(spent.into_iter().collect())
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
    let active_wallet = active_wallet(state, wallet);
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
    let active_wallet = active_wallet(state, wallet);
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
