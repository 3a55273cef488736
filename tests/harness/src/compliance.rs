//! A test's compliance server, with a small in-house sanctions list.

use std::path::PathBuf;

use serde_json::{Value, json};
use strongroom_api_types::SanctionsListRow;
use strongroom_sandbox::deployment::compliance::{
    enroll_service_account, import_list, run_json, serve,
};
use strongroom_sandbox::deployment::{Binaries, Deployment, Staff};
use strongroom_sandbox::regtest::process::{Process, free_port};

use crate::prelude::*;

/// The address at which tests can install a sanctions oracle on the Ethereum node: a contract that
/// reports whether an address is sanctioned.
pub const ORACLE: &str = "0x00000000000000000000000000000000000c0de7";

/// A running `strongroom-compliance` server, which is killed on drop.
pub struct ComplianceServer {
    /// The base URL of its console.
    pub console: String,
    /// The output of `travel-rule certificate`, which a counterparty VASP needs to admit this one.
    pub known_as: Value,
    config: PathBuf,
    binaries: Binaries,
    process: Option<Process>,
}

/// Renders `compliance.toml`, starting with the lines in `identity`.
fn settings(deployment: &Deployment, identity: &str, lei: &str, port: u16) -> String {
    let node = &deployment.networks.ethereum;
    let host = format!("127.0.0.1:{}", free_port());
    let network = node.network();
    let url = node.url();
    format!(
        "{identity}\n[console]\nlisten = \"127.0.0.1:{port}\"\n\n[travel_rule]\n\
         listen = \"{host}\"\nhost = \"{host}\"\nname = \"Example Bank\"\nlei = \"{lei}\"\ncountry = \"AT\"\n\
         certificate = \"travel.pem\"\nkey = \"travel.key\"\n\n[oracle.{network}]\nurl = \"{url}\"\n\
         contract = \"{ORACLE}\"\n"
    )
}

impl ComplianceServer {
    /// Enrolls and starts a compliance server whose sanctions list has the address `listed`, and
    /// waits until the log records the list. `lei` identifies the institution to counterparty
    /// VASPs.
    pub fn start(deployment: &Deployment, lei: &str, listed: &str) -> Self {
        Self::start_at(free_port(), deployment, lei, listed)
    }

    /// Like [`Self::start`], with the console on this port.
    pub fn start_at(port: u16, deployment: &Deployment, lei: &str, listed: &str) -> Self {
        let staff = &deployment.staff;
        let directory = deployment.root.join("compliance");
        let identity = enroll_service_account(deployment, &directory, &["compliance"]);
        let config = directory.join("compliance.toml");
        let binaries = staff.binaries.clone();
        std::fs::write(&config, settings(deployment, &identity, lei, port)).expect("a file");
        import_list(&binaries, &directory, listed, "an example");
        let known_as = run_json(&binaries, &config, &["travel-rule", "certificate"]);

        let process = serve(&binaries, &directory);
        staff.require_sanctions_list("internal");
        staff.auditor().wait_for_item("/lists", |_: &SanctionsListRow| true);
        let console = format!("http://localhost:{port}");
        Self { console, known_as, config, binaries, process: Some(process) }
    }

    /// Adds tables to the configuration, and restarts the server.
    pub fn restart_with(&mut self, tables: &str) {
        self.process.take().expect("a running server").stop("TERM");
        let text = std::fs::read_to_string(&self.config).expect("a configuration");
        std::fs::write(&self.config, format!("{text}\n{tables}")).expect("a configuration");
        let directory = self.config.parent().expect("a directory");
        // The old output would make the new process look ready.
        std::fs::remove_file(directory.join("strongroom-compliance.log")).expect("its output");
        self.process = Some(serve(&self.binaries, directory));
    }

    /// Makes the second approver a compliance officer, and returns their enrollment link.
    pub fn invite_officer(&self, staff: &Staff) -> String {
        self.invite_as_officer(staff, &staff.institution.approvers[1].id)
    }

    /// Like [`Self::invite_officer`], for any approver.
    pub fn invite_as_officer(&self, staff: &Staff, user: &str) -> String {
        let roles = ["approver", "compliance", "initiator"];
        let rights = json!({ "user": user, "roles": roles, "groups": ["approvers"] });
        staff.change_users(&json!({ "change_rights": rights }));
        format!("{}/enroll#{}", self.console, staff.invite_everywhere(user).compliance)
    }

    /// Runs a `strongroom-compliance` subcommand with this server's configuration, and returns its
    /// JSON output.
    pub fn run(&self, arguments: &[&str]) -> Value {
        run_json(&self.binaries, &self.config, arguments)
    }
}
