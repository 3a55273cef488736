//! Deposits and payments that a reorg can still undo, by the height of their block.
//! Computed from the log's state at each start.

use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    BlockHash, DepositId, Network, State, TransferId, deposit::Deposit, transfer::Transfer,
};

/// The watched deposits of one network, by height.
#[derive(Default)]
pub(super) struct RecentDeposits(BTreeMap<u64, BTreeSet<DepositId>>);

impl RecentDeposits {
    /// All deposits that weren't finalized when the tip had the height `last`. Reads every deposit of the
    /// state, but only once after a start.
    pub(super) fn from_state(state: &State, network: Network, last: u64) -> Self {
        let mut recent = Self::default();
        let depth = finalized_after(state, network);
        for (id, deposit) in &state.deposits {
            let Some(height) = watched_height(deposit, last, depth) else { continue };
            if deposit.seen().and_then(|seen| state.network_of(seen.wallet)) == Some(network) {
                recent.insert(height, *id);
            }
        }
        recent
    }

    pub(super) fn insert(&mut self, height: u64, id: DepositId) {
        self.0.entry(height).or_default().insert(id);
    }

    /// The greatest height with a deposit.
    pub(super) fn last(&self) -> Option<u64> {
        self.0.last_key_value().map(|(height, _)| *height)
    }

    /// Heights with deposits, up to the tip.
    pub(super) fn heights(&self, tip: u64) -> Vec<u64> {
        self.0.range(..=tip).map(|(height, _)| *height).collect()
    }

    /// Forgets deposits that needn't be watched any more.
    pub(super) fn prune(&mut self, state: &State, network: Network, tip: u64) {
        let depth = finalized_after(state, network);
        self.0.retain(|height, ids| {
            ids.retain(|id| {
                let deposit = state.deposits.get(id);
                deposit.and_then(|deposit| watched_height(deposit, tip, depth)) == Some(*height)
            });
            !ids.is_empty()
        });
    }

    /// Deposits at this height whose block isn't on the chain any more.
    pub(super) fn in_replaced_block(
        &self,
        state: &State,
        height: u64,
        hash: &BlockHash,
    ) -> Vec<DepositId> {
        let ids = self.0.get(&height).into_iter().flatten().copied();
        let is_elsewhere = |id: &DepositId| {
            let block = state.deposits.get(id).and_then(seen_on_chain).map(|seen| &seen.block);
            block.is_some_and(|block| block.height == height && block.hash != *hash)
        };
        ids.filter(is_elsewhere).collect()
    }

    /// Deposits that are not credited but have enough confirmations at this tip, and how many each has.
    /// The policy requires `required`.
    pub(super) fn due(&self, state: &State, tip: u64, required: u32) -> Vec<(DepositId, u32)> {
        let mut due = Vec::new();
        for (height, ids) in self.0.range(..=tip) {
            let blocks = tip.saturating_sub(*height).saturating_add(1);
            let confirmations = u32::try_from(blocks).unwrap_or(u32::MAX);
            if confirmations < required {
                break;
            }
            // The job `screenings` credits what waits for compliance.
            let is_due = |id: &&DepositId| {
                let Some(Deposit::Confirming(seen)) = state.deposits.get(id) else { return false };
                seen.required(required) <= confirmations
            };
            due.extend(ids.iter().filter(is_due).map(|id| (*id, confirmations)));
        }
        due
    }
}

/// The details of a deposit that is on the chain, as far as the log knows.
pub(super) fn seen_on_chain(deposit: &Deposit) -> Option<&strongroom_domain::deposit::DepositSeen> {
    match deposit {
        Deposit::Confirming(seen)
        | Deposit::PendingScreening { seen, .. }
        | Deposit::Credited(seen) => Some(seen),
        Deposit::Unknown | Deposit::Reverted(_) | Deposit::Finalized => None,
    }
}

/// The height of a deposit's block. `None` if the deposit is finalized or undone, and needn't be watched.
fn watched_height(deposit: &Deposit, tip: u64, depth: u64) -> Option<u64> {
    match deposit {
        Deposit::Confirming(seen) | Deposit::PendingScreening { seen, .. } => {
            Some(seen.block.height)
        }
        Deposit::Credited(seen) => {
            let height = seen.block.height;
            (!is_finalized(height, tip, depth)).then_some(height)
        }
        Deposit::Unknown | Deposit::Reverted(_) | Deposit::Finalized => None,
    }
}

/// The number of confirmations after which the policy expects no reorg.
pub(super) fn finalized_after(state: &State, network: Network) -> u64 {
    let governance = state.governance.in_force().ok();
    governance.map_or(u64::MAX, |governance| governance.policy.finalized_after(network).into())
}

/// Whether a block has `depth` confirmations. The block itself is the first.
pub(super) const fn is_finalized(height: u64, tip: u64, depth: u64) -> bool {
    tip >= height && tip.saturating_sub(height).saturating_add(1) >= depth
}

/// Confirmed payments that are not finalized, by the height of their block, with that block's hash.
pub(super) fn confirmed_payments(
    state: &State,
    network: Network,
) -> BTreeMap<u64, Vec<(TransferId, BlockHash)>> {
    let mut payments: BTreeMap<u64, Vec<_>> = BTreeMap::new();
    for id in &state.open_transfers {
        // The members of a batch are undone and finalized together with it.
        if let Some(transfer @ Transfer::Confirmed(payment)) = state.transfers.get(id)
            && transfer.batch().is_none()
            && payment.attempts.request.intent.network() == network
        {
            let block = &payment.confirmed.block;
            payments.entry(block.height).or_default().push((*id, block.hash.clone()));
        }
    }
    payments
}
