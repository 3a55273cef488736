//! The [`ChainNode`] client for bitcoind, litecoind, btcd, Bitcoin Cash Node and bchd. It doesn't
//! use the node's wallet.
//!
//! The first three share a protocol, with differences that the client detects at run time:
//!
//! | | bitcoind, litecoind | btcd |
//! |---|---|---|
//! | HTTP status of an error | 404, 500 | 200 |
//! | `getblock` with verbosity 2 or 3 | `tx` | `rawtx` |
//! | height above the tip | code -8 | code -1 |
//! | block that is not on the best chain | `confirmations` -1 | error -32603 |
//! | relay minimum | `getmempoolinfo` | `getinfo` |
//! | fee estimate | `estimatesmartfee` | `estimatefee`, -1 for none |
//! | submission of a known transaction | its id | error -26 or -27 |
//! | small amounts | `0.00001000` | `1e-05` |
//! | UTXOs of an address | `scantxoutset` | unsupported; `gettxout` for each known UTXO |
//!
//! Only Bitcoin Core includes each input's spent output in a block. On other nodes, if an input
//! doesn't reveal its source address, the client fetches the previous transaction, which requires
//! `-txindex=1`.
//!
//! Litecoin has an extension block (MWEB; from height 432 on regtest) whose transactions aren't in
//! a block's JSON. Peg-outs from it are paid by the block's last transaction, the HogEx
//! ([`Block::hogex`]), and are spendable after 6 confirmations (`PEGOUT_MATURITY`). The client
//! ignores confidential inputs and outputs, which have the field `ismweb` and no amount.
//!
//! Bitcoin Cash Node differs from bitcoind in three ways:
//! - An output with CashTokens has a field `tokenData`. The client ignores such outputs, because
//!   spending one would burn its tokens.
//! - `estimatesmartfee` is missing, and `estimatefee` returns the same as `getmempoolinfo`.
//! - `scantxoutset` doesn't report the block of its result.
//!
//! bchd, another Bitcoin Cash node, responds like btcd. Its JSON shows outputs with CashTokens as
//! plain outputs, so the client looks for tokens in each raw transaction.

mod amount;
mod block;
mod fees;
mod mempool;
mod probe;
mod rejection;
mod search;
mod status;
mod transaction;
mod unspent;

use crate::{
    BroadcastOutcome, ChainNode, Endpoint, IsOurs, MissingCall, NodeError, OnChainBalances,
    RejectionReason, ScanScope, TransactionStatus,
    error::absent_if,
    hash::Hash,
    port,
    progress::ScanProgress,
    transport::{ChainIdCheck, MIB, RpcStyle, Transport},
    unlogged::{AttemptQuery, FoundTransaction},
    verdict::interpret,
};
use async_trait::async_trait;
use serde::Deserialize;
use serde_json::json;
use strongroom_chains::{self as chains, Estimate, Payment, SignedTx, bitcoin::Chain};
use strongroom_domain::{
    Address, BlockHash, Bytes, Priority, Timestamp, Tokens, Txid,
    deposit::BlockRef,
    wallet::{ConflictKey, OutPoint},
};

pub use block::{BitcoinOutput, Block, Transaction};

/// A JSON-RPC client for a Bitcoin, Litecoin or Bitcoin Cash node.
pub struct BitcoinNode {
    rpc: Transport,
    chain: &'static Chain,
    /// The progress of [`ChainNode::look_up`].
    progress: ScanProgress,
    searches: search::Searches,
}

impl BitcoinNode {
    /// Creates the client without connecting, so that the server can start while the node is down.
    pub fn new(endpoint: Endpoint, chain: &'static Chain) -> Result<Self, NodeError> {
        let blocks = [(0, chain.genesis)].into_iter().chain(chain.split);
        let chain_id_checks = blocks.map(|(height, hash)| ChainIdCheck {
            method: "getblockhash",
            params: json!([height]),
            read: |response| Hash::deserialize(response).ok().map(|hash| hash.0),
            expected: hash.to_owned(),
        });
        let mut rpc =
            Transport::new(endpoint, RpcStyle::JsonRpc("1.0"), chain_id_checks.collect())?;
        // A 32 MB block is about 300 MB of JSON at verbosity 2. A UTXO list can be as large,
        // because an attacker can send any number of small outputs to our addresses.
        rpc.body_limit = 512 * MIB;
        Ok(Self {
            rpc,
            chain,
            progress: ScanProgress::default(),
            searches: search::Searches::default(),
        })
    }

    /// Returns the tip of the best chain.
    pub async fn tip(&self) -> Result<BlockRef, NodeError> {
        #[derive(Deserialize)]
        struct ChainInfo {
            blocks: u64,
            #[serde(rename = "bestblockhash")]
            best: Hash<BlockHash>,
        }
        let info: ChainInfo = self.rpc.request("getblockchaininfo", json!([])).await?;
        Ok(BlockRef { height: info.blocks, hash: info.best.0 })
    }

    /// Returns the hash of the best chain's block at `height`, or `None` above the tip.
    pub async fn block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError> {
        let response = self.rpc.request::<Hash<BlockHash>>("getblockhash", json!([height])).await;
        let is_above_tip =
            |code, message: &str| code == -8 || (code == -1 && message.contains("out of range"));
        Ok(absent_if(response, is_above_tip)?.map(|hash| hash.0))
    }

    /// Fetches the block with this hash. Returns `None` if the node doesn't have it, or it is not
    /// on the best chain.
    pub async fn block(&self, hash: &BlockHash) -> Result<Option<Block>, NodeError> {
        // Verbosity 3 makes Bitcoin Core include each input's spent output. Litecoin Core treats it
        // as 2.
        let verbosity = if self.chain.cash { 2 } else { 3 };
        let result = self.rpc.request("getblock", json!([hash, verbosity])).await;
        let Some(response) = none_if_stale_block(result)? else { return Ok(None) };
        let block = block::read(response, hash, self.chain);
        block.map_err(|reason| self.rpc.malformed("getblock", &reason))
    }

    /// Broadcasts a signed transaction. See [`ChainNode::submit`].
    pub async fn submit(
        &self,
        signed: &SignedTx,
        since: u64,
    ) -> Result<BroadcastOutcome, NodeError> {
        const METHOD: &str = "sendrawtransaction";
        let submission = match self.rpc.request_once(METHOD, json!([signed.raw]), None).await {
            Ok(Hash(id)) => return self.rpc.accepted(METHOD, &id, signed),
            Err(error) => interpret(error, rejection::verdict)?,
        };
        // Once all outputs of a confirmed transaction are spent, resubmitting it yields the same
        // error as a double spend.
        let is_confirmed = submission.is_rejected_as(RejectionReason::Superseded)
            && self.transaction_status(&signed.id, since).await? != TransactionStatus::Unknown;
        Ok(if is_confirmed { BroadcastOutcome::AlreadyKnown } else { submission })
    }
}

#[async_trait]
impl ChainNode for BitcoinNode {
    async fn probe(&self, _: &BlockRef) -> Vec<MissingCall> {
        crate::probe::methods(&self.rpc, probe::METHODS, json!([])).await
    }

    async fn version(&self) -> Result<Option<String>, NodeError> {
        #[derive(Deserialize)]
        struct Info {
            version: u64,
            subversion: Option<String>,
        }
        let info: Info = match self.rpc.request("getnetworkinfo", json!([])).await {
            Err(error) if is_unsupported(&error) => self.rpc.request("getinfo", json!([])).await?,
            response => response?,
        };
        // btcd and bchd report only a number, which has two digits for each part and for a build.
        let part = |divisor: u64| info.version.checked_div(divisor).map_or(0, |part| part % 100);
        let number = format!("{}.{}.{}", part(1_000_000), part(10_000), part(100));
        Ok(Some(info.subversion.unwrap_or(number)))
    }

    async fn tip(&self) -> Result<BlockRef, NodeError> {
        Self::tip(self).await
    }

    async fn block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError> {
        Self::block_hash(self, height).await
    }

    async fn block(
        &self,
        height: u64,
        _tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<port::ScannedBlock>, NodeError> {
        let Some(hash) = Self::block_hash(self, height).await? else { return Ok(None) };
        let block = Self::block(self, &hash).await?.filter(|block| block.height == height);
        let Some(mut block) = block else { return Ok(None) };
        transaction::resolve_source_addresses(self, &mut block, &mut *is_ours).await?;
        Ok(Some(block.incoming_payments(self.chain, is_ours)))
    }

    async fn tx_params(&self, priority: Priority) -> Result<chains::TxParams, NodeError> {
        Ok(chains::TxParams::new(&self.fee_rate(priority).await?))
    }

    async fn estimate(&self, _: &Address, _: &Payment, _: &Tokens) -> Result<Estimate, NodeError> {
        // A payment runs no code, so its recipient can't reject it.
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn simulate(&self, _: &Bytes) -> Result<Estimate, NodeError> {
        // Nodes can test only signed transactions.
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn submit(&self, signed: &SignedTx, since: u64) -> Result<BroadcastOutcome, NodeError> {
        Self::submit(self, signed, since).await
    }

    async fn status(&self, id: &Txid, since: u64) -> Result<TransactionStatus, NodeError> {
        self.transaction_status(id, since).await
    }

    async fn indexed_status(&self, id: &Txid) -> Result<Option<TransactionStatus>, NodeError> {
        status::indexed(self, id).await
    }

    async fn search_start(&self, time: Timestamp) -> Result<u64, NodeError> {
        self.height_at(time).await
    }

    async fn mempool(&self) -> Result<Option<Vec<Txid>>, NodeError> {
        mempool::txids(self).await.map(Some)
    }

    async fn mempool_payments(&self, id: &Txid) -> Result<Vec<port::IncomingPayment>, NodeError> {
        mempool::payments(self, id).await
    }

    async fn missing_setting(&self) -> Result<Option<&'static str>, NodeError> {
        Ok(transaction::lacks_required_index(self).await?.then_some("txindex=1"))
    }

    async fn spender(&self, used: &ConflictKey, since: u64) -> Result<Option<Bytes>, NodeError> {
        let ConflictKey::Output(spent) = used else { return Ok(None) };
        transaction::spender(self, spent, since).await
    }

    async fn find_attempt(
        &self,
        query: &AttemptQuery,
    ) -> Result<Option<FoundTransaction>, NodeError> {
        Ok(self.raw_attempt(query).await?.map(FoundTransaction::Raw))
    }

    async fn on_chain_balances(
        &self,
        scope: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        unspent::scan(self, scope.addresses).await
    }

    async fn look_up(&self, outpoints: &[OutPoint]) -> Result<Option<OnChainBalances>, NodeError> {
        unspent::look_up(self, outpoints).await
    }

    async fn balances_progress(&self) -> Result<Option<u8>, NodeError> {
        unspent::progress(self).await
    }
}

/// Maps the errors for an unknown block (-5) and a stale block (btcd) to `None`.
fn none_if_stale_block<T>(response: Result<T, NodeError>) -> Result<Option<T>, NodeError> {
    absent_if(response, |code, message| {
        code == -5 || (code == -32603 && message.contains("not in the main chain"))
    })
}

/// Returns whether the error means that the node lacks the method. btcd has two such errors.
fn is_unsupported(error: &NodeError) -> bool {
    let NodeError::Rejected { code, message, .. } = error else { return false };
    *code == -32601 || (*code == -1 && message.contains("unimplemented"))
}
