//! The [`ChainNode`] client for Tron, over java-tron's HTTP API. It reports only solidified (final)
//! blocks, so they are never reorged.
//!
//! Tron has no account nonces: each transaction references a recent block and has an expiry.
//! Contract execution is paid for in *energy*. The transaction parameters therefore consist of the
//! latest final block and the energy price.

mod account;
mod block;
mod failure;
mod inspection;
mod internal;
mod submission;

use crate::{
    BroadcastOutcome, ChainNode, Endpoint, ExecutionFailure, FreezeQuery, NodeError, ScanScope,
    TokenInspection, TransactionStatus,
    port::{IsOurs, NodeFuture, OnChainBalances, ScannedBlock},
    progress::ScanProgress,
    transport::{ChainIdCheck, RpcStyle, Transport},
    unlogged::{AttemptQuery, FoundTransaction},
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use strongroom_chains::{self as chains, Estimate, Payment, SignedTx, tron::TronTxParams};
use strongroom_domain::{
    Address, BlockHash, Network, Priority, Timestamp, Token, Tokens, Txid, deposit::BlockRef,
};

/// An HTTP client for a Tron node.
pub struct TronNode {
    rpc: Transport,
    network: Network,
    /// See [`NodeConfig::traces`](crate::NodeConfig::traces).
    traces: bool,
    /// The progress of [`ChainNode::on_chain_balances`].
    progress: ScanProgress,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Parameters {
    chain_parameter: Vec<Parameter>,
}

#[derive(Deserialize)]
struct Parameter {
    key: String,
    value: Option<i64>,
}

impl TronNode {
    /// Creates the client without connecting, so that the server can start while the node is down.
    pub fn new(endpoint: Endpoint, network: Network) -> Result<Self, NodeError> {
        // The CAIP-2 reference is the last 4 bytes of the genesis block's ID, in decimal.
        let chain_id_check = ChainIdCheck {
            method: block::BY_NUMBER,
            params: json!({ "num": 0 }),
            read: |block| {
                let id = block.get("blockID")?.as_str()?;
                Some(u32::from_str_radix(id.get(56..)?, 16).ok()?.to_string())
            },
            expected: network.reference().to_owned(),
        };
        let traces = endpoint.traces;
        let rpc = Transport::new(endpoint, RpcStyle::Post, vec![chain_id_check])?;
        Ok(Self { rpc, network, traces, progress: ScanProgress::default() })
    }

    /// Calls an idempotent method. Tron reports errors with HTTP 200 and an `Error` field.
    async fn query<T: DeserializeOwned>(
        &self,
        method: &str,
        params: Value,
    ) -> Result<T, NodeError> {
        let response: Value = self.rpc.request(method, params).await?;
        if let Some(error) = response.get("Error") {
            return Err(self.rpc.unavailable(format!("it can't respond to {method}: {error}")));
        }
        // This would pass for a failed simulation.
        if response.pointer("/result/code").is_some_and(|code| code == "SERVER_BUSY") {
            return Err(self.rpc.unavailable(format!("it is too busy to respond to {method}")));
        }
        serde_json::from_value(response)
            .map_err(|error| self.rpc.malformed(method, &error.to_string()))
    }
}

impl ChainNode for TronNode {
    fn tip(&self) -> NodeFuture<'_, BlockRef> {
        Box::pin(async move { Ok(self.last_block().await?.at()) })
    }

    fn block_hash(&self, height: u64) -> NodeFuture<'_, Option<BlockHash>> {
        Box::pin(async move { Ok(self.block_ref(height).await?.map(|block| block.hash)) })
    }

    fn block<'a>(
        &'a self,
        height: u64,
        tokens: &'a Tokens,
        is_ours: IsOurs<'a>,
    ) -> NodeFuture<'a, Option<ScannedBlock>> {
        Box::pin(self.incoming_payments(height, tokens, is_ours))
    }

    fn finalized_time(&self) -> NodeFuture<'_, Option<Timestamp>> {
        Box::pin(async move {
            let time_ms = self.last_block().await?.time_ms();
            Ok(Some(Timestamp::from_micros(time_ms.saturating_mul(1_000))))
        })
    }

    fn tx_params(&self, _priority: Priority) -> NodeFuture<'_, chains::TxParams> {
        Box::pin(async move {
            let last = self.last_block().await?;
            let parameters: Parameters = self.query("wallet/getchainparameters", json!({})).await?;
            let price =
                parameters.chain_parameter.iter().find(|parameter| parameter.key == "getEnergyFee");
            let price = price.and_then(|parameter| u64::try_from(parameter.value?).ok());
            let missing = || self.rpc.unavailable("it doesn't know the price of energy");
            let energy_price = price.ok_or_else(missing)?;
            let tx_params =
                TronTxParams { block: last.id().clone(), time_ms: last.time_ms(), energy_price };
            Ok(chains::TxParams::new(&tx_params))
        })
    }

    fn has_code<'a>(&'a self, account: &'a Address) -> NodeFuture<'a, bool> {
        Box::pin(self.is_contract(account))
    }

    fn inspect_token<'a>(&'a self, token: &'a Token) -> NodeFuture<'a, TokenInspection> {
        Box::pin(self.inspect(token))
    }

    fn unsupported_reason<'a>(&'a self, token: &'a Token) -> NodeFuture<'a, Option<&'static str>> {
        Box::pin(self.detect_rebasing(token.id.contract()))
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
        Box::pin(self.estimate_payment(from, payment, tokens))
    }

    fn submit<'a>(&'a self, signed: &'a SignedTx, _since: u64) -> NodeFuture<'a, BroadcastOutcome> {
        Box::pin(self.send(signed))
    }

    fn status<'a>(&'a self, id: &'a Txid, _since: u64) -> NodeFuture<'a, TransactionStatus> {
        Box::pin(self.transaction_status(id))
    }

    fn failure<'a>(&'a self, id: &'a Txid) -> NodeFuture<'a, Option<ExecutionFailure>> {
        Box::pin(self.explain_failure(id))
    }

    fn find_attempt<'a>(
        &'a self,
        query: &'a AttemptQuery,
    ) -> NodeFuture<'a, Option<FoundTransaction>> {
        Box::pin(async move {
            let Some(id) = &query.id else { return Ok(None) };
            let sent: Option<Value> =
                self.find("wallet/gettransactionbyid", json!({ "value": id })).await?;
            let digits = sent.as_ref().and_then(|sent| sent.pointer("/signature/0")?.as_str());
            Ok(digits.and_then(FoundTransaction::from_signature))
        })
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
