//! Tests blocks that a node can't return, or that the client can't parse.
//!
//! To skip such a block, the deposit scanner still needs its hash, which `resolve_block_hash` must
//! obtain without reading the block's transactions.

use super::{Responses, block_5, serve};
use crate::{NodeError, connect};
use serde_json::{Value, json};
use strongroom_domain::{Network, Tokens};

/// The hash of block 5.
fn hash() -> String {
    "05".repeat(32)
}

fn rpc_error() -> Value {
    json!({ "code": -32_603, "message": "internal error" })
}

/// Asserts that reading block 5 fails, but resolving its hash succeeds.
async fn assert_skippable(network: Network, responses: Responses) {
    let node = connect(network, serve(responses).await).unwrap();
    let block = node.block(5, &Tokens::default(), &mut |_| true).await;
    assert!(!matches!(block, Ok(Some(_))), "{network}: {block:?}");
    assert_eq!(node.resolve_block_hash(5).await, Ok(Some(hash().into())), "{network}");
}

fn tron_header() -> Value {
    json!({ "blockID": hash(), "block_header": { "raw_data": { "number": 5 } } })
}

/// The response by which the client recognizes Tron's mainnet.
fn tron_genesis() -> (&'static str, Value) {
    ("\"num\":0", json!({ "blockID": format!("{}2b6653dc", "0".repeat(56)) }))
}

fn tron_error() -> Value {
    json!({ "Error": "class com.alibaba.fastjson.JSONException" })
}

/// The response by which the client recognizes Solana's mainnet.
fn solana_genesis() -> (&'static str, Value) {
    ("getGenesisHash", json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d"))
}

#[tokio::test]
async fn every_family_can_skip_a_block_with_unreadable_transactions() {
    let price = json!({ "price_in_fri": "0x1" });
    let starknet_header = json!({
        "block_hash": format!("0x{}", hash()), "block_number": 5,
        "l1_gas_price": price, "l2_gas_price": price, "l1_data_gas_price": price,
    });
    let solana_header = json!({ "blockhash": hash(), "previousBlockhash": "a", "parentSlot": 4 });
    let families = [
        (
            Network::BITCOIN_REGTEST,
            vec![
                ("[0]", json!("0f9188f13cb7b2c71f2a335e3a4fc328bf5beb436012afca590b1a11466e2206")),
                ("[5]", json!(hash())),
                ("getblock", rpc_error()),
            ],
        ),
        (
            Network::ETHEREUM,
            vec![
                ("eth_chainId", json!("0x1")),
                ("\"0x5\",false", json!({ "number": "0x5", "hash": hash() })),
                ("eth_getBlockByNumber", rpc_error()),
            ],
        ),
        (
            Network::TRON,
            vec![
                tron_genesis(),
                ("getblockbynum", tron_error()),
                ("\"detail\":false", tron_header()),
            ],
        ),
        (
            Network::SOLANA,
            vec![solana_genesis(), ("\"none\"", solana_header), ("getBlock", rpc_error())],
        ),
        (
            Network::CARDANO,
            vec![
                ("/genesis", json!({ "network_magic": 764_824_073 })),
                ("/blocks/5 ", json!({ "hash": hash(), "height": 5, "slot": 1 })),
                ("/addresses", json!("not a list")),
            ],
        ),
        (
            Network::STARKNET,
            vec![
                ("starknet_chainId", json!("0x534e5f4d41494e")),
                ("starknet_getBlockWithTxHashes", starknet_header),
                ("starknet_getBlockWithReceipts", rpc_error()),
            ],
        ),
    ];
    for (network, responses) in families {
        assert_skippable(network, responses).await;
    }
}

/// The Lightning gate has no separate headers, and a Solana node can lack a block entirely. The
/// client then uses the parent hash in the next block.
#[tokio::test]
async fn a_block_without_a_header_gets_its_hash_from_the_next() {
    let last = json!({ "height": 6, "hash": "06".repeat(32) });
    let status = json!({
        "chain": Network::LIGHTNING.reference(), "wallet": "a", "node": "b", "funding": "c",
        "now": "2026-01-01T00:00:00.000000Z", "last": last, "can_send": "0", "can_receive": "0",
    });
    let event = json!({
        "at": last, "previous": hash(), "time": "2026-01-01T00:00:00.000000Z", "kind": "heartbeat",
    });
    let signed =
        json!({ "network": Network::LIGHTNING, "wallet": "a", "event": event, "signature": "00" });
    let lightning = vec![
        ("/status", status),
        ("/events/5", json!({ "event": "unreadable" })),
        ("/events/6", signed),
    ];
    assert_skippable(Network::LIGHTNING, lightning).await;

    let solana = |parent: u64| {
        vec![
            solana_genesis(),
            ("getBlocksWithLimit", json!([7])),
            ("[7,", json!({ "blockhash": "b", "previousBlockhash": hash(), "parentSlot": parent })),
            ("getBlock", json!({ "code": -32_009, "message": "missing in long-term storage" })),
        ]
    };
    assert_skippable(Network::SOLANA, solana(5)).await;
    // The node lacks block 6 too, so block 7's parent hash is not the hash of block 5.
    let node = connect(Network::SOLANA, serve(solana(6)).await).unwrap();
    assert!(node.resolve_block_hash(5).await.is_err());
}

/// Stubs a Tron node whose block 5 contains `transfer`. It fails on requests with `visible: true`,
/// as java-tron does for some mainnet blocks.
fn tron_transfer(transfer: &Value) -> Responses {
    let contract = json!({ "type": "TransferContract", "parameter": { "value": transfer } });
    let mut block = tron_header();
    block["transactions"] = json!([{ "txID": hash(), "raw_data": { "contract": [contract] } }]);
    vec![
        tron_genesis(),
        ("\"visible\":true", tron_error()),
        ("getblockbynum", block),
        ("infobyblocknum", json!([{ "id": hash() }])),
    ]
}

#[tokio::test]
async fn a_tron_deposit_is_read_from_hex_or_fails_its_block() {
    let transfer = json!({
        "owner_address": "41a614f803b6fd780986a42c78ec9c7f77e6ded13c",
        "to_address": "417e5f4552091a69125d5dfcb7b8c2659029395bdf", "amount": 7,
    });
    let block = block_5(Network::TRON, tron_transfer(&transfer)).await.unwrap().unwrap();
    let [arrival] = block.arrivals.as_slice() else { panic!("{block:?}") };
    assert_eq!(arrival.to.as_str(), "TMVQGm1qAQYVdetCeGRRkTWYYrLXuHK2HC");
    assert_eq!(arrival.amount.units(), 7);
    assert_eq!(
        arrival.source_addresses,
        Some(["TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t".parse().unwrap()].into())
    );

    // An unparsable transfer fails the whole block, because skipping it could lose a deposit.
    for field in ["to_address", "amount"] {
        let mut unreadable = transfer.clone();
        unreadable[field] = json!("?");
        let result = block_5(Network::TRON, tron_transfer(&unreadable)).await;
        assert!(matches!(result, Err(NodeError::Malformed { .. })), "{field}: {result:?}");
    }
}

#[tokio::test]
async fn a_solana_transaction_without_metadata_hides_no_other() {
    let key = json!({ "pubkey": "FVen3X669xLzsi6N2V91DoiyzHzg1uAgqiT8jZ9nS96Z", "signer": false });
    let accounts = |id: &str| json!({ "signatures": [id], "accountKeys": [key] });
    let meta = json!({
        "err": null, "fee": 0, "preBalances": [1], "postBalances": [6],
        "preTokenBalances": [], "postTokenBalances": [],
    });
    // Without the earlier balance, the account's whole balance would look like a deposit.
    let mut incomplete = meta.clone();
    incomplete["preBalances"] = json!([]);
    for lost in [Value::Null, incomplete] {
        let block = json!({
            "blockhash": "5", "previousBlockhash": "4", "parentSlot": 4,
            "transactions": [
                { "transaction": accounts("lost"), "meta": lost },
                { "transaction": accounts("paid"), "meta": meta },
            ],
        });
        let network = Network::SOLANA;
        let responses = vec![("getGenesisHash", json!(network.reference())), ("getBlock", block)];
        let block = super::block_5(network, responses).await.unwrap().unwrap();
        let locators: Vec<_> = block.arrivals.into_iter().map(|arrival| arrival.locator).collect();
        assert_eq!(locators, ["paid#0"]);
        assert_eq!(block.trace_gap, Some(crate::TraceGap::MissingMetadata));
    }
}

/// Agave sends `null` for token balances that it didn't record, and its documentation says that it
/// omits them.
#[tokio::test]
async fn a_solana_transaction_without_token_balances_pays_only_sol() {
    let own = "FVen3X669xLzsi6N2V91DoiyzHzg1uAgqiT8jZ9nS96Z";
    let token = json!({
        "accountIndex": 0, "mint": "mint", "owner": own, "uiTokenAmount": { "amount": "7" },
    });
    let complete = json!({
        "err": null, "fee": 0, "preBalances": [1], "postBalances": [6],
        "preTokenBalances": [token], "postTokenBalances": [token],
    });
    let mut cases = vec![(complete.clone(), None)];
    for field in ["preTokenBalances", "postTokenBalances"] {
        let (mut null, mut omitted) = (complete.clone(), complete.clone());
        null[field] = Value::Null;
        omitted.as_object_mut().unwrap().remove(field);
        cases.extend([null, omitted].map(|meta| (meta, Some(crate::TraceGap::MissingMetadata))));
    }
    for (meta, gap) in cases {
        let key = json!({ "pubkey": own, "signer": false });
        let accounts = json!({ "signatures": ["paid"], "accountKeys": [key] });
        let block = json!({
            "blockhash": "5", "previousBlockhash": "4", "parentSlot": 4,
            "transactions": [{ "transaction": accounts, "meta": meta }],
        });
        let responses = vec![solana_genesis(), ("getBlock", block)];
        let block = block_5(Network::SOLANA, responses).await.unwrap().unwrap();
        let amounts: Vec<_> = block.arrivals.iter().map(|arrival| arrival.amount.units()).collect();
        assert_eq!((amounts, block.trace_gap), (vec![5], gap), "{meta}");
        // The mint is unlisted, so a phantom deposit of it would appear here.
        assert!(block.ignored.is_empty(), "{meta}");
    }
}

#[tokio::test]
async fn a_solana_block_without_its_transactions_is_not_empty() {
    let header = json!({ "blockhash": hash(), "previousBlockhash": "a", "parentSlot": 4 });
    assert_skippable(Network::SOLANA, vec![solana_genesis(), ("getBlock", header)]).await;
}

/// java-tron omits an empty list, so only the header tells an empty block from an incomplete one.
#[tokio::test]
async fn a_tron_block_is_empty_only_if_its_merkle_root_is_zero() {
    let responses = |root: String| {
        let mut block = tron_header();
        block["block_header"]["raw_data"]["txTrieRoot"] = json!(root);
        vec![tron_genesis(), ("getblock", block)]
    };
    let empty = block_5(Network::TRON, responses("00".repeat(32))).await.unwrap().unwrap();
    assert!(empty.arrivals.is_empty());
    assert_skippable(Network::TRON, responses("0a".repeat(32))).await;
}

#[tokio::test]
async fn a_tron_receipt_without_a_height_is_not_in_the_genesis_block() {
    let responses = vec![tron_genesis(), ("infobyid", json!({ "id": hash() }))];
    let node = connect(Network::TRON, serve(responses).await).unwrap();
    let status = node.status(&hash().into(), 0).await;
    assert!(matches!(status, Err(NodeError::Malformed { .. })), "{status:?}");
}

/// A successful transaction never creates its collateral return, whose amount its sender chooses.
#[tokio::test]
async fn a_cardano_output_is_a_deposit_only_if_it_is_known_not_to_be_collateral() {
    for (collateral, expected) in [(Some(false), Some(1)), (Some(true), Some(0)), (None, None)] {
        let mut output = json!({
            "address": "addr1own", "output_index": 0,
            "amount": [{ "unit": "lovelace", "quantity": "1200000" }],
        });
        if let Some(collateral) = collateral {
            output["collateral"] = json!(collateral);
        }
        let involved = json!([{ "address": "addr1own", "transactions": [{ "tx_hash": hash() }] }]);
        let responses = vec![
            ("/genesis", json!({ "network_magic": 764_824_073 })),
            ("/blocks/5 ", json!({ "hash": hash(), "height": 5, "slot": 1 })),
            ("/addresses", involved),
            ("/utxos", json!({ "inputs": [], "outputs": [output] })),
            ("/txs/", json!({ "block": hash(), "block_height": 5, "valid_contract": true })),
        ];
        let block = block_5(Network::CARDANO, responses).await;
        let deposits = block.ok().map(|block| block.unwrap().arrivals.len());
        assert_eq!(deposits, expected, "{collateral:?}");
    }
}
