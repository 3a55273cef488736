//! `strongroom-mirror postgres`: verifies a log, and projects it into a PostgreSQL database, for
//! regulators and for business intelligence. Queries and receipts need only that database, so they
//! work even if the institution's server is gone.

mod database;
mod query;
mod receipt;
mod records;
mod schema;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_domain::Digest;
use strongroom_follower::{Client, Follower, Identity};
use strongroom_replay::{LogFinding, LogSource};
use strongroom_secrets::{outlive_terminal, read_secret_text};
use strongroom_terminal::{CliOutput, Lines};

use self::{database::Database, records::Records};
use crate::output::note;

#[derive(Subcommand)]
pub(crate) enum PostgresCommand {
    /// Verify new entries into the database until stopped.
    ///
    /// It follows the custody server or a mirror. A mirror serves only witnessed entries. The
    /// custody server also serves newer ones.
    #[command(after_help = "Example:\n  \
        strongroom-mirror postgres follow --server https://custody.example --token-file \
        auditor.token --genesis SHA256 --database postgres://audit@localhost/custody")]
    Follow {
        #[command(flatten)]
        login: Login,
        #[command(flatten)]
        log: Log,
    },
    /// Verify an export, and add its new entries to the database.
    #[command(after_help = "Example:\n  \
        strongroom-mirror postgres read log.jsonl --genesis SHA256 --database \
        postgres://audit@localhost/custody")]
    Read {
        /// The export: a file, or a directory with segments.
        export: String,
        /// A file with a checkpoint signed by witnesses. Receipts require one.
        #[arg(long, value_name = "FILE")]
        checkpoint: Option<PathBuf>,
        #[command(flatten)]
        log: Log,
    },
    /// Run an SQL query, and print the result as CSV.
    ///
    /// With --json, it prints one object per row, each on its own line.
    #[command(after_help = "Example:\n  \
        strongroom-mirror postgres query \"SELECT * FROM status\" --database \
        postgres://audit@localhost/custody")]
    Query {
        /// The query. A good first one is "SELECT * FROM status".
        sql: String,
        /// Query the state as of this log entry. Default: the newest.
        #[arg(long, value_name = "ENTRY")]
        at: Option<u64>,
        #[command(flatten)]
        place: Connection,
    },
    /// Print an entry's receipt.
    ///
    /// A third party can verify it with `strongroom-replay receipt`.
    #[command(after_help = "Example:\n  \
        strongroom-mirror postgres receipt 412 --database postgres://audit@localhost/custody")]
    Receipt {
        /// The entry's position, from the `entry` column of any row.
        entry: u64,
        #[command(flatten)]
        place: Connection,
    },
}

// The institution's server, and the API token that the institution issued to its regulator.
#[derive(Args)]
pub(crate) struct Login {
    /// The URL of the institution's server. `postgres follow` also accepts a mirror's.
    #[arg(long, value_name = "URL")]
    server: String,
    /// The file with your API token from that server, for the auditor or regulator role. Its mode must be 0600.
    #[arg(long, value_name = "FILE")]
    token_file: PathBuf,
}

impl Login {
    pub(crate) fn open(&self) -> Result<Client, LogFinding> {
        let token = read_secret_text(&self.token_file).map_err(LogFinding::unreadable)?;
        Client::new(&self.server, Identity::Token(token)).map_err(LogFinding::unreadable)
    }
}

#[derive(Args)]
pub(crate) struct Connection {
    /// Your database: postgres://USER@HOST/DATABASE. The password is read from ~/.pgpass, as in
    /// psql.
    #[arg(long, value_name = "URL")]
    database: String,
}

#[derive(Args)]
pub(crate) struct Log {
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

impl PostgresCommand {
    pub(crate) fn run(self, stdout: &mut CliOutput<'_>) -> Result<(), LogFinding> {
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
                let source = LogSource::open(&export, None)?.with_progress();
                let mut follower = log.open()?;
                let new = follower.read(source, checkpoint.as_deref())?;
                let size = follower.size();
                let text = format!("{size} entries are verified, {new} of them are new");
                stdout
                    .report(&json!({ "entries": size, "new": new }), Lines::split(text))
                    .map_err(LogFinding::unreadable)
            }
            Self::Query { sql, at, place } => {
                query::write(&mut Database::reader(&place.database)?, &sql, at, stdout.is_json())
            }
            Self::Receipt { entry, place } => {
                let receipt =
                    receipt::for_position(&mut Database::reader(&place.database)?, entry)?;
                let receipt = receipt.to_string();
                stdout
                    .report(&json!({ "receipt": receipt }), Lines::split(&receipt))
                    .map_err(LogFinding::unreadable)
            }
        }
    }
}
