//! The [`ChainNode`] client for Starknet, over JSON-RPC version 0.8 or later.
//!
//! STRK, the native asset, is an ordinary token contract. Accounts are contracts too, and ours are
//! deployed together with their first payment.

mod account;
mod block;
mod felt;
mod inspection;
mod signature;
mod submission;

use crate::{
    BroadcastOutcome, ChainNode, Endpoint, ExecutionFailure, FreezeQuery, NodeError, ScanScope,
    TokenInspection, TransactionStatus,
    error::absent_if,
    port::{IsOurs, NodeFuture, OnChainBalances, ScannedBlock},
    progress::ScanProgress,
    transport::{ChainIdCheck, RpcStyle, Transport},
    unlogged::{AttemptQuery, FoundTransaction},
};
use block::Header;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use strongroom_chains::{self as chains, Estimate, Payment, SignedTx};
use strongroom_domain::{
    Address, BlockHash, Network, Priority, Spends, Token, Tokens, Txid, deposit::BlockRef,
};

// Error codes from the Starknet JSON-RPC specification.
const CONTRACT_NOT_FOUND: i64 = 20;
const BLOCK_NOT_FOUND: i64 = 24;
const TRANSACTION_NOT_FOUND: i64 = 29;

/// A JSON-RPC client for a Starknet node.
pub struct StarknetNode {
    rpc: Transport,
    network: Network,
    /// The progress of [`ChainNode::on_chain_balances`].
    progress: ScanProgress,
}

/// Returns the `block_id` parameter for the block at `height`.
fn at(height: u64) -> Value {
    json!({ "block_number": height })
}

impl StarknetNode {
    /// Creates the client without connecting, so that the server can start while the node is down.
    pub fn new(endpoint: Endpoint, network: Network) -> Result<Self, NodeError> {
        // Nodes return the chain ID, such as `SN_MAIN`, hex-encoded.
        let chain_id_check = ChainIdCheck {
            method: "starknet_chainId",
            params: json!({}),
            read: |response| response.as_str().map(str::to_owned),
            expected: format!("0x{}", hex::encode(network.reference())),
        };
        let rpc = Transport::new(endpoint, RpcStyle::JsonRpc("2.0"), vec![chain_id_check])?;
        Ok(Self { rpc, network, progress: ScanProgress::default() })
    }

    /// Calls an idempotent method. Returns `None` if the node responds with the error code
    /// `missing`.
    async fn find<T: DeserializeOwned>(
        &self,
        method: &str,
        params: Value,
        missing: i64,
    ) -> Result<Option<T>, NodeError> {
        absent_if(self.rpc.request(method, params).await, |code, _| code == missing)
    }

    async fn last_block(&self) -> Result<Header, NodeError> {
        let missing = || self.rpc.unavailable("it has no block yet");
        self.header(&json!("latest")).await?.ok_or_else(missing)
    }
}

impl ChainNode for StarknetNode {
    fn tip(&self) -> NodeFuture<'_, BlockRef> {
        Box::pin(async move { Ok(self.last_block().await?.at()) })
    }

    fn block_hash(&self, height: u64) -> NodeFuture<'_, Option<BlockHash>> {
        Box::pin(async move { Ok(self.header(&at(height)).await?.map(|header| header.at().hash)) })
    }

    fn block<'a>(
        &'a self,
        height: u64,
        tokens: &'a Tokens,
        is_ours: IsOurs<'a>,
    ) -> NodeFuture<'a, Option<ScannedBlock>> {
        Box::pin(self.incoming_payments(height, tokens, is_ours))
    }

    fn tx_params(&self, _priority: Priority) -> NodeFuture<'_, chains::TxParams> {
        Box::pin(async move {
            let prices = self.last_block().await?.prices();
            let unknown = || self.rpc.unavailable("it reports no valid gas prices");
            Ok(chains::TxParams::new(&prices.ok_or_else(unknown)?))
        })
    }

    fn missing_account_class(&self) -> NodeFuture<'_, Option<String>> {
        Box::pin(self.undeclared_account_class())
    }

    fn inspect_token<'a>(&'a self, token: &'a Token) -> NodeFuture<'a, TokenInspection> {
        Box::pin(self.inspect(token))
    }

    fn is_frozen<'a>(&'a self, query: FreezeQuery<'a>) -> NodeFuture<'a, bool> {
        Box::pin(self.detect_freeze(query))
    }

    fn estimate<'a>(
        &'a self,
        from: &'a Address,
        payment: &'a Payment,
        tokens: &'a Tokens,
    ) -> NodeFuture<'a, Estimate> {
        Box::pin(self.simulate_payment(from, payment, tokens))
    }

    fn submit<'a>(&'a self, signed: &'a SignedTx, _since: u64) -> NodeFuture<'a, BroadcastOutcome> {
        Box::pin(self.send(signed))
    }

    fn status<'a>(&'a self, id: &'a Txid, _since: u64) -> NodeFuture<'a, TransactionStatus> {
        Box::pin(self.transaction_status(id))
    }

    fn is_spent<'a>(
        &'a self,
        from: &'a Address,
        spends: &'a Spends,
        height: u64,
    ) -> NodeFuture<'a, Option<String>> {
        Box::pin(async move {
            let Spends::AccountNonce(number) = spends else { return Ok(None) };
            // On-chain nonces are 1 higher than those in the event log, because the account's
            // deployment uses nonce 0.
            let nonce = self.nonce(&self.word(from)?, &at(height)).await?.unwrap_or_default();
            let next = nonce.saturating_sub(1);
            Ok((next > *number).then(|| {
            format!(
                "account nonce {number} of the wallet is used. The account's next nonce is {next}, which \
                 the network counts as {nonce}"
            )
        }))
        })
    }

    fn failure<'a>(&'a self, id: &'a Txid) -> NodeFuture<'a, Option<ExecutionFailure>> {
        Box::pin(self.explain_failure(id))
    }

    fn find_attempt<'a>(
        &'a self,
        query: &'a AttemptQuery,
    ) -> NodeFuture<'a, Option<FoundTransaction>> {
        Box::pin(self.find_signature(query))
    }

    fn on_chain_balances<'a>(
        &'a self,
        scope: ScanScope<'a>,
    ) -> NodeFuture<'a, Option<OnChainBalances>> {
        Box::pin(self.balances(scope))
    }

    fn balances_progress(&self) -> NodeFuture<'_, Option<u8>> {
        self.progress.response()
    }
}
