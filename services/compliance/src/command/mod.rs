//! The `strongroom-compliance` command line: runs the compliance server and manages its data.
//!
//! Personal data stays on this server. The custody server receives only signed results, such as
//! that a payment is clear.

mod cases;
mod init;
mod names;
mod order;
mod personal_data;
mod travel;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Parser, Subcommand};
use serde_json::json;
use strongroom_setup::{ServiceFiles, TrustArguments};
use strongroom_terminal::{CliOutput, OutputFormat, read_file};

use self::{
    cases::CaseCommand, init::ComplianceInit, personal_data::DataCommand, travel::TravelCommand,
};
use crate::{
    lists::import,
    server::{Config, serve},
};

/// Run the compliance server, and manage its data.
#[derive(Parser)]
#[command(name = "strongroom-compliance", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
pub struct ComplianceCommand {
    /// The compliance server's configuration file (TOML).
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        default_value = "/etc/strongroom/compliance.toml"
    )]
    config: PathBuf,
    #[command(subcommand)]
    topic: ComplianceTopic,
    #[command(flatten)]
    format: OutputFormat,
}

#[derive(Subcommand)]
enum ComplianceTopic {
    /// Create the key, configuration and enrollment file.
    ///
    /// On a terminal, it then waits for deployment.json, prompts for its fingerprint, and does what
    /// `trust` does. It never replaces a file, so you can run it again.
    #[command(after_help = "Example:\n  \
        strongroom-compliance init compliance --origin https://compliance.example")]
    Init(ComplianceInit),
    /// Follow the log that a deployment file names.
    ///
    /// Under systemd, the compliance server then starts.
    #[command(after_help = "Example:\n  \
        strongroom-compliance trust deployment.json --fingerprint FINGERPRINT")]
    Trust(TrustArguments),
    /// Run the compliance server until SIGTERM or SIGINT.
    #[command(after_help = "Example:\n  strongroom-compliance run")]
    Run,
    /// Import sanctions lists.
    #[command(subcommand)]
    Sanctions(ListsCommand),
    /// Add, export and erase personal data.
    #[command(subcommand)]
    Data(DataCommand),
    /// Manage Travel Rule data and address ownership proofs.
    #[command(subcommand)]
    TravelRule(TravelCommand),
    /// Export cases, attach files, and verify the access log.
    #[command(subcommand)]
    Case(CaseCommand),
}

#[derive(Subcommand)]
enum ListsCommand {
    /// Validate and import a sanctions list.
    ///
    /// The server loads it within a minute.
    #[command(after_help = "Example:\n  \
        strongroom-compliance sanctions import ofac-sdn sdn_advanced.xml")]
    Import {
        /// The list: `ofac-sdn`, `un`, `eu`, `uk` or `internal`.
        list: String,
        /// The list file, in its publisher's format. For `internal`, a CSV file with the columns
        /// `address` and `reason`.
        file: PathBuf,
    },
}

impl ComplianceCommand {
    /// Runs the selected command, writing its output to `stdout`.
    pub fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        stdout.set_format(self.format);
        let files = ServiceFiles::new("compliance", &self.config)?;
        let config = || files.require_trusted().and_then(|()| Config::read(&self.config));
        match &self.topic {
            ComplianceTopic::Init(init) => init.run(&files, stdout),
            ComplianceTopic::Trust(trust) => files.trust(trust)?.finish(stdout),
            ComplianceTopic::Run => serve(&config()?),
            ComplianceTopic::Data(data) => data.run(&self.config, stdout),
            ComplianceTopic::TravelRule(travel) => travel.run(&config()?, stdout),
            ComplianceTopic::Case(case) => case.run(&config()?, stdout),
            ComplianceTopic::Sanctions(ListsCommand::Import { list, file }) => {
                let read = import(&config()?.lists()?, list, &read_file(file)?)?;
                stdout.report_fields(&json!({
                    "sha256": read.sha256, "published": read.published,
                    "entries": read.entries.len(), "addresses": read.addresses().len(),
                    "partly_read": read.partial(),
                }))
            }
        }
    }
}
