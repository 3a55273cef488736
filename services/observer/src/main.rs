//! The `strongroom-observer` binary.

use std::{net::SocketAddr, path::PathBuf, process::ExitCode};

use anyhow::Result;
use clap::{Parser, Subcommand};
use strongroom_domain::governance::Role;
use strongroom_observer::{NewNode, ObserverConfig, observe};
use strongroom_setup::{InitArguments, NewService, ServiceFiles, TrustArguments, monitor_setting};
use strongroom_terminal::{CliOutput, OutputFormat, run_main};

/// Attest what your own chain nodes confirm.
#[derive(Parser)]
#[command(name = "strongroom-observer", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
struct Arguments {
    /// The observer's configuration file.
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        default_value = "/etc/strongroom/observer.toml"
    )]
    config: PathBuf,
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    format: OutputFormat,
}

#[derive(Subcommand)]
enum Command {
    /// Create the key, configuration and enrollment file.
    ///
    /// On a terminal, it then waits for deployment.json, prompts for its fingerprint, and does what
    /// `trust` does. It never replaces a file, so you can run it again.
    #[command(after_help = "Example:\n  \
        strongroom-observer init observer-1 --node bitcoin=http://127.0.0.1:8332")]
    Init {
        #[command(flatten)]
        service: InitArguments,
        /// A network and this observer's own node, as NETWORK=http://HOST:PORT. Can be repeated.
        ///
        /// If the node already has RPC credentials, write USER@HOST, and put the password in
        /// observer.NETWORK.password next to the configuration file.
        #[arg(long = "node", value_name = "NETWORK=URL", required = true)]
        nodes: Vec<String>,
        /// The unauthenticated address for Prometheus and health checks.
        #[arg(long, default_value = "127.0.0.1:3029")]
        monitor: SocketAddr,
    },
    /// Follow the log that a deployment file names.
    ///
    /// Under systemd, the observer then starts.
    #[command(after_help = "Example:\n  \
        strongroom-observer trust deployment.json --fingerprint FINGERPRINT")]
    Trust(TrustArguments),
    /// Compare the log with the nodes until SIGTERM or SIGINT.
    #[command(after_help = "Example:\n  strongroom-observer run")]
    Run,
}

impl Arguments {
    fn run(self, stdout: &mut CliOutput<'_>) -> Result<()> {
        stdout.set_format(self.format);
        let files = ServiceFiles::new("observer", &self.config)?;
        match self.command {
            Command::Init { service, nodes, monitor } => {
                let nodes = NewNode::parse_all(&nodes)?;
                let networks = nodes.iter().map(NewNode::network).collect();
                let new = NewService { roles: [Role::Observer].into(), networks, endpoint: None };
                let requested = NewNode::requested_settings(&nodes).with("monitor", [monitor]);
                files.init(&service, new, &requested, stdout, |stdout| {
                    Ok(monitor_setting(monitor) + &NewNode::configure_all(&nodes, &files, stdout)?)
                })?;
                let deployment = files.await_deployment(&service, stdout)?;
                deployment.map_or(Ok(()), |deployment| files.trust(&deployment)?.finish(stdout))
            }
            Command::Trust(trust) => files.trust(&trust)?.finish(stdout),
            Command::Run => {
                files.require_trusted()?;
                observe(&ObserverConfig::read(&self.config)?)
            }
        }
    }
}

fn main() -> ExitCode {
    run_main(Arguments::run)
}
