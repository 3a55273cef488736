//! Payments, proposals and deposits that are over. Every reader of the log remembers them for a week, because jobs
//! repeat their steps, and then forgets them. So its memory doesn't depend on the number of payments.
//!
//! Nobody can use a forgotten id again, because a new one must be higher than all of them. That is no obstacle: an id
//! begins with its date, like a UUID of version 7. Deposits have ids without a date, so the height of their block counts.

use crate::{
    DepositId, ErrorCode, Network, ProposalId, Refusal, Timestamp, TransferId, usage::hour_of,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Closed items are remembered for at least this time, in seconds.
pub const REMEMBERED_S: u64 = 7 * 86_400;
/// An id's date can be so many seconds ahead of its entry's: a day, because clients' calendars can be ahead of UTC.
/// Once an id from the far future was forgotten, no usual one would be higher.
const MAX_AHEAD_S: u64 = 86_400;
/// An entry, and each new deposit, forgets at most so many items, so that none takes long after a quiet week. On average
/// it closes fewer.
pub(crate) const FORGOTTEN_AT_ONCE: usize = 16;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ClosedItem {
    Transfer(TransferId),
    Proposal(ProposalId),
    /// A finalized deposit, or a transaction of an internal transfer, which has such an id too.
    Deposit {
        id: DepositId,
        /// The network and height of its block. `None` if no block has the transaction.
        block: Option<(Network, u64)>,
    },
    /// A transaction that pays an address of ours, by the id that it has as a deposit.
    OwnPayment(DepositId),
    /// A paid invoice, by its id.
    PaymentRequest(String),
}

/// The items that readers will forget, and what they must know of forgotten ones.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClosedItems {
    /// By the hour since 1970 after which they are forgotten.
    remembered: BTreeMap<u64, Vec<ClosedItem>>,
    /// Deposits and moves that were remembered for long enough, by the height of their block. They stay until a new
    /// deposit is in a higher block. Otherwise one with an invented height would make all later ones too old.
    overdue: BTreeMap<Network, BTreeMap<u64, Vec<DepositId>>>,
    /// The highest forgotten id.
    last_transfer: Option<TransferId>,
    /// The highest forgotten id.
    last_proposal: Option<ProposalId>,
    /// The highest block of each network with a forgotten deposit.
    heights: BTreeMap<Network, u64>,
    /// The number of forgotten transfers.
    pub transfers: usize,
    /// The number of forgotten proposals.
    pub proposals: usize,
    /// The number of forgotten deposits.
    pub deposits: usize,
}

impl ClosedItems {
    /// Adds an item that was closed now.
    pub(crate) fn add(&mut self, item: ClosedItem, now: Timestamp) {
        self.add_until(item, now.plus_seconds(REMEMBERED_S));
    }

    /// Adds an item that must be remembered until then.
    pub(crate) fn add_until(&mut self, item: ClosedItem, until: Timestamp) {
        self.remembered.entry(hour_of(until)).or_default().push(item);
    }

    /// Returns an item that was remembered for long enough. Of transfers and proposals, also notes what rules must know.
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
            | ClosedItem::PaymentRequest(_) => {}
        }
        item
    }

    /// Keeps a deposit until a new one is in a higher block.
    pub(crate) fn keep(&mut self, id: DepositId, network: Network, height: u64) {
        let heights = self.overdue.entry(network).or_default();
        heights.entry(height).or_default().push(id);
    }

    /// Returns a deposit that can be forgotten, because a new one is at this height. Notes the height of its block.
    pub(crate) fn take_below(&mut self, network: Network, height: u64) -> Option<DepositId> {
        let lowest = self.overdue.get_mut(&network)?.first_entry();
        let mut lowest = lowest.filter(|lowest| *lowest.key() < height)?;
        let forgotten_height = *lowest.key();
        let id = lowest.get_mut().pop();
        if lowest.get().is_empty() {
            lowest.remove();
        }
        let highest = self.heights.entry(network).or_default();
        *highest = (*highest).max(forgotten_height);
        id
    }

    /// Returns `true` if a forgotten transfer may have this id.
    pub(crate) fn may_include(&self, transfer: TransferId) -> bool {
        self.last_transfer.is_some_and(|last| transfer <= last)
    }

    /// Returns `true` if a forgotten deposit may be in this block.
    pub(crate) fn may_include_deposit(&self, network: Network, height: u64) -> bool {
        self.heights.get(&network).is_some_and(|highest| height <= *highest)
    }

    /// Refuses the id of a new transfer if a forgotten one may have it, or if its date is in the future.
    pub(crate) fn check_transfer(&self, id: TransferId, now: Timestamp) -> Result<(), Refusal> {
        check(self.may_include(id), id.date(), now)
    }

    /// Refuses the id of a new proposal if a forgotten one may have it, or if its date is in the future.
    pub(crate) fn check_proposal(&self, id: ProposalId, now: Timestamp) -> Result<(), Refusal> {
        check(self.last_proposal.is_some_and(|last| id <= last), id.date(), now)
    }
}

fn check(may_be_forgotten: bool, date: Timestamp, now: Timestamp) -> Result<(), Refusal> {
    if may_be_forgotten {
        let reason = format!(
            "the id is of {date}, and ids of that time are forgotten: use a new one. An order of that day may have been carried out, so look for its reference before you order it again"
        );
        return ErrorCode::IdDate.refuse(reason);
    }
    if date > now.plus_seconds(MAX_AHEAD_S) {
        let reason = format!(
            "the id is of {date}, which is in the future: use a UUID of version 7, or an order of today"
        );
        return ErrorCode::IdDate.refuse(reason);
    }
    Ok(())
}
