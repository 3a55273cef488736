//! Tests the cause and fee that each client reports for a failed transaction.

use super::{Responses, serve, starknet_balances, tron_balances};
use crate::connect;
use alloy_sol_types::{Revert, SolError as _};
use serde_json::json;
use strongroom_domain::{Network, Reason, reasons};

async fn failure(network: Network, responses: Responses) -> Option<(Reason, u128)> {
    let node = connect(network, serve(responses).await).unwrap();
    let failure = node.failure(&"01".repeat(32).into()).await.unwrap()?;
    Some((failure.cause, failure.fee.units()))
}

#[tokio::test]
async fn an_evm_revert_differs_from_running_out_of_gas() {
    let hash = format!("0x{}", "01".repeat(32));
    let account = format!("0x{}", "11".repeat(20));
    let input = format!("0xa9059cbb{:0>64}{:064x}", "22".repeat(20), 5);
    let sent =
        json!({ "from": account, "to": account, "input": input, "value": "0x0", "gas": "0xfa00" });
    let error = |message: &str| json!({ "code": -32_000, "message": message });
    let paused = "execution reverted: paused";
    let invalid = "invalid opcode: INVALID";
    for (status, used, replayed, cause) in [
        ("0x0", 64_000_u128, error("out of gas"), reasons::execution_out_of_gas()),
        ("0x0", 64_000, error("missing trie node"), reasons::execution_out_of_gas()),
        // Behind a proxy.
        ("0x0", 63_400, error("execution reverted"), reasons::execution_out_of_gas()),
        ("0x0", 64_000, error(invalid), reasons::execution_rejected(invalid)),
        ("0x0", 24_000, error(paused), reasons::execution_rejected(paused)),
        ("0x0", 24_000, json!("0x"), reasons::execution_reverted()),
        ("0x1", 24_000, json!("0x"), reasons::execution_moved_no_tokens()),
    ] {
        let receipt = json!({
            "transactionHash": hash, "blockHash": hash, "blockNumber": "0x5", "status": status,
            "gasUsed": format!("{used:#x}"), "effectiveGasPrice": "0x2", "logs": [],
        });
        let responses = vec![
            ("eth_chainId", json!("0x1")),
            ("eth_getTransactionByHash", sent.clone()),
            ("eth_getTransactionReceipt", receipt),
            ("eth_call", replayed),
        ];
        assert_eq!(failure(Network::ETHEREUM, responses).await, Some((cause, 2 * used)));
    }
}

#[tokio::test]
async fn a_tron_failure_is_explained_before_its_block_is_solidified() {
    let paused = hex::encode(Revert::from("paused").abi_encode());
    for (result, data, logs, cause) in [
        (Some("OUT_OF_ENERGY"), "", json!([]), Some(reasons::execution_out_of_energy())),
        (Some("REVERT"), paused.as_str(), json!([]), Some(reasons::execution_rejected("paused"))),
        (Some("OUT_OF_TIME"), "", json!([]), Some(reasons::execution_rejected("OUT_OF_TIME"))),
        (Some("SUCCESS"), "", json!([]), Some(reasons::execution_moved_no_tokens())),
        (Some("SUCCESS"), "", json!([{}]), None),
        (None, "", json!([]), None),
    ] {
        let info = json!({
            "fee": 9, "receipt": { "result": result }, "contract_address": "41",
            "contractResult": [data], "log": logs,
        });
        let mut responses = tron_balances("");
        responses.push(("wallet/gettransactioninfobyid", info));
        assert_eq!(failure(Network::TRON, responses).await, cause.map(|cause| (cause, 9)));
    }
}

#[tokio::test]
async fn a_solana_failure_is_explained_before_its_block_is_finalized() {
    let frozen = reasons::execution_rejected("Account is frozen");
    let exhausted = reasons::execution_out_of_compute_units();
    for (error, cause) in [
        (json!({ "InstructionError": [5, { "Custom": 17 }] }), Some(frozen)),
        (json!({ "InstructionError": [4, "ComputationalBudgetExceeded"] }), Some(exhausted)),
        (json!(null), None),
    ] {
        let logs = ["Program log: Error: Account is frozen"];
        let responses = vec![
            ("getGenesisHash", json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d")),
            ("confirmed", json!({ "meta": { "err": error, "fee": 9, "logMessages": logs } })),
        ];
        assert_eq!(failure(Network::SOLANA, responses).await, cause.map(|cause| (cause, 9)));
    }
}

#[tokio::test]
async fn a_starknet_revert_differs_from_exceeding_a_resource_bound() {
    for (trace, cause) in [
        ("Insufficient max L2Gas: max amount: 5", reasons::execution_out_of_gas()),
        ("paused", reasons::execution_rejected("paused")),
    ] {
        let receipt = json!({
            "transaction_hash": "0x1", "actual_fee": { "amount": "0x9" }, "events": [],
            "execution_status": "REVERTED", "revert_reason": trace,
        });
        let mut responses = starknet_balances(json!([]));
        responses.push(("starknet_getTransactionReceipt", receipt));
        assert_eq!(failure(Network::STARKNET, responses).await, Some((cause, 9)));
    }
}
