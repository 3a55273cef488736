//! The timeline of a payment under review: what has happened so far, and what follows a decision.

use serde_json::Value;
use strongroom_console::format::Tone;
use strongroom_domain::{Timestamp, UserId};

use super::{
    Site, decision::ProposedDecision, evidence::PaymentFindings, reviews::WaitingPayment,
    users::UserDirectory,
};
use crate::payment::topic_of;

/// The maximum number of officers' reasons in a timeline.
const MAX_REASONS: usize = 20;

/// One step of a timeline.
pub(super) struct Step {
    pub(super) tone: Tone,
    pub(super) title: String,
    pub(super) detail: String,
    /// `None` if the step is in the future, or its time is unknown.
    pub(super) at: Option<Timestamp>,
}

impl Step {
    fn new(tone: Tone, title: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { tone, title: title.into(), detail: detail.into(), at: None }
    }

    fn at(self, at: Option<Timestamp>) -> Self {
        Self { at, ..self }
    }
}

/// The custody server's objects for a payment and its proposal, which have the times that the
/// verified state lacks. Each is `null` if it couldn't be fetched.
pub(super) struct ReportedTimes {
    payment: Value,
    proposal: Value,
}

fn created_at(object: &Value) -> Option<Timestamp> {
    object.get("created_at")?.as_str()?.parse().ok()
}

impl ReportedTimes {
    pub(super) async fn fetch(
        site: &Site,
        payment: &WaitingPayment,
        proposed: Option<&ProposedDecision>,
    ) -> Self {
        let list = if payment.is_deposit() { "deposits" } else { "transactions" };
        let path = format!("/api/v1/{list}/{}", topic_of(&payment.about));
        let proposal = async {
            let Some(proposed) = proposed else { return Value::Null };
            site.report(&format!("/api/v1/approvals/{}", proposed.id)).await
        };
        let (payment, proposal) = tokio::join!(site.report(&path), proposal);
        Self { payment, proposal }
    }

    fn vote(&self, approver: UserId) -> Option<Timestamp> {
        let approver = approver.to_string();
        let mut votes = self.proposal.get("votes")?.as_array()?.iter();
        created_at(votes.rfind(|vote| vote.get("approver_id").is_some_and(|id| *id == approver))?)
    }
}

/// Builds the timeline, oldest step first.
pub(super) fn steps(
    payment: &WaitingPayment,
    findings: &PaymentFindings,
    proposed: Option<&ProposedDecision>,
    times: &ReportedTimes,
    users: &UserDirectory,
) -> Vec<Step> {
    let first = if payment.is_deposit() { "Deposit detected" } else { "Withdrawal requested" };
    let checks: Vec<_> = findings.checks.iter().map(|check| check.name.as_str()).collect();
    let mut steps = vec![
        Step::new(Tone::Paid, first, "").at(created_at(&times.payment)),
        Step::new(Tone::Held, "Held for review", checks.join(", ")),
    ];
    let skipped = findings.reasons.len().saturating_sub(MAX_REASONS);
    for (commitment, at, reason) in findings.reasons.iter().skip(skipped) {
        let author = users.name(reason.author);
        let step = if proposed.is_some_and(|proposed| {
            proposed.record == *commitment && proposed.reason(findings).is_some()
        }) {
            Step::new(Tone::Paid, "Decision proposed", author)
        } else if reason.rejects.is_some() {
            Step::new(Tone::Stopped, format!("Rejected by {author}"), &reason.reason)
        } else {
            Step::new(Tone::Paid, format!("Reviewed by {author}"), &reason.reason)
        };
        steps.push(step.at(Some(*at)));
    }
    let Some(proposed) = proposed else {
        steps.push(Step::new(Tone::Going, "Awaiting a decision", ""));
        return steps;
    };
    for (tone, title, voters) in [
        (Tone::Paid, "Approved", &proposed.approved_by),
        (Tone::Stopped, "Voted against", &proposed.rejected_by),
    ] {
        let step = |user: &UserId| Step::new(tone, title, users.name(*user)).at(times.vote(*user));
        steps.extend(voters.iter().map(step));
    }
    steps.push(Step::new(Tone::Going, "Awaiting approval", users.list(&proposed.can_vote)));
    steps.push(Step::new(Tone::Waits, proposed.outcome.result(), ""));
    steps
}
