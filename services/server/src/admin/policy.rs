//! `strongroom-server policy`: the policy commands that need the log.

use std::path::PathBuf;

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;
use strongroom_cli::policy::read_policy;
use strongroom_terminal::{CliOutput, Lines, counted};

use super::{ServerConfigFile, backtest::backtest, log};

#[derive(Subcommand)]
pub(crate) enum PolicyCommand {
    /// List past requests that a policy would decide differently.
    #[command(after_help = "Example:\n  strongroom-server policy backtest policy.toml")]
    Backtest {
        /// The policy file.
        policy: PathBuf,
        #[command(flatten)]
        config: ServerConfigFile,
    },
}

impl PolicyCommand {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let Self::Backtest { policy, config } = self;
        let policy = read_policy(policy, 1)?;
        let mut requests = 0_u64;
        let mut differing = Vec::new();
        let verified = log::walk(&config.read()?, |before, recorded, _| {
            let Some(result) = backtest(&policy, before, recorded) else { return Ok(()) };
            requests += 1;
            differing.extend(Some(result).filter(|result| !result.differences.is_empty()));
            Ok(())
        })?;
        let position = verified.head().position;
        let lines = differing.iter().map(|result| {
            format!("{}\n    {}\n", result.request, result.differences.join("\n    "))
        });
        let text = format!(
            "{}{} of {} up to entry {position} would have been decided differently",
            lines.collect::<Vec<_>>().concat(),
            differing.len(),
            counted(requests, "request"),
        );
        stdout.report(
            &json!({ "requests": requests, "position": position, "differing": differing }),
            Lines::split(text),
        )
    }
}
