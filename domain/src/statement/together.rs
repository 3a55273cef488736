//! The statement by which an approver approves several transfers and bookings together. It has the totals first, then
//! what all proposals have in common, and then the rest of each one, in the words of its own statement.

use super::{
    Names, ProposalContext,
    approval::{asked_by, program_note, time_lock},
    quantity,
};
use crate::{
    PersonId, State, Sums,
    proposal::{Opened, Subject},
};
use std::fmt::Write as _;

/// The lines of a proposal's own statement that are left out, because they warn of nothing. The hash of the entry that
/// opened the proposal still covers them. `Unusual:` says that nothing is unusual, and warnings begin with `UNUSUAL:`.
const LEFT_OUT: [&str; 3] = ["Transfer:", "Rules passed:", "Unusual:"];

/// The lines that are written only once, if they are the same for all proposals.
const MAY_BE_SHARED: [&str; 11] = [
    "Token:",
    "On:",
    "Fee at most:",
    "Fee from:",
    "From wallet:",
    "For account:",
    "Of client:",
    "Ordered on:",
    "Asked by:",
    "Needs:",
    "Time lock:",
];

/// One of the proposals that are approved together.
#[derive(Clone, Copy, Debug)]
pub struct ListedProposal<'a> {
    pub context: ProposalContext,
    pub opened: &'a Opened,
}

/// Returns the statement that approves all these proposals. `state` is the log at the time of the answer.
pub fn approval_together(state: &State, list: &[ListedProposal<'_>], approver: PersonId) -> String {
    let count = list.len();
    let program = program_note(state, approver);
    let mut text = format!(
        "Strongroom approval statement for several proposals, version 1\n\n\
         I, approver {approver}{program},\nAPPROVE all of the following.\n\n\
         Proposals:    {count}\n{}{}",
        totals(state, list),
        unusual_numbers(list),
    );
    let descriptions: Vec<_> = list.iter().map(|listed| describe(state, listed.opened)).collect();
    let shared = shared_lines(&descriptions);
    text.push_str("\nFor all of them\n");
    // Writing to a String doesn't fail.
    for line in &shared {
        let _ = writeln!(text, "{line}");
    }
    if let Some(last) = list.iter().max_by_key(|listed| listed.opened.expires_at) {
        let _ = writeln!(text, "Valid until:  {} at the latest", last.opened.expires_at);
        let _ = writeln!(text, "Log:          {}", last.context.log);
    }
    for ((listed, description), number) in list.iter().zip(&descriptions).zip(1_usize..) {
        let _ = writeln!(text, "\nNumber {number} of {count}");
        let is_left_out = |line: &str| LEFT_OUT.iter().any(|name| line.starts_with(name));
        for line in description.lines().filter(|line| !is_left_out(line) && !shared.contains(line))
        {
            let _ = writeln!(text, "{line}");
        }
        // Programs check this line. No label can contain a line break, so no other line can begin like it.
        let ProposalContext { proposal, opened_at, .. } = listed.context;
        let _ = writeln!(
            text,
            "Proposal:     {proposal}, opened at entry {} with hash {}",
            opened_at.position, opened_at.leaf
        );
    }
    text
}

/// Returns all lines about one proposal.
fn describe(state: &State, opened: &Opened) -> String {
    let names = Names { labels: &state.labels, last: opened.last_label };
    let quorums = opened.quorums.0.iter();
    let needs: Vec<_> =
        quorums.map(|quorum| format!("{} of {}", quorum.approvals, quorum.group.len())).collect();
    format!(
        "{}Asked by:     {}\nNeeds:        {} approvers\nTime lock:    {}\n",
        opened.subject.question().text(state, names),
        asked_by(opened.maker),
        needs.join(" and "),
        time_lock(&opened.subject, opened.delay_s),
    )
}

fn shared_lines(descriptions: &[String]) -> Vec<&str> {
    let Some((first, others)) = descriptions.split_first() else { return Vec::new() };
    let is_shared = |line: &&str| {
        MAY_BE_SHARED.iter().any(|name| line.starts_with(name))
            && others.iter().all(|other| other.lines().any(|other_line| other_line == *line))
    };
    first.lines().filter(is_shared).collect()
}

/// Returns a line for each asset that is paid, that fees can cost, and that is booked.
fn totals(state: &State, list: &[ListedProposal<'_>]) -> String {
    let mut paid = Sums::new();
    let mut fees = Sums::new();
    let mut booked = Sums::new();
    let add = |sums: &mut Sums, asset, amount| {
        let sum = sums.entry(asset).or_default();
        *sum = sum.saturating_add(amount);
    };
    for listed in list {
        if let Subject::Transfer(transfer) = &listed.opened.subject {
            let intent = &transfer.intent;
            add(&mut paid, intent.asset, intent.amount);
            add(&mut fees, intent.network().native_asset(), intent.fee_cap);
        } else if let Subject::Book(booking) = &listed.opened.subject {
            for (asset, amount) in booking.moved(state) {
                add(&mut booked, asset, amount);
            }
        }
    }
    let mut text = String::new();
    for (title, sums) in
        [("Pays in all:", paid), ("Fees at most:", fees), ("Books in all:", booked)]
    {
        for (asset, sum) in sums {
            // Writing to a String doesn't fail.
            let _ = writeln!(text, "{title:<14}{} of {asset}", quantity(state, sum, asset));
        }
    }
    text
}

/// Returns a line that points to the payments with a warning, so that nobody overlooks one in a long list.
fn unusual_numbers(list: &[ListedProposal<'_>]) -> String {
    let mut numbers = Vec::new();
    for (listed, number) in list.iter().zip(1_usize..) {
        if let Subject::Transfer(transfer) = &listed.opened.subject
            && (!transfer.unusual.is_empty()
                || transfer.intent.to_contract
                || transfer.intent.call.is_some())
        {
            numbers.push(number.to_string());
        }
    }
    if numbers.is_empty() {
        return "Unusual:      nothing that the log knows of\n".to_owned();
    }
    format!("UNUSUAL:      see number {}\n", numbers.join(", "))
}
