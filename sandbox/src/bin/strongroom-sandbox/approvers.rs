//! The sandbox's three approvers, of whom two must approve: two bots, and Alice, who is the visitor.
//! They sign real votes with their own keys.

use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_api_types::objects::{Approval, Transaction};
use strongroom_api_types::requests::CastVote;
use strongroom_api_types::responses::ApprovalMessage;
use strongroom_domain::{ProposalId, UserId, approval_message::Vote};
use strongroom_sandbox::deployment::{Client, Staff, User};

use crate::problem::{Problem, parse_body};

/// The names by which callers choose a key. Only Alice never votes automatically.
const NAMES: [&str; 3] = ["bot-1", "bot-2", "alice"];
const BOT_1: usize = 0;
const BOT_2: usize = 1;

/// A withdrawal whose external ID starts with this waits for the visitor's vote.
pub(crate) const MANUAL_PREFIX: &str = "manual-";

/// The kind of a withdrawal's approval request.
const WITHDRAWAL: &str = "transfer";
/// The kinds of approval requests in which bots only second the visitor's decision.
const REVIEWS: [&str; 2] = ["screening", "hold_deposit"];

/// A signed vote, and the API token with which to submit it.
pub(crate) struct Ballot {
    /// The approver's API token.
    pub(crate) token: String,
    /// The body of `POST /approvals/{id}`.
    pub(crate) body: Value,
}

/// A vote that the sandbox signs for its caller.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UnsignedVote {
    vote: Vote,
    /// One of [`NAMES`].
    key: String,
}

struct Approver {
    user: User,
    client: Client,
}

impl Approver {
    /// Signs the approval message. Returns `None` if voting has closed.
    fn sign(&self, proposal: ProposalId, vote: Vote) -> Option<Value> {
        let name = match vote {
            Vote::Approve => "approve",
            Vote::Reject => "reject",
        };
        let shown = self.client.get(&format!("/approvals/{proposal}/message?vote={name}"));
        let key = self.user.approval_key();
        let signature = key.sign(&shown.parse_if_ok::<ApprovalMessage>()?.message?);
        Some(json!(CastVote {
            vote,
            key: key.public_key(),
            signature: Some(signature),
            evidence: None
        }))
    }

    /// Votes on an approval request, unless this approver can't, or already has.
    fn vote_once(&self, request: &Approval, vote: Vote) {
        let id: UserId = self.user.id.parse().expect("a user's ID");
        if !request.approver_ids.contains(&id)
            || request.initiator_id == id
            || request.votes.iter().any(|cast| cast.approver_id == id)
        {
            return;
        }
        let proposal = request.id;
        if let Some(body) = self.sign(proposal, vote) {
            let response = self.client.post(&format!("/approvals/{proposal}"), &body);
            if response.status >= 400 {
                eprintln!("a vote on {proposal} was refused: {}", response.body);
            }
        }
    }
}

/// The approvers, in the order of [`NAMES`].
pub(crate) struct Approvers(Vec<Approver>);

impl Approvers {
    /// Acts as the deployment's approvers.
    pub(crate) fn new(staff: &Staff) -> Self {
        let approver = |user: &User| Approver { user: user.clone(), client: staff.client(user) };
        Self(staff.institution.approvers.iter().map(approver).collect())
    }

    /// Casts the automatic votes on all pending approval requests.
    pub(crate) fn vote_on_all(&self) {
        for request in self.0[BOT_1].client.list("/approvals?state=pending") {
            self.vote_automatically(&request);
        }
    }

    /// Signs a caller's vote. With `is_automatic`, the first bot's vote on a withdrawal is cast first if it
    /// is still missing, so that the caller's completes the quorum.
    pub(crate) fn sign_for_caller(
        &self,
        proposal: &str,
        body: &[u8],
        is_automatic: bool,
    ) -> Result<Ballot, Problem> {
        let UnsignedVote { vote, key: name } = parse_body(body)?;
        let unknown = || {
            Problem::invalid("key", "must be alice, bot-1 or bot-2, unless you send `signature`")
        };
        let index = NAMES.iter().position(|known| *known == name).ok_or_else(unknown)?;
        let approver = &self.0[index];
        let shown = approver.client.get(&format!("/approvals/{proposal}"));
        let Some(request) = shown.parse_if_ok::<Approval>() else {
            let detail = format!(
                "there is no approval request {proposal}: `GET /api/v1/approvals?state=pending` lists the pending ones"
            );
            return Err(Problem::new(StatusCode::NOT_FOUND, "not_found", detail));
        };
        if is_automatic && index != BOT_1 && request.kind == WITHDRAWAL {
            self.0[BOT_1].vote_once(&request, Vote::Approve);
        }
        let body = approver.sign(request.id, vote).ok_or_else(|| {
            let detail = "voting on this request has closed. The sandbox approves requests \
                itself, unless a withdrawal has `auto_sign: false` or `auto_approve` is off";
            Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "approval_closed", detail)
        })?;
        Ok(Ballot { token: api_token(&approver.user), body })
    }

    fn vote_automatically(&self, request: &Approval) {
        if request.votes.is_empty() && REVIEWS.contains(&request.kind.as_str()) {
            return;
        }
        // One rejection leaves a quorum possible, so the bots follow it.
        let is_opposed = request.votes.iter().any(|cast| cast.vote == Vote::Reject);
        let vote = if is_opposed { Vote::Reject } else { Vote::Approve };
        self.0[BOT_1].vote_once(request, vote);
        if is_opposed || !self.waits_for_caller(request) {
            self.0[BOT_2].vote_once(request, vote);
        }
    }

    /// Returns whether the request is for a withdrawal with [`MANUAL_PREFIX`] or `auto_sign: false`.
    fn waits_for_caller(&self, request: &Approval) -> bool {
        let transfer = request.transaction_id.filter(|_| request.kind == WITHDRAWAL);
        transfer.is_some_and(|transfer| {
            let Transaction { auto_sign, external_id, .. } =
                self.0[BOT_1].client.read(&format!("/transactions/{transfer}"));
            !auto_sign || external_id.is_some_and(|id| id.as_str().starts_with(MANUAL_PREFIX))
        })
    }
}

/// Reads a user's API token.
fn api_token(user: &User) -> String {
    std::fs::read_to_string(&user.token_file).expect("a token").trim().to_owned()
}
