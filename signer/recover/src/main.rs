//! The `strongroom-recover` binary, which rebuilds an MPC key on an offline host. It needs *backup
//! shards* (the Shamir pieces of each key share, which security officers hold) and *recovery
//! sheets* (the public data of each share's backup).
//!
//! It is a binary of its own, so that no signer contains code that reconstructs a key. Each command
//! validates all public input before it reads a shard, and writes its file last.

mod cardano;
mod export;
mod key;
mod sheets;
mod solana;
mod sweep;

use std::{
    alloc::System,
    io::{BufWriter, Write, stderr, stdout},
    path::{Path, PathBuf},
    process::ExitCode,
};

use clap::{Args, Parser, Subcommand};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use strongroom_secrets::{IfExists, Memory, harden, write_durably};
use zeroizing_alloc::ZeroAlloc;

use crate::sheets::{SheetArguments, Wallet};

/// An error that is only ever printed. It never contains a secret.
type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Recover an MPC wallet from its backup shards.
///
/// It needs no server, signer or event log.
#[derive(Parser)]
#[command(version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
#[command(after_help = "Example:\n  strongroom-recover addresses --sheet zurich-1.sheet.json")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// List the wallet's paths and addresses.
    ///
    /// Needs one sheet and no shards.
    #[command(after_help = "Example:\n  strongroom-recover addresses --sheet zurich-1.sheet.json")]
    Addresses {
        #[command(flatten)]
        sheets: SheetArguments,
        /// Print the result as JSON. The other commands are interactive, and write JSON to a file.
        #[arg(long)]
        json: bool,
    },
    /// Export the private keys of a secp256k1 wallet.
    ///
    /// Reads the shards from standard input.
    #[command(after_help = "Example:\n  \
        strongroom-recover keys --sheet zurich-1.sheet.json --sheet oslo-1.sheet.json --out \
        keys.json")]
    Keys(KeysArguments),
    /// Sign transactions that empty a Solana or Cardano wallet.
    ///
    /// Reads the shards from standard input.
    #[command(after_help = "Example:\n  \
        strongroom-recover sweep --sheet zurich-1.sheet.json --sheet oslo-1.sheet.json \
        --chain-data chain.json --to ADDRESS --out signed.json")]
    Sweep(sweep::Arguments),
}

#[derive(Args)]
struct KeysArguments {
    #[command(flatten)]
    sheets: SheetArguments,
    /// The new file for the private keys, created with mode 0600
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

/// Zeroizes freed memory, because private keys pass through libraries' strings and JSON values.
#[global_allocator]
static MEMORY: ZeroAlloc<System> = ZeroAlloc(System);

fn main() -> ExitCode {
    harden(Memory::All);
    let result = match Arguments::parse().command {
        Command::Addresses { sheets, json } => addresses(&sheets, json),
        Command::Keys(arguments) => keys(&arguments),
        Command::Sweep(arguments) => sweep::sweep(&arguments),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    let _ = writeln!(stderr(), "error: {error}");
    ExitCode::FAILURE
}

fn addresses(arguments: &SheetArguments, is_json: bool) -> Result<(), BoxError> {
    let wallet = Wallet::read(arguments)?;
    let mut out = BufWriter::new(stdout().lock());
    if is_json {
        let rows = wallet.addresses.iter();
        let rows =
            rows.map(|(path, address)| json!({ "path": path.to_string(), "address": address }));
        writeln!(out, "{:#}", rows.collect::<Value>())?;
    } else {
        for (path, address) in &wallet.addresses {
            writeln!(out, "{path} {address}")?;
        }
    }
    Ok(out.flush()?)
}

fn keys(arguments: &KeysArguments) -> Result<(), BoxError> {
    check_new_file(&arguments.out, IfExists::Keep)?;
    let wallet = Wallet::read(&arguments.sheets)?;
    write_json(&arguments.out, &export::export(&wallet)?, IfExists::Keep)?;
    let path = arguments.out.display();
    Ok(writeln!(
        stdout(),
        "wrote the private keys to {path}. Anyone who reads even one of them controls the whole \
         wallet, on every network"
    )?)
}

/// Makes a trial write, so that the officers don't type their shards in vain.
fn check_new_file(path: &Path, existing: IfExists) -> Result<(), BoxError> {
    if path.symlink_metadata().is_ok() {
        return Err(format!("{} already exists: choose another --out", path.display()).into());
    }
    write_durably(path, b"trial\n", existing).map_err(|error| {
        format!("{error}: choose an --out in a writable directory. Private keys can't go on FAT")
    })?;
    Ok(std::fs::remove_file(path)?)
}

fn read_json<T: DeserializeOwned>(path: &Path, what: &str) -> Result<T, BoxError> {
    let name = path.display();
    let bytes = std::fs::read(path).map_err(|error| format!("{name}: {error}"))?;
    Ok(serde_json::from_slice(&bytes).map_err(|error| format!("{name} is not {what}: {error}"))?)
}

fn write_json(path: &Path, value: &Value, existing: IfExists) -> Result<(), BoxError> {
    Ok(write_durably(path, format!("{value:#}\n").as_bytes(), existing)?)
}
