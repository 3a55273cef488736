//! btcd on regtest, or one of its forks. It has no wallet, so its coinbases go to the test faucet.
//! It connects to no peer, but light clients on this host can connect to it.
//!
//! btcd deletes its regtest database at each start, so this module saves the blocks and resubmits
//! them. As with any node, the mempool is lost on restart.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use bitcoin::{OutPoint, ScriptBuf};
use serde_json::{Value, json};
use strongroom_rpc::{Credentials, Endpoint};

use super::bitcoin_regtest::{BITCOIN, BitcoinRegtest, Network, text};
use super::faucet::{Faucet, OutputType, P2WPKH};
use super::process::{Process, ScratchDirectory, free_port};
use super::{RpcFault, rpc, tool};

const USER: &str = "strongroom";
const PASSWORD: &str = "regtest-only";

/// A btcd process, which is killed on drop.
pub struct Btcd {
    network: Network,
    process: Option<Process>,
    program: PathBuf,
    rpc_port: u16,
    peer_port: u16,
    faucet: Faucet,
    directory: ScratchDirectory,
}

impl Btcd {
    /// Starts btcd in a temporary directory, without blocks.
    pub fn start() -> Self {
        Self::start_as(tool("btcd"), BITCOIN, P2WPKH)
    }

    /// Like [`Self::start`], for any fork of btcd. Its coinbases have this output type.
    pub fn start_as(program: PathBuf, network: Network, output_type: OutputType) -> Self {
        let directory = ScratchDirectory::temporary();
        let rpc_port = free_port();
        let peer_port = free_port();
        let faucet = Faucet::new(output_type);
        let process = None;
        let mut node = Self { network, process, program, rpc_port, peer_port, faucet, directory };
        fs::write(node.password_file(), format!("{PASSWORD}\n")).expect("a password file");
        // In a file, because arguments are visible in the process list.
        fs::write(
            node.settings(),
            format!("[Application Options]\nrpcuser={USER}\nrpcpass={PASSWORD}\n"),
        )
        .expect("a settings file");
        node.restart();
        node
    }

    /// Returns the JSON-RPC URL.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.rpc_port)
    }

    /// Returns the P2P address, for light clients.
    pub(super) fn peer_address(&self) -> String {
        format!("127.0.0.1:{}", self.peer_port)
    }

    /// Returns the RPC user name.
    pub fn user(&self) -> &'static str {
        USER
    }

    /// Returns the path of the file with the RPC password.
    pub fn password_file(&self) -> PathBuf {
        self.directory.path().join("rpc-password")
    }

    /// Like [`BitcoinRegtest::fund`], but `lock` builds the output script from the first input and
    /// the address's script.
    pub fn pay(
        &self,
        address: &str,
        value: u64,
        lock: fn(OutPoint, ScriptBuf) -> ScriptBuf,
    ) -> String {
        self.faucet.pay(self, address, value, lock)
    }

    fn chain_file(&self) -> PathBuf {
        self.directory.path().join("chain.hex")
    }

    fn settings(&self) -> PathBuf {
        self.directory.path().join("btcd.conf")
    }
}

impl BitcoinRegtest for Btcd {
    fn network(&self) -> Network {
        self.network
    }

    fn endpoint(&self) -> Endpoint {
        let credentials =
            Credentials::PasswordFile { user: USER.to_owned(), file: self.password_file() };
        Endpoint::new(&self.url(), credentials).expect("a URL")
    }

    fn rpc(&self, method: &str, params: Value) -> Result<Value, RpcFault> {
        rpc::call(self.rpc_port, Some(&format!("{USER}:{PASSWORD}")), method, &params)
    }

    fn mine(&self, blocks: u32) -> Vec<String> {
        let hashes = self.must("generate", json!([blocks]));
        hashes.as_array().expect("hashes").iter().map(text).collect()
    }

    fn fund(&self, address: &str, value: u64) -> String {
        self.pay(address, value, |_, script| script)
    }

    fn stop(&mut self) {
        self.save_blocks(&self.chain_file());
        self.process.take().expect("a running node").stop("TERM");
    }

    fn kill(&mut self) {
        self.save_blocks(&self.chain_file());
        self.process = None;
    }

    fn restart(&mut self) {
        self.process = None;
        let directory = self.directory.path();
        let mut command = Command::new(&self.program);
        command
            .args(["--regtest", "--nodnsseed", "--notls", "--utxocachemaxsize=16"])
            .arg(format!("--listen={}", self.peer_address()))
            // Matches mainnet. On regtest, btcd would relay nonstandard transactions.
            .arg("--rejectnonstd")
            // The operator's guide requires the index for btcd, but not for its forks.
            .args((self.network == BITCOIN).then_some("--txindex"))
            .arg(format!("--configfile={}", self.settings().display()))
            .arg(format!("--datadir={}", directory.join("data").display()))
            .arg(format!("--logdir={}", directory.join("logs").display()))
            .arg(format!("--rpclisten=127.0.0.1:{}", self.rpc_port))
            .arg(format!("--miningaddr={}", self.network.address(&self.faucet.script())));
        let ready = || self.rpc("getblockcount", json!([])).is_ok();
        self.process = Some(Process::start(command, directory, ready));
        if self.chain_file().exists() {
            self.load_blocks(&self.chain_file());
        }
    }

    fn signal(&self, signal: &str) {
        self.process.as_ref().expect("a running node").signal(signal);
    }
}
