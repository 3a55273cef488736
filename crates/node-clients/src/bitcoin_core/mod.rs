//! Client of bitcoind, litecoind, btcd and Bitcoin Cash Node. Doesn't need the node's wallet.
//!
//! The first three have the same protocol, with differences that the client recognises by itself:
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
//! | UTXOs of an address | `scantxoutset` | none. `gettxout` finds each UTXO that is known |
//!
//! Only Bitcoin Core says in a block what each input has spent. From other nodes the client asks for
//! the transactions before, if the input doesn't reveal it. They need `-txindex=1` for that.
//!
//! Litecoin has an extension block (MWEB; from height 432 on regtest). Its transactions aren't in a
//! block's JSON, but the block's last transaction, the HogEx, pays what leaves the extension block.
//! These outputs ([`Block::hogex`]) can be spent after 6 confirmations (`PEGOUT_MATURITY`).
//! Confidential inputs and outputs have the field `ismweb` and no amount. The client ignores them.
//!
//! Bitcoin Cash Node differs from bitcoind in three ways:
//! - An output with CashTokens has a field `tokenData`. The client ignores such outputs, because
//!   spending one would burn its tokens.
//! - `estimatesmartfee` is missing, and `estimatefee` returns the same as `getmempoolinfo`.
//! - `scantxoutset` doesn't report the block of its result.

mod amount;
mod block;
mod fees;
mod rejection;
mod status;
mod transaction;
mod unspent;

use std::sync::Arc;

use serde::Deserialize;
use serde_json::json;
use strongroom_chains::bitcoin::{Chain, Quote};
use strongroom_chains::{self as chains, SignedTx};
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::wallet::{OutPoint, SingleUse};
use strongroom_domain::{Address, Bytes, Network, Tokens};

use crate::hash::Hash;
use crate::identity::ChainIdentity;
use crate::port;
use crate::progress::ScanProgress;
use crate::transport::{MIB, Repeat, Transport};
use crate::{
    Answer, ChainNode, ConnectError, Endpoint, Holdings, IsOurs, Items, NodeError, Submission,
    TransactionStatus,
};

pub use block::{Block, Output, Transaction};

pub struct BitcoinNode {
    rpc: Transport,
    chain: &'static Chain,
    identity: ChainIdentity,
    /// The progress of [`ChainNode::look_up`].
    progress: ScanProgress,
}

pub(crate) fn connect(
    network: Network,
    endpoint: Endpoint,
) -> Result<Arc<dyn ChainNode>, ConnectError> {
    Ok(Arc::new(BitcoinNode::new(endpoint, Chain::of(network)?)?))
}

impl BitcoinNode {
    /// Doesn't connect yet, so that the server can start while its node is down.
    pub fn new(endpoint: Endpoint, chain: &'static Chain) -> Result<Self, NodeError> {
        // With verbosity 2, a block of 32 MB has about 300 MB. A list of UTXOs can be as long, because strangers
        // can pay any number of small ones to our addresses.
        let rpc = Transport::new(endpoint, "1.0")?.with_body_limit(512 * MIB);
        Ok(Self {
            rpc,
            chain,
            identity: ChainIdentity::default(),
            progress: ScanProgress::default(),
        })
    }

    /// Checks that the node has the blocks that only this network has. Every other method does it
    /// too, once and after every outage. Call this when the server starts, to refuse a wrong node
    /// early.
    pub async fn check_chain(&self) -> Result<(), NodeError> {
        for (height, expected) in [(0, self.chain.genesis)].into_iter().chain(self.chain.split) {
            let request = self.rpc.call("getblockhash", json!([height]), Repeat::Idempotent);
            let Some(Hash(hash)) = above_tip_is_absent(request.await)? else {
                let reason =
                    format!("it has not loaded block {height} yet, which identifies its network");
                return Err(self.rpc.unavailable(reason));
            };
            if hash != expected {
                let node = self.rpc.name().to_owned();
                let expected = expected.to_owned();
                return Err(NodeError::WrongChain { node, expected, actual: hash });
            }
        }
        self.identity.confirm();
        Ok(())
    }

    /// The last block of the best chain.
    pub async fn tip(&self) -> Result<BlockRef, NodeError> {
        #[derive(Deserialize)]
        struct ChainInfo {
            blocks: u64,
            #[serde(rename = "bestblockhash")]
            best: Hash,
        }
        let info: ChainInfo = self.ask("getblockchaininfo", json!([])).await?;
        Ok(BlockRef { height: info.blocks, hash: info.best.0 })
    }

    /// The hash of the block at this height of the best chain. `None` above the tip.
    pub async fn block_hash(&self, height: u64) -> Result<Option<String>, NodeError> {
        let answer = self.ask::<Hash>("getblockhash", json!([height])).await;
        Ok(above_tip_is_absent(answer)?.map(|hash| hash.0))
    }

    /// The block with this hash. `None` if the node doesn't have it, or it is not on the best
    /// chain.
    pub async fn block(&self, hash: &str) -> Result<Option<Block>, NodeError> {
        // With 3, Bitcoin Core also says what each input has spent. Litecoin Core takes it for 2.
        let verbosity = if self.chain.cash { 2 } else { 3 };
        let answer = self.ask("getblock", json!([hash, verbosity])).await;
        let Some(response) = off_chain_is_absent(answer)? else { return Ok(None) };
        block::read(response, hash).map_err(|reason| self.rpc.malformed("getblock", &reason))
    }

    /// The fee rate for a confirmation within `target` blocks. Never below the node's relay
    /// minimum.
    pub async fn fee_rate(&self, target: u16) -> Result<Quote, NodeError> {
        fees::fee_rate(self, target).await
    }

    /// The transaction that created a UTXO. `None` if the node has no such UTXO.
    pub async fn previous(&self, coin: &OutPoint) -> Result<Option<Vec<u8>>, NodeError> {
        transaction::previous(self, coin).await
    }

    /// A transaction in the memory pool or a block. `since` as in [`Self::transaction_status`].
    pub async fn transaction(&self, id: &str, since: u64) -> Result<Option<Vec<u8>>, NodeError> {
        transaction::by_id(self, id, since).await
    }

    /// Whether the UTXO exists and nothing in the memory pool spends it.
    pub async fn is_unspent(&self, coin: &OutPoint) -> Result<bool, NodeError> {
        transaction::is_unspent(self, coin).await
    }

    /// See [`ChainNode::status`]. Without a transaction index this takes one call for each block
    /// from the tip down to 100 blocks below `since`.
    pub async fn transaction_status(
        &self,
        id: &str,
        since: u64,
    ) -> Result<TransactionStatus, NodeError> {
        status::of(self, id, since).await
    }

    /// See [`ChainNode::submit`].
    pub async fn submit(&self, signed: &SignedTx, since: u64) -> Result<Submission, NodeError> {
        const METHOD: &str = "sendrawtransaction";
        self.ensure_chain().await?;
        let sent = self.rpc.call(METHOD, json!([signed.raw]), Repeat::Never).await;
        let sent: Result<Hash, NodeError> = self.identity.observe(sent);
        match sent {
            Ok(Hash(id)) => self.rpc.accepted(METHOD, &id, signed),
            Err(error) => rejection::interpret(self, error, &signed.id, since).await,
        }
    }

    async fn ensure_chain(&self) -> Result<(), NodeError> {
        if self.identity.is_checked() { Ok(()) } else { self.check_chain().await }
    }

    /// Calls a method that is safe to repeat, after checking the node's chain.
    async fn ask<T: serde::de::DeserializeOwned>(
        &self,
        method: &str,
        params: serde_json::Value,
    ) -> Result<T, NodeError> {
        self.ensure_chain().await?;
        self.identity.observe(self.rpc.call(method, params, Repeat::Idempotent).await)
    }
}

impl ChainNode for BitcoinNode {
    fn tip(&self) -> Answer<'_, BlockRef> {
        Box::pin(Self::tip(self))
    }

    fn block_hash(&self, height: u64) -> Answer<'_, Option<String>> {
        Box::pin(Self::block_hash(self, height))
    }

    fn block<'a>(
        &'a self,
        height: u64,
        _tokens: &'a Tokens,
        is_ours: IsOurs<'a>,
    ) -> Answer<'a, Option<port::Block>> {
        Box::pin(async move {
            let Some(hash) = Self::block_hash(self, height).await? else { return Ok(None) };
            let block = Self::block(self, &hash).await?.filter(|block| block.height == height);
            let Some(mut block) = block else { return Ok(None) };
            transaction::name_senders(self, &mut block, &mut *is_ours).await?;
            Ok(Some(block.payments_to_us(self.chain, is_ours)))
        })
    }

    fn quote(&self, within: u16) -> Answer<'_, chains::Quote> {
        Box::pin(async move { Ok(chains::Quote::new(&self.fee_rate(within).await?)) })
    }

    fn submit<'a>(&'a self, signed: &'a SignedTx, since: u64) -> Answer<'a, Submission> {
        Box::pin(Self::submit(self, signed, since))
    }

    fn status<'a>(&'a self, id: &'a str, since: u64) -> Answer<'a, TransactionStatus> {
        Box::pin(self.transaction_status(id, since))
    }

    fn spender<'a>(&'a self, used: &'a SingleUse, since: u64) -> Answer<'a, Option<Bytes>> {
        match used {
            SingleUse::Output(spent) => Box::pin(transaction::spender(self, spent, since)),
            SingleUse::Nonce(_) | SingleUse::Receipt(_) | SingleUse::Transaction(_) => {
                Box::pin(async { Ok(None) })
            }
        }
    }

    fn holdings<'a>(
        &'a self,
        addresses: &'a [Address],
        _tokens: &'a Tokens,
        _items: &'a Items,
        _height: u64,
    ) -> Answer<'a, Option<Holdings>> {
        Box::pin(unspent::scan(self, addresses))
    }

    fn look_up<'a>(&'a self, coins: &'a [OutPoint]) -> Answer<'a, Option<Holdings>> {
        Box::pin(unspent::look_up(self, coins))
    }

    fn holdings_progress(&self) -> Answer<'_, Option<u8>> {
        Box::pin(unspent::progress(self))
    }
}

/// Converts errors that mean "not found" to `None`.
fn absent_if<T>(
    answer: Result<T, NodeError>,
    means_absent: impl Fn(i64, &str) -> bool,
) -> Result<Option<T>, NodeError> {
    match answer {
        Ok(value) => Ok(Some(value)),
        Err(NodeError::Rejected { code, message, .. }) if means_absent(code, &message) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns `None` if there is no block at the requested height yet.
fn above_tip_is_absent<T>(answer: Result<T, NodeError>) -> Result<Option<T>, NodeError> {
    absent_if(answer, |code, message| {
        code == -8 || (code == -1 && message.contains("out of range"))
    })
}

/// Returns `None` if the requested block is unknown (-5), or not on the best chain (btcd).
fn off_chain_is_absent<T>(answer: Result<T, NodeError>) -> Result<Option<T>, NodeError> {
    absent_if(answer, |code, message| {
        code == -5 || (code == -32603 && message.contains("not in the main chain"))
    })
}

/// Whether the node lacks the method. btcd has two errors for this.
fn is_unsupported(error: &NodeError) -> bool {
    match error {
        NodeError::Rejected { code, message, .. } => {
            *code == -32601 || (*code == -1 && message.contains("unimplemented"))
        }
        NodeError::Unavailable { .. }
        | NodeError::Malformed { .. }
        | NodeError::WrongChain { .. } => false,
    }
}
