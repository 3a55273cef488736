//! The [`ChainNode`] client for Starknet, over JSON-RPC version 0.8 or later.
//!
//! STRK, the native asset, is an ordinary token contract. Accounts are contracts too, and ours are
//! deployed together with their first payment.

mod account;
mod block;
mod felt;
mod inspection;
mod probe;
mod signature;
mod submission;

use crate::{
    BroadcastOutcome, ChainNode, Endpoint, ExecutionFailure, FreezeQuery, MissingCall, NodeError,
    ScanScope, TokenInspection, TransactionStatus,
    error::absent_if,
    port::{IsOurs, OnChainBalances, ScannedBlock},
    progress::ScanProgress,
    transport::{ChainIdCheck, RpcStyle, Transport},
    unlogged::{AttemptQuery, FoundTransaction},
};
use async_trait::async_trait;
use block::Header;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use strongroom_chains::{self as chains, Estimate, Payment, SignedTx};
use strongroom_domain::{
    Address, BlockHash, Bytes, Network, Priority, Spends, Token, Tokens, Txid, deposit::BlockRef,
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

#[async_trait]
impl ChainNode for StarknetNode {
    async fn probe(&self, _: &BlockRef) -> Vec<MissingCall> {
        crate::probe::methods(&self.rpc, probe::METHODS, json!([])).await
    }

    /// The API has no method for the software, so this is the version of the API.
    async fn version(&self) -> Result<Option<String>, NodeError> {
        let version: String = self.rpc.request("starknet_specVersion", json!([])).await?;
        Ok(Some(format!("rpc/{version}")))
    }

    async fn tip(&self) -> Result<BlockRef, NodeError> {
        Ok(self.last_block().await?.at())
    }

    async fn block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError> {
        Ok(self.header(&at(height)).await?.map(|header| header.at().hash))
    }

    async fn block(
        &self,
        height: u64,
        tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        self.incoming_payments(height, tokens, is_ours).await
    }

    async fn tx_params(&self, _priority: Priority) -> Result<chains::TxParams, NodeError> {
        let prices = self.last_block().await?.prices();
        let unknown = || self.rpc.unavailable("it reports no valid gas prices");
        Ok(chains::TxParams::new(&prices.ok_or_else(unknown)?))
    }

    async fn missing_account_class(&self) -> Result<Option<String>, NodeError> {
        self.undeclared_account_class().await
    }

    async fn inspect_token(&self, token: &Token) -> Result<TokenInspection, NodeError> {
        self.inspect(token).await
    }

    async fn is_frozen(&self, query: FreezeQuery<'_>) -> Result<bool, NodeError> {
        self.detect_freeze(query).await
    }

    async fn estimate(
        &self,
        from: &Address,
        payment: &Payment,
        tokens: &Tokens,
    ) -> Result<Estimate, NodeError> {
        self.simulate_payment(from, payment, tokens).await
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
        from: &Address,
        spends: &Spends,
        height: u64,
    ) -> Result<Option<String>, NodeError> {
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
    }

    async fn failure(&self, id: &Txid) -> Result<Option<ExecutionFailure>, NodeError> {
        self.explain_failure(id).await
    }

    async fn find_attempt(
        &self,
        query: &AttemptQuery,
    ) -> Result<Option<FoundTransaction>, NodeError> {
        self.find_signature(query).await
    }

    async fn on_chain_balances(
        &self,
        scope: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        self.balances(scope).await
    }

    async fn balances_progress(&self) -> Result<Option<u8>, NodeError> {
        Ok(Some(self.progress.percent()))
    }
}
