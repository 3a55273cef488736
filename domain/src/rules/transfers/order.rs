//! Refuses an order (a withdrawal or book transfer with an external ID) that was already placed, or
//! whose ID isn't derived from its external ID. `state/order.rs` explains the scheme.

use crate::{
    aggregates::{
        approvals::proposal::{self, BookTransfer, Subject},
        transfers::intent::Intent,
    },
    state::{Command, State},
};
use strongroom_primitives::{
    ClientId, ErrorCode, ProposalId, Refusal, TransferId, id::is_derived, reasons,
};

/// Checks an order for a withdrawal. `client` is `None` if the paying account doesn't exist.
fn check_transfer(state: &State, intent: &Intent, client: Option<ClientId>) -> Result<(), Refusal> {
    let Some((external_id, date)) = intent.external_id.as_ref().zip(intent.order_date()) else {
        return Ok(());
    };
    let same_id = state.transfers.contains_key(&intent.transfer).then_some(&intent.transfer);
    let earlier = same_id.or_else(|| state.orders.transfer(client?, external_id));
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
    if let Some(earlier) = same_id.or_else(|| state.orders.book_transfer(&order.external_id)) {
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
        let account = state.active_account(intent.require_account()?).ok();
        check_transfer(state, intent, account.map(|account| account.client))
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
    let Some((external_id, day)) = intent.external_id.as_ref().zip(intent.order_date()) else {
        return check_id(intent.transfer.0, None);
    };
    let expected = TransferId::for_order(intent.require_account()?, external_id, day);
    check_id(intent.transfer.0, Some(expected.0))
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
