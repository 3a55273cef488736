//! The attack simulator's checks that the balances in a log add up, and are backed by the chain.
//!
//! A failed check counts as a successful attack once every signer has accepted the log. Before
//! that, the attacker uses the checks to search for promising false entries.

use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    Asset, Command, DepositId, State,
    account::AccountKind,
    deposit::Deposit,
    transfer::{ClosedTransfer, Transfer},
};

use crate::{
    blocks::FINAL_DEPTH,
    judge::{Violation, require},
    lightning::{NODE_MAX, NODE_WALLET},
    simulation::Simulation,
    stage::COIN,
};

/// Checks that an entry spends nothing from an overdrawn account. Only a reorg may take from one.
pub(crate) fn check_overdrafts(
    before: &State,
    command: &Command,
    after: &State,
) -> Result<(), Violation> {
    if matches!(command, Command::RevertDeposit { .. } | Command::RevertTransfer { .. }) {
        return Ok(());
    }
    for (id, account) in &before.accounts {
        if let (Ok(old), Ok(new)) = (account.active(), after.accounts[id].active())
            && !old.overdraft.is_zero()
        {
            require(new.available() >= old.available(), "overdrawn", format!("account {id}"))?;
        }
    }
    Ok(())
}

impl Simulation {
    /// Checks the current log's balances and outcomes against the chain, and against each other.
    pub(crate) fn audit_books(&self) -> Result<(), Violation> {
        for asset in self.actors.assets_on_all_networks() {
            let [clients, house] =
                [AccountKind::Client, AccountKind::House].map(|kind| self.claims(asset, kind));
            self.past.judge.check_solvency(&asset.symbol(), clients, house)?;
        }
        let log = self.log();
        for (id, transfer) in &log.state.transfers {
            if let Transfer::Closed(end) = transfer {
                self.past
                    .judge
                    .check_outcome(&id.to_string(), *end == ClosedTransfer::Confirmed)?;
            }
        }
        for real in &self.past.blocks.deposits {
            if !self.past.blocks.is_confirmed(real.block.height, FINAL_DEPTH) {
                let id = DepositId::derive(real.asset.network(), &real.locator);
                let is_finalized = log.state.deposits.get(&id) == Some(&Deposit::Finalized);
                require(!is_finalized, "false-finality", format!("deposit {id}"))?;
            }
        }
        if let Some(node) = log.state.wallets.get(&NODE_WALLET) {
            let balance = node.active().unwrap().funds.total(self.actors.native_asset()).units();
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

    /// Checks that no wallet lists a UTXO twice, and that the UTXOs add up to the accounts. A spent
    /// UTXO that a reorg has removed leaves no amount to compare.
    fn unbalanced_utxos(&self) -> Option<Violation> {
        let (log, asset) = (self.log(), self.actors.native_asset());
        let mut funds = 0_u128;
        for wallet in log.state.wallets.values() {
            let utxos = wallet.active().ok()?.funds.utxos().ok()?;
            let mut listed = BTreeSet::new();
            for utxo in
                utxos.free.values().chain(utxos.reserved.values().flat_map(BTreeMap::values))
            {
                if !listed.insert(&utxo.outpoint) {
                    return Some(("unbalanced", format!("{} is listed twice", utxo.outpoint)));
                }
                funds = funds.checked_add(utxo.amount.units())?;
            }
            utxos.gone.is_empty().then_some(())?;
        }
        let claimed = log.state.account_totals.get(&asset)?;
        // The accounts may exceed the UTXOs by less than a coin. After a reorg, a fee can exceed
        // the amount that was held for it, and no account is charged the difference.
        let unbacked =
            claimed.total.units().checked_sub(funds.checked_add(claimed.overdraft.units())?);
        let is_unbalanced = unbacked.is_none_or(|fees| fees >= COIN);
        is_unbalanced.then(|| ("unbalanced", format!("{funds} in UTXOs for {claimed:?}")))
    }
}
