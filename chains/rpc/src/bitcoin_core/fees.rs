//! Estimates the fee rate for planning a transaction on Bitcoin-family networks.
//!
//! Rates are in base units per 1,000 virtual bytes (kvB). The transfer's max fee is not applied
//! here, but later, during planning.

use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use strongroom_chains::bitcoin::BitcoinTxParams;
use strongroom_domain::{Priority, Rounding};

use super::amount::base_units;
use super::{BitcoinNode, is_unsupported};
use crate::NodeError;

/// The rate used when the node has no estimate, which is always the case on regtest, and for some
/// blocks after a node starts: 10 base units per vbyte. If it is too low, the server bumps the fee
/// later.
const FALLBACK_PER_KVB: u64 = 10_000;

impl BitcoinNode {
    /// Returns the fee rate for the confirmation target of `priority`. It is never below the node's
    /// minimum relay fee.
    pub async fn fee_rate(&self, priority: Priority) -> Result<BitcoinTxParams, NodeError> {
        let floor_per_kvb = floor(self).await?;
        if self.chain.cash {
            // On Bitcoin Cash, the next block includes everything that nodes relay. Fees can't be
            // bumped there, so offer twice the minimum.
            return Ok(BitcoinTxParams { per_kvb: floor_per_kvb.saturating_mul(2), floor_per_kvb });
        }
        let target = match priority {
            Priority::Low => 12,
            Priority::Medium => 3,
            Priority::High => 1,
        };
        let offer = estimate(self, target).await?.unwrap_or(FALLBACK_PER_KVB);
        Ok(BitcoinTxParams { per_kvb: offer.max(floor_per_kvb), floor_per_kvb })
    }
}

/// Returns the lowest fee rate that the node's mempool currently accepts.
async fn floor(node: &BitcoinNode) -> Result<u64, NodeError> {
    /// Bitcoin Core and its forks return at least one of these fields. btcd returns neither.
    #[derive(Deserialize)]
    struct PoolInfo {
        #[serde(rename = "mempoolminfee")]
        mempool_minimum: Option<Box<RawValue>>,
        #[serde(rename = "minrelaytxfee")]
        relay_minimum: Option<Box<RawValue>>,
    }
    #[derive(Deserialize)]
    struct NodeInfo {
        relayfee: Box<RawValue>,
    }
    let pool: PoolInfo = node.rpc.request("getmempoolinfo", json!([])).await?;
    let mut floor = None;
    for number in [pool.mempool_minimum, pool.relay_minimum].into_iter().flatten() {
        floor = floor.max(Some(read(node, "getmempoolinfo", &number)?));
    }
    if let Some(floor) = floor {
        return Ok(floor);
    }
    let info: NodeInfo = match node.rpc.request("getnetworkinfo", json!([])).await {
        Err(error) if is_unsupported(&error) => node.rpc.request("getinfo", json!([])).await?,
        response => response?,
    };
    read(node, "getinfo", &info.relayfee)
}

/// Returns the node's fee estimate, if it has one. Falls back to `estimatefee` on nodes without
/// `estimatesmartfee`.
async fn estimate(node: &BitcoinNode, target: u16) -> Result<Option<u64>, NodeError> {
    #[derive(Deserialize)]
    struct Estimate {
        feerate: Option<Box<RawValue>>,
    }
    match node.rpc.request::<Estimate>("estimatesmartfee", json!([target])).await {
        Ok(Estimate { feerate: Some(number) }) => {
            return read(node, "estimatesmartfee", &number).map(Some);
        }
        Ok(Estimate { feerate: None }) => return Ok(None),
        Err(error) if is_unsupported(&error) => {}
        Err(error) => return Err(error),
    }
    match node.rpc.request::<Box<RawValue>>("estimatefee", json!([target])).await {
        // A negative number means "no estimate" in btcd. Some versions also return an error.
        Ok(number) if number.get().starts_with('-') => Ok(None),
        Ok(number) => read(node, "estimatefee", &number).map(Some),
        Err(NodeError::Rejected { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Converts a rate in coins per kvB to base units per kvB, rounding up.
fn read(node: &BitcoinNode, method: &str, number: &RawValue) -> Result<u64, NodeError> {
    base_units(number.get(), Rounding::Up).map_err(|reason| node.rpc.malformed(method, &reason))
}
