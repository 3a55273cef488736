//! A Bitcoin Cash simulator: libauth's virtual machine behind bitcoind's JSON-RPC
//! (`bitcoin-cash.mjs`), because Bitcoin Cash Node itself isn't packaged. It connects to no peer.

use std::process::Command;

use serde_json::{Value, json};
use strongroom_rpc::{Credentials, Endpoint};
use strongroom_sandbox::installed::repository_file;
use strongroom_sandbox::regtest::process::{Process, ScratchDirectory, free_port};
use strongroom_sandbox::regtest::{BitcoinRegtest, CASH, Network, RpcFault, rpc, tool};

use super::{script_path, text};

/// A Bitcoin Cash simulator on Node.js, which is killed on drop.
pub struct CashNode {
    process: Option<Process>,
    port: u16,
    directory: ScratchDirectory,
}

impl CashNode {
    /// Starts the node in a temporary directory, without blocks.
    pub fn start() -> Self {
        let mut node =
            Self { process: None, port: free_port(), directory: ScratchDirectory::temporary() };
        node.restart();
        node
    }

    /// Returns the JSON-RPC URL.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Sends base units together with this many new CashTokens, and returns the txid.
    pub fn fund_with_tokens(&self, address: &str, value: u64, tokens: u64) -> String {
        text(&self.must("fund", json!([address, value, tokens])))
    }
}

impl BitcoinRegtest for CashNode {
    fn network(&self) -> Network {
        CASH
    }

    fn endpoint(&self) -> Endpoint {
        Endpoint::new(&self.url(), Credentials::None).expect("a URL")
    }

    fn rpc(&self, method: &str, params: Value) -> Result<Value, RpcFault> {
        rpc::call(self.port, None, method, &params)
    }

    fn mine(&self, blocks: u32) -> Vec<String> {
        let hashes = self.must("generate", json!([blocks]));
        hashes.as_array().expect("hashes").iter().map(text).collect()
    }

    fn fund(&self, address: &str, value: u64) -> String {
        self.fund_with_tokens(address, value, 0)
    }

    fn stop(&mut self) {
        self.process.take().expect("a running node").stop("TERM");
    }

    fn kill(&mut self) {
        self.process = None;
    }

    fn restart(&mut self) {
        self.process = None;
        let library = repository_file(".tools/node_modules/@bitauth/libauth/build/index.js");
        assert!(library.is_file(), "libauth is not installed: run scripts/install");
        let mut command = Command::new(tool("node"));
        command
            .arg(script_path("bitcoin-cash.mjs"))
            .arg(self.port.to_string())
            .arg(self.directory.path().join("chain.json"))
            .arg(library);
        let ready = || self.rpc("getblockcount", json!([])).is_ok();
        self.process = Some(Process::start(command, self.directory.path(), ready));
    }

    fn signal(&self, signal: &str) {
        self.process.as_ref().expect("a running node").signal(signal);
    }
}
