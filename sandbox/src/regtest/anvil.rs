//! anvil, a development node for any EVM network. It mines only on request, so that tests control
//! the blocks.

use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};
use strongroom_chains::{ethereum::Chain, parse_address};
use strongroom_domain::{Address, Network};
use strongroom_rpc::{Credentials, Endpoint, EthereumNode};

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
    process: Option<Process>,
    program: PathBuf,
    options: &'static [&'static str],
    /// The proxy's port, which every client uses.
    port: u16,
    node_port: u16,
    _proxy: Option<AnvilProxy>,
    directory: ScratchDirectory,
}

impl Anvil {
    /// Starts anvil in a temporary directory, at height 0.
    pub fn start() -> Self {
        Self::start_as(Network::ETHEREUM_DEV)
    }

    /// Starts anvil with this network's chain ID.
    pub fn start_as(network: Network) -> Self {
        Self::start_program(network, tool("anvil"), &[])
    }

    /// Starts geth (`scripts/geth`) with the Amsterdam fork: EIP-7708's transfer logs and
    /// EIP-8037's gas costs. Of the `anvil_*` methods, it has only `anvil_mine`.
    pub fn start_amsterdam(network: Network) -> Self {
        Self::start_program(network, tool("geth-as-anvil"), &["--amsterdam"])
    }

    fn start_program(network: Network, program: PathBuf, options: &'static [&'static str]) -> Self {
        let (port, node_port) = (free_port(), free_port());
        let mut node = Self {
            network,
            process: None,
            program,
            options,
            port,
            node_port,
            _proxy: Some(AnvilProxy::start(port, node_port)),
            directory: ScratchDirectory::temporary(),
        };
        node.restart();
        node
    }

    /// Returns another handle to the same node, for a second institution. Only the original handle
    /// can stop it.
    #[must_use]
    pub fn shared(&self) -> Self {
        let program = self.program.clone();
        let directory = ScratchDirectory::temporary();
        Self { process: None, program, _proxy: None, directory, ..*self }
    }

    /// Returns the network that the node simulates.
    pub const fn network(&self) -> Network {
        self.network
    }

    /// Returns the JSON-RPC URL.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Returns the endpoint for a client. It stays the same across restarts.
    pub fn endpoint(&self) -> Endpoint {
        Endpoint::new(&self.url(), Credentials::None).expect("a URL")
    }

    /// Returns Strongroom's own client, connected to this node.
    pub fn client(&self) -> EthereumNode {
        let chain = Chain::for_network(self.network).expect("an EVM network");
        EthereumNode::new(self.endpoint(), chain).expect("a client")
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

    /// Forwards a client's call and returns the full JSON-RPC response, as a proxy would.
    pub fn forward(&self, call: &Value) -> Value {
        let method = text(call.get("method").expect("a method"));
        match self.rpc(&method, call.get("params").cloned().unwrap_or_default()) {
            Ok(result) => json!({ "id": call.get("id"), "result": result }),
            Err(RpcFault::Node(error)) => json!({ "id": call.get("id"), "error": error }),
            Err(RpcFault::Transport(error)) => panic!("{error}"),
        }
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

    /// Pays wei through a contract that the first account calls, so that no transaction names the
    /// address as its recipient. The next block includes it.
    pub fn pay_from_contract(&self, to: &str, wei: u128) {
        let contract = "0x00000000000000000000000000000000000c0de6";
        // CALL(gas, to, CALLVALUE, no data): the contract passes on the value that it receives.
        let code = format!("0x60006000600060003473{}5af100", to.trim_start_matches("0x"));
        self.must("anvil_setCode", json!([contract, code]));
        let call = json!({
            "from": self.account(0).to_string(), "to": contract, "value": format!("{wei:#x}"),
            "gas": "0x186a0",
        });
        self.must("eth_sendTransaction", json!([call]));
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
    pub(crate) fn state_file(&self) -> PathBuf {
        self.directory.path().join("state.json")
    }

    /// Stops the node gracefully, so that it saves its state.
    pub fn stop(&mut self) {
        self.process.take().expect("a running node").stop("INT");
    }

    /// Kills the node with SIGKILL. Everything since the last [`Self::stop`] is lost, because anvil
    /// keeps the chain in memory.
    pub fn kill(&mut self) {
        self.process = None;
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
        let is_like_optimism = !self.network.caps_costs();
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

    /// Sends a signal by name, such as `STOP` or `CONT`.
    pub fn signal(&self, signal: &str) {
        self.process.as_ref().expect("a running node").signal(signal);
    }
}
