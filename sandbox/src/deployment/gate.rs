//! Configures and runs a deployment's Lightning gate: the service in front of the institution's
//! Lightning node, which pays only invoices that the wallet's key has signed for.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::{Binaries, binaries::run, signers::server_key};
use crate::regtest::process::{Process, assert_free, free_port};
use crate::regtest::{LightningNetwork, Lnd};

/// A placeholder for the configuration, until the wallet's key exists.
const NO_WALLET: &str = "0000000000000000000000000000000000000000000000000000000000000000";

/// The gate's process and configuration. It may be stopped.
pub struct GateProcess {
    /// The directory with the gate's configuration and output.
    pub directory: PathBuf,
    /// The Bitcoin address that funds the node.
    pub funding: String,
    /// The key with which the gate authenticates itself to the server, and signs its events.
    pub key: String,
    port: u16,
    binaries: Binaries,
    /// The running process, if any. Dropping it kills the process.
    pub process: Option<Process>,
}

impl GateProcess {
    /// Writes `gate.toml` and creates the gate's identity, which the server's configuration needs.
    /// The server's identity must already exist.
    pub(super) fn init(binaries: &Binaries, root: &Path, node: &Lnd) -> Self {
        let directory = root.join("gate");
        std::fs::create_dir_all(&directory).expect("a directory");
        // The gate refuses a secret that other users can read.
        let macaroon = directory.join("gate.macaroon");
        std::fs::copy(node.macaroon(), &macaroon).expect("a copy");
        let owner_only = std::fs::Permissions::from_mode(0o600);
        std::fs::set_permissions(&macaroon, owner_only).expect("a file of our own");
        let funding = String::new();
        let key = String::new();
        let port = free_port();
        let mut gate =
            Self { directory, funding, key, port, binaries: binaries.clone(), process: None };
        let text = format!(
            "listen = \"127.0.0.1:{}\"\nnetwork = \"{}\"\nwallet = \"{NO_WALLET}\"\ndata = \"data\"\n\
             server_keys = [{:?}]\n\n[lnd]\nurl = \"{}\"\ncertificate_file = {:?}\n\
             macaroon_file = \"gate.macaroon\"\n",
            gate.port,
            LightningNetwork::NETWORK,
            server_key(root),
            node.url(),
            node.certificate(),
        );
        std::fs::write(gate.configuration(), text).expect("a file");
        let output = run(binaries.gate().args(["init", "--config"]).arg(gate.configuration()));
        let value = |name: &str| {
            let line = output.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(" = "));
            line.expect("a value for the policy").trim_matches('"').to_owned()
        };
        gate.funding = value("funding");
        gate.key = value("gate_key");
        gate
    }

    fn configuration(&self) -> PathBuf {
        self.directory.join("gate.toml")
    }

    /// Returns the gate's `[[nodes]]` table for the server's configuration.
    pub(super) fn node(&self) -> String {
        format!(
            "\n[[nodes]]\nnetwork = \"{}\"\nurl = \"https://127.0.0.1:{}\"\ngate_key = {:?}\n",
            LightningNetwork::NETWORK,
            self.port,
            self.key
        )
    }

    /// Binds the gate to the wallet with this public key, and starts it.
    pub(crate) fn serve(&mut self, wallet: &str) {
        let text = std::fs::read_to_string(self.configuration()).expect("a configuration");
        assert!(text.contains(NO_WALLET), "a gate serves one wallet");
        let text = text.replace(NO_WALLET, wallet);
        std::fs::write(self.configuration(), text).expect("a configuration");
        self.start();
    }

    /// Starts the gate and waits until it listens. Panics if its port is taken.
    pub fn start(&mut self) {
        assert_free(self.port);
        let mut command = self.binaries.gate();
        command.args(["run", "--config"]).arg(self.configuration());
        let address = format!("127.0.0.1:{}", self.port);
        let is_ready = || std::net::TcpStream::connect(&address).is_ok();
        self.process = Some(Process::start(command, &self.directory, is_ready));
    }

    /// Stops the gate gracefully.
    pub fn stop(&mut self) {
        if let Some(process) = self.process.take() {
            process.stop("TERM");
        }
    }
}
