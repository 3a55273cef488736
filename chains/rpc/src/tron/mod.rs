//! The [`ChainNode`] client for Tron, over java-tron's HTTP API. It reports only solidified (final)
//! blocks, so they are never reorged.
//!
//! Tron has no account nonces: each transaction references a recent block and has an expiry.
//! Contract execution is paid for in *energy*. The transaction parameters therefore consist of the
//! latest final block and the energy price.

mod account;
mod block;
mod energy;
mod failure;
mod inspection;
mod internal;
mod probe;
mod submission;

use crate::{
    BroadcastOutcome, ChainNode, Endpoint, ExecutionFailure, FreezeQuery, MissingCall, NodeError,
    ScanScope, TokenInspection, TransactionStatus,
    port::{IsOurs, OnChainBalances, ScannedBlock},
    progress::ScanProgress,
    transport::{ChainIdCheck, RpcStyle, Transport},
    unlogged::{AttemptQuery, FoundTransaction},
};
use async_trait::async_trait;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use strongroom_chains::{self as chains, Estimate, Payment, SignedTx, tron::TronTxParams};
use strongroom_domain::{
    Address, BlockHash, Bytes, Network, Priority, Timestamp, Token, Tokens, Txid, deposit::BlockRef,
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

#[async_trait]
impl ChainNode for TronNode {
    async fn probe(&self, _: &BlockRef) -> Vec<MissingCall> {
        crate::probe::methods(&self.rpc, probe::METHODS, json!({})).await
    }

    async fn version(&self) -> Result<Option<String>, NodeError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Info {
            config_node_info: Settings,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Settings {
            code_version: Option<String>,
        }
        let info: Info = self.query("wallet/getnodeinfo", json!({})).await?;
        Ok(info.config_node_info.code_version)
    }

    async fn tip(&self) -> Result<BlockRef, NodeError> {
        Ok(self.last_block().await?.at())
    }

    async fn block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError> {
        Ok(self.block_ref(height).await?.map(|block| block.hash))
    }

    async fn block(
        &self,
        height: u64,
        tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        self.incoming_payments(height, tokens, is_ours).await
    }

    async fn finalized_time(&self) -> Result<Option<Timestamp>, NodeError> {
        let time_ms = self.last_block().await?.time_ms();
        Ok(Some(Timestamp::from_micros(time_ms.saturating_mul(1_000))))
    }

    async fn tx_params(&self, _priority: Priority) -> Result<chains::TxParams, NodeError> {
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
    }

    async fn has_code(&self, account: &Address) -> Result<bool, NodeError> {
        self.is_contract(account).await
    }

    async fn inspect_token(&self, token: &Token) -> Result<TokenInspection, NodeError> {
        self.inspect(token).await
    }

    async fn unsupported_reason(&self, token: &Token) -> Result<Option<&'static str>, NodeError> {
        self.detect_rebasing(token.id.contract()).await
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
        self.estimate_payment(from, payment, tokens).await
    }

    fn has_energy(&self) -> bool {
        true
    }

    async fn required_energy(
        &self,
        signed: &SignedTx,
        from: &Address,
        payment: &Payment,
        tokens: &Tokens,
    ) -> Result<u64, NodeError> {
        if !self.can_wait_for_energy(signed).await? {
            return Ok(0);
        }
        Ok(match self.simulate_payment(from, payment, tokens).await? {
            Estimate::Succeeds { gas } => gas,
            Estimate::Fails { .. } => 0,
        })
    }

    async fn available_energy(&self, account: &Address) -> Result<u64, NodeError> {
        self.unused_energy(account).await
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

    async fn failure(&self, id: &Txid) -> Result<Option<ExecutionFailure>, NodeError> {
        self.explain_failure(id).await
    }

    async fn find_attempt(
        &self,
        query: &AttemptQuery,
    ) -> Result<Option<FoundTransaction>, NodeError> {
        let Some(id) = &query.id else { return Ok(None) };
        let sent: Option<Value> =
            self.find("wallet/gettransactionbyid", json!({ "value": id })).await?;
        let digits = sent.as_ref().and_then(|sent| sent.pointer("/signature/0")?.as_str());
        Ok(digits.and_then(FoundTransaction::from_signature))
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
