//! Fetches raw transactions, with or without a transaction index, and resolves the source addresses
//! of deposits.
//!
//! The node is untrusted and could return a different transaction, so callers must verify the txid
//! of the bytes that they receive.

use super::{
    BitcoinNode, absent_if,
    block::{self, BitcoinOutput, Block, TransactionResponse},
    none_if_stale_block,
    status::{Header, indexed},
};
use crate::{AttemptQuery, IsOurs, NodeError, hash::Hash};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};
use std::collections::{BTreeMap, btree_map::Entry};
use strongroom_chains::bitcoin::{Destination, address_of_script};
use strongroom_domain::{
    BlockHash, Bytes, Txid,
    deposit::MAX_SOURCE_ADDRESSES,
    wallet::{ConflictKey, OutPoint},
};

impl BitcoinNode {
    /// Implements [`ChainNode::find_attempt`](crate::ChainNode::find_attempt).
    pub(super) async fn raw_attempt(
        &self,
        query: &AttemptQuery,
    ) -> Result<Option<Bytes>, NodeError> {
        let ConflictKey::Output(input) = &query.conflict_key else { return Ok(None) };
        if self.is_unspent(input).await? {
            return Ok(None);
        }
        let Some(id) = &query.id else {
            let since = self.height_at(query.not_before).await?;
            return spender(self, input, since).await;
        };
        if indexed(self, id).await?.is_some() {
            return Ok(fetch(self, json!([id, 0])).await?.map(Bytes));
        }
        let since = self.height_at(query.not_before).await?;
        let tip = self.tip().await?;
        let Some(block) = self.search_txid(id, &tip, since).await? else { return Ok(None) };
        Ok(fetch(self, json!([id, 0, block.hash])).await?.map(Bytes))
    }

    /// Fetches the raw transaction that created a UTXO. Returns `None` if the node can't find it.
    pub async fn previous(&self, utxo: &OutPoint) -> Result<Option<Vec<u8>>, NodeError> {
        #[derive(Deserialize)]
        struct Unspent {
            bestblock: Hash<BlockHash>,
            confirmations: u64,
        }
        let id = &utxo.txid;
        if let Some(raw) = fetch(self, json!([id, 0])).await? {
            return Ok(Some(raw));
        }
        // Without an index, derive the block's height from the UTXO's confirmation count.
        let unspent: Option<Unspent> =
            self.rpc.request("gettxout", json!([id, utxo.vout, true])).await?;
        let Some(Unspent { bestblock: Hash(best), confirmations: deep @ 1.. }) = unspent else {
            return Ok(None);
        };
        let response = self.rpc.request::<Header>("getblockheader", json!([best, true])).await;
        let Some(best) = none_if_stale_block(response)? else { return Ok(None) };
        // A UTXO in the best block itself has one confirmation.
        let Some(height) = best.height.saturating_add(1).checked_sub(deep) else { return Ok(None) };
        let Some(block) = self.block_hash(height).await? else { return Ok(None) };
        fetch(self, json!([id, 0, block])).await
    }

    /// Returns whether the UTXO exists and no mempool transaction spends it.
    async fn is_unspent(&self, utxo: &OutPoint) -> Result<bool, NodeError> {
        let request = json!([utxo.txid, utxo.vout, true]);
        let output: Option<IgnoredAny> = self.rpc.request("gettxout", request).await?;
        Ok(output.is_some())
    }
}

/// Calls `getrawtransaction`. Returns `None` if the transaction isn't found, including when its
/// block was reorged out.
pub(super) async fn fetch(
    node: &BitcoinNode,
    request: Value,
) -> Result<Option<Vec<u8>>, NodeError> {
    const METHOD: &str = "getrawtransaction";
    let response = node.rpc.request::<String>(METHOD, request).await;
    let Some(raw) = absent_if(response, |code, _| code == -5)? else { return Ok(None) };
    let raw = hex::decode(raw);
    raw.map(Some).map_err(|_| node.rpc.malformed(METHOD, "it is not hexadecimal"))
}

/// Fills in the spent scripts of transactions that pay us, by fetching their previous transactions.
///
/// This is needed only when neither the block nor the input reveals the script: for Taproot spends
/// on Litecoin Core and btcd. Source addresses that the node can't find remain unknown.
pub(super) async fn resolve_source_addresses(
    node: &BitcoinNode,
    block: &mut Block,
    is_ours: IsOurs<'_>,
) -> Result<(), NodeError> {
    // Many inputs may spend outputs of the same large transaction.
    let mut fetched: BTreeMap<Txid, Vec<BitcoinOutput>> = BTreeMap::new();
    for transaction in &mut block.transactions {
        let missing = transaction.spent.iter().filter(|spent| spent.is_none()).count();
        // Coinbases and confidential inputs have no outpoint.
        let has_outpoints = transaction.inputs.len() == transaction.spent.len();
        let pays_us = |output: &BitcoinOutput| {
            address_of_script(node.chain, &output.script_pubkey).is_some_and(|to| is_ours(&to))
        };
        if !has_outpoints
            || !(1..=MAX_SOURCE_ADDRESSES).contains(&missing)
            || !transaction.outputs.iter().any(pays_us)
        {
            continue;
        }
        let inputs = transaction.inputs.iter().zip(&mut transaction.spent);
        for (OutPoint { txid, vout }, spent) in inputs.filter(|(_, spent)| spent.is_none()) {
            let outputs = match fetched.entry(txid.clone()) {
                Entry::Occupied(occupied) => occupied.into_mut(),
                Entry::Vacant(vacant) => vacant.insert(outputs_of(node, txid).await?),
            };
            let output = outputs.iter().find(|output| output.index == *vout);
            *spent =
                output.and_then(|output| Destination::from_output_script(&output.script_pubkey));
            // One unknown source already sends the deposit to manual review.
            if spent.is_none() {
                break;
            }
        }
    }
    Ok(())
}

/// Fetches a transaction's outputs from the node's index. The list is empty if it is missing or
/// unparsable, because one malformed transaction must not block scanning.
async fn outputs_of(node: &BitcoinNode, id: &Txid) -> Result<Vec<BitcoinOutput>, NodeError> {
    match node.rpc.request::<TransactionResponse>("getrawtransaction", json!([id, 1])).await {
        Ok(response) => {
            let transaction = block::transaction(response);
            Ok(if transaction.id == *id { transaction.outputs } else { Vec::new() })
        }
        Err(error @ (NodeError::Rejected { .. } | NodeError::Malformed { .. })) => {
            tracing::warn!(%error, "cannot resolve a source address; is `txindex=1` set?");
            Ok(Vec::new())
        }
        Err(error @ (NodeError::Unavailable { .. } | NodeError::WrongChain { .. })) => Err(error),
    }
}

/// Returns whether the node needs a transaction index for [`resolve_source_addresses`], and has none.
pub(super) async fn lacks_required_index(node: &BitcoinNode) -> Result<bool, NodeError> {
    if node.chain.cash {
        return Ok(false);
    }
    // Nodes without an index mention the option when a lookup fails. Only btcd spells it with two
    // dashes, which distinguishes it from Bitcoin Core, whose blocks include the spent outputs.
    let option = if node.chain.network.symbol() == "LTC" { "-txindex" } else { "--txindex" };
    let unknown = json!(["00".repeat(32), 0]);
    match node.rpc.request::<IgnoredAny>("getrawtransaction", unknown).await {
        Err(NodeError::Rejected { message, .. }) => Ok(message.contains(option)),
        response => response.map(|_| false),
    }
}

/// Finds the confirmed transaction that spent an output. Applies only to Bitcoin Cash, where the
/// txid depends on the signatures.
///
/// Takes one call while the output is unspent, and otherwise walks back through blocks like
/// [`BitcoinNode::transaction_status`].
pub(super) async fn spender(
    node: &BitcoinNode,
    spent: &OutPoint,
    since: u64,
) -> Result<Option<Bytes>, NodeError> {
    if !node.chain.cash {
        return Ok(None);
    }
    let request = json!([spent.txid, spent.vout, false]);
    if node.rpc.request::<Option<IgnoredAny>>("gettxout", request).await?.is_some() {
        return Ok(None);
    }
    node.search_spender(spent, since).await
}
