//! Tests what each chain family reports about a token or an account class. The end-to-end tests
//! inspect real EVM contracts.

use super::{Responses, USDC, admitted, evm_balances, serve, starknet_balances, tron_balances};
use crate::{
    TokenInspection::{self, Found, Missing, OtherStandard},
    connect,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use strongroom_domain::Network;

const NINE_DECIMALS: TokenInspection = Found { decimals: Some(9) };
const NO_DECIMALS: TokenInspection = Found { decimals: None };

/// Returns `None` if the call fails.
async fn inspect(asset: &str, id: &str, responses: Responses) -> Option<TokenInspection> {
    let (asset, tokens) = admitted(asset, id);
    let node = connect(asset.network(), serve(responses).await).unwrap();
    node.inspect_token(&tokens.0[&asset]).await.ok()
}

fn error(code: i64, message: &str) -> Value {
    json!({ "code": code, "message": message })
}

#[tokio::test]
async fn a_failing_evm_node_differs_from_a_token_without_decimals() {
    let padded = &json!(format!("0x{:064x}ffff", 9));
    let reverts = &error(3, "execution reverted");
    for (balance, decimals, expected) in [
        (padded, padded, Some(NINE_DECIMALS)),
        (padded, reverts, Some(NO_DECIMALS)),
        (padded, &error(-32_000, "header not found"), None),
        (reverts, padded, Some(OtherStandard)),
        (&json!("0x09"), padded, Some(OtherStandard)),
    ] {
        let mut responses = vec![
            ("eth_getCode", json!("0x00")),
            ("0x70a08231", balance.clone()),
            ("0x313ce567", decimals.clone()),
        ];
        responses.extend(evm_balances(reverts.clone()));
        let inspection = inspect("ethereum/usdc", &format!("erc20:{USDC}"), responses).await;
        assert_eq!(inspection, expected, "{balance} {decimals}");
    }
}

#[tokio::test]
async fn a_trc_20_contract_is_inspected() {
    let fails = |message: &str| json!({ "result": { "message": hex::encode(message) } });
    let deployed = json!({ "name": "Token" });
    for (request, response, expected) in [
        ("getcontract", deployed.clone(), Some(NINE_DECIMALS)),
        ("getcontract", json!({}), Some(Missing)),
        ("balanceOf", fails("REVERT opcode executed"), Some(OtherStandard)),
        ("decimals", fails("REVERT opcode executed"), Some(NO_DECIMALS)),
        ("decimals", fails("CPU timeout for 'SLOAD' operation executing"), None),
    ] {
        let mut responses = vec![(request, response), ("getcontract", deployed.clone())];
        responses.extend(tron_balances(&format!("{:064x}", 9)));
        let id = "trc20:TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t";
        assert_eq!(inspect("tron/usdt", id, responses).await, expected, "{request}");
    }
}

#[tokio::test]
async fn a_mint_must_belong_to_its_token_program() {
    let account = |length: usize| {
        let mut data = vec![0_u8; length];
        data[44..46].copy_from_slice(&[9, 1]);
        let owner = "TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA";
        json!({ "lamports": 1, "owner": owner, "data": [STANDARD.encode(data), "base64"] })
    };
    for (standard, mint, expected) in [
        ("token", account(82), NINE_DECIMALS),
        ("token22", account(82), OtherStandard),
        // A token account.
        ("token", account(165), OtherStandard),
        ("token", Value::Null, Missing),
    ] {
        let responses = vec![
            ("getGenesisHash", json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d")),
            ("getMultipleAccounts", json!({ "context": { "slot": 5 }, "value": [mint] })),
        ];
        let id = format!("{standard}:EPjFWdd5AufqSSqeM2qN1xzybapC8G4wEGGkZwyTDt1v");
        assert_eq!(inspect("solana/usdc", &id, responses).await, Some(expected), "{id} {mint}");
    }
}

#[tokio::test]
async fn a_cardano_tokens_decimals_come_from_its_metadata() {
    for (asset, expected) in [
        (Some(json!({ "metadata": { "decimals": 9 } })), NINE_DECIMALS),
        (Some(json!({ "metadata": null, "onchain_metadata": { "decimals": 9 } })), NINE_DECIMALS),
        (Some(json!({ "metadata": null })), NO_DECIMALS),
        (None, Missing),
    ] {
        let mut responses = vec![("/genesis", json!({ "network_magic": 1 }))];
        responses.extend(asset.map(|asset| ("/assets/abab", asset)));
        let id = format!("native:{}", "ab".repeat(30));
        assert_eq!(inspect("cardano-preprod/usdx", &id, responses).await, Some(expected));
    }
}

#[tokio::test]
async fn a_starknet_token_needs_decimals_and_balances() {
    let zero = &json!(["0x0", "0x0"]);
    let no_entry_point = &error(21, "Requested entrypoint does not exist");
    for (decimals, balance, expected) in [
        (&json!(["0x9"]), zero, Some(NINE_DECIMALS)),
        (&json!(["0x9"]), no_entry_point, Some(OtherStandard)),
        (no_entry_point, zero, Some(OtherStandard)),
        (&error(20, "Contract not found"), zero, Some(Missing)),
        (&error(24, "Block not found"), zero, None),
    ] {
        let mut responses = vec![("\"calldata\":[]", decimals.clone())];
        responses.extend(starknet_balances(balance.clone()));
        let id = format!("erc20:0x{:064x}", 0x777_u128 << 64);
        assert_eq!(inspect("starknet/usdc", &id, responses).await, expected, "{decimals}");
    }
}

#[tokio::test]
async fn an_undeclared_account_class_is_reported() {
    let hash = "0xb5bcc16b8b0d86c24996e22206f6071bb8d7307837a02720f0ce2fa1b3d7c";
    for (class, is_missing) in [
        (json!({ "sierra_program": [] }), Some(false)),
        (error(28, "Class hash not found"), Some(true)),
        (error(24, "Block not found"), None),
    ] {
        let mut responses = vec![(hash, class)];
        responses.extend(starknet_balances(Value::Null));
        let node = connect(Network::STARKNET, serve(responses).await).unwrap();
        let missing = node.missing_account_class().await;
        assert_eq!(missing.ok().map(|hash| hash.is_some()), is_missing);
    }
}
