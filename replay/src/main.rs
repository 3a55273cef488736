//! The `strongroom-replay` binary, with which auditors verify logs and third parties run a witness.
//! It never modifies a log.

mod command;
mod output;
mod pins;

use clap::{Parser, Subcommand};
use output::CommandOutput;
use pins::PinnedLog;
use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Verify a Strongroom log without trusting its server.
///
/// SOURCE is the server's SQLite file, an export (a file, or a directory with a manifest), `-` for
/// an export on standard input, or a database: sqlite:PATH or postgres://USER@HOST/DATABASE. If the
/// log is on KurrentDB, first write an export with `strongroom-server log export`.
#[derive(Parser)]
#[command(name = "strongroom-replay", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")), after_help = output::exit_codes())]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// Print one JSON object instead of text.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Subcommand)]
enum Command {
    /// Verify everything in a log.
    ///
    /// It checks hashes, order, signatures, quorums, policies, transactions and balances.
    #[command(after_help = "Example:\n  strongroom-replay verify log.jsonl --genesis SHA256")]
    Verify(PinnedLog),
    /// Quickly verify only hashes, order and the Merkle tree.
    ///
    /// No custody rule is checked.
    #[command(after_help = "Example:\n  strongroom-replay chain log.jsonl --genesis SHA256")]
    Chain(PinnedLog),
    /// Verify a log, and compare a server's projections with it.
    ///
    /// The server may be running.
    #[command(after_help = "Example:\n  strongroom-replay compare log.db read.db")]
    Compare(command::compare::Compare),
    /// Verify a log, and rebuild a server's projections from it.
    #[command(after_help = "Example:\n  strongroom-replay rebuild log.jsonl --out read.db")]
    Rebuild(command::rebuild::Rebuild),
    /// Verify the receipt of an entry or event.
    ///
    /// A receipt proves it to anyone who has the public keys of the log and its witnesses.
    #[command(after_help = "Example:\n  \
        strongroom-replay receipt payout.receipt --policy log-policy")]
    Receipt(command::receipt::CheckReceipt),
    /// Verify a proof of reserves, or a client's file of one.
    ///
    /// A whole proof is rederived from the log.
    #[command(after_help = "Example:\n  strongroom-replay reserves client.jsonl")]
    Reserves(command::reserves::Reserves),
    /// Compare the sanctions lists in a log with their files.
    #[command(after_help = "Example:\n  strongroom-replay lists lists log.jsonl")]
    Lists(command::lists::Lists),
    /// Compare disclosed records with their commitments in a log.
    #[command(after_help = "Example:\n  strongroom-replay records disclosed log.jsonl")]
    Records(command::records::Records),
    /// Verify signers' SGX remote attestations.
    #[cfg(feature = "enclaves")]
    #[command(after_help = "Example:\n  strongroom-replay enclaves log.jsonl")]
    Enclaves(command::enclaves::Enclaves),
    /// Reproduce an evidence report from the log, byte for byte.
    #[command(after_help = "Example:\n  \
        strongroom-replay report log.jsonl --from 2026-01-01 --to 2026-04-01 --out q1")]
    Report(command::report::Report),
    /// Print a log's witness policy (C2SP tlog-policy).
    #[command(after_help = "Example:\n  strongroom-replay policy log.jsonl --genesis SHA256")]
    Policy(PinnedLog),
    /// Run a witness, which cosigns consistent checkpoints.
    #[command(after_help = "Example:\n  \
        strongroom-replay witness init --key witness.key --name regulator.example/strongroom")]
    Witness(command::witness::Witness),
    /// Explain the history of a transfer, key, signer or wallet.
    ///
    /// It verifies the log, and is written for non-technical readers.
    #[command(after_help = "Example:\n  strongroom-replay explain TRANSFER_ID log.jsonl")]
    Explain(command::explain::Explain),
    /// Show the state at a position or time.
    ///
    /// It shows balances, policy, users, wallets, keys and open proposals.
    #[command(after_help = "Example:\n  strongroom-replay as-of 412 log.jsonl")]
    AsOf(command::as_of::AsOf),
    /// Show the most that one compromised party can take.
    ///
    /// It uses this host's clock, and counts the budgets since the log's last entry as saved up.
    #[command(after_help = "Example:\n  strongroom-replay exposure log.jsonl --genesis SHA256")]
    Exposure(command::exposure::Exposure),
    /// Find the first entry at which two logs differ.
    #[command(after_help = "Example:\n  strongroom-replay diff monday.jsonl friday.jsonl")]
    Diff(command::diff::DiffLogs),
    /// Export a log without verifying it.
    #[command(after_help = "Example:\n  strongroom-replay export log.db --out export")]
    Export(command::export::Export),
}

fn main() -> ExitCode {
    let Cli { command, json } = Cli::parse();
    let output = CommandOutput { json };
    let exit_code = match &command {
        Command::Verify(log) => command::verify::verify(log, &output),
        Command::Chain(log) => command::verify::verify_chain(log, &output),
        Command::Compare(compare) => compare.run(&output),
        Command::Rebuild(rebuild) => rebuild.run(&output),
        Command::Receipt(receipt) => receipt.run(&output),
        Command::Reserves(reserves) => reserves.run(&output),
        Command::Lists(lists) => lists.run(&output),
        Command::Records(records) => records.run(&output),
        #[cfg(feature = "enclaves")]
        Command::Enclaves(enclaves) => enclaves.run(&output),
        Command::Report(report) => report.run(&output),
        Command::Policy(log) => command::receipt::print_policy(log, &output),
        Command::Witness(witness) => witness.run(&output),
        Command::Explain(explain) => explain.run(&output),
        Command::AsOf(as_of) => as_of.run(&output),
        Command::Exposure(exposure) => exposure.run(&output),
        Command::Diff(diff) => diff.run(&output),
        Command::Export(export) => export.run(&output),
    };
    ExitCode::from(exit_code.unwrap_or_else(|finding| {
        output.finding(&finding);
        finding.fault.exit_code()
    }))
}
