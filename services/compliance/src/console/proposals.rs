//! Proposes, rejects and relays votes on compliance officers' decisions about a payment that
//! screening has held.
//!
//! The first officer chooses an outcome and gives a reason. This server stores the reason, and
//! proposes the decision to the custody server with only the reason's hash, or *commitment*. Each
//! officer then signs the proposal's approval message with their own passkey. This server only
//! relays the signatures, so it can't forge one.

use std::collections::BTreeSet;

use axum::{Json, extract::Path};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_api::{failure::ApiError, rest::Problem};
use strongroom_api_types::requests::{OpenProposal, RelayVote};
use strongroom_chains::parse_address;
use strongroom_domain::{
    Bytes, DepositId, Digest, ProposalId, State, UserId,
    approval_key::VoteEvidence,
    approval_message::Vote,
    data_subjects::Purpose,
    deposit::HeldOutcome,
    proposal::{HoldDeposit, ProposedScreening, Subject, Votes},
    screening::{ScreeningCheck, ScreeningSubject},
};
use uuid::Uuid;

use super::{
    Officer, START, Site,
    background::list_naming,
    evidence::{ChosenDecision, OfficerReason},
    reviews::{WaitingPayment, open_payment, waiting_payment},
    users::compliance_officers,
};
use crate::{
    cases::CaseEvent,
    payment::topic_of,
    private::{Kind, Record},
};

/// Returns the open proposals that decide on a payment, with this server's first. Compliance
/// officers can also make them on the custody server.
pub(super) fn open_decisions<'a>(
    state: &'a State,
    site: &Site,
) -> impl Iterator<Item = (ProposalId, ScreeningSubject, &'a Votes)> + use<'a> {
    let initiators = [site.custody.service_account()].into_iter().chain(compliance_officers(state));
    let proposals = initiators.flat_map(|user| {
        state
            .open_proposals
            .range((user, ProposalId(Uuid::nil()))..=(user, ProposalId(Uuid::max())))
    });
    proposals.filter_map(|(_, id)| {
        let votes = state.proposals.get(id)?.votes()?;
        let about = if let Subject::Screening(screening) = &votes.opened.subject {
            screening.about.clone()
        } else if let Subject::HoldDeposit(hold) = &votes.opened.subject {
            ScreeningSubject::Deposit(hold.deposit)
        } else {
            return None;
        };
        Some((*id, about, votes))
    })
}

/// Returns the IDs of the open proposals about one payment.
fn decisions_about(site: &Site, about: &ScreeningSubject) -> Vec<ProposalId> {
    site.custody.read(|state| {
        let own = open_decisions(state, site).filter(|(_, subject, _)| subject == about);
        own.map(|(id, ..)| id).collect()
    })
}

pub(super) fn find_payment(officer: &Officer, id: &str) -> Option<WaitingPayment> {
    officer.site.custody.read(|state| waiting_payment(state, open_payment(state, id)?, officer.now))
}

fn outdated_page() -> ApiError {
    ApiError::Malformed(
        "another compliance officer has acted meanwhile: reload the page".to_owned(),
    )
}

/// The form that the first officer submits.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DecisionForm {
    what: ChosenOutcome,
    /// The check that the page offered to clear.
    check: ScreeningCheck,
    reason: String,
    #[serde(default)]
    return_to: String,
    #[serde(default)]
    authority_address: String,
    /// The officer's cases to which the approvers are assigned, so that they can read the files.
    #[serde(default)]
    share_cases: Vec<Uuid>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ChosenOutcome {
    Wait,
    Clear,
    Returned,
    Seized,
}

impl DecisionForm {
    /// Returns the decision to propose, or `None` if the payment should keep waiting.
    fn decision(
        &self,
        site: &Site,
        payment: &WaitingPayment,
    ) -> Result<Option<ChosenDecision>, ApiError> {
        let (ending, to) = match self.what {
            ChosenOutcome::Wait => return Ok(None),
            ChosenOutcome::Clear => return Ok(Some(ChosenDecision::Clear(self.check.clone()))),
            ChosenOutcome::Returned => (HeldOutcome::Returned, self.return_to.trim()),
            ChosenOutcome::Seized => (HeldOutcome::Seized, self.authority_address.trim()),
        };
        if to.is_empty() {
            let reason = "enter the address to which the deposit may be paid";
            return Err(ApiError::Malformed(reason.to_owned()));
        }
        // The custody server validates the address too, but it must never receive a name that was
        // typed into this field.
        let to = parse_address(payment.details.network, to);
        let to = to.map_err(|error| ApiError::Address(error.to_string()))?;
        if let Some(list) = list_naming(site, &to) {
            let reason = format!(
                "this address is on the list “{list}”, so it can't be paid: use another one, or let the deposit wait"
            );
            return Err(ApiError::Malformed(reason));
        }
        Ok(Some(ChosenDecision::Hold(ending, to)))
    }
}

/// Returns the subject of the proposal for a decision whose reason has the commitment `record`.
fn subject(decision: &ChosenDecision, about: &ScreeningSubject, record: Digest) -> Subject {
    match decision {
        ChosenDecision::Clear(check) => {
            ProposedScreening { about: about.clone(), check: check.clone(), record }.into()
        }
        ChosenDecision::Hold(ending, to) => {
            let deposit = DepositId(topic_of(about));
            HoldDeposit { deposit, ending: *ending, to: to.clone(), record }.into()
        }
    }
}

/// Stores an officer's reason, and returns its commitment.
async fn store_reason(
    officer: &Officer,
    payment: &WaitingPayment,
    reason: &str,
    proposes: Option<ChosenDecision>,
    rejects: Option<ProposalId>,
) -> Result<Digest, ApiError> {
    if reason.trim().is_empty() {
        return Err(ApiError::Malformed("write a reason".to_owned()));
    }
    let evidence = payment.checks.iter().filter_map(|(_, record)| *record).collect();
    let reason = OfficerReason {
        reason: reason.to_owned(),
        author: officer.user,
        evidence,
        proposes,
        rejects,
    };
    let now = officer.now;
    let client = payment.details.client;
    let topic = topic_of(&payment.about);
    let record = officer.site.run(move |site| {
        let record = Record::json(client.into(), Purpose::TravelRule, Kind::Reason, now, &reason)?;
        site.store.private.add_about(topic, client, &record, now)
    });
    record.await
}

/// Stores the officer's reason and proposes the chosen outcome.
pub(super) async fn decide(
    officer: Officer,
    Path(id): Path<String>,
    Json(form): Json<DecisionForm>,
) -> Result<Json<Value>, Problem> {
    let payment = find_payment(&officer, &id).ok_or_else(outdated_page)?;
    let is_open = payment.checks.iter().any(|(check, _)| *check == form.check);
    if !is_open || !decisions_about(&officer.site, &payment.about).is_empty() {
        return Err(outdated_page().into());
    }
    let decision = form.decision(&officer.site, &payment)?;
    let record = store_reason(&officer, &payment, &form.reason, decision.clone(), None).await?;
    let page = format!("{START}/{}", topic_of(&payment.about));
    let Some(decision) = decision else { return Ok(Json(json!({ "to": page }))) };
    let subject = subject(&decision, &payment.about, record);
    let request = json!(OpenProposal { subject, expires_in_s: None });
    let _response = officer.submit("/api/v1/approvals", &request).await?;
    // The custody server may have opened another proposal than the requested one.
    let requested = Some((decision, record));
    let opened = officer.site.custody.read(|state| {
        let (id, _, votes) = open_decisions(state, &officer.site).find(|(_, about, votes)| {
            *about == payment.about
                && ChosenDecision::from_subject(&votes.opened.subject) == requested
        })?;
        Some((id, votes.opened.quorums.users()))
    });
    let (proposal, approvers) = opened.ok_or_else(outdated_page)?;
    // After a crash here, the officer assigns the approvers on the case's page.
    share_cases(&officer, form.share_cases, &approvers).await?;
    Ok(Json(json!({ "to": format!("{page}/{proposal}#approve") })))
}

/// Assigns the compliance officers among `approvers` to these cases of the officer.
async fn share_cases(
    officer: &Officer,
    ids: Vec<Uuid>,
    approvers: &BTreeSet<UserId>,
) -> Result<(), ApiError> {
    let readers = approvers & &officer.site.custody.read(compliance_officers);
    let shared = officer.with_cases(move |cases| {
        for id in ids {
            let assignees = cases.read(id)?.users;
            if !readers.is_subset(&assignees) {
                cases.add(id, CaseEvent::Assigned(&assignees | &readers))?;
            }
        }
        Ok(())
    });
    shared.await
}

/// A vote signed with an officer's passkey.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OfficerVote {
    vote: Vote,
    key: Bytes,
    evidence: VoteEvidence,
}

// The console's `strongroom.js` sends these fields.
strongroom_api_types::pin_fields! { OfficerVote { vote, key, evidence } }

pub(super) async fn relay_vote(
    officer: Officer,
    Path(proposal): Path<Uuid>,
    Json(OfficerVote { vote, key, evidence }): Json<OfficerVote>,
) -> Result<Json<Value>, Problem> {
    let path = format!("/api/v1/approvals/{proposal}/relay");
    let body = json!(RelayVote { user: officer.user, vote, key, evidence, bulk: None });
    officer.submit(&path, &body).await
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rejection {
    reason: String,
}

/// Stores why an officer rejects a proposed decision, and cancels it. That needs neither a quorum
/// nor a signature, because the payment simply keeps waiting.
pub(super) async fn reject(
    officer: Officer,
    Path((id, proposal)): Path<(String, Uuid)>,
    Json(Rejection { reason }): Json<Rejection>,
) -> Result<Json<Value>, Problem> {
    let proposal = ProposalId(proposal);
    let payment = find_payment(&officer, &id).ok_or_else(outdated_page)?;
    if !decisions_about(&officer.site, &payment.about).contains(&proposal) {
        return Err(outdated_page().into());
    }
    // The log attributes the cancellation to this server, so only this record names the officer.
    store_reason(&officer, &payment, &reason, None, Some(proposal)).await?;
    let path = format!("/api/v1/approvals/{proposal}/cancel");
    let _response = officer.submit(&path, &json!({})).await?;
    Ok(Json(json!({ "to": format!("{START}/{}", topic_of(&payment.about)) })))
}
