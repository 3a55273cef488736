//! The timeline of a payment under review: what has happened so far, and what follows a decision.

use strongroom_api_types::objects::{Approval, Deposit, Transaction, Vote};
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

/// The times that the verified state lacks, as the custody server reports them.
pub(super) struct ReportedTimes {
    /// When the payment was detected or requested. `None` if it couldn't be fetched.
    created_at: Option<Timestamp>,
    /// The votes on the proposal. Empty if there is none, or it couldn't be fetched.
    votes: Vec<Vote>,
}

impl ReportedTimes {
    pub(super) async fn fetch(
        site: &Site,
        payment: &WaitingPayment,
        proposed: Option<&ProposedDecision>,
    ) -> Self {
        let id = topic_of(&payment.about);
        let created_at = async {
            Some(if payment.is_deposit() {
                site.report::<Deposit>(&format!("/api/v1/deposits/{id}")).await?.created_at
            } else {
                site.report::<Transaction>(&format!("/api/v1/transactions/{id}")).await?.created_at
            })
        };
        let approval =
            async { site.report::<Approval>(&format!("/api/v1/approvals/{}", proposed?.id)).await };
        let (created_at, approval) = tokio::join!(created_at, approval);
        Self { created_at, votes: approval.map_or_else(Vec::new, |approval| approval.votes) }
    }

    fn vote(&self, approver: UserId) -> Option<Timestamp> {
        self.votes.iter().rfind(|vote| vote.approver_id == approver).map(|vote| vote.created_at)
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
        Step::new(Tone::Success, first, "").at(times.created_at),
        Step::new(Tone::Warning, "Held for review", checks.join(", ")),
    ];
    let skipped = findings.reasons.len().saturating_sub(MAX_REASONS);
    for (commitment, at, reason) in findings.reasons.iter().skip(skipped) {
        let author = users.name(reason.author);
        let step = if proposed.is_some_and(|proposed| {
            proposed.record == *commitment && proposed.reason(findings).is_some()
        }) {
            Step::new(Tone::Success, "Decision proposed", author)
        } else if reason.rejects.is_some() {
            Step::new(Tone::Stopped, format!("Rejected by {author}"), &reason.reason)
        } else {
            Step::new(Tone::Success, format!("Reviewed by {author}"), &reason.reason)
        };
        steps.push(step.at(Some(*at)));
    }
    let Some(proposed) = proposed else {
        steps.push(Step::new(Tone::InProgress, "Awaiting a decision", ""));
        return steps;
    };
    for (tone, title, voters) in [
        (Tone::Success, "Approved", &proposed.approved_by),
        (Tone::Stopped, "Voted against", &proposed.rejected_by),
    ] {
        let step = |user: &UserId| Step::new(tone, title, users.name(*user)).at(times.vote(*user));
        steps.extend(voters.iter().map(step));
    }
    steps.push(Step::new(Tone::InProgress, "Awaiting approval", users.list(&proposed.can_vote)));
    steps.push(Step::new(Tone::Waiting, proposed.outcome.result(), ""));
    steps
}
