//! The `strongroom-lightning-gate` binary, which runs between the custody server and the Lightning
//! node lnd. It takes no secrets from arguments or the environment, where other processes could see
//! them.

use clap::{Parser, Subcommand};
use rand::{RngCore as _, rngs::OsRng};
use serde_json::json;
use std::{error::Error, path::PathBuf, process::ExitCode};
use strongroom_domain::governance::TlsPublicKey;
use strongroom_lightning_gate::{Gate, config::Config, pin_lnd_node, server, settle};
use strongroom_secrets::{
    IfExists, LogOutput, make_private_directory, outlive_terminal, read_binary_secret,
    write_durably,
};
use strongroom_terminal::{CliOutput, Lines, OutputFormat, run_main};
use strongroom_transport::{TlsKey, listening};
use tokio::{
    net::TcpListener,
    runtime::Runtime,
    signal::unix::{SignalKind, signal},
};
use zeroize::Zeroizing;

/// Let a Lightning node pay only what the signers have signed.
#[derive(Parser)]
#[command(name = "strongroom-lightning-gate", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// The gate's configuration file.
    #[arg(long, global = true, value_name = "FILE", default_value = "/etc/strongroom/gate.toml")]
    config: PathBuf,
    #[command(flatten)]
    format: OutputFormat,
}

#[derive(Subcommand)]
enum Command {
    /// Create the gate's TLS key, and print its public values.
    ///
    /// The server's configuration and the policy need them. It is safe to repeat.
    #[command(after_help = "Example:\n  strongroom-lightning-gate init")]
    Init,
    /// Run the gate until SIGTERM or SIGINT.
    #[command(after_help = "Example:\n  strongroom-lightning-gate run")]
    Run,
    /// Record the outcome of a payment whose result lnd has lost.
    #[command(after_help = "Example:\n  strongroom-lightning-gate settle PAYMENT_HASH unpaid")]
    Settle {
        /// The payment hash from the alert.
        payment: String,
        /// The preimage if the payee was paid, or `unpaid` if you know that they weren't.
        result: String,
    },
}

type BoxError = Box<dyn Error>;

/// The file in the data directory that holds the seed of the gate's Ed25519 TLS key.
const KEY_FILE: &str = "gate.key";

fn main() -> ExitCode {
    tracing_subscriber::fmt().with_writer(|| LogOutput).with_ansi(false).init();
    run_main(|arguments, stdout| {
        execute(arguments, stdout).map_err(|error| anyhow::anyhow!("{error}"))
    })
}

fn execute(
    Arguments { command, config, format }: Arguments,
    stdout: &mut CliOutput<'_>,
) -> Result<(), BoxError> {
    stdout.set_format(format);
    let config = Config::read(&config)?;
    let runtime = Runtime::new()?;
    match command {
        Command::Init => runtime.block_on(init(&config, stdout)),
        Command::Run => runtime.block_on(run(&config)),
        Command::Settle { payment, result } => {
            settle(&config, &payment, &result)?;
            Ok(stdout.report(&json!({ "payment": payment }), "Recorded the payment's outcome.")?)
        }
    }
}

async fn init(config: &Config, stdout: &mut CliOutput<'_>) -> Result<(), BoxError> {
    make_private_directory(&config.data)?;
    let file = config.data.join(KEY_FILE);
    if !file.exists() {
        let mut seed = Zeroizing::new([0; 32]);
        OsRng.fill_bytes(seed.as_mut_slice());
        write_durably(&file, seed.as_slice(), IfExists::Keep)?;
    }
    let gate_key = TlsPublicKey(read_key(config)?.public_key());
    let (node, funding) = pin_lnd_node(config).await?;
    let result = json!({ "node": node, "funding": funding, "gate_key": gate_key.to_string() });
    Ok(stdout.report(
        &result,
        Lines::split(format_args!("node: {node}\nfunding: {funding}\ngate_key: {gate_key}")),
    )?)
}

fn read_key(config: &Config) -> Result<TlsKey, BoxError> {
    let file = config.data.join(KEY_FILE);
    let secret = read_binary_secret(&file)?;
    let Ok(seed) = secret.expose().try_into() else {
        return Err(format!("{} is corrupt: remove it, and run `init`", file.display()).into());
    };
    Ok(TlsKey::from_seed(seed))
}

async fn run(config: &Config) -> Result<(), BoxError> {
    outlive_terminal()?;
    let pinned = config.server_keys.clone();
    let tls = listening(&read_key(config)?, move |shown| pinned.contains(&TlsPublicKey(shown)))?;
    let gate = Gate::open(config)?;
    let listener = TcpListener::bind(config.listen).await?;
    tracing::info!(address = %listener.local_addr()?, "listening");
    let mut stop = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    // Orders that are interrupted here resume at the next start.
    tokio::select! {
        () = gate.clone().watch() => {}
        () = server::serve(listener, tls, server::router(gate)) => {}
        _ = stop.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}
