//! Tests the node clients against a stub HTTP server with canned responses.
//!
//! This covers the incomplete, malformed and hostile responses that the nodes of the integration
//! tests in `tests/` never produce. [`serve`] starts the stub. Unless a test uses recorded data,
//! the block under test has height 5.

mod abi;
mod balances;
mod contract_payments;
mod destinations;
mod estimates;
mod expiry;
mod failures;
mod inspection;
mod issuer_freezes;
mod java_tron;
mod long_chains;
mod other_evm_networks;
mod probe;
mod rejections;
mod stub;
mod uniform_node;
mod unlogged;
mod unreadable;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use strongroom_chains::solana::receipt;
use strongroom_domain::wallet::ConflictKey;
use strongroom_domain::{Address, Amount, Asset, Bytes, Network, Token, Tokens};

use crate::{Credentials, Endpoint, NftCandidates, NodeError, ScanScope, ScannedBlock, connect};

/// Canned responses, each paired with a substring that selects the matching requests. An object
/// with a `code` field is sent as a JSON-RPC error.
pub(crate) type Responses = Vec<(&'static str, Value)>;

/// Starts a stub node that returns the first response whose substring occurs in the raw HTTP
/// request, or 404 if there is none.
pub(crate) async fn serve(responses: Responses) -> Endpoint {
    let respond = move |request: &str| {
        let response = responses.iter().find(|(text, _)| request.contains(text));
        response.map(|(_, response)| response.clone())
    };
    let url = stub::serve_with(std::time::Duration::ZERO, respond).await;
    Endpoint::new(&url, Credentials::None).unwrap()
}

/// Reads block 5 from a stub node. Every address counts as ours, unless it ends in `666`.
async fn block_5(
    network: Network,
    responses: Responses,
) -> Result<Option<ScannedBlock>, NodeError> {
    block_5_with(network, &Tokens::default(), responses).await
}

/// Like [`block_5`], but also scans for deposits of `tokens`.
async fn block_5_with(
    network: Network,
    tokens: &Tokens,
    responses: Responses,
) -> Result<Option<ScannedBlock>, NodeError> {
    let node = connect(network, serve(responses).await).unwrap();
    node.block(5, tokens, &mut |address: &Address| !address.as_str().ends_with("666")).await
}

/// Returns the parsed `asset`, and a policy token list that admits only this token.
fn admitted(asset: &str, id: &str) -> (Asset, Tokens) {
    let asset = asset.parse().unwrap();
    let id = id.parse().unwrap();
    let token = Token { id, decimals: 6, min_sweep: Amount::new(1), closed: false };
    (asset, Tokens([(asset, token)].into()))
}

/// Several nodes can share one URL, and some may lag. If an incomplete block were accepted instead
/// of retried, its deposits would never be credited.
#[tokio::test]
async fn an_incomplete_block_is_not_accepted() {
    let hash = "ab".repeat(32);
    let tron = json!({
        "blockID": format!("{}2b6653dc", "0".repeat(56)),
        "block_header": { "raw_data": { "number": 5, "parentHash": hash } },
        "transactions": [{ "txID": hash, "raw_data": { "contract": [] } }],
    });
    for (network, responses) in [
        (Network::TRON, vec![("getblockbynum", tron), ("infobyblocknum", json!([]))]),
        (
            Network::CARDANO,
            vec![
                ("/genesis", json!({ "network_magic": 764_824_073 })),
                ("/blocks/5", json!({ "hash": hash, "height": 5, "slot": 1 })),
            ],
        ),
    ] {
        let result = block_5(network, responses).await;
        let is_retryable = matches!(result, Ok(None) | Err(NodeError::Unavailable { .. }));
        assert!(is_retryable, "{network}: {result:?}");
    }
}

const USDC: &str = "0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359";

/// Returns a block with three transactions: (1) a third party's attempt to send 2^200 wei, which
/// fails, (2) a deposit of 5 wei, and (3) a deposit of 7 token units.
fn evm_block() -> Value {
    let ours = format!("0x{:040x}", 0x777);
    let theirs = format!("0x{:040x}", 0x666);
    let too_much = format!("0x1{}", "0".repeat(50));
    let transaction = |number: u8, to: &str, value: &str| {
        json!({
            "hash": format!("0x{number:064x}"), "from": theirs, "to": to, "value": value, "nonce": "0x0",
        })
    };
    json!({
        "number": "0x5", "hash": format!("0x{}", "ab".repeat(32)),
        "parentHash": format!("0x{}", "cd".repeat(32)),
        "transactions": [
            transaction(1, &theirs, &too_much), transaction(2, &ours, "0x5"), transaction(3, USDC, "0x0"),
        ],
    })
}

/// Returns the receipt of transaction `number` of [`evm_block`].
fn evm_receipt(number: u8) -> Value {
    let word = |number: u32| format!("0x{number:064x}");
    let transfer = "0xddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef";
    let log = json!({
        "address": USDC, "topics": [transfer, word(0x666), word(0x777)], "data": word(7),
    });
    json!({
        "transactionHash": word(number.into()), "blockHash": format!("0x{}", "ab".repeat(32)),
        "status": if number == 1 { "0x0" } else { "0x1" },
        "logs": if number == 3 { json!([log]) } else { json!([]) },
    })
}

/// If `eth_getBlockReceipts` fails or is incomplete, the client falls back to individual receipts.
/// If those are missing too, it reports the block as not yet available.
#[tokio::test]
async fn missing_evm_receipts_never_lose_a_deposit() {
    let (usdc, tokens) = admitted("ethereum/usdc", &format!("erc20:{USDC}"));
    let receipts = || [1, 2, 3].map(evm_receipt);
    let refused = json!({ "code": -32_000, "message": "query returned more than 10000 results" });
    let too_long = json!({ "code": -32_005, "message": "response size exceeded" });
    let single_receipts: Responses = vec![
        ("0000000001\"]", evm_receipt(1)),
        ("0000000002\"]", evm_receipt(2)),
        ("0000000003\"]", evm_receipt(3)),
    ];
    let missing: Responses = vec![("eth_getTransactionReceipt", Value::Null)];
    for (block_receipts, single_receipts, is_read) in [
        (json!(receipts()), &missing, true),
        (refused, &single_receipts, true),
        (too_long, &single_receipts, true),
        (json!(receipts()[..2]), &single_receipts, true),
        (json!([]), &single_receipts, true),
        // The node doesn't have all receipts yet, so the caller must retry the block.
        (json!([]), &missing, false),
        (json!(receipts()[..2]), &missing, false),
        (Value::Null, &missing, false),
    ] {
        let mut responses = vec![
            ("eth_chainId", json!("0x1")),
            ("eth_getBlockByNumber", evm_block()),
            ("eth_getBlockReceipts", block_receipts.clone()),
        ];
        responses.extend(single_receipts.iter().cloned());
        let block = block_5_with(Network::ETHEREUM, &tokens, responses).await.unwrap();
        let arrivals = block.map(|block| {
            let arrivals = block.arrivals.into_iter();
            arrivals
                .map(|arrival| (arrival.asset, arrival.amount.units(), arrival.locator))
                .collect::<Vec<_>>()
        });
        let native_deposit = (Network::ETHEREUM.native_asset(), 5, format!("{:064x}", 2));
        let expected = vec![native_deposit, (usdc, 7, format!("{:064x}#0", 3))];
        assert_eq!(arrivals, is_read.then_some(expected), "{block_receipts}");
    }
}

#[tokio::test]
async fn a_rate_limited_node_is_not_asked_for_each_receipt() {
    let (_, tokens) = admitted("ethereum/usdc", &format!("erc20:{USDC}"));
    let responses = vec![
        ("eth_chainId", json!("0x1")),
        ("eth_getBlockByNumber", evm_block()),
        ("eth_getBlockReceipts", json!({ "code": 429 })),
        ("eth_getTransactionReceipt", Value::Null),
    ];
    let read = block_5_with(Network::ETHEREUM, &tokens, responses).await;
    assert!(matches!(read, Err(NodeError::Unavailable { is_rate_limited: true, .. })), "{read:?}");
}

/// A node rejects the whole `getBlock` request if the block contains a transaction version that the
/// caller doesn't accept.
#[tokio::test]
async fn a_solana_block_may_have_transactions_of_any_version() {
    let block =
        json!({ "blockhash": "b", "previousBlockhash": "a", "parentSlot": 4, "transactions": [] });
    let refused = json!({ "code": -32_015, "message": "Transaction version (1) is not supported" });
    let responses = vec![
        ("getGenesisHash", json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d")),
        ("\"maxSupportedTransactionVersion\":255", block),
        ("getBlock", refused),
    ];
    assert!(block_5(Network::SOLANA, responses).await.is_ok_and(|block| block.is_some()));
}

/// Stubs an Ethereum node on which every address holds 9 wei and every contract call returns
/// `response`.
fn evm_balances(response: Value) -> Responses {
    let block = json!({ "number": "0x5", "hash": "ab".repeat(32) });
    vec![
        ("eth_chainId", json!("0x1")),
        ("eth_getBlockByNumber", block),
        ("eth_getBalance", json!("0x9")),
        ("eth_call", response),
    ]
}

/// The balance of a rebasing token changes without a transfer, so wallets can't hold it. Any
/// numeric result of a shares query identifies one. A node failure is an error rather than a
/// verdict.
#[tokio::test]
async fn any_numeric_shares_result_identifies_a_rebasing_token() {
    let fails = |message: &str| json!({ "code": -32_000, "message": message });
    for (response, expected) in [
        (json!(format!("0x{:064x}", 7)), Some(true)),
        // OETH returns a second word, the credits per token.
        (json!(format!("0x{:064x}{:064x}", 7, 8)), Some(true)),
        (json!("0x"), Some(false)),
        (fails("invalid jump destination"), Some(false)),
        (fails("header not found"), None),
    ] {
        let (asset, tokens) = admitted("ethereum/usdc", &format!("erc20:{USDC}"));
        let node = connect(Network::ETHEREUM, serve(evm_balances(response.clone())).await).unwrap();
        let why = node.unsupported_reason(tokens.get(asset).unwrap()).await;
        assert_eq!(why.ok().map(|why| why.is_some()), expected, "{response}");
    }
}

/// Like [`evm_balances`], for Tron. `response` is the contract's result in hex.
fn tron_balances(response: &str) -> Responses {
    let header = json!({ "raw_data": { "number": 5 } });
    let id = format!("{}2b6653dc", "0".repeat(56));
    let block = json!({ "blockID": id, "block_header": header });
    vec![
        ("getblockbynum", block.clone()),
        ("/getblock ", block),
        ("getaccount", json!({ "balance": 9 })),
        ("triggerconstantcontract", json!({ "result": {}, "constant_result": [response] })),
    ]
}

/// Like [`evm_balances`], for Starknet. The native asset, STRK, is itself a token contract.
fn starknet_balances(response: Value) -> Responses {
    let price = json!({ "price_in_fri": "0x1" });
    let block = json!({
        "block_hash": "0x1", "block_number": 5, "l1_gas_price": price,
        "l2_gas_price": price, "l1_data_gas_price": price,
    });
    let strk = "0x4718f5a0fc34cc1af16a1cdee98ffb20c31f5cd61d6ab07201858f4287c938d";
    vec![
        ("starknet_chainId", json!("0x534e5f4d41494e")),
        ("starknet_getBlock", block),
        (strk, json!(["0x9", "0x0"])),
        ("starknet_call", response),
    ]
}

/// An oversized balance saturates, and a failed call marks only that token as unreadable. Otherwise
/// an attacker who mints 2^130 items to a client's address could block all reconciliation and
/// proofs of reserves.
#[tokio::test]
async fn an_unreadable_token_balance_affects_only_that_token() {
    let evm = evm_balances;
    let starknet = starknet_balances;
    let fails = |code: i64| json!({ "code": code, "message": "out of gas" });
    let usdc = format!("erc20:{USDC}");
    let contract = format!("0x{:064x}", 0x777_u128 << 64);
    let starknet_usdc = format!("erc20:{contract}");
    let of_evm = ("ethereum/usdc", usdc.as_str(), USDC);
    let tether = "trc20:TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t";
    let of_tron = ("tron/usdt", tether, "TMVQGm1qAQYVdetCeGRRkTWYYrLXuHK2HC");
    let of_starknet = ("starknet/usdc", starknet_usdc.as_str(), contract.as_str());
    for ((asset, id, own), responses, expected) in [
        (of_evm, evm(json!(format!("0x{:064x}", 7))), Some(7)),
        (of_evm, evm(json!(format!("0x{:032x}{:032x}", 4, 0))), Some(u128::MAX)),
        (of_evm, evm(json!("0x")), None),
        (of_evm, evm(json!("0x07")), None),
        (of_evm, evm(json!(format!("0x{:064x}{:064x}", 7, 8))), Some(7)),
        (of_evm, evm(fails(-32_000)), None),
        (of_tron, tron_balances(&format!("{:064x}", 7)), Some(7)),
        (of_tron, tron_balances(&"f".repeat(64)), Some(u128::MAX)),
        (of_tron, tron_balances(&format!("{:064x}{:0128x}", 7, 0)), Some(7)),
        (of_tron, tron_balances(""), None),
        (of_starknet, starknet(json!(["0x7", "0x0"])), Some(7)),
        (of_starknet, starknet(json!(["0x7", "0x4"])), Some(u128::MAX)),
        (of_starknet, starknet(json!([])), None),
        (of_starknet, starknet(fails(40)), None),
    ] {
        let (asset, tokens) = admitted(asset, id);
        let node = connect(asset.network(), serve(responses).await).unwrap();
        let own = [own.parse().unwrap()];
        let on_chain_balances = node
            .on_chain_balances(ScanScope {
                addresses: &own,
                tokens: &tokens,
                items: &NftCandidates::new(),
                height: 5,
            })
            .await
            .unwrap()
            .unwrap();
        let held: Vec<_> = on_chain_balances.held.iter().map(|held| held.amount.units()).collect();
        assert_eq!(held, [9, expected.unwrap_or_default()], "{asset}");
        assert_eq!(
            on_chain_balances.unreadable.contains(&asset),
            expected.is_none(),
            "{asset}: {expected:?}"
        );
    }
}

/// Otherwise reconciliation would mistake a slow scan for one whose response was lost.
#[tokio::test]
async fn a_scan_of_balances_reports_its_progress() {
    let starknet_address = format!("0x{:064x}", 0x777_u128 << 64);
    for (network, address, responses) in [
        (Network::ETHEREUM, USDC, evm_balances(Value::Null)),
        (Network::TRON, "TMVQGm1qAQYVdetCeGRRkTWYYrLXuHK2HC", tron_balances("")),
        (Network::STARKNET, starknet_address.as_str(), starknet_balances(Value::Null)),
    ] {
        let node = connect(network, serve(responses).await).unwrap();
        assert_eq!(node.balances_progress().await, Ok(Some(0)), "{network}");
        let addresses: Vec<Address> = vec![address.parse().unwrap(); 4];
        node.on_chain_balances(ScanScope {
            addresses: &addresses,
            tokens: &Tokens::default(),
            items: &NftCandidates::new(),
            height: 5,
        })
        .await
        .unwrap()
        .unwrap();
        assert_eq!(node.balances_progress().await, Ok(Some(100)), "{network}");
    }
}

/// Otherwise worthless testnet funds would be credited as mainnet deposits.
#[tokio::test]
async fn a_testnet_node_is_refused_for_mainnet() {
    let tron = json!({ "blockID": format!("{}cd8690dc", "0".repeat(56)) });
    for (network, request, response) in [
        (Network::SOLANA, "getGenesisHash", json!("EtWTRABZaYq6iMfeYKouRu166VU2xqa1wcaWoxPkrZBG")),
        (Network::TRON, "getblockbynum", tron),
        (Network::CARDANO, "/genesis", json!({ "network_magic": 1 })),
        (Network::STARKNET, "starknet_chainId", json!("0x534e5f5345504f4c4941")),
    ] {
        let result = block_5(network, vec![(request, response)]).await;
        assert!(matches!(result, Err(NodeError::WrongChain { .. })), "{network}: {result:?}");
    }
}

/// Solana nodes return the same error for a skipped slot and for a block that they don't have. Only
/// the next block's `parentSlot` distinguishes the two.
#[tokio::test]
async fn a_slot_counts_as_skipped_only_if_the_next_block_confirms_it() {
    for (parent, is_skipped) in [(4, true), (6, false)] {
        let next = json!({ "blockhash": "b", "previousBlockhash": "a", "parentSlot": parent });
        let skipped = json!({ "code": -32_007, "message": "Slot 5 was skipped, or missing" });
        let responses = vec![
            ("getGenesisHash", json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d")),
            ("getBlocksWithLimit", json!([7])),
            ("[7,", next),
            ("getBlock", skipped),
        ];
        let result = block_5(Network::SOLANA, responses).await;
        assert_eq!(result.is_ok_and(|block| block.unwrap().at.hash.as_str() == "a"), is_skipped);
    }
}

/// A Solana txid is the transaction's signature. If signers signed a payment twice, the txid on
/// chain can differ from the logged one, so the client finds the transaction through the receipt
/// account that it creates.
#[tokio::test]
async fn a_payment_on_solana_is_found_by_its_receipt() {
    let vectors = include_str!("../../../chains/tests/vectors/solana.json");
    let vectors: Value = serde_json::from_str(vectors).unwrap();
    let raw = hex::decode(vectors["vectors"][0]["raw"].as_str().unwrap()).unwrap();
    let executed = |raw: &[u8]| {
        let meta = json!({ "err": null, "fee": 1, "preBalances": [], "postBalances": [] });
        json!({ "transaction": [STANDARD.encode(raw), "base64"], "meta": meta })
    };
    // The same instructions, but the one that allocates the receipt does something else.
    let mut decoy = raw.clone();
    let signer = &raw[usize::from(raw[0]) * 64 + 5..][..32];
    let allocate = [&[9, 0, 0, 0], signer].concat();
    decoy[raw.windows(allocate.len()).position(|bytes| bytes == allocate).unwrap()] = 2;
    let mentions = ["failed", "ours", "decoy", "strangers"].map(|signature| {
        let err = (signature == "failed").then_some("an error");
        json!({ "signature": signature, "slot": 1, "err": err })
    });
    let responses = vec![
        ("getGenesisHash", json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d")),
        ("getSignaturesForAddress", json!(mentions)),
        ("strangers", executed(&[])),
        ("decoy", executed(&decoy)),
        ("ours", executed(&raw)),
    ];
    let node = connect(Network::SOLANA, serve(responses).await).unwrap();
    let created = ConflictKey::Receipt(receipt(&raw).unwrap());
    assert_eq!(node.spender(&created, 0).await, Ok(Some(Bytes(raw))));
}
