//! The program `strongroom-regulator`. A supervisor runs it on a host of their own. It verifies the log of an
//! institution, fills a database with what it finds, and serves queries from there, even when the institution's server is
//! gone. It never writes to the log; only `ask-name` has the institution record a question.

mod database;
mod query;
mod receipt;
mod records;
mod schema;

use clap::{Args, Parser, Subcommand};
use database::Database;
use records::Records;
use serde_json::{Value, json};
use std::{
    io::{self, Write as _},
    path::PathBuf,
    process::ExitCode,
};
use strongroom_domain::{AccountId, Digest};
use strongroom_follower::{Client, Follower, Identity};
use strongroom_replay::{LogFinding, LogSource};
use strongroom_secrets::{outlive_terminal, read_secret_text};
use uuid::Uuid;

/// Verifies the log of an institution, and lets you query it in a database of your own.
///
/// Exit codes are those of strongroom-replay.
#[derive(Parser)]
#[command(name = "strongroom-regulator", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Follow an institution's server until SIGTERM or SIGINT: verify each new entry, and add it to the database.
    Follow {
        #[command(flatten)]
        login: Login,
        #[command(flatten)]
        log: Log,
    },
    /// Verify an export, and add its new entries to the database.
    Read {
        /// The export: a file, or a directory with segments.
        export: String,
        /// A checkpoint that witnesses have signed: a file. Without one there are no receipts.
        #[arg(long, value_name = "FILE")]
        checkpoint: Option<PathBuf>,
        #[command(flatten)]
        log: Log,
    },
    /// Run an SQL query and print the result as CSV.
    Query {
        /// The query. Begin with "SELECT * FROM status".
        sql: String,
        /// Query the state as of this log entry. Default: the newest.
        #[arg(long, value_name = "ENTRY")]
        at: Option<u64>,
        #[command(flatten)]
        place: Connection,
    },
    /// Write the receipt of an entry, which proves it to a third party: `strongroom-replay receipt`
    /// checks it.
    Receipt {
        /// The entry: the column `entry` of any row.
        entry: u64,
        #[command(flatten)]
        place: Connection,
    },
    /// Ask the institution who the client of an account is. The log will show the request.
    AskName {
        /// The account.
        account: AccountId,
        /// The reason, in 1 to 500 bytes. Omit personal data: it can never be deleted from the log.
        #[arg(long)]
        reason: String,
        #[command(flatten)]
        login: Login,
    },
}

// Where the institution's server is, and the token that it gave to its supervisor.
#[derive(Args)]
struct Login {
    /// The institution's server.
    #[arg(long, value_name = "URL")]
    server: String,
    /// File with your API token, for the role auditor or regulator. Its mode must be 0600.
    #[arg(long, value_name = "FILE")]
    token_file: PathBuf,
}

impl Login {
    fn open(&self) -> Result<Client, LogFinding> {
        let token = read_secret_text(&self.token_file).map_err(LogFinding::unreadable)?;
        Client::new(&self.server, Identity::Token(token)).map_err(LogFinding::unreadable)
    }
}

#[derive(Args)]
struct Connection {
    /// Your database: postgres://USER@HOST/DATABASE. Its password is in ~/.pgpass, as for psql.
    #[arg(long, value_name = "URL")]
    database: String,
}

#[derive(Args)]
struct Log {
    /// The hash of the log's first entry, as you know it from elsewhere. No other log is accepted.
    #[arg(long, value_name = "HASH")]
    genesis: Digest,
    #[command(flatten)]
    place: Connection,
}

impl Log {
    /// Verifies all that the database has.
    fn open(&self) -> Result<Follower<Records>, LogFinding> {
        Follower::open(Records::open(&self.place.database)?, self.genesis)
    }
}

impl Command {
    fn run(self) -> Result<(), LogFinding> {
        match self {
            Self::Follow { login, log } => {
                outlive_terminal().map_err(LogFinding::unreadable)?;
                let server = login.open()?;
                let mut follower = log.open()?;
                note(&format!("{} entries are verified; following the server", follower.size()));
                // This returns only if something is wrong.
                Err(follower.follow(&server, note))
            }
            Self::Read { export, checkpoint, log } => {
                let source = LogSource::open(&export, None)?;
                let mut follower = log.open()?;
                let new = follower.read(source, checkpoint.as_deref())?;
                let size = follower.size();
                note(&format!("{size} entries are verified, {new} of them are new"));
                Ok(())
            }
            Self::Query { sql, at, place } => {
                query::write(&mut Database::reader(&place.database)?, &sql, at)
            }
            Self::Receipt { entry, place } => {
                let receipt =
                    receipt::for_position(&mut Database::reader(&place.database)?, entry)?;
                write_output(receipt.to_string().as_bytes())
            }
            Self::AskName { account, reason, login } => {
                let position = ask_name(&login.open()?, account, &reason)?;
                write_output(format!("The request is entry {position} of the log.\n").as_bytes())
            }
        }
    }
}

/// Returns the position of the entry that records the question.
fn ask_name(server: &Client, account: AccountId, reason: &str) -> Result<u64, LogFinding> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(LogFinding::unreadable)?;
    let path = format!("/api/v1/accounts/{account}/name-requests");
    let idempotency_key = Uuid::now_v7().to_string();
    let body = json!({ "reason": reason });
    let recorded = runtime.block_on(server.post(&path, &idempotency_key, &body));
    let recorded = recorded.map_err(LogFinding::unreadable)?;
    let position = recorded.get("position").and_then(Value::as_u64);
    position.ok_or_else(|| LogFinding::unreadable("the server didn't say where it is recorded"))
}

/// Writes part of the output.
fn write_output(text: &[u8]) -> Result<(), LogFinding> {
    let written = io::stdout().write_all(text);
    written.map_err(|error| {
        LogFinding::unreadable(format!("standard output can't be written: {error}"))
    })
}

/// Prints a message for the operator.
fn note(text: &str) {
    // If stderr is closed, the exit code still reports the outcome.
    let _ = writeln!(io::stderr(), "{text}");
}

fn main() -> ExitCode {
    let Err(finding) = Cli::parse().command.run() else { return ExitCode::SUCCESS };
    note(&format!("FAULT {}: {finding}", finding.fault.name()));
    ExitCode::from(finding.fault.exit_code())
}
