//! The statement that an approver reads and signs whole. People who weren't there when the proposal
//! was made must understand it within a minute.

use super::{Answer, Names, ProposalContext};
use crate::{
    PersonId, State,
    policy::{Quorum, Quorums},
    proposal::{Answers, Subject},
};
use std::fmt::Write as _;

/// Returns the statement for an answer. `state` is the log at the time of the answer, because
/// changes are shown against it.
pub fn approval(
    state: &State,
    context: &ProposalContext,
    answers: &Answers,
    answer: Answer,
    approver: PersonId,
) -> String {
    let opened = &answers.opened;
    let verb = match answer {
        Answer::Approve => "APPROVE",
        Answer::Decline => "DECLINE",
    };
    let names = Names { labels: &state.labels, last: opened.last_label };
    let program = program_note(state, approver);
    let mut text = String::from("Strongroom approval statement, version 1\n\n");
    // Writing to a String does not fail.
    let _ = write!(
        text,
        "I, approver {approver}{program},\n{verb} the following.\n\n{}\n\
         Asked by:     {}\n{}\
         Time lock:    {}\n\
         Valid until:  {}\n\
         Policy:       version {}\n\
         Proposal:     {}\n\
         Log:          {}\n\
         Opened at:    entry {} with hash {}\n",
        opened.subject.question().text(state, names),
        asked_by(opened.maker),
        needed_quorums(&opened.quorums),
        time_lock(&opened.subject, opened.delay_s),
        opened.expires_at,
        opened.policy_version,
        context.proposal,
        context.log,
        context.opened_at.position,
        context.opened_at.leaf,
    );
    text
}

/// Returns what an open or approved proposal asks, in the words that its approvers read.
pub fn question(state: &State, answers: &Answers) -> String {
    let names = Names { labels: &state.labels, last: answers.opened.last_label };
    answers.opened.subject.question().text(state, names)
}

/// Returns what follows the approver's id.
pub(super) fn program_note(state: &State, approver: PersonId) -> &'static str {
    let charter = state.charter.in_force();
    let is_program = charter.is_ok_and(|charter| charter.is_program(approver));
    if is_program { " (a program)" } else { "" }
}

pub(super) fn asked_by(id: PersonId) -> String {
    if id == PersonId::SERVER {
        return "the server, because one of our wallets runs low".to_owned();
    }
    format!("person {id}")
}

fn needed_quorums(Quorums(parts): &Quorums) -> String {
    let mut text = String::new();
    for (number, Quorum { approvals, group }) in parts.iter().enumerate() {
        let title = if number == 0 { "Needs:" } else { "and:" };
        let _ = writeln!(text, "{title:<14}{approvals} of {} approvers", group.len());
    }
    text
}

pub(super) fn time_lock(subject: &Subject, delay_s: u64) -> String {
    let verb = if matches!(subject, Subject::PolicyChange(_)) { "veto" } else { "stop" };
    match delay_s {
        0 => "none: it happens as soon as enough have approved".to_owned(),
        seconds => {
            let delay = duration(seconds);
            format!("{delay} after enough have approved; any officer can {verb} it until then")
        }
    }
}

/// Formats a time such as `1 d 2 h (93600 s)`.
pub(crate) fn duration(seconds: u64) -> String {
    let parts = [
        (seconds / 86_400, "d"),
        (seconds % 86_400 / 3_600, "h"),
        (seconds % 3_600 / 60, "min"),
        (seconds % 60, "s"),
    ];
    let words: Vec<_> =
        parts.iter().filter(|(n, _)| *n > 0).map(|(n, unit)| format!("{n} {unit}")).collect();
    match words.as_slice() {
        [] => "0 s".to_owned(),
        [word] if word.ends_with(" s") => word.clone(),
        _ => format!("{} ({seconds} s)", words.join(" ")),
    }
}

/// Escapes what somebody wrote, so that every terminal shows it in the same way.
pub(crate) fn escaped(text: &str) -> String {
    text.escape_default().to_string()
}
