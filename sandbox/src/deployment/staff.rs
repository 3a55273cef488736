//! Lets tests act as an institution's users, with their keys and API tokens.

use std::path::Path;

use anyhow::anyhow;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strongroom_api_types::objects::Approval;
use strongroom_api_types::requests::OpenProposal;
use strongroom_api_types::responses::{Alert, KeyRequested};
use strongroom_api_types::{PolicyRow, RenderedReason};
use strongroom_domain::{KeyId, Network, policy::Policy, proposal::Subject};

use super::{Binaries, Client, Institution, User, binaries::output, parse};
use crate::{reasons::involves, timeouts::wait_until};

/// The file in a deployment's directory that [`Staff::save`] writes.
const FILE: &str = "staff.json";

/// Acts as the users of a running deployment. It owns no processes, so it can be saved and then
/// [opened](Self::open) by another process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Staff {
    /// The binaries that the users run.
    pub binaries: Binaries,
    /// The users and their credentials.
    pub institution: Institution,
    /// The server's base URL.
    pub url: String,
    /// The signers' IDs. The fourth signer has the HSM.
    pub signers: Vec<String>,
    /// Networks with a running node.
    pub networks: Vec<Network>,
}

impl Staff {
    /// Waits until the running signer whose data directory is `data` has stored every entry that the
    /// server has now. The commands on a signer's host read that copy, which lags behind the API.
    pub fn await_log_copy(&self, data: &Path) {
        let entries = self.auditor().log_head();
        wait_until(&format!("the log in {} to catch up", data.display()), || {
            let tail = std::fs::read_to_string(data.join("log.jsonl")).unwrap_or_default();
            // Each entry has a second line for its payload.
            let complete = tail.lines().step_by(2).take(tail.matches('\n').count() / 2);
            let last = complete.last().and_then(|entry| entry.parse::<serde_json::Value>().ok());
            last.and_then(|entry| entry.get("position")?.as_u64()) >= Some(entries)
        });
    }

    /// Saves the staff for later commands.
    pub(super) fn save(&self, root: &Path) {
        let json = serde_json::to_vec_pretty(self).expect("JSON");
        std::fs::write(root.join(FILE), json).expect("a file");
    }

    /// Loads the staff of a running deployment. The error is one line that tells the user what to
    /// do.
    pub fn open(root: &Path) -> anyhow::Result<Self> {
        let path = root.join(FILE);
        let why = |what: &dyn std::fmt::Display| {
            anyhow!(
                "No deployment is running in {} ({what}). Start one with: make sandbox",
                root.display()
            )
        };
        let json = std::fs::read(&path)
            .map_err(|error| why(&format_args!("{}: {error}", path.display())))?;
        let staff: Self = serde_json::from_slice(&json)
            .map_err(|error| why(&format_args!("{}: {error}", path.display())))?;
        let response = staff
            .client(&staff.institution.auditor)
            .try_get("/log/head")
            .map_err(|_unreachable| why(&format_args!("no server responds at {}", staff.url)))?;
        if response.status == 200 {
            Ok(staff)
        } else {
            Err(why(&format_args!(
                "another service responds at {} ({})",
                staff.url, response.status
            )))
        }
    }

    /// Returns a client that is authenticated as `user`.
    pub fn client(&self, user: &User) -> Client {
        Client::new(&self.url, &user.token_file)
    }

    /// Returns a client that is authenticated as the auditor.
    pub fn auditor(&self) -> Client {
        self.client(&self.institution.auditor)
    }

    /// Runs the CLI as the initiator. Returns its JSON output, or its standard error if it fails.
    pub fn run_cli(&self, arguments: &[&str]) -> Result<Value, String> {
        let config = self.institution.initiator.config(&self.url);
        let output =
            output(self.binaries.cli().args(arguments).args(["--json", "--config"]).arg(config));
        if output.status.success() {
            Ok(serde_json::from_slice(&output.stdout).expect("JSON"))
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    }

    /// Runs the CLI as the initiator, and approves the proposal that it creates.
    pub fn run_and_approve(&self, arguments: &[&str]) {
        let response = self.run_cli(arguments).unwrap_or_else(|error| panic!("{error}"));
        self.approve(&parse::<Approval>(&response).id.to_string());
    }

    /// Proposes `subject` as the initiator, and approves it.
    pub fn enact_proposal(&self, subject: Subject) {
        let request = json!(OpenProposal { subject, expires_in_s: None });
        let response = self.initiator().post("/approvals", &request);
        self.approve(&response.parse::<Approval>().id.to_string());
    }

    /// Requests a key with this body of `POST /keys`, and approves it. Returns its ID without
    /// waiting for the ceremony.
    pub fn start_key(&self, request: &Value) -> KeyId {
        let requested: KeyRequested = self.initiator().post("/keys", request).parse();
        self.approve(&requested.proposal.to_string());
        requested.key
    }

    /// Returns the policy in force.
    pub fn current_policy(&self) -> Policy {
        self.initiator().read::<PolicyRow>("/policy").policy
    }

    /// Edits the policy in force, and [enacts](Self::enact_policy) the result.
    pub fn change_policy(&self, edit: impl FnOnce(&mut Policy)) {
        let mut policy = self.current_policy();
        edit(&mut policy);
        self.enact_policy(policy);
    }

    /// Proposes and approves `policy` as the next version, and waits until it is in force.
    pub fn enact_policy(&self, mut policy: Policy) {
        policy.version += 1;
        let version = policy.version;
        self.enact_proposal(Subject::PolicyChange(policy));
        self.initiator().wait_for("/policy", |row: &PolicyRow| row.version == version);
    }

    /// Waits for an alert whose reason, or one of its causes, has this code. Returns its reason.
    pub fn await_alert(&self, code: &str) -> RenderedReason {
        let is_wanted = |alert: &Alert| involves(&alert.unverified.reason, code);
        let alerts = self
            .initiator()
            .wait_for_items("/alerts", |alerts: &[Alert]| alerts.iter().any(is_wanted));
        alerts.into_iter().find(is_wanted).expect("the alert").unverified.reason
    }
}
