//! A deployment's compliance server, with a small in-house sanctions list.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use strongroom_api_types::SanctionsListRow;
use uuid::Uuid;

use super::{Binaries, Deployment, Staff, binaries::run};
use crate::regtest::process::{Process, free_port};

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

/// Runs `strongroom-compliance` and returns its JSON output.
fn run_json(binaries: &Binaries, config: &Path, arguments: &[&str]) -> Value {
    let mut command = binaries.compliance();
    command.args(arguments).args(["--json", "--config"]).arg(config);
    serde_json::from_str(&run(&command)).expect("JSON")
}

/// Starts the compliance server in this directory, and waits until it is ready.
pub(super) fn serve(binaries: &Binaries, directory: &Path) -> Process {
    let mut serve = binaries.compliance();
    serve.args(["run", "--config"]).arg(directory.join("compliance.toml"));
    let log = directory.join("strongroom-compliance.log");
    let ready =
        || std::fs::read_to_string(&log).is_ok_and(|text| text.contains("serving the console"));
    Process::start(serve, directory, ready)
}

/// Enrolls a service account with this Ed25519 key, and returns its ID.
pub(super) fn enroll_key(staff: &Staff, public_key: &str, roles: &[&str]) -> String {
    let service_account = Uuid::new_v4().to_string();
    staff.change_users(&json!({ "enroll_service_account": {
        "id": service_account, "key": public_key, "roles": roles, "scopes": [],
        "networks": [], "expires_at": "2100-01-01T00:00:00.000000Z",
    }}));
    service_account
}

impl Staff {
    /// Creates `key` and `passphrase` in this directory, and enrolls a service account with that
    /// key. Returns its ID.
    pub fn enroll_service(&self, directory: &Path, roles: &[&str]) -> String {
        let public = self.binaries.create_key(directory);
        enroll_key(self, public["public_key"].as_str().expect("a public key"), roles)
    }
}

/// Like [`Staff::enroll_service`], but returns the first lines of the service's configuration.
pub(super) fn enroll_service_account(
    deployment: &Deployment,
    directory: &Path,
    roles: &[&str],
) -> String {
    identity_settings(deployment, &deployment.staff.enroll_service(directory, roles))
}

/// Imports an in-house sanctions list with one address into the compliance server in `directory`.
pub(super) fn import_list(binaries: &Binaries, directory: &Path, listed: &str, reason: &str) {
    let list = directory.join("own.csv");
    std::fs::write(&list, format!("address,reason\n{listed},{reason}\n")).expect("a file");
    let import = ["sanctions", "import", "own", &list.display().to_string()];
    run_json(binaries, &directory.join("compliance.toml"), &import);
}

/// Returns the first lines of the configuration of a service with this account.
pub(super) fn identity_settings(deployment: &Deployment, service_account: &str) -> String {
    let server = deployment.server.origin();
    let genesis = &deployment.staff.institution.genesis;
    format!(
        "data = \"data\"\nserver = \"{server}\"\ngenesis = \"{genesis}\"\nservice_account = \"{service_account}\"\nkey = \"key\"\n\
         passphrase_file = \"passphrase\"\n"
    )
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
        staff.require_sanctions_list("own");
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
