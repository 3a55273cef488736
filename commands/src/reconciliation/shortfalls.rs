//! Decides which shortfalls count. A *shortfall* is an amount that the ledger has at an address or
//! UTXO, but a scan of the chain doesn't find. It counts once two consecutive scans find one at the
//! same place, because funds may have been in flight during one of them.

use super::Balance;
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    Amount, Asset, State, WalletId,
    reconciliation::{DiscrepancyKind, ReconciledRecord},
};
use strongroom_rpc::{FundsLocation, ScanResult};

/// The shortfalls of a network's previous scan.
#[derive(Default)]
pub(super) struct ShortfallHistory {
    /// The height of its block.
    height: u64,
    locations: BTreeSet<FundsLocation>,
    /// The confirmed total of each wallet and asset. `None` before the first scan.
    totals: Option<BTreeMap<ReconciledRecord, Amount>>,
}

impl ShortfallHistory {
    /// Sums the shortfalls at locations that also had one in the previous scan. The amounts may
    /// differ, because anyone can change them by sending one wei.
    fn confirmed(&self, result: &ScanResult) -> Vec<DiscrepancyKind> {
        result.discrepancies(|location| self.locations.contains(location))
    }

    /// Returns the confirmed shortfalls that the log lacks. A discrepancy, whether open or resolved,
    /// doesn't cover funds that came back and went missing again.
    pub(super) fn unrecorded(&self, state: &State, result: &ScanResult) -> Vec<DiscrepancyKind> {
        let (mut confirmed, logged) = (self.confirmed(result), &state.reconciliation);
        confirmed.retain(|kind| {
            let about = kind.about();
            let previous = self.totals.as_ref().and_then(|totals| totals.get(&about)).copied();
            if kind.gap().shortfall() > previous {
                !logged.is_found_since(kind, self.height.saturating_add(1))
            } else {
                logged.needs_recording(kind) && !logged.explains(kind)
            }
        });
        confirmed
    }

    /// Returns each wallet's on-chain total and confirmed shortfall.
    pub(super) fn balances(&self, result: &ScanResult) -> BTreeMap<(WalletId, Asset), Balance> {
        let clean = |chain| Balance { chain, missing: Some(Amount::ZERO) };
        let mut balances: BTreeMap<_, _> =
            result.on_chain.iter().map(|(key, chain)| (*key, clean(*chain))).collect();
        for (location, amount) in &result.shortfalls {
            let balance = balances
                .entry((location.wallet, location.asset))
                .or_insert_with(|| clean(Amount::ZERO));
            let confirmed = balance.missing.filter(|_| self.locations.contains(location));
            balance.missing = confirmed.map(|missing| missing.saturating_add(*amount));
        }
        balances
    }

    /// Makes `result` the previous scan.
    pub(super) fn update(&mut self, result: &ScanResult) {
        // What the first scan finds is assumed to predate the server's start.
        let counted = if self.totals.is_some() {
            self.confirmed(result)
        } else {
            result.discrepancies(|_| true)
        };
        let totals =
            counted.iter().filter_map(|kind| Some((kind.about(), kind.gap().shortfall()?)));
        self.totals = Some(totals.collect());
        self.height = result.block.height;
        self.locations = result.shortfalls.keys().cloned().collect();
    }
}
