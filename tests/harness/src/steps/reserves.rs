//! Proofs of reserves, from the proposal to the exported files.

use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use strongroom_api_types::ReservesRow;
use strongroom_api_types::objects::Approval;
use strongroom_api_types::responses::ListPage;
use strongroom_sandbox::deployment::Deployment;
use strongroom_sandbox::journey::{TIMEOUT, can_be_sealed, text};

use super::audit::AuditSteps as _;
use super::governance::GovernanceSteps as _;

/// Proves and exports reserves.
pub trait ReservesSteps {
    /// Makes the first proof of reserves: requests it, approves it, and exports the clients' files.
    /// Returns the public directory, and one client's file.
    fn prove_reserves(&mut self) -> (PathBuf, PathBuf);

    /// Like [`Self::prove_reserves`], for a server that already has reconciliation enabled. The
    /// files go in a new directory with this name.
    fn prove_reserves_into(&self, name: &str) -> (PathBuf, PathBuf);

    /// Makes another proof of reserves, which publishes commitments instead of totals. Returns the
    /// same as [`Self::prove_reserves`].
    fn hide_reserves(&self) -> (PathBuf, PathBuf);

    /// Exports the latest proof of reserves to a directory, with its secret next to it. Returns the
    /// public directory and one client's file.
    fn export_reserves(&self, name: &str) -> (PathBuf, PathBuf);

    /// Exports the latest proof of reserves to the data directory, from which the server serves it.
    fn publish_reserves(&self);
}

impl ReservesSteps for Deployment {
    fn prove_reserves(&mut self) -> (PathBuf, PathBuf) {
        self.reconcile();
        self.prove_reserves_into("reserves")
    }

    fn prove_reserves_into(&self, name: &str) -> (PathBuf, PathBuf) {
        let epoch = open_reserves(self);
        let sealed = json!({"epoch": epoch, "unproven": 0});
        self.staff.security_officer().post("/reserves/seal", &sealed).ok();
        self.export_reserves(name)
    }

    fn hide_reserves(&self) -> (PathBuf, PathBuf) {
        let epoch = open_reserves(self).to_string();
        let hidden = reserves(self.staff.binaries.server(), &["hide"], |command| {
            with_server_config(self, command);
        });
        let without = hidden["without"].to_string();
        let hash = text(&hidden, "hidden");
        let seal = ["seal", &epoch, "--without", &without, "--hidden", &hash];
        reserves(self.staff.binaries.cli(), &seal, |command| as_officer(self, command));
        self.export_reserves("hidden")
    }

    fn export_reserves(&self, name: &str) -> (PathBuf, PathBuf) {
        let directory = self.root.join(name);
        reserves(self.staff.binaries.server(), &["export"], |command| {
            command.arg("--out").arg(&directory);
            command.arg("--secret").arg(self.root.join(format!("{name}.secret")));
            with_server_config(self, command);
            command
                .arg("--user-config")
                .arg(self.staff.institution.officer.config(&self.staff.url));
        });
        let parts = directory.join("clients").read_dir().expect("a directory").flatten();
        let files = parts.flat_map(|part| part.path().read_dir().expect("a directory").flatten());
        // The file of a house account has only a header.
        let has_claims =
            |file: &PathBuf| std::fs::read_to_string(file).expect("a file").lines().count() > 1;
        let file = files.map(|file| file.path()).filter(has_claims).min().expect("a client's file");
        (directory.join("public"), file)
    }

    fn publish_reserves(&self) {
        reserves(self.staff.binaries.server(), &["export"], |command| {
            with_server_config(self, command);
            command
                .arg("--user-config")
                .arg(self.staff.institution.officer.config(&self.staff.url));
        });
    }
}

/// Opens a proof of reserves, and waits until it can be sealed. Returns its number.
fn open_reserves(deployment: &Deployment) -> u32 {
    let client = deployment.staff.security_officer();
    let proposal = json!({"subject": {"prove_reserves": {}}});
    let request: Approval = client.post("/approvals", &proposal).parse();
    deployment.staff.approve(&request.id.to_string());
    // The server waits a minute before it requests missing signatures again.
    let timeout = TIMEOUT.saturating_mul(3);
    let page = client.wait_within("/reserves", timeout, |page: &ListPage<ReservesRow>| {
        page.data.iter().any(can_be_sealed)
    });
    page.data.into_iter().find(can_be_sealed).expect("a proof").epoch
}

/// Runs the `reserves` command of a binary, and returns what it printed.
fn reserves(mut command: Command, arguments: &[&str], more: impl FnOnce(&mut Command)) -> Value {
    command.args(["reserves", "--json"]).args(arguments);
    more(&mut command);
    let output = command.output().expect("a command");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

fn with_server_config(deployment: &Deployment, command: &mut Command) {
    command.arg("--config").arg(deployment.server.config());
}

fn as_officer(deployment: &Deployment, command: &mut Command) {
    command.arg("--config").arg(deployment.staff.institution.officer.config(&deployment.staff.url));
}
