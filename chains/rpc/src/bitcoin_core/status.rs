//! Looks up a transaction's confirmation status, with or without a transaction index.
//!
//! `getrawtransaction` finds transactions in the mempool, and in blocks if the node runs with
//! `-txindex`. Otherwise this module walks back from the tip. It follows parent hashes, so that all
//! searched blocks belong to one chain, and it also finds transactions whose outputs are all spent.
//!
//! The walk stops [`REORG_MARGIN`] blocks below the caller's `since` height, because a reorg can
//! confirm a transaction below the tip at the time of its broadcast.

use serde::Deserialize;
use serde_json::json;
use strongroom_domain::{BlockHash, Txid, deposit::BlockRef};

use super::{BitcoinNode, absent_if, none_if_stale_block};
use crate::hash::Hash;
use crate::{Inclusion, NodeError, TransactionStatus};

/// How many blocks below `since` a search covers. Deeper than any ordinary Bitcoin or Litecoin
/// reorg.
pub(super) const REORG_MARGIN: u64 = 100;
/// How many searches are attempted while the tip keeps changing, before the node is reported as
/// unavailable.
const MAX_SEARCHES: u32 = 3;

/// The response to `getblock` with verbosity 1, and to `getblockheader`.
#[derive(Deserialize)]
pub(super) struct Header {
    pub(super) height: u64,
    confirmations: i64,
    #[serde(rename = "previousblockhash")]
    previous: Option<Hash<BlockHash>>,
    #[serde(default)]
    tx: Vec<Hash<Txid>>,
}

impl BitcoinNode {
    /// Returns a transaction's status. See [`ChainNode::status`].
    ///
    /// Without a transaction index, this takes one call per block, from the tip down to 100 blocks
    /// below `since`.
    pub async fn transaction_status(
        &self,
        id: &Txid,
        since: u64,
    ) -> Result<TransactionStatus, NodeError> {
        let lowest = since.saturating_sub(REORG_MARGIN);
        for _ in 0..MAX_SEARCHES {
            if let Some(status) = indexed(self, id).await? {
                return Ok(status);
            }
            // Read the tip after checking the mempool, so that a transaction mined in between is
            // found in a block.
            let tip = self.tip().await?;
            if let Some(at) = search(self, id, &tip, lowest).await? {
                return Ok(TransactionStatus::in_block(at, tip.height, true, None));
            }
            if self.tip().await? == tip {
                return Ok(TransactionStatus::Unknown);
            }
        }
        let reason = format!("its chain changed {MAX_SEARCHES} times during a search for {id}");
        Err(self.rpc.unavailable(reason))
    }
}

/// Looks the transaction up in the mempool, and in the transaction index if there is one.
async fn indexed(node: &BitcoinNode, id: &Txid) -> Result<Option<TransactionStatus>, NodeError> {
    #[derive(Deserialize)]
    struct Response {
        blockhash: Option<Hash<BlockHash>>,
    }
    let response = node.rpc.request::<Response>("getrawtransaction", json!([id, 1])).await;
    let block = match absent_if(response, |code, _| code == -5)? {
        None => return Ok(None),
        Some(Response { blockhash: None }) => return Ok(Some(TransactionStatus::InMempool)),
        Some(Response { blockhash: Some(Hash(block)) }) => block,
    };
    let response = node.rpc.request::<Header>("getblockheader", json!([block, true])).await;
    // The index may still point to a block that was reorged out.
    let Some(header) = none_if_stale_block(response)? else { return Ok(None) };
    let Some(confirmations) = u64::try_from(header.confirmations).ok().filter(|n| *n > 0) else {
        return Ok(None);
    };
    let at = BlockRef { height: header.height, hash: block };
    Ok(Some(TransactionStatus::InBlock(Inclusion {
        at,
        confirmations,
        succeeded: true,
        cost: None,
    })))
}

/// Searches for the block containing `id`, from `tip` down to the height `lowest`.
async fn search(
    node: &BitcoinNode,
    id: &Txid,
    tip: &BlockRef,
    lowest: u64,
) -> Result<Option<BlockRef>, NodeError> {
    let mut next = Some(tip.hash.clone());
    let mut expected = tip.height;
    while let Some(block) = next {
        let response = node.rpc.request::<Header>("getblock", json!([block, 1])).await;
        // The block was reorged out. The caller notices that the tip has changed.
        let Some(header) = none_if_stale_block(response)? else { return Ok(None) };
        let height = header.height;
        if height != expected {
            let reason = format!("block {block} at height {height}, expected {expected}");
            return Err(node.rpc.malformed("getblock", &reason));
        }
        if header.tx.iter().any(|hash| hash.0 == *id) {
            return Ok(Some(BlockRef { height, hash: block }));
        }
        if height <= lowest {
            return Ok(None);
        }
        expected = height.saturating_sub(1);
        next = header.previous.map(|hash| hash.0);
    }
    Ok(None)
}
