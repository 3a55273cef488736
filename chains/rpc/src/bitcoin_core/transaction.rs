//! Fetches whole transactions from nodes with and without a transaction index, also to find out who
//! paid us. Callers compare the id, because a node could return another transaction.

use super::{
    BitcoinNode, absent_if,
    block::{self, Block, Output, TransactionResponse},
    off_chain_is_absent,
    status::{Header, REORG_MARGIN},
};
use crate::{IsOurs, NodeError, TransactionStatus, hash::Hash};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};
use std::collections::{BTreeMap, btree_map::Entry};
use strongroom_chains::bitcoin::{Destination, address_of_script};
use strongroom_domain::{BlockHash, Bytes, Txid, deposit::MAX_SOURCE_ADDRESSES, wallet::OutPoint};

impl BitcoinNode {
    /// A transaction in the memory pool or a block. `since` as in [`Self::transaction_status`].
    pub async fn transaction(&self, id: &Txid, since: u64) -> Result<Option<Vec<u8>>, NodeError> {
        if let Some(raw) = fetch(self, json!([id, 0])).await? {
            return Ok(Some(raw));
        }
        let TransactionStatus::InBlock(place) = self.transaction_status(id, since).await? else {
            return Ok(None);
        };
        fetch(self, json!([id, 0, place.at.hash])).await
    }

    /// The transaction that created a UTXO. `None` if the node has no such UTXO.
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
        // Without an index, the UTXO's confirmations lead to the block.
        let unspent: Option<Unspent> =
            self.rpc.request("gettxout", json!([id, utxo.vout, true])).await?;
        let Some(Unspent { bestblock: Hash(best), confirmations: deep @ 1.. }) = unspent else {
            return Ok(None);
        };
        let response = self.rpc.request::<Header>("getblockheader", json!([best, true])).await;
        let Some(best) = off_chain_is_absent(response)? else { return Ok(None) };
        // A UTXO in the best block itself has one confirmation.
        let Some(height) = best.height.saturating_add(1).checked_sub(deep) else { return Ok(None) };
        let Some(block) = self.block_hash(height).await? else { return Ok(None) };
        fetch(self, json!([id, 0, block])).await
    }

    /// Whether the UTXO exists and nothing in the memory pool spends it.
    pub async fn is_unspent(&self, utxo: &OutPoint) -> Result<bool, NodeError> {
        let request = json!([utxo.txid, utxo.vout, true]);
        let output: Option<IgnoredAny> = self.rpc.request("gettxout", request).await?;
        Ok(output.is_some())
    }
}

/// `None` if the node doesn't find the transaction, also because a reorg removed its block.
async fn fetch(node: &BitcoinNode, request: Value) -> Result<Option<Vec<u8>>, NodeError> {
    const METHOD: &str = "getrawtransaction";
    let response = node.rpc.request::<String>(METHOD, request).await;
    let Some(raw) = absent_if(response, |code, _| code == -5)? else { return Ok(None) };
    let raw = hex::decode(raw);
    raw.map(Some).map_err(|_| node.rpc.malformed(METHOD, "it is not hexadecimal"))
}

/// Finds out who made the payments to us, where neither the block nor an input says what it has spent:
/// Taproot outputs on Litecoin Core and btcd. Source addresses that the node doesn't find stay unknown.
pub(super) async fn name_source_addresses(
    node: &BitcoinNode,
    block: &mut Block,
    is_ours: IsOurs<'_>,
) -> Result<(), NodeError> {
    // Many inputs can have spent outputs of the same large transaction.
    let mut fetched: BTreeMap<Txid, Vec<Output>> = BTreeMap::new();
    for transaction in &mut block.transactions {
        let missing = transaction.spent.iter().filter(|spent| spent.is_none()).count();
        // Coinbases and confidential inputs have no outpoint.
        let has_outpoints = transaction.inputs.len() == transaction.spent.len();
        let pays_us = |output: &Output| {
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
            // One unknown sender is enough for a human to look at the deposit.
            if spent.is_none() {
                break;
            }
        }
    }
    Ok(())
}

/// The outputs of a transaction in the node's index. Empty if it isn't there, or can't be read, because
/// one odd transaction must not hold up the block.
async fn outputs_of(node: &BitcoinNode, id: &Txid) -> Result<Vec<Output>, NodeError> {
    match node.rpc.request::<TransactionResponse>("getrawtransaction", json!([id, 1])).await {
        Ok(response) => {
            let transaction = block::transaction(response);
            Ok(if transaction.id == *id { transaction.outputs } else { Vec::new() })
        }
        Err(NodeError::Rejected { .. } | NodeError::Malformed { .. }) => Ok(Vec::new()),
        Err(error @ (NodeError::Unavailable { .. } | NodeError::WrongChain { .. })) => Err(error),
    }
}

/// Finds the confirmed transaction that spent an output, on networks where signatures change a
/// transaction's id. Takes one call while no block spends the output, and otherwise searches blocks
/// as [`BitcoinNode::transaction_status`] does.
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
    let mut next = Some(node.tip().await?.hash);
    while let Some(hash) = next {
        // After a reorg the caller asks again.
        let Some(block) = node.block(&hash).await? else { return Ok(None) };
        if let Some(spender) =
            block.transactions.iter().find(|transaction| transaction.inputs.contains(spent))
        {
            return Ok(spender.raw.clone());
        }
        next = block.previous.filter(|_| block.height > since.saturating_sub(REORG_MARGIN));
    }
    Ok(None)
}
