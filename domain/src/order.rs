//! Idempotency for *orders*: withdrawals and book transfers that carry an external ID
//! from the institution's accounting system.
//!
//! The ID of an order's transfer or proposal is derived from its external ID and its order date.
//! Every reader of the log refuses an ID that was already used, so an order takes effect at most
//! once, however often the server submits it. [`crate::decide`] runs these checks first.
//!
//! For a week, readers also refuse the external ID with another order date, or from another account
//! of the same client. After that, only the server's API does, from a projection.

use crate::{
    AccountId, ClientId, Command, Digest, ErrorCode, Event, Intent, ProposalId, Refusal, State,
    Stream, Timestamp, TransferId,
    id::{dated, is_derived},
    policy::Label,
    proposal::{ProposalEvent, Subject},
    reasons,
    state::packed,
    text::as_text,
    transfer::TransferEvent,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, str::FromStr};

const MICROS_PER_DAY: u64 = 86_400_000_000;

/// A calendar date in UTC, such as `2026-12-21`, stored as days since the Unix epoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Date(u64);

/// The error for parsing a string that is not a valid `YYYY-MM-DD` date.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("invalid date: expected YYYY-MM-DD, with a year from 1970 to 9999")]
pub struct DateError;

impl Date {
    /// Returns the UTC date on which `time` falls.
    pub const fn from_timestamp(time: Timestamp) -> Self {
        Self(time.micros() / MICROS_PER_DAY)
    }

    /// Returns midnight UTC at the start of this date.
    pub const fn start(self) -> Timestamp {
        Timestamp::from_micros(self.0.saturating_mul(MICROS_PER_DAY))
    }

    /// Returns the date `days` later, saturating on overflow.
    #[must_use]
    pub const fn plus(self, days: u64) -> Self {
        Self(self.0.saturating_add(days))
    }

    /// Returns the date `days` earlier, saturating at 1970-01-01.
    #[must_use]
    pub const fn minus(self, days: u64) -> Self {
        Self(self.0.saturating_sub(days))
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.start().to_string().split('T').next().unwrap_or_default())
    }
}

impl FromStr for Date {
    type Err = DateError;

    fn from_str(text: &str) -> Result<Self, DateError> {
        format!("{text}T00:00:00.000000Z").parse().ok().map(Self::from_timestamp).ok_or(DateError)
    }
}

as_text!(Date);

impl TransferId {
    /// Derives the ID of the transfer that pays an order placed on the date `order_date`.
    ///
    /// The ID also depends on the account, so that a caller acting for one client can't use up
    /// another client's external IDs.
    #[must_use]
    pub fn for_order(account: AccountId, external_id: &Label, order_date: Date) -> Self {
        let parts = [&*account.to_string(), &external_id.to_string(), &order_date.to_string()];
        Self(dated("strongroom/payout/v1", &parts, order_date.start()))
    }
}

impl ProposalId {
    /// Derives the ID of the proposal for a book transfer order placed on the date `order_date`.
    #[must_use]
    pub fn for_order(external_id: &Label, order_date: Date) -> Self {
        let parts = [&*external_id.to_string(), &order_date.to_string()];
        Self(dated("strongroom/booking/v1", &parts, order_date.start()))
    }
}

impl Intent {
    /// Returns the order date, which the transfer's ID encodes, or `None` if the intent has no
    /// external ID.
    pub fn order_date(&self) -> Option<Date> {
        self.external_id.as_ref().map(|_| Date::from_timestamp(self.transfer.date()))
    }
}

impl Subject {
    /// Returns the ID that a proposal with this subject must have. Only book transfers have one;
    /// for other subjects the server chooses.
    pub fn proposal_id(&self) -> Option<ProposalId> {
        let Self::BookTransfer(book_transfer) = self else { return None };
        Some(ProposalId::for_order(&book_transfer.external_id, book_transfer.order_date))
    }
}

/// The orders of the last week, by a hash of their external ID, which bounds each one's size.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct RecentOrders {
    #[serde(deserialize_with = "packed")]
    transfers: BTreeMap<Digest, TransferId>,
    #[serde(deserialize_with = "packed")]
    book_transfers: BTreeMap<Digest, ProposalId>,
}

impl RecentOrders {
    /// Records the order that `event` places, if any, and returns the key by which to prune it.
    pub(crate) fn track(&mut self, stream: Stream, event: &Event) -> Option<Digest> {
        if let Event::Transfer(TransferEvent::Requested(requested)) = event {
            let key = transfer_key(requested.client, requested.intent.external_id.as_ref()?);
            self.transfers.insert(key, requested.intent.transfer);
            return Some(key);
        }
        let (Stream::Proposal(id), Event::Proposal(ProposalEvent::Opened(opened))) =
            (stream, event)
        else {
            return None;
        };
        let Subject::BookTransfer(book_transfer) = &opened.subject else { return None };
        let key = book_transfer_key(&book_transfer.external_id);
        self.book_transfers.insert(key, id);
        Some(key)
    }

    /// Prunes an order.
    pub(crate) fn remove(&mut self, key: &Digest) {
        self.transfers.remove(key);
        self.book_transfers.remove(key);
    }
}

fn transfer_key(client: ClientId, external_id: &Label) -> Digest {
    let client = client.to_string();
    Digest::tagged("strongroom/transfer-order/v1", &[client.as_str(), external_id.as_str()])
}

fn book_transfer_key(external_id: &Label) -> Digest {
    Digest::tagged("strongroom/book-transfer-order/v1", &[external_id.as_str()])
}

/// Returns the transfer that has the intent's external ID, as far as the state remembers.
fn earlier_transfer(state: &State, intent: &Intent) -> Option<TransferId> {
    let external_id = intent.external_id.as_ref()?;
    if state.transfers.contains_key(&intent.transfer) {
        return Some(intent.transfer);
    }
    let client = state.active_account(intent.account).ok()?.client;
    state.orders.transfers.get(&transfer_key(client, external_id)).copied()
}

/// Like [`earlier_transfer`], for a book transfer whose proposal would get the ID `id`.
fn earlier_book_transfer(state: &State, id: ProposalId, external_id: &Label) -> Option<ProposalId> {
    if state.proposals.contains_key(&id) {
        return Some(id);
    }
    state.orders.book_transfers.get(&book_transfer_key(external_id)).copied()
}

/// Refuses an order whose external ID was already used.
///
/// This must run before all other rules. The first request may have used up the balance or the
/// invoice, and a refusal for that reason would lead the caller to believe that nothing was paid.
pub(crate) fn check_unused(state: &State, command: &Command) -> Result<(), Refusal> {
    let duplicate = if let Command::RequestTransfer { intent, .. } = command {
        earlier_transfer(state, intent).map(reasons::external_id_used_by_transfer)
    } else if let Command::Propose { proposal, subject: Subject::BookTransfer(order), .. } = command
    {
        earlier_book_transfer(state, *proposal, &order.external_id)
            .map(reasons::external_id_used_by_book_transfer)
    } else {
        None
    };
    duplicate.map_or(Ok(()), |reason| ErrorCode::ExternalIdConflict.refuse(reason))
}

/// Checks that an order's transfer ID is derived from its external ID, and that any other
/// withdrawal does not use a derived ID.
pub(crate) fn check_transfer_id(intent: &Intent) -> Result<(), Refusal> {
    let order = intent.external_id.as_ref().zip(intent.order_date());
    let expected =
        order.map(|(external_id, day)| TransferId::for_order(intent.account, external_id, day));
    check_id(intent.transfer.0, expected.map(|id| id.0))
}

/// Like [`check_transfer_id`], for a proposal. `expected` is the ID derived from its external ID,
/// if it has one.
pub(crate) fn check_proposal_id(
    id: ProposalId,
    expected: Option<ProposalId>,
) -> Result<(), Refusal> {
    check_id(id.0, expected.map(|id| id.0))
}

fn check_id(id: uuid::Uuid, expected: Option<uuid::Uuid>) -> Result<(), Refusal> {
    let reason = match expected {
        Some(expected) if expected != id => reasons::order_id_mismatch(expected.to_string()),
        None if is_derived(id) => reasons::id_reserved_for_orders(),
        Some(_) | None => return Ok(()),
    };
    ErrorCode::ExternalIdInvalid.refuse(reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_has_one_spelling() {
        let noon: Timestamp = "2026-12-21T12:00:00.000000Z".parse().unwrap();
        assert_eq!("2026-12-21".parse(), Ok(Date::from_timestamp(noon)));
        assert_eq!(Date::from_timestamp(noon).to_string(), "2026-12-21");
        for wrong in ["", "2026-2-1", "2026-02-30", "20261221", "2026-12-21T00:00:00.000000Z"] {
            assert_eq!(wrong.parse::<Date>(), Err(DateError), "{wrong}");
        }
    }
}
