//! `report`: collects evidence for auditors. It never judges whether a standard is met. With the same log
//! and options, everybody gets the same files, so auditors can compare theirs with the institution's.

use crate::output::{Output, Progress, print_line, print_result};
use crate::pins::{LogArguments, Pins};
use clap::Args;
use std::path::{Path, PathBuf};
use strongroom_domain::{
    Digest, PersonId, Refusal, Timestamp, approval_key::Evidence as ApprovalEvidence,
    charter::CharterInForce, statement,
};
use strongroom_ledger::EntryRef;
use strongroom_projections::evidence::{
    Evidence, Period, ReportSignature, Standard, parse_moment, read_controls,
};
use strongroom_replay::{Fault, Finding, Verifier, walk_all};

/// Evidence from a log.
#[derive(Args)]
pub(crate) struct Report {
    #[command(flatten)]
    place: LogArguments,
    /// The first day, such as 2026-01-01. Days are in UTC.
    #[arg(long, value_name = "DATE", value_parser = parse_moment)]
    from: Timestamp,
    /// The day after the last one.
    #[arg(long, value_name = "DATE", value_parser = parse_moment)]
    to: Timestamp,
    /// Only controls of this standard: soc2, iso27001, fips140, gdpr or aml.
    #[arg(long)]
    standard: Option<Standard>,
    /// The folder with the controls that the institution used.
    #[arg(long, default_value = "docs/audit/controls")]
    controls: PathBuf,
    /// A text that chooses the samples: take one of your own. Default: the log's root at the end of the period.
    #[arg(long)]
    seed: Option<String>,
    /// The folder to create for the report.
    #[arg(long)]
    out: PathBuf,
    /// The institution's `report.signature`: says who signed this very report.
    #[arg(long, value_name = "FILE")]
    signature: Option<PathBuf>,
    #[command(flatten)]
    pins: Pins,
}

fn unreadable(error: &dyn ToString) -> Finding {
    Finding::of(Fault::Unreadable, error.to_string())
}

impl Report {
    pub(crate) fn run(&self, output: &Output) -> Result<u8, Finding> {
        let expected = self.pins.expected()?;
        let (controls, errors) = read_controls(&self.controls);
        if let Some(error) = errors.first() {
            return Err(unreadable(error));
        }
        let period = Period { from: self.from, to: self.to };
        let mut evidence = Evidence::new(period).map_err(|error| unreadable(&error))?;
        let source = self.place.open()?;
        let progress = Progress::of(source.length());
        let mut verifier = Verifier::new(expected);
        walk_all(source, &mut verifier, |checked| {
            let entry = EntryRef::parse(&checked.pair.entry);
            let actor = entry.map_err(|error| unreadable(&error))?.actor;
            progress.at(checked.recorded.head.position.get());
            evidence.push(checked.recorded, actor).map_err(|error| unreadable(&error))
        })?;
        progress.end();
        let report = evidence.report(controls, self.standard, self.seed.clone());
        let report = report.map_err(|error| unreadable(&error))?;
        let digest = report.write(&self.out).map_err(|error| unreadable(&error))?;
        let violation = |refusal: Refusal| Finding::of(Fault::Violation, refusal.to_string());
        let charter = verifier.state().charter.in_force().map_err(violation)?;
        let signed_by =
            self.signature.as_deref().map(|path| person_who_signed(path, charter, digest));
        let signed_by = signed_by.transpose()?;
        if output.json {
            print_result(&serde_json::json!({ "sha256": digest, "signed_by": signed_by }));
        } else {
            print_line(&format!("report        {}, SHA-256 {digest}", self.out.display()));
            if let Some(person) = signed_by {
                print_line(&format!("signed by     {person}"));
            }
            output.warn_if_unpinned(&expected);
        }
        Ok(0)
    }
}

/// Returns the person whose key signed the report.
fn person_who_signed(
    path: &Path,
    charter: &CharterInForce,
    report: Digest,
) -> Result<PersonId, Finding> {
    let bytes = std::fs::read(path).map_err(|error| unreadable(&error))?;
    let signed: ReportSignature =
        serde_json::from_slice(&bytes).map_err(|error| unreadable(&error))?;
    let evidence = ApprovalEvidence::Signature { signature: signed.signature };
    let people = charter.people.values();
    let mut key_owners = people.filter(|person| person.approval_keys.contains(&signed.key));
    let is_valid = signed.key.verify(&statement::evidence(charter.log, report), &evidence);
    match key_owners.next() {
        Some(person) if is_valid => Ok(person.id),
        Some(_) => Err(Finding::of(Fault::BadSignature, "the signature is for another report")),
        // A signature has no date, so a key that was removed could have been stolen, and have signed since.
        None => Err(Finding::of(
            Fault::BadSignature,
            "nobody in the charter has this key at the end of this log: if it was removed after it signed, \
             check an export from before its removal",
        )),
    }
}
