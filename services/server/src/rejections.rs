//! Opens an alert when an auto-approver rejects a proposal. An auto-approver is a service that
//! compares a payment in the log with the order in the institution's own system. It rejects only if
//! they differ, which can mean that the server or an initiator is compromised.
//!
//! No event in the log resolves a rejection, so the alert closes a fixed time after the
//! auto-approver's latest one. The votes are read from a projection, because the state drops them
//! when a proposal closes. The alert therefore survives a restart.

use std::time::Duration;

use strongroom_commands::{
    Bus,
    worker::{Job, Next, StateReason, StepError, Wakeup},
};
use strongroom_domain::{
    ProposalId, State, Stream, Timestamp, UserId,
    approval_message::Vote,
    governance::Role,
    proposal::{ClosedProposal, Proposal},
};
use strongroom_projections::{Page, Projections, QueryError, VOTES, View, VoteRow};
use tokio::time::Instant;

use crate::reasons;

/// How long the alert stays open, in seconds: long enough to be seen after a weekend.
const OPEN_FOR_S: u64 = 3 * 86_400;
/// How long a step waits for the projections to catch up with the log.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// The job that watches for rejections. Its items are the auto-approvers, so a flood of altered
/// orders opens only one alert per auto-approver.
pub(super) struct Rejections {
    pub(super) bus: Bus,
    pub(super) projections: Projections,
}

impl Job for Rejections {
    const NAME: &'static str = strongroom_projections::responses::REJECTIONS_JOB;
    type Item = UserId;
    type Scratch = ();

    fn items(&self) -> Vec<UserId> {
        self.bus.read(|state| {
            let governance = state.governance.in_force().into_iter();
            let users = governance.flat_map(|governance| governance.users.values());
            users.filter(|user| user.auto_approver).map(|user| user.id).collect()
        })
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<UserId> {
        match wakeup {
            Wakeup::Entry(Stream::Proposal(id))
                if self.bus.read(|state| has_rejection(state, id)) =>
            {
                self.items()
            }
            Wakeup::Entry(_) | Wakeup::Block(_) | Wakeup::Signers => vec![],
        }
    }

    async fn step(&self, item: &UserId, (): &mut ()) -> Result<Next, StepError> {
        let approver = *item;
        let head = self.bus.log().head().position.get();
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        self.projections.wait_for(head, deadline).await.map_err(StepError::unavailable)?;
        let latest = self.projections.read(move |view| latest_rejection(view, approver)).await;
        let Some((proposal, voted_at)) = latest.map_err(StepError::unavailable)? else {
            return Ok(Next::Done);
        };
        if self.bus.now() >= voted_at.plus_seconds(OPEN_FOR_S) {
            return Ok(Next::Done);
        }
        let reason = reasons::auto_approver_rejected(approver, proposal, voted_at);
        Ok(Next::Wait(StateReason::new(reason).alert(Role::SecurityOfficer)))
    }
}

fn has_rejection(state: &State, id: ProposalId) -> bool {
    state.proposals.get(&id).is_some_and(|proposal| {
        matches!(proposal, Proposal::Closed(ClosedProposal::Rejected))
            || proposal.votes().is_some_and(|votes| !votes.rejections.is_empty())
    })
}

/// Returns the proposal that the auto-approver rejected last, and when.
fn latest_rejection(
    view: &View<'_>,
    approver: UserId,
) -> Result<Option<(ProposalId, Timestamp)>, QueryError> {
    let filter = VoteRow::vote.equals(Vote::Reject).and(VoteRow::approver, approver);
    let (rows, _) = view.page(&VOTES, &filter, Page::newest(1))?;
    let Some(row) = rows.first() else { return Ok(None) };
    Ok(Some((row.cell(VoteRow::proposal)?, row.cell(VoteRow::voted_at)?)))
}
