//! Tests destinations at which funds would be lost, and that only a node can recognize.

use super::{Responses, serve};
use crate::connect;
use serde_json::json;
use strongroom_chains::{Estimate, Payment};
use strongroom_domain::{Amount, Network, Tokens};

async fn is_rejected(network: Network, to: &str, responses: Responses) -> bool {
    let node = connect(network, serve(responses).await).unwrap();
    let payment =
        Payment { asset: network.native_asset(), to: to.parse().unwrap(), amount: Amount::new(1) };
    let estimate = node.estimate(&payment.to, &payment, &Tokens::default()).await.unwrap();
    matches!(estimate, Estimate::Fails { .. })
}

#[tokio::test]
async fn a_cardano_script_that_needs_a_datum_is_rejected() {
    let script = "addr1wyrswpc8qurswpc8qurswpc8qurswpc8qurswpc8qurswpcqwuenc";
    for (kind, expected) in [
        (Some("plutusV1"), true),
        (Some("plutusV2"), true),
        (Some("timelock"), false),
        (None, false),
    ] {
        let mut responses = vec![("/genesis", json!({ "network_magic": 764_824_073 }))];
        responses.extend(kind.map(|kind| ("/scripts/0707", json!({ "type": kind }))));
        assert_eq!(is_rejected(Network::CARDANO, script, responses).await, expected, "{kind:?}");
    }
}

#[tokio::test]
async fn a_solana_program_or_mint_is_rejected() {
    let to = "7v91N7iZ9mNicL8WfG6cgSCKyRXydQjLh6UYBWwm6y1Q";
    for (owner, expected) in [
        ("BPFLoaderUpgradeab1e11111111111111111111111", true),
        ("TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA", true),
        ("11111111111111111111111111111111", false),
    ] {
        let account = json!({ "lamports": 1, "owner": owner, "data": ["", "base64"] });
        let responses = vec![
            ("getGenesisHash", json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d")),
            ("getMultipleAccounts", json!({ "context": { "slot": 5 }, "value": [account] })),
        ];
        assert_eq!(is_rejected(Network::SOLANA, to, responses).await, expected, "{owner}");
    }
}

#[tokio::test]
async fn a_nodes_message_has_no_control_characters() {
    let error = json!({ "code": 3, "message": "a\0b\u{1b}c" });
    let responses = vec![("eth_chainId", json!("0x1")), ("eth_getCode", error)];
    let node = connect(Network::ETHEREUM, serve(responses).await).unwrap();
    let error = node.has_code(&super::USDC.parse().unwrap()).await.unwrap_err();
    assert!(error.to_string().contains("a\u{fffd}b\u{fffd}c"), "{error}");
}
