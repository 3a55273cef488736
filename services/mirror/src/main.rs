//! The `strongroom-mirror` binary, which a regulator runs on their own host. It verifies an
//! institution's log, mirrors it into a database, and answers queries from there even if the
//! institution's server is gone. It never writes to the log, except that `ask-name` has the
//! institution record a request.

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

/// Verify an institution's log and query it in your own database.
///
/// The exit codes are the same as for strongroom-replay.
#[derive(Parser)]
#[command(name = "strongroom-mirror", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Follow an institution's server until SIGTERM or SIGINT: verify each new entry, and add it to
    /// the database.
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
        /// A file with a checkpoint signed by witnesses. Receipts require one.
        #[arg(long, value_name = "FILE")]
        checkpoint: Option<PathBuf>,
        #[command(flatten)]
        log: Log,
    },
    /// Run an SQL query and print the result as CSV.
    Query {
        /// The query. A good first one is "SELECT * FROM status".
        sql: String,
        /// Query the state as of this log entry. Default: the newest.
        #[arg(long, value_name = "ENTRY")]
        at: Option<u64>,
        #[command(flatten)]
        place: Connection,
    },
    /// Print an entry's receipt, which a third party can verify with `strongroom-replay receipt`.
    Receipt {
        /// The entry's position, from the `entry` column of any row.
        entry: u64,
        #[command(flatten)]
        place: Connection,
    },
    /// Ask the institution to identify the client behind an account. The request is recorded in the
    /// log.
    AskName {
        /// The account's ID.
        account: AccountId,
        /// The reason, in 1 to 500 bytes. Omit personal data: it can never be deleted from the log.
        #[arg(long)]
        reason: String,
        #[command(flatten)]
        login: Login,
    },
}

// The institution's server, and the API token that the institution issued to its regulator.
#[derive(Args)]
struct Login {
    /// The URL of the institution's server.
    #[arg(long, value_name = "URL")]
    server: String,
    /// The file with your API token, for the auditor or regulator role. Its mode must be 0600.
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
    /// Your database: postgres://USER@HOST/DATABASE. The password is read from ~/.pgpass, as in
    /// psql.
    #[arg(long, value_name = "URL")]
    database: String,
}

#[derive(Args)]
struct Log {
    /// The genesis hash, obtained from an independent source. No other log is accepted.
    #[arg(long, value_name = "HASH")]
    genesis: Digest,
    #[command(flatten)]
    place: Connection,
}

impl Log {
    /// Opens the database and verifies every stored entry.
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
                // This only returns on an error.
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

/// Requests a client's name, and returns the position of the entry that records the request.
fn ask_name(server: &Client, account: AccountId, reason: &str) -> Result<u64, LogFinding> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(LogFinding::unreadable)?;
    let path = format!("/api/v1/accounts/{account}/name-requests");
    let idempotency_key = Uuid::now_v7().to_string();
    let body = json!({ "reason": reason });
    let recorded = runtime.block_on(server.post(&path, &idempotency_key, &body));
    let recorded = recorded.map_err(LogFinding::unreadable)?;
    let position = recorded.get("position").and_then(Value::as_u64);
    position.ok_or_else(|| LogFinding::unreadable("the server's response has no log position"))
}

/// Writes to standard output.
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
