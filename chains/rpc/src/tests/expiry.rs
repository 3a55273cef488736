//! Tests that the chain decides whether a transaction has expired, however the node responds to its
//! broadcast.
//!
//! Each node is a stub that returns the first canned response whose string occurs in the request.

use super::{Responses, serve, stub};
use crate::{BroadcastOutcome, Credentials, Endpoint, RejectionReason, TransactionStatus, connect};
use serde_json::{Value, json};
use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};
use strongroom_chains::{
    SignedTx,
    cardano::{Input, Transaction},
};
use strongroom_domain::{Bytes, Network};

/// The slot at which the Cardano transaction expires.
const TTL: u64 = 100;

/// A stub response that has this HTTP status and no body.
fn bare(status: u16) -> Value {
    json!({ "bare_status": status })
}

fn cardano_transaction() -> SignedTx {
    let inputs = vec![Input { transaction: [0xcd; 32], index: 0 }];
    let transaction =
        Transaction { inputs, outputs: Vec::new(), fee: 1, ttl: Some(TTL), keys: Vec::new() };
    SignedTx { raw: Bytes(transaction.unsigned().unwrap()), id: "ab".repeat(32).into() }
}

/// Appends the default responses of Dolos, a Blockfrost-compatible Cardano server, whose tip is at
/// this slot. Its errors have no body.
fn dolos(slot: u64, mut responses: Responses) -> Responses {
    responses.extend([
        ("/genesis", json!({ "network_magic": 764_824_073 })),
        ("/blocks/latest", json!({ "hash": "05".repeat(32), "height": 5, "slot": slot })),
        ("/tx/submit", bare(400)),
        ("", bare(404)),
    ]);
    responses
}

/// Returns the transaction of a fuzz seed.
fn seeded(seed: &str) -> SignedTx {
    let scenario: Value = seed.lines().next().unwrap().parse().unwrap();
    let field = |name: &str| scenario["call"]["submit"][name].as_str().unwrap().to_owned();
    SignedTx { raw: Bytes(hex::decode(field("raw")).unwrap()), id: field("id").into() }
}

async fn is_expired(network: Network, signed: &SignedTx, responses: Responses) -> bool {
    let node = connect(network, serve(responses).await).unwrap();
    let outcome = node.submit(signed, 0).await;
    outcome.is_ok_and(|outcome| outcome.is_rejected_as(RejectionReason::Expired))
}

#[tokio::test]
async fn a_cardano_transaction_expires_at_its_slot() {
    let signed = cardano_transaction();
    for response in [bare(400), bare(409), bare(500), json!(signed.id)] {
        for slot in [TTL - 1, TTL] {
            let responses = dolos(slot, vec![("/tx/submit", response.clone())]);
            assert_eq!(
                is_expired(Network::CARDANO, &signed, responses).await,
                slot == TTL,
                "{response}"
            );
        }
    }
    let mined = json!({ "block": "05".repeat(32), "block_height": 5, "valid_contract": true });
    let node =
        connect(Network::CARDANO, serve(dolos(TTL, vec![("/txs/abab", mined)])).await).unwrap();
    assert_eq!(node.submit(&signed, 0).await, Ok(BroadcastOutcome::AlreadyKnown));
}

#[tokio::test]
async fn a_missing_or_stale_cardano_mempool_has_no_transaction() {
    let id = cardano_transaction().id;
    for entry in [bare(404), json!({ "tx": { "invalid_hereafter": TTL.to_string() } })] {
        let node =
            connect(Network::CARDANO, serve(dolos(TTL, vec![("/mempool/", entry)])).await).unwrap();
        assert_eq!(node.status(&id, 0).await, Ok(TransactionStatus::Unknown));
    }
}

#[tokio::test]
async fn rebroadcasting_a_pending_transaction_to_dolos_is_not_an_error() {
    let is_pending = AtomicBool::new(false);
    let respond = move |request: &str| {
        if request.starts_with("POST") && !is_pending.swap(true, Ordering::Relaxed) {
            return Some(json!(cardano_transaction().id));
        }
        dolos(0, Vec::new())
            .into_iter()
            .find_map(|(text, response)| request.contains(text).then_some(response))
    };
    let url = stub::serve_with(Duration::ZERO, respond).await;
    let node = connect(Network::CARDANO, Endpoint::new(&url, Credentials::None).unwrap()).unwrap();
    for expected in [BroadcastOutcome::Accepted, BroadcastOutcome::AlreadyKnown] {
        assert_eq!(node.submit(&cardano_transaction(), 0).await, Ok(expected));
    }
}

#[tokio::test]
async fn a_solana_transaction_expires_with_its_blockhash() {
    let signed = seeded(include_str!("../../../../tests/fuzz/seeds/node_solana-submit"));
    let network = Network::SOLANA;
    let at = |value: Value| json!({ "context": { "slot": 1 }, "value": value });
    let error = |message: &str| json!({ "code": -32_002, "message": message });
    for response in [json!(signed.id), error("Blockhash not found"), error("BlockhashNotFound")] {
        for is_valid in [true, false] {
            let responses = vec![
                ("getGenesisHash", json!(network.reference())),
                ("sendTransaction", response.clone()),
                ("isBlockhashValid", at(json!(is_valid))),
                ("getSignatureStatuses", at(json!([null]))),
            ];
            assert_eq!(is_expired(network, &signed, responses).await, !is_valid, "{response}");
        }
    }
}

/// The lookup doesn't get the attempt's signature, which a compromised server can withhold.
#[tokio::test]
async fn a_solana_attempt_is_free_only_if_it_expired_without_failing_in_a_block() {
    use crate::LosingOutcome::{Charged, Excluded, Pending};
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    let signed = seeded(include_str!("../../../../tests/fuzz/seeds/node_solana-submit"));
    let own = signed.raw.0;
    let unsigned = Bytes(strongroom_chains::solana::signed_message(&own).unwrap().to_vec());
    let foreign = [own.as_slice(), &[0]].concat();
    let charged = Charged { height: 7, fee: strongroom_domain::Amount::new(5_000) };
    for (valid_in, failed, outcome) in [
        (Some("processed"), &foreign, Pending),
        (Some("finalized"), &foreign, Pending),
        (None, &foreign, Excluded),
        (Some("processed"), &own, charged),
        (None, &own, charged),
    ] {
        let validity = |is_valid: bool| json!({ "context": { "slot": 9 }, "value": is_valid });
        let meta = json!({ "err": "failed", "fee": 5_000, "preBalances": [], "postBalances": [] });
        let transaction =
            json!({ "transaction": [STANDARD.encode(failed), "base64"], "meta": meta });
        let mention = json!({ "signature": signed.id, "slot": 7, "err": "failed" });
        let mut responses = vec![
            ("getGenesisHash", json!(Network::SOLANA.reference())),
            ("getSignaturesForAddress", json!([mention])),
            ("getTransaction", transaction),
        ];
        responses.extend(valid_in.map(|commitment| (commitment, validity(true))));
        responses.push(("isBlockhashValid", validity(false)));
        let node = connect(Network::SOLANA, serve(responses).await).unwrap();
        assert_eq!(node.losing_outcome(&unsigned).await, Ok(outcome), "{valid_in:?}");
    }
}

#[tokio::test]
async fn a_solana_node_reports_its_finalized_time_or_fails() {
    let time = strongroom_domain::Timestamp::EPOCH.plus_seconds(1_700_000_000);
    for (response, expected) in [(json!(1_700_000_000), Some(Some(time))), (Value::Null, None)] {
        let responses = vec![
            ("getGenesisHash", json!(Network::SOLANA.reference())),
            ("getSlot", json!(9)),
            ("getBlockTime", response),
        ];
        let node = connect(Network::SOLANA, serve(responses).await).unwrap();
        assert_eq!(node.finalized_time().await.ok(), expected);
    }
}

/// Returns a Tron block with this timestamp. Its ID ends in mainnet's chain ID, so it also passes
/// the client's check of the genesis block.
fn tron_block(time_ms: u64) -> Value {
    json!({
        "blockID": format!("{}2b6653dc", "0".repeat(56)),
        "block_header": { "raw_data": { "number": 5, "timestamp": time_ms } },
    })
}

#[tokio::test]
async fn a_mined_tron_transaction_does_not_expire_while_a_replica_lacks_its_receipt() {
    let signed = seeded(include_str!("../../../../tests/fuzz/seeds/node_tron-submit"));
    let expires_ms = strongroom_chains::tron::expires_ms(signed.raw.as_slice()).unwrap();
    let responses = vec![
        ("broadcasthex", json!({ "code": "TRANSACTION_EXPIRATION_ERROR" })),
        ("getblock", tron_block(expires_ms + 1)),
        ("wallet/gettransactionbyid", json!({ "txID": signed.id })),
        ("", json!({})),
    ];
    let node = connect(Network::TRON, serve(responses).await).unwrap();
    assert_eq!(node.submit(&signed, 0).await, Ok(BroadcastOutcome::AlreadyKnown));
}

#[tokio::test]
async fn a_tron_transaction_expires_with_a_later_final_block() {
    let signed = seeded(include_str!("../../../../tests/fuzz/seeds/node_tron-submit"));
    let expires_ms = strongroom_chains::tron::expires_ms(signed.raw.as_slice()).unwrap();
    for code in ["DUP_TRANSACTION_ERROR", "OTHER_ERROR", "TAPOS_ERROR"] {
        for time in [expires_ms, expires_ms + 1] {
            let responses = vec![
                ("broadcasthex", json!({ "code": code })),
                ("getblock", tron_block(time)),
                ("", json!({})),
            ];
            assert_eq!(
                is_expired(Network::TRON, &signed, responses).await,
                time > expires_ms,
                "{code}"
            );
        }
    }
}
