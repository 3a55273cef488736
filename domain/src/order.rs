//! Idempotency for *orders*: withdrawals and book transfers that carry an external ID
//! from the institution's accounting system.
//!
//! The ID of an order's transfer or proposal is derived from its external ID and its order date.
//! Every reader of the log refuses an ID that was already used, so an order takes effect at most
//! once, however often the server submits it. [`crate::decide`] runs these checks first.
//!
//! For a week, readers also refuse the external ID with another order date, or from another account
//! of the same client. When they prune it, they close its order date and all earlier ones. So a
//! client, an external ID and an order date identify at most one order, forever. Only the API
//! refuses the external ID with a *later* date after that week, from a projection.

use crate::{
    AccountId, ClientId, Command, Digest, ErrorCode, Event, Intent, ProposalId, Refusal, State,
    Stream, Timestamp, TransferId,
    id::{dated, is_derived},
    policy::Label,
    proposal::{self, BookTransfer, Opened, ProposalEvent, Subject},
    reasons,
    state::packed,
    text::as_text,
    transfer::{self, Requested, TransferEvent},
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
    /// The latest order date of any pruned order. The highest pruned ID isn't enough: the same order
    /// from another account of its client has another ID, which may be higher.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    closed_through: Option<Date>,
}

impl RecentOrders {
    /// Records the order that `event` places or blocks, if any, and returns the key by which to
    /// prune it.
    pub(crate) fn track(&mut self, stream: Stream, event: &Event) -> Option<Digest> {
        if let Event::Transfer(
            TransferEvent::Requested(Requested { client, intent, .. })
            | TransferEvent::Blocked(transfer::Blocked { client, intent, .. }),
        ) = event
        {
            let key = transfer_key(*client, intent.external_id.as_ref()?);
            self.transfers.insert(key, intent.transfer);
            return Some(key);
        }
        let (
            Stream::Proposal(id),
            Event::Proposal(
                ProposalEvent::Opened(Opened { subject: Subject::BookTransfer(order), .. })
                | ProposalEvent::Blocked(proposal::Blocked { order, .. }),
            ),
        ) = (stream, event)
        else {
            return None;
        };
        let key = book_transfer_key(&order.external_id);
        self.book_transfers.insert(key, id);
        Some(key)
    }

    /// Prunes an order, and closes its order date.
    pub(crate) fn remove(&mut self, key: &Digest) {
        let transfer = self.transfers.remove(key).map(TransferId::date);
        let book_transfer = self.book_transfers.remove(key).map(ProposalId::date);
        let date = transfer.or(book_transfer).map(Date::from_timestamp);
        self.closed_through = self.closed_through.max(date);
    }

    /// Refuses a date for which an order may have been pruned.
    fn check_date(&self, date: Date) -> Result<(), Refusal> {
        if Some(date) <= self.closed_through {
            return ErrorCode::IdDate.refuse(reasons::id_too_old(date.start()));
        }
        Ok(())
    }
}

fn transfer_key(client: ClientId, external_id: &Label) -> Digest {
    let client = client.to_string();
    Digest::tagged("strongroom/transfer-order/v1", &[client.as_str(), external_id.as_str()])
}

fn book_transfer_key(external_id: &Label) -> Digest {
    Digest::tagged("strongroom/book-transfer-order/v1", &[external_id.as_str()])
}

/// Checks an order for a withdrawal. `client` is `None` if the paying account doesn't exist.
fn check_transfer(state: &State, intent: &Intent, client: Option<ClientId>) -> Result<(), Refusal> {
    let Some((external_id, date)) = intent.external_id.as_ref().zip(intent.order_date()) else {
        return Ok(());
    };
    let same_id = state.transfers.contains_key(&intent.transfer).then_some(&intent.transfer);
    let earlier =
        same_id.or_else(|| state.orders.transfers.get(&transfer_key(client?, external_id)));
    if let Some(earlier) = earlier {
        return ErrorCode::ExternalIdConflict
            .refuse(reasons::external_id_used_by_transfer(*earlier));
    }
    state.orders.check_date(date)
}

/// Checks an order for a book transfer.
fn check_book_transfer(state: &State, order: &BookTransfer) -> Result<(), Refusal> {
    let id = ProposalId::for_order(&order.external_id, order.order_date);
    let same_id = state.proposals.contains_key(&id).then_some(&id);
    let key = book_transfer_key(&order.external_id);
    if let Some(earlier) = same_id.or_else(|| state.orders.book_transfers.get(&key)) {
        return ErrorCode::ExternalIdConflict
            .refuse(reasons::external_id_used_by_book_transfer(*earlier));
    }
    state.orders.check_date(order.order_date)
}

/// Refuses to place or block an order whose external ID was already used, or may have been.
///
/// This must run before all other rules. The first request may have used up the balance or the
/// invoice, and a refusal for that reason would lead the caller to believe that nothing was paid.
pub(crate) fn check_unused(state: &State, command: &Command) -> Result<(), Refusal> {
    if let Command::RequestTransfer { intent, .. } = command {
        let client = state.active_account(intent.account).ok().map(|account| account.client);
        check_transfer(state, intent, client)
    } else if let Command::BlockTransfer(blocked) = command {
        check_transfer(state, &blocked.intent, Some(blocked.client))
    } else if let Command::Propose { subject: Subject::BookTransfer(order), .. }
    | Command::BlockBookTransfer(proposal::Blocked { order, .. }) = command
    {
        check_book_transfer(state, order)
    } else {
        Ok(())
    }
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
