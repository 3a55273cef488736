//! `/reviews/{payment}`: the page on which compliance officers read the evidence about a payment,
//! and propose or approve a decision. [`super::proposals`] handles its forms.
//!
//! The payment is a deposit or withdrawal that screening has held. An officer's reason for a
//! decision stays on this server, and the proposal in the event log carries only its hash, or
//! *commitment*.

use std::collections::BTreeSet;

use askama::Template;
use axum::{
    extract::Path,
    response::{IntoResponse as _, Redirect, Response},
};
use serde::Deserialize;
use serde_json::Value;
use strongroom_api::rest::Problem;
use strongroom_console::{
    escape::Markup,
    format::{self, check_name, explorer_link, full_amount, value},
};
use strongroom_domain::{
    Address, Digest, ErrorCode, ProposalId, State, Timestamp, UserId,
    approval_message::{self, Vote},
    can_vote,
    clients::ClientStatus,
    deposit::HeldOutcome,
    proposal::Votes,
    proposal_context,
    reason::ReasonRenderer,
};
use uuid::Uuid;

use super::{
    Officer, START,
    background::usual_payments,
    evidence::{ChosenDecision, OfficerReason, PaymentFindings, read_findings, reason_for},
    passkey::passkeys,
    proposals::{find_payment, open_decisions},
    reviews::WaitingPayment,
    timeline::{ReportedTimes, Step, steps},
    users::UserDirectory,
};
use crate::payment::topic_of;

#[derive(Template)]
#[template(path = "decision.html")]
struct DecisionPage {
    id: Uuid,
    now: Timestamp,
    payment: WaitingPayment,
    amount: Markup,
    /// The fiat value, such as `28,864 USD`, or `None` without a current price.
    worth: Option<String>,
    status: Option<ClientStatus>,
    usually: String,
    findings: PaymentFindings,
    steps: Vec<Step>,
    users: UserDirectory,
    /// `None` until an officer has proposed a decision.
    proposed: Option<ProposedDecision>,
    approver: UserId,
    /// The officer's passkeys as JSON. `None` if they have none for this server.
    passkeys: Option<String>,
}

impl DecisionPage {
    fn title(&self) -> &'static str {
        match &self.proposed {
            Some(proposed) => proposed.outcome.title(),
            None if self.payment.is_deposit() => "Held deposit",
            None => "Held withdrawal",
        }
    }

    /// Returns the reason to which the approval message commits. Other stored reasons must not be
    /// presented as the proposal's.
    fn signed_reason(&self) -> Option<&OfficerReason> {
        self.proposed.as_ref()?.reason(&self.findings)
    }

    /// Returns a deposit's txid. A balance deposit has none: its locator is `block#address#asset`.
    fn txid(&self) -> Option<&str> {
        let locator = self.payment.details.locator.as_deref()?;
        locator.split([':', '#']).next().filter(|_| locator.matches('#').count() < 2)
    }

    fn explorer(&self) -> Markup {
        explorer_link(self.payment.details.network, self.txid().unwrap_or_default())
    }

    fn can_sign(&self) -> bool {
        let is_eligible = |proposed: &ProposedDecision| proposed.hindrance.is_none();
        self.passkeys.is_some() && self.proposed.as_ref().is_some_and(is_eligible)
    }
}

#[derive(Template)]
#[template(path = "decided.html")]
struct NothingToDecide {
    /// `None` if the URL has no valid ID.
    payment: Option<Uuid>,
}

/// What happens to a payment once a proposal is approved.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    ReleaseDeposit,
    ReleaseWithdrawal,
    Return,
    Seize,
}

impl Outcome {
    const fn title(self) -> &'static str {
        match self {
            Self::ReleaseDeposit => "Release of a held deposit",
            Self::ReleaseWithdrawal => "Release of a held withdrawal",
            Self::Return => "Return of a held deposit",
            Self::Seize => "Seizure of a held deposit",
        }
    }

    const fn noun(self) -> &'static str {
        match self {
            Self::ReleaseDeposit | Self::ReleaseWithdrawal => "release",
            Self::Return => "return",
            Self::Seize => "seizure",
        }
    }

    const fn is_release(self) -> bool {
        matches!(self, Self::ReleaseDeposit | Self::ReleaseWithdrawal)
    }

    /// Returns the timeline's last step.
    pub(super) const fn result(self) -> &'static str {
        match self {
            Self::ReleaseDeposit => "Credited to the client, once all checks are clear",
            Self::ReleaseWithdrawal => "The withdrawal continues, once all checks are clear",
            Self::Return => "Set aside for the sender",
            Self::Seize => "Set aside for an authority",
        }
    }
}

/// A proposed decision that is awaiting signatures.
pub(super) struct ProposedDecision {
    pub(super) id: ProposalId,
    pub(super) outcome: Outcome,
    decision: ChosenDecision,
    /// The commitment of the proposer's reason.
    pub(super) record: Digest,
    /// The name of the check that a release clears.
    check: Option<String>,
    /// The only address to which a returned or seized deposit can be paid.
    pays: Option<Address>,
    /// The user who proposed it on the custody server, or `None` if this server did.
    initiator: Option<UserId>,
    expires_at: Timestamp,
    approvals_needed: usize,
    pub(super) approved_by: BTreeSet<UserId>,
    pub(super) rejected_by: BTreeSet<UserId>,
    pub(super) can_vote: BTreeSet<UserId>,
    /// Whether the reader's approval would reach the quorum.
    is_final: bool,
    /// The approval message, or only the action if the officer can't sign.
    text: String,
    sha256: Digest,
    /// Why the officer can't sign.
    hindrance: Option<String>,
}

impl ProposedDecision {
    /// Returns the reason that an officer gave for exactly this decision.
    pub(super) fn reason<'a>(&self, findings: &'a PaymentFindings) -> Option<&'a OfficerReason> {
        reason_for(&findings.reasons, &self.decision, self.record)
    }

    /// Builds the approval message from this server's own verified copy of the log.
    fn new(
        state: &State,
        officer: &Officer,
        payment: &WaitingPayment,
        (id, votes): (ProposalId, &Votes),
    ) -> Option<Self> {
        let opened = &votes.opened;
        let (decision, record) = ChosenDecision::from_subject(&opened.subject)?;
        let outcome = match &decision {
            ChosenDecision::Hold(HeldOutcome::Returned, _) => Outcome::Return,
            ChosenDecision::Hold(HeldOutcome::Seized, _) => Outcome::Seize,
            ChosenDecision::Clear(_) if payment.is_deposit() => Outcome::ReleaseDeposit,
            ChosenDecision::Clear(_) => Outcome::ReleaseWithdrawal,
        };
        let (check, pays) = match &decision {
            ChosenDecision::Clear(check) => (Some(check_name(check)), None),
            ChosenDecision::Hold(_, to) => (None, Some(to.clone())),
        };
        let refusal = can_vote(state, id, officer.user, officer.now).err();
        let text = if refusal.is_some() {
            approval_message::describe_action(state, votes)
        } else {
            let context = proposal_context(state, id).ok()?;
            approval_message::approval(state, &context, votes, Vote::Approve, officer.user)
        };
        let mut eligible = opened.quorums.users();
        eligible.retain(|user| can_vote(state, id, *user, officer.now).is_ok());
        // A user who may vote again has an earlier vote that no longer counts.
        let approved_by = &votes.approvals.keys().copied().collect::<BTreeSet<_>>() - &eligible;
        let hindrance = refusal.map(|refusal| {
            if approved_by.contains(&officer.user) {
                return "You have approved. Other compliance officers must approve too.".to_owned();
            }
            if refusal.code == ErrorCode::ApproverNotInGroup {
                return "You weren’t among its approvers when this was proposed. A reviewer needs the approver role and a group of the compliance quorum. Once you have both, have it rejected and proposed again.".to_owned();
            }
            format!("You can’t approve: {}.", ReasonRenderer::new(state).message(&refusal.reason))
        });
        let with_reader = &approved_by | &BTreeSet::from([officer.user]);
        let service_account = officer.site.custody.service_account();
        Some(Self {
            id,
            outcome,
            decision,
            record,
            check,
            pays,
            initiator: Some(opened.initiator).filter(|user| *user != service_account),
            expires_at: opened.expires_at,
            approvals_needed: opened.quorums.approvals(),
            is_final: hindrance.is_none() && opened.quorums.satisfied_by(&with_reader),
            approved_by,
            rejected_by: votes.rejections.keys().copied().collect(),
            can_vote: eligible,
            sha256: Digest::sha256(text.as_bytes()),
            text,
            hindrance,
        })
    }
}

#[derive(Deserialize)]
pub(super) struct DecisionPath {
    payment: String,
    proposal: Option<String>,
}

/// Finds the open proposal about a payment that the URL names, or else any.
fn proposed_decision(
    officer: &Officer,
    payment: &WaitingPayment,
    wanted: Option<&str>,
) -> Option<ProposedDecision> {
    let wanted = wanted.and_then(|id| id.parse::<ProposalId>().ok());
    officer.site.custody.read(|state| {
        let own =
            open_decisions(state, &officer.site).filter(|(_, about, _)| *about == payment.about);
        let (id, _, votes) = own.min_by_key(|(id, ..)| Some(*id) != wanted)?;
        ProposedDecision::new(state, officer, payment, (id, votes))
    })
}

/// Returns the payment's value at the newest signed price.
fn worth(state: &State, payment: &WaitingPayment, now: Timestamp) -> Option<String> {
    let policy = &state.governance.in_force().ok()?.policy;
    let valuation =
        policy.fiat_value(payment.details.asset, payment.details.amount, &state.prices, now)?;
    let currency = valuation.currency.to_string().to_uppercase();
    Some(format!("{} {currency}", value(valuation.value)))
}

pub(super) async fn page(
    officer: Officer,
    Path(path): Path<DecisionPath>,
) -> Result<Response, Problem> {
    let Some(payment) = find_payment(&officer, &path.payment) else {
        let page = NothingToDecide { payment: path.payment.parse().ok() };
        return Ok(officer.page("No pending review", &page, "Review queue").into_response());
    };
    let id = topic_of(&payment.about);
    let mut proposed = proposed_decision(&officer, &payment, path.proposal.as_deref());
    // The browser signs only if the page's URL ends with the proposal that the approval message
    // names.
    if let Some(proposed) = &proposed
        && path.proposal != Some(proposed.id.to_string())
    {
        return Ok(Redirect::to(&format!("{START}/{id}/{}", proposed.id)).into_response());
    }
    let Officer { site, user: reader, now, .. } = &officer;
    let (reader, now) = (*reader, *now);
    let payment_copy = payment.clone();
    let (findings, usually, times, users) = tokio::join!(
        site.run(move |site| read_findings(site, &payment_copy, reader, now)),
        usual_payments(site, &payment),
        ReportedTimes::fetch(site, &payment, proposed.as_ref()),
        officer.users(),
    );
    let findings = findings?;
    if let Some(proposed) = &mut proposed
        && proposed.initiator.is_none()
        && proposed.reason(&findings).is_none()
    {
        let forged = "No compliance officer proposed this decision, although the custody server says \
                      that it came from here. Reject it, and tell a security officer.";
        proposed.hindrance = Some(forged.to_owned());
    }
    let tokens = site.custody.read(State::tokens);
    let keys = passkeys(&officer);
    let page = DecisionPage {
        id,
        now,
        amount: full_amount(&tokens, payment.details.amount, payment.details.asset),
        worth: site.custody.read(|state| worth(state, &payment, now)),
        status: site.custody.read(|state| state.clients.status(payment.details.client).cloned()),
        steps: steps(&payment, &findings, proposed.as_ref(), &times, &users),
        payment,
        usually,
        findings,
        users,
        proposed,
        approver: reader,
        passkeys: (!keys.is_empty()).then(|| Value::from(keys).to_string()),
    };
    Ok(officer.page(page.title(), &page, "Review queue").into_response())
}
