//! The sandbox's three approvers, of whom two must approve: two bots, and Alice, who is the visitor.
//! They sign real votes with their own keys.

use axum::http::StatusCode;
use serde_json::{Value, json};
use strongroom_sandbox::deployment::{Client, Staff, User};
use strongroom_sandbox::journey::text;

use crate::problem::{Fields, Problem};

/// The names by which callers choose a key. Only Alice never votes automatically.
const NAMES: [&str; 3] = ["bot-1", "bot-2", "alice"];
const BOT_1: usize = 0;
const BOT_2: usize = 1;

/// A withdrawal whose external ID starts with this waits for the visitor's vote.
pub(crate) const MANUAL_PREFIX: &str = "manual-";

/// The kinds of approval requests in which bots only second the visitor's decision.
const REVIEWS: [&str; 2] = ["screening", "hold_deposit"];

/// A signed vote, and the API token with which to submit it.
pub(crate) struct Ballot {
    /// The approver's API token.
    pub(crate) token: String,
    /// The body of `POST /approvals/{id}`.
    pub(crate) body: Value,
}

struct Approver {
    user: User,
    client: Client,
}

impl Approver {
    /// Signs the approval message. Returns `None` if voting has closed.
    fn sign(&self, proposal: &str, vote: &str) -> Option<Value> {
        let shown = self.client.get(&format!("/approvals/{proposal}/message?vote={vote}")).body;
        let key = self.user.approval_key();
        let signature = key.sign(shown["message"].as_str()?);
        Some(json!({ "vote": vote, "key": key.public_key(), "signature": signature }))
    }

    /// Votes on an approval request, unless this approver can't, or already has.
    fn vote_once(&self, row: &Value, vote: &str) {
        let id = self.user.id.as_str();
        let is_member =
            row["approver_ids"].as_array().into_iter().flatten().any(|member| member == id);
        if !is_member
            || row["initiator_id"] == id
            || votes(row).any(|cast| cast["approver_id"] == id)
        {
            return;
        }
        let proposal = text(row, "id");
        if let Some(body) = self.sign(&proposal, vote) {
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
        let page = self.0[BOT_1].client.get("/approvals?state=pending&limit=500").ok();
        for row in page["data"].as_array().expect("a list") {
            self.vote_automatically(row);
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
        let fields = Fields::parse(body, &["vote", "key"])?;
        let vote = fields.text("vote", "approve")?;
        if !["approve", "reject"].contains(&vote) {
            return Err(Problem::invalid("vote", "must be approve or reject"));
        }
        let name = fields.text("key", "alice")?;
        let unknown = || {
            Problem::invalid("key", "must be alice, bot-1 or bot-2, unless you send `signature`")
        };
        let index = NAMES.iter().position(|known| *known == name).ok_or_else(unknown)?;
        let approver = &self.0[index];
        let shown = approver.client.get(&format!("/approvals/{proposal}"));
        if shown.status != 200 {
            let detail = format!(
                "there is no approval request {proposal}: `GET /api/v1/approvals?state=pending` lists the pending ones"
            );
            return Err(Problem::new(StatusCode::NOT_FOUND, "not_found", detail));
        }
        let row = &shown.body;
        if is_automatic && index != BOT_1 && row["kind"] == "transfer" {
            self.0[BOT_1].vote_once(row, "approve");
        }
        let body = approver.sign(proposal, vote).ok_or_else(|| {
            let detail = "voting on this request has closed. The sandbox approves requests \
                itself, unless a withdrawal has `auto_sign: false` or `auto_approve` is off";
            Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "approval_closed", detail)
        })?;
        Ok(Ballot { token: api_token(&approver.user), body })
    }

    fn vote_automatically(&self, row: &Value) {
        let has_started = votes(row).next().is_some();
        if !has_started && REVIEWS.iter().any(|kind| row["kind"] == *kind) {
            return;
        }
        // One rejection leaves a quorum possible, so the bots follow it.
        let is_opposed = votes(row).any(|cast| cast["vote"] == "reject");
        let vote = if is_opposed { "reject" } else { "approve" };
        self.0[BOT_1].vote_once(row, vote);
        if is_opposed || !self.waits_for_caller(row) {
            self.0[BOT_2].vote_once(row, vote);
        }
    }

    /// Returns whether the request is for a withdrawal with [`MANUAL_PREFIX`] or `auto_sign: false`.
    fn waits_for_caller(&self, row: &Value) -> bool {
        let transfer = row["transaction_id"].as_str().filter(|_| row["kind"] == "transfer");
        transfer.is_some_and(|transfer| {
            let transaction = self.0[BOT_1].client.get(&format!("/transactions/{transfer}")).ok();
            let external_id = transaction["external_id"].as_str();
            transaction["auto_sign"] == false
                || external_id.is_some_and(|id| id.starts_with(MANUAL_PREFIX))
        })
    }
}

fn votes(row: &Value) -> impl Iterator<Item = &Value> {
    row["votes"].as_array().into_iter().flatten()
}

/// Reads a user's API token.
fn api_token(user: &User) -> String {
    std::fs::read_to_string(&user.token_file).expect("a token").trim().to_owned()
}
