//! Prunes closed transfers, proposals and deposits from the in-memory state.
//!
//! Every reader of the log retains a closed item for a week, because background jobs retry their
//! steps, and then prunes it. Memory use therefore doesn't grow with the number of past transfers.
//!
//! A pruned ID can't be reused, because every new ID must be higher than all pruned ones. Honest
//! callers are unaffected, since IDs start with a timestamp, like UUIDv7. Deposit IDs have no
//! timestamp, so the block height serves as their high-water mark. It applies only to the blocks
//! that the scan cursor covers, from which observers have found no deposit missing.

use crate::aggregates::transfers::usage::hour_of;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::RangeInclusive};
use strongroom_primitives::{
    DepositId, Digest, ErrorCode, Network, ProposalId, Refusal, Timestamp, TransferId, reasons,
};

/// The minimum time for which closed items are retained, in seconds.
pub const RETENTION_S: u64 = 7 * 86_400;
/// How far an ID's timestamp may be ahead of its entry's, in seconds: one day, because a client's
/// calendar can be ahead of UTC. Without a limit, pruning an ID from the far future would block all
/// normal IDs.
const MAX_AHEAD_S: u64 = 86_400;
/// The maximum number of items pruned per entry, so that no entry is slow after a quiet week. On
/// average, an entry closes fewer than this.
pub(crate) const MAX_PRUNED_AT_ONCE: usize = 16;

/// An item that is waiting to be pruned.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClosedItem {
    Transfer(TransferId),
    Proposal(ProposalId),
    /// A finalized deposit, or an internal transfer's transaction, which also has a deposit ID.
    Deposit {
        id: DepositId,
        /// The network and height of its block. `None` if the transaction is in no block, and at our
        /// own node, where each of the gate's events counts only once anyway.
        block: Option<(Network, u64)>,
    },
    /// One of our transactions that pays one of our own addresses, identified by its deposit ID.
    OwnPayment(DepositId),
    /// A paid Lightning invoice, identified by its payment hash.
    PaymentRequest(String),
    /// An order's external ID, by its key in [`super::order::RecentOrders`].
    Order(Digest),
}

/// The queue of closed items to prune, and the high-water marks that prevent the reuse of pruned
/// IDs.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClosedItems {
    /// The retained items, keyed by the hour since the Unix epoch after which they are pruned.
    remembered: BTreeMap<u64, Vec<ClosedItem>>,
    /// Internal transfers whose retention has ended, keyed by block height. They stay until the
    /// scan cursor covers their block, because until then it accepts reports of deposits.
    overdue: BTreeMap<Network, BTreeMap<u64, Vec<DepositId>>>,
    /// The highest pruned transfer ID.
    last_transfer: Option<TransferId>,
    /// The highest pruned proposal ID.
    last_proposal: Option<ProposalId>,
    /// For each network, the highest block with a pruned deposit.
    heights: BTreeMap<Network, u64>,
    /// The number of pruned transfers.
    pub transfers: usize,
    /// The number of pruned proposals.
    pub proposals: usize,
    /// The number of pruned deposits.
    pub deposits: usize,
}

impl ClosedItems {
    /// Schedules an item that closed at `now` for pruning after [`RETENTION_S`].
    pub(crate) fn add(&mut self, item: ClosedItem, now: Timestamp) {
        self.add_until(item, now.plus_seconds(RETENTION_S));
    }

    /// Schedules an item for pruning after `until`.
    pub(crate) fn add_until(&mut self, item: ClosedItem, until: Timestamp) {
        self.remembered.entry(hour_of(until)).or_default().push(item);
    }

    /// Removes and returns an item whose retention has ended. For a transfer or a proposal, also
    /// updates the high-water mark and the count.
    pub(crate) fn take_due(&mut self, now: Timestamp) -> Option<ClosedItem> {
        let mut hour = self.remembered.first_entry().filter(|hour| *hour.key() < hour_of(now))?;
        let item = hour.get_mut().pop();
        if hour.get().is_empty() {
            hour.remove();
        }
        match item.as_ref()? {
            ClosedItem::Transfer(id) => {
                self.last_transfer = self.last_transfer.max(Some(*id));
                self.transfers = self.transfers.saturating_add(1);
            }
            ClosedItem::Proposal(id) => {
                self.last_proposal = self.last_proposal.max(Some(*id));
                self.proposals = self.proposals.saturating_add(1);
            }
            ClosedItem::Deposit { .. }
            | ClosedItem::OwnPayment(_)
            | ClosedItem::Order(_)
            | ClosedItem::PaymentRequest(_) => {}
        }
        item
    }

    /// Retains a deposit ID that is due for pruning until the scan cursor covers its block.
    pub(crate) fn keep(&mut self, id: DepositId, network: Network, height: u64) {
        let heights = self.overdue.entry(network).or_default();
        heights.entry(height).or_default().push(id);
    }

    /// Removes and returns the overdue deposit IDs in `heights`, and updates the network's
    /// high-water mark.
    pub(crate) fn take_overdue(
        &mut self,
        network: Network,
        heights: RangeInclusive<u64>,
    ) -> Vec<DepositId> {
        let Some(overdue) = self.overdue.get_mut(&network) else { return Vec::new() };
        let taken: Vec<_> = overdue.extract_if(heights, |_, _| true).collect();
        if let Some((highest, _)) = taken.last() {
            self.record_pruned(network, *highest);
        }
        taken.into_iter().flat_map(|(_, ids)| ids).collect()
    }

    /// Raises the network's high-water mark to the height of a pruned deposit.
    pub(crate) fn record_pruned(&mut self, network: Network, height: u64) {
        let highest = self.heights.entry(network).or_default();
        *highest = (*highest).max(height);
    }

    /// Returns whether a pruned transfer may have had this ID.
    pub(crate) fn may_include(&self, transfer: TransferId) -> bool {
        self.last_transfer.is_some_and(|last| transfer <= last)
    }

    /// Returns whether a deposit at `height` or above has been pruned.
    pub(crate) fn may_include_deposit(&self, network: Network, height: u64) -> bool {
        self.heights.get(&network).is_some_and(|highest| height <= *highest)
    }

    /// Refuses a new transfer's ID if a pruned transfer may have had it, or if it is dated too far
    /// in the future.
    pub(crate) fn check_transfer(&self, id: TransferId, now: Timestamp) -> Result<(), Refusal> {
        check(self.may_include(id), id.date(), now)
    }

    /// Refuses a new proposal's ID if a pruned proposal may have had it, or if it is dated too far
    /// in the future.
    pub(crate) fn check_proposal(&self, id: ProposalId, now: Timestamp) -> Result<(), Refusal> {
        check(self.last_proposal.is_some_and(|last| id <= last), id.date(), now)
    }
}

fn check(may_be_pruned: bool, date: Timestamp, now: Timestamp) -> Result<(), Refusal> {
    if may_be_pruned {
        return ErrorCode::IdDate.refuse(reasons::id_too_old(date));
    }
    if date > now.plus_seconds(MAX_AHEAD_S) {
        return ErrorCode::IdDate.refuse(reasons::id_in_future(date));
    }
    Ok(())
}
