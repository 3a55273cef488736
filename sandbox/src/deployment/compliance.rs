//! Enrolls the accounts of services, and runs a compliance server with a small in-house sanctions
//! list.

use std::path::Path;

use serde_json::{Value, json};
use strongroom_domain::governance::{ServiceAccount, UserChange};
use strongroom_domain::{UserId, proposal::Subject};
use uuid::Uuid;

use super::{Binaries, Deployment, Staff, binaries::run, parse};
use crate::regtest::process::Process;

/// Runs `strongroom-compliance` and returns its JSON output.
pub fn run_json(binaries: &Binaries, config: &Path, arguments: &[&str]) -> Value {
    let mut command = binaries.compliance();
    command.args(arguments).args(["--json", "--config"]).arg(config);
    serde_json::from_str(&run(&command)).expect("JSON")
}

/// Starts the compliance server in this directory, and waits until it is ready.
pub fn serve(binaries: &Binaries, directory: &Path) -> Process {
    let mut serve = binaries.compliance();
    serve.args(["run", "--config"]).arg(directory.join("compliance.toml"));
    let log = directory.join("strongroom-compliance.log");
    let ready =
        || std::fs::read_to_string(&log).is_ok_and(|text| text.contains("serving the console"));
    Process::start(serve, directory, ready)
}

/// Enrolls a service account with this Ed25519 key, and returns its ID.
pub(super) fn enroll_key(staff: &Staff, public_key: &str, roles: &[&str]) -> String {
    let id = UserId(Uuid::new_v4());
    staff.enact_proposal(Subject::Users(UserChange::EnrollServiceAccount(ServiceAccount {
        id,
        key: public_key.parse().expect("a public key"),
        roles: parse(&json!(roles)),
        scopes: [].into(),
        networks: Vec::new(),
        expires_at: "2100-01-01T00:00:00.000000Z".parse().expect("a time"),
    })));
    id.to_string()
}

impl Staff {
    /// Creates `key` and `passphrase` in this directory, and enrolls a service account with that
    /// key. Returns its ID.
    pub fn enroll_service(&self, directory: &Path, roles: &[&str]) -> String {
        enroll_key(self, &self.binaries.create_key(directory), roles)
    }
}

/// Like [`Staff::enroll_service`], but returns the first lines of the service's configuration.
pub fn enroll_service_account(deployment: &Deployment, directory: &Path, roles: &[&str]) -> String {
    identity_settings(deployment, &deployment.staff.enroll_service(directory, roles))
}

/// Imports an in-house sanctions list with one address into the compliance server in `directory`.
pub fn import_list(binaries: &Binaries, directory: &Path, listed: &str, reason: &str) {
    let list = directory.join("own.csv");
    std::fs::write(&list, format!("address,reason\n{listed},{reason}\n")).expect("a file");
    let import = ["sanctions", "import", "internal", &list.display().to_string()];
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
