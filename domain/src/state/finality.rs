//! Finalizes and prunes deposits as observers' scans cover their blocks (decision 0084).
//!
//! A network without an observer rule has no scans. Its deposits stay credited and are never
//! pruned, because only the server could tell that no deposit is missing from their blocks.

use crate::{
    aggregates::{
        assurance::scan::Scanned,
        ledger::deposit::{BlockRef, DepositSeen},
        transfers::transfer::Transfer,
    },
    state::State,
};
use std::ops::RangeInclusive;
use strongroom_primitives::{DepositId, Network, TransferId};

impl State {
    /// Returns how many scans must cover a block of `network` before its deposits are finalized:
    /// the most observers that the policy requires for any asset of any wallet there. If that is 0,
    /// the network's scans aren't recorded.
    pub fn required_scans(&self, network: Network) -> u8 {
        let Ok(policy) = self.policy() else { return 0 };
        let wallets = self.active_wallets().filter(|(_, wallet)| wallet.network == network);
        let counts = wallets.flat_map(|(id, wallet)| {
            let tokens = policy.tokens.on(network).map(|(asset, _)| asset);
            let assets = tokens.chain([network.native_asset()]);
            assets.map(move |asset| policy.observers_of_wallet(id, wallet, asset))
        });
        counts.max().unwrap_or_default()
    }

    /// Returns the credited deposits in `heights` that aren't finalized, lowest first.
    pub fn unfinalized_deposits(
        &self,
        network: Network,
        heights: RangeInclusive<u64>,
    ) -> impl Iterator<Item = (DepositId, &DepositSeen)> {
        // A range whose start exceeds its end would panic.
        let blocks = self.unfinalized.get(&network).filter(|_| !heights.is_empty());
        let ids = blocks.map(|blocks| blocks.range(heights)).into_iter().flatten();
        ids.flat_map(|(_, ids)| ids).filter_map(|id| Some((*id, self.deposit(*id).seen()?)))
    }

    /// Returns the confirmed transfers that aren't finalized, each with its block. A batch stands
    /// for its members, which are reverted and finalized together with it.
    pub fn unfinalized_transfers(
        &self,
        network: Network,
    ) -> impl Iterator<Item = (TransferId, &BlockRef)> {
        self.open_transfers.iter().filter_map(move |id| {
            let transfer = self.transfer(*id);
            let Transfer::Confirmed(payment) = transfer else { return None };
            let is_here = payment.attempts.request.intent.network() == network;
            (is_here && transfer.batch().is_none()).then_some((*id, &payment.confirmed.block))
        })
    }

    /// Advances the cursors of the scanned networks. Call it once the scans are stored.
    pub(super) fn follow_scans(&mut self, scanned: &Scanned) {
        for network in scanned.scans.keys().copied() {
            let required = self.required_scans(network);
            self.reconciliation.scans.advance(network, required);
        }
    }
}
