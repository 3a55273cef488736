//! Simulates a replica that lags behind the real node. It repeats the responses of a few blocks ago.
//! On Bitcoin and EVM networks, it also hides newer blocks from requests that it hasn't seen before.

use std::collections::BTreeMap;

use axum::body::Bytes;
use axum::http::{StatusCode, Uri};
use serde_json::{Value, json};

/// The greatest lag, in blocks.
pub(super) const MAX_LAG: u64 = 2;

/// An HTTP status and body.
type NodeResponse = (StatusCode, String);

#[derive(Default)]
pub(super) struct Replica {
    /// The real node's height.
    tip: u64,
    lag: u64,
    /// The real node's responses to reads, by its height at the time and the request.
    responses: BTreeMap<u64, BTreeMap<String, NodeResponse>>,
}

impl Replica {
    pub(super) fn follow(&mut self, tip: u64, lag: u64) {
        (self.tip, self.lag) = (tip, lag);
        self.responses.retain(|height, _| height + MAX_LAG >= tip);
    }

    const fn height(&self) -> u64 {
        self.tip.saturating_sub(self.lag)
    }

    pub(super) fn remember(&mut self, uri: &Uri, call: &Value, response: &NodeResponse) {
        let key = key(uri, call);
        if !["send", "submit", "broadcast", "starknet_add"].iter().any(|verb| key.contains(verb)) {
            self.responses.entry(self.tip).or_default().insert(key, response.clone());
        }
    }

    /// Makes an EVM call read the replica's state instead of the latest.
    pub(super) fn rewind(&self, call: &Value, body: Bytes) -> Bytes {
        if !call["method"].as_str().is_some_and(|method| method.starts_with("eth_")) {
            return body;
        }
        call.to_string().replace("\"latest\"", &format!("\"{:#x}\"", self.height())).into()
    }

    /// Returns the replica's response, given the real node's.
    pub(super) fn respond(&self, uri: &Uri, call: &Value, current: NodeResponse) -> NodeResponse {
        let earlier = self.responses.get(&self.height()).and_then(|all| all.get(&key(uri, call)));
        let (status, body) = earlier.cloned().unwrap_or(current);
        let Some(mut reply) = body.parse::<Value>().ok().filter(|_| call["method"].is_string())
        else {
            return (status, body);
        };
        reply["id"] = call["id"].clone();
        let hidden = self.hide_new_blocks(call, &reply["result"]).filter(|_| earlier.is_none());
        (status, hidden.unwrap_or_else(|| reply.to_string()))
    }

    /// Returns the response of geth or Bitcoin Core if the call concerns a block that it lacks.
    fn hide_new_blocks(&self, call: &Value, result: &Value) -> Option<String> {
        let is_new = |height: &Value| {
            let hex = || u64::from_str_radix(height.as_str()?.strip_prefix("0x")?, 16).ok();
            height.as_u64().or_else(hex).is_some_and(|height| height > self.height())
        };
        let is_shallow = (1..=self.lag).any(|depth| result["confirmations"] == depth);
        let null = || json!({ "id": call["id"], "result": null }).to_string();
        let params = &call["params"];
        Some(match call["method"].as_str()? {
            "eth_getBlockByNumber" | "eth_getBlockReceipts" if is_new(&params[0]) => null(),
            "eth_getTransactionByHash" | "eth_getTransactionReceipt"
                if is_new(&result["blockNumber"]) =>
            {
                null()
            }
            "eth_call" | "eth_getBalance" | "eth_getCode" | "eth_getTransactionCount"
                if is_new(&params[1]) =>
            {
                rpc_error(call, -32000, "header not found")
            }
            "getblockhash" if is_new(&params[0]) => {
                rpc_error(call, -8, "Block height out of range")
            }
            "getblock" | "getblockheader" if is_shallow => rpc_error(call, -5, "Block not found"),
            "getrawtransaction" if is_shallow => {
                rpc_error(call, -5, "No such mempool or blockchain transaction")
            }
            _ => return None,
        })
    }
}

/// Identifies a request regardless of its JSON-RPC ID.
fn key(uri: &Uri, call: &Value) -> String {
    format!("{uri} {} {}", call["method"], call.get("params").unwrap_or(call))
}

/// Returns the body of a JSON-RPC error response to `call`.
pub(super) fn rpc_error(call: &Value, code: i64, message: &str) -> String {
    json!({ "id": call["id"], "error": { "code": code, "message": message } }).to_string()
}
