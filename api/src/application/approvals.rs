//! The answers of approvers, and the people and policies that quorums decide about.

use serde::{Deserialize, Serialize};
use serde_json::json;
use strongroom_domain::{
    Bytes, Command, PersonId, ProposalId, Refusal,
    approval_key::{ApprovalKey, Evidence},
    can_answer,
    charter::Role,
    policy::Policy,
    statement::Answer,
};
use strongroom_projections::{Filter, PROPOSALS, Page, Row};
use utoipa::{IntoParams, ToSchema};

use super::{
    Application, Call, Caller, Failure, Operation, answered,
    operation::{get, get_with_query, post, post_without_body},
    proposals::{MAX_POLICY_BYTES, canonicalise},
    views,
};
use crate::{
    authorisation::{Load, NAME_READERS, Permission},
    names::{self, Names},
};

/// The operations of this file.
pub(super) fn operations() -> Vec<Operation> {
    [about_proposals(), about_people(), about_policies()].concat()
}

fn about_proposals() -> Vec<Operation> {
    vec![
        get_with_query(
            "read-proposal",
            "/api/v1/approvals/{proposal}",
            |application, call: Call<ReadProposal>| async move {
                let id: ProposalId = call.id()?;
                let ReadProposal { approver, answer } = call.request;
                application.approval(&call.caller, id, approver, answer).await
            },
        )
        .says("Returns a proposal, and the text that a person signs to answer it.", "")
        .under_load(Load::BeforeOthers)
        .pages(&["/approvals/{proposal}"])
        .answers(200, "The proposal."),
        post("answer-proposal", "/api/v1/approvals/{proposal}", Application::answer_proposal)
            .says(
                "Records the caller's answer to a proposal.",
                "The caller signs the text that `GET /api/v1/approvals/{proposal}` returns with \
                 their own key, which the charter contains. The server can't sign for them.",
            )
            // It needs no step-up, because the answer is signed with an approval key.
            .roles(&[Role::Approver])
            .under_load(Load::BeforeOthers)
            .answers(200, "The answer is recorded."),
        post_without_body(
            "cancel-proposal",
            "/api/v1/approvals/{proposal}/cancel",
            Application::cancel_proposal,
        )
        .says("Withdraws a proposal that the caller made.", "")
        .roles(&[
            Role::Initiator,
            Role::Officer,
            Role::KeyCustodian,
            Role::Compliance,
            Role::Administrator,
        ])
        .answers(200, "Nobody can answer it now."),
    ]
}

fn about_people() -> Vec<Operation> {
    vec![
        get("read-me", "/api/v1/me", |_, call| async move { Ok(views::Me::from(&call.caller)) })
            .says("Says who the caller is, and what they may do.", "")
            .permission(Permission::callers())
            .answers(200, "The caller."),
        get(
            "read-people",
            "/api/v1/people",
            |application, _| async move { application.people().await },
        )
        .says(
            "Returns all people and machines that may do something here, and the log's witnesses.",
            "",
        )
        .roles(NAME_READERS)
        .answers(200, "Everybody."),
    ]
}

fn about_policies() -> Vec<Operation> {
    vec![
        post("tighten-policy", "/api/v1/policy/tighten", Application::tighten_policy)
            .says(
                "Puts a stricter policy in force at once.",
                "One officer can do this, because such a policy allows nothing that is forbidden \
                 now.",
            )
            .roles(&[Role::Officer])
            .step_up()
            .under_load(Load::NeverRefused)
            .body_up_to(MAX_POLICY_BYTES)
            .answers(200, "The policy is in force."),
        post_without_body(
            "veto-proposal",
            "/api/v1/approvals/{proposal}/veto",
            Application::veto_proposal,
        )
        .says(
            "Stops an approved policy before it comes into force.",
            "One officer can do this, during the waiting time between the approval and the effect.",
        )
        .roles(&[Role::Officer])
        .step_up()
        .under_load(Load::NeverRefused)
        .answers(200, "The policy won't come into force."),
    ]
}

/// The person who would sign, and their answer.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ReadProposal {
    /// The person who would sign the text. Default: the caller.
    #[param(value_type = Option<uuid::Uuid>)]
    approver: Option<PersonId>,
    /// The answer that the text gives: `approve` or `decline`. Default: `approve`.
    #[param(value_type = Option<String>)]
    answer: Option<Answer>,
}

/// An answer, signed with the person's own key. It has a `signature` or `evidence`, not both.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AnswerApproval {
    /// What the person answers: `approve` or `decline`.
    #[schema(value_type = String, example = "approve")]
    answer: Answer,
    /// The public key with which the person signs, in hex. The charter must contain it.
    #[schema(value_type = String)]
    key: Bytes,
    /// The signature over the whole text of the proposal, in hex. For Ed25519 and P-256 keys.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    signature: Option<Bytes>,
    /// The signature in another form, such as the answer of a passkey.
    #[serde(default)]
    #[schema(value_type = Option<views::ApprovalEvidence>)]
    evidence: Option<Evidence>,
}

impl AnswerApproval {
    fn proof(signature: Option<Bytes>, evidence: Option<Evidence>) -> Result<Evidence, Failure> {
        match (signature, evidence) {
            (Some(signature), None) => Ok(Evidence::Signature { signature }),
            (None, Some(evidence)) => Ok(evidence),
            (Some(_), Some(_)) | (None, None) => {
                Err(Failure::Malformed("send either `signature` or `evidence`".to_owned()))
            }
        }
    }
}

pub(crate) const fn word(answer: Answer) -> &'static str {
    match answer {
        Answer::Approve => "approve",
        Answer::Decline => "decline",
    }
}

impl Application {
    /// Returns a proposal, and the statement that an approver signs to answer it.
    pub async fn approval(
        &self,
        caller: &Caller,
        id: ProposalId,
        approver: Option<PersonId>,
        answer: Option<Answer>,
    ) -> Result<views::Approval, Failure> {
        let proposal = self.row(caller, &PROPOSALS, id).await?;
        let approver = approver.unwrap_or(caller.person);
        let answer = answer.unwrap_or(Answer::Approve);
        // The statement exists only while the proposal is open, so a closed one is shown without it.
        let statement = self.bus().statement(id, answer, approver).ok();
        Ok(views::Approval {
            proposal,
            approver: approver.to_string(),
            answer: word(answer).to_owned(),
            statement,
        })
    }

    /// Refuses if the caller can't answer the proposal now.
    pub fn can_answer(&self, caller: &Caller, proposal: ProposalId) -> Result<(), Refusal> {
        let now = self.bus().now();
        self.bus().read(|state| can_answer(state, proposal, caller.person, now))
    }

    /// Returns all proposals that wait for the caller's answer, oldest first.
    pub fn to_answer(&self, caller: &Caller) -> Vec<ProposalId> {
        let now = self.bus().now();
        self.bus().read(|state| {
            let open = state.opened_at.keys().copied();
            open.filter(|id| can_answer(state, *id, caller.person, now).is_ok()).collect()
        })
    }

    /// Reads the oldest of `first`, and then the newest other open proposals: at most 100 of each.
    pub async fn open_proposals(&self, first: &[ProposalId]) -> Result<Vec<Row>, Failure> {
        let first: Vec<_> = first.iter().take(100).map(ToString::to_string).collect();
        let open = Filter::equals("state", "open");
        let rows = self.read(move |view| {
            let mut rows = view.matching(&PROPOSALS, "proposal", &first)?;
            let (mut others, _) = view.page(&PROPOSALS, &open, Page::newest(100))?;
            others.retain(|row| first.iter().all(|id| id != row.text("proposal")));
            rows.append(&mut others);
            Ok(rows)
        });
        rows.await
    }

    async fn answer_proposal(self, call: Call<AnswerApproval>) -> Result<views::Answered, Failure> {
        let proposal: ProposalId = call.id()?;
        let Call { caller, request, once, .. } = call;
        let AnswerApproval { answer, key, signature, evidence } = request;
        let evidence = AnswerApproval::proof(signature, evidence)?;
        let approver = caller.person;
        let command = Command::AnswerProposal { proposal, answer, approver, key, evidence };
        let response = json!({
            "proposal": proposal, "approver": approver, "answer": word(answer),
            "quorum_reached": false, "rejected": false,
        });
        let mut outcome = self.execute(&caller, once, command, response).await?;
        let reached = outcome.has("proposal.quorum-reached");
        let rejected = outcome.has("proposal.rejected");
        if let Some(fields) = outcome.subject.as_object_mut() {
            fields.insert("quorum_reached".to_owned(), reached.into());
            fields.insert("rejected".to_owned(), rejected.into());
        }
        answered(outcome)
    }
}

impl Application {
    pub async fn people(&self) -> Result<views::People, Failure> {
        let names = self.names().await;
        self.bus().read(|state| {
            let charter = state.charter.in_force()?;
            let people = charter.people.values().map(|person| views::PersonView {
                name: names.get(&person.id).map(ToString::to_string),
                ..views::PersonView::from(person)
            });
            let machines = charter.machines.values().map(views::MachineView::from).collect();
            let cosignatures = charter.cosignatures_by_threshold().into_iter().map(Into::into);
            Ok::<_, Failure>(views::People {
                people: people.collect(),
                machines,
                witnessing: views::json(&charter.witnessing),
                cosignatures: cosignatures.collect(),
            })
        })
    }

    /// What people are called. Without the names, pages still show ids.
    pub async fn names(&self) -> Names {
        names::read(&self.0.parts.state).await.unwrap_or_else(|error| {
            tracing::error!(%error, "can't read the names of people");
            Names::new()
        })
    }

    /// Transfers have an operation of their own, `cancel-transfer`.
    async fn cancel_proposal(self, call: Call) -> Result<views::ProposalCancelled, Failure> {
        let proposal: ProposalId = call.id()?;
        let command = Command::CancelProposal { proposal, person: call.caller.person };
        self.answer(&call.caller, call.once, command, json!({ "proposal": proposal })).await
    }
}

/// The tighter policy.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct TightenPolicy {
    /// The whole policy, with the next version number. It must forbid all that the one in force forbids.
    #[schema(value_type = views::PolicyDocument)]
    policy: Policy,
}

impl Application {
    /// Only before the policy comes into force.
    async fn veto_proposal(self, call: Call) -> Result<views::ProposalVetoed, Failure> {
        let proposal: ProposalId = call.id()?;
        let command = Command::VetoProposal { proposal, person: call.caller.person };
        self.answer(&call.caller, call.once, command, json!({ "proposal": proposal })).await
    }

    async fn tighten_policy(
        self,
        call: Call<TightenPolicy>,
    ) -> Result<views::PolicyTightened, Failure> {
        let TightenPolicy { mut policy } = call.request;
        canonicalise(&mut policy)?;
        let response = json!({ "version": policy.version });
        let command = Command::TightenPolicy { policy, person: call.caller.person };
        self.answer(&call.caller, call.once, command, response).await
    }
}

/// A passkey with which the person can sign answers on a page.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct PasskeyToUse {
    /// The public key, which the answer contains.
    pub key: Bytes,
    /// The authenticator's id of the passkey.
    pub credential: Bytes,
    /// The relying party for which it was created.
    pub rp_id: String,
    /// The only origin whose pages can use it.
    pub origin: String,
}

impl Application {
    pub fn approval_keys(&self, caller: &Caller) -> Vec<ApprovalKey> {
        self.bus().read(|state| {
            let charter = state.charter.in_force().ok();
            let person = charter.and_then(|charter| charter.people.get(&caller.person));
            person.map(|person| person.approval_keys.clone()).unwrap_or_default()
        })
    }

    pub fn passkeys_to_use(&self, caller: &Caller) -> Vec<PasskeyToUse> {
        let keys = self.approval_keys(caller).into_iter();
        keys.filter_map(|key| match key {
            ApprovalKey::WebAuthn { key, credential, rp_id, origin } => {
                Some(PasskeyToUse { key, credential, rp_id, origin })
            }
            ApprovalKey::Ed25519 { .. } | ApprovalKey::P256 { .. } => None,
        })
        .collect()
    }
}
