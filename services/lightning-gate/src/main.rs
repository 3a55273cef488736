//! The `strongroom-lightning-gate` binary, which runs between the custody server and the Lightning
//! node lnd. It takes no secrets from arguments or the environment, where other processes could see
//! them.

use clap::{Parser, Subcommand};
use serde_json::json;
use std::{error::Error, path::PathBuf, process::ExitCode};
use strongroom_domain::governance::TlsPublicKey;
use strongroom_lightning_gate::{
    Gate, config::Config, create_key, pin_lnd_node, read_key, server, settle,
};
use strongroom_secrets::{LogOutput, outlive_terminal};
use strongroom_terminal::{CliOutput, Lines, OutputFormat, run_main};
use strongroom_transport::{TlsKey, listening};
use tokio::{
    net::TcpListener,
    runtime::Runtime,
    signal::unix::{SignalKind, signal},
};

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
    /// Create the gate's key, and print its part of the policy.
    ///
    /// The server's configuration needs its `gate_key` too. It is safe to repeat.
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
    let gate_key = TlsPublicKey(create_key(config)?.verifying_key().to_bytes());
    let (id, funding) = pin_lnd_node(config).await?;
    let network = config.network;
    let result = json!({ "id": id, "gate_key": gate_key.to_string(), "funding": funding });
    let table = format!(
        "[gas_station.{network}.node]\nid = \"{id}\"\ngate_key = \"{gate_key}\"\n\
         funding = \"{funding}\""
    );
    Ok(stdout.report(&result, Lines::split(table))?)
}

async fn run(config: &Config) -> Result<(), BoxError> {
    outlive_terminal()?;
    let pinned = config.server_keys.clone();
    let key = TlsKey::from_seed(read_key(config)?.as_bytes());
    let tls = listening(&key, move |shown| pinned.contains(&TlsPublicKey(shown)))?;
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
