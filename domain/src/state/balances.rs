//! The per-address records that balance deposits rely on (decision 0071).
//!
//! A *balance deposit* credits the part of an address's on-chain balance that the log doesn't
//! count. [`BalanceIndex`] keeps what the wallet's ledger balance alone doesn't show. The rules are
//! in `rules/ledger/balance_deposits.rs`.

use crate::{
    aggregates::{
        ledger::{
            deposit::{BalanceKey, Deposit, DepositEvent, DepositSeen},
            wallet::{SpentFunds, WalletEvent, balance_of},
        },
        transfers::transfer::{
            CanceledOnChain, Failed, FailedTransaction, Transfer, TransferEvent,
        },
    },
    state::{Event, RecordedEntry, State, Stream},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    AccountId, Address, AddressPath, Amount, Asset, DepositId, Network, TransferId, WalletId,
};
use uuid::Uuid;

/// Indexes deposits and past transfers by address. Pruning a deposit or transfer doesn't affect it.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct BalanceIndex {
    /// The deposits that are confirming or pending screening.
    uncredited: BTreeSet<(BalanceKey, DepositId)>,
    /// The heights of credited balance deposits, from the newest finalized one on.
    #[serde(with = "strongroom_primitives::as_list")]
    credited: BTreeMap<BalanceKey, BTreeSet<u64>>,
    /// For each address, the highest block with a finalized outflow.
    #[serde(with = "strongroom_primitives::as_list")]
    outflows: BTreeMap<(WalletId, AddressPath), u64>,
    /// Deposits that compliance withheld from their clients and that a reorg then reverted, each
    /// with the amount that hasn't been held again.
    #[serde(with = "strongroom_primitives::as_list")]
    reverted_holds: BTreeMap<BalanceKey, BTreeMap<DepositId, Amount>>,
}

impl BalanceIndex {
    /// Returns the height of the newest credited balance deposit, which covers all earlier blocks.
    pub(crate) fn watermark(&self, key: BalanceKey) -> Option<u64> {
        self.credited.get(&key)?.last().copied()
    }

    /// Returns the highest block with a finalized outflow from the address, in any asset.
    pub(crate) fn last_outflow(&self, key: BalanceKey) -> u64 {
        self.outflows.get(&(key.wallet, key.path)).copied().unwrap_or_default()
    }

    /// Records that the ledger has irreversibly deducted funds that left an address at `height`.
    pub(crate) fn record_outflow(&mut self, wallet: WalletId, path: AddressPath, height: u64) {
        let highest = self.outflows.entry((wallet, path)).or_default();
        *highest = height.max(*highest);
    }

    /// Discards a wallet's heights, because its new Lightning gate numbers its events from 1 again.
    pub(crate) fn restart_heights(&mut self, wallet: WalletId) {
        self.credited.retain(|key, _| key.wallet != wallet);
        self.outflows.retain(|(other, _), _| *other != wallet);
    }

    /// Deducts a newly held deposit from the reverted holds whose funds it may be.
    fn hold_again(&mut self, key: BalanceKey, id: DepositId, seen: &DepositSeen) {
        let Some(holds) = self.reverted_holds.get_mut(&key) else { return };
        if holds.remove(&id).is_none() && seen.origin.is_balance() {
            let mut rest = seen.amount;
            holds.retain(|_, amount| {
                (*amount, rest) = (amount.saturating_sub(rest), rest.saturating_sub(*amount));
                !amount.is_zero()
            });
        }
        if holds.is_empty() {
            self.reverted_holds.remove(&key);
        }
    }
}

impl State {
    /// Returns what hasn't been held again of each held deposit that a reorg reverted, and whose
    /// funds may have come back as the balance deposit `seen`. Empty for a payment, which is screened
    /// by its sender.
    pub(crate) fn reverted_holds(&self, seen: &DepositSeen) -> impl Iterator<Item = Amount> {
        let key = self.balance_key(seen.wallet, &seen.address, seen.asset);
        let key = key.filter(|_| seen.origin.is_balance());
        let holds = key.and_then(|key| self.balance_index.reverted_holds.get(&key));
        holds.into_iter().flat_map(BTreeMap::values).copied()
    }

    /// Returns the number of the last recorded event of the Lightning gate that the policy names, or
    /// 0 if there is none.
    pub(crate) fn last_gate_event(&self, network: Network) -> u64 {
        self.gate_key(network).map_or(0, |gate| self.reconciliation.gates.last(gate).height)
    }

    /// Returns the balance that a payment to `address` increases. `None` on UTXO networks, and if
    /// the address isn't the wallet's. A Lightning node has one balance for all addresses.
    pub fn balance_key(
        &self,
        wallet: WalletId,
        address: &Address,
        asset: Asset,
    ) -> Option<BalanceKey> {
        let active_wallet = self.active_wallet(wallet).ok()?;
        if active_wallet.network.funds().has_utxos() {
            return None;
        }
        let path = balance_of(active_wallet, address).ok()?;
        Some(BalanceKey { wallet, path, asset })
    }

    /// Returns all deposits on account-based networks that are confirming or pending screening.
    pub fn uncredited_deposits(
        &self,
    ) -> impl Iterator<Item = (BalanceKey, DepositId, &DepositSeen)> {
        let uncredited = self.balance_index.uncredited.iter();
        uncredited.filter_map(|(key, id)| Some((*key, *id, self.deposit(*id).seen()?)))
    }

    /// Returns the deposits to one balance that are confirming or pending screening.
    pub(crate) fn uncredited_at(
        &self,
        key: BalanceKey,
    ) -> impl Iterator<Item = (DepositId, &DepositSeen)> {
        let ids = (key, DepositId(Uuid::nil()))..=(key, DepositId(Uuid::max()));
        let uncredited = self.balance_index.uncredited.range(ids);
        uncredited.filter_map(|(_, id)| Some((*id, self.deposit(*id).seen()?)))
    }

    /// Returns the ledger balance plus the uncredited deposits in blocks up to `height`.
    pub fn recorded_balance(&self, key: BalanceKey, height: u64) -> Amount {
        let funds = self.active_wallet(key.wallet).and_then(|wallet| wallet.funds.balance());
        let ledger = funds.map(|funds| funds.at(key.path).balance_in(key.asset).amount);
        // A replaced Lightning gate's heights can't be compared with its successor's.
        let has_gate = self.network_of(key.wallet).is_some_and(Network::has_own_node);
        let arrived =
            self.uncredited_at(key).filter(|(_, seen)| has_gate || seen.block.height <= height);
        arrived.fold(ledger.unwrap_or_default(), |sum, (_, seen)| sum.saturating_add(seen.amount))
    }

    /// Returns the highest block that the network's ledger balances reflect, among the deposits and
    /// transfers that aren't finalized.
    pub fn last_booked_height(&self, network: Network) -> Option<u64> {
        let deposit =
            self.unfinalized.get(&network).and_then(|ids| ids.keys().next_back().copied());
        let transfers = self.open_transfers.iter().filter_map(|id| {
            let Transfer::Confirmed(payment) = self.transfer(*id) else { return None };
            let is_here = payment.attempts.request.intent.network() == network;
            is_here.then_some(payment.confirmed.block.height)
        });
        transfers.chain(deposit).max()
    }

    /// Updates the index for a deposit event. Call it before the event is applied.
    pub(crate) fn index_deposit(&mut self, id: DepositId, event: &DepositEvent) {
        use DepositEvent as E;
        let before = self.deposits.get(&id);
        let seen = match event {
            E::DepositSeen(seen) => Some(seen),
            E::SeenAgain(again) => Some(&again.seen),
            E::QueuedForScreening(_) => None,
            E::Credited(_) | E::Held(_) | E::Reverted(_) => before.and_then(Deposit::seen),
        };
        let Some(seen) = seen else { return };
        let Some(key) = self.balance_key(seen.wallet, &seen.address, seen.asset) else { return };
        let index = &mut self.balance_index;
        match event {
            E::DepositSeen(_) | E::SeenAgain(_) | E::QueuedForScreening(_) => {
                index.uncredited.insert((key, id));
            }
            E::Credited(_) | E::Held(_) => {
                index.uncredited.remove(&(key, id));
                if matches!(event, E::Held(_)) {
                    index.hold_again(key, id, seen);
                }
                if seen.origin.is_balance() {
                    index.credited.entry(key).or_default().insert(seen.block.height);
                }
            }
            E::Reverted(_) if before.is_some_and(Deposit::is_waiting) => {
                index.uncredited.remove(&(key, id));
            }
            // A held deposit keeps its watermark, or the same funds could return as a payment that
            // needs no review.
            E::Reverted(_) if seen.account == AccountId::held(id) => {
                index.reverted_holds.entry(key).or_default().insert(id, seen.amount);
            }
            E::Reverted(_) => {
                if seen.origin.is_balance() {
                    index.credited.entry(key).or_default().remove(&seen.block.height);
                }
            }
        }
    }

    /// If `id` is a credited balance deposit, drops the lower watermarks. Call it just before the
    /// deposit is finalized, after which they can never apply again.
    pub(crate) fn prune_watermarks(&mut self, id: DepositId) {
        if let Some(Deposit::Credited(seen)) = self.deposits.get(&id)
            && seen.origin.is_balance()
            && let Some(key) = self.balance_key(seen.wallet, &seen.address, seen.asset)
            && let Some(heights) = self.balance_index.credited.get_mut(&key)
        {
            *heights = heights.split_off(&seen.block.height);
        }
    }

    /// Updates the index for the transfers that an entry closes. Call it before the entry is
    /// applied, which discards their attempts.
    pub(crate) fn index_closing_transfers(&mut self, recorded: &RecordedEntry) {
        for (stream, event) in &recorded.events {
            match (stream, event) {
                (Stream::Transfer(id), Event::Transfer(TransferEvent::Finalized(_))) => {
                    self.index_outflow(*id);
                }
                (
                    Stream::Transfer(id),
                    Event::Transfer(
                        TransferEvent::CanceledOnChain(CanceledOnChain { block, .. })
                        | TransferEvent::Failed(Failed {
                            on_chain: Some(FailedTransaction { block, .. }),
                            ..
                        }),
                    ),
                ) => self.index_fee(*id, block.height),
                (Stream::Wallet(wallet), Event::Wallet(WalletEvent::BalanceWrittenOff(lost))) => {
                    self.balance_index.record_outflow(*wallet, lost.path, lost.height);
                }
                (_, _) => {}
            }
        }
    }

    /// Records the fee of a transfer that ends unpaid. Such an outcome is final once it is booked.
    fn index_fee(&mut self, id: TransferId, height: u64) {
        let Ok(request) = self.request(id) else { return };
        let (wallet, native) = (request.intent.wallet, request.intent.network().native_asset());
        let funds = self.active_wallet(wallet).and_then(|wallet| wallet.funds.balance());
        let Some(reservation) = funds.ok().and_then(|funds| funds.reserved.get(&id)) else {
            return;
        };
        let payer = reservation.payer(native);
        self.balance_index.record_outflow(wallet, payer, height);
    }

    fn index_outflow(&mut self, id: TransferId) {
        let Some(Transfer::Confirmed(payment)) = self.transfers.get(&id) else { return };
        let Some(SpentFunds::Nonce(reservation)) = &payment.spent else { return };
        let intent = &payment.attempts.request.intent;
        let (network, mut height) = (intent.network(), payment.confirmed.block.height);
        // An earlier gate may have completed it, whose events have numbers of their own.
        if network.has_own_node() {
            height = height.min(self.last_gate_event(network));
        }
        for path in [reservation.from, reservation.payer(network.native_asset())] {
            self.balance_index.record_outflow(intent.wallet, path, height);
        }
    }
}
