//! The `strongroom-signer` binary: argument parsing, the `serve` loop, and a few small commands.
//! The other operator commands are in `console`.
//!
//! It never takes secrets from arguments or environment variables, which other processes could
//! read.

mod console;

use std::{
    alloc::System,
    io::{IsTerminal, Write, stderr, stdout},
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
    thread,
};

use clap::{Args, Parser, Subcommand};
use signal_hook::consts::{SIGINT, SIGTERM};
use strongroom_domain::{Digest, UserId, governance::LogRolledBack};
use strongroom_keystore::KeyStores;
use strongroom_secrets::{LogOutput, Memory, harden, hardening, outlive_terminal};
use strongroom_signer::{
    BoxError,
    airgap::seed::SeedSource,
    handlers::{Signer, SignerParts},
    rollback,
    signing_history::SigningHistory,
    transport::{HaltPort, Limits, PinnedServers, Server},
};
use strongroom_transport::codes::{LARGEST, draw};
use zeroizing_alloc::ZeroAlloc;

use crate::console::files::{SignerConfigFile, SignerDirectory};

/// The Strongroom signer: verifies the event log and signs only what it authorizes
#[derive(Parser)]
#[command(version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Create this signer's identity, its enrollment file and, if missing, a configuration file
    Setup(console::setup::SetupArguments),
    /// Create an air-gapped signer and print its enrollment for the governance configuration
    Init(Init),
    /// Pin the log's genesis hash and the server's TLS key
    Pin(console::setup::PinArguments),
    /// Start the signer
    Serve(SignerConfigFile),
    /// Roll back to an earlier log entry, using a certificate signed by a quorum. Stop the signer
    /// first
    Rollback(Rollback),
    /// Show how far the log has been verified and cosigned. Stop the signer first
    Status(SignerDirectory),
    /// Derive a wallet's address from this signer's own key, and warn if the log differs. Works
    /// while the signer runs
    Address(console::address::Arguments),
    /// Split this signer's key share into 24-word backup shards, one per security officer. Works
    /// while the signer runs
    Backup(console::backup::Arguments),
    /// Run a recovery drill: verify the backup shards without restoring them. Works while the
    /// signer runs
    Drill(console::restore::DrillArguments),
    /// Restore a key share from backup shards, after a quorum has approved it. Stop the signer
    /// first
    Restore(console::restore::RestoreArguments),
    /// Run an offline signing session: import the log and export the responses. Requires two
    /// custodians
    Airgap(console::airgap::Arguments),
    /// Change the custodians of an air-gapped signer. Requires two current custodians
    Custodians(console::airgap::CustodiansArguments),
    /// Manage a cosigner's key for multisig wallets on an air-gapped host
    #[command(subcommand)]
    Offline(console::multisig::Command),
    /// Inspect the HSM
    #[command(subcommand)]
    Hsm(console::hsm::Command),
    /// Create the AES key named by `[sealing] hsm_key` in the HSM
    WrappingKey(SignerConfigFile),
    /// Re-encrypt the signer's files under a different passphrase, or HSM, Vault or KMS key. Stop the
    /// signer first. If interrupted, run it again
    Reseal(console::sealing::ResealArguments),
}

#[derive(Args)]
struct Rollback {
    #[command(flatten)]
    directory: SignerDirectory,
    /// The rollback certificate (JSON). Confirm it directly with the users who signed it, not
    /// through the server
    #[arg(long)]
    certificate: PathBuf,
}

#[derive(Args)]
struct Init {
    /// The signer's data directory, created if it doesn't exist
    #[arg(long)]
    data: PathBuf,
    /// A human-readable name for the signer
    #[arg(long)]
    name: String,
    /// The user ID of a custodian; any two can unlock the signer. Repeat for each custodian
    #[arg(long = "custodian", value_name = "USER", required = true)]
    custodians: Vec<UserId>,
    /// Mix 99 dice rolls into the key generation
    #[arg(long, conflicts_with = "restore")]
    dice: bool,
    /// Restore the signer from its mnemonic, entered interactively
    #[arg(long)]
    restore: bool,
}

/// The file in the signer's directory that holds the pinned genesis hash.
const GENESIS_FILE: &str = "genesis";

/// Zeroizes freed memory, because libraries don't wipe their copies of secrets.
#[global_allocator]
static MEMORY: ZeroAlloc<System> = ZeroAlloc(System);

fn main() -> ExitCode {
    harden(Memory::All);
    tracing_subscriber::fmt().with_writer(|| LogOutput).with_ansi(false).init();
    let result = match Arguments::parse().command {
        Command::Setup(arguments) => console::setup::setup(&arguments),
        Command::Init(arguments) => init(&arguments),
        Command::Pin(arguments) => console::setup::pin(&arguments),
        Command::Serve(file) => serve(&file),
        Command::Rollback(arguments) => roll_back(&arguments),
        Command::Status(directory) => status(&directory),
        Command::Address(arguments) => console::address::address(arguments),
        Command::Backup(arguments) => console::backup::backup(&arguments),
        Command::Drill(arguments) => console::restore::drill(&arguments),
        Command::Restore(arguments) => console::restore::restore(&arguments),
        Command::Airgap(arguments) => console::airgap::run_session(&arguments),
        Command::Custodians(arguments) => console::airgap::custodians(&arguments),
        Command::Offline(command) => console::multisig::offline(&command),
        Command::Hsm(command) => match console::hsm::run(&command) {
            Ok(code) => return code,
            Err(error) => Err(error),
        },
        Command::WrappingKey(file) => console::sealing::create_wrapping_key(&file),
        Command::Reseal(arguments) => console::sealing::reseal(&arguments),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn init(arguments: &Init) -> Result<(), BoxError> {
    let source = match (arguments.restore, arguments.dice) {
        (true, _) => SeedSource::Steel,
        (false, true) => SeedSource::Dice,
        (false, false) => SeedSource::Host,
    };
    let enrollment =
        console::airgap::init(&arguments.data, &arguments.name, &arguments.custodians, source)?;
    console::setup::create_records(&arguments.data)?;
    writeln!(stdout(), "{}", serde_json::to_string_pretty(&enrollment)?)?;
    writeln!(stderr(), "fingerprint: {}", enrollment.fingerprint()?)?;
    if stdout().is_terminal() {
        // Data leaves an air-gapped host only as QR codes, never on storage media.
        writeln!(stdout(), "{}", draw(&serde_json::to_string(&enrollment)?, LARGEST)?)?;
    }
    Ok(())
}

fn pinned_genesis(data: &Path) -> Result<Digest, BoxError> {
    let path = data.join(GENESIS_FILE);
    let text = std::fs::read_to_string(&path).map_err(|error| {
        format!("{}: {error}: run `strongroom-signer pin` first", path.display())
    })?;
    Ok(text.trim_end().parse()?)
}

fn roll_back(arguments: &Rollback) -> Result<(), BoxError> {
    let path = &arguments.certificate;
    let bytes = console::read_file(path)?;
    let certificate: LogRolledBack = serde_json::from_slice(&bytes)
        .map_err(|error| format!("{}: not a rollback certificate: {error}", path.display()))?;
    let data = arguments.directory.enter_as_owner()?;
    let genesis = pinned_genesis(&data)?;
    let cut = rollback::roll_back(&data, genesis, &certificate)?;
    let from = certificate.rollback.from.position;
    writeln!(
        stdout(),
        "the log continues from entry {from}; {cut} bytes of the copy were removed"
    )?;
    Ok(())
}

fn status(directory: &SignerDirectory) -> Result<(), BoxError> {
    let data = directory.enter_as_owner()?;
    let signing_history = SigningHistory::open(&data.join("journal"))?;
    let acknowledged = signing_history.acknowledged();
    let mut out = stdout();
    writeln!(out, "verified: entry {} with hash {}", acknowledged.position, acknowledged.leaf)?;
    let cosigned = signing_history.cosigned().as_ref().map_or_else(
        || "nothing".to_owned(),
        |tree| format!("{} entries of {} with root {}", tree.size, tree.origin, tree.root),
    );
    writeln!(out, "cosigned: {cosigned}")?;
    for stored in signing_history.halts(|_| true) {
        let halt = &stored.signed.halt;
        let (id, officer, at) = (stored.id, halt.officer, halt.signed_at);
        writeln!(out, "received halt: {id} by officer {officer}, signed at {at}")?;
    }
    Ok(())
}

/// Runs the signer until SIGTERM, SIGINT or a failed write to disk.
fn serve(file: &SignerConfigFile) -> Result<(), BoxError> {
    outlive_terminal()?;
    match hardening() {
        Some(protections) if protections.is_complete() => tracing::info!("{protections}"),
        Some(protections) => tracing::warn!("{protections}"),
        None => {}
    }
    let config = file.read_as_owner()?;
    let genesis = pinned_genesis(&config.data)?;
    let servers = PinnedServers::new(&config.data);
    // Fail early: without the pinned server keys, the signer would start but refuse every
    // connection.
    servers.read()?;
    let stores = config.key_stores()?;
    let (identity, sealer) = console::sealing::unlock(&config, &stores)?;
    let pinned = servers.clone();
    let tls = identity.tls_config(move |server_key| pinned.contains(server_key))?;
    let KeyStores { hsm, vault, kms } = stores;
    let directory = config.data;
    let clock = console::now;
    let signer =
        Signer::open(SignerParts { identity, sealer, directory, hsm, vault, kms, genesis, clock })?;
    let signer = Arc::new(signer);
    // Opened first, so that the server never has a signer that officers can't reach.
    let halt_port = HaltPort::bind(config.halt_listen)
        .map_err(|error| format!("can't listen for halts on {}: {error}", config.halt_listen))?;
    tracing::info!(address = %halt_port.address()?, "accepting emergency halts");
    let haltable = Arc::clone(&signer);
    thread::spawn(move || halt_port.run(&|request| haltable.respond_to_halt(request)));
    // Install the handlers before listening, because a supervisor may send a signal as soon as the
    // port is open. From here on, a signal lets in-flight requests finish.
    let mut signals = signal_hook::iterator::Signals::new([SIGTERM, SIGINT])?;
    let listener = Server::bind(config.listen, tls, servers, Limits::default())?;
    tracing::info!(address = %listener.address()?, "listening");
    let shutdown_handle = listener.shutdown_handle();
    thread::spawn(move || {
        if signals.forever().next().is_some() {
            shutdown_handle.stop();
        }
    });
    listener.run(&|body| {
        let response = signer.respond(body);
        // Exit after a failed write. The supervisor keeps restarting the signer until the disk has
        // space. But a restart would end a halt that couldn't be written.
        if signer.check_writable().is_err() && !signer.has_unstored_halt() {
            listener.shutdown_handle().stop();
        }
        response
    });
    signer.check_writable()?;
    signer.close()?;
    Ok(())
}
