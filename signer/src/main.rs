//! The `strongroom-signer` binary: argument parsing, the `run` loop, and a few small commands.
//! The other operator commands are in `console`.
//!
//! It never takes secrets from arguments or environment variables, which other processes could
//! read.

mod console;

use std::{
    alloc::System,
    fs::File,
    io::{BufWriter, Write, stderr},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
    thread,
};

use clap::{Args, CommandFactory as _, Parser, Subcommand, error::ErrorKind};
use serde_json::json;
use signal_hook::consts::{SIGINT, SIGTERM};
use strongroom_domain::{Digest, Head, governance::LogRolledBack, policy::format_amount};
use strongroom_keystore::KeyStores;
use strongroom_secrets::{LogOutput, Memory, harden, hardening, outlive_terminal};
use strongroom_signer::{
    BoxError,
    handlers::{Signer, SignerParts},
    identity::Identity,
    latest_checkpoint::LatestCheckpoint,
    log_copy, rollback,
    signing_history::SigningHistory,
    snapshot::{self, PreparedSnapshot},
    spending_limits::{LimitUsage, SpendingLimits},
    transport::{HaltPort, Limits, PinnedServers, Server},
};
use zeroizing_alloc::ZeroAlloc;

use crate::console::{
    ResultPrinter,
    files::{SignerConfigFile, SignerDirectory},
};

/// Verify the event log, and sign only what it authorizes.
#[derive(Parser)]
#[command(name = "strongroom-signer", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
#[command(after_help = "Examples:\n  strongroom-signer status\n  strongroom-signer hsm check\n\n\
    Paths that start with docs/ are in /usr/share/doc/strongroom-signer.")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// Print the result as JSON. Commands that prompt on standard output refuse this.
    #[arg(long, global = true, display_order = 901)]
    json: bool,
}

#[derive(Subcommand)]
enum Command {
    /// Create this signer's identity and enrollment file.
    ///
    /// It also writes a configuration file if there is none. With --custodian, it creates an
    /// air-gapped signer instead, and prints its enrollment. On a terminal, a connected signer's
    /// `init` then waits for deployment.json, prompts for its fingerprint, and does what `trust`
    /// does. It never replaces a key, so run it again to resume, or to get a lost enrollment file or fingerprint.
    #[command(after_help = "Examples:\n  \
        strongroom-signer init zurich-1 --address signer-1.bank.example:3010\n  \
        strongroom-signer init vault-1 --data /media/signer --custodian USER_ID --custodian \
        USER_ID")]
    Init(console::setup::InitArguments),
    /// Pin the log's genesis hash and the server's TLS key.
    #[command(
        after_help = "Example:\n  strongroom-signer trust deployment.json --fingerprint FINGERPRINT"
    )]
    Trust(console::setup::PinArguments),
    /// Run the signer until SIGTERM or SIGINT.
    #[command(after_help = "Example:\n  strongroom-signer run")]
    Run(SignerConfigFile),
    /// Write a snapshot, so that the next start is fast.
    ///
    /// Works while the signer runs. A snapshot is valid only for the build that wrote it, so run
    /// the new build's `prepare` before an upgrade.
    #[command(after_help = "Example:\n  strongroom-signer prepare")]
    Prepare(Prepare),
    /// Show the progress in the log, and the spending limits.
    ///
    /// Works while the signer runs.
    #[command(after_help = "Example:\n  strongroom-signer status")]
    Status(SignerDirectory),
    /// Work with this signer's copy of the event log.
    #[command(subcommand)]
    #[command(after_help = "Example:\n  strongroom-signer log export --out signer-log.jsonl")]
    Log(LogCommand),
    /// Derive a wallet's address from this signer's own key.
    ///
    /// It fails if the log differs. Works while the signer runs.
    #[command(after_help = "Example:\n  \
        strongroom-signer verify-address --wallet \"Hot BTC\" --index 7")]
    VerifyAddress(console::address::Arguments),
    /// Back up, test and restore this signer's key shares.
    #[command(subcommand)]
    #[command(after_help = "Example:\n  \
        strongroom-signer share drill --key \"Hot BTC\" --out drill.json")]
    Share(ShareCommand),
    /// Operate an air-gapped signer.
    #[command(subcommand)]
    #[command(after_help = "Example:\n  \
        strongroom-signer airgap sign --data /media/signer --in /media/usb")]
    Airgap(AirgapCommand),
    /// Inspect and prepare the HSM.
    #[command(subcommand)]
    #[command(after_help = "Example:\n  strongroom-signer hsm check")]
    Hsm(HsmCommand),
    /// Manage a multisig cosigner's key on an air-gapped host.
    #[command(subcommand)]
    #[command(after_help = "Example:\n  \
        strongroom-signer multisig create --data /media/key --passphrase-file \
        /media/passphrase")]
    Multisig(console::multisig::Command),
    /// Re-encrypt the signer's files under a different key.
    ///
    /// That is a passphrase, or a key in an HSM, Vault or KMS. Stop the signer first. If
    /// interrupted, run it again.
    #[command(after_help = "Example:\n  \
        strongroom-signer reseal --new-config /etc/strongroom/signer.new.toml")]
    Reseal(console::sealing::ResealArguments),
    /// Roll back to an earlier entry, by a quorum's certificate.
    ///
    /// Stop the signer first.
    #[command(after_help = "Example:\n  strongroom-signer rollback --certificate certificate.json")]
    Rollback(Rollback),
}

#[derive(Subcommand)]
enum LogCommand {
    /// Write the whole copy as an export, in plain JSON.
    ///
    /// `strongroom-replay` and `strongroom-server log recover` can read it. Works while the signer
    /// runs, and needs no passphrase.
    #[command(after_help = "Example:\n  strongroom-signer log export --out signer-log.jsonl")]
    Export(Export),
}

#[derive(Subcommand)]
enum ShareCommand {
    /// Split a key share into 24-word backup shards.
    ///
    /// Each security officer gets one. Works while the signer runs.
    #[command(after_help = "Example:\n  \
        strongroom-signer share backup --key \"Hot BTC\" --officers \
        6d0e7a11,5a1f0d93,7c8d9e0f --threshold 2 --out backup.json")]
    Backup(console::backup::Arguments),
    /// Verify the backup shards without restoring them.
    ///
    /// This is a recovery drill. Works while the signer runs.
    #[command(after_help = "Example:\n  \
        strongroom-signer share drill --key \"Hot BTC\" --out drill.json")]
    Drill(console::restore::DrillArguments),
    /// Restore a key share from backup shards.
    ///
    /// A quorum must have approved `strongroom key reshare --restore`. Stop the signer first.
    #[command(after_help = "Example:\n  strongroom-signer share restore --key \"Hot BTC\"")]
    Restore(console::restore::RestoreArguments),
}

#[derive(Subcommand)]
enum AirgapCommand {
    /// Run an offline signing session.
    ///
    /// It imports the log, and shows the responses as QR codes or writes them to a file. Requires
    /// two custodians.
    #[command(after_help = "Example:\n  \
        strongroom-signer airgap sign --data /media/signer --in /media/usb")]
    Sign(console::airgap::Arguments),
    /// Replace the custodians who can unlock the signer.
    ///
    /// Requires two current custodians.
    #[command(after_help = "Example:\n  \
        strongroom-signer airgap custodians --data /media/signer --custodian USER_ID \
        --custodian USER_ID")]
    Custodians(console::airgap::CustodiansArguments),
}

#[derive(Subcommand)]
enum HsmCommand {
    /// Report what the HSM supports, using throwaway keys.
    ///
    /// The configuration needs only `[hsm]`. Exits with 0 if everything is supported, 10 if
    /// something needs a waiver, 11 if something is unsupported, and 1 on a failure.
    #[command(after_help = "Example:\n  strongroom-signer hsm check")]
    Check(console::hsm::CheckArguments),
    /// Create the AES key that `hsm_key` in `[sealing]` names.
    #[command(after_help = "Example:\n  strongroom-signer hsm create-wrapping-key")]
    CreateWrappingKey(SignerConfigFile),
}

#[derive(Args)]
struct Prepare {
    #[command(flatten)]
    file: SignerConfigFile,
    /// Ignore the last snapshot, and verify the hashes of the whole log copy
    #[arg(long)]
    all: bool,
}

#[derive(Args)]
struct Export {
    #[command(flatten)]
    directory: SignerDirectory,
    /// The file to create. It must not exist
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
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

/// The file in the signer's directory that holds the pinned genesis hash.
const GENESIS_FILE: &str = "genesis";

/// Zeroizes freed memory, because libraries don't wipe their copies of secrets.
#[global_allocator]
static MEMORY: ZeroAlloc<System> = ZeroAlloc(System);

fn main() -> ExitCode {
    harden(Memory::All);
    tracing_subscriber::fmt().with_writer(|| LogOutput).with_ansi(false).init();
    let Arguments { command, json } = Arguments::parse();
    if json && command.is_interactive() {
        let message = "this command prompts on standard output, so it has no --json";
        Arguments::command().error(ErrorKind::ArgumentConflict, message).exit();
    }
    command.run(ResultPrinter { is_json: json }).unwrap_or_else(|error| {
        if matches!(command, Command::Run(_)) {
            tracing::error!("{error}");
        } else {
            // If standard error is closed, the exit code still reports the failure.
            let _ = writeln!(stderr(), "error: {error}");
        }
        ExitCode::FAILURE
    })
}

impl Command {
    fn is_interactive(&self) -> bool {
        match self {
            Self::Init(init) => init.is_air_gapped(),
            Self::Multisig(command) => command.is_interactive(),
            Self::Share(_) | Self::Airgap(_) => true,
            Self::Trust(_)
            | Self::Run(_)
            | Self::Prepare(_)
            | Self::Status(_)
            | Self::Log(_)
            | Self::VerifyAddress(_)
            | Self::Hsm(_)
            | Self::Reseal(_)
            | Self::Rollback(_) => false,
        }
    }

    fn run(&self, printer: ResultPrinter) -> Result<ExitCode, BoxError> {
        match self {
            Self::Init(arguments) => console::setup::init(arguments, printer),
            Self::Trust(arguments) => console::setup::pin(arguments, printer),
            Self::Run(file) => serve(file),
            Self::Prepare(arguments) => prepare(arguments, printer),
            Self::Status(directory) => status(directory, printer),
            Self::Log(LogCommand::Export(arguments)) => export(arguments, printer),
            Self::VerifyAddress(arguments) => console::address::address(arguments, printer),
            Self::Share(ShareCommand::Backup(arguments)) => console::backup::backup(arguments),
            Self::Share(ShareCommand::Drill(arguments)) => console::restore::drill(arguments),
            Self::Share(ShareCommand::Restore(arguments)) => console::restore::restore(arguments),
            Self::Airgap(AirgapCommand::Sign(arguments)) => console::airgap::run_session(arguments),
            Self::Airgap(AirgapCommand::Custodians(arguments)) => {
                console::airgap::custodians(arguments)
            }
            Self::Hsm(HsmCommand::Check(arguments)) => {
                return console::hsm::check(arguments, printer);
            }
            Self::Hsm(HsmCommand::CreateWrappingKey(file)) => {
                console::sealing::create_wrapping_key(file, printer)
            }
            Self::Multisig(command) => console::multisig::run(command, printer),
            Self::Reseal(arguments) => console::sealing::reseal(arguments, printer),
            Self::Rollback(arguments) => roll_back(arguments, printer),
        }
        .map(|()| ExitCode::SUCCESS)
    }
}

fn pinned_genesis(data: &Path) -> Result<Digest, BoxError> {
    let path = data.join(GENESIS_FILE);
    let text = std::fs::read_to_string(&path).map_err(|error| {
        format!("{}: {error}: run `strongroom-signer trust` first", path.display())
    })?;
    Ok(text.trim_end().parse()?)
}

fn roll_back(arguments: &Rollback, printer: ResultPrinter) -> Result<(), BoxError> {
    let path = &arguments.certificate;
    let bytes = console::read_file(path)?;
    let certificate: LogRolledBack = serde_json::from_slice(&bytes)
        .map_err(|error| format!("{}: not a rollback certificate: {error}", path.display()))?;
    let data = arguments.directory.enter_as_owner()?;
    let genesis = pinned_genesis(&data)?;
    let cut = rollback::roll_back(&data, genesis, &certificate)?;
    let from = certificate.rollback.from.position;
    let text = format!("the log continues from entry {from}; {cut} bytes of the copy were removed");
    printer.print(&json!({ "position": from, "removed_bytes": cut }), &text)
}

fn export(arguments: &Export, printer: ResultPrinter) -> Result<(), BoxError> {
    let out = arguments.out.display();
    // First, because the data directory's owner may be unable to write to the operator's directory.
    let file = File::options().write(true).create_new(true).mode(0o600).open(&arguments.out);
    let file = file.map_err(|error| format!("can't create {out}: {error}"))?;
    let data = arguments.directory.enter_as_owner()?;
    // A recovery can use the copy of a signer whose journal is lost.
    let journal = SigningHistory::open_read_only(&data.join("journal"));
    let acknowledged = journal.map_or(Head::EMPTY, |journal| journal.acknowledged());
    let head = log_copy::export(&data.join("log.jsonl"), acknowledged, BufWriter::new(&file));
    let head =
        head.map_err(|error| format!("{out} has only the entries before this problem: {error}"))?;
    file.sync_all()?;
    printer.print(&json!({ "head": head }), &format!("wrote {} entries to {out}", head.position))
}

fn prepare(arguments: &Prepare, printer: ResultPrinter) -> Result<(), BoxError> {
    let config = arguments.file.read_as_owner()?;
    let data = &config.data;
    let genesis = pinned_genesis(data)?;
    let source = config.key_stores()?.source(&config.sealing)?;
    let (identity, sealer) = Identity::open_under(data, &source)?;
    let pinned = identity.pinned(genesis);
    if arguments.all {
        SigningHistory::open_read_only(&data.join("journal"))?.verify_archive()?;
    }
    let earlier = if arguments.all { None } else { snapshot::read(data, &sealer, &pinned) };
    let PreparedSnapshot { head, replayed } =
        snapshot::prepare(data, &sealer, pinned, earlier, console::now)?;
    let text =
        format!("replayed {replayed} entries, and wrote a snapshot at entry {}", head.position);
    printer.print(&json!({ "head": head, "replayed": replayed }), &text)
}

fn status(directory: &SignerDirectory, printer: ResultPrinter) -> Result<(), BoxError> {
    let limits = directory.spending_limits()?;
    let data = directory.enter_as_owner()?;
    let signing_history = SigningHistory::open_read_only(&data.join("journal"))?;
    let verified = signing_history.acknowledged();
    let cosigned = signing_history.cosigned().clone();
    let halts = signing_history.halts(|_| true);
    let tree = cosigned.as_ref().map_or_else(
        || "nothing".to_owned(),
        |tree| format!("{} entries of {} with root {}", tree.size, tree.origin, tree.root),
    );
    let witnessed = LatestCheckpoint::read(&data)?.map_or(0, |latest| latest.size);
    let mut lines = vec![
        format!("verified: entry {} with hash {}", verified.position, verified.leaf),
        format!("cosigned: {tree}"),
        format!("witnessed: {witnessed} entries"),
    ];
    lines.extend(halts.iter().map(|stored| {
        let (id, halt) = (stored.id, &stored.signed.halt);
        format!("received halt: {id} by officer {}, signed at {}", halt.officer, halt.signed_at)
    }));
    let halts: Vec<_> = halts.iter().map(|stored| stored.id).collect();
    let limits = limits.report(&signing_history.spending_usage(), console::now());
    lines.extend(limits.iter().map(
        |LimitUsage { network, asset, decimals, per_day, used, .. }| {
            let [used, per_day] = [used, per_day].map(|amount| format_amount(*amount, *decimals));
            let symbol = asset.symbol();
            format!("spending limit on {network}: {used} of {per_day} {symbol} used in 24 hours")
        },
    ));
    lines.extend(limits.is_empty().then(|| "spending limits: none".to_owned()));
    let value = json!({
        "verified": verified, "cosigned": cosigned, "witnessed": witnessed, "halts": halts,
        "spending_limits": limits,
    });
    printer.print(&value, &lines.join("\n"))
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
    let limits = SpendingLimits::new(&config.spending_limits)?;
    let signer = Arc::new(signer.with_spending_limits(limits));
    // Open the port for security officers' emergency halts first, so that the server never has a
    // signer that they can't reach.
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
