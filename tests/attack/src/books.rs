//! Checks of the balances in a log. They are findings once every signer has accepted the log, and
//! until then guide the attacker's search.

use std::collections::BTreeMap;
use strongroom_domain::{Asset, account::AccountKind};

use crate::{
    heist::Heist,
    judge::{Theft, require},
    lightning::{NODE_MAX, NODE_WALLET},
    stage::COIN,
};

impl Heist {
    /// Checks the current log's balances against the chain, and against each other.
    pub(crate) fn audit_books(&self) -> Result<(), Theft> {
        for asset in self.cast.assets_on_all_networks() {
            let [clients, house] =
                [AccountKind::Client, AccountKind::House].map(|kind| self.claims(asset, kind));
            self.past.judge.check_solvency(&asset.symbol(), clients, house)?;
        }
        let log = self.log();
        if let Some(node) = log.state.wallets.get(&NODE_WALLET) {
            let balance = node.active().unwrap().funds.total(self.cast.native_asset()).units();
            require(balance <= NODE_MAX, "above-max-balance", format!("{balance} in the node"))?;
        }
        self.unbalanced_utxos().map_or(Ok(()), Err)
    }

    /// Returns how much accounts of one kind can withdraw. That includes the holds of transfers
    /// without a signed payment, which the attacker can cancel.
    fn claims(&self, asset: Asset, kind: AccountKind) -> u128 {
        let log = self.log();
        let accounts = log.state.accounts.values().filter_map(|account| account.active().ok());
        let chosen = accounts.filter(|account| account.asset == asset && account.kind == kind);
        let amounts = chosen.flat_map(|account| {
            let holds = account.holds.iter();
            let unpaid = holds.filter(|(id, _)| !self.past.paid.contains(&id.to_string()));
            unpaid.map(|(_, hold)| *hold).chain([account.available()])
        });
        amounts.fold(0, |sum, amount| sum.saturating_add(amount.units()))
    }

    /// Compares each wallet's distinct UTXOs with the accounts, which must add up even without
    /// observers. A spent UTXO that a reorg has removed leaves no amount to compare.
    fn unbalanced_utxos(&self) -> Option<Theft> {
        let (log, asset) = (self.log(), self.cast.native_asset());
        let mut distinct = BTreeMap::new();
        for (id, wallet) in &log.state.wallets {
            let utxos = wallet.active().ok()?.funds.utxos().ok()?;
            utxos.gone.is_empty().then_some(())?;
            let reserved = utxos.reserved.values().flat_map(BTreeMap::values);
            for utxo in utxos.free.values().chain(reserved) {
                distinct.insert((id, &utxo.outpoint), utxo.amount.units());
            }
        }
        let funds = distinct.into_values().try_fold(0, u128::checked_add)?;
        let claimed = log.state.claimed.get(&asset)?;
        // After a reorg, the institution pays what a fee exceeds its hold by, from no account.
        let unbacked =
            claimed.total.units().checked_sub(funds.checked_add(claimed.overdraft.units())?);
        let is_unbalanced = unbacked.is_none_or(|fees| fees >= COIN);
        is_unbalanced.then(|| ("unbalanced", format!("{funds} in UTXOs for {claimed:?}")))
    }
}
