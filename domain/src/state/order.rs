//! Idempotency for *orders*: withdrawals and book transfers that carry an external ID
//! from the institution's accounting system.
//!
//! The ID of an order's transfer or proposal is derived from its external ID and its order date.
//! Every reader of the log refuses an ID that was already used, so an order takes effect at most
//! once, however often the server submits it. [`crate::decide`] runs these checks first.
//!
//! For a week, readers also refuse the external ID with another order date, or from another account
//! of the same client. When they prune it, they *close* its order date and all earlier ones, which
//! means that they refuse any further order with such a date. So a client, an external ID and an
//! order date identify at most one order, forever. After that week, only the API refuses the
//! external ID with a *later* date, by looking it up in a projection.

use crate::{
    aggregates::{
        approvals::proposal::{self, Opened, ProposalEvent, Subject},
        packed,
        transfers::transfer::{self, Requested, TransferEvent},
    },
    state::{Event, Stream},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strongroom_primitives::{
    ClientId, Date, Digest, ErrorCode, Label, ProposalId, Refusal, TransferId, reasons,
};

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

    /// Returns the client's withdrawal with this external ID.
    pub(crate) fn transfer(&self, client: ClientId, external_id: &Label) -> Option<&TransferId> {
        self.transfers.get(&transfer_key(client, external_id))
    }

    /// Returns the book transfer with this external ID.
    pub(crate) fn book_transfer(&self, external_id: &Label) -> Option<&ProposalId> {
        self.book_transfers.get(&book_transfer_key(external_id))
    }

    /// Refuses a date for which an order may have been pruned.
    pub(crate) fn check_date(&self, date: Date) -> Result<(), Refusal> {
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
