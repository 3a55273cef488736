//! `witness`: runs an external witness, operated by a third party such as a regulator.
//!
//! A *witness* cosigns the log's checkpoints (its signed size and Merkle root), but only those that
//! extend the last one it saw. That keeps the institution from showing different histories to
//! different parties.

use crate::output::{CommandOutput, print_line};
use clap::{Args, Subcommand};
use serde_json::json;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use strongroom_domain::Bytes;
use strongroom_eventlog::TreeHead;
use strongroom_replay::{
    LogFinding, WitnessKind, create_witness_key, last_seen, read_policy, read_witness_key, serve,
};
use strongroom_secrets::{hd::check_words, make_private_directory, outlive_terminal};
use tokio::signal::unix::{SignalKind, signal};

#[derive(Args)]
pub(crate) struct Witness {
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Generate a witness key, and print its public key.
    ///
    /// The operator passes that to `strongroom governance add-witness`.
    #[command(after_help = "Example:\n  \
        strongroom-replay witness init --key witness.key --name regulator.example/strongroom")]
    Init {
        /// Key file to create, with mode 0600
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// The witness's name, such as `regulator.example/strongroom`. Never reuse a name
        #[arg(long)]
        name: String,
        /// The signature algorithm
        #[arg(long, value_enum, default_value_t = WitnessKind::MlDsa44)]
        algorithm: WitnessKind,
    },
    /// Print the last cosigned checkpoint, with check words.
    ///
    /// Custodians compare the words by phone before they let an air-gapped signer sign. This works
    /// while the witness is running.
    #[command(after_help = "Example:\n  strongroom-replay witness head --state witness-state")]
    Head {
        /// The witness's state directory
        #[arg(long, value_name = "DIR")]
        state: PathBuf,
    },
    /// Run the witness (C2SP tlog-witness).
    ///
    /// It serves POST /add-checkpoint and GET /ORIGIN_HASH/checkpoint.
    #[command(after_help = "Example:\n  \
        strongroom-replay witness run --key witness.key --state witness-state --log-policy \
        log-policy")]
    Run {
        /// The key file created by `witness init`
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Directory that records what the witness has cosigned. If it is lost or restored from a
        /// backup, the witness needs a new key
        #[arg(long, value_name = "DIR")]
        state: PathBuf,
        /// File that lists the logs to witness (C2SP tlog-policy)
        #[arg(long, value_name = "FILE")]
        log_policy: PathBuf,
        /// Address to listen on. There is no TLS, so use a proxy if anyone but the log's server can
        /// reach it
        #[arg(long, default_value = "127.0.0.1:7411")]
        listen: SocketAddr,
    },
}

impl Witness {
    pub(crate) fn run(&self, output: &CommandOutput) -> Result<u8, LogFinding> {
        match &self.action {
            Action::Init { key, name, algorithm } => {
                let public = create_witness_key(key, name, *algorithm)?;
                let key = Bytes(public.bytes().to_vec());
                let outside = json!({ "name": name, "algorithm": algorithm.name(), "key": key });
                let vkey = public.to_string();
                output.print(&json!({ "vkey": vkey, "outside": outside }), || print_line(&vkey));
            }
            Action::Head { state } => {
                for checkpoint in last_seen(state)? {
                    let origin = checkpoint.origin();
                    let TreeHead { size, root } = checkpoint.head();
                    let words = check_words(&root.0);
                    let result = json!({ "origin": origin, "size": size, "root": root, "check_words": words });
                    let text = format!("{origin}: {size} entries, check words: {words}");
                    output.print(&result, || print_line(&text));
                }
            }
            Action::Run { key, state, log_policy, listen } => {
                // An attacker with write access to this directory could erase the record of what
                // the witness cosigned.
                make_private_directory(state).map_err(LogFinding::unreadable)?;
                let key = read_witness_key(key)?;
                let policy = read_policy(log_policy)?;
                let witness = strongroom_replay::Witness::open(state, key, &policy)?;
                run_server(*listen, Arc::new(witness), output)
                    .map_err(|error| LogFinding::unreadable(format!("{listen}: {error}")))?;
            }
        }
        Ok(0)
    }
}

fn run_server(
    listen: SocketAddr,
    witness: Arc<strongroom_replay::Witness>,
    output: &CommandOutput,
) -> std::io::Result<()> {
    outlive_terminal()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let listener = tokio::net::TcpListener::bind(listen).await?;
        let address = listener.local_addr()?;
        let text = format!("listening on http://{address}");
        output.print(&json!({ "listening": address }), || print_line(&text));
        let mut terminated = signal(SignalKind::terminate())?;
        // Stopping is safe at any time: the runtime waits for writes in progress, and a client that
        // gets no response retries.
        tokio::select! {
            result = serve(listener, witness) => result,
            _ = terminated.recv() => Ok(()),
            result = tokio::signal::ctrl_c() => result,
        }
    })
}
