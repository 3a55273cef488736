//! Records *blocked orders*: withdrawals and book transfers that the institution's own system
//! requested, and that the server refused. With the refusal in the log, the institution can release
//! the funds in its books without trusting the server.
//!
//! Those who replay the log don't check that the refusal was justified, because some refusals
//! depend on a chain node, and the server can always decline an order anyway. They do enforce that
//! a blocked order takes the same ID and external ID as an accepted one (`order.rs`), so it can't
//! be both blocked and paid.

use super::order;
use crate::{
    aggregates::{
        approvals::proposal::{self, BookTransfer, ProposalEvent},
        transfers::transfer::{self, TransferEvent},
    },
    rules::{DecisionResult, Events},
    state::{State, Stream},
};
use strongroom_primitives::{
    AccountId, ErrorCode, ProposalId, Reason, Refusal, Role, Timestamp, UserId, reasons,
};

/// Blocks an order for a withdrawal or a contract call.
pub(in crate::rules) fn block_transfer(
    state: &State,
    blocked: transfer::Blocked,
    now: Timestamp,
) -> DecisionResult {
    let transfer::Blocked { intent, initiator, client, code, reason, .. } = &blocked;
    check_refusal(state, *initiator, *code, reason)?;
    // An invoice or a call would be unvalidated text of any length.
    if intent.external_id.is_none() || intent.request.is_some() || intent.call.is_some() {
        return ErrorCode::ExternalIdInvalid.refuse(reasons::blocked_order_malformed());
    }
    state.closed.check_transfer(intent.transfer, now)?;
    order::check_transfer_id(intent)?;
    let account = intent.require_account()?;
    intent.require_fee_account()?;
    // A derived account can be opened only for this client, so its owner is already certain.
    if account != AccountId::derive(*client, intent.asset)
        && state.active_account(account)?.client != *client
    {
        return ErrorCode::AccountState.refuse(reasons::blocked_order_malformed());
    }
    if state.account_kind(*client).is_none() && state.clients.status(*client).is_none() {
        return ErrorCode::AccountState.refuse(reasons::client_has_no_account(*client));
    }
    let network = state.active_wallet(intent.wallet)?.network;
    if !intent.is_on(network) {
        return ErrorCode::WalletState
            .refuse(reasons::wallet_on_other_network(intent.wallet, network));
    }
    Ok(Events::one(Stream::Transfer(intent.transfer), TransferEvent::from(blocked)))
}

/// Blocks an order for a book transfer.
pub(in crate::rules) fn block_book_transfer(
    state: &State,
    blocked: proposal::Blocked,
    now: Timestamp,
) -> DecisionResult {
    let proposal::Blocked { order, initiator, code, reason } = &blocked;
    check_refusal(state, *initiator, *code, reason)?;
    let id = ProposalId::for_order(&order.external_id, order.order_date);
    state.closed.check_proposal(id, now)?;
    let (count, max) = (order.accounts(), BookTransfer::MAX_ACCOUNTS);
    if count > max {
        return ErrorCode::BookTransferInvalid
            .refuse(reasons::book_transfer_size_out_of_range(count, max));
    }
    for account in order.from.keys().chain(order.to.keys()) {
        state.active_account(*account)?;
    }
    Ok(Events::one(Stream::Proposal(id), ProposalEvent::from(blocked)))
}

/// Checks that the initiator may place orders, and that the refusal concerns the order itself. A
/// conflict or a failed authorization doesn't, and is returned unrecorded.
fn check_refusal(
    state: &State,
    initiator: UserId,
    code: ErrorCode,
    reason: &Reason,
) -> Result<(), Refusal> {
    use ErrorCode::{ExternalIdConflict, OrderSignature, RoleMissing, UserSuspended};
    state.governance.in_force()?.may(initiator, &[Role::Initiator])?;
    if matches!(code, ExternalIdConflict | OrderSignature | RoleMissing | UserSuspended) {
        return code.refuse(reason.clone());
    }
    Ok(())
}
