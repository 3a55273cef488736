//! Lets approvers vote at a *mirror*: a read replica that verifies the log instead of trusting the
//! custody server. It relays their votes and new passkeys to that server, under its own service
//! account with the relay role.
//!
//! Approvers read the responses, so no part of them comes from the server, which could use a
//! refusal's text to give instructions. The mirror decides each command against its own copy of the
//! log, and reports a success only once that copy has it.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use strongroom_api_types::requests::{BulkApprove, CastVote, RelayPasskey, RelayVote};
use strongroom_domain::{
    Command, ErrorCode, MAX_BULK_APPROVALS, ProposalId, Refusal, State, UserId,
    approval_key::{ApprovalKey, VoteEvidence},
    approval_message::Vote,
    decide,
    governance::{Role, UserChange},
    proposal::{Proposal, Subject},
};
use strongroom_projections::{ApprovalState, PROPOSALS, ProposalRow, Row, VoteRow};
use uuid::Uuid;

use super::{ContradictionKind, writes::Write};
use crate::{
    application::{ApiError, Application, approvals::either_evidence, views},
    caller::Credential,
    reasons,
};

impl Application {
    /// Returns whether this is a mirror at which approvers can sign in and vote.
    pub fn is_relay(&self) -> bool {
        self.relay_account().is_ok()
    }

    /// Returns the mirror's service account if it has the relay role, which excludes the initiator
    /// role.
    fn relay_account(&self) -> Result<UserId, Refusal> {
        let is_relay = |id: &UserId| {
            self.bus().read(|state| state.governance.in_force()?.may(*id, &[Role::Relay])).is_ok()
        };
        let account = self.mirror().and_then(|link| link.service_account).filter(is_relay);
        account.ok_or_else(|| Refusal::new(ErrorCode::RoleMissing, reasons::mirror_not_a_relay()))
    }

    pub(in crate::application) async fn forward_vote(
        &self,
        write: &Write<'_>,
    ) -> Result<Value, ApiError> {
        self.relay_account()?;
        let CastVote { vote, key, signature, evidence } = write.request()?;
        let evidence = either_evidence(signature, evidence)?;
        self.refuse_foreign_passkey(&write.caller, &key)?;
        let (proposal, approver) = (ProposalId(write.id()?), write.caller.user);
        let body = json!(RelayVote {
            user: approver,
            vote,
            key: key.clone(),
            evidence: evidence.clone(),
            bulk: None,
        });
        let command =
            Command::CastVote { proposal, vote, approver, key, evidence: evidence.clone() };
        let has_vote =
            |row: &Row| own_vote(row, approver, &evidence).is_some_and(|own| own.vote == vote);
        let mut row = self.row(&write.caller, &PROPOSALS, proposal).await?;
        if !has_vote(&row) {
            self.would_change(&command)?;
            let is_claimed =
                relay(write, format!("/api/v1/approvals/{proposal}/relay"), body).await?;
            row = self.row(&write.caller, &PROPOSALS, proposal).await?;
            if !has_vote(&row) {
                return Err(self.not_recorded(write, &command, is_claimed));
            }
        }
        Ok(self.row_to_json(&PROPOSALS, row))
    }

    pub(in crate::application) async fn forward_bulk_approval(
        &self,
        write: &Write<'_>,
    ) -> Result<Value, ApiError> {
        self.relay_account()?;
        let BulkApprove { proposals, key, signature, evidence } = write.request()?;
        let evidence = either_evidence(signature, evidence)?;
        self.refuse_foreign_passkey(&write.caller, &key)?;
        let approver = write.caller.user;
        let body = json!(RelayVote {
            user: approver,
            vote: Vote::Approve,
            key: key.clone(),
            evidence: evidence.clone(),
            bulk: Some(proposals.clone()),
        });
        let command = Command::BulkApprove {
            proposals: proposals.clone(),
            approver,
            key,
            evidence: evidence.clone(),
        };
        let mut result = self.bulk_result(write, &proposals, &evidence).await?;
        if result.approved.is_empty()
            && self.would_change(&command)?
            && let Some(first) = proposals.first()
        {
            let is_claimed = relay(write, format!("/api/v1/approvals/{first}/relay"), body).await?;
            result = self.bulk_result(write, &proposals, &evidence).await?;
            if result.approved.is_empty() {
                return Err(self.not_recorded(write, &command, is_claimed));
            }
        }
        Ok(json!(result))
    }

    /// Reports which of the `listed` proposals the log shows as approved with `evidence`.
    async fn bulk_result(
        &self,
        write: &Write<'_>,
        listed: &[ProposalId],
        evidence: &VoteEvidence,
    ) -> Result<views::BulkApprovalResult, ApiError> {
        // `decide` refuses a longer list. Until then, it must not cause unbounded work.
        let listed = listed.get(..MAX_BULK_APPROVALS).unwrap_or(listed);
        let (mut approved, mut reached, mut position) = (BTreeSet::new(), BTreeSet::new(), None);
        for &id in listed {
            let row = self.row(&write.caller, &PROPOSALS, id).await?;
            let own = own_vote(&row, write.caller.user, evidence);
            let Some(own) = own.filter(|own| own.vote == Vote::Approve) else { continue };
            approved.insert(id);
            position = Some(own.log_position);
            if matches!(
                row.cell(ProposalRow::state)?,
                ApprovalState::Approved | ApprovalState::Completed
            ) {
                reached.insert(id);
            }
        }
        Ok(views::BulkApprovalResult {
            approver: write.caller.user,
            left_out: self.skipped_views(&write.caller, listed, &approved).await,
            approved,
            quorums_reached: reached,
            position,
        })
    }

    pub(in crate::application) async fn forward_passkey(
        &self,
        write: &Write<'_>,
    ) -> Result<Value, ApiError> {
        let initiator = self.relay_account()?;
        let RelayPasskey { user, key, credential, rp_id, origin } = write.request()?;
        // An API token can't step up, so a stolen one would be enough to propose an attacker's key.
        let has_session = matches!(write.caller.via, Credential::Session { .. });
        if !has_session || user != write.caller.user || origin != self.0.parts.origin {
            let reason = reasons::passkey_relay_forbidden();
            return Err(Refusal::new(ErrorCode::RoleMissing, reason).into());
        }
        let key = ApprovalKey::WebAuthn { key, credential, rp_id, origin };
        let subject = Subject::Users(UserChange::AddKey { user, key });
        let command = Command::Propose {
            proposal: ProposalId(self.bus().new_id()),
            subject: subject.clone(),
            initiator,
            expires_at: self.expiry(Some(60)),
        };
        let find = || self.bus().read(|state| open_proposal(state, initiator, &subject));
        let mut is_claimed = false;
        if find().is_none() {
            self.would_change(&command)?;
            is_claimed = relay(write, write.path.clone(), write.body.clone()).await?;
        }
        let proposal = find().ok_or_else(|| self.not_recorded(write, &command, is_claimed))?;
        let row = self.confirmed_row(write, &PROPOSALS, proposal).await?;
        Ok(self.row_to_json(&PROPOSALS, row))
    }

    /// Decides `command` against the mirror's copy of the log. Returns whether it has any effect.
    fn would_change(&self, command: &Command) -> Result<bool, Refusal> {
        let now = self.bus().now();
        let events = self.bus().read(|state| decide(state, command.clone(), now))?;
        Ok(!events.is_empty())
    }

    /// Explains why the log doesn't have a command that was relayed. `is_claimed` is whether the
    /// server has reported a success.
    fn not_recorded(&self, write: &Write<'_>, command: &Command, is_claimed: bool) -> ApiError {
        let would_change = self.would_change(command);
        if is_claimed && matches!(would_change, Ok(true)) {
            write
                .link
                .report(ContradictionKind::Response, reasons::response_contradicted(&write.path));
        }
        let unknown = |_| ApiError::OutcomeUnknown(reasons::relay_not_recorded());
        would_change.map_or_else(ApiError::from, unknown)
    }
}

/// Sends `body`, and waits for the entries that the server then has. Returns whether it claims a
/// success.
async fn relay(write: &Write<'_>, path: String, body: Value) -> Result<bool, ApiError> {
    // All approvers share the mirror's account, so their own keys could collide. The log itself
    // refuses a repeated vote.
    let idempotency_key = Uuid::now_v7().to_string();
    let (link, caller) = (write.link, write.caller.clone());
    let relayed = Write { link, caller, path, id: write.id, idempotency_key, body };
    let claim = relayed.send().await;
    if let Err(error) = &claim {
        tracing::warn!(?error, path = relayed.path, "the custody server didn't accept a request");
    }
    link.require_current().map(|()| claim.is_ok())
}

/// Returns the vote on a proposal that `approver` cast with `evidence`.
fn own_vote(proposal: &Row, approver: UserId, evidence: &VoteEvidence) -> Option<VoteRow> {
    let votes = proposal.cell(ProposalRow::votes).ok()?.into_iter();
    let mut votes = votes.filter_map(|vote| vote.parse::<VoteRow>().ok());
    votes.find(|vote| vote.approver == approver && vote.signature == *evidence.signature())
}

/// Returns the open proposal of `initiator` about `subject`.
fn open_proposal(state: &State, initiator: UserId, subject: &Subject) -> Option<ProposalId> {
    let ids = (initiator, ProposalId(Uuid::nil()))..=(initiator, ProposalId(Uuid::max()));
    state.open_proposals.range(ids).map(|(_, id)| *id).find(|id| {
        let votes = state.proposals.get(id).and_then(Proposal::votes);
        votes.is_some_and(|votes| votes.opened.subject == *subject)
    })
}
