//! Finalizes and prunes deposits as observers' scans cover their blocks (decision 0084).
//!
//! A network that requires no observers has no scans. Its deposits stay credited and are never
//! pruned, because only the server could tell that no deposit is missing from their blocks.
//!
//! Lightning needs no scans, because the log has its gate's events in sequence
//! (`rules/assurance/gate.rs`).

use crate::{
    aggregates::{
        assurance::{
            attestation::ObservedBy,
            scan::{Scan, Scanned},
        },
        ledger::deposit::{BlockRef, Deposit, DepositSeen},
        transfers::transfer::Transfer,
    },
    state::{State, pruning::ClosedItem},
};
use std::ops::RangeInclusive;
use strongroom_primitives::{DepositId, Network, Timestamp, TransferId};

impl State {
    /// Returns how many scans must cover a block of `network` before its deposits are finalized:
    /// its required observers, once it has a wallet. If that is 0, its scans aren't recorded.
    pub fn required_scans(&self, network: Network) -> u8 {
        let has_wallet = self.active_wallets().any(|(_, wallet)| wallet.network == network);
        if has_wallet { self.required_observers(network) } else { 0 }
    }

    /// Returns the networks whose finality depends on scans.
    pub fn scanned_networks(&self) -> impl Iterator<Item = Network> {
        let admitted = self.policy().into_iter().flat_map(|policy| policy.confirmations.keys());
        admitted.copied().filter(move |network| self.required_scans(*network) > 0)
    }

    /// Returns the latest time since which the required number of active observers have each signed
    /// a scan of `network`, by their own clocks. `None` if too few ever have.
    pub fn scanned_at(&self, network: Network) -> Option<Timestamp> {
        let governance = self.governance.in_force().ok()?;
        let is_active = |author: &ObservedBy| {
            governance.observers().any(|observer| {
                *author == ObservedBy::Observer(observer.id)
                    && governance.suspensions.get(observer.id).is_none()
            })
        };
        let signed = self.reconciliation.scans.signing_times(network);
        let mut times: Vec<_> =
            signed.filter(|(author, _)| is_active(author)).map(|(_, at)| at).collect();
        times.sort_unstable();
        times.into_iter().nth_back(usize::from(self.required_scans(network)).checked_sub(1)?)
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
        ids.flat_map(|(_, ids)| ids).filter_map(|(id, _)| Some((*id, self.deposit(*id).seen()?)))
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

    /// Returns whether the network's cursor covers the deposits at `height`.
    pub(super) fn is_scanned(&self, network: Network, height: u64) -> bool {
        self.reconciliation.scans.cursor(network).is_some_and(|cursor| cursor.covers(height))
    }

    /// Adds a deposit to the index of unfinalized ones if it is credited, and otherwise removes it.
    /// At our own node, a credited deposit is finalized instead. Call it after each of its events.
    pub(super) fn index_unfinalized(&mut self, id: DepositId, now: Timestamp) {
        let Some(seen) = self.deposit(id).seen() else { return };
        let Some(network) = self.network_of(seen.wallet) else { return };
        let height = seen.block.height;
        let is_credited = matches!(self.deposit(id), Deposit::Credited(_));
        if is_credited && network.has_own_node() {
            self.prune_watermarks(id);
            self.deposits.insert(id, Deposit::Finalized);
            self.closed.add(ClosedItem::Deposit { id, block: None }, now);
        } else if is_credited {
            let blocks = self.unfinalized.entry(network).or_default();
            blocks.entry(height).or_default().push((id, self.head.position));
        } else if matches!(self.deposit(id), Deposit::Reverted(_)) {
            self.retain_unfinalized(network, height..=height, |other, _| other != id);
        }
    }

    fn retain_unfinalized(
        &mut self,
        network: Network,
        heights: RangeInclusive<u64>,
        is_kept: impl Fn(DepositId, &Deposit) -> bool,
    ) {
        let Some(blocks) = self.unfinalized.get_mut(&network) else { return };
        let is_kept = |id: &DepositId| self.deposits.get(id).is_some_and(|kept| is_kept(*id, kept));
        let emptied = blocks.extract_if(heights, |_, ids| {
            ids.retain(|(id, _)| is_kept(id));
            ids.is_empty()
        });
        emptied.for_each(drop);
    }

    /// Advances the cursors of the scanned networks, and finalizes and prunes what they now cover.
    /// Call it once the scans are stored.
    pub(super) fn follow_scans(&mut self, scanned: &Scanned, now: Timestamp) {
        for network in scanned.scans.keys().copied() {
            let required = self.required_scans(network);
            self.reconciliation.scans.advance(network, required);
            let Some(cursor) = self.reconciliation.scans.cursor(network) else { continue };
            for heights in cursor.covered().ranges() {
                self.finalize_deposits(network, heights.clone(), required, now);
                for id in self.closed.take_overdue(network, heights) {
                    self.prune_deposit(id);
                }
            }
        }
    }

    /// Finalizes the undisputed deposits in `heights` for which `required` scans vouch.
    fn finalize_deposits(
        &mut self,
        network: Network,
        heights: RangeInclusive<u64>,
        required: u8,
        now: Timestamp,
    ) {
        let Some(blocks) = self.unfinalized.get(&network) else { return };
        let mut scanned = Vec::new();
        for (height, ids) in blocks.range(heights.clone()) {
            for (id, booked_at) in ids {
                let covers = |scan: &Scan| scan.covers_deposits(*height);
                if matches!(self.deposit(*id), Deposit::Credited(_))
                    && self.reconciliation.scans.count(network, *booked_at, covers)
                        >= usize::from(required)
                    && !self.reconciliation.attestations.is_disputed(*id)
                {
                    scanned.push((self.native_deposit_of(*id), *id, *height));
                }
            }
        }
        // `None` sorts first, so a UTXO's native asset precedes its tokens.
        scanned.sort_unstable();
        for (native, id, height) in scanned {
            // A UTXO's tokens are attached when its native asset is credited, which needs their
            // details. That may happen later, or again after a reorg.
            if native.is_some_and(|native| self.deposit(native).seen().is_some()) {
                continue;
            }
            self.prune_watermarks(id);
            self.deposits.insert(id, Deposit::Finalized);
            self.closed.add(ClosedItem::Deposit { id, block: Some((network, height)) }, now);
        }
        self.retain_unfinalized(network, heights, |_, deposit| *deposit != Deposit::Finalized);
    }

    /// If `id` is the deposit of a token in a UTXO, returns that of the UTXO's native asset.
    pub(super) fn native_deposit_of(&self, id: DepositId) -> Option<DepositId> {
        let seen = self.deposit(id).seen()?;
        let network = seen.asset.network();
        seen.is_utxo_token()
            .then(|| DepositId::derive(network, DepositSeen::transaction(&seen.locator)))
    }
}
