//! A Solana node: the runtime behind a validator's JSON-RPC (`solana.mjs`), or a real validator
//! (`solana-validator.mjs`). It connects to no peer.

use std::ops::Deref;

use serde_json::json;
use strongroom_domain::Network;
use strongroom_rpc::SolanaNode;
use strongroom_sandbox::deployment::ExtraNode;

use super::memory_node::MemoryNode;
use super::text;

/// The address of the SPL Token program.
pub const SPL: &str = "TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA";

/// The address of the Token-2022 program, its successor.
const TOKEN_2022: &str = "TokenzQdBNbLqP5VEhdkAS6EPFLC1PHnBqCXEpPxuEb";

/// A Solana node, accessed through a Node.js script.
pub struct Validator(MemoryNode);

impl Deref for Validator {
    type Target = MemoryNode;

    fn deref(&self) -> &MemoryNode {
        &self.0
    }
}

impl ExtraNode for Validator {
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
        self.fund(address, u64::try_from(amount).expect("at most 2^64 lamports"));
    }
}

impl Validator {
    /// The network that the node simulates.
    pub const NETWORK: Network = Network::SOLANA_DEVNET;

    /// Starts the litesvm simulator with one block.
    pub fn start() -> Self {
        Self(MemoryNode::script("solana.mjs", &["litesvm"]))
    }

    /// Starts solana-test-validator. It produces blocks on its own, and supports neither
    /// [`Self::replace`] nor [`Self::set_price`].
    pub fn start_real() -> Self {
        Self(MemoryNode::script("solana-validator.mjs", &["litesvm"]))
    }

    /// Returns Strongroom's own client, connected to this node.
    pub fn client(&self) -> SolanaNode {
        SolanaNode::new(self.endpoint(), Self::NETWORK).expect("a client")
    }

    /// Replaces the last `blocks` blocks with `blocks + 1` empty ones. A cluster never does this to
    /// finalized blocks, but a node that followed another fork would.
    pub fn replace(&self, blocks: u32) {
        self.must("replace", json!([blocks]));
    }

    /// Sends lamports from a third party, in the next block.
    pub fn fund(&self, address: &str, lamports: u64) {
        self.must("fund", json!([address, lamports]));
    }

    /// Returns an address's balance, in lamports.
    pub fn balance(&self, address: &str) -> u128 {
        text(&self.must("balance", json!([address]))).parse().expect("lamports")
    }

    /// Creates a token with 6 decimals under this token program, and returns its mint.
    pub fn create_token(&self, program: &str) -> String {
        text(&self.must("createToken", json!([program])))
    }

    /// Creates a Token-2022 token with these hex-encoded extensions, and returns its mint.
    pub fn create_extended_token(&self, extensions: &str) -> String {
        text(&self.must("createToken", json!([TOKEN_2022, extensions])))
    }

    /// Returns a new address for use with [`Self::demand_memo`].
    pub fn new_payee(&self) -> String {
        text(&self.must("newPayee", json!([])))
    }

    /// Sets whether a [payee](Self::new_payee) requires a memo on incoming transfers of a
    /// Token-2022 token. The payee must already hold the token.
    pub fn demand_memo(&self, mint: &str, owner: &str, demands: bool) {
        self.must("demandMemo", json!([mint, owner, demands]));
    }

    /// Sends tokens from a third party, in the next block.
    pub fn pay_token(&self, mint: &str, owner: &str, units: u128) {
        let units = u64::try_from(units).expect("at most 2^64 base units");
        self.must("payToken", json!([mint, owner, units]));
    }

    /// Returns an owner's token balance, in base units.
    pub fn token_balance(&self, mint: &str, owner: &str) -> u128 {
        text(&self.must("tokenBalance", json!([mint, owner]))).parse().expect("base units")
    }

    /// Sets the minimum compute unit price. Transactions that offer less stay pending.
    pub fn set_price(&self, micro_lamports: u64) {
        self.must("setPrice", json!([micro_lamports]));
    }
}
