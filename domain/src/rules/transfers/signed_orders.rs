//! Verifies the signatures of service accounts' orders, and requires them once there are real funds.
//!
//! A signature needs no nonce. It covers the order's ID, which takes effect only once (`order.rs`).

use crate::{
    aggregates::{
        approvals::{
            proposal::{ProposalEvent, Subject},
            signature,
        },
        transfers::{
            signed_order::{MAX_ORDER_AGE_DAYS, SignedOrder},
            transfer::TransferEvent,
        },
    },
    rules::{DecisionResult, Events, approval_message, decide_as_if_signed},
    state::{Command, Event, State},
};
use strongroom_primitives::{Date, ErrorCode, Refusal, Timestamp, UserId, reasons};

/// Returns whether the log accepts only signed orders in the name of `initiator`.
pub(in crate::rules) fn is_required(state: &State, initiator: UserId) -> bool {
    let governance = state.governance.in_force();
    governance.is_ok_and(|governance| governance.service_accounts.contains_key(&initiator))
        && state.may_have_real_funds()
}

/// Refuses an order that lacks a required signature.
pub(in crate::rules) fn check_unsigned(state: &State, command: &Command) -> Result<(), Refusal> {
    if let Command::RequestTransfer { initiator, .. }
    | Command::RequestDeferredTransfer { initiator, .. }
    | Command::Propose { subject: Subject::BookTransfer(_), initiator, .. } = command
        && is_required(state, *initiator)
    {
        return ErrorCode::OrderSignature.refuse(reasons::order_unsigned(*initiator));
    }
    Ok(())
}

/// Verifies an order's signature, and decides the order like an unsigned one.
pub(in crate::rules) fn place(
    state: &State,
    signed: SignedOrder,
    now: Timestamp,
) -> DecisionResult {
    verify(state, &signed, now)?;
    let date = signed.order.date();
    let events = decide_as_if_signed(state, Command::from_order(signed), now)?;
    // Last, so that an order that was already placed is reported as such.
    if date < Date::from_timestamp(now).minus(MAX_ORDER_AGE_DAYS) {
        return ErrorCode::IdDate.refuse(reasons::order_date_too_old(MAX_ORDER_AGE_DAYS));
    }
    Ok(mark(Events(events)))
}

/// Records in the events of one order that it is signed, which its approval message shows.
pub(in crate::rules) fn mark(mut events: Events) -> Events {
    for (_, event) in &mut events.0 {
        if let Event::Transfer(TransferEvent::Requested(requested)) = event {
            requested.is_signed = true;
        } else if let Event::Proposal(ProposalEvent::Opened(opened)) = event {
            opened.is_signed = true;
        }
    }
    events
}

/// Checks the signature. The order's own rules check the initiator's role and suspension.
fn verify(state: &State, signed: &SignedOrder, now: Timestamp) -> Result<(), Refusal> {
    let SignedOrder { order, initiator, .. } = signed;
    let governance = state.governance.in_force()?;
    let Some(account) = governance.service_accounts.get(initiator) else {
        return ErrorCode::OrderSignature.refuse(reasons::service_account_not_enrolled(*initiator));
    };
    if now > account.expires_at {
        return ErrorCode::OrderSignature
            .refuse(reasons::order_signer_expired(*initiator, account.expires_at));
    }
    let text = approval_message::order(governance.log, *initiator, order);
    if !signature::verify(&account.key, &text, &signed.signature) {
        return ErrorCode::OrderSignature.refuse(reasons::order_signature_invalid(*initiator));
    }
    Ok(())
}
