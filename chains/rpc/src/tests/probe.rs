//! Tests the check of a node's methods against a stub provider that withholds some.

use super::{evm_block, stub};
use crate::{Credentials, Endpoint, MissingCall, connect, missing_calls};
use serde_json::{Value, json};
use std::{collections::BTreeSet, fs, path::Path, time::Duration};
use strongroom_domain::Network;

/// Checks an Ethereum node at height 5, which responds to the method `withheld` with `error`.
async fn check(withheld: &'static str, error: Value) -> Vec<MissingCall> {
    let respond = move |request: &str| {
        let call = stub::json_body(request);
        let mut block = evm_block();
        block["transactions"] = json!([]);
        Some(match call["method"].as_str()? {
            method if method == withheld => error.clone(),
            "eth_chainId" => json!("0x1"),
            "eth_getBlockByNumber" => block,
            "eth_feeHistory" => json!({ "baseFeePerGas": ["0x1"] }),
            "eth_maxPriorityFeePerGas" | "eth_estimateGas" => json!("0x5208"),
            _ if call["params"] == json!([]) => {
                json!({ "code": -32_602, "message": "missing value for required argument 0" })
            }
            _ => json!("0x0"),
        })
    };
    let url = stub::serve_with(Duration::ZERO, respond).await;
    let node = connect(Network::ETHEREUM, Endpoint::new(&url, Credentials::None).unwrap());
    missing_calls(node.unwrap().as_ref(), 0).await.unwrap()
}

#[tokio::test]
async fn a_withheld_method_is_reported_with_what_needs_it() {
    assert_eq!(check("", Value::Null).await, []);
    for (method, code, message, needed_for, is_required) in [
        ("eth_sendRawTransaction", -32_601, "not found", "withdrawals", true),
        ("eth_getCode", -32_600, "this method isn't in your plan", "withdrawals", true),
        (
            "eth_sendRawTransaction",
            -32_000,
            "not allowed, check your parameters",
            "withdrawals",
            true,
        ),
        ("eth_sendRawTransaction", -32_000, "Payment required", "withdrawals", true),
        ("eth_feeHistory", -32_004, "not supported", "withdrawals", true),
        ("eth_getBalance", -32_000, "missing trie node", "reconciliation", true),
        ("eth_getLogs", -32_601, "not found", "Safe wallets", false),
    ] {
        let missing = check(method, json!({ "code": code, "message": message })).await;
        let [call] = missing.as_slice() else { panic!("{method}: {missing:?}") };
        assert_eq!((call.needed_for, call.is_required), (needed_for, is_required));
        assert!(call.error.to_string().contains(method), "{call:?}");
    }
}

/// The methods that reading the tip, a block and the fees calls, or that only label a node.
const EXERCISED: &str = "getblockchaininfo getblockhash getblock getmempoolinfo getnetworkinfo \
    getinfo estimatesmartfee estimatefee eth_chainId eth_getBlockByNumber eth_feeHistory \
    eth_estimateGas getGenesisHash getSlot getBlock getLatestBlockhash getRecentPrioritizationFees \
    getMinimumBalanceForRentExemption getVersion walletsolidity/getblock \
    walletsolidity/getblockbynum wallet/getchainparameters wallet/getnodeinfo starknet_chainId \
    starknet_specVersion starknet_getBlockWithTxHashes starknet_getBlockWithReceipts";

#[test]
fn every_method_that_a_client_calls_is_tried() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let verbs =
        "get send scan estimate simulate isBlock eth_ debug_ wallet starknet_get starknet_call";
    for family in ["bitcoin_core", "ethereum", "solana", "starknet", "tron"] {
        let probes = fs::read_to_string(source.join(family).join("probe.rs")).unwrap() + EXERCISED;
        let tried: BTreeSet<_> = probes.split(['"', ' ', '\n']).collect();
        for file in fs::read_dir(source.join(family)).unwrap() {
            let text = fs::read_to_string(file.unwrap().path()).unwrap();
            let product = text.split("#[cfg(test)]").next().unwrap();
            let is_method = |text: &&str| {
                verbs.split(' ').any(|verb| text.starts_with(verb))
                    && text.chars().all(|c| c.is_ascii_alphabetic() || "_/".contains(c))
                    && !["getEnergyFee", "sender_address"].contains(text)
            };
            for method in product.split('"').filter(is_method) {
                assert!(tried.contains(method), "add {method} to {family}/probe.rs");
            }
        }
    }
}
