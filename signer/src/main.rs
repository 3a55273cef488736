//! The program `strongroom-signer`. It takes no secrets as arguments or from the environment,
//! because other processes could see them.

mod console;

use std::{
    alloc::System,
    io::{IsTerminal, Write, stderr, stdout},
    path::{Path, PathBuf},
    process::ExitCode,
    thread,
};

use clap::{Args, Parser, Subcommand};
use signal_hook::consts::{SIGINT, SIGTERM};
use strongroom_domain::{Digest, UserId, governance::LogRolledBack};
use strongroom_keystore::KeyStores;
use strongroom_secrets::{LogOutput, Memory, harden, hardening, outlive_terminal};
use strongroom_signer::{
    Failure,
    airgap::seed::SeedSource,
    handlers::{Signer, SignerParts},
    rollback,
    signing_history::SigningHistory,
    transport::{Limits, PinnedServers, Server},
};
use strongroom_transport::codes::{LARGEST, draw};
use zeroizing_alloc::ZeroAlloc;

use crate::console::files::{SignerConfigFile, SignerDirectory};

/// A signer of Strongroom: follows the log, and signs what was approved there
#[derive(Parser)]
#[command(version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Create this signer's identity and its enrollment file for the governance configuration, and a configuration if there is
    /// none
    Setup(console::setup::SetupArguments),
    /// Create an air-gapped signer, and show its public enrollment for the governance configuration
    Init(Init),
    /// Pin the log that this signer follows, and its server's key
    Pin(console::setup::PinArguments),
    /// Start the signer
    Serve(SignerConfigFile),
    /// Continue from an earlier entry of the log, after a quorum has signed a certificate for it.
    /// Stop the signer first
    Rollback(Rollback),
    /// Show how far the log was verified and cosigned. Stop the signer first
    Status(SignerDirectory),
    /// Show a wallet's address, derived from this signer's own key. Warns if the log has another
    /// one. Works while the signer runs
    Address(console::address::Arguments),
    /// Split this signer's share of a key among officers. Each of them writes down 24 words. Works
    /// while the signer runs
    Backup(console::backup::Arguments),
    /// Test a backup: officers type their shards. Nothing is restored. Works while the signer runs
    Drill(console::restore::DrillArguments),
    /// Restore a share from officers' shards, after a quorum has approved it. Stop the signer first
    Restore(console::restore::RestoreArguments),
    /// Visit an offline signer: give it the log, and take its responses away. Takes two custodians
    Airgap(console::airgap::Arguments),
    /// Name other custodians of an offline signer. Takes two of the present ones
    Custodians(console::airgap::CustodiansArguments),
    /// Manage a cosigner's key for multisig wallets on an air-gapped host
    #[command(subcommand)]
    Offline(console::offline::Command),
    /// Create the AES key in the token that `[sealing] hsm_key` names
    WrappingKey(SignerConfigFile),
    /// Encrypt the signer's files with another key: a passphrase's, a token's or Vault's. Stop the
    /// signer first. If this is interrupted, run it again
    Reseal(console::sealing::ResealArguments),
}

#[derive(Args)]
struct Rollback {
    #[command(flatten)]
    directory: SignerDirectory,
    /// The certificate (JSON). Compare it with the users who signed it, not through the server
    #[arg(long)]
    certificate: PathBuf,
}

#[derive(Args)]
struct Init {
    /// The signer's directory. It is created if it doesn't exist
    #[arg(long)]
    data: PathBuf,
    /// A name for humans
    #[arg(long)]
    name: String,
    /// The id of a user who can unlock the signer together with another one. Repeat it for each
    /// of them
    #[arg(long = "custodian", value_name = "USER", required = true)]
    custodians: Vec<UserId>,
    /// Make the keys from 99 rolls of a die, too
    #[arg(long, conflicts_with = "restore")]
    dice: bool,
    /// Make the signer again from its seed words, which you type
    #[arg(long)]
    restore: bool,
}

/// The file with the pinned genesis, in the signer's directory.
const GENESIS_FILE: &str = "genesis";

/// Wipes freed memory, because libraries don't wipe their copies of secrets.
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
        Command::Offline(command) => console::offline::offline(&command),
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

fn init(arguments: &Init) -> Result<(), Failure> {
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
        // Everything leaves an offline signer's host as a QR code, never on a storage medium.
        writeln!(stdout(), "{}", draw(&serde_json::to_string(&enrollment)?, LARGEST)?)?;
    }
    Ok(())
}

fn pinned_genesis(data: &Path) -> Result<Digest, Failure> {
    let path = data.join(GENESIS_FILE);
    let text = std::fs::read_to_string(&path).map_err(|error| {
        format!("{}: {error}: run `strongroom-signer pin` first", path.display())
    })?;
    Ok(text.trim_end().parse()?)
}

fn roll_back(arguments: &Rollback) -> Result<(), Failure> {
    let path = &arguments.certificate;
    let bytes = console::read_file(path)?;
    let certificate: LogRolledBack = serde_json::from_slice(&bytes)
        .map_err(|error| format!("{}: not a certificate of a rollback: {error}", path.display()))?;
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

fn status(directory: &SignerDirectory) -> Result<(), Failure> {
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
    Ok(())
}

fn serve(file: &SignerConfigFile) -> Result<(), Failure> {
    outlive_terminal()?;
    match hardening() {
        Some(protections) if protections.is_complete() => tracing::info!("{protections}"),
        Some(protections) => tracing::warn!("{protections}"),
        None => {}
    }
    let config = file.read_as_owner()?;
    let genesis = pinned_genesis(&config.data)?;
    let servers = PinnedServers::new(&config.data);
    // Without this file, the signer would run but refuse every connection.
    servers.read()?;
    let stores = config.key_stores()?;
    let (identity, sealer) = console::sealing::unlock(&config, &stores)?;
    let pinned = servers.clone();
    let tls = identity.tls_config(move |server_key| pinned.contains(server_key))?;
    let KeyStores { hsm, vault } = stores;
    let directory = config.data;
    let clock = console::now;
    let signer =
        Signer::open(SignerParts { identity, sealer, directory, hsm, vault, genesis, clock })?;
    // Signals are caught before the signer listens, because whoever sees it listen can send one at
    // once. From now on, a signal lets it finish its current requests.
    let mut signals = signal_hook::iterator::Signals::new([SIGTERM, SIGINT])?;
    let listener = Server::bind(config.listen, tls, servers, Limits::default())?;
    tracing::info!(address = %listener.address()?, "listening");
    let stopper = listener.stopper();
    thread::spawn(move || {
        if signals.forever().next().is_some() {
            stopper.stop();
        }
    });
    listener.run(&|body| {
        let response = signer.respond(body);
        // After a failed write the process ends, and its supervisor starts it again until there is space.
        if signer.check_writable().is_err() {
            listener.stopper().stop();
        }
        response
    });
    signer.check_writable()?;
    signer.close()?;
    Ok(())
}
