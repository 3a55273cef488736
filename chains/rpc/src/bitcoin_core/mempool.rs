//! Reads the mempool, for unconfirmed deposits.

use super::{BitcoinNode, transaction::fetch};
use crate::{IncomingPayment, NodeError, hash::Hash};
use serde_json::json;
use strongroom_chains::bitcoin::decode_signed;
use strongroom_domain::{Txid, deposit::DepositOrigin};

pub(super) async fn txids(node: &BitcoinNode) -> Result<Vec<Txid>, NodeError> {
    let ids: Vec<Hash<Txid>> = node.rpc.request("getrawmempool", json!([])).await?;
    Ok(ids.into_iter().map(|Hash(id)| id).collect())
}

/// Decodes the raw transaction, which is much smaller than the node's JSON. Skips transactions that
/// the decoder rejects, such as those with MWEB data.
pub(super) async fn payments(
    node: &BitcoinNode,
    id: &Txid,
) -> Result<Vec<IncomingPayment>, NodeError> {
    let raw = match fetch(node, json!([id, 0])).await {
        Err(NodeError::Rejected { .. } | NodeError::Malformed { .. }) => None,
        raw => raw?,
    };
    let decoded = raw.and_then(|raw| decode_signed(node.chain, &raw).ok());
    let Some(decoded) = decoded.filter(|decoded| decoded.id == *id) else { return Ok(Vec::new()) };
    let payments = decoded.pays.into_iter().enumerate().filter_map(|(vout, (to, amount))| {
        Some(IncomingPayment {
            to: to.filter(|_| !amount.is_zero())?,
            asset: node.chain.network.native_asset(),
            amount,
            origin: DepositOrigin::Payment,
            locator: format!("{id}:{vout}"),
            source_addresses: None,
        })
    });
    Ok(payments.collect())
}
