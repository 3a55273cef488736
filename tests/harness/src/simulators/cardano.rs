//! A Cardano emulator: the ledger rules behind Blockfrost's API (`cardano.mjs`), because no real
//! node is packaged for these hosts. It connects to no peer.

use std::ops::Deref;

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_rpc::CardanoNode;
use strongroom_sandbox::deployment::ExtraNode;

use super::memory_node::MemoryNode;
use super::text;

/// The lovelace that accompany a token deposit on Cardano, where an output can't hold only tokens.
pub const MIN_UTXO_LOVELACE: u128 = 1_500_000;

/// A Cardano emulator on Node.js, which keeps its chain in memory.
pub struct Emulator(MemoryNode);

impl Deref for Emulator {
    type Target = MemoryNode;

    fn deref(&self) -> &MemoryNode {
        &self.0
    }
}

impl ExtraNode for Emulator {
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
        self.fund(address, amount, None);
    }
}

impl Emulator {
    /// The network that the emulator simulates.
    pub const NETWORK: Network = Network::CARDANO_PREPROD;

    /// Starts the emulator with one block.
    pub fn start() -> Self {
        Self(MemoryNode::script("cardano.mjs", &["scalus"]))
    }

    /// Returns Strongroom's own client, connected to this node.
    pub fn client(&self) -> CardanoNode {
        CardanoNode::new(self.endpoint(), Self::NETWORK).expect("a client")
    }

    /// Mines a block after a gap of this many seconds of chain time.
    pub fn mine_after(&self, seconds: u32) {
        self.must("mine", json!([1, seconds]));
    }

    /// Sends lovelace, and optionally a token, in one output of the next block. The token is given
    /// as its unit (the policy ID and asset name in hex) and an amount.
    pub fn fund(&self, address: &str, lovelace: u128, token: Option<(&str, u128)>) {
        let tokens: Value =
            token.into_iter().map(|(unit, units)| (unit, units.to_string())).collect();
        self.must("fund", json!([address, lovelace.to_string(), tokens]));
    }

    /// Returns an address's balance in base units. For ADA, `unit` is `lovelace`.
    pub fn balance(&self, address: &str, unit: &str) -> u128 {
        text(&self.must("balance", json!([address, unit]))).parse().expect("base units")
    }

    /// Submits a signed transaction in hex. Ignores a rejection, because the node may already have
    /// the transaction.
    pub fn submit(&self, raw: &str) {
        drop(self.rpc("submit", &json!([raw])));
    }

    /// Replaces the last blocks with new ones that contain no payments.
    pub fn replace(&self, blocks: u32) {
        self.must("replace", json!([blocks]));
    }

    /// Sets whether our transactions are kept out of blocks. The node drops them once they expire.
    pub fn hold(&self, held: bool) {
        self.must("hold", json!([held]));
    }

    /// Sets the minimum fee, in lovelace per byte. It is initially 44.
    pub fn set_fee(&self, per_byte: u32) {
        self.must("setFee", json!([per_byte]));
    }
}
