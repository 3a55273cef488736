//! Invariants that [`TestLedger`] checks after every honest entry: the double-entry ledger
//! balances, the state's indexes match its aggregates, and no funds are reserved twice.

use crate::TestLedger;
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    Amount, AssetAmounts, Event, Stream,
    account::{AccountEvent, AccountKind, LedgerAccount},
    proposal::{Opened, Subject},
    wallet::{ActiveWallet, ChainAccount, Funds, Reservation, WalletEvent},
};

impl TestLedger {
    /// Applies an event's postings to the running balances, and checks that debits equal credits.
    pub(crate) fn balance(&mut self, stream: Stream, event: &Event) {
        let entries = match event {
            Event::Account(AccountEvent::Posted(posted)) => &posted.entries,
            Event::Account(AccountEvent::HoldPosted(posted)) => &posted.entries,
            Event::Wallet(WalletEvent::TransferPosted(transfer_posted)) => &transfer_posted.entries,
            _ => return,
        };
        for entry in entries {
            let amount = i128::try_from(entry.amount.units()).unwrap();
            assert!(amount > 0, "a zero-amount entry in {stream}");
            *self.balances.entry(entry.debit).or_default() += amount;
            *self.balances.entry(entry.credit).or_default() -= amount;
        }
        assert_eq!(self.balances.values().sum::<i128>(), 0, "debits equal credits");
    }

    /// Returns an account's debits minus its credits.
    pub fn debit_balance(&self, account: LedgerAccount) -> i128 {
        self.balances.get(&account).copied().unwrap_or_default()
    }

    /// Sums the accounts of one kind by asset, omitting zeros.
    fn sum_accounts(&self, kind: AccountKind) -> AssetAmounts {
        let mut sums = AssetAmounts::new();
        let accounts = self.state.accounts.values().map(|account| account.active().unwrap());
        for account in accounts.filter(|account| account.kind == kind && !account.total.is_zero()) {
            let sum = sums.entry(account.asset).or_default();
            *sum = sum.saturating_add(account.total);
        }
        sums
    }

    /// Recomputes the state's totals and indexes from its aggregates, and checks that they match.
    /// Also checks wallet reservations and maker-checker.
    pub(crate) fn check_totals(&self) {
        let mut holders = BTreeMap::<_, u32>::new();
        for (id, account) in &self.state.accounts {
            let active_account = account.active().unwrap();
            let held: u128 = active_account.holds.values().map(|hold| hold.units()).sum();
            assert_eq!(
                active_account.locked(),
                Amount::new(held),
                "locked is the sum of the holds"
            );
            assert!(active_account.locked() <= active_account.total, "an account is overdrawn");
            let total = i128::try_from(active_account.total.units()).unwrap();
            assert_eq!(
                self.debit_balance(LedgerAccount::Client(*id)),
                -total,
                "the balance matches the postings"
            );
            let overdraft = i128::try_from(active_account.overdraft.units()).unwrap();
            assert_eq!(self.debit_balance(LedgerAccount::Overdraft(*id)), overdraft);
            let client = active_account.client;
            assert_eq!(self.state.account_kind(client), Some(active_account.kind), "one kind");
            let item = active_account.asset.item();
            *holders.entry(client).or_default() += 1;
            let is_listed = self.state.item_accounts.contains(&(client, *id));
            assert_eq!(is_listed, item.is_some(), "the index lists exactly the NFT accounts");
        }
        assert_eq!(self.state.account_holders, holders, "the number of accounts per client");
        let mut waiting = BTreeSet::new();
        for (id, transfer) in &self.state.transfers {
            if ["pending_screening", "awaiting_approval"].contains(&transfer.name()) {
                let client = transfer
                    .request()
                    .and_then(|request| request.kind.order())
                    .map(|order| order.client);
                waiting.extend(client.map(|client| (client, *id)));
            }
        }
        assert_eq!(self.state.waiting_transfers, waiting, "the index of waiting transfers");
        let mut open = BTreeSet::new();
        for (id, proposal) in &self.state.proposals {
            let opened = proposal.votes().map(|votes| &votes.opened);
            let is_transfer = |opened: &&Opened| matches!(opened.subject, Subject::Transfer(_));
            open.extend(
                opened.filter(|opened| !is_transfer(opened)).map(|opened| (opened.initiator, *id)),
            );
        }
        assert_eq!(self.state.open_proposals, open, "the index of open proposals");
        let reserves = &self.state.reserves;
        assert_eq!(reserves.owed(), self.sum_accounts(AccountKind::Client), "the liabilities");
        assert_eq!(reserves.house(), self.sum_accounts(AccountKind::House), "the own funds");
        for wallet in self.state.wallets.values() {
            check_reserved_once(wallet.active().unwrap());
        }
        for proposal in self.state.proposals.values() {
            if let Some(votes) = proposal.votes() {
                let has_rejected = |user| votes.rejections.contains_key(user);
                assert!(!votes.approvals.keys().any(has_rejected), "a user voted twice");
                assert!(
                    !votes.approvals.contains_key(&votes.opened.initiator),
                    "the initiator approved their own proposal"
                );
            }
        }
    }
}

/// Checks that no UTXO or nonce is reserved twice, and that the wallet's cached totals are correct.
fn check_reserved_once(ActiveWallet { network, funds, .. }: &ActiveWallet) {
    match funds {
        Funds::Utxos(utxos) => {
            let mut seen = BTreeSet::new();
            for outpoint in utxos.free.keys().chain(utxos.reserved.values().flat_map(|m| m.keys()))
            {
                assert!(seen.insert(outpoint), "{outpoint} is reserved twice");
            }
            let amounts = utxos.free.values().map(|utxo| utxo.amount.units());
            assert_eq!(utxos.free.sum(network.native_asset()).units(), amounts.sum::<u128>());
            assert_eq!(utxos.free.largest_first().count(), utxos.free.len());
        }
        Funds::Balance(balance) => {
            for asset in balance.assets() {
                let balance_in = |(_, account): (_, &ChainAccount)| account.balance_in(asset);
                let amounts = balance.addresses().map(balance_in).map(|held| held.amount.units());
                assert_eq!(balance.total(asset).units(), amounts.sum::<u128>());
                let free =
                    balance.addresses().map(balance_in).filter(|held| !held.free().is_zero());
                assert_eq!(balance.free_at(asset).count(), free.count());
            }
            for (address, account) in balance.addresses() {
                let reservations =
                    balance.reserved.values().filter(|reservation| reservation.from == address);
                let mut nonces = account.released.clone();
                for nonce in reservations.clone().filter_map(|reserved| reserved.account_nonce) {
                    assert!(nonces.insert(nonce), "a nonce is reserved twice");
                }
                for (asset, asset_balance) in &account.assets {
                    let reserved_units = |reservation: &Reservation| {
                        reservation.amounts.get(asset).map_or(0, |amount| amount.units())
                    };
                    let held: u128 = reservations.clone().map(reserved_units).sum();
                    assert_eq!(
                        asset_balance.held(),
                        Amount::new(held),
                        "the sum of the reservations"
                    );
                }
            }
        }
    }
}
