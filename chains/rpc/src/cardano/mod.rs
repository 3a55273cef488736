//! The [`ChainNode`] client for Cardano, which uses the Blockfrost REST API.
//!
//! The endpoint can be the hosted Blockfrost service, or one of several compatible servers that run
//! next to a self-hosted node.

mod block;
mod inspection;
mod probe;
mod submission;

use crate::{
    BroadcastOutcome, ChainNode, Endpoint, NodeError, ScanScope, TokenInspection,
    TransactionStatus,
    error::absent_if,
    hash::Hash,
    port::{IsOurs, OnChainBalances, ScannedBlock},
    progress::ScanProgress,
    transport::{ChainIdCheck, RpcStyle, Transport},
    unlogged::{AttemptQuery, FoundTransaction},
};
use async_trait::async_trait;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use std::{collections::VecDeque, sync::Mutex};
use strongroom_chains::{
    self as chains, Estimate, Payment, SignedTx,
    cardano::{CardanoTxParams, has_script, payment_credential},
};
use strongroom_domain::{
    Address, BlockHash, Bytes, Network, Priority, Spends, Token, Tokens, Txid, deposit::BlockRef,
};

/// The maximum number of entries in one page of a list.
const PAGE_SIZE: usize = 100;
/// The maximum number of pages in a list, so that a node that ignores `page` can't exhaust memory.
const MAX_PAGES: u32 = 1_000;

/// A client for a Blockfrost-compatible Cardano API.
pub struct CardanoNode {
    rpc: Transport,
    network: Network,
    /// The transactions that the node has accepted from this client, newest first.
    accepted: Mutex<VecDeque<Txid>>,
    /// The progress of [`ChainNode::on_chain_balances`].
    progress: ScanProgress,
}

#[derive(Deserialize)]
struct BlockResponse {
    hash: Hash<BlockHash>,
    /// `None` for the genesis block.
    height: Option<u64>,
    /// `None` for some blocks from the chain's first years.
    slot: Option<u64>,
    previous_block: Option<Hash<BlockHash>>,
}

/// The protocol parameters that determine fees and the minimum value of an output.
#[derive(Deserialize)]
struct Parameters {
    min_fee_a: u64,
    min_fee_b: u64,
    /// A decimal integer, encoded as a string.
    coins_per_utxo_size: Option<String>,
}

#[derive(Deserialize)]
struct TransactionResponse {
    block: Hash<BlockHash>,
    block_height: u64,
    /// `false` if a script failed, in which case only the collateral was spent.
    valid_contract: bool,
}

impl CardanoNode {
    /// Creates the client without connecting, so that the server can start while the node is down.
    pub fn new(endpoint: Endpoint, network: Network) -> Result<Self, NodeError> {
        // The CAIP-2 reference is `<address network ID>-<network magic>`.
        let chain_id_check = ChainIdCheck {
            method: "genesis",
            params: json!({}),
            read: |genesis| Some(genesis.get("network_magic")?.as_u64()?.to_string()),
            expected: network.reference().split_once('-').map_or("", |(_, magic)| magic).to_owned(),
        };
        let rpc = Transport::new(endpoint, RpcStyle::Get, vec![chain_id_check])?;
        Ok(Self { rpc, network, accepted: Mutex::default(), progress: ScanProgress::default() })
    }

    /// Fetches a resource. Returns `None` on HTTP 404.
    async fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, NodeError> {
        absent(self.rpc.request(path, json!({})).await)
    }

    /// Fetches all pages of a list.
    async fn list<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, NodeError> {
        let mut items = Vec::new();
        for page in 1..=MAX_PAGES {
            let query = json!({ "count": PAGE_SIZE, "page": page });
            let part: Vec<T> = self.rpc.request(path, query).await?;
            if part.len() > PAGE_SIZE {
                return Err(self.rpc.malformed(path, "a page has more entries than requested"));
            }
            let is_last = part.len() < PAGE_SIZE;
            items.extend(part);
            if is_last {
                return Ok(items);
            }
        }
        Err(self.rpc.malformed(path, &format!("the list has more than {MAX_PAGES} pages")))
    }

    /// Returns the tip and its slot.
    async fn last_block(&self) -> Result<(BlockRef, u64), NodeError> {
        const METHOD: &str = "blocks/latest";
        let BlockResponse { hash: Hash(hash), height, slot, .. } =
            self.rpc.request(METHOD, json!({})).await?;
        let (Some(height), Some(slot)) = (height, slot) else {
            return Err(self.rpc.malformed(METHOD, "the last block has no height or slot"));
        };
        Ok((BlockRef { height, hash }, slot))
    }

    async fn transaction_status(&self, id: &Txid) -> Result<TransactionStatus, NodeError> {
        let transaction: Option<TransactionResponse> = self.find(&format!("txs/{id}")).await?;
        let Some(TransactionResponse { block: Hash(hash), block_height: height, valid_contract }) =
            transaction
        else {
            return self.mempool_status(id).await;
        };
        let (tip, _) = self.last_block().await?;
        Ok(TransactionStatus::in_block(BlockRef { height, hash }, tip.height, valid_contract, None))
    }

    async fn mempool_status(&self, id: &Txid) -> Result<TransactionStatus, NodeError> {
        let response = self.rpc.request::<Value>(&format!("mempool/{id}"), json!({})).await;
        // The route is optional, and some servers respond to an unknown one with 400.
        let Some(entry) = absent_if(response, |code, _| matches!(code, 400 | 404))? else {
            return Ok(TransactionStatus::Unknown);
        };
        // A stale entry would keep an expired transaction from being replaced.
        let ttl = entry
            .pointer("/tx/invalid_hereafter")
            .and_then(|ttl| ttl.as_str()?.parse::<u64>().ok());
        if let Some(ttl) = ttl
            && self.last_block().await?.1 >= ttl
        {
            return Ok(TransactionStatus::Unknown);
        }
        Ok(TransactionStatus::InMempool)
    }
}

/// Maps HTTP 404 to `None`.
fn absent<T>(response: Result<T, NodeError>) -> Result<Option<T>, NodeError> {
    absent_if(response, |code, _| code == 404)
}

#[async_trait]
impl ChainNode for CardanoNode {
    /// This is the version of the Blockfrost server, which reports it at its root.
    async fn version(&self) -> Result<Option<String>, NodeError> {
        #[derive(Deserialize)]
        struct Root {
            version: Option<String>,
        }
        Ok(self.find::<Root>("").await?.and_then(|root| root.version))
    }

    async fn tip(&self) -> Result<BlockRef, NodeError> {
        Ok(self.last_block().await?.0)
    }

    async fn block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError> {
        let block: Option<BlockResponse> = self.find(&format!("blocks/{height}")).await?;
        Ok(block.map(|block| block.hash.0))
    }

    async fn block(
        &self,
        height: u64,
        tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        self.incoming_payments(height, tokens, is_ours).await
    }

    async fn probe(&self, _: &BlockRef) -> Vec<crate::MissingCall> {
        let need = crate::probe::Need::Required("deposits or withdrawals");
        self.probe_routes()
            .await
            .err()
            .map(|error| need.unmet("a route", error))
            .into_iter()
            .collect()
    }

    async fn tx_params(&self, _priority: Priority) -> Result<chains::TxParams, NodeError> {
        const METHOD: &str = "epochs/latest/parameters";
        let Parameters { min_fee_a: per_byte, min_fee_b: per_transaction, coins_per_utxo_size } =
            self.rpc.request(METHOD, json!({})).await?;
        let per_output_byte = coins_per_utxo_size.and_then(|text| text.parse().ok());
        let missing = || self.rpc.malformed(METHOD, "coins_per_utxo_size is not a whole number");
        let (_, slot) = self.last_block().await?;
        let per_output_byte = per_output_byte.ok_or_else(missing)?;
        Ok(chains::TxParams::new(&CardanoTxParams {
            per_byte,
            per_transaction,
            per_output_byte,
            slot,
        }))
    }

    async fn inspect_token(&self, token: &Token) -> Result<TokenInspection, NodeError> {
        self.inspect(token).await
    }

    async fn has_code(&self, account: &Address) -> Result<bool, NodeError> {
        Ok(has_script(self.network, account))
    }

    /// Our outputs have no datum, without which only native and Plutus V3 scripts can spend (CIP-69).
    async fn estimate(
        &self,
        _from: &Address,
        payment: &Payment,
        _tokens: &Tokens,
    ) -> Result<Estimate, NodeError> {
        if has_script(self.network, &payment.to)
            && let Some(hash) = payment_credential(self.network, &payment.to)
            && let Some(script) =
                self.find::<Value>(&format!("scripts/{}", hex::encode(hash))).await?
            && let Some("plutusV1" | "plutusV2") = script.get("type").and_then(Value::as_str)
        {
            let reason = "it is a Plutus script that can never spend a payment without a datum";
            return Ok(Estimate::Fails { reason: reason.to_owned() });
        }
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn simulate(&self, _: &Bytes) -> Result<Estimate, NodeError> {
        // `estimate` is the only check on this network.
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn submit(&self, signed: &SignedTx, _since: u64) -> Result<BroadcastOutcome, NodeError> {
        self.send(signed).await
    }

    async fn status(&self, id: &Txid, _since: u64) -> Result<TransactionStatus, NodeError> {
        self.transaction_status(id).await
    }

    async fn is_spent(
        &self,
        _from: &Address,
        spends: &Spends,
        height: u64,
    ) -> Result<Option<String>, NodeError> {
        self.find_spender(spends, height).await
    }

    async fn find_attempt(
        &self,
        query: &AttemptQuery,
    ) -> Result<Option<FoundTransaction>, NodeError> {
        #[derive(Deserialize)]
        struct Response {
            cbor: Bytes,
        }
        let Some(id) = &query.id else { return Ok(None) };
        let response: Option<Response> = self.find(&format!("txs/{id}/cbor")).await?;
        Ok(response.map(|response| FoundTransaction::Raw(response.cbor)))
    }

    async fn on_chain_balances(
        &self,
        scope: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        self.utxos(scope).await
    }

    async fn balances_progress(&self) -> Result<Option<u8>, NodeError> {
        Ok(Some(self.progress.percent()))
    }
}
