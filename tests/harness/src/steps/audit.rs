//! Checks the event log against its rules, the projections and the chains.

use std::path::PathBuf;

use serde_json::{Value, json};
use strongroom_api_types::objects::Deposit;
use strongroom_api_types::{DiscrepancyRow, TransactionDetails};
use strongroom_domain::Network;
use strongroom_sandbox::deployment::{Deployment, demo::DemoStaff};
use strongroom_sandbox::journey::TIMEOUT;

use super::governance::GovernanceSteps as _;
use super::processes::ProcessSteps as _;
use super::responses::TextClient as _;
use super::server::ServerSteps as _;

/// Asserts that a deployment's records are valid and complete.
pub trait AuditSteps {
    /// Returns the path of the server's SQLite event log.
    fn log_file(&self) -> PathBuf;

    /// Asserts that `strongroom-replay` verifies the event log.
    fn verify_log(&self);

    /// Asserts that the event log is valid and that the server's projections match it.
    fn audit(&self);

    /// Runs [`Self::audit`] and then [`Deployment::stop`], which is how most tests end.
    fn audit_and_stop(&mut self);

    /// Fetches the receipt for a transfer's event of this `kind`, and verifies it with
    /// `strongroom-replay` under the witness policy derived from the log. Returns the receipt's
    /// path and the tool's output.
    fn receipt(&self, transfer: &str, kind: &str) -> (PathBuf, String);

    /// Restarts the server, which then reconciles the log with the chains every second.
    fn reconcile(&mut self);

    /// Checks that the server finds no discrepancy between the log and a network's chain.
    fn assert_reconciles(&mut self, network: Network);
}

impl AuditSteps for Deployment {
    fn log_file(&self) -> PathBuf {
        self.server.data.join("log.db")
    }

    fn verify_log(&self) {
        let log = self.log_file().display().to_string();
        let genesis = &self.staff.institution.genesis;
        let (code, report) = self.staff.replay(&["verify", &log, "--genesis", genesis]);
        assert!(!report.contains("FINDING"), "{report}");
        assert_eq!(code, 0, "{report}");
    }

    fn audit(&self) {
        self.verify_log();
        let log = self.log_file().display().to_string();
        let projections = self.server.data.join("read.db").display().to_string();
        let (code, report) = self.staff.replay(&["compare", &log, &projections]);
        assert_eq!(code, 0, "{report}");
    }

    fn audit_and_stop(&mut self) {
        self.audit();
        self.stop();
    }

    fn receipt(&self, transfer: &str, kind: &str) -> (PathBuf, String) {
        let client = self.staff.auditor();
        let details: TransactionDetails = client.read(&format!("/transactions/{transfer}/details"));
        let entry = details.entries.iter().find(|entry| entry.kind == kind);
        let entry = entry.unwrap_or_else(|| panic!("transfer {transfer} has no {kind}"));
        let directory = self.root.join("receipts");
        std::fs::create_dir_all(&directory).expect("a directory");
        let receipt = directory.join(format!("{transfer}.receipt"));
        let policy = directory.join("policy");
        let told = client.text(&format!("/receipts/{}", entry.position));
        std::fs::write(&receipt, told).expect("a file");
        let log = self.log_file().display().to_string();
        let genesis = &self.staff.institution.genesis;
        let (code, output) = self.staff.replay(&["policy", &log, "--genesis", genesis]);
        assert_eq!(code, 0, "{output}");
        assert_eq!(
            output,
            client.text("/log/policy"),
            "the server's policy is the governance configuration's"
        );
        std::fs::write(&policy, output).expect("a file");
        let shown = receipt.display().to_string();
        let policy = policy.display().to_string();
        let (code, report) = self.staff.replay(&["receipt", &shown, "--policy", &policy]);
        assert_eq!(code, 0, "{report}");
        (receipt, report)
    }

    fn reconcile(&mut self) {
        self.server.reconcile(&self.staff.institution.officer.id);
        self.restart_server(|_| ());
    }

    fn assert_reconciles(&mut self, network: Network) {
        let client = self.staff.security_officer();
        let balance_deposits = || client.list::<Deposit>("/deposits?origin=balance").len();
        let credited_before = balance_deposits();
        self.reconcile();
        let last = |status: &Value| {
            let mut comparisons = status["comparisons"].as_array()?.iter();
            let of_network =
                comparisons.find(|comparison| comparison["subject"] == network.name())?;
            of_network["compared_at"].as_str().map(str::to_owned)
        };
        // A discrepancy is recorded once two comparisons in a row have found it.
        let once = client.wait("/reconciliation", TIMEOUT, |status| last(status).is_some());
        let status = client.wait("/reconciliation", TIMEOUT, |status| last(status) != last(&once));
        assert_eq!(status["surpluses"], json!([]), "{network} has more than the log");
        assert_eq!(balance_deposits(), credited_before, "{network} had more than the log");
        let discrepancies = client.list::<DiscrepancyRow>("/discrepancies");
        let kinds: Vec<_> = discrepancies.into_iter().map(|row| row.kind).collect();
        assert!(kinds.is_empty(), "the log and {network} differ: {kinds:?}");
    }
}

/// Returns the audit controls' results, once they cover the whole log as it is now.
pub fn current_controls(demo: &DemoStaff) -> Value {
    let api = demo.staff.auditor();
    let head = Some(api.log_head());
    let is_current = |report: &Value| report["log"]["after"]["size"].as_u64() >= head;
    api.wait("/controls", 2 * TIMEOUT, is_current)["controls"].take()
}
