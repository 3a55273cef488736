//! The interface shared by the regtest nodes of the Bitcoin family, some of which have no wallet.

use std::path::Path;

use bitcoin::Script;
use bitcoin::bech32::{Fe32, Hrp, segwit};
use serde_json::Value;
use strongroom_chains::bitcoin::{Chain, address_of_script};
use strongroom_rpc::Endpoint;

use super::RpcFault;

/// The parameters of a regtest chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Network {
    /// The human-readable part of its addresses.
    pub hrp: &'static str,
    /// The hash of its genesis block.
    pub genesis: &'static str,
}

/// Bitcoin's regtest chain.
pub const BITCOIN: Network = Network {
    hrp: "bcrt",
    genesis: "0f9188f13cb7b2c71f2a335e3a4fc328bf5beb436012afca590b1a11466e2206",
};

/// Litecoin's regtest chain.
pub const LITECOIN: Network = Network {
    hrp: "rltc",
    genesis: "530827f38f93b43ed12af0b3ad25a288dc02ed74d6d7857862df51fc56c416f9",
};

impl Network {
    /// Returns the address of an output script, in this chain's format.
    pub fn address(&self, script: &Script) -> String {
        let Some(version) = script.witness_version() else {
            let address = address_of_script(self.chain(), script.as_bytes());
            return address.expect("a script with an address").to_string();
        };
        let program = script.as_bytes().get(2..).expect("a witness program");
        let version = Fe32::try_from(version.to_num()).expect("at most 16");
        let hrp = Hrp::parse(self.hrp).expect("a valid prefix");
        segwit::encode(hrp, version, program).expect("a valid witness program")
    }

    /// Returns this chain's parameters in `strongroom_chains`.
    pub fn chain(&self) -> &'static Chain {
        let mut chains = Chain::ALL.into_iter();
        chains.find(|chain| chain.hrp == self.hrp).expect("a chain of the product")
    }
}

/// A regtest node: litecoind, bitcoind, btcd, or a fork of one of them. A stopped or killed node
/// keeps its directory and port until it is dropped.
pub trait BitcoinRegtest: Send {
    /// Returns the node's chain.
    fn network(&self) -> Network;

    /// Returns the endpoint for a client. It stays the same across restarts.
    fn endpoint(&self) -> Endpoint;

    /// Calls any JSON-RPC method.
    fn rpc(&self, method: &str, params: Value) -> Result<Value, RpcFault>;

    /// Mines blocks, including the transactions in the mempool. Returns their hashes, lowest first.
    fn mine(&self, blocks: u32) -> Vec<String>;

    /// Sends base units from the test's own funds to an address, and returns the txid. Mines blocks
    /// if it needs more funds, but leaves the payment unconfirmed. The payment may or may not
    /// signal RBF.
    fn fund(&self, address: &str, value: u64) -> String;

    /// Stops the node gracefully.
    fn stop(&mut self);

    /// Kills the node with SIGKILL.
    fn kill(&mut self);

    /// Restarts the node with the same directory and port.
    fn restart(&mut self);

    /// Sends a signal by name, such as `STOP` or `CONT`.
    fn signal(&self, signal: &str);

    /// Like [`Self::rpc`], but panics if the call fails.
    fn must(&self, method: &str, params: Value) -> Value {
        let shown = params.to_string();
        self.rpc(method, params).unwrap_or_else(|fault| panic!("{method} {shown}: {fault:?}"))
    }

    /// Returns the height of the tip.
    fn height(&self) -> u64 {
        self.must("getblockcount", Value::Array(vec![])).as_u64().expect("a height")
    }

    /// Returns the hash of the best chain's block at `height`.
    fn block_hash(&self, height: u64) -> String {
        text(&self.must("getblockhash", serde_json::json!([height])))
    }

    /// Writes one block per line as hex, from height 1.
    fn save_blocks(&self, file: &Path) {
        let block =
            |height| text(&self.must("getblock", serde_json::json!([self.block_hash(height), 0])));
        let blocks: Vec<String> = (1..=self.height()).map(block).collect();
        std::fs::write(file, blocks.join("\n")).expect("a file");
    }

    /// Submits the blocks from [`Self::save_blocks`] to a node that has none.
    fn load_blocks(&self, file: &Path) {
        for block in std::fs::read_to_string(file).expect("a file").lines() {
            let refusal = self.must("submitblock", serde_json::json!([block]));
            assert!(refusal.is_null(), "the node refuses a saved block: {refusal}");
        }
    }

    /// Invalidates the last `depth` blocks, so that the chain is shorter.
    fn take_back(&self, depth: u32) {
        let lowest = self.height().checked_sub(u64::from(depth) - 1).expect("enough blocks");
        self.must("invalidateblock", serde_json::json!([self.block_hash(lowest)]));
    }
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("text, not {value}")).to_owned()
}
