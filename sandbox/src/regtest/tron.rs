//! A node of Tron: java-tron's HTTP API on rules of ours (`tron.mjs`). No package for these hosts has a real one.
//! Never connects to a peer.

use std::ops::Deref;

use serde_json::json;
use strongroom_domain::Network;
use strongroom_rpc::TronNode;

use super::bitcoin_regtest::text;
use super::memory_node::MemoryNode;

/// The node, on Node.js. Keeps its chain in memory.
pub struct Tron(MemoryNode);

impl Deref for Tron {
    type Target = MemoryNode;

    fn deref(&self) -> &MemoryNode {
        &self.0
    }
}

impl Tron {
    /// The network that it stands for.
    pub const NETWORK: Network = Network::TRON_NILE;

    /// Starts it with one block.
    pub fn start() -> Self {
        Self(MemoryNode::script("tron.mjs", &["tronweb", "@ethereumjs/evm"]))
    }

    /// A client of the kind under test, connected to it.
    pub fn client(&self) -> TronNode {
        TronNode::new(self.endpoint(), Self::NETWORK).expect("a client")
    }

    /// Replaces the last blocks by as many empty ones, and one more.
    pub fn replace(&self, blocks: u32) {
        self.must("replace", json!([blocks]));
    }

    /// Whether transactions wait, as if the network were busy.
    pub fn hold(&self, held: bool) {
        self.must("hold", json!([held]));
    }

    /// The next block comes so many seconds later than it should.
    pub fn halt(&self, seconds: u32) {
        self.must("halt", json!([seconds]));
    }

    /// Takes a signed transaction, in hexadecimal digits.
    pub fn submit(&self, raw: &str) {
        self.must("submit", json!([raw]));
    }

    /// Others pay so many sun, in the next block.
    pub fn fund(&self, address: &str, sun: u64) {
        self.must("fund", json!([address, sun]));
    }

    /// In sun.
    pub fn balance(&self, address: &str) -> u128 {
        text(&self.must("balance", json!([address]))).parse().expect("sun")
    }

    /// Creates a contract from code for Ethereum's virtual machine, and returns its address.
    pub fn create_token(&self, code: &str) -> String {
        text(&self.must("createToken", json!([code.trim()])))
    }

    /// Others pay a token, in the next block.
    pub fn pay_token(&self, token: &str, owner: &str, units: u128) {
        self.must("payToken", json!([token, owner, units.to_string()]));
    }

    /// In base units.
    pub fn token_balance(&self, token: &str, owner: &str) -> u128 {
        text(&self.must("tokenBalance", json!([token, owner]))).parse().expect("base units")
    }
}
