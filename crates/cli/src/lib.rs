//! The program `strongroom`: the list of its commands, and those that work on a server's files or on policy
//! files. Commands that only talk to a server are in [`strongroom_client`], and those of the compliance server in
//! [`strongroom_compliance`].
//!
//! Secrets come from files, because arguments and the environment are visible to others.
//!
//! # Example
//!
//! ```
//! use clap::Parser as _;
//! use strongroom_cli::Arguments;
//! use strongroom_client::Say;
//!
//! // Checks that a policy decides as the examples beside it expect.
//! let policy = "src/policy_file/tests/full.toml";
//! let arguments = Arguments::try_parse_from(["strongroom", "policy", "test", policy])?;
//! let mut answer = Vec::new();
//! arguments.run(&mut Say::to(&mut answer))?;
//! assert!(String::from_utf8(answer)?.contains("all met"));
//! # Ok::<(), anyhow::Error>(())
//! ```
//!
//! # Where to start
//!
//! - [`Arguments`]: all commands.
//! - [`follow()`]: approves what the accounting system has ordered.

mod backup;
mod card;
mod charter;
mod charter_spec;
mod check;
mod config_file;
mod demo;
mod follow;
mod hardening;
mod identity;
mod ledger;
mod log;
mod policy;
mod policy_file;
mod rehearsal;
mod report;
mod rescan;
mod reserves;
mod resumption;
mod setup;
mod token;

pub use follow::follow;

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::{Result, anyhow};
use clap::{Args, Parser, Subcommand};
use serde::Deserialize;
use serde_json::json;
use strongroom_api::names::{self, Contact, Contacts};
use strongroom_client::{
    Approve, KeyCommand, LightningCommand, PriceCommand, PsbtCommand, Say, SignerCommand,
    VisitCommand, WalletCommand, WithUserConfig, read_json, wait_for,
};
use strongroom_credentials::{Invitation, Program};
use strongroom_domain::{PersonId, Refusal, policy::Label};
use strongroom_secrets::{Existing, LogOutput, write_durably};
use strongroom_store::OpenError;

use config_file::ServerConfigFile;

/// Strongroom keeps digital assets for clients, and pays out only what enough people have approved.
#[derive(Parser)]
#[command(name = "strongroom", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Write a new server's configuration, charter and policy, and create its keys.
    Setup(setup::ServerSetup),
    /// Try everything that the server needs, and say what to do.
    Check(check::ServerCheck),
    /// Prepare your own computer for approving.
    #[command(subcommand)]
    Approver(card::ApproverCommand),
    /// Create an invitation with which a person signs in for the first time. Prints its hash, which the
    /// charter or a proposal must contain.
    Invite(Invite),
    /// Store people's names for the server's pages, and their e-mail addresses. The log has only their ids.
    Names(StoreNames),
    /// Approval keys of people, and changes of the signers that hold a custody key.
    Key(WithUserConfig<KeyCommand>),
    /// Write, sign and record the charter, with which a log begins.
    #[command(subcommand)]
    Charter(charter::CharterCommand),
    /// Copy, export and recover the log. Stop the server first, except for `export`.
    #[command(subcommand)]
    Ledger(ledger::LedgerCommand),
    /// Give the server new keys or a new passphrase, such as after a break-in.
    #[command(subcommand)]
    Identity(identity::IdentityCommand),
    /// Back up the log, the server's state, its keys and its configuration. The server can run meanwhile.
    Backup(backup::BackUpServer),
    /// Fill what is empty from a backup, and get later entries from the signers. Never overwrites anything.
    Restore(backup::RestoreServer),
    /// Search a network's old blocks for deposits again. No deposit is credited twice. The server can run meanwhile.
    Rescan(rescan::Rescan),
    /// Quarantine, release, enrol and retire signers.
    Signer(WithUserConfig<SignerCommand>),
    /// Create, list and revoke API tokens. The server can run meanwhile.
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Create and replace wallets, ask for payments, and export descriptors of multisig wallets.
    Wallet(WithUserConfig<WalletCommand>),
    /// Show what the institution's own Lightning node can pay, and open and close its channels.
    Lightning(WithUserConfig<LightningCommand>),
    /// Carry transactions of multisig wallets to cosigners without a network, and back.
    Psbt(WithUserConfig<PsbtCommand>),
    /// Carry the log to signers without a network, and their answers back.
    Visit(WithUserConfig<VisitCommand>),
    /// Prove that wallets hold what clients are owed.
    #[command(subcommand)]
    Reserves(reserves::ReservesCommand),
    /// Write evidence for auditors.
    #[command(subcommand)]
    Report(report::ReportCommand),
    /// Sign prices.
    #[command(subcommand)]
    Price(PriceCommand),
    /// Check and try out policies before people approve them.
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    /// Show a proposal, and sign your answer.
    Approve(Approve),
    /// Run the server until SIGTERM or SIGINT.
    Serve(ServerConfigFile),
    /// Run a whole institution on this machine, with withdrawals on test chains. Needs the package strongroom-demo.
    Demo(demo::Demo),
}

impl Arguments {
    pub fn run(self, say: &mut Say<'_>) -> Result<()> {
        if matches!(
            self.command,
            Command::Ledger(_) | Command::Restore(_) | Command::Price(_) | Command::Approve(_)
        ) {
            tracing();
        }
        // The texts of these two errors are written to continue a sentence.
        self.command.run(say).map_err(|error| {
            if error.is::<Refusal>() {
                anyhow!("refused by the rule {error}")
            } else if error.is::<OpenError>() {
                anyhow!("can't open the log: {error}")
            } else {
                error
            }
        })
    }
}

impl Command {
    fn run(self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Setup(setup) => setup.run(say),
            Self::Check(check) => check.run(say),
            Self::Approver(card::ApproverCommand::New(new)) => new.run(say),
            Self::Invite(invite) => invite.run(say),
            Self::Names(names) => names.run(say),
            Self::Key(key) => key.command.run(&key.config, say),
            Self::Charter(charter) => charter.run(say),
            Self::Ledger(ledger) => ledger.run(say),
            Self::Identity(identity) => identity.run(say),
            Self::Backup(backup) => backup.run(say),
            Self::Restore(restore) => restore.run(say),
            Self::Rescan(rescan) => rescan.run(say),
            Self::Signer(signer) => signer.command.run(&signer.config, say),
            Self::Token(token) => token.run(say),
            Self::Wallet(wallet) => wallet.command.run(&wallet.config, say),
            Self::Lightning(lightning) => lightning.command.run(&lightning.config, say),
            Self::Psbt(psbt) => psbt.command.run(&psbt.config, say),
            Self::Visit(visit) => visit.command.run(&visit.config, say),
            Self::Reserves(reserves) => reserves.run(say),
            Self::Report(report) => report.run(say),
            Self::Price(PriceCommand::Follow(prices)) => prices.run(),
            Self::Policy(policy) => policy.run(say),
            Self::Approve(approve) if approve.follow => wait_for(follow(&approve)),
            Self::Approve(approve) => approve.run(say),
            Self::Demo(demo) => demo.run(),
            Self::Serve(config) => serve(&config),
        }
    }
}

/// Logs warnings to standard error, for commands that have no configuration.
fn tracing() {
    let filter = tracing_subscriber::EnvFilter::new("warn");
    // Tests run several commands in one process. Only the first one can start logging.
    let _ = tracing_subscriber::fmt().with_env_filter(filter).with_writer(|| LogOutput).try_init();
}

#[derive(Args)]
struct Invite {
    /// Where to write the invitation to the custody server: a new file, with mode 0600.
    #[arg(long)]
    out: PathBuf,
    /// Where to write the person's invitation to the compliance server, if they need one.
    #[arg(long)]
    compliance_out: Option<PathBuf>,
}

impl Invite {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let [custody, compliance] = Invitation::pair();
        let out = self.compliance_out.as_ref().map(|out| (out, &compliance));
        for (out, invitation) in out.into_iter().chain([(&self.out, &custody)]) {
            let line = zeroize::Zeroizing::new(format!("{}\n", invitation.text().expose()));
            write_durably(out, line.as_bytes(), Existing::Keep)?;
        }
        say.json(&json!({ "invitation_sha256": custody.hash(Program::Custody) }))
    }
}

#[derive(Args)]
struct StoreNames {
    /// A JSON file with a name for each person's id: {"0193…": "Anna Keller"}. A person keeps their e-mail address,
    /// unless they have {"name": …, "email": …} there. Whoever isn't in the file loses both. Delete it afterwards.
    file: PathBuf,
    #[command(flatten)]
    config: ServerConfigFile,
}

/// A person in the file of `strongroom names`.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a name, or `name` and `email`, for each person's id")]
enum NameOrContact {
    Name(Label),
    Contact(Contact),
}

impl StoreNames {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let people: BTreeMap<PersonId, NameOrContact> = read_json(&self.file)?;
        let config = self.config.read()?;
        let replace = |contacts: &mut Contacts| {
            contacts.retain(|person, _| people.contains_key(person));
            for (person, entry) in &people {
                let contact = contacts.entry(*person).or_default();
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
        say.json(&json!({ "names": people.len() }))
    }
}

fn serve(config_file: &ServerConfigFile) -> Result<()> {
    let config = config_file.read()?;
    config.log.init();
    // Unlike other commands, a server uses all processors.
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|error| anyhow!("can't start the runtime: {error}"))?;
    Ok(runtime.block_on(strongroom_server::until_told(config))?)
}
