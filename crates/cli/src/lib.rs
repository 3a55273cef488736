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
//! - [`charter_spec`]: reads the charter with which a log begins.
//! - [`follow()`]: approves what the accounting system has ordered.
//! - [`policy_file`]: reads and writes policies as text.
//! - [`rehearsal`]: tries a policy on past requests.

mod backup;
mod card;
mod charter;
pub mod charter_spec;
mod check;
mod config_file;
mod demo;
mod follow;
mod identity;
mod ledger;
mod log;
mod policy;
pub mod policy_file;
pub mod rehearsal;
mod report;
mod reserves;
mod resumption;
mod setup;
mod token;

pub use charter::{CharterCommand, Draft, FoundInstitution, Sign};
pub use config_file::ServerConfigFile;
pub use follow::follow;
pub use ledger::LedgerCommand;
pub use policy::PolicyCommand;
pub use report::{ReportCommand, ReportExport};
pub use reserves::{ReservesCommand, ReservesExport};
pub use token::{TokenCommand, TokenIssue};

use std::{collections::BTreeMap, fs, path::PathBuf};

use anyhow::{Result, anyhow};
use clap::{Args, Parser, Subcommand};
use serde::Deserialize;
use serde_json::json;
use strongroom_api::{
    access::{Invitation, Program},
    names::{self, Contact, Contacts},
};
use strongroom_client::{
    Approve, DifferenceCommand, KeyCommand, LabelCommand, LightningCommand, PriceCommand,
    PsbtCommand, Say, SignerCommand, VisitCommand, WalletCommand, cant_read, wait_for,
};
use strongroom_compliance::{ComplianceCommand, ObserveCommand};
use strongroom_domain::{PersonId, Refusal, policy::Label};
use strongroom_secrets::{Existing, LogOutput, write_durably};
use strongroom_store::OpenError;

/// Strongroom keeps digital assets for clients, and pays out only what enough people have approved.
#[derive(Parser)]
#[command(name = "strongroom", version)]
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
    #[command(subcommand)]
    Key(KeyCommand),
    /// Write, sign and record the charter, with which a log begins.
    #[command(subcommand)]
    Charter(CharterCommand),
    /// Copy, export and recover the log. Stop the server first, except for `export`.
    #[command(subcommand)]
    Ledger(LedgerCommand),
    /// Give the server new keys or a new passphrase, such as after a break-in.
    #[command(subcommand)]
    Identity(identity::IdentityCommand),
    /// Back up the log, the server's state, its keys and its configuration. The server can run meanwhile.
    Backup(backup::BackUpServer),
    /// Fill what is empty from a backup, and get later entries from the signers. Never overwrites anything.
    Restore(backup::RestoreServer),
    /// Quarantine, release, enrol and retire signers.
    #[command(subcommand)]
    Signer(SignerCommand),
    /// Create, list and revoke API tokens. The server can run meanwhile.
    #[command(subcommand)]
    Token(TokenCommand),
    /// Create and replace wallets, ask for payments, and export descriptors of multisig wallets.
    #[command(subcommand)]
    Wallet(WalletCommand),
    /// Show what the institution's own Lightning node can pay, and open and close its channels.
    #[command(subcommand)]
    Lightning(LightningCommand),
    /// Say what a wallet, a signer, a client or an account is called.
    Label(LabelCommand),
    /// Carry transactions of multisig wallets to cosigners without a network, and back.
    #[command(subcommand)]
    Psbt(PsbtCommand),
    /// Carry the log to signers without a network, and their answers back.
    #[command(subcommand)]
    Visit(VisitCommand),
    /// Credit clients with money that their wallets have, but the log doesn't.
    #[command(subcommand)]
    Difference(DifferenceCommand),
    /// Prove that wallets hold what clients are owed.
    #[command(subcommand)]
    Reserves(ReservesCommand),
    /// Write evidence for auditors.
    #[command(subcommand)]
    Report(ReportCommand),
    /// Sign prices.
    #[command(subcommand)]
    Price(PriceCommand),
    /// Check and try out policies before people approve them.
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Show a proposal, and sign your answer.
    Approve(Approve),
    /// Run the compliance server, and import sanctions lists.
    #[command(subcommand)]
    Compliance(ComplianceCommand),
    /// Compare the log with chain nodes of your own, and sign what is true, until SIGTERM or SIGINT.
    Observe(ObserveCommand),
    /// Run the server until SIGTERM or SIGINT.
    Serve(Serve),
    /// Run a whole institution on this machine, with withdrawals on test chains. Needs the package strongroom-demo.
    Demo(demo::Demo),
}

impl Arguments {
    pub fn run(self, say: &mut Say<'_>) -> Result<()> {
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
            Self::Approver(approver) => approver.run(say),
            Self::Invite(invite) => invite.run(say),
            Self::Names(names) => names.run(say),
            Self::Key(key) => key.run(say),
            Self::Charter(charter) => charter.run(say),
            Self::Ledger(ledger) => {
                tracing();
                ledger.run(say)
            }
            Self::Identity(identity) => identity.run(say),
            Self::Backup(backup) => backup.run(say),
            Self::Restore(restore) => {
                tracing();
                restore.run(say)
            }
            Self::Signer(signer) => signer.run(say),
            Self::Token(token) => token.run(say),
            Self::Wallet(wallet) => wallet.run(say),
            Self::Lightning(lightning) => lightning.run(say),
            Self::Label(label) => label.run(say),
            Self::Psbt(psbt) => psbt.run(say),
            Self::Visit(visit) => visit.run(say),
            Self::Difference(difference) => difference.run(say),
            Self::Reserves(reserves) => reserves.run(say),
            Self::Report(report) => report.run(say),
            Self::Price(price) => {
                tracing();
                price.run(say)
            }
            Self::Policy(policy) => policy.run(say),
            Self::Approve(approve) => {
                tracing();
                if approve.follow { wait_for(follow(&approve)) } else { approve.run(say) }
            }
            Self::Compliance(compliance) => compliance.run(say),
            Self::Observe(observe) => observe.run(),
            Self::Demo(demo) => demo.run(),
            Self::Serve(serve) => serve.run(),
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
pub struct Invite {
    /// Where to write the invitation to the custody server: a new file, with mode 0600.
    #[arg(long)]
    pub out: PathBuf,
    /// Where to write the person's invitation to the compliance server, if they need one.
    #[arg(long)]
    pub compliance_out: Option<PathBuf>,
}

impl Invite {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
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
pub struct StoreNames {
    /// A JSON file with a name for each person's id: {"0193…": "Anna Keller"}. A person keeps their e-mail address,
    /// unless they have {"name": …, "email": …} there. Whoever isn't in the file loses both. Delete it afterwards.
    pub file: PathBuf,
    #[command(flatten)]
    pub config: ServerConfigFile,
}

/// A person in the file of `strongroom names`.
#[derive(Deserialize)]
#[serde(untagged)]
enum NameOrContact {
    Name(Label),
    Contact(Contact),
}

impl StoreNames {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let unreadable = |reason| cant_read(&self.file, reason);
        let json = fs::read(&self.file).map_err(|error| unreadable(error.to_string()))?;
        let people: BTreeMap<PersonId, NameOrContact> =
            serde_json::from_slice(&json).map_err(|error| {
                unreadable(format!(
                    "expected a name, or `name` and `email`, for each person's id: {error}"
                ))
            })?;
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

#[derive(Args)]
pub struct Serve {
    #[command(flatten)]
    pub config: ServerConfigFile,
}

impl Serve {
    pub fn run(&self) -> Result<()> {
        let config = self.config.read()?;
        config.log.init();
        // Unlike other commands, a server uses all processors.
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
        let runtime = runtime.map_err(|error| anyhow!("can't start the runtime: {error}"))?;
        Ok(runtime.block_on(strongroom_server::until_told(config))?)
    }
}
