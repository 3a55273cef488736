//! `witness`: a witness that an outsider, such as a regulator, runs.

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
    /// Create a key in a new file, and print its public half for a policy. With `--json`, also
    /// print what a governance configuration or a proposal needs
    Init {
        /// The new file, with mode 0600
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// The witness's name, such as `regulator.example/strongroom`. Never use a name twice
        #[arg(long)]
        name: String,
        /// The algorithm of its signatures
        #[arg(long, value_enum, default_value_t = WitnessKind::MlDsa44)]
        algorithm: WitnessKind,
    },
    /// Print what this witness cosigned last, with words to compare over the telephone. Custodians call
    /// before they let an offline signer sign. Works while the witness runs
    Head {
        /// The witness's directory
        #[arg(long, value_name = "DIR")]
        state: PathBuf,
    },
    /// Serve C2SP tlog-witness: POST /add-checkpoint, GET /<origin hash>/checkpoint
    Serve {
        /// The file from `witness init`
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Directory for what the witness has cosigned. If it is lost or restored from a backup, the
        /// witness needs a new key
        #[arg(long, value_name = "DIR")]
        state: PathBuf,
        /// File with the logs that it watches (C2SP tlog-policy)
        #[arg(long, value_name = "FILE")]
        log_policy: PathBuf,
        /// The address on which it listens. It has no TLS, so use a proxy if others than the log
        /// can reach it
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
            Action::Serve { key, state, log_policy, listen } => {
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
        // The runtime waits until started writes are finished, and a client without a response asks again. So it can
        // stop at any time.
        tokio::select! {
            result = serve(listener, witness) => result,
            _ = terminated.recv() => Ok(()),
            result = tokio::signal::ctrl_c() => result,
        }
    })
}
