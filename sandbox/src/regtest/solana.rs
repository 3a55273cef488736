//! A node of Solana: its runtime behind a validator's JSON-RPC (`solana.mjs`), or a real validator
//! (`solana-validator.mjs`). Never connects to a peer.

use std::ops::Deref;

use serde_json::json;
use strongroom_domain::Network;
use strongroom_rpc::SolanaNode;

use super::bitcoin_regtest::text;
use super::memory_node::MemoryNode;

/// The program that has SPL tokens.
pub const SPL: &str = "TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA";

/// Its successor.
const TOKEN_2022: &str = "TokenzQdBNbLqP5VEhdkAS6EPFLC1PHnBqCXEpPxuEb";

/// The node, which is called through Node.js.
pub struct Validator(MemoryNode);

impl Deref for Validator {
    type Target = MemoryNode;

    fn deref(&self) -> &MemoryNode {
        &self.0
    }
}

impl Validator {
    /// The network that it stands for.
    pub const NETWORK: Network = Network::SOLANA_DEVNET;

    /// Starts it with one block.
    pub fn start() -> Self {
        Self(MemoryNode::script("solana.mjs", &["litesvm"]))
    }

    /// Starts solana-test-validator. It makes blocks by itself, and has neither [`Self::replace`] nor [`Self::set_price`].
    pub fn start_real() -> Self {
        Self(MemoryNode::script("solana-validator.mjs", &["litesvm"]))
    }

    /// A client of the kind under test, connected to it.
    pub fn client(&self) -> SolanaNode {
        SolanaNode::new(self.endpoint(), Self::NETWORK).expect("a client")
    }

    /// Replaces the last blocks by as many empty ones, and one more. A cluster never does this to final blocks, but a
    /// node that followed another fork would.
    pub fn replace(&self, blocks: u32) {
        self.must("replace", json!([blocks]));
    }

    /// Others pay lamports, in the next block.
    pub fn fund(&self, address: &str, lamports: u64) {
        self.must("fund", json!([address, lamports]));
    }

    /// In lamports.
    pub fn balance(&self, address: &str) -> u128 {
        text(&self.must("balance", json!([address]))).parse().expect("lamports")
    }

    /// Makes a token with 6 decimals, and returns its mint.
    pub fn create_token(&self, program: &str) -> String {
        text(&self.must("createToken", json!([program])))
    }

    /// Makes a token of Token-2022 with these extensions, in hexadecimal digits.
    pub fn create_extended_token(&self, extensions: &str) -> String {
        text(&self.must("createToken", json!([TOKEN_2022, extensions])))
    }

    /// Returns a new address that can demand memos.
    pub fn new_payee(&self) -> String {
        text(&self.must("newPayee", json!([])))
    }

    /// Sets whether a [payee](Self::new_payee) who has a token of Token-2022 takes more of it only with a memo.
    pub fn demand_memo(&self, mint: &str, owner: &str, demands: bool) {
        self.must("demandMemo", json!([mint, owner, demands]));
    }

    /// Others pay a token, in the next block.
    pub fn pay_token(&self, mint: &str, owner: &str, units: u128) {
        let units = u64::try_from(units).expect("at most 2^64 base units");
        self.must("payToken", json!([mint, owner, units]));
    }

    /// In base units.
    pub fn token_balance(&self, mint: &str, owner: &str) -> u128 {
        text(&self.must("tokenBalance", json!([mint, owner]))).parse().expect("base units")
    }

    /// From now on, transactions wait that offer less for each unit of execution.
    pub fn set_price(&self, micro_lamports: u64) {
        self.must("setPrice", json!([micro_lamports]));
    }
}
