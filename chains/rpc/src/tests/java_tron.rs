//! Replays blocks and receipts that were recorded from java-tron 4.8.0, while Strongroom ran on it.
//!
//! They have a token paid to an unactivated address, a memo, an internal transaction, five unusual
//! encodings of a transfer, a TRC-10 transfer and a delegation, and our own sweeps and withdrawals.

use super::{admitted, stub};
use crate::{ChainNode, Credentials, Endpoint, TransactionStatus, connect};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use strongroom_chains::tron;
use strongroom_domain::{Address, Amount, Network};

const CLIENT: &str = "TFyZYgwrTfamaFawQZ4d8rjACLhadtEDTC";
const OMNIBUS: &str = "TD6TSSo7W56T4rm3CnNjoxSyUFn5aMXeft";
const NILE_GENESIS: &str = "0000000000000000d698d4192c56cb6be724a558448e2684802de4d6cd8690dc";
const TRX: u128 = 1_000_000;

/// Returns each block with its receipts.
fn recording() -> Vec<(Value, Vec<Value>)> {
    let lines = include_str!("../../../tests/vectors/java-tron-4.8.0.jsonl").lines();
    let parse = |line: &str| {
        let line: Value = line.parse().unwrap();
        (
            line["getblockbynum"].clone(),
            line["gettransactioninfobyblocknum"].as_array().unwrap().clone(),
        )
    };
    lines.map(parse).collect()
}

fn height(block: &Value) -> u64 {
    block["block_header"]["raw_data"]["number"].as_u64().unwrap()
}

fn address(hex: &str) -> Address {
    tron::encode(&hex::decode(&hex[hex.len() - 40..]).unwrap().try_into().unwrap()).unwrap()
}

fn is_ours(address: &Address) -> bool {
    [CLIENT, OMNIBUS].contains(&address.as_str())
}

async fn recorded_node() -> Arc<dyn ChainNode> {
    let blocks = recording();
    let respond = move |request: &str| {
        let asked = stub::json_body(request);
        let number = asked["num"].as_u64().or_else(|| asked["id_or_num"].as_str()?.parse().ok());
        if number == Some(0) {
            return Some(json!({ "blockID": NILE_GENESIS }));
        }
        let (block, receipts) = blocks.iter().rfind(|(block, receipts)| {
            number.is_none_or(|number| number == height(block))
                && (asked["value"].is_null()
                    || receipts.iter().any(|it| it["id"] == asked["value"]))
        })?;
        let find = |all: &[Value], id| all.iter().find(|it| it[id] == asked["value"]).cloned();
        match request.split(' ').nth(1)?.strip_prefix("/walletsolidity/")? {
            "gettransactioninfobyblocknum" => Some(json!(receipts)),
            "gettransactioninfobyid" => find(receipts, "id"),
            "gettransactionbyid" => find(block["transactions"].as_array()?, "txID"),
            _ => Some(block.clone()),
        }
    };
    let url = stub::serve_with(Duration::ZERO, respond).await;
    connect(Network::TRON_NILE, Endpoint::new(&url, Credentials::None).unwrap()).unwrap()
}

#[tokio::test]
async fn every_recorded_deposit_is_found_once() {
    let token = address("01a1aff6870e7b8fd6cd79cf0c51f0929fec1f02");
    let (_, tokens) = admitted("tron-nile/usdx", &format!("trc20:{token}"));
    let node = recorded_node().await;
    let (mut received, mut deposits) = (BTreeMap::<_, u128>::new(), 0);
    for (block, _) in recording() {
        let scanned = node.block(height(&block), &tokens, &mut is_ours).await.unwrap().unwrap();
        assert_eq!(scanned.trace_gap, None);
        for payment in scanned.arrivals {
            if !payment.source_addresses.unwrap().iter().any(is_ours) {
                let key = (payment.to.to_string(), payment.asset.is_native());
                *received.entry(key).or_default() += payment.amount.units();
                deposits += 1;
            }
        }
    }
    let expected = [(CLIENT, true, 1_090), (CLIENT, false, 700), (OMNIBUS, true, 500)];
    let expected = expected.map(|(to, is_trx, whole)| ((to.to_owned(), is_trx), whole * TRX));
    assert_eq!((received, deposits), (expected.into(), 11));
}

#[tokio::test]
async fn our_recorded_transactions_succeeded_and_cost_what_their_receipts_say() {
    let node = recorded_node().await;
    let mut fees = Vec::new();
    for (block, _) in recording() {
        for transaction in block["transactions"].as_array().unwrap() {
            let owner =
                &transaction["raw_data"]["contract"][0]["parameter"]["value"]["owner_address"];
            if is_ours(&address(owner.as_str().unwrap())) {
                let id = transaction["txID"].as_str().unwrap().to_owned().into();
                let status = node.status(&id, 0).await.unwrap();
                let TransactionStatus::InBlock(mined) = status else { panic!("{id}: {status:?}") };
                assert!(mined.succeeded && mined.at.height == height(&block), "{id}");
                fees.extend(mined.cost.map(Amount::units));
            }
        }
    }
    // Activating an account costs 1.1 TRX, and a transfer within the day's free bandwidth nothing.
    assert_eq!(fees, [1_100_000, 2_865_000, 264_000, 264_000, 1_100_000, 0, 3_206_000, 0, 264_000]);
}
