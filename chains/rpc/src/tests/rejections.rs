//! Tests how the clients classify broadcast errors that real nodes have returned (see
//! `docs/internals/field-reports.md`). Each node is a stub that returns the first canned response
//! whose string occurs in the request.

use super::serve;
use crate::{
    BroadcastOutcome, ChainNode,
    RejectionReason::{self, Conflicting, Expired, FeeTooLow, InsufficientFunds},
    connect,
};
use serde_json::{Value, json};
use strongroom_chains::SignedTx;
use strongroom_domain::{Bytes, Network, Priority};

/// What the caller learns from a broadcast.
#[derive(PartialEq, Debug)]
enum Outcome {
    Pending,
    Retry,
    Rejected(RejectionReason),
}

async fn broadcast(node: &dyn ChainNode, raw: &str) -> Outcome {
    let signed = SignedTx { raw: Bytes(hex::decode(raw).unwrap()), id: "ab".repeat(32).into() };
    match node.submit(&signed, 0).await {
        Ok(BroadcastOutcome::Accepted | BroadcastOutcome::AlreadyKnown) => Outcome::Pending,
        Ok(BroadcastOutcome::Rejected(rejection)) => Outcome::Rejected(rejection.reason),
        Err(error) => {
            assert!(error.is_unavailable(), "{error}");
            Outcome::Retry
        }
    }
}

#[tokio::test]
async fn a_sequencers_temporary_rejection_is_never_permanent() {
    let below_base_fee =
        "max fee per gas less than block base fee: maxFeePerGas: 20072000 baseFee: 20110000";
    for (code, message, expected) in [
        (-32_000, "nonce too high", Outcome::Rejected(Conflicting)),
        (-32_003, "txpool is full", Outcome::Rejected(Conflicting)),
        (-32_000, below_base_fee, Outcome::Rejected(FeeTooLow)),
        (-32_000, "intrinsic gas too low", Outcome::Rejected(FeeTooLow)),
        (-32_000, "queue full", Outcome::Retry),
    ] {
        let error = json!({ "code": code, "message": message });
        let responses = vec![("eth_chainId", json!("0xa4b1")), ("eth_sendRawTransaction", error)];
        let node = connect(Network::ARBITRUM, serve(responses).await).unwrap();
        assert_eq!(broadcast(node.as_ref(), "02").await, expected, "{message}");
    }
}

#[tokio::test]
async fn a_solana_transaction_is_retried_until_its_blockhash_expires() {
    let vectors: Value = include_str!("../../../tests/vectors/solana.json").parse().unwrap();
    let raw = vectors["vectors"][0]["raw"].as_str().unwrap();
    let latest = json!({ "blockhash": vectors["blockhash"], "lastValidBlockHeight": 150 });
    for (cause, height, expected) in [
        ("Blockhash not found", 150, Outcome::Retry),
        ("Blockhash not found", 151, Outcome::Rejected(Expired)),
        ("Program cache hit max limit", 150, Outcome::Retry),
    ] {
        let message = format!("Transaction simulation failed: {cause}");
        let responses = vec![
            ("getGenesisHash", json!("5eykt4UsFv8P8NJdTREpY1vzqKqZKvdpKuc147dw2N9d")),
            ("getLatestBlockhash", json!({ "context": { "slot": 1 }, "value": latest })),
            ("getRecentPrioritizationFees", json!([])),
            ("getMinimumBalanceForRentExemption", json!(897_840)),
            ("getSignatureStatuses", json!({ "context": { "slot": 1 }, "value": [null] })),
            ("getBlockHeight", json!(height)),
            ("sendTransaction", json!({ "code": -32_002, "message": message })),
        ];
        let node = connect(Network::SOLANA, serve(responses).await).unwrap();
        node.tx_params(Priority::Medium).await.unwrap();
        assert_eq!(broadcast(node.as_ref(), raw).await, expected, "{cause} at {height}");
    }
}

#[tokio::test]
async fn a_tron_transaction_is_retried_until_a_final_block_is_past_its_expiry() {
    let vectors: Value = include_str!("../../../tests/vectors/tron.json").parse().unwrap();
    let [unsigned, signature] =
        ["unsigned", "signature"].map(|field| vectors["ours"][0][field].as_str().unwrap());
    // Protobuf fields 1 and 2. The first has between 128 and 255 bytes.
    let raw = format!("0a{:02x}01{unsigned}1241{signature}", unsigned.len() / 2);
    let expiry = vectors["expires_ms"].as_u64().unwrap();
    let tapos = ("TAPOS_ERROR", "Tapos check error.");
    let cached = ("DUP_TRANSACTION_ERROR", "Transaction already exists.");
    let mined = ("DUP_TRANSACTION_ERROR", "Dup transaction.");
    let isolated =
        ("NOT_ENOUGH_EFFECTIVE_CONNECTION", "effective connection:0 lt minEffectiveConnection:1");
    let inactive = ("CONTRACT_VALIDATE_ERROR", "contract validate error : account does not exist");
    for ((code, message), time, expected) in [
        (tapos, expiry, Outcome::Retry),
        (tapos, expiry + 1, Outcome::Rejected(Expired)),
        (cached, expiry, Outcome::Pending),
        (cached, expiry + 1, Outcome::Rejected(Expired)),
        (mined, expiry + 1, Outcome::Pending),
        (("SERVER_BUSY", "Server busy."), expiry, Outcome::Retry),
        (isolated, expiry, Outcome::Retry),
        (inactive, expiry, Outcome::Rejected(InsufficientFunds)),
    ] {
        let block = json!({
            "blockID": format!("{}2b6653dc", "0".repeat(56)),
            "block_header": { "raw_data": { "number": 5, "timestamp": time } },
        });
        let responses = vec![
            ("walletsolidity/getblock", block),
            ("/gettransaction", json!({})),
            ("broadcasthex", json!({ "code": code, "message": message })),
        ];
        let node = connect(Network::TRON, serve(responses).await).unwrap();
        assert_eq!(broadcast(node.as_ref(), &raw).await, expected, "{message} at {time}");
    }
}
