//! Deposits and transfers that a reorg can still revert, by block height. They are rebuilt from the
//! state at each start.

use super::reorgs::VerifiedBlocks;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};
use strongroom_domain::{
    DepositId, Network, State, TransferId,
    deposit::{BlockRef, Deposit},
};

/// The watched deposits of one network, by height.
#[derive(Default)]
pub(super) struct RecentDeposits(BTreeMap<u64, BTreeSet<DepositId>>);

impl RecentDeposits {
    /// Collects all deposits that weren't final when the tip was at height `last`. This
    /// iterates over every deposit in the state, but only at startup and on a rewind.
    pub(super) fn from_state(state: &State, network: Network, last: u64) -> Self {
        let mut recent = Self::default();
        let depth = finalized_after(state, network);
        // A deep deposit that scans haven't finalized may be in a block that a reorg removed while
        // the server was compromised.
        let cursor = state.reconciliation.scans.cursor(network);
        let scanned_from = cursor.filter(|_| state.required_scans(network) > 0).map(|at| at.first);
        let is_final = |block: &BlockRef| {
            is_finalized(block.height, last, depth)
                && scanned_from.is_none_or(|first| block.height < first)
        };
        for (id, deposit) in &state.deposits {
            let Some(height) = watched_height(deposit, is_final) else { continue };
            if deposit.seen().and_then(|seen| state.network_of(seen.wallet)) == Some(network) {
                recent.insert(height, *id);
            }
        }
        recent
    }

    pub(super) fn insert(&mut self, height: u64, id: DepositId) {
        self.0.entry(height).or_default().insert(id);
    }

    pub(super) fn at(&self, height: u64) -> impl Iterator<Item = DepositId> {
        self.0.get(&height).into_iter().flatten().copied()
    }

    /// Returns the greatest height above `tip` that is known to have a block, because a deposit in it
    /// is credited or attested. A compromised server can record any other deposit at any height.
    pub(super) fn last_proven_above(&self, state: &State, tip: u64) -> Option<u64> {
        let mut proven = self.above(tip).filter(|(_, id)| is_proven(state, *id));
        proven.next_back().map(|(height, _)| height)
    }

    /// Returns the deposits above `height` that rest on the server's word alone.
    pub(super) fn unproven_above(&self, state: &State, height: u64) -> Vec<DepositId> {
        let is_waiting = |id: &DepositId| state.deposits.get(id).is_some_and(Deposit::is_waiting);
        let ids = self.above(height).map(|(_, id)| id);
        ids.filter(|id| is_waiting(id) && !is_proven(state, *id)).collect()
    }

    fn above(&self, height: u64) -> impl DoubleEndedIterator<Item = (u64, DepositId)> {
        let heights = self.0.range((Bound::Excluded(height), Bound::Unbounded));
        heights.flat_map(|(height, ids)| ids.iter().map(|id| (*height, *id)))
    }

    /// Groups the deposits by the block in which the log has them.
    pub(super) fn blocks(&self, state: &State) -> BTreeMap<BlockRef, BTreeSet<DepositId>> {
        let mut blocks: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for id in self.0.values().flatten() {
            if let Some(seen) = state.deposits.get(id).and_then(seen_on_chain) {
                blocks.entry(seen.block.clone()).or_default().insert(*id);
            }
        }
        blocks
    }

    /// Removes the deposits that were reverted, or that are credited and in a final block.
    pub(super) fn prune(&mut self, state: &State, is_final: impl Fn(&BlockRef) -> bool) {
        self.0.retain(|height, ids| {
            ids.retain(|id| {
                let deposit = state.deposits.get(id);
                deposit.and_then(|deposit| watched_height(deposit, &is_final)) == Some(*height)
            });
            !ids.is_empty()
        });
    }

    /// Returns the uncredited deposits that have enough confirmations at this tip, with their
    /// confirmation counts. `required` is the number that the policy requires.
    pub(super) fn due(
        &self,
        state: &State,
        verified: &VerifiedBlocks,
        tip: u64,
        required: u32,
    ) -> Vec<(DepositId, u32)> {
        let mut due = Vec::new();
        for (height, ids) in self.0.range(..=tip) {
            let blocks = tip.saturating_sub(*height).saturating_add(1);
            let confirmations = u32::try_from(blocks).unwrap_or(u32::MAX);
            if confirmations < required {
                break;
            }
            // The `screenings` job credits deposits that are pending screening.
            let is_due = |id: &&DepositId| {
                let Some(Deposit::Confirming(seen)) = state.deposits.get(id) else { return false };
                seen.required(required) <= confirmations && verified.contains(&seen.block)
            };
            due.extend(ids.iter().filter(is_due).map(|id| (*id, confirmations)));
        }
        due
    }
}

fn is_proven(state: &State, id: DepositId) -> bool {
    matches!(state.deposits.get(&id), Some(Deposit::Credited(_)))
        || state.reconciliation.attestations.was_attested(id)
}

/// Returns the details of a deposit that is on the chain, as far as the log knows.
pub(super) fn seen_on_chain(deposit: &Deposit) -> Option<&strongroom_domain::deposit::DepositSeen> {
    match deposit {
        Deposit::Confirming(seen)
        | Deposit::PendingScreening { seen, .. }
        | Deposit::Credited(seen) => Some(seen),
        Deposit::Unknown | Deposit::Reverted(_) | Deposit::Finalized => None,
    }
}

/// Returns the height of a deposit's block, or `None` if the deposit is finalized or reverted and
/// needn't be watched.
fn watched_height(deposit: &Deposit, is_final: impl Fn(&BlockRef) -> bool) -> Option<u64> {
    match deposit {
        Deposit::Confirming(seen) | Deposit::PendingScreening { seen, .. } => {
            Some(seen.block.height)
        }
        Deposit::Credited(seen) => (!is_final(&seen.block)).then_some(seen.block.height),
        Deposit::Unknown | Deposit::Reverted(_) | Deposit::Finalized => None,
    }
}

/// Returns the number of confirmations after which the policy expects no reorg.
pub(super) fn finalized_after(state: &State, network: Network) -> u64 {
    let governance = state.governance.in_force().ok();
    governance.map_or(u64::MAX, |governance| governance.policy.finalized_after(network).into())
}

/// Returns whether a block has `depth` confirmations, counting the block itself.
pub(super) const fn is_finalized(height: u64, tip: u64, depth: u64) -> bool {
    tip >= height && tip.saturating_sub(height).saturating_add(1) >= depth
}

/// Returns the transfers that are confirmed but not finalized, by block.
pub(super) fn confirmed_payments(
    state: &State,
    network: Network,
) -> BTreeMap<BlockRef, Vec<TransferId>> {
    let mut payments: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (id, block) in state.unfinalized_transfers(network) {
        payments.entry(block.clone()).or_default().push(id);
    }
    payments
}
