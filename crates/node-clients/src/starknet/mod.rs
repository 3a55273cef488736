//! Client of a Starknet node's JSON-RPC API, version 0.8 or later. STRK is a token like others there, and an account is
//! a contract, which we deploy with its first payment.

mod account;
mod block;
mod felt;
mod submission;

use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use strongroom_chains::{self as chains, Estimate, Payment, SignedTx};
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::{Address, Network, Spends, Tokens};

use crate::identity::ChainIdentity;
use crate::port::{Answer, Block, Holdings, IsOurs};
use crate::progress::ScanProgress;
use crate::transport::{Repeat, Transport};
use crate::{ChainNode, ConnectError, Endpoint, Items, NodeError, Submission, TransactionStatus};
use block::Header;

/// Error codes of Starknet's API specification.
const CONTRACT_NOT_FOUND: i64 = 20;
const BLOCK_NOT_FOUND: i64 = 24;
const TRANSACTION_NOT_FOUND: i64 = 29;

pub struct StarknetNode {
    rpc: Transport,
    network: Network,
    identity: ChainIdentity,
    /// The progress of [`ChainNode::holdings`].
    progress: ScanProgress,
}

pub(crate) fn connect(
    network: Network,
    endpoint: Endpoint,
) -> Result<Arc<dyn ChainNode>, ConnectError> {
    Ok(Arc::new(StarknetNode::new(endpoint, network)?))
}

/// The state after the block at this height.
fn at(height: u64) -> Value {
    json!({ "block_number": height })
}

impl StarknetNode {
    /// Doesn't connect yet, so that the server can start while its node is down.
    pub fn new(endpoint: Endpoint, network: Network) -> Result<Self, NodeError> {
        let rpc = Transport::new(endpoint, "2.0")?;
        let identity = ChainIdentity::default();
        Ok(Self { rpc, network, identity, progress: ScanProgress::default() })
    }

    /// Nodes write the chain's id, such as `SN_MAIN`, as the hexadecimal digits of its bytes.
    async fn ensure_chain(&self) -> Result<(), NodeError> {
        if self.identity.is_checked() {
            return Ok(());
        }
        let chain_id: String =
            self.rpc.call("starknet_chainId", json!({}), Repeat::Idempotent).await?;
        let expected = format!("0x{}", hex::encode(self.network.reference()));
        if chain_id != expected {
            let node = self.rpc.name().to_owned();
            return Err(NodeError::WrongChain { node, expected, actual: chain_id });
        }
        self.identity.confirm();
        Ok(())
    }

    /// Calls a method that is safe to repeat, after checking the node's chain.
    async fn ask<T: DeserializeOwned>(&self, method: &str, params: Value) -> Result<T, NodeError> {
        self.ensure_chain().await?;
        self.identity.observe(self.rpc.call(method, params, Repeat::Idempotent).await)
    }

    /// Like [`Self::ask`]. `None` if the node answers with the error code `missing`.
    async fn find<T: DeserializeOwned>(
        &self,
        method: &str,
        params: Value,
        missing: i64,
    ) -> Result<Option<T>, NodeError> {
        match self.ask(method, params).await {
            Err(NodeError::Rejected { code, .. }) if code == missing => Ok(None),
            answer => answer.map(Some),
        }
    }

    async fn last_block(&self) -> Result<Header, NodeError> {
        let missing = || self.rpc.unavailable("it has no block yet");
        self.header(&json!("latest")).await?.ok_or_else(missing)
    }
}

impl ChainNode for StarknetNode {
    fn tip(&self) -> Answer<'_, BlockRef> {
        Box::pin(async move { Ok(self.last_block().await?.at()) })
    }

    fn block_hash(&self, height: u64) -> Answer<'_, Option<String>> {
        Box::pin(async move { Ok(self.header(&at(height)).await?.map(|header| header.at().hash)) })
    }

    fn block<'a>(
        &'a self,
        height: u64,
        tokens: &'a Tokens,
        is_ours: IsOurs<'a>,
    ) -> Answer<'a, Option<Block>> {
        Box::pin(self.payments_to_us(height, tokens, is_ours))
    }

    fn quote(&self, _within: u16) -> Answer<'_, chains::Quote> {
        Box::pin(async move {
            let prices = self.last_block().await?.prices();
            let unknown = || self.rpc.unavailable("it doesn't tell the prices of gas");
            Ok(chains::Quote::new(&prices.ok_or_else(unknown)?))
        })
    }

    fn estimate<'a>(
        &'a self,
        from: &'a Address,
        payment: &'a Payment,
        tokens: &'a Tokens,
    ) -> Answer<'a, Estimate> {
        Box::pin(self.try_payment(from, payment, tokens))
    }

    fn submit<'a>(&'a self, signed: &'a SignedTx, _since: u64) -> Answer<'a, Submission> {
        Box::pin(self.send(signed))
    }

    fn status<'a>(&'a self, id: &'a str, _since: u64) -> Answer<'a, TransactionStatus> {
        Box::pin(self.transaction_status(id))
    }

    fn is_spent<'a>(
        &'a self,
        from: &'a Address,
        spends: &'a Spends,
        height: u64,
    ) -> Answer<'a, Option<String>> {
        match spends {
            Spends::AccountNonce(number) => Box::pin(self.is_used(from, *number, height)),
            Spends::Coins(_) | Spends::Balance { .. } => Box::pin(async { Ok(None) }),
        }
    }

    fn holdings<'a>(
        &'a self,
        addresses: &'a [Address],
        tokens: &'a Tokens,
        _items: &'a Items,
        height: u64,
    ) -> Answer<'a, Option<Holdings>> {
        Box::pin(self.balances(addresses, tokens, height))
    }

    fn holdings_progress(&self) -> Answer<'_, Option<u8>> {
        self.progress.answer()
    }
}
