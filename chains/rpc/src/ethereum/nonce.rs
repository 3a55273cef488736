//! Finds a transaction by its sender and nonce, for which nodes have no index. The sender's
//! transaction count reveals the block, so only that one is read.

use super::{BY_NUMBER, EthereumNode, quantity::Quantity};
use crate::{AttemptQuery, FoundTransaction, NodeError, bisect::first_height, error::absent_if};
use alloy_primitives::U64;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_domain::{Address, wallet::ConflictKey};

#[derive(Deserialize)]
struct Block {
    /// Parsed one by one, because the system transactions of rollups lack some fields.
    transactions: Vec<Value>,
}

#[derive(Deserialize)]
struct Transaction {
    from: String,
    nonce: Quantity<u64>,
    r: String,
    s: String,
}

impl Transaction {
    fn signature(self) -> Option<FoundTransaction> {
        let (r, s) = (self.r.strip_prefix("0x")?, self.s.strip_prefix("0x")?);
        FoundTransaction::from_signature(&format!("{r:0>64}{s:0>64}"))
    }
}

impl EthereumNode {
    /// Implements [`ChainNode::find_attempt`](crate::ChainNode::find_attempt). Finds only
    /// transactions in blocks whose state the node still has.
    pub(super) async fn find_by_nonce(
        &self,
        query: &AttemptQuery,
    ) -> Result<Option<FoundTransaction>, NodeError> {
        let ConflictKey::Nonce(nonce) = query.conflict_key else { return Ok(None) };
        let Some(from) = &query.from else { return Ok(None) };
        if self.next_nonce(from, json!("latest")).await? <= nonce {
            return Ok(None);
        }
        let is_used = |height: u64| async move {
            let next = self.next_nonce(from, json!(U64::from(height))).await;
            absent_if(next, is_pruned).map(|next| next.is_some_and(|next| next > nonce))
        };
        let tip = self.tip().await?.height;
        let height = first_height(tip, is_used).await?;
        let block: Option<Block> =
            self.rpc.request(BY_NUMBER, json!([U64::from(height), true])).await?;
        let block =
            block.ok_or_else(|| self.rpc.unavailable(format!("it lacks block {height}")))?;
        let transaction = block
            .transactions
            .into_iter()
            .filter_map(|transaction| Transaction::deserialize(transaction).ok())
            .find(|sent| sent.nonce.0 == nonce && sent.from.eq_ignore_ascii_case(from.as_str()));
        Ok(transaction.and_then(Transaction::signature))
    }

    async fn next_nonce(&self, from: &Address, block: Value) -> Result<u64, NodeError> {
        let Quantity(next) =
            self.rpc.request("eth_getTransactionCount", json!([from, block])).await?;
        Ok(next)
    }
}

/// Returns whether an error means that the node no longer has a block's state. Clients and
/// providers share no code for that.
fn is_pruned(_code: i64, message: &str) -> bool {
    let message = message.to_lowercase();
    ["missing trie node", "state", "prun", "archiv", "histor", "outofrange"]
        .iter()
        .any(|words| message.contains(words))
}
