//! Starts and queries an EVM node.

use serde_json::{Value, json};
use strongroom_chains::ethereum::Chain;
use strongroom_domain::Network;
use strongroom_rpc::{Credentials, Endpoint, EthereumNode};
use strongroom_sandbox::journey::text;
use strongroom_sandbox::regtest::{Anvil, RpcFault, tool};

/// Starts and queries an EVM node.
pub trait AnvilSteps {
    /// Starts anvil as `ethereum-dev`.
    fn start() -> Self;

    /// Starts geth (`scripts/geth`) with the Amsterdam fork: EIP-7708's transfer logs and
    /// EIP-8037's gas costs. Of the `anvil_*` methods, it has only `anvil_mine`.
    fn start_amsterdam(network: Network) -> Self;

    /// Returns another handle to the same node. Only the original handle can stop it.
    #[must_use]
    fn shared(&self) -> Self;

    /// Returns the endpoint for a client. It stays the same across restarts.
    fn endpoint(&self) -> Endpoint;

    /// Returns Strongroom's own client, connected to this node.
    fn client(&self) -> EthereumNode;

    /// Forwards a client's call and returns the full JSON-RPC response, as a proxy would.
    fn forward(&self, call: &Value) -> Value;

    /// Pays wei through a contract that the first account calls, so that no transaction names the
    /// address as its recipient. The next block includes it.
    fn pay_from_contract(&self, to: &str, wei: u128);

    /// Returns an address's ether balance, in wei.
    fn balance(&self, owner: &str) -> u128;

    /// Returns the height of the tip.
    fn height(&self) -> u64;
}

impl AnvilSteps for Anvil {
    fn start() -> Self {
        Self::start_as(Network::ETHEREUM_DEV)
    }

    fn start_amsterdam(network: Network) -> Self {
        Self::start_program(network, tool("geth-as-anvil"), &["--amsterdam"])
    }

    fn shared(&self) -> Self {
        let url = reqwest::Url::parse(&self.url()).expect("a URL");
        Self::connect(self.network(), url.port().expect("a port"))
    }

    fn endpoint(&self) -> Endpoint {
        Endpoint::new(&self.url(), Credentials::None).expect("a URL")
    }

    fn client(&self) -> EthereumNode {
        let chain = Chain::for_network(self.network()).expect("an EVM network");
        EthereumNode::new(self.endpoint(), chain).expect("a client")
    }

    fn forward(&self, call: &Value) -> Value {
        let method = text(call, "method");
        match self.rpc(&method, call.get("params").cloned().unwrap_or_default()) {
            Ok(result) => json!({ "id": call.get("id"), "result": result }),
            Err(RpcFault::Node(error)) => json!({ "id": call.get("id"), "error": error }),
            Err(RpcFault::Transport(error)) => panic!("{error}"),
        }
    }

    fn pay_from_contract(&self, to: &str, wei: u128) {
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

    fn balance(&self, owner: &str) -> u128 {
        number(&self.must("eth_getBalance", json!([owner, "latest"])))
    }

    fn height(&self) -> u64 {
        u64::try_from(number(&self.must("eth_blockNumber", json!([])))).expect("a height")
    }
}

/// Parses a JSON-RPC result that is a number in hex.
pub(super) fn number(result: &Value) -> u128 {
    let digits = result.as_str().expect("a string").trim_start_matches("0x");
    u128::from_str_radix(digits, 16).expect("a number")
}
