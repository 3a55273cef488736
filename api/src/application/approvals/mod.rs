//! API operations for reading proposals and voting on them, and for the users and policies that
//! quorums decide on.
//!
//! A *proposal* (an approval request, in the API) is an action that waits for a quorum. An approver
//! votes by signing its *approval message* with their own key. Users can also vote at the
//! compliance server or at a *mirror*, a read replica that verifies the log. Those *relay* the
//! signed vote to this server. `OnMirror` declares how a mirror serves each operation.

pub mod backtest;
pub(super) mod bulk_approval;
pub(super) mod proposals;

use serde::Serialize;
use serde_json::Value;
use strongroom_api_types::{
    queries::ApprovalMessageQuery,
    requests::{CastVote, RelayPasskey, RelayVote, TightenPolicy},
};
use strongroom_domain::{
    Bytes, Command, ErrorCode, ProposalId, Refusal, State, UserId,
    approval_key::{ApprovalKey, VoteEvidence},
    approval_message::{SignedVote, Vote},
    can_vote, check_proposal_funded,
    governance::{Role, ServiceAccount, SignaturePurpose, User, UserChange},
    proposal::{Proposal, Subject},
};
use strongroom_projections::{ApprovalState, PROPOSALS, Page, ProposalRow, Row, objects};

use super::{
    ApiError, Application, Call, Caller, IdempotentRequest, OnMirror, Operation, WriteKind,
    live_columns::add_lapsed_voters,
    objects::Rendered,
    operation::{get, get_with_query, post, post_without_body},
    views,
};
use crate::{
    access::Users,
    application::approvals::proposals::MAX_POLICY_BYTES,
    authorization::{LoadShedding, NAME_READERS, Permission},
    caller::Credential,
    names::{self, UserNames},
    op::{Audience, Op},
    reasons,
};

/// Declares the operations of this module.
pub(super) fn operations() -> Vec<Operation> {
    [reading_proposals(), changing_proposals(), for_relays(), about_users_and_policies()].concat()
}

fn reading_proposals() -> Vec<Operation> {
    vec![
        get(
            Op::ReadProposal,
            "/api/v1/approvals/{id}",
            Audience::Public,
            OnMirror::Verified,
            |application, call| async move {
                let proposal = application.proposal(&call.caller, call.id()?).await?;
                Ok(application.rendered::<objects::Approval>(proposal))
            },
        )
        .published_as("approval")
        .describe("Returns an approval request.", "")
        .while_suspended()
        .under_load(LoadShedding::BeforeOthers)
        .pages(&["/approvals/{proposal}"]),
        get_with_query(
            Op::ReadApprovalMessage,
            "/api/v1/approvals/{id}/message",
            Audience::Public,
            OnMirror::Verified,
            |application, call: Call<ApprovalMessageQuery>| async move {
                let id: ProposalId = call.id()?;
                let approver = call.request.approver_id.unwrap_or(call.caller.user);
                let vote = call.request.vote.unwrap_or(Vote::Approve);
                let request = application.vote_request(&call.caller, id, approver, vote).await?;
                Ok(views::ApprovalMessage {
                    object: "approval_message".to_owned(),
                    approval_id: id.0,
                    approver_id: approver.0,
                    vote,
                    message: request.approval_message,
                    warning: request.warning,
                })
            },
        )
        .describe(
            "Returns the message that an approver signs to vote.",
            "The signature covers only this message, so the approver must read it.",
        )
        .while_suspended()
        .under_load(LoadShedding::BeforeOthers),
    ]
}

fn changing_proposals() -> Vec<Operation> {
    vec![
        post(
            Op::CastVote,
            "/api/v1/approvals/{id}",
            Audience::Public,
            OnMirror::Forward(WriteKind::Relay, |mirror, write| {
                Box::pin(mirror.forward_vote(write))
            }),
            Application::cast_vote,
        )
        .describe(
            "Records the caller's vote on an approval request.",
            "The caller signs the message that `GET /api/v1/approvals/{id}/message` returns with \
             their own key, which the governance configuration contains. The server can't sign for them.",
        )
        // It needs no step-up, because the vote is signed with an approval key.
        .roles(&[Role::Approver])
        .while_suspended()
        .under_load(LoadShedding::BeforeOthers),
        post_without_body(
            Op::CancelProposal,
            "/api/v1/approvals/{id}/cancel",
            Audience::Public,
            OnMirror::Forward(WriteKind::Change, |mirror, write| {
                Box::pin(mirror.forward_proposal_cancellation(write))
            }),
            Application::cancel_proposal,
        )
        .describe("Withdraws a proposal that the caller made.", "")
        .roles(&[
            Role::Initiator,
            Role::SecurityOfficer,
            Role::KeyCustodian,
            Role::Compliance,
            Role::Administrator,
        ]),
    ]
}

/// Returns the operations that mirrors and the compliance server relay for the users who sign in
/// there.
fn for_relays() -> Vec<Operation> {
    vec![
        post(
            Op::RelayVote,
            "/api/v1/approvals/{id}/relay",
            Audience::Internal,
            OnMirror::NotServed,
            Application::relay_vote,
        )
        .describe(
            "Records a vote that a user has signed at a mirror or at the compliance server.",
            "Only their service accounts can send it, and the compliance server only about \
             clearing or holding a deposit. They can't sign for a user.",
        )
        .roles(&[Role::Compliance, Role::Relay])
        .under_load(LoadShedding::BeforeOthers),
        post(
            Op::RelayApprovalKey,
            "/api/v1/approval-passkeys",
            Audience::Internal,
            OnMirror::Forward(WriteKind::Relay, |mirror, write| {
                Box::pin(mirror.forward_passkey(write))
            }),
            Application::relay_passkey,
        )
        .describe(
            "Proposes a passkey that a user has created at a mirror or at the compliance server.",
            "An approver's browser sends it to the mirror. The custody server accepts it only from \
             service accounts. The quorum for users decides.",
        )
        .roles(&[Role::Approver, Role::Compliance, Role::Relay])
        .step_up()
        .status(202),
    ]
}

fn about_users_and_policies() -> Vec<Operation> {
    vec![
        get(
            Op::ReadMe,
            "/api/v1/me",
            Audience::Admin,
            OnMirror::EvenIfStale,
            |_, call| async move { Ok(views::Me::from(&call.caller)) },
        )
        .describe("Returns the caller's identity and roles.", "")
        .permission(Permission::callers().while_suspended()),
        get(
            Op::ReadUsers,
            "/api/v1/users",
            Audience::Admin,
            OnMirror::Verified,
            |application, _| async move { application.users().await },
        )
        .describe("Returns all users and service accounts, and the log's witnesses.", "")
        .roles(NAME_READERS)
        .pages(&["/users", "/users/{id}"]),
        post(
            Op::TightenPolicy,
            "/api/v1/policy/tighten",
            Audience::Admin,
            OnMirror::NotServed,
            Application::tighten_policy,
        )
        .describe(
            "Puts a stricter policy in force at once.",
            "One security officer can do this, because such a policy allows nothing that is forbidden \
             now.",
        )
        .roles(&[Role::SecurityOfficer])
        .step_up()
        .under_load(LoadShedding::NeverRefused)
        .body_up_to(MAX_POLICY_BYTES),
        post_without_body(
            Op::VetoProposal,
            "/api/v1/approvals/{id}/veto",
            Audience::Admin,
            OnMirror::NotServed,
            Application::veto_proposal,
        )
        .describe(
            "Vetoes an approved change before it takes effect.",
            "One security officer can do this, during the delay that follows the approval.",
        )
        .roles(&[Role::SecurityOfficer])
        .step_up()
        .under_load(LoadShedding::NeverRefused),
    ]
}

/// Returns the request's `signature` or its `evidence`. Exactly one of them must be present.
pub(super) fn either_evidence(
    signature: Option<Bytes>,
    evidence: Option<VoteEvidence>,
) -> Result<VoteEvidence, ApiError> {
    match (signature, evidence) {
        (Some(signature), None) => Ok(VoteEvidence::Signature { signature }),
        (None, Some(evidence)) => Ok(evidence),
        _ => Err(ApiError::Malformed("send either `signature` or `evidence`".to_owned())),
    }
}

/// Refuses votes that the sender may not relay. A compromised compliance server can make an
/// officer's passkey sign any message, so such a signature must never approve a withdrawal, a
/// policy or a change of users.
fn check_relayed(
    state: &State,
    sender: UserId,
    relayed: &RelayVote,
    proposal: ProposalId,
) -> Result<(), Refusal> {
    let governance = state.governance.in_force()?;
    if governance.may(sender, &[Role::Relay]).is_ok() {
        return Ok(());
    }
    let votes = state.proposals.get(&proposal).and_then(Proposal::votes);
    // `decide` refuses a vote on a closed proposal, unless it is a retry.
    let purpose = votes.map(|votes| SignaturePurpose::for_subject(&votes.opened.subject));
    let is_about_other = relayed.bulk.is_some() || purpose == Some(SignaturePurpose::General);
    let is_unknown = !state.proposals.contains_key(&proposal);
    if !governance.service_accounts.contains_key(&sender) || is_about_other || is_unknown {
        return Err(Refusal::new(ErrorCode::RoleMissing, reasons::vote_relay_forbidden()));
    }
    governance.may(relayed.user, &[Role::Compliance])
}

/// A proposal, and the message that an approver signs to vote on it.
pub struct VoteRequest {
    /// The proposal, with its votes so far.
    pub proposal: ProposalRow,
    /// The message to sign, or `None` once the proposal is closed.
    pub approval_message: Option<String>,
    /// Why the withdrawal's account can't fund it now. `None` unless the caller can vote.
    pub warning: Option<views::Reason>,
}

impl Application {
    /// Reads a proposal, if the caller may see it.
    async fn proposal(&self, caller: &Caller, id: ProposalId) -> Result<Row, ApiError> {
        let proposal = self.row(caller, &PROPOSALS, id).await?;
        self.check_may_read_proposal(caller, &proposal)?;
        Ok(proposal)
    }

    /// Returns a proposal, and the approval message that `approver` signs to cast `vote`.
    pub async fn vote_request(
        &self,
        caller: &Caller,
        id: ProposalId,
        approver: UserId,
        vote: Vote,
    ) -> Result<VoteRequest, ApiError> {
        let proposal = self.proposal(caller, id).await?.parse()?;
        let approval_message = self.bus().approval_message(id, vote, approver).ok();
        let unfunded = self.bus().read(|state| check_proposal_funded(state, id)).err();
        let warning = match unfunded.filter(|_| self.can_vote(caller, id).is_ok()) {
            Some(refusal) => Some(self.presenter_with(caller, false).await.view(&refusal.reason)),
            None => None,
        };
        Ok(VoteRequest { proposal, approval_message, warning })
    }

    /// Refuses if the caller can't vote on the proposal now.
    pub fn can_vote(&self, caller: &Caller, proposal: ProposalId) -> Result<(), Refusal> {
        let now = self.bus().now();
        self.bus().read(|state| can_vote(state, proposal, caller.user, now))
    }

    /// Returns all proposals that await the caller's vote, oldest first.
    pub fn awaiting_vote(&self, caller: &Caller) -> Vec<ProposalId> {
        let now = self.bus().now();
        self.bus().read(|state| {
            let open = state.opened_at.keys().copied();
            open.filter(|id| can_vote(state, *id, caller.user, now).is_ok()).collect()
        })
    }

    /// Returns the first 100 proposals of `first`, followed by any others among the 100 newest open
    /// ones.
    pub async fn open_proposals(&self, first: &[ProposalId]) -> Result<Vec<ProposalRow>, ApiError> {
        let first: Vec<_> = first.iter().take(100).map(ToString::to_string).collect();
        let open = ProposalRow::state.equals(ApprovalState::Pending);
        let rows = self.read(move |view| {
            let mut rows = view.matching(&PROPOSALS, ProposalRow::proposal.name, &first)?;
            // One may have closed meanwhile, and its reason wouldn't be rendered.
            rows.retain(|row| matches!(row.cell(ProposalRow::reason), Ok(None)));
            for row in view.page(&PROPOSALS, &open, Page::newest(100))?.0 {
                if !first.contains(&row.cell(ProposalRow::proposal)?.to_string()) {
                    rows.push(row);
                }
            }
            Ok(rows)
        });
        let mut rows = rows.await?;
        for row in &mut rows {
            self.stop_if_corrupt(add_lapsed_voters(self, row))?;
        }
        Ok(rows.into_iter().map(Row::parse).collect::<Result<_, _>>()?)
    }

    async fn cast_vote(
        self,
        call: Call<CastVote>,
    ) -> Result<Rendered<objects::Approval>, ApiError> {
        let proposal: ProposalId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        let CastVote { vote, key, signature, evidence } = request;
        let evidence = either_evidence(signature, evidence)?;
        self.refuse_foreign_passkey(&caller, &key)?;
        let signed = SignedVote { vote, approver: caller.user, key, evidence };
        self.record_vote(&caller, idempotency, proposal, signed).await
    }

    /// Refuses a passkey that is registered for another origin. A compromised compliance server can
    /// make its own passkeys sign any message, so they count only through [`Self::relay_vote`],
    /// which limits what they can vote on.
    pub(super) fn refuse_foreign_passkey(
        &self,
        caller: &Caller,
        key: &Bytes,
    ) -> Result<(), Refusal> {
        let keys = self.approval_keys(caller);
        match keys.iter().find(|approval_key| approval_key.public() == key) {
            Some(ApprovalKey::WebAuthn { origin, .. }) if *origin != self.0.parts.origin => {
                Err(Refusal::new(
                    ErrorCode::ApprovalKeyUnknown,
                    reasons::passkey_of_other_origin(origin),
                ))
            }
            _ => Ok(()),
        }
    }

    async fn relay_vote(
        self,
        call: Call<RelayVote>,
    ) -> Result<Rendered<objects::Approval>, ApiError> {
        let proposal: ProposalId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        self.bus().read(|state| check_relayed(state, caller.user, &request, proposal))?;
        let RelayVote { user, vote, key, evidence, bulk } = request;
        if let Some(proposals) = bulk {
            if vote != Vote::Approve || proposals.first() != Some(&proposal) {
                let reason = "it must start with the proposal in the path, and can only approve";
                return Err(ApiError::invalid_field("bulk", reason));
            }
            let command = Command::BulkApprove { proposals, approver: user, key, evidence };
            self.execute(&caller, idempotency, command, Value::Null).await?;
            return self.written(&caller, proposal).await;
        }
        let signed = SignedVote { vote, approver: user, key, evidence };
        self.record_vote(&caller, idempotency, proposal, signed).await
    }

    async fn relay_passkey(
        self,
        call: Call<RelayPasskey>,
    ) -> Result<Rendered<objects::Approval>, ApiError> {
        let RelayPasskey { user, key, credential, rp_id, origin } = call.request;
        // Otherwise, a user with the compliance role could propose keys without a step-up.
        if !matches!(call.caller.via, Credential::ServiceAccount { .. }) {
            return Err(
                Refusal::new(ErrorCode::RoleMissing, reasons::passkey_relay_forbidden()).into()
            );
        }
        let key = ApprovalKey::WebAuthn { key, credential, rp_id, origin };
        let subject = Subject::Users(UserChange::AddKey { user, key });
        let proposal = self.propose(&call.caller, call.idempotency, subject, None).await?;
        self.written(&call.caller, proposal).await
    }

    async fn record_vote(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        proposal: ProposalId,
        signed: SignedVote,
    ) -> Result<Rendered<objects::Approval>, ApiError> {
        let SignedVote { vote, approver, key, evidence } = signed;
        // The server or a signer may have been downgraded since the protocol version was proposed.
        if vote == Vote::Approve
            && let Some(protocol_version) =
                self.bus().read(|state| proposed_protocol_version(state, proposal))
        {
            self.custody()?.signers.check_protocol_version(protocol_version)?;
        }
        let command = Command::CastVote { proposal, vote, approver, key, evidence };
        self.execute(caller, idempotency, command, Value::Null).await?;
        self.written(caller, proposal).await
    }

    /// Returns all users, service accounts and witnesses of the governance configuration.
    pub async fn users(&self) -> Result<views::Users, ApiError> {
        let names = self.names().await;
        let (members, suspensions) = self.bus().read(|state| {
            let governance = state.governance.in_force()?;
            let members: Vec<User> = governance.users.values().cloned().collect();
            Ok::<_, Refusal>((members, governance.suspensions.clone()))
        })?;
        let stored = Users(self.0.parts.state.clone());
        let mut users = Vec::new();
        for user in &members {
            let credentials = stored.get(user.id).await?;
            let used = &credentials.used_invitations;
            users.push(views::UserView {
                name: names.get(&user.id).map(ToString::to_string),
                invited: user.invitation.is_some_and(|hash| !used.contains(&hash)),
                has_passkey: credentials.account.is_some(),
                suspended: suspensions.get(user.id).is_some(),
                ..views::UserView::from(user)
            });
        }
        self.bus().read(|state| {
            let governance = state.governance.in_force()?;
            let view = |service_account: &ServiceAccount| views::ServiceAccountView {
                name: names.get(&service_account.id).map(ToString::to_string),
                suspended: suspensions.get(service_account.id).is_some(),
                ..service_account.into()
            };
            let service_accounts = governance.service_accounts.values().map(view).collect();
            let cosignatures = governance.cosignatures_by_threshold().into_iter().map(Into::into);
            Ok::<_, ApiError>(views::Users {
                users,
                service_accounts,
                quorums: governance.quorums.clone(),
                witnessing: governance.witnessing.clone(),
                cosignatures: cosignatures.collect(),
            })
        })
    }

    /// Returns the users' display names. If they can't be read, it returns none, and the console
    /// shows IDs instead.
    pub async fn names(&self) -> UserNames {
        names::read(&self.0.parts.state).await.unwrap_or_else(|error| {
            tracing::error!(%error, "can't read the names of users");
            UserNames::new()
        })
    }

    /// Cancels a proposal. Transfers have a separate operation, `cancel_transfer`.
    async fn cancel_proposal(self, call: Call) -> Result<Rendered<objects::Approval>, ApiError> {
        let proposal: ProposalId = call.id()?;
        let command = Command::CancelProposal { proposal, user: call.caller.user };
        if let Err(error) = self.execute(&call.caller, call.idempotency, command, Value::Null).await
        {
            // An earlier or a concurrent request of its initiator may have canceled it.
            let is_canceled = |row: Row| {
                row.cell(ProposalRow::state).is_ok_and(|state| state == ApprovalState::Canceled)
                    && row.cell(ProposalRow::initiator).is_ok_and(|user| user == call.caller.user)
            };
            if error.refusal().is_none()
                || !self.row(&call.caller, &PROPOSALS, proposal).await.is_ok_and(is_canceled)
            {
                return Err(error);
            }
        }
        self.written(&call.caller, proposal).await
    }
}

impl Application {
    /// Vetoes an approved change, which is possible only before it takes effect.
    async fn veto_proposal(self, call: Call) -> Result<Rendered<objects::Approval>, ApiError> {
        let proposal: ProposalId = call.id()?;
        let command = Command::VetoProposal { proposal, user: call.caller.user };
        self.execute(&call.caller, call.idempotency, command, Value::Null).await?;
        self.written(&call.caller, proposal).await
    }

    async fn tighten_policy(
        self,
        call: Call<TightenPolicy>,
    ) -> Result<views::PolicyTightened, ApiError> {
        let TightenPolicy { mut policy } = call.request;
        strongroom_chains::canonicalize(&mut policy)?;
        let response = views::PolicyTightened { version: policy.version, position: None };
        let command = Command::TightenPolicy { policy, user: call.caller.user };
        self.respond(&call.caller, call.idempotency, command, response).await
    }
}

/// A passkey with which a user can sign votes in the console.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct PasskeyToUse {
    /// The public key, which the vote contains.
    pub key: Bytes,
    /// The passkey's credential ID.
    pub credential: Bytes,
    /// The relying party for which it was created.
    pub rp_id: String,
    /// The only origin whose pages can use it.
    pub origin: String,
}

impl Application {
    /// Returns the caller's approval keys from the governance configuration.
    pub fn approval_keys(&self, caller: &Caller) -> Vec<ApprovalKey> {
        self.bus().read(|state| {
            let governance = state.governance.in_force().ok();
            let user = governance.and_then(|governance| governance.users.get(&caller.user));
            user.map_or_default(|user| user.approval_keys.clone())
        })
    }

    /// Returns the web origin at which `user` must vote, or `None` if they can vote with a passkey
    /// for this server's origin.
    pub fn other_approval_origin(&self, user: UserId) -> Option<String> {
        self.bus().read(|state| {
            let governance = state.governance.in_force().ok()?;
            let is_ours = governance.is_approval_origin(&self.0.parts.origin);
            governance.approval_origin(user).filter(|_| !is_ours).cloned()
        })
    }

    /// Returns those of the caller's approval keys that are passkeys for this server's origin, and
    /// can vote.
    pub fn passkeys_to_use(&self, caller: &Caller) -> Vec<PasskeyToUse> {
        if self.other_approval_origin(caller.user).is_some() {
            return Vec::new();
        }
        let keys = self.approval_keys(caller).into_iter();
        keys.filter_map(|key| match key {
            ApprovalKey::WebAuthn { key, credential, rp_id, origin } => {
                let is_ours = origin == self.0.parts.origin;
                is_ours.then_some(PasskeyToUse { key, credential, rp_id, origin })
            }
            ApprovalKey::Ed25519 { .. } | ApprovalKey::P256 { .. } => None,
        })
        .collect()
    }
}

/// Returns the protocol version that an open proposal would activate.
fn proposed_protocol_version(state: &State, proposal: ProposalId) -> Option<u32> {
    let subject = &state.proposals.get(&proposal)?.votes()?.opened.subject;
    let Subject::Users(UserChange::ChangeProtocolVersion { protocol_version }) = subject else {
        return None;
    };
    Some(*protocol_version)
}
