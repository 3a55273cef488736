//! A Tron simulator: java-tron's HTTP API over our own implementation of its rules (`tron.mjs`),
//! because no real node is packaged for these hosts. It connects to no peer.

use std::ops::Deref;

use serde_json::json;
use strongroom_domain::Network;
use strongroom_rpc::TronNode;
use strongroom_sandbox::deployment::ExtraNode;

use super::memory_node::MemoryNode;
use super::text;

/// A Tron simulator on Node.js, which keeps its chain in memory.
pub struct Tron(MemoryNode);

impl Deref for Tron {
    type Target = MemoryNode;

    fn deref(&self) -> &MemoryNode {
        &self.0
    }
}

impl ExtraNode for Tron {
    fn network(&self) -> Network {
        Self::NETWORK
    }

    fn rpc_url(&self) -> String {
        self.url()
    }

    fn mine_blocks(&self, blocks: u32) {
        self.mine(blocks);
    }

    fn pay(&self, address: &str, amount: u128) {
        self.fund(address, u64::try_from(amount).expect("at most 2^64 sun"));
    }
}

impl Tron {
    /// The network that the node simulates.
    pub const NETWORK: Network = Network::TRON_NILE;

    /// Starts the node with one block.
    pub fn start() -> Self {
        Self(MemoryNode::script("tron.mjs", &["tronweb", "@ethereumjs/evm"]))
    }

    /// Returns Strongroom's own client, connected to this node.
    pub fn client(&self) -> TronNode {
        TronNode::new(self.endpoint(), Self::NETWORK).expect("a client")
    }

    /// Replaces the last `blocks` blocks with `blocks + 1` empty ones.
    pub fn replace(&self, blocks: u32) {
        self.must("replace", json!([blocks]));
    }

    /// Sets whether transactions stay pending, as on a congested network.
    pub fn hold(&self, held: bool) {
        self.must("hold", json!([held]));
    }

    /// Simulates a chain halt, which delays the next block's timestamp by this many seconds.
    pub fn halt(&self, seconds: u32) {
        self.must("halt", json!([seconds]));
    }

    /// Submits a signed transaction in hex.
    pub fn submit(&self, raw: &str) {
        self.must("submit", json!([raw]));
    }

    /// Sends sun from a third party, in the next block.
    pub fn fund(&self, address: &str, sun: u64) {
        self.must("fund", json!([address, sun]));
    }

    /// Returns an address's balance, in sun.
    pub fn balance(&self, address: &str) -> u128 {
        text(&self.must("balance", json!([address]))).parse().expect("sun")
    }

    /// Deploys a contract from EVM bytecode, and returns its address.
    pub fn create_token(&self, code: &str) -> String {
        text(&self.must("createToken", json!([code.trim()])))
    }

    /// Sends tokens from a third party, in the next block.
    pub fn pay_token(&self, token: &str, owner: &str, units: u128) {
        self.must("payToken", json!([token, owner, units.to_string()]));
    }

    /// Returns an owner's token balance, in base units.
    pub fn token_balance(&self, token: &str, owner: &str) -> u128 {
        text(&self.must("tokenBalance", json!([token, owner]))).parse().expect("base units")
    }
}
