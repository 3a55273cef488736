//! The program `strongroom-replay`, with which auditors check logs, and outsiders run a witness. It never
//! changes a log.

mod command;
mod output;
mod pins;

use clap::{Parser, Subcommand};
use output::CommandOutput;
use pins::PinnedLog;
use std::process::ExitCode;

/// Verifies a Strongroom log without trusting its server.
///
/// SOURCE is the server's SQLite file, an export (a file, or a directory with a manifest), `-` for an
/// export on standard input, or a database: sqlite:PATH or postgres://USER@HOST/DATABASE. If the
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
    /// Verify everything: hashes, order, signatures, quorums, policies, transactions and balances.
    Verify(PinnedLog),
    /// Verify only hashes, order and the Merkle tree, which is fast. No custody rule is checked.
    Chain(PinnedLog),
    /// Verify a log, and compare a server's read model with it. The server may be running.
    Compare(command::compare::Compare),
    /// Create a server's read model from a log, which is verified first.
    Rebuild(command::rebuild::Rebuild),
    /// Verify a receipt, which proves an entry or one of its events to anyone who knows the keys of
    /// the log and its
    /// witnesses.
    Receipt(command::receipt::CheckReceipt),
    /// Verify a client's file of a proof of reserves, or derive a whole proof from the log.
    Reserves(command::reserves::Reserves),
    /// Compare the sanctions lists in a log with their files.
    Lists(command::lists::Lists),
    /// Compare records that a compliance server disclosed with their commitments in a log.
    Records(command::records::Records),
    /// Verify signers' proofs that they run in SGX enclaves.
    #[cfg(feature = "enclaves")]
    Enclaves(command::enclaves::Enclaves),
    /// Make a report for auditors again from the log, byte for byte.
    Report(command::report::Report),
    /// Print the witness policy that a log's governance configuration defines (C2SP tlog-policy).
    Policy(PinnedLog),
    /// Run a witness, which cosigns checkpoints that continue what it saw before.
    Witness(command::witness::Witness),
    /// Tell the history of a transfer, key, signer or wallet from a verified log, for non-technical
    /// readers.
    Explain(command::explain::Explain),
    /// Show the state at a position or time: balances, policy, users, wallets, keys and open
    /// proposals.
    AsOf(command::as_of::AsOf),
    /// Find the first entry at which two logs differ.
    Diff(command::diff::DiffLogs),
    /// Write a log as an export, without checking it.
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
        Command::Diff(diff) => diff.run(&output),
        Command::Export(export) => export.run(&output),
    };
    ExitCode::from(exit_code.unwrap_or_else(|finding| {
        output.finding(&finding);
        finding.fault.exit_code()
    }))
}
