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

mod charter;
pub mod charter_spec;
mod follow;
mod ledger;
mod log;
mod policy;
pub mod policy_file;
pub mod rehearsal;
mod report;
mod reserves;
mod resumption;
mod token;

pub use charter::{CharterCommand, Draft, FoundInstitution, Sign};
pub use follow::follow;
pub use ledger::LedgerCommand;
pub use log::{LogArguments, StateArguments};
pub use policy::PolicyCommand;
pub use report::{ReportCommand, ReportExport};
pub use reserves::{ReservesCommand, ReservesExport, ServerFiles};
pub use token::{TokenCommand, TokenIssue};

use std::{fs, path::PathBuf};

use anyhow::{Result, anyhow};
use clap::{Args, Parser, Subcommand};
use serde_json::json;
use strongroom_api::{
    access::{Invitation, Program},
    config::Config,
    names::{self, Names},
};
use strongroom_client::{
    Approve, DifferenceCommand, KeyCommand, LabelCommand, LightningCommand, PriceCommand,
    PsbtCommand, Say, SignerCommand, VisitCommand, WalletCommand, cant_read, wait_for,
};
use strongroom_compliance::{ComplianceCommand, ObserveCommand};
use strongroom_domain::Refusal;
use strongroom_secrets::{Existing, LogOutput, read_new_passphrase, write_durably};
use strongroom_server::data_directory::DataDirectory;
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
    /// Create a server's data directory with its keys. Prints their public parts.
    Init(Init),
    /// Create an invitation with which a person signs in for the first time. Prints its hash, which the
    /// charter or a proposal must contain.
    Invite(Invite),
    /// Say what people are called on the server's pages. The log has only their ids.
    Names(StoreNames),
    /// Approval keys of people, and changes of the signers that hold a custody key.
    #[command(subcommand)]
    Key(KeyCommand),
    /// Write, sign and record the charter, with which a log begins.
    #[command(subcommand)]
    Charter(CharterCommand),
    /// Copy, back up and recover the log. Stop the server first, except for `backup` and `export`.
    #[command(subcommand)]
    Ledger(LedgerCommand),
    /// Quarantine, release, enrol and retire signers.
    #[command(subcommand)]
    Signer(SignerCommand),
    /// Create, list and revoke API tokens. The server can run meanwhile.
    #[command(subcommand)]
    Token(TokenCommand),
    /// Replace wallets, and export descriptors of multisig wallets.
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
            Self::Init(init) => init.run(say),
            Self::Invite(invite) => invite.run(say),
            Self::Names(names) => names.run(say),
            Self::Key(key) => key.run(say),
            Self::Charter(charter) => charter.run(say),
            Self::Ledger(ledger) => {
                tracing();
                ledger.run(say)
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
pub struct Init {
    /// The directory to create, with mode 0700.
    #[arg(long)]
    pub data: PathBuf,
    /// File with the passphrase that encrypts the server's keys. Its mode must be 0600.
    #[arg(long)]
    pub passphrase_file: PathBuf,
}

impl Init {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let passphrase = read_new_passphrase(&self.passphrase_file)?;
        say.json(&DataDirectory::create(&self.data, &passphrase)?)
    }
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
    /// A JSON file with a name for each person's id: {"0193…": "Anna Keller"}. It replaces all names, so whoever
    /// isn't in it has none any more. Delete the file afterwards.
    pub file: PathBuf,
    /// The server's data directory. The server can run meanwhile.
    #[arg(long)]
    pub data: PathBuf,
    // The names are beside the log.
    #[command(flatten)]
    pub log: LogArguments,
    /// File with the passphrase that encrypts the server's keys.
    #[arg(long)]
    pub passphrase_file: PathBuf,
}

impl StoreNames {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let unreadable = |reason| cant_read(&self.file, reason);
        let json = fs::read(&self.file).map_err(|error| unreadable(error.to_string()))?;
        let people: Names = serde_json::from_slice(&json).map_err(|error| {
            unreadable(format!("expected a JSON object with a name for each person's id: {error}"))
        })?;
        let directory = DataDirectory::open(&self.data)?;
        wait_for(async {
            let state = self.log.state(&directory, &self.passphrase_file).await?;
            names::replace(&state, &people).await?;
            anyhow::Ok(())
        })?;
        say.json(&json!({ "names": people.len() }))
    }
}

#[derive(Args)]
pub struct Serve {
    /// The configuration file (TOML).
    #[arg(long, default_value = "strongroom.toml")]
    pub config: PathBuf,
}

impl Serve {
    pub fn run(&self) -> Result<()> {
        let config = Config::read(&self.config)?;
        config.log.init();
        // Unlike other commands, a server uses all processors.
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
        let runtime = runtime.map_err(|error| anyhow!("can't start the runtime: {error}"))?;
        Ok(runtime.block_on(strongroom_server::until_told(config))?)
    }
}
