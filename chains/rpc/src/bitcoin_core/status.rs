//! Finds a transaction on nodes with and without a transaction index.
//!
//! `getrawtransaction` finds transactions in the memory pool, and also in blocks if the node has an
//! index (`-txindex`). Otherwise this module searches the blocks from the tip down. It follows each
//! block's link to the previous one, so that all blocks belong to one chain, and also finds
//! transactions whose outputs are all spent. It stops [`REORG_MARGIN`] blocks below the caller's
//! height, because a reorg can move a transaction to a lower block than the tip at its
//! submission.

use serde::Deserialize;
use serde_json::json;
use strongroom_domain::{BlockHash, Txid, deposit::BlockRef};

use super::{BitcoinNode, absent_if, off_chain_is_absent};
use crate::hash::Hash;
use crate::{Inclusion, NodeError, TransactionStatus};

/// Deeper than any ordinary reorg of Bitcoin or Litecoin.
pub(super) const REORG_MARGIN: u64 = 100;
/// How often a search starts again because the chain has changed. After that the node counts as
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
    /// See [`ChainNode::status`]. Without a transaction index this takes one call for each block
    /// from the tip down to 100 blocks below `since`.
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
            // Comes after the search of the memory pool, so that a transaction that has just left it is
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

/// Looks in the memory pool, and in the index if there is one.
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
    // The index may still have a block that a reorg removed.
    let Some(header) = off_chain_is_absent(response)? else { return Ok(None) };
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

/// Searches the blocks from the tip down to the height `lowest`.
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
        // The block has left the best chain. The caller notices that the tip has changed.
        let Some(header) = off_chain_is_absent(response)? else { return Ok(None) };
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
