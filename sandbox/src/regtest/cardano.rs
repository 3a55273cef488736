//! A node of Cardano: its ledger's rules behind Blockfrost's API (`cardano.mjs`). No package for these hosts has a
//! node. Never connects to a peer.

use std::ops::Deref;

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_rpc::CardanoNode;

use super::bitcoin_regtest::text;
use super::memory_node::MemoryNode;

/// The node, on Node.js. Keeps its chain in memory.
pub struct Emulator(MemoryNode);

impl Deref for Emulator {
    type Target = MemoryNode;

    fn deref(&self) -> &MemoryNode {
        &self.0
    }
}

impl Emulator {
    /// The network that it stands for.
    pub const NETWORK: Network = Network::CARDANO_PREPROD;

    /// Starts it with one block.
    pub fn start() -> Self {
        Self(MemoryNode::script("cardano.mjs", &["scalus"]))
    }

    /// A client of the kind under test, connected to it.
    pub fn client(&self) -> CardanoNode {
        CardanoNode::new(self.endpoint(), Self::NETWORK).expect("a client")
    }

    /// Makes a block after so many seconds of the chain without one.
    pub fn mine_after(&self, seconds: u32) {
        self.must("mine", json!([1, seconds]));
    }

    /// Others pay lovelace and a token in one output, in the next block. A token is its minting policy's id and its name
    /// in hexadecimal digits.
    pub fn fund(&self, address: &str, lovelace: u128, token: Option<(&str, u128)>) {
        let tokens: Value =
            token.into_iter().map(|(unit, units)| (unit, units.to_string())).collect();
        self.must("fund", json!([address, lovelace.to_string(), tokens]));
    }

    /// In base units. ADA are `lovelace`.
    pub fn balance(&self, address: &str, unit: &str) -> u128 {
        text(&self.must("balance", json!([address, unit]))).parse().expect("base units")
    }

    /// Gives it a signed transaction, in hexadecimal digits. Ignores a refusal, because it may have the transaction
    /// already.
    pub fn submit(&self, raw: &str) {
        drop(self.rpc("submit", &json!([raw])));
    }

    /// Replaces the last blocks by others, which contain no payments.
    pub fn replace(&self, blocks: u32) {
        self.must("replace", json!([blocks]));
    }

    /// Whether our transactions wait. Nodes forget them when they expire.
    pub fn hold(&self, held: bool) {
        self.must("hold", json!([held]));
    }

    /// From now on, nodes refuse transactions that pay less for each byte. 44 at the start.
    pub fn set_fee(&self, per_byte: u32) {
        self.must("setFee", json!([per_byte]));
    }
}
