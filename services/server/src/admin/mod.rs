//! The commands of `strongroom-server`: running the server, and the administration that needs its files.
//!
//! Secrets come from files, because arguments and the environment are visible to other users.

mod backtest;
mod backup;
mod check;
mod config_file;
mod genesis;
mod governance_spec;
mod hardening;
mod identity;
mod log;
mod log_command;
mod policy;
mod report;
mod rescan;
mod reserves;
mod rollback;
mod setup;
mod token;

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::{Result, anyhow};
use clap::{Args, Parser, Subcommand};
use serde::Deserialize;
use serde_json::json;
use strongroom_api::names::{self, Contact, Contacts};
use strongroom_cli::{CliOutput, explain_refusal, log_warnings, read_json, wait_for};
use strongroom_domain::{UserId, policy::Label};
use strongroom_store::OpenError;

use config_file::ServerConfigFile;

/// Run and administer the Strongroom custody server.
#[derive(Parser)]
#[command(name = "strongroom-server", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
pub struct ServerArguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Write a new server's configuration, governance and policy, and create its keys.
    Setup(setup::ServerSetup),
    /// Try everything that the server needs, and say what to do.
    Check(check::ServerCheck),
    /// Store users' names for the server's pages, and their e-mail addresses. The log has only their ids.
    Names(StoreNames),
    /// Draft and record the log's genesis entry.
    #[command(subcommand)]
    Genesis(genesis::GenesisCommand),
    /// Copy, export and recover the log. Stop the server first, except for `export`.
    #[command(subcommand)]
    Log(log_command::LogCommand),
    /// Give the server new keys or a new passphrase, such as after a breach.
    #[command(subcommand)]
    Identity(identity::IdentityCommand),
    /// Back up the log, the server's state, its keys and its configuration. The server can run meanwhile.
    Backup(backup::BackUpServer),
    /// Fill what is empty from a backup, and get later entries from the signers. Never overwrites anything.
    Restore(backup::RestoreServer),
    /// Search a network's old blocks for deposits again. No deposit is credited twice. The server can run meanwhile.
    Rescan(rescan::Rescan),
    /// Create, list and revoke API tokens. The server can run meanwhile.
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Export proofs of reserves, and hide their totals.
    #[command(subcommand)]
    Reserves(reserves::ReservesCommand),
    /// Write evidence for auditors.
    #[command(subcommand)]
    Report(report::ReportCommand),
    /// Show the policy, and check a new one against the log.
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    /// Run the server until SIGTERM or SIGINT.
    Serve(ServerConfigFile),
}

impl ServerArguments {
    /// Runs the command. Its error is a message for the administrator.
    pub fn run(self, stdout: &mut CliOutput<'_>) -> Result<()> {
        if matches!(self.command, Command::Log(_) | Command::Restore(_)) {
            log_warnings();
        }
        self.command.run(stdout).map_err(|error| {
            if error.is::<OpenError>() {
                anyhow!("can't open the log: {error}")
            } else {
                explain_refusal(error)
            }
        })
    }
}

impl Command {
    fn run(self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Setup(setup) => setup.run(stdout),
            Self::Check(check) => check.run(stdout),
            Self::Names(names) => names.run(stdout),
            Self::Genesis(genesis) => genesis.run(stdout),
            Self::Log(command) => command.run(stdout),
            Self::Identity(identity) => identity.run(stdout),
            Self::Backup(backup) => backup.run(stdout),
            Self::Restore(restore) => restore.run(stdout),
            Self::Rescan(rescan) => rescan.run(stdout),
            Self::Token(token) => token.run(stdout),
            Self::Reserves(reserves) => reserves.run(stdout),
            Self::Report(report) => report.run(stdout),
            Self::Policy(policy) => policy.run(stdout),
            Self::Serve(config) => serve(&config),
        }
    }
}

#[derive(Args)]
struct StoreNames {
    /// A JSON file with a name for each user's id: {"0193…": "Anna Keller"}. A user keeps their e-mail address,
    /// unless they have {"name": …, "email": …} there. A user who isn't in the file loses both.
    /// Delete it afterwards.
    file: PathBuf,
    #[command(flatten)]
    config: ServerConfigFile,
}

/// A user in the file of `strongroom-server names`.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a name, or `name` and `email`, for each user's id")]
enum NameOrContact {
    Name(Label),
    Contact(Contact),
}

impl StoreNames {
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let users: BTreeMap<UserId, NameOrContact> = read_json(&self.file)?;
        let config = self.config.read()?;
        let replace = |contacts: &mut Contacts| {
            contacts.retain(|user, _| users.contains_key(user));
            for (user, entry) in &users {
                let contact = contacts.entry(*user).or_default();
                match entry {
                    NameOrContact::Name(name) => contact.name = Some(name.clone()),
                    NameOrContact::Contact(new_contact) => contact.clone_from(new_contact),
                }
            }
        };
        wait_for(async {
            let state = log::server_state(&config).await?;
            names::change(&state, replace).await?;
            anyhow::Ok(())
        })?;
        stdout.json(&json!({ "names": users.len() }))
    }
}

fn serve(config_file: &ServerConfigFile) -> Result<()> {
    let config = config_file.read()?;
    config.log.init();
    // Unlike other commands, a server uses all processors.
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|error| anyhow!("can't start the runtime: {error}"))?;
    Ok(runtime.block_on(crate::until_told(config))?)
}
