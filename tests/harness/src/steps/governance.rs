//! Proposals about users and signers, and the commands of the auditor and the security officer.

use serde_json::{Value, json};
use strongroom_api_types::objects::Approval;
use strongroom_api_types::responses::ListPage;
use strongroom_api_types::{SignerRow, SignerState};
use strongroom_domain::{governance::UserChange, proposal::Subject};
use strongroom_sandbox::deployment::{Client, Staff, User, parse};
use strongroom_sandbox::journey::text;

use super::processes::BinaryCommands as _;

/// Acts as the users who govern and oversee the institution.
pub trait GovernanceSteps {
    /// Returns a client that is authenticated as the security officer.
    fn security_officer(&self) -> Client;

    /// Posts a request as the initiator, and approves the proposal that it creates. Returns the
    /// response body.
    fn post_and_approve(&self, path: &str, body: &Value) -> Value;

    /// Like [`Staff::enact_proposal`], for a subject in JSON.
    fn propose_and_approve(&self, subject: &Value);

    /// Proposes and approves a change to the users.
    fn change_users(&self, change: &Value);

    /// Proposes and approves the retirement of a signer that holds no key.
    fn retire_signer(&self, signer: &str);

    /// Waits until the server is connected to an enrolled signer.
    fn await_signer(&self, signer: &str);

    /// Approves each approval key that a user or the compliance server has proposed, as two
    /// approvers other than its owner. Stops at the first error.
    fn approve_keys(&self) -> anyhow::Result<()>;

    /// Runs `strongroom-replay`. Returns its exit code and output.
    fn replay(&self, arguments: &[&str]) -> (i32, String);

    /// Approves a proposal as `user`, by running `strongroom approval approve`. Returns the
    /// command's output, as an error if it failed.
    fn approve_as(&self, user: &User, proposal: &str) -> Result<String, String>;

    /// Invites an enrolled user to the custody server, and returns the invitation's secret.
    fn invite(&self, user: &str) -> String;
}

impl GovernanceSteps for Staff {
    fn security_officer(&self) -> Client {
        self.client(&self.institution.officer)
    }

    fn post_and_approve(&self, path: &str, body: &Value) -> Value {
        let response = self.initiator().post(path, body).ok();
        let field = if response["approval_id"].is_string() {
            "approval_id"
        } else if response["object"] == "approval" {
            "id"
        } else {
            "proposal"
        };
        self.approve(&text(&response, field));
        response
    }

    fn propose_and_approve(&self, subject: &Value) {
        self.enact_proposal(parse(subject));
    }

    fn change_users(&self, change: &Value) {
        self.propose_and_approve(&json!({ "users": change }));
    }

    fn retire_signer(&self, signer: &str) {
        self.propose_and_approve(&json!({ "signers": { "retire": { "signer": signer } } }));
    }

    fn await_signer(&self, signer: &str) {
        self.initiator().wait_for_item("/signers", |row: &SignerRow| {
            row.signer.to_string() == signer && row.state == SignerState::Active
        });
    }

    fn approve_keys(&self) -> anyhow::Result<()> {
        let proposals = self.initiator().try_get("/approvals?state=pending&kind=users")?;
        let page = proposals.parse_if_ok::<ListPage<Approval>>();
        for proposal in page.into_iter().flat_map(|page| page.data) {
            let Subject::Users(UserChange::AddKey { user, .. }) = proposal.subject else {
                continue;
            };
            let owner = user.to_string();
            let others = self.institution.approvers.iter().filter(|approver| owner != approver.id);
            // After an earlier error, the first of them may have voted already.

            for other in others.take(2).skip(proposal.votes.len()) {
                self.approve_as(other, &proposal.id.to_string()).map_err(anyhow::Error::msg)?;
            }
        }
        Ok(())
    }

    fn replay(&self, arguments: &[&str]) -> (i32, String) {
        let output = self.binaries.replay().args(arguments).output().expect("the audit tool");
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        (output.status.code().unwrap_or(-1), format!("{stdout}{stderr}"))
    }

    fn approve_as(&self, user: &User, proposal: &str) -> Result<String, String> {
        let mut command = self.binaries.cli();
        command.args(["approval", "--config"]).arg(user.config(&self.url));
        command.args(["approve", proposal, "--yes"]);
        let output = command.stdin(std::process::Stdio::null()).output().expect("a command");
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        if output.status.success() { Ok(stdout) } else { Err(format!("{stdout}{stderr}")) }
    }

    fn invite(&self, user: &str) -> String {
        self.invite_everywhere(user).custody
    }
}
