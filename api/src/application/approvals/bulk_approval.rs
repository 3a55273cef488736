//! Bulk approval of transfers and book transfers with one signature. Both operations use only the
//! in-memory state, so they never wait for the projections.
//!
//! The approver first fetches an *approval message* that lists the proposals, and then submits a
//! signature over it. `OnMirror` declares how a read replica serves each operation.

use std::collections::BTreeSet;

use serde_json::Value;
use strongroom_api_types::{queries::BulkApprovalMessageQuery, requests::BulkApprove};
use strongroom_commands::Outcome;
use strongroom_domain::{
    Command, MAX_BULK_APPROVALS, ProposalId, Refusal, State, Stream, TextError, Timestamp, UserId,
    bulk_approval_message, can_bulk_approve, explain_skipped,
    governance::Role,
    proposal::{Approved, QuorumReached},
};

use crate::{
    application::{
        ApiError, Application, Call, Caller, OnMirror, Operation, WriteKind,
        approvals::either_evidence,
        operation::{get_with_query, post},
        views,
    },
    authorization::LoadShedding,
    op::{Audience, Op},
};

const _: () =
    assert!(MAX_BULK_APPROVALS == 100, "the descriptions in this file contain this number");

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    let path = "/api/v1/approvals/bulk";
    vec![
        get_with_query(
            Op::ReadBulkApprovalMessage,
            path,
            Audience::Admin,
            OnMirror::Verified,
            |application, call: Call<BulkApprovalMessageQuery>| async move {
                let chosen = chosen_proposals(&call.request)?;
                application.bulk_approval_message(&call.caller, chosen.as_deref()).await
            },
        )
        .describe(
            "Returns the message with which the caller approves several transfers and book transfers.",
            "Proposals that the caller can't approve now are left out.",
        )
        .roles(&[Role::Approver])
        .under_load(LoadShedding::BeforeOthers)
        .pages(&["/approvals/bulk"]),
        post(
            Op::BulkApprove,
            path,
            Audience::Admin,
            OnMirror::Forward(WriteKind::Relay, |mirror, write| {
                Box::pin(mirror.forward_bulk_approval(write))
            }),
            Application::bulk_approve,
        )
        .describe(
            "Records the caller's approval of several transfers and book transfers.",
            "The caller signs the message that `GET /api/v1/approvals/bulk` returns. An approval \
             that can't count any more is left out, and the others count. If a proposal was \
             closed meanwhile, the code `proposal_not_open` refuses all: fetch the message again, \
             and sign that.",
        )
        // It needs no step-up, because it is signed with an approval key.
        .roles(&[Role::Approver])
        .under_load(LoadShedding::BeforeOthers),
    ]
}

fn chosen_proposals(query: &BulkApprovalMessageQuery) -> Result<Option<Vec<ProposalId>>, ApiError> {
    let ids = query.proposals.as_ref().map(|text| text.split(',').map(str::parse).collect());
    let ids: Result<_, TextError> = ids.transpose();
    ids.map_err(|error| ApiError::Malformed(format!("`proposals`: {error}")))
}

impl Application {
    /// Returns the approval message for those of the `chosen` proposals that the caller can
    /// approve. By default, it covers the oldest ones that await the caller's vote.
    pub async fn bulk_approval_message(
        &self,
        caller: &Caller,
        chosen: Option<&[ProposalId]>,
    ) -> Result<views::BulkApprovalMessage, ApiError> {
        if chosen.is_some_and(|ids| ids.len() > MAX_BULK_APPROVALS) {
            return Err(ApiError::Malformed(format!(
                "name at most {MAX_BULK_APPROVALS} proposals"
            )));
        }
        let now = self.bus().now();
        let approval_message =
            self.bus().read(|state| message_view(state, chosen, caller.user, now));
        // The message identifies entries by hash. Until they are durable, a crash could replace
        // them with others.
        self.bus().durable().await;
        let (message, refusals) = approval_message?;
        let left_out = self.left_out_views(caller, refusals).await;
        Ok(views::BulkApprovalMessage { left_out, ..message })
    }

    async fn bulk_approve(
        self,
        call: Call<BulkApprove>,
    ) -> Result<views::BulkApprovalResult, ApiError> {
        let Call { caller, request, idempotency, .. } = call;
        let BulkApprove { proposals, key, signature, evidence } = request;
        let evidence = either_evidence(signature, evidence)?;
        self.refuse_foreign_passkey(&caller, &key)?;
        let approver = caller.user;
        let command =
            Command::BulkApprove { proposals: proposals.clone(), approver, key, evidence };
        let outcome = self.execute(&caller, idempotency, command, Value::Null).await?;
        let recorded = proposals_with(&outcome, Approved::KIND);
        let left_out = self.skipped_views(&caller, &proposals, &recorded).await;
        Ok(views::BulkApprovalResult {
            approver,
            approved: recorded,
            quorums_reached: proposals_with(&outcome, QuorumReached::KIND),
            left_out,
            position: outcome.position,
        })
    }

    /// Explains why some of the `listed` proposals didn't get the caller's approval. The entry
    /// doesn't record that, so the reasons are computed from the current state.
    pub(in crate::application) async fn skipped_views(
        &self,
        caller: &Caller,
        listed: &[ProposalId],
        recorded: &BTreeSet<ProposalId>,
    ) -> Vec<views::LeftOutProposal> {
        let now = self.bus().now();
        let refusals = self.bus().read(|state| {
            let missing = listed.iter().filter(|id| !recorded.contains(id));
            missing.map(|id| (*id, explain_skipped(state, *id, caller.user, now))).collect()
        });
        self.left_out_views(caller, refusals).await
    }

    async fn left_out_views(
        &self,
        caller: &Caller,
        refusals: Refusals,
    ) -> Vec<views::LeftOutProposal> {
        let presenter = self.presenter_with(caller, !refusals.is_empty()).await;
        let left_out = refusals.into_iter().map(|(proposal, refusal)| views::LeftOutProposal {
            proposal,
            code: refusal.code.id().to_owned(),
            reason: presenter.view(&refusal.reason),
        });
        left_out.collect()
    }
}

/// The proposals that a bulk approval leaves out, and why.
type Refusals = Vec<(ProposalId, Refusal)>;

/// Returns the refusals separately, because they can't be rendered while the state is locked.
fn message_view(
    state: &State,
    chosen: Option<&[ProposalId]>,
    approver: UserId,
    now: Timestamp,
) -> Result<(views::BulkApprovalMessage, Refusals), Refusal> {
    let mut proposals =
        if chosen.is_none() { oldest_waiting(state, approver, now) } else { Vec::new() };
    let mut refusals = Vec::new();
    for &id in chosen.unwrap_or_default() {
        match can_bulk_approve(state, id, approver, now) {
            Ok(()) => proposals.push(id),
            Err(refusal) => refusals.push((id, refusal)),
        }
    }
    let approval_message =
        (!proposals.is_empty()).then(|| bulk_approval_message(state, &proposals, approver));
    let message = views::BulkApprovalMessage {
        approver,
        proposals: proposals.iter().map(ToString::to_string).collect(),
        approval_message: approval_message.transpose()?,
        left_out: Vec::new(),
    };
    Ok((message, refusals))
}

/// Returns the oldest proposals that the user can approve in bulk. It skips approved transfers,
/// because a busy server has thousands that await confirmation.
fn oldest_waiting(state: &State, user: UserId, now: Timestamp) -> Vec<ProposalId> {
    let transfers = state.waiting_transfers.iter().filter_map(|(_, id)| state.transfers.get(id));
    let of_transfers = transfers.filter_map(|transfer| transfer.request()?.proposal());
    let open = of_transfers.chain(state.open_proposals.iter().map(|(_, id)| *id));
    let by_age: BTreeSet<_> =
        open.filter_map(|id| Some((state.opened_at.get(&id)?.position, id))).collect();
    let ids = by_age.into_iter().map(|(_, id)| id);
    let waiting = ids.filter(|id| can_bulk_approve(state, *id, user, now).is_ok());
    waiting.take(MAX_BULK_APPROVALS).collect()
}

/// Returns the proposals that got an event of this kind.
fn proposals_with(outcome: &Outcome, kind: &str) -> BTreeSet<ProposalId> {
    let events = outcome.events.iter().filter(|summary| summary.event == kind);
    let ids = events.filter_map(|summary| {
        let Ok(Stream::Proposal(id)) = summary.stream.parse() else { return None };
        Some(id)
    });
    ids.collect()
}
