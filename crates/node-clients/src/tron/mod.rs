//! Client of a Tron node's HTTP API. Believes only blocks that the network can't replace any more, which Tron
//! calls solidified, so nothing that it reports is undone.
//!
//! Transactions on Tron have no account nonce. Each names a recent block, and expires. The work of a token's contract
//! is paid as *energy*. So a quote, from which transactions are planned, has the last block and the price of energy.

mod account;
mod block;
mod submission;

use std::sync::Arc;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use strongroom_chains::tron::Quote;
use strongroom_chains::{self as chains, Estimate, Payment, SignedTx};
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::{Address, Network, Timestamp, Token, Tokens};

use crate::identity::ChainIdentity;
use crate::port::{Answer, Block, Holdings, IsOurs};
use crate::progress::ScanProgress;
use crate::transport::{Repeat, Transport};
use crate::{ChainNode, ConnectError, Endpoint, Items, NodeError, Submission, TransactionStatus};

pub struct TronNode {
    http: Transport,
    network: Network,
    identity: ChainIdentity,
    /// The progress of [`ChainNode::holdings`].
    progress: ScanProgress,
}

pub(crate) fn connect(
    network: Network,
    endpoint: Endpoint,
) -> Result<Arc<dyn ChainNode>, ConnectError> {
    Ok(Arc::new(TronNode::new(endpoint, network)?))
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
    /// Doesn't connect yet, so that the server can start while its node is down.
    pub fn new(endpoint: Endpoint, network: Network) -> Result<Self, NodeError> {
        let http = Transport::plain(endpoint)?;
        let identity = ChainIdentity::default();
        Ok(Self { http, network, identity, progress: ScanProgress::default() })
    }

    /// The CAIP-2 id has the last 4 bytes of the first block's id, as a number.
    async fn ensure_chain(&self) -> Result<(), NodeError> {
        if self.identity.is_checked() {
            return Ok(());
        }
        let first = json!({ "num": 0 });
        let first: Value = self.http.call(block::BY_NUMBER, first, Repeat::Idempotent).await?;
        let block_id = first.get("blockID").and_then(Value::as_str).unwrap_or_default();
        let reference = self.network.reference();
        let expected = reference.parse::<u32>().map(|number| format!("{number:08x}"));
        if !expected.as_ref().is_ok_and(|end| block_id.ends_with(end.as_str())) {
            return Err(NodeError::WrongChain {
                node: self.http.name().to_owned(),
                expected: format!("a first block that ends with {}", expected.unwrap_or_default()),
                actual: block_id.to_owned(),
            });
        }
        self.identity.confirm();
        Ok(())
    }

    /// Calls a method that is safe to repeat, after checking the node's chain. The chain is checked again after an
    /// outage, because another node may answer then. Errors have their own form here, with HTTP 200.
    async fn ask<T: DeserializeOwned>(&self, method: &str, params: Value) -> Result<T, NodeError> {
        self.ensure_chain().await?;
        let answer = self.http.call(method, params, Repeat::Idempotent).await;
        let answer: Value = self.identity.observe(answer)?;
        if let Some(error) = answer.get("Error") {
            return Err(self.http.unavailable(format!("it can't answer {method}: {error}")));
        }
        serde_json::from_value(answer)
            .map_err(|error| self.http.malformed(method, &error.to_string()))
    }

    async fn current_quote(&self) -> Result<Quote, NodeError> {
        let last = self.last_block().await?;
        let parameters: Parameters = self.ask("wallet/getchainparameters", json!({})).await?;
        let price =
            parameters.chain_parameter.iter().find(|parameter| parameter.key == "getEnergyFee");
        let price = price.and_then(|parameter| u64::try_from(parameter.value?).ok());
        let missing = || self.http.unavailable("it doesn't know the price of energy");
        let energy_price = price.ok_or_else(missing)?;
        Ok(Quote { block: last.id().to_owned(), time_ms: last.time_ms(), energy_price })
    }
}

impl ChainNode for TronNode {
    fn tip(&self) -> Answer<'_, BlockRef> {
        Box::pin(async move { Ok(self.last_block().await?.at()) })
    }

    fn block_hash(&self, height: u64) -> Answer<'_, Option<String>> {
        Box::pin(async move { Ok(self.block_at(height).await?.map(|response| response.at().hash)) })
    }

    fn block<'a>(
        &'a self,
        height: u64,
        tokens: &'a Tokens,
        is_ours: IsOurs<'a>,
    ) -> Answer<'a, Option<Block>> {
        Box::pin(self.payments_to_us(height, tokens, is_ours))
    }

    fn final_time(&self) -> Answer<'_, Option<Timestamp>> {
        Box::pin(async move {
            let time_ms = self.last_block().await?.time_ms();
            Ok(Some(Timestamp::from_micros(time_ms.saturating_mul(1_000))))
        })
    }

    fn quote(&self, _within: u16) -> Answer<'_, chains::Quote> {
        Box::pin(async move { Ok(chains::Quote::new(&self.current_quote().await?)) })
    }

    fn has_code<'a>(&'a self, account: &'a Address) -> Answer<'a, bool> {
        Box::pin(self.is_contract(account))
    }

    fn why_unsupported<'a>(&'a self, token: &'a Token) -> Answer<'a, Option<&'static str>> {
        Box::pin(self.has_shares(token.id.contract()))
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

    fn holdings<'a>(
        &'a self,
        addresses: &'a [Address],
        tokens: &'a Tokens,
        _items: &'a Items,
        _height: u64,
    ) -> Answer<'a, Option<Holdings>> {
        Box::pin(self.balances(addresses, tokens))
    }

    fn holdings_progress(&self) -> Answer<'_, Option<u8>> {
        self.progress.answer()
    }
}
