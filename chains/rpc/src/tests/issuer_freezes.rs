//! Tests which node responses count as an issuer freeze, in each chain family that has tokens.
//!
//! Except on Solana, the client *probes* an address by simulating a zero transfer to itself. The
//! holder is frozen if its probe is refused while that of the wallet's omnibus address, or of an
//! unrelated account, is accepted. Each node is a stub that returns the first canned response whose
//! string occurs in the request.

use super::{Responses, USDC, admitted, evm_balances, serve, starknet_balances, tron_balances};
use crate::{FreezeQuery, connect, issuer_freeze::ProbeOutcome};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::json;
use std::cell::RefCell;

/// Returns the verdict about the first address, or `None` if the call fails.
async fn is_frozen(
    asset: &str,
    id: &str,
    addresses: [&str; 2],
    responses: Responses,
) -> Option<bool> {
    let (asset, tokens) = admitted(asset, id);
    let node = connect(asset.network(), serve(responses).await).unwrap();
    let [holder, omnibus] = &addresses.map(|address| address.parse().unwrap());
    node.is_frozen(FreezeQuery { holder, omnibus, asset, tokens: &tokens }).await.ok()
}

#[tokio::test]
async fn an_erc_20_freeze_differs_from_a_pause_missing_gas_and_an_outage() {
    const HOLDER: &str = "0x0000000000000000000000000000000000000777";
    const OMNIBUS: &str = "0x0000000000000000000000000000000000000888";
    let error = |code: i64, message: &str| json!({ "code": code, "message": message });
    let [no, yes] = &[0, 1].map(|flag| json!(format!("0x{flag:064x}")));
    let reverts = &error(3, "execution reverted");
    for (holder, omnibus, unrelated, expected) in [
        (yes, yes, yes, Some(false)),
        (reverts, yes, reverts, Some(true)),
        (no, yes, yes, Some(true)),
        (&json!(format!("0x{:064x}ff", 0)), yes, yes, Some(true)),
        (reverts, reverts, yes, Some(true)),
        (yes, reverts, yes, Some(false)),
        (reverts, reverts, reverts, Some(false)),
        (&error(-32_000, "insufficient funds for gas * price + value"), yes, yes, Some(false)),
        (&error(-32_000, "missing trie node"), yes, yes, Some(false)),
        (&error(-32_000, "header not found"), yes, yes, None),
        (&error(-32_005, "limit exceeded"), yes, yes, None),
    ] {
        let mut responses = vec![(HOLDER, holder.clone()), (OMNIBUS, omnibus.clone())];
        responses.extend(evm_balances(unrelated.clone()));
        let id = format!("erc20:{USDC}");
        let verdict = is_frozen("ethereum/usdc", &id, [HOLDER, OMNIBUS], responses).await;
        assert_eq!(verdict, expected, "{holder} {omnibus} {unrelated}");
    }
}

#[tokio::test]
async fn a_pause_that_ends_between_probes_is_no_freeze() {
    let (asset, tokens) = admitted("ethereum/usdc", &format!("erc20:{USDC}"));
    let [holder, omnibus] = &["holder", "omnibus"].map(|address| address.parse().unwrap());
    let next = RefCell::new(ProbeOutcome::Refused);
    let probe = |_| std::future::ready(Ok(next.replace(ProbeOutcome::Accepted)));
    let query = FreezeQuery { holder, omnibus, asset, tokens: &tokens };
    assert_eq!(query.is_singled_out(None, probe).await, Ok(false));
}

#[tokio::test]
async fn only_a_revert_indicates_a_trc_20_freeze() {
    const HOLDER: &str = "TMVQGm1qAQYVdetCeGRRkTWYYrLXuHK2HC";
    let result = |message: &str| json!({ "result": { "result": true, "message": message } });
    let reverts = "REVERT opcode executed";
    for (holder, others, expected) in [
        (reverts, "", true),
        (&hex::encode(reverts), "", true),
        (reverts, reverts, false),
        ("account does not exist", "", false),
    ] {
        let mut responses = vec![(HOLDER, result(holder)), ("triggerconstant", result(others))];
        responses.extend(tron_balances(""));
        let id = "trc20:TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t";
        let verdict = is_frozen("tron/usdt", id, [HOLDER; 2], responses).await;
        assert_eq!(verdict, Some(expected), "{holder} {others}");
    }
}

#[tokio::test]
async fn an_spl_freeze_is_read_from_the_token_account() {
    const KEY: &str = "EPjFWdd5AufqSSqeM2qN1xzybapC8G4wEGGkZwyTDt1v";
    for (state, expected) in [(1, false), (2, true)] {
        let data = STANDARD.encode([&[0; 108][..], &[state], &[0; 56]].concat());
        let account = json!({ "lamports": 1, "owner": KEY, "data": [data, "base64"] });
        let responses = vec![
            ("getGenesisHash", json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d")),
            ("getMultipleAccounts", json!({ "context": { "slot": 5 }, "value": [account] })),
        ];
        let verdict = is_frozen("solana/usdc", &format!("token:{KEY}"), [KEY; 2], responses).await;
        assert_eq!(verdict, Some(expected));
    }
}

#[tokio::test]
async fn a_starknet_freeze_needs_a_deployed_omnibus_address_that_can_send() {
    let [holder, omnibus, token] =
        [0x777_u128, 0x888, 0x999].map(|n| format!("0x{:064x}", n << 64));
    let simulated = |reason: Option<&str>| {
        json!([{
            "fee_estimation": { "l2_gas_consumed": "0x9" },
            "transaction_trace": { "execute_invocation": { "revert_reason": reason } },
        }])
    };
    let undeployed = json!({ "code": 20, "message": "Contract not found" });
    for (omnibus_nonce, omnibus_reason, expected) in [
        (json!("0x1"), None, true),
        (json!("0x1"), Some("paused"), false),
        (undeployed, None, false),
    ] {
        let mut responses = vec![
            ("\"contract_address\":\"0x888", omnibus_nonce),
            ("starknet_getNonce", json!("0x1")),
            ("\"sender_address\":\"0x888", simulated(omnibus_reason)),
            ("starknet_simulateTransactions", simulated(Some("blocked"))),
        ];
        responses.extend(starknet_balances(json!([])));
        let id = format!("erc20:{token}");
        let verdict = is_frozen("starknet/usdc", &id, [&holder, &omnibus], responses).await;
        assert_eq!(verdict, Some(expected), "{omnibus_reason:?}");
    }
}
