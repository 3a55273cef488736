//! `strongroom-server report`: generates evidence for auditors from the log alone.
//! `strongroom-replay report` reproduces it.
//!
//! A report has one result per *control*: a rule that must always hold, with queries that find its
//! population and its violations.

use std::fmt::Display;
use std::path::PathBuf;

use anyhow::{Result, anyhow, ensure};
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_api::config::Config;
use strongroom_cli::ExtraUserConfigFile;
use strongroom_domain::{Timestamp, approval_message};
use strongroom_projections::evidence::{
    AuditEvidence, Period, ReportSignature, Standard, parse_moment, read_controls, write_report,
};
use strongroom_secrets::{IfExists, write_durably};
use strongroom_service::clock;
use strongroom_terminal::{CliOutput, Lines, counted};

use crate::admin::{ServerConfigFile, config_file::check_output_directory, log::walk};

#[derive(Subcommand)]
pub(crate) enum ReportCommand {
    /// Validate the definitions of audit controls.
    #[command(after_help = "Example:\n  \
        strongroom-server report lint --controls /etc/strongroom/controls")]
    Lint {
        /// The directory of control definitions. Default: the standard controls.
        #[arg(long, value_name = "DIRECTORY")]
        controls: Option<PathBuf>,
    },
    /// Write a signed report, as JSON and as a printable page.
    #[command(after_help = "Example:\n  \
        strongroom-server report export --from 2026-01-01 --to 2026-04-01 --out /var/tmp/q1")]
    Export(ReportExport),
}

#[derive(Args)]
pub(crate) struct ReportExport {
    /// The first day of the period, such as 2026-01-01. Dates are in UTC.
    #[arg(long, value_name = "DATE", value_parser = parse_moment)]
    from: Timestamp,
    /// The day after the period ends.
    #[arg(long, value_name = "DATE", value_parser = parse_moment)]
    to: Timestamp,
    /// Include only this standard's controls: soc2, iso27001, fips140, gdpr, aml, ccss or dora.
    #[arg(long)]
    standard: Option<Standard>,
    /// The directory of control definitions. Default: the one in the server's configuration, or else
    /// the standard controls.
    #[arg(long, value_name = "DIRECTORY")]
    controls: Option<PathBuf>,
    /// The seed for selecting samples. Default: the log's root hash at the end of the period.
    #[arg(long)]
    seed: Option<String>,
    /// The directory to create for the report.
    #[arg(long)]
    out: PathBuf,
    #[command(flatten)]
    config: ServerConfigFile,
    // Supplies the approval key, whose signature shows who generated the report.
    #[command(flatten)]
    user_config: ExtraUserConfigFile,
}

impl ReportCommand {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Lint { controls } => {
                let (controls, errors) = read_controls(controls.as_deref());
                let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
                ensure!(errors.is_empty(), "{}", errors.join("\n"));
                let text =
                    format!("Checked {}, and found no errors.", counted(controls.len(), "control"));
                stdout.report(&json!({ "controls": controls.len() }), Lines::split(text))?;
                Ok(())
            }
            Self::Export(export) => export.run(stdout),
        }
    }
}

impl ReportExport {
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        if self.from >= self.to || self.to > clock::now() {
            return Err(not_written(
                "--from must be before --to, and --to must not be in the future",
            ));
        }
        let configured = || Some(Config::read(&self.config.config).ok()?.controls?.directory);
        let (controls, errors) =
            read_controls(self.controls.clone().or_else(configured).as_deref());
        if let Some(error) = errors.first() {
            return Err(not_written(error));
        }
        let key = self.user_config.read()?.approval_key()?;
        let config = self.config.read()?;
        check_output_directory(&self.out)?;
        let period = Period { from: self.from, to: self.to };
        let mut evidence = AuditEvidence::new(period).map_err(not_written)?;
        let verified = walk(&config, |_, recorded, actor| {
            evidence.push(recorded, actor).map_err(not_written)
        })?;
        let report = evidence.report(controls, self.standard, self.seed.clone());
        let report = report.map_err(not_written)?;
        let digest = write_report(&report, &self.out).map_err(not_written)?;
        let text = approval_message::evidence(verified.state().governance.in_force()?.log, digest);
        let signature = ReportSignature { key: key.public(), signature: key.sign(&text)? };
        let line = serde_json::to_vec(&signature)?;
        write_durably(&self.out.join("report.signature"), &line, IfExists::Keep)?;
        let text = format!("Wrote the report to {}. Its SHA-256 is {digest}.", self.out.display());
        stdout.report(&json!({ "directory": self.out, "sha256": digest }), Lines::split(text))
    }
}

fn not_written(reason: impl Display) -> anyhow::Error {
    anyhow!("the report wasn't written: {reason}")
}
