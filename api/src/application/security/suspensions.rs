//! Suspensions: a security officer disables a user or service account at once. A quorum lifts them
//! with a `reinstate` proposal.
//!
//! A suspended user can use only the operations that are marked [`Operation::while_suspended`], and
//! only for *recovery proposals*: a reinstatement, or the removal or demotion of the officer who
//! suspended them.

use strongroom_api_types::requests::StatedReason;
use strongroom_domain::{
    Command, ProposalId, Refusal, State, SuspensionId, UserId,
    governance::{Role, UserSuspended},
    proposal::{Proposal, Subject},
};
use strongroom_projections::{ProposalRow, Row};
use uuid::Uuid;

use crate::{
    application::{
        ApiError, Application, Call, Caller, OnMirror, Operation,
        operation::{get, post},
        views,
    },
    authorization::{LoadShedding, NAME_READERS},
    op::{Audience, Op},
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        post(
            Op::SuspendUser,
            "/api/v1/users/{id}/suspend",
            Audience::Admin,
            OnMirror::NotServed,
            Application::suspend_user,
        )
        .describe(
            "Suspends a user or service account: their sessions, API tokens and votes stop \
             counting.",
            "One security officer can do this at once, and signers enforce it. Only a quorum \
             can lift it, with a `reinstate` proposal.",
        )
        .roles(&[Role::SecurityOfficer])
        .step_up()
        .under_load(LoadShedding::NeverRefused)
        .status(201),
        get(
            Op::ReadSuspensions,
            "/api/v1/suspensions",
            Audience::Admin,
            OnMirror::Verified,
            |application, _| async move { Ok(application.suspensions()) },
        )
        .describe(
            "Lists the suspensions in force, with the proposals that would end them.",
            "Suspended users can read it too, because they can vote on those proposals.",
        )
        .roles(NAME_READERS)
        .while_suspended()
        .under_load(LoadShedding::BeforeOthers)
        .list_of::<views::Suspension>()
        .pages(&["/suspensions"]),
    ]
}

impl Application {
    async fn suspend_user(
        self,
        call: Call<StatedReason>,
    ) -> Result<views::UserSuspended, ApiError> {
        let user: UserId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        let suspension = SuspensionId(Uuid::now_v7());
        let suspended =
            UserSuspended { suspension, user, officer: caller.user, reason: request.reason };
        let response = views::UserSuspended {
            suspension: suspension.to_string(),
            user: user.to_string(),
            position: None,
        };
        self.respond(&caller, idempotency, Command::SuspendUser(suspended), response).await
    }

    /// Returns the suspensions in force. It reads no projection, so it works while they lag.
    pub fn suspensions(&self) -> Vec<views::Suspension> {
        self.bus().read(suspensions)
    }

    /// Keeps a suspended caller from reading anything but recovery proposals.
    pub(in crate::application) fn check_may_read_proposal(
        &self,
        caller: &Caller,
        proposal: &Row,
    ) -> Result<(), Refusal> {
        if caller.suspended_roles.is_none() {
            return Ok(());
        }
        let subject = proposal.cell(ProposalRow::subject).ok();
        self.bus().read(|state| {
            let governance = state.governance.in_force()?;
            match &subject {
                Some(subject) => governance.check_may_act_on(caller.user, subject),
                None => governance.suspensions.check(caller.user),
            }
        })
    }
}

fn suspensions(state: &State) -> Vec<views::Suspension> {
    let Ok(governance) = state.governance.in_force() else { return Vec::new() };
    let recoveries: Vec<(ProposalId, &Subject)> = state
        .open_proposals
        .iter()
        .filter_map(|(_, id)| {
            let Proposal::Open(votes) = state.proposals.get(id)? else { return None };
            let subject = &votes.opened.subject;
            governance.is_recovery(subject).then_some((*id, subject))
        })
        .collect();
    let proposals = |is_wanted: &dyn Fn(&Subject) -> bool| {
        let wanted = recoveries.iter().filter(|(_, subject)| is_wanted(subject));
        wanted.map(|(id, _)| id.to_string()).collect()
    };
    let views = governance.suspensions.iter().map(|(user, suspension)| views::Suspension {
        suspension: suspension.id,
        user,
        officer: suspension.officer,
        reason: suspension.reason.clone(),
        suspended_at: suspension.since,
        reinstatements: proposals(&|subject| {
            matches!(subject, Subject::Reinstate(lift) if lift.suspensions.contains(&suspension.id))
        }),
        officer_demotion: governance.demotion(suspension.officer),
        officer_removals: proposals(&|subject| {
            matches!(subject, Subject::Users(change) if change.user() == Some(suspension.officer))
        }),
    });
    views.collect()
}
