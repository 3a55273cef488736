//! `strongroom-server policy`: the policy commands that need the log.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use strongroom_cli::{
    policy::{print_findings, read_policy},
    policy_file,
};
use strongroom_terminal::CliOutput;

use super::{ServerConfigFile, backtest::backtest, log};

#[derive(Subcommand)]
pub(crate) enum PolicyCommand {
    /// Print the active policy in a form that you can edit and propose.
    Show(ServerConfigFile),
    /// Find unreachable rules, contradictions and gaps in a policy, given the current groups and
    /// observers.
    Lint(PolicyAndLog),
    /// Backtest a policy: list the past transfer requests that it would have decided differently.
    DryRun(PolicyAndLog),
}

impl PolicyCommand {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Show(config) => show(config, stdout),
            Self::Lint(files) => files.lint(stdout),
            Self::DryRun(files) => files.dry_run(stdout),
        }
    }
}

fn show(config: &ServerConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
    let state = log::state(&config.read()?)?;
    let policy = &state.governance.in_force()?.policy;
    stdout.text(&format!("# Version {} of the policy.\n", policy.version))?;
    stdout.text(&policy_file::write(policy)?)
}

#[derive(Args)]
pub(crate) struct PolicyAndLog {
    /// The policy file.
    policy: PathBuf,
    #[command(flatten)]
    config: ServerConfigFile,
}

impl PolicyAndLog {
    fn lint(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let policy = read_policy(&self.policy, 1)?;
        let state = log::state(&self.config.read()?)?;
        let governance = state.governance.in_force()?;
        print_findings(&policy, &governance.groups(), Some(governance.observers().count()), stdout)
    }

    fn dry_run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let policy = read_policy(&self.policy, 1)?;
        let mut requests = 0_u64;
        let mut differing = 0_u64;
        let verified = log::walk(&self.config.read()?, |before, recorded, _| {
            let Some(result) = backtest(&policy, before, recorded) else { return Ok(()) };
            requests += 1;
            if result.differences.is_empty() {
                return Ok(());
            }
            differing += 1;
            stdout.text(&format!("{}\n    {}\n", result.request, result.differences.join("\n    ")))
        })?;
        stdout.text(&format!(
            "{differing} of {requests} requests up to entry {} would have been decided differently\n",
            verified.head().position
        ))
    }
}
