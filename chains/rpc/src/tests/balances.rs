//! Tests how many requests a balance scan takes, and which state it reads. The end-to-end tests run
//! the real Multicall3.

use super::{
    admitted, serve, tron_balances,
    uniform_node::{self, BALANCE, addresses, two_tokens},
};
use crate::{
    Credentials, Endpoint, NftCandidates, NodeError, ScanScope, connect, progress::ScanProgress,
};
use serde_json::json;
use std::{cell::Cell, sync::atomic::Ordering, time::Duration};
use strongroom_domain::{Network, Tokens};
use strongroom_testkit::data::multicall3_code;

/// Reads three assets at `count` addresses from a stub node that has `code` at Multicall3's
/// address, and returns the number of requests.
async fn requests_for(count: usize, code: &'static str) -> usize {
    let (url, requests) = uniform_node::start(code, Duration::ZERO).await;
    let node = connect(Network::ETHEREUM, Endpoint::new(&url, Credentials::None).unwrap()).unwrap();
    let items = &NftCandidates::new();
    let scope = ScanScope { addresses: &addresses(count), tokens: &two_tokens(), items, height: 5 };
    let held = node.on_chain_balances(scope).await.unwrap().unwrap().held;
    assert_eq!(held.iter().filter(|held| held.amount.units() == BALANCE).count(), 3 * count);
    requests.load(Ordering::Relaxed)
}

/// The requests that every scan makes: the chain ID, two headers and Multicall3's code.
const OVERHEAD: usize = 4;

/// Of 100,000 addresses, an hourly run reads the 1,000 active ones and 1/24 of the rest. At 500 per
/// multicall, that takes 11 requests for each of the three assets.
#[tokio::test]
async fn an_hourly_run_over_100_000_addresses_takes_under_40_requests() {
    assert_eq!(requests_for(1_000 + 99_000 / 24, multicall3_code()).await, OVERHEAD + 33);
}

#[tokio::test]
async fn other_code_at_multicalls_address_is_never_called() {
    for code in ["", "00"] {
        assert_eq!(requests_for(20, code).await, OVERHEAD + 60, "{code}");
    }
}

/// TRX balances and deposits come from solidified blocks. A token balance from the head would show
/// a deposit as a surplus before the scanner can see it.
#[tokio::test]
async fn tron_token_balances_are_read_from_solidified_state() {
    let (_, tokens) = admitted("tron/usdt", "trc20:TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t");
    let mut responses = tron_balances(&format!("{:064x}", 100));
    let solidified = json!({ "result": {}, "constant_result": [format!("{:064x}", 7)] });
    responses.insert(0, ("/walletsolidity/triggerconstantcontract", solidified));
    let node = connect(Network::TRON, serve(responses).await).unwrap();
    let addresses = &["TMVQGm1qAQYVdetCeGRRkTWYYrLXuHK2HC".parse().unwrap()];
    let scope = ScanScope { addresses, tokens: &tokens, items: &NftCandidates::new(), height: 5 };
    let held = node.on_chain_balances(scope).await.unwrap().unwrap().held;
    assert_eq!(held.iter().map(|held| held.amount.units()).collect::<Vec<_>>(), [9, 7]);
}

#[tokio::test(start_paused = true)]
async fn a_rate_limit_slows_a_scan_and_an_outage_fails_it() {
    let items: Vec<u32> = (0..20).collect();
    for (failures, expected) in
        [(1, Some(items.clone())), (7, Some(items.clone())), (u32::MAX, None)]
    {
        let failures = &Cell::new(failures);
        let read = |&item: &u32| async move {
            if item == 9 && failures.replace(failures.get().saturating_sub(1)) > 0 {
                return Err(NodeError::Unavailable {
                    node: "node".into(),
                    reason: "429".into(),
                    is_rate_limited: true,
                });
            }
            Ok(item)
        };
        let results = ScanProgress::default().read_all(&items, 4, read).await.ok();
        let values = results.map(|results| results.into_iter().map(|(_, value)| value).collect());
        assert_eq!(values, expected);
    }
}

/// A balance from before a sweep would look like a surplus.
#[tokio::test]
async fn solana_balances_from_a_lagging_node_are_rejected() {
    let responses = vec![
        ("getGenesisHash", json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d")),
        ("getSlot", json!(4)),
        ("getMultipleAccounts", json!({ "context": { "slot": 4 }, "value": [null] })),
    ];
    let node = connect(Network::SOLANA, serve(responses).await).unwrap();
    let addresses = &["EPjFWdd5AufqSSqeM2qN1xzybapC8G4wEGGkZwyTDt1v".parse().unwrap()];
    let (tokens, items) = (&two_tokens(), &NftCandidates::new());
    let result = node.on_chain_balances(ScanScope { addresses, tokens, items, height: 5 }).await;
    assert!(result.is_err_and(|error| error.to_string().contains("lag behind")));
}

/// An unknown block must not count as an old one, or a deposit that a reorg has just removed would
/// be reported as a surplus.
#[tokio::test]
async fn a_cardano_utxo_has_confirmations_only_if_the_node_has_its_block() {
    let block =
        |byte: &str, height: u64| json!({ "hash": byte.repeat(32), "height": height, "slot": 1 });
    let utxo = json!({
        "tx_hash": "cd".repeat(32), "block": "ab".repeat(32), "address": "addr1own",
        "output_index": 0, "amount": [{ "unit": "lovelace", "quantity": "1200000" }],
    });
    for has_block in [true, false] {
        let mut responses = vec![
            ("/genesis", json!({ "network_magic": 764_824_073 })),
            ("addresses/addr1own/utxos", json!([utxo])),
            ("blocks/latest", block("ef", 9)),
        ];
        responses.extend(has_block.then(|| ("blocks/abab", block("ab", 8))));
        let node = connect(Network::CARDANO, serve(responses).await).unwrap();
        let addresses = &["addr1own".parse().unwrap()];
        let (tokens, items) = (&Tokens::default(), &NftCandidates::new());
        let scope = ScanScope { addresses, tokens, items, height: 9 };
        let result = node.on_chain_balances(scope).await;
        if has_block {
            assert_eq!(result.unwrap().unwrap().held[0].confirmations, 2);
        } else {
            assert!(matches!(result, Err(NodeError::Unavailable { .. })));
        }
    }
}
