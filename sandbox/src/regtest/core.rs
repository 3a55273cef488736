//! litecoind and bitcoind on regtest. They connect to no peer. Tests pay from litecoind's own
//! wallet, and on bitcoind from the test faucet, because `scripts/install` builds it without one.

use std::path::PathBuf;
use std::process::Command;

use bitcoin::ScriptBuf;
use serde_json::{Value, json};
use strongroom_rpc::{Credentials, Endpoint};
use uuid::Uuid;

use super::bitcoin_regtest::{BITCOIN, BitcoinRegtest, LITECOIN, Network, text};
use super::faucet::{Faucet, MATURITY, P2WPKH};
use super::process::{Process, ScratchDirectory, free_port};
use super::{RpcFault, rpc, tool};

/// A bitcoind or litecoind process, which is killed on drop.
#[derive(Debug)]
pub struct Core {
    process: Option<Process>,
    program: PathBuf,
    network: Network,
    rpc_port: u16,
    /// The additional arguments of the next start.
    pub settings: Vec<String>,
    /// Replaces the node's own wallet.
    faucet: Option<Faucet>,
    directory: ScratchDirectory,
}

impl Core {
    /// Starts litecoind in a temporary directory, without blocks, with these additional arguments.
    /// `-mempoolreplacement=1` enables RBF (BIP 125), which litecoind disables by default.
    pub fn litecoind_with(settings: &[&str]) -> Self {
        // The operator's guide requires the index. A later argument overrides an earlier one.
        Self::start(tool("litecoind"), LITECOIN, &[&["-txindex=1"], settings].concat())
    }

    /// Starts bitcoind in a temporary directory, without blocks.
    pub fn bitcoind() -> Self {
        Self::start(tool("bitcoind"), BITCOIN, &["-disablewallet"])
    }

    fn start(program: PathBuf, network: Network, settings: &[&str]) -> Self {
        let directory = ScratchDirectory::temporary();
        let rpc_port = free_port();
        let settings = settings.iter().map(|&setting| setting.to_owned()).collect();
        let faucet = (network == BITCOIN).then(|| Faucet::new(P2WPKH));
        let mut node =
            Self { process: None, program, network, rpc_port, settings, faucet, directory };
        node.restart();
        node
    }

    /// Restarts the node with this minimum relay fee, in base units per vbyte. It evicts
    /// transactions that pay less.
    pub fn set_min_relay_fee(&mut self, per_vbyte: u32) {
        self.stop();
        self.settings.retain(|setting| !setting.starts_with("-minrelaytxfee="));
        self.settings.push(format!("-minrelaytxfee={}", coins_of(u64::from(per_vbyte) * 1_000)));
        self.restart();
    }

    /// Returns the JSON-RPC URL.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.rpc_port)
    }

    /// Returns the path of the file to which the node writes its RPC credentials at each start.
    pub fn cookie_file(&self) -> PathBuf {
        self.directory.path().join("regtest/.cookie")
    }

    /// Returns a new address of the node's own wallet. On bitcoind, no one can spend from it.
    pub fn new_address(&self) -> String {
        if self.faucet.is_some() {
            let script = ScriptBuf::new_op_return(Uuid::new_v4().into_bytes());
            return self.network.address(&script.to_p2wsh());
        }
        text(&self.must("getnewaddress", json!(["", "bech32"])))
    }

    /// Mines blocks that leave out the transactions in the mempool.
    pub fn mine_empty(&self, blocks: u32) {
        for _ in 0..blocks {
            self.must("generateblock", json!([self.new_address(), []]));
        }
    }

    /// Mines until the node's wallet has enough mature coins for a payment of `value` base units.
    fn fill_purse(&self, value: u64) {
        let target: f64 = coins_of(value).parse().expect("a decimal");
        let has_enough = || {
            let balance = self.must("getbalance", json!([]));
            balance.as_f64().expect("a balance") > target
        };
        let mut mined = 0;
        while !has_enough() {
            let height = self.height();
            self.mine(if height > MATURITY { 10 } else { 101 });
            mined += 1;
            assert!(mined < 200, "regtest has no {target} coins to give");
        }
    }

    /// Returns whether the next block takes the place of one that a reorg has invalidated.
    fn is_at_fork(&self) -> bool {
        let height = self.height();
        let tips = self.must("getchaintips", json!([]));
        tips.as_array().expect("tips").iter().any(|tip| {
            let number = |field| tip.get(field).and_then(Value::as_u64).expect("a number");
            number("branchlen") > 0 && number("height") - number("branchlen") == height
        })
    }

    fn login(&self) -> Option<String> {
        std::fs::read_to_string(self.cookie_file()).ok()
    }

    fn prepare_wallet(&self) {
        // Loads the wallet if the directory has one, else creates it.
        if self.rpc("loadwallet", json!(["purse"])).is_err() {
            let made = self.rpc("createwallet", json!(["purse"]));
            let listed = self.must("listwallets", json!([]));
            let there = listed.as_array().is_some_and(|names| names.contains(&json!("purse")));
            assert!(there, "no wallet in the node: {made:?}");
        }
    }
}

impl BitcoinRegtest for Core {
    fn network(&self) -> Network {
        self.network
    }

    fn endpoint(&self) -> Endpoint {
        Endpoint::new(&self.url(), Credentials::CookieFile(self.cookie_file())).expect("a URL")
    }

    fn rpc(&self, method: &str, params: Value) -> Result<Value, RpcFault> {
        rpc::call(self.rpc_port, self.login().as_deref(), method, &params)
    }

    fn mine(&self, blocks: u32) -> Vec<String> {
        // A fork needs a new address. A block with the same second, parent and coinbase would have
        // the hash of the block that a reorg has just invalidated.
        let address = match &self.faucet {
            Some(faucet) if !self.is_at_fork() => self.network.address(&faucet.script()),
            _ => self.new_address(),
        };
        let hashes = self.must("generatetoaddress", json!([blocks, address]));
        hashes.as_array().expect("hashes").iter().map(text).collect()
    }

    fn fund(&self, address: &str, value: u64) -> String {
        if let Some(faucet) = &self.faucet {
            return faucet.pay(self, address, value, |_, script| script);
        }
        self.fill_purse(value);
        text(&self.must("sendtoaddress", json!([address, coins_of(value)])))
    }

    fn stop(&mut self) {
        self.process.take().expect("a running node").stop("TERM");
    }

    fn kill(&mut self) {
        self.process = None;
    }

    fn restart(&mut self) {
        self.process = None;
        // SIGKILL leaves a stale cookie file behind, whose credentials the node would reject.
        let _ = std::fs::remove_file(self.cookie_file());
        let mut command = Command::new(&self.program);
        // Debian's script creates `~/.litecoin`, and fails if another node does so at the same
        // moment.
        command.env("HOME", self.directory.path());
        command
            .arg("-regtest")
            .arg(format!("-datadir={}", self.directory.path().display()))
            .arg(format!("-rpcport={}", self.rpc_port))
            .args(["-server", "-listen=0", "-connect=0", "-dnsseed=0", "-fallbackfee=0.0001"])
            // Relay only standard transactions, as on mainnet.
            .arg("-acceptnonstdtxn=0")
            // As on mainnet. Otherwise each block checks the whole block index.
            .arg("-checkblockindex=0")
            // The cache is small because many nodes run at the same time.
            .args(["-printtoconsole=0", "-dbcache=16", "-keypool=10"])
            .args(&self.settings);
        let ready = || self.rpc("getblockcount", json!([])).is_ok();
        self.process = Some(Process::start(command, self.directory.path(), ready));
        if self.faucet.is_none() {
            self.prepare_wallet();
        }
    }

    fn signal(&self, signal: &str) {
        self.process.as_ref().expect("a running node").signal(signal);
    }
}

/// Converts base units to coins as a decimal string, which Core accepts, so that no float is
/// needed.
fn coins_of(value: u64) -> String {
    format!("{}.{:08}", value / 100_000_000, value % 100_000_000)
}
