//! The `strongroom-mirror` binary: a replica of the custody server that trusts nothing but the genesis
//! hash (decision 0082).
//!
//! # Where to start
//!
//! - `serve.rs`: starts the API over a verified copy of the log, which `follow.rs` maintains.
//! - `resume.rs`: ends a halt.
//! - `postgres/`: projects the log into PostgreSQL, for regulators and analysts.

mod check;
mod config;
mod config_file;
mod data_directory;
mod follow;
mod name_request;
mod outages;
mod output;
mod postgres;
mod reasons;
mod repeated_orders;
mod resume;
mod serve;

use std::{future::Future, process::ExitCode};

use anyhow::{Context as _, Result};
use clap::{Parser, Subcommand};
use strongroom_admin::{TokenCommand, TokenHost as _};
use strongroom_replay::LogFinding;
use strongroom_secrets::{Memory, harden};

use crate::{
    config_file::MirrorConfigFile,
    name_request::AskName,
    output::{note, print_line},
    postgres::PostgresCommand,
};

/// Verify an institution's log, and serve it through the API or in your own database.
#[derive(Parser)]
#[command(name = "strongroom-mirror", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Follow the log, and serve the API from its witnessed entries, until SIGTERM or SIGINT.
    Serve(MirrorConfigFile),
    /// Issue, list and revoke this mirror's API tokens.
    ///
    /// The mirror can keep running.
    #[command(subcommand)]
    Token(TokenCommand<MirrorConfigFile>),
    /// Check the configuration, the credential and the custody server, and suggest fixes.
    ///
    /// The mirror can keep running.
    Check(MirrorConfigFile),
    /// End a halt that was spurious, or that followed a quorum's rollback. Stop the mirror first.
    Resume {
        #[command(flatten)]
        config: MirrorConfigFile,
        /// Accept the rollback with this number, and abandon the entries that it undoes.
        ///
        /// Run the command without this option first: it describes the rollback.
        #[arg(long, value_name = "NUMBER")]
        accept_rollback: Option<u32>,
    },
    /// Verify the log into your own PostgreSQL database, and query it there.
    ///
    /// The exit codes are the same as for strongroom-replay.
    #[command(subcommand)]
    Postgres(PostgresCommand),
    /// Ask the institution to identify the client behind an account. The request is recorded in the
    /// log.
    AskName(AskName),
}

impl Command {
    fn run(self) -> Result<ExitCode> {
        match self {
            Self::Serve(config) => {
                let config = config.load()?;
                config.log.init();
                wait_for(serve::until_stopped(&config))?;
            }
            Self::Token(token) => print_line(&format!("{:#}", token.run()?))?,
            Self::Check(config) => wait_for(check::run(&config.load()?))?,
            Self::Resume { config, accept_rollback } => {
                wait_for(resume::run(&config.load()?, accept_rollback))?;
            }
            Self::Postgres(command) => return Ok(report(command.run())),
            Self::AskName(request) => return Ok(report(request.run())),
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Runs `work` on a new runtime that uses all cores.
fn wait_for(work: impl Future<Output = Result<()>>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.context("can't start the runtime")?.block_on(work)
}

/// Prints a finding, and returns the exit code that `strongroom-replay` has for it.
fn report(result: Result<(), LogFinding>) -> ExitCode {
    let Err(finding) = result else { return ExitCode::SUCCESS };
    note(&format!("FAULT {}: {finding}", finding.fault.name()));
    ExitCode::from(finding.fault.exit_code())
}

fn main() -> ExitCode {
    // Lock only secrets into memory. The caches are large and not secret.
    harden(Memory::Secrets);
    Arguments::parse().command.run().unwrap_or_else(|error| {
        note(&format!("error: {error:#}"));
        ExitCode::FAILURE
    })
}
