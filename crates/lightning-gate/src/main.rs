//! The program `strongroom-lightning-gate`. It takes no secrets as arguments or from the environment, because other processes
//! could see them.

use clap::{Parser, Subcommand};
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use std::{
    error::Error,
    io::{Write as _, stdout},
    path::PathBuf,
    process::ExitCode,
};
use strongroom_domain::Digest;
use strongroom_lightning_gate::{Gate, config::Config, meet_lnd, server, settle};
use strongroom_secrets::{
    Existing, LogOutput, Memory, Secret, harden, make_private_folder, outlive_terminal,
    read_secret, write_durably,
};
use strongroom_signer_connection::{accept_if, listening};
use tokio::{
    net::TcpListener,
    runtime::Runtime,
    signal::unix::{SignalKind, signal},
};

/// The gate beside a Lightning node: pays only what signers have signed
#[derive(Parser)]
#[command(version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Create the gate's TLS key, and show what the server and the charter need. It can be repeated
    Init {
        /// `gate.toml`
        config: PathBuf,
    },
    /// Start the gate
    Run {
        /// `gate.toml`
        config: PathBuf,
    },
    /// End a payment whose result lnd has lost, when you know whether the payee was paid
    Settle {
        /// `gate.toml`
        config: PathBuf,
        /// The payment hash that the alarm names
        payment: String,
        /// The preimage, or `unpaid`
        result: String,
    },
}

type Failure = Box<dyn Error>;

const NAME: &str = "strongroom-lightning-gate";
/// Files in the gate's folder.
const CERTIFICATE_FILE: &str = "gate.pem";
const KEY_FILE: &str = "gate.key";

fn main() -> ExitCode {
    harden(Memory::Secrets);
    tracing_subscriber::fmt().with_writer(|| LogOutput).with_ansi(false).init();
    match carry_out(Arguments::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn carry_out(command: Command) -> Result<(), Failure> {
    let runtime = Runtime::new()?;
    match command {
        Command::Init { config } => runtime.block_on(init(&Config::read(&config)?)),
        Command::Run { config } => runtime.block_on(run(&Config::read(&config)?)),
        Command::Settle { config, payment, result } => {
            settle(&Config::read(&config)?, &payment, &result)
        }
    }
}

async fn init(config: &Config) -> Result<(), Failure> {
    make_private_folder(&config.data)?;
    let file = config.data.join(CERTIFICATE_FILE);
    if !file.exists() {
        // After a crash between the two files there is only a key, which the next `init` replaces.
        let (certificate, key) = create_certificate()?;
        write_durably(&config.data.join(KEY_FILE), key.expose(), Existing::Replace)?;
        write_durably(&file, certificate.as_bytes(), Existing::Keep)?;
    }
    let (node, fills) = meet_lnd(config).await?;
    writeln!(stdout(), "node: {node}\nfills: {fills}\ncertificate: {}", file.display())?;
    Ok(())
}

/// Creates a self-signed certificate, which the server pins, and its key. Both are PEM.
fn create_certificate() -> Result<(String, Secret), rcgen::Error> {
    let key = KeyPair::generate()?;
    let mut params = CertificateParams::new(vec![NAME.to_owned()])?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, NAME);
    let certificate = params.self_signed(&key)?;
    Ok((certificate.pem(), Secret::new(key.serialize_pem().into_bytes())))
}

async fn run(config: &Config) -> Result<(), Failure> {
    outlive_terminal()?;
    let path = config.data.join(CERTIFICATE_FILE);
    let certificate = CertificateDer::from_pem_file(&path)
        .map_err(|error| format!("{}: {error}", path.display()))?;
    let key = PrivateKeyDer::from_pem_slice(read_secret(&config.data.join(KEY_FILE))?.expose())?;
    let pinned = config.server_certificate_sha256.clone();
    let accept = accept_if(move |shown| pinned.contains(&Digest::of(shown)));
    let tls = listening(certificate, key, accept)?;
    let gate = Gate::open(config)?;
    let listener = TcpListener::bind(config.listen).await?;
    tracing::info!(address = %listener.local_addr()?, "listening");
    let mut stop = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    // Orders that are interrupted here continue after the next start.
    tokio::select! {
        () = gate.clone().watch() => {}
        () = server::serve(listener, tls, server::router(gate)) => {}
        _ = stop.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}
