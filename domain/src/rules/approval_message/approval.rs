//! Renders the approval message for a single proposal: the full text that an approver reads and
//! signs to cast a vote.
//!
//! An approver who took no part in making the proposal must be able to understand it at a
//! glance, so the action comes first, then the terms of the vote, and identifiers last. Verifiers render the same text from the log, so any change to the wording invalidates
//! existing signatures.

use super::{LabelResolver, ProposalContext};
use crate::{
    aggregates::{
        approvals::{
            message::{Message, Phrase, duration, phrase},
            proposal::{Opened, Subject, Votes},
            vote::Vote,
        },
        policy::{Quorum, Quorums},
    },
    state::State,
};
use strongroom_primitives::{Amount, Head, Label, Role, UserId};

/// Follows the initiator of an order that the server could have forged.
pub const UNSIGNED_ORDER_MARK: &str = " (UNSIGNED order, so only the server says so)";

/// Returns the approval message for `approver`'s vote on a proposal.
///
/// `state` must be the state at the time of the vote, because proposed changes are shown as a diff
/// against it.
pub fn approval(
    state: &State,
    context: &ProposalContext,
    votes: &Votes,
    vote: Vote,
    approver: UserId,
) -> String {
    let opened = &votes.opened;
    let verb = match vote {
        Vote::Approve => "APPROVE",
        Vote::Reject => "REJECT",
    };
    let Head { position, leaf } = context.opened_at;
    let (facts, identifiers) = action_lines(state, opened).split();
    Message::titled("Strongroom approval message, version 1")
        .line(phrase!("I {} the following.", verb))
        .line("")
        .and(facts)
        .line("")
        .field("Requested by:", describe_initiator(state, opened))
        .and(needed_quorums(&opened.quorums))
        .field("Time lock:", time_lock(&opened.subject, opened.delay_s))
        .field("Valid until:", Phrase::time(opened.expires_at))
        .line("")
        .and(identifiers)
        .field("Initiator:", opened.initiator)
        .and(approver_line(state, approver))
        .field("Policy:", phrase!("version {}", opened.policy_version))
        .field("Proposal:", context.proposal)
        .field("Log:", context.log)
        .field("Opened at:", phrase!("entry {} with hash {}", position, leaf))
        .to_string()
}

/// Returns the part of the approval message that describes what an open or approved proposal would
/// do.
pub fn describe_action(state: &State, votes: &Votes) -> String {
    action_lines(state, &votes.opened).to_string()
}

/// Describes what a proposal would do, with the labels and the value that it had when it was opened.
pub(super) fn action_lines(state: &State, opened: &Opened) -> Message {
    let names = LabelResolver { state, last: opened.last_label };
    let lines = opened.subject.action().text(state, names);
    if !matches!(opened.subject, Subject::BookTransfer(_)) {
        return lines;
    }
    let value = opened.value.as_ref().map(|value| (value.minor_units, &value.currency));
    lines.below_headline(value_line(state, value))
}

/// Shows a request's value in minor units of a currency. A missing price is pointed out, because a
/// compromised server could withhold it.
pub(crate) fn value_line(state: &State, value: Option<(Amount, &Label)>) -> Message {
    let has_source = state.policy().is_ok_and(|policy| policy.prices.is_some());
    let value = match value {
        Some((value, currency)) => {
            Some(phrase!("{} when requested", Phrase::fiat_value(value, currency)))
        }
        None => has_source.then(|| phrase!("UNKNOWN, because there was no current price")),
    };
    Message::default().fields("Value:", value)
}

/// Returns the line that identifies the approver, and marks an auto-approver.
pub(super) fn approver_line(state: &State, approver: UserId) -> Message {
    let governance = state.governance.in_force();
    let is_auto_approver = governance.is_ok_and(|governance| governance.is_auto_approver(approver));
    let note = is_auto_approver.then_some(" (an auto-approver)");
    Message::default().field("Approver:", phrase!("{}{}", approver, note))
}

/// Describes a proposal's initiator. The log has no names, and the server initiates only wallet refills.
pub(super) fn describe_initiator(state: &State, opened: &Opened) -> Phrase {
    if opened.initiator == UserId::SERVER {
        return phrase!("the server, because one of our wallets runs low");
    }
    if opened.is_signed {
        return phrase!("a service account, which signed this order");
    }
    let is_order = matches!(opened.subject, Subject::Transfer(_) | Subject::BookTransfer(_));
    let governance = state.governance.in_force().ok();
    let initiator = match governance.and_then(|it| it.service_accounts.get(&opened.initiator)) {
        Some(account) if account.roles.contains(&Role::Compliance) => "the compliance server",
        Some(_) => "a service account",
        None => "a user",
    };
    phrase!("{}{}", initiator, is_order.then_some(UNSIGNED_ORDER_MARK))
}

/// Returns one line for each quorum that must approve.
fn needed_quorums(Quorums(parts): &Quorums) -> Message {
    let mut message = Message::default();
    for (number, Quorum { approvals, group }) in parts.iter().enumerate() {
        let title = if number == 0 { "Needs:" } else { "and:" };
        message = message.field(title, phrase!("{} of {} approvers", approvals, group.len()));
    }
    message
}

/// Describes the delay between approval and execution, during which a security officer can
/// intervene.
pub(super) fn time_lock(subject: &Subject, delay_s: u64) -> Phrase {
    let verb = if matches!(subject, Subject::Transfer(_)) { "stop" } else { "veto" };
    match delay_s {
        0 => phrase!("none: it happens as soon as enough have approved"),
        seconds => {
            let delay = duration(seconds);
            phrase!(
                "{} after enough have approved; any security officer can {} it until then",
                delay,
                verb
            )
        }
    }
}
