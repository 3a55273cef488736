//! anvil, a development node for any EVM network. It mines only on request, so that tests control
//! the blocks.

use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use strongroom_chains::parse_address;
use strongroom_domain::{Address, Network};

use super::anvil_proxy::AnvilProxy;
use super::bitcoin_regtest::text;
use super::process::{Process, ScratchDirectory, free_port};
use super::{RpcFault, rpc, tool};

/// The L1 data fee that the simulated Optimism charges per transaction on top of gas, in wei.
const L1_DATA_FEE: u64 = 124_870_900_000;

/// An anvil node with ten accounts of 10 000 ether each. anvil holds their keys.
#[derive(Debug)]
pub struct Anvil {
    network: Network,
    /// The running process, if any. Dropping it kills the process.
    pub process: Option<Process>,
    program: PathBuf,
    options: &'static [&'static str],
    /// The proxy's port, which every client uses.
    port: u16,
    node_port: u16,
    _proxy: Option<AnvilProxy>,
    directory: ScratchDirectory,
}

impl Anvil {
    /// Starts anvil in a temporary directory, at height 0, with this network's chain ID.
    pub fn start_as(network: Network) -> Self {
        Self::start_program(network, tool("anvil"), &[])
    }

    /// Like [`Self::start_as`], for any program that takes anvil's arguments after `options`.
    pub fn start_program(
        network: Network,
        program: PathBuf,
        options: &'static [&'static str],
    ) -> Self {
        let (port, node_port) = (free_port(), free_port());
        let proxy = Some(AnvilProxy::start(port, node_port));
        let mut node =
            Self { program, options, node_port, _proxy: proxy, ..Self::connect(network, port) };
        node.restart();
        node
    }

    /// Returns a handle to the node on this loopback port, which can't stop or restart it.
    pub fn connect(network: Network, port: u16) -> Self {
        Self {
            network,
            process: None,
            program: PathBuf::new(),
            options: &[],
            port,
            node_port: port,
            _proxy: None,
            directory: ScratchDirectory::temporary(),
        }
    }

    /// Returns the network that the node simulates.
    pub const fn network(&self) -> Network {
        self.network
    }

    /// Returns the JSON-RPC URL.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Calls any JSON-RPC method.
    pub fn rpc(&self, method: &str, params: Value) -> Result<Value, RpcFault> {
        rpc::call(self.port, None, method, &params)
    }

    /// Like [`Self::rpc`], but panics if the call fails.
    pub fn must(&self, method: &str, params: Value) -> Value {
        let shown = params.to_string();
        self.rpc(method, params).unwrap_or_else(|fault| panic!("{method} {shown}: {fault:?}"))
    }

    /// Returns the address of one of the ten prefunded accounts.
    pub fn account(&self, index: usize) -> Address {
        let accounts = self.must("eth_accounts", json!([]));
        let account = text(accounts.get(index).expect("ten accounts"));
        parse_address(self.network, &account).expect("an address")
    }

    /// Mines blocks, including the transactions in the mempool.
    pub fn mine(&self, blocks: u32) {
        self.must("anvil_mine", json!([format!("{blocks:#x}")]));
    }

    /// Sends wei from the first account and returns the transaction's hash. The next block includes
    /// it.
    pub fn fund(&self, to: &str, wei: u128) -> String {
        self.transfer(0, to, wei)
    }

    /// Sends wei from one of the ten accounts.
    pub fn transfer(&self, from: usize, to: &str, wei: u128) -> String {
        let transaction = json!({
            "from": self.account(from).to_string(), "to": to, "value": format!("{wei:#x}"),
        });
        text(&self.must("eth_sendTransaction", json!([transaction])))
    }

    /// Sets an account's balance without a transaction.
    pub fn set_balance(&self, account: &str, wei: u128) {
        self.must("anvil_setBalance", json!([account, format!("{wei:#x}")]));
    }

    /// Replaces the last `depth` blocks by the same number of empty ones. Their transactions aren't
    /// mined again.
    pub fn reorg(&self, depth: u32) {
        self.must("anvil_reorg", json!([depth, []]));
    }

    /// Returns the file to which anvil saves the chain on exit, and from which it loads it at
    /// startup.
    pub fn state_file(&self) -> PathBuf {
        self.directory.path().join("state.json")
    }

    /// Stops the node gracefully, so that it saves its state.
    pub fn stop(&mut self) {
        self.process.take().expect("a running node").stop("INT");
    }

    /// Restarts the node with the same directory and port.
    pub fn restart(&mut self) {
        self.process = None;
        let mut command = Command::new(&self.program);
        command
            .args(self.options)
            .args(["--host", "127.0.0.1", "--no-mining", "--chain-id"])
            .arg(self.network.reference())
            .arg("--port")
            .arg(self.node_port.to_string())
            .arg("--state")
            .arg(self.state_file());
        let is_like_optimism = !self.network.caps_costs() && self.program.ends_with("anvil");
        if is_like_optimism {
            command.args(["--network", "optimism"]);
        }
        let ready = || self.rpc("eth_chainId", json!([])).is_ok();
        self.process = Some(Process::start(command, self.directory.path(), ready));
        if is_like_optimism {
            self.charge_l1_data_fee();
        }
    }

    /// Sets up the contracts that report Optimism's L1 data fee, so that each transaction costs
    /// [`L1_DATA_FEE`] on top of its gas. anvil's receipts omit this fee, and anvil has no
    /// `GasPriceOracle`. The stub installed here returns that amount for every call. The client
    /// treats it as the operator fee, so the total is correct.
    fn charge_l1_data_fee(&self) {
        let prices = "0x4200000000000000000000000000000000000015";
        let scalars = format!("0x{:032x}{:08x}{:08x}{:016x}", 0, 1_368, 810_949, 0);
        let word = |number: u64| format!("0x{number:064x}");
        // Sets the base fees of transactions and blobs, and their weights.
        for (slot, value) in [(1, word(20_000_000_000)), (7, word(1_000_000_000)), (3, scalars)] {
            self.must("anvil_setStorageAt", json!([prices, word(slot), value]));
        }
        self.must("anvil_setCode", json!([prices, "0x00"]));
        // PUSH32, MSTORE at 0, and RETURN of 32 bytes.
        let response = format!("0x7f{L1_DATA_FEE:064x}60005260206000f3");
        let oracle = "0x420000000000000000000000000000000000000F";
        self.must("anvil_setCode", json!([oracle, response]));
        // anvil also charges for `eth_call`, and without a sender the zero address pays.
        self.set_balance("0x0000000000000000000000000000000000000000", u128::from(u64::MAX));
        self.mine(1);
    }
}
