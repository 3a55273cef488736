//! The EVM methods that [`crate::missing_calls`] tries.

use crate::{
    MissingCall,
    probe::{
        DEPOSITS, Methods,
        Need::{self, Optional},
        RECONCILIATION, WITHDRAWALS, methods,
    },
    transport::Transport,
};
use serde::de::IgnoredAny;
use serde_json::json;
use strongroom_domain::deposit::BlockRef;

const METHODS: Methods = &[
    (DEPOSITS, "eth_getTransactionReceipt"),
    (WITHDRAWALS, "eth_sendRawTransaction eth_getTransactionByHash eth_getCode"),
    (WITHDRAWALS, "eth_maxPriorityFeePerGas"),
];

const CONTRACT_DEPOSITS: Need =
    Optional("deposits from contracts, until reconciliation finds them");

/// Tries [`METHODS`], and reads the state and the trace of the block `at`, which providers sell as
/// archive access.
pub(super) async fn missing_calls(
    rpc: &Transport,
    at: &BlockRef,
    traces: bool,
) -> Vec<MissingCall> {
    let (account, block) = (format!("0x{:040x}", 0xdead), format!("{:#x}", at.height));
    let safes = Optional("Safe wallets");
    let mut calls = vec![
        (RECONCILIATION, "eth_getBalance", json!([account, block])),
        (RECONCILIATION, "eth_call", json!([{ "to": account }, block])),
        (WITHDRAWALS, "eth_getTransactionCount", json!([account, block])),
        (Optional("scanning a block in one request"), "eth_getBlockReceipts", json!([block])),
        (safes, "eth_getStorageAt", json!([account, "0x0", "latest"])),
        (
            safes,
            "eth_getLogs",
            json!([{ "address": account, "fromBlock": block, "toBlock": block }]),
        ),
    ];
    if traces && at.height > 0 {
        let params = json!([format!("0x{}", at.hash), { "tracer": "callTracer" }]);
        calls.push((CONTRACT_DEPOSITS, "debug_traceBlockByHash", params));
    }
    let mut missing = methods(rpc, METHODS, json!([])).await;
    for (need, method, params) in calls {
        let error = rpc.request::<IgnoredAny>(method, params).await.err();
        missing.extend(error.map(|error| need.unmet(method, error)));
    }
    missing
}
