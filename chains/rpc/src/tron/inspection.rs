//! Inspects a token's contract before the policy admits it.

use super::{TronNode, account::SIMULATE_SOLIDIFIED};
use crate::{
    NodeError, TokenInspection,
    inspection::{Getter, inspect_contract},
    moved::units,
};
use serde_json::{Value, json};
use strongroom_domain::{Address, Token};

/// How java-tron reports that the contract failed. The same field also carries the node's own
/// failures, such as a CPU timeout.
const CONTRACT_FAILURES: [&str; 3] = ["REVERT", "Invalid operation code", "JUMPDEST"];

impl TronNode {
    /// See [`ChainNode::inspect_token`](crate::ChainNode::inspect_token).
    pub(super) async fn inspect(&self, token: &Token) -> Result<TokenInspection, NodeError> {
        let contract = token.id.contract();
        if !self.is_contract(contract).await? {
            return Ok(TokenInspection::Missing);
        }
        inspect_contract(&token.id, |getter| self.call_getter(contract, getter)).await
    }

    async fn call_getter(
        &self,
        contract: &Address,
        getter: Getter,
    ) -> Result<Option<u128>, NodeError> {
        let request = json!({
            "owner_address": contract, "contract_address": contract, "visible": true,
            "function_selector": getter.signature, "parameter": hex::encode(&getter.arguments),
        });
        let response: Value = self.query(SIMULATE_SOLIDIFIED, request).await?;
        let text = |pointer: &str| response.pointer(pointer).and_then(Value::as_str);
        let Some(message) = text("/result/message").filter(|message| !message.is_empty()) else {
            let missing = || self.rpc.malformed(SIMULATE_SOLIDIFIED, "it has no result");
            return text("/constant_result/0").map(units).ok_or_else(missing);
        };
        let bytes = hex::decode(message).unwrap_or_else(|_| message.as_bytes().to_vec());
        let message = String::from_utf8_lossy(&bytes);
        if CONTRACT_FAILURES.iter().any(|failure| message.contains(failure)) {
            return Ok(None);
        }
        Err(self.rpc.unavailable(format!("it can't call {}: {message}", getter.signature)))
    }
}
