//! Lists the confirmed UTXOs of a set of addresses for reconciliation, using `scantxoutset`.
//! Neither the mempool nor the node's wallet is consulted.
//!
//! The node reads its entire UTXO set, which takes minutes on a mainnet. It runs one scan at a
//! time, and continues even if the caller disconnects. btcd lacks this call, so there the client
//! calls `gettxout` for each UTXO recorded in the event log.

use super::{BitcoinNode, absent_if, amount::base_units, block::ScriptResponse, is_unsupported};
use crate::{NodeError, OnChainBalance, OnChainBalances, error::ResponseError, hash::Hash};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{json, value::RawValue};
use std::time::Duration;
use strongroom_chains::bitcoin::address_of_script;
use strongroom_domain::{
    Address, Amount, BlockHash, Rounding, Txid, deposit::BlockRef, wallet::OutPoint,
};

const SCAN: &str = "scantxoutset";
const LOOK_UP: &str = "gettxout";
/// btcd serves 10 clients by default (`rpcmaxclients`), and other jobs need some of them.
const PARALLEL_LOOK_UPS: usize = 4;
/// Scanning Bitcoin's UTXO set takes hours on a slow disk.
const SCAN_TIME_LIMIT: Duration = Duration::from_hours(6);

#[derive(Deserialize)]
struct Response {
    success: bool,
    height: Option<u64>,
    bestblock: Option<Hash<BlockHash>>,
    unspents: Vec<Unspent>,
}

#[derive(Deserialize)]
struct Unspent {
    txid: Hash<Txid>,
    vout: u32,
    amount: Box<RawValue>,
    #[serde(rename = "scriptPubKey")]
    script: String,
    height: u64,
    #[serde(rename = "tokenData")]
    tokens: Option<IgnoredAny>,
}

/// The response to `gettxout`.
#[derive(Deserialize)]
struct UnspentOutput {
    confirmations: u64,
    value: Box<RawValue>,
    #[serde(rename = "scriptPubKey")]
    script: ScriptResponse,
}

/// Scans the UTXO set for these addresses. Returns `None` while the node is busy with another scan.
pub(super) async fn scan(
    node: &BitcoinNode,
    addresses: &[Address],
) -> Result<Option<OnChainBalances>, NodeError> {
    let descriptors: Vec<_> = addresses.iter().map(|address| format!("addr({address})")).collect();
    let before = node.tip().await?;
    // Never retried, because the node would still be busy with the first scan.
    let request = json!(["start", descriptors]);
    let result = node.rpc.request_once::<Response>(SCAN, request, Some(SCAN_TIME_LIMIT)).await;
    let result =
        absent_if(result, |code, message| code == -8 && message.contains("already in progress"));
    let Some(response) = result? else { return Ok(None) };
    if !response.success {
        return Err(node.rpc.malformed(SCAN, "the scan was aborted"));
    }
    let at = if let Some((height, Hash(hash))) = response.height.zip(response.bestblock) {
        BlockRef { height, hash }
    } else if node.tip().await? == before {
        // Bitcoin Cash Node doesn't report the block, so the result is valid only if no block
        // arrived during the scan.
        before
    } else {
        return Err(node.rpc.unavailable("a block arrived during the scan"));
    };
    let mut held = Vec::with_capacity(response.unspents.len());
    // UTXOs with CashTokens aren't counted, because spending them would burn the tokens.
    for unspent in response.unspents.into_iter().filter(|unspent| unspent.tokens.is_none()) {
        let outpoint = OutPoint { txid: unspent.txid.0, vout: unspent.vout };
        let confirmations = at.height.saturating_add(1).saturating_sub(unspent.height);
        let read = utxo(node, outpoint, &unspent.amount, &unspent.script, confirmations);
        held.extend(read.map_err(|error| node.rpc.malformed(SCAN, &error))?);
    }
    Ok(Some(OnChainBalances { held, ..OnChainBalances::at(at) }))
}

/// Parses one UTXO. Returns `None` if its script has no address.
fn utxo(
    node: &BitcoinNode,
    outpoint: OutPoint,
    amount: &RawValue,
    script: &str,
    confirmations: u64,
) -> Result<Option<OnChainBalance>, ResponseError> {
    let amount = Amount::new(base_units(amount.get(), Rounding::Refuse)?.into());
    let script =
        hex::decode(script).map_err(|_| ResponseError::NotHex { field: "scriptPubKey" })?;
    let asset = node.chain.network.native_asset();
    Ok(address_of_script(node.chain, &script).map(|address| {
        let outpoint = Some(outpoint);
        OnChainBalance { address, asset, amount, outpoint, confirmations }
    }))
}

/// Implements [`ChainNode::look_up`](crate::ChainNode::look_up). Returns `None` if the node
/// supports [`scan`], which also finds UTXOs that the event log doesn't have.
pub(super) async fn look_up(
    node: &BitcoinNode,
    outpoints: &[OutPoint],
) -> Result<Option<OnChainBalances>, NodeError> {
    match scan_progress(node).await {
        Err(error) if is_unsupported(&error) => {}
        response => return response.map(|_| None),
    }
    let at = node.tip().await?;
    let mut held = Vec::with_capacity(outpoints.len());
    let fetch = |outpoint: &OutPoint| {
        let request = json!([outpoint.txid, outpoint.vout, false]);
        node.rpc.request::<Option<UnspentOutput>>(LOOK_UP, request)
    };
    for (outpoint, output) in node.progress.read_all(outpoints, PARALLEL_LOOK_UPS, fetch).await? {
        let Some(UnspentOutput { confirmations, value, script }) = output else { continue };
        let read = utxo(node, outpoint.clone(), &value, &script.hex, confirmations);
        held.extend(read.map_err(|reason| node.rpc.malformed(LOOK_UP, &reason))?);
    }
    if node.tip().await? != at {
        return Err(node.rpc.unavailable("a block arrived while UTXOs were looked up"));
    }
    Ok(Some(OnChainBalances { held, ..OnChainBalances::at(at) }))
}

/// See [`ChainNode::balances_progress`](crate::ChainNode::balances_progress).
pub(super) async fn progress(node: &BitcoinNode) -> Result<Option<u8>, NodeError> {
    match scan_progress(node).await {
        Err(error) if is_unsupported(&error) => Ok(Some(node.progress.percent())),
        response => response,
    }
}

/// Returns the progress of the node's running scan in percent, or `None` if it is idle.
async fn scan_progress(node: &BitcoinNode) -> Result<Option<u8>, NodeError> {
    #[derive(Deserialize)]
    struct Status {
        progress: u8,
    }
    // Some versions require the list of addresses here too, but ignore it.
    let status: Option<Status> = node.rpc.request(SCAN, json!(["status", []])).await?;
    Ok(status.map(|status| status.progress))
}
