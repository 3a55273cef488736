//! Renders the message for a bulk approval, in which one signature approves several transfers and
//! book transfers.
//!
//! The message starts with the totals, continues with the lines that all proposals share, and ends
//! with each proposal's remaining lines, worded as in its individual approval message.

use super::{
    ProposalContext,
    approval::{action_lines, approver_line, describe_initiator, time_lock},
    quantity,
};
use crate::{
    aggregates::approvals::{
        message::{Message, Phrase, phrase},
        proposal::{Opened, Subject},
    },
    state::State,
};
use strongroom_primitives::{AssetAmounts, UserId};

/// Prefixes of the lines that are omitted from each proposal, because they contain no warning. The
/// hash of the entry that opened the proposal still covers them.
const LEFT_OUT: [&str; 3] = ["Base units:", "Invoice text:", "Transfer:"];

/// Prefixes of the lines that appear only once if they are identical in all proposals.
const MAY_BE_SHARED: [&str; 16] = [
    "Token:",
    "Client:",
    "Funds:",
    "Network:",
    "Wallet:",
    "Max fee:",
    "Requested by:",
    "Needs:",
    "Time lock:",
    "From wallet:",
    "For account:",
    "Client ID:",
    "Fee account:",
    "Revenue to:",
    "Order date:",
    "Initiator:",
];

/// One of the proposals in a bulk approval.
#[derive(Clone, Copy, Debug)]
pub struct ListedProposal<'a> {
    /// Identifies the proposal and the entry that opened it.
    pub context: ProposalContext,
    /// The event that opened the proposal, with its subject and quorums.
    pub opened: &'a Opened,
}

/// Returns the message that `approver` signs to approve every proposal in `list`. `state` must be
/// the state at the time of the vote.
pub fn bulk_approval(state: &State, list: &[ListedProposal<'_>], approver: UserId) -> String {
    let descriptions: Vec<_> = list.iter().map(|listed| describe(state, listed.opened)).collect();
    let shared = shared_lines(&descriptions);
    let latest = list.iter().max_by_key(|listed| listed.opened.expires_at);
    let mut message =
        Message::titled("Strongroom approval message for several proposals, version 1")
            .line("I APPROVE all of the following.")
            .line("")
            .field("Proposals:", list.len())
            .and(totals(state, list))
            .and(flagged_items_line(list))
            .line("")
            .line("For all of them")
            .lines(&shared)
            .fields(
                "Valid until:",
                latest.map(|listed| {
                    phrase!("{} at the latest", Phrase::time(listed.opened.expires_at))
                }),
            )
            .and(approver_line(state, approver))
            .fields("Log:", latest.map(|listed| listed.context.log));
    let is_own = |line: &&Phrase| {
        !LEFT_OUT.iter().any(|name| line.starts_with(name)) && !shared.contains(line)
    };
    for ((listed, description), number) in list.iter().zip(&descriptions).zip(1_usize..) {
        let ProposalContext { proposal, opened_at, .. } = listed.context;
        let entry = phrase!("entry {} with hash {}", opened_at.position, opened_at.leaf);
        message = message
            .line("")
            .line(phrase!("Number {} of {}", number, list.len()))
            .lines(description.as_lines().filter(is_own))
            // Auto-approvers parse this line.
            .field("Proposal:", phrase!("{}, opened at {}", proposal, entry));
    }
    message.to_string()
}

/// Returns all lines about one proposal, before shared and omitted lines are removed.
fn describe(state: &State, opened: &Opened) -> Message {
    let quorums = opened.quorums.0.iter();
    let needs = quorums.map(|quorum| phrase!("{} of {}", quorum.approvals, quorum.group.len()));
    action_lines(state, opened)
        .field("Requested by:", describe_initiator(state, opened))
        .field("Needs:", phrase!("{} approvers", Phrase::join(" and ", needs)))
        .field("Time lock:", time_lock(&opened.subject, opened.delay_s))
        .identified_by(Message::default().field("Initiator:", opened.initiator))
}

/// Returns the lines in [`MAY_BE_SHARED`] that every description contains.
fn shared_lines(descriptions: &[Message]) -> Vec<&Phrase> {
    let Some((first, others)) = descriptions.split_first() else { return Vec::new() };
    let is_shared = |line: &&Phrase| {
        MAY_BE_SHARED.iter().any(|name| line.starts_with(name))
            && others.iter().all(|other| other.as_lines().any(|own| own == *line))
    };
    first.as_lines().filter(is_shared).collect()
}

/// Returns the totals per asset: withdrawals, service fees, max fees and book transfers.
fn totals(state: &State, list: &[ListedProposal<'_>]) -> Message {
    let mut paid = AssetAmounts::new();
    let mut charged = AssetAmounts::new();
    let mut fees = AssetAmounts::new();
    let mut booked = AssetAmounts::new();
    let add = |sums: &mut AssetAmounts, asset, amount| {
        let sum = sums.entry(asset).or_default();
        *sum = sum.saturating_add(amount);
    };
    for listed in list {
        if let Subject::Transfer(transfer) = &listed.opened.subject {
            let intent = &transfer.intent;
            add(&mut paid, intent.asset, intent.amount);
            if let Some(fee) = &intent.service_fee {
                add(&mut charged, intent.asset, fee.amount);
            }
            add(&mut fees, intent.network().native_asset(), intent.max_fee);
        } else if let Subject::BookTransfer(book_transfer) = &listed.opened.subject {
            for (asset, amount) in book_transfer.moved(state) {
                add(&mut booked, asset, amount);
            }
        }
    }
    let total = |(asset, sum)| phrase!("{} of {}", quantity(state, sum, asset), asset);
    Message::default()
        .fields("Total amount:", paid.into_iter().map(total))
        .fields("Service fees:", charged.into_iter().map(total))
        .fields("Max fees:", fees.into_iter().map(total))
        .fields("Total booked:", booked.into_iter().map(total))
}

/// Returns a line with the numbers of the transfers that carry a warning, so that the approver
/// doesn't miss one in a long list.
fn flagged_items_line(list: &[ListedProposal<'_>]) -> Message {
    let mut numbers = Vec::new();
    for (listed, number) in list.iter().zip(1_usize..) {
        if let Subject::Transfer(transfer) = &listed.opened.subject
            && (!transfer.unusual.is_empty()
                || transfer.intent.to_contract
                || transfer.intent.call.is_some())
        {
            numbers.push(number);
        }
    }
    if numbers.is_empty() {
        return Message::default().field("Unusual:", "nothing that the log knows of");
    }
    Message::default().field("UNUSUAL:", phrase!("see number {}", Phrase::join(", ", numbers)))
}
