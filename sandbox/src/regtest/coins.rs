//! The demo's token, and contract calls on anvil. Calldata starts with a 4-byte function selector,
//! such as `a9059cbb` for `transfer`.

#![allow(clippy::indexing_slicing, reason = "a missing member is null")]

use serde_json::json;

use super::{Anvil, bitcoin_regtest::text};

/// OpenZeppelin's ERC-20 with 6 decimals. Its source is in `tests/harness/src/steps/coins`.
pub const COIN: &str = include_str!("Coin.hex");

impl Anvil {
    /// Deploys a contract in its own block, and returns its address. The first account gets
    /// 1,000,000,000 tokens.
    pub fn deploy(&self, code: &str) -> String {
        let id = self.call_contract(None, code.trim());
        self.mine(1);
        let receipt = self.must("eth_getTransactionReceipt", json!([id]));
        text(&receipt["contractAddress"])
    }

    /// Sends tokens from the first account and returns the transaction's hash. The next block
    /// includes it.
    pub fn pay_token(&self, coin: &str, to: &str, units: u128) -> String {
        let call = format!("a9059cbb{}{units:064x}", word(to));
        self.call_contract(Some(coin), &call)
    }

    /// Sends a transaction from the first account with this calldata, in hex, and returns its hash.
    /// Without `to`, it deploys a contract.
    pub fn call_contract(&self, to: Option<&str>, data: &str) -> String {
        // Under EIP-8037, each byte of a new contract costs about 1,500 gas.
        self.call_with(to, data, if to.is_some() { 2_000_000 } else { 10_000_000 })
    }

    /// Like [`Self::call_contract`], with this gas limit.
    pub fn call_with(&self, to: Option<&str>, data: &str, gas: u64) -> String {
        let from = self.account(0).to_string();
        let data = format!("0x{data}");
        let gas = format!("{gas:#x}");
        let mut call = json!({ "from": from, "data": data, "gas": gas });
        if let Some(to) = to {
            call["to"] = json!(to);
        }
        text(&self.must("eth_sendTransaction", json!([call])))
    }
}

/// Encodes an address as an argument of a call.
pub fn word(address: &str) -> String {
    format!("{:0>64}", address.trim_start_matches("0x").to_lowercase())
}
