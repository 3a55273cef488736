//! An independent double-entry ledger, built from journal entries alone, against which the balances
//! in the log's state are checked.
//!
//! A *book transfer* moves funds between client accounts off chain, through a clearing account. An
//! *internal transfer* moves funds on chain between the institution's own addresses.

use crate::finding::{Fault, LogFinding};
use alloy_primitives::U256;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    Amount, Asset, Event, RecordedEvent, State, Stream,
    account::{AccountEvent, JournalEntry, LedgerAccount},
    reason::ReasonRenderer,
    wallet::{TransferPosted, WalletEvent},
};

/// Debits and credits of an account or an asset, in base units.
///
/// Unlike a balance, turnover grows without bound. It has 256 bits, which no log is long enough to
/// fill.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Totals {
    /// The sum of all debits.
    #[serde(serialize_with = "decimal", deserialize_with = "from_decimal")]
    pub debits: U256,
    /// The sum of all credits.
    #[serde(serialize_with = "decimal", deserialize_with = "from_decimal")]
    pub credits: U256,
}

fn decimal<S: Serializer>(sum: &U256, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(sum)
}

fn from_decimal<'de, D: Deserializer<'de>>(deserializer: D) -> Result<U256, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
}

fn to_amount(sum: U256) -> Option<Amount> {
    u128::try_from(sum).ok().map(Amount::new)
}

impl Totals {
    /// Formats the debits and the credits with `format`, or in base units if they exceed an
    /// [`Amount`].
    pub fn format_with(self, format: impl Fn(Amount) -> String) -> [String; 2] {
        [self.debits, self.credits]
            .map(|sum| to_amount(sum).map_or_else(|| format!("{sum} base units"), &format))
    }

    fn add(&mut self, debits: U256, credits: U256) {
        self.debits = self.debits.saturating_add(debits);
        self.credits = self.credits.saturating_add(credits);
    }

    fn describe(self, state: &State, asset: Asset) -> String {
        let [debits, credits] = self.format_with(|sum| display_amount(state, asset, sum));
        format!("debits of {debits} and credits of {credits} in {asset}")
    }
}

fn display_amount(state: &State, asset: Asset, amount: Amount) -> String {
    ReasonRenderer::new(state).amount(asset.amount(amount))
}

/// Returns a human-readable name for a ledger account, including its ID.
pub fn ledger_account(account: LedgerAccount) -> String {
    match account {
        LedgerAccount::Client(id) => format!("account {id}"),
        LedgerAccount::Custody(id) => format!("custody of wallet {id}"),
        LedgerAccount::Overdraft(id) => format!("overdraft of account {id}"),
        LedgerAccount::Fees(id) => format!("the institution's fees for wallet {id}"),
        LedgerAccount::Clearing => "clearing".to_owned(),
    }
}

/// The totals of every ledger account and asset, from the journal entries so far.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Books {
    #[serde(with = "strongroom_domain::as_list")]
    accounts: BTreeMap<(Asset, LedgerAccount), Totals>,
    assets: BTreeMap<Asset, Totals>,
    /// The assets that went through [`LedgerAccount::Clearing`] in the current entry.
    in_clearing: BTreeSet<Asset>,
}

impl Books {
    /// Iterates over the totals of each ledger account that has postings, ordered by asset.
    pub fn accounts(&self) -> impl Iterator<Item = (Asset, LedgerAccount, Totals)> {
        self.accounts.iter().map(|((asset, account), totals)| (*asset, *account, *totals))
    }

    /// Returns each asset's totals across all ledger accounts.
    pub const fn assets(&self) -> &BTreeMap<Asset, Totals> {
        &self.assets
    }

    /// Posts an event's journal entries and compares the result with `state`, which must be the
    /// state immediately after the event.
    ///
    /// # Errors
    ///
    /// [`Fault::Unbalanced`] if the entries are invalid or the balances disagree.
    pub fn book_and_check(
        &mut self,
        state: &State,
        recorded_event: RecordedEvent<'_>,
    ) -> Result<(), LogFinding> {
        let position = recorded_event.head.position.get();
        if let Event::Wallet(WalletEvent::TransferPosted(transfer_posted)) = recorded_event.event {
            return self.book_internal_transfer(state, position, transfer_posted);
        }
        let Stream::Account(id) = recorded_event.stream else { return Ok(()) };
        let Event::Account(event) = recorded_event.event else { return Ok(()) };
        let (asset, entries) = match event {
            AccountEvent::Posted(posted) => (posted.asset, &posted.entries),
            AccountEvent::HoldPosted(posted) => (posted.asset, &posted.entries),
            AccountEvent::Opened(_)
            | AccountEvent::Restricted(_)
            | AccountEvent::FrozenChanged(_)
            | AccountEvent::HoldPlaced(_)
            | AccountEvent::HoldRaised(_)
            | AccountEvent::HoldVoided(_)
            | AccountEvent::NameRequested(_) => return Ok(()),
        };
        let unbalanced = |message: String| LogFinding::at(Fault::Unbalanced, position, message);
        let active_account = state.accounts.get(&id).and_then(|account| account.active().ok());
        let Some(active_account) = active_account else {
            return Err(unbalanced(format!("account {id} moves money, but doesn't exist")));
        };
        if active_account.asset != asset {
            let message = format!("account {id} is in {}, but moves {asset}", active_account.asset);
            return Err(unbalanced(message));
        }
        for entry in entries {
            self.post(state, position, asset, entry)?;
        }
        let asset_totals = self.assets.get(&asset).copied().unwrap_or_default();
        if asset_totals.debits != asset_totals.credits {
            return Err(unbalanced(asset_totals.describe(state, asset)));
        }
        let account_totals =
            |account| self.accounts.get(&(asset, account)).copied().unwrap_or_default();
        let client = account_totals(LedgerAccount::Client(id));
        let overdraft = account_totals(LedgerAccount::Overdraft(id));
        let booked_total = client.credits.checked_sub(client.debits).and_then(to_amount);
        let booked_overdraft = overdraft.debits.checked_sub(overdraft.credits).and_then(to_amount);
        if booked_total != Some(active_account.total)
            || booked_overdraft != Some(active_account.overdraft)
        {
            let display = |amount| display_amount(state, asset, amount);
            return Err(unbalanced(format!(
                "account {id} has {} and an overdraft of {}, but its journal entries give {} for \
                 the balance, and {} for the overdraft",
                display(active_account.total),
                display(active_account.overdraft),
                client.describe(state, asset),
                overdraft.describe(state, asset)
            )));
        }
        Ok(())
    }

    /// Checks that an entry's book transfer or service fees credited as much of each asset as they
    /// debited. Call it after the entry's last event.
    pub fn check_clearing(&mut self, state: &State, position: u64) -> Result<(), LogFinding> {
        while let Some(asset) = self.in_clearing.pop_first() {
            let clearing = self.accounts.get(&(asset, LedgerAccount::Clearing));
            let totals = clearing.copied().unwrap_or_default();
            if totals.debits != totals.credits {
                let [given, taken] = totals.format_with(|sum| display_amount(state, asset, sum));
                let message = format!(
                    "book transfers and service fees in {asset} took {taken}, but gave {given}"
                );
                return Err(LogFinding::at(Fault::Unbalanced, position, message));
            }
        }
        Ok(())
    }

    /// Posts an internal transfer, which may touch only custody accounts and never a client's
    /// balance.
    fn book_internal_transfer(
        &mut self,
        state: &State,
        position: u64,
        transfer_posted: &TransferPosted,
    ) -> Result<(), LogFinding> {
        let unbalanced = |message: String| LogFinding::at(Fault::Unbalanced, position, message);
        for entry in &transfer_posted.entries {
            let (LedgerAccount::Custody(_), LedgerAccount::Custody(_)) =
                (entry.debit, entry.credit)
            else {
                return Err(unbalanced(format!(
                    "an internal transfer changes a client's balance: {}, debit {}, credit {}",
                    display_amount(state, transfer_posted.asset, entry.amount),
                    ledger_account(entry.debit),
                    ledger_account(entry.credit)
                )));
            };
            self.post(state, position, transfer_posted.asset, entry)?;
        }
        Ok(())
    }

    fn post(
        &mut self,
        state: &State,
        position: u64,
        asset: Asset,
        entry: &JournalEntry,
    ) -> Result<(), LogFinding> {
        let unbalanced = |message: String| LogFinding::at(Fault::Unbalanced, position, message);
        for account in [entry.debit, entry.credit] {
            if !can_hold(state, account, asset) {
                return Err(unbalanced(format!("{} can't hold {asset}", ledger_account(account))));
            }
            if account == LedgerAccount::Clearing {
                self.in_clearing.insert(asset);
            }
        }
        let amount = U256::from(entry.amount.units());
        self.assets.entry(asset).or_default().add(amount, amount);
        self.accounts.entry((asset, entry.debit)).or_default().add(amount, U256::ZERO);
        self.accounts.entry((asset, entry.credit)).or_default().add(U256::ZERO, amount);
        Ok(())
    }

    /// Sums all accounts again, and checks that each asset balances and matches its running totals.
    pub fn check(&self, state: &State, position: u64) -> Result<(), LogFinding> {
        let mut recomputed: BTreeMap<Asset, Totals> = BTreeMap::new();
        for (asset, _, totals) in self.accounts() {
            recomputed.entry(asset).or_default().add(totals.debits, totals.credits);
        }
        let describe = |totals: &BTreeMap<Asset, Totals>| {
            let parts: Vec<_> =
                totals.iter().map(|(asset, sum)| sum.describe(state, *asset)).collect();
            parts.join("; ")
        };
        let message = match recomputed.iter().find(|(_, sum)| sum.debits != sum.credits) {
            Some((asset, sum)) => sum.describe(state, *asset),
            None if recomputed == self.assets => return Ok(()),
            None => format!(
                "accounts add up to {}, but the entries to {}",
                describe(&recomputed),
                describe(&self.assets)
            ),
        };
        Err(LogFinding::at(Fault::Unbalanced, position, message))
    }
}

/// Returns whether a ledger account can hold an asset. Wallets can hold any asset of their network,
/// but fees are never paid in tokens.
fn can_hold(state: &State, account: LedgerAccount, asset: Asset) -> bool {
    let active_account = |id| state.accounts.get(&id).and_then(|account| account.active().ok());
    let network = |id| state.network_of(id);
    match account {
        LedgerAccount::Client(id) | LedgerAccount::Overdraft(id) => {
            active_account(id).is_some_and(|active_account| active_account.asset == asset)
        }
        LedgerAccount::Custody(id) => network(id).is_some_and(|network| network.holds(asset)),
        LedgerAccount::Fees(id) => {
            network(id).is_some_and(|network| network.native_asset() == asset)
        }
        LedgerAccount::Clearing => true,
    }
}
