//! `report`: collects evidence for auditors, without judging whether a standard is met. The same
//! log and options always produce the same files, so auditors can compare theirs with the
//! institution's.

use crate::output::{CommandOutput, print_line, warn_if_unpinned};
use crate::pins::PinnedLog;
use clap::Args;
use std::path::{Path, PathBuf};
use strongroom_domain::{
    Digest, Timestamp, UserId, approval_key::VoteEvidence as ApprovalEvidence, approval_message,
    governance::ActiveGovernance,
};
use strongroom_projections::evidence::{
    AuditEvidence, Period, ReportSignature, Standard, parse_moment, read_controls, write_report,
};
use strongroom_replay::{Fault, LogFinding};

/// Evidence from a log.
#[derive(Args)]
pub(crate) struct Report {
    #[command(flatten)]
    log: PinnedLog,
    /// The first day of the period, such as 2026-01-01 (UTC).
    #[arg(long, value_name = "DATE", value_parser = parse_moment)]
    from: Timestamp,
    /// The day after the period ends (UTC).
    #[arg(long, value_name = "DATE", value_parser = parse_moment)]
    to: Timestamp,
    /// Run only the controls of this standard: soc2, iso27001, fips140, gdpr, aml, ccss or dora.
    #[arg(long)]
    standard: Option<Standard>,
    /// The directory with the controls that the institution used. Default: the standard controls.
    #[arg(long, value_name = "DIRECTORY")]
    controls: Option<PathBuf>,
    /// The seed for sampling. Auditors should choose their own. Default: the log's root hash at the
    /// end of the period.
    #[arg(long)]
    seed: Option<String>,
    /// The directory to create for the report.
    #[arg(long)]
    out: PathBuf,
    /// The institution's `report.signature` file, to verify who signed this exact report.
    #[arg(long, value_name = "FILE")]
    signature: Option<PathBuf>,
}

impl Report {
    pub(crate) fn run(&self, output: &CommandOutput) -> Result<u8, LogFinding> {
        let (controls, errors) = read_controls(self.controls.as_deref());
        if let Some(error) = errors.first() {
            return Err(LogFinding::unreadable(error));
        }
        let period = Period { from: self.from, to: self.to };
        let mut evidence = AuditEvidence::new(period).map_err(LogFinding::unreadable)?;
        let verifier = self.log.walk_all(|checked| {
            evidence.push(checked.recorded, checked.actor()).map_err(LogFinding::unreadable)
        })?;
        let report = evidence.report(controls, self.standard, self.seed.clone());
        let report = report.map_err(LogFinding::unreadable)?;
        let digest = write_report(&report, &self.out).map_err(LogFinding::unreadable)?;
        let governance = verifier.governance()?;
        let signed_by =
            self.signature.as_deref().map(|path| user_who_signed(path, governance, digest));
        let signed_by = signed_by.transpose()?;
        output.print(&serde_json::json!({ "sha256": digest, "signed_by": signed_by }), || {
            print_line(&format!("report        {}, SHA-256 {digest}", self.out.display()));
            if let Some(user) = signed_by {
                print_line(&format!("signed by     {user}"));
            }
            warn_if_unpinned(&self.log.pins);
        });
        Ok(0)
    }
}

/// Returns the user whose key signed the report.
fn user_who_signed(
    path: &Path,
    governance: &ActiveGovernance,
    report: Digest,
) -> Result<UserId, LogFinding> {
    let bytes = std::fs::read(path).map_err(LogFinding::unreadable)?;
    let signed: ReportSignature = serde_json::from_slice(&bytes).map_err(LogFinding::unreadable)?;
    let evidence = ApprovalEvidence::Signature { signature: signed.signature };
    let users = governance.users.values();
    let mut key_owners = users.filter(|user| user.approval_keys.contains(&signed.key));
    let is_valid =
        signed.key.verify(&approval_message::evidence(governance.log, report), &evidence);
    match key_owners.next() {
        Some(user) if is_valid => Ok(user.id),
        Some(_) => {
            Err(LogFinding::from_fault(Fault::BadSignature, "the signature is for another report"))
        }
        // Signatures are undated, so a removed key could have been stolen and used since its
        // removal.
        None => Err(LogFinding::from_fault(
            Fault::BadSignature,
            "no user in the governance configuration has this key at the end of this log: if it was removed after it signed, \
             check an export from before its removal",
        )),
    }
}
