//! The [`ChainNode`] client for EVM networks, over JSON-RPC (EIP-1474). It doesn't use the node's
//! accounts.

mod balances;
mod block;
mod call;
mod deposits;
mod failure;
mod fees;
mod inspection;
mod nonce;
mod payment;
mod probe;
mod quantity;
mod rejection;
mod safe;
mod token;
mod trace;

use crate::{
    BroadcastOutcome, ChainNode, Endpoint, ExecutionFailure, FreezeQuery, IsOurs, MissingCall,
    NodeError, OnChainBalances, RejectionReason, ScanScope, TokenInspection, TransactionStatus,
    error::ResponseError,
    hash::Hash,
    port,
    progress::ScanProgress,
    transport::{ChainIdCheck, RpcStyle, Transport},
    unlogged::{AttemptQuery, FoundTransaction},
    verdict::interpret,
};
use alloy_primitives::U64;
use async_trait::async_trait;
use block::{Block, Outcome, Receipt};
use quantity::Quantity;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use strongroom_chains::{
    self as chains, Estimate, Payment, SignedTx,
    ethereum::{
        Chain,
        safe::{PinnedContract, SafeTx},
    },
};
use strongroom_domain::{
    Address, Amount, AssetAmounts, BlockHash, Bytes, Intent, Priority, Spends, Token, Tokens, Txid,
    deposit::BlockRef, transfer::SignedAttempt,
};
use trace::TraceBreaker;

const BY_NUMBER: &str = "eth_getBlockByNumber";
const RECEIPT: &str = "eth_getTransactionReceipt";

/// A JSON-RPC client for a node of Ethereum or another EVM network.
pub struct EthereumNode {
    rpc: Transport,
    chain: Chain,
    /// See [`NodeConfig::traces`](crate::NodeConfig::traces).
    traces: bool,
    trace_breaker: TraceBreaker,
    /// The progress of [`ChainNode::on_chain_balances`].
    progress: ScanProgress,
}

impl EthereumNode {
    /// Creates the client without connecting, so that the server can start while the node is down.
    pub fn new(endpoint: Endpoint, chain: Chain) -> Result<Self, NodeError> {
        let chain_id_check = ChainIdCheck {
            method: "eth_chainId",
            params: json!([]),
            read: |response| quantity::parse(response.as_str()?).map(|id| id.to_string()),
            expected: chain.id.to_string(),
        };
        let checks = [chain_id_check].into_iter().chain(fees::fee_model_check(chain.network));
        let traces = endpoint.traces;
        let rpc = Transport::new(endpoint, RpcStyle::JsonRpc("2.0"), checks.collect())?;
        let trace_breaker = TraceBreaker::default();
        Ok(Self { rpc, chain, traces, trace_breaker, progress: ScanProgress::default() })
    }

    /// Returns the `latest` block, which is not yet finalized.
    pub async fn tip(&self) -> Result<BlockRef, NodeError> {
        let missing = || self.rpc.malformed(BY_NUMBER, "there is no latest block");
        self.header(json!("latest")).await?.ok_or_else(missing)
    }

    /// Returns the hash of the best chain's block at `height`, or `None` above the tip.
    pub async fn block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError> {
        Ok(self.header(json!(U64::from(height))).await?.map(|tip| tip.hash))
    }

    /// Returns the account's balance in wei as of the block at `height`.
    pub async fn balance(&self, account: &Address, height: u64) -> Result<u128, NodeError> {
        let Quantity(wei) =
            self.rpc.request("eth_getBalance", json!([account, U64::from(height)])).await?;
        Ok(wei)
    }

    /// Returns a transaction's status. See [`ChainNode::status`].
    ///
    /// No starting height is needed, because EVM nodes index transactions. Nodes that prune the
    /// index report old ones as unknown (geth after 2,350,000 blocks).
    pub async fn transaction_status(&self, id: &Txid) -> Result<TransactionStatus, NodeError> {
        #[derive(Deserialize)]
        struct Response {
            #[serde(rename = "blockHash")]
            block: Option<Hash<BlockHash>>,
            #[serde(flatten)]
            call: token::TokenCall,
        }
        const METHOD: &str = "eth_getTransactionByHash";
        let transaction: Option<Response> =
            self.rpc.request(METHOD, json!([format!("0x{id}")])).await?;
        let Some(Response { block, call }) = transaction else {
            return Ok(TransactionStatus::Unknown);
        };
        // A reorg can happen between these calls. If the responses are inconsistent, the
        // transaction doesn't count as confirmed.
        let receipt: Option<Receipt> = match block {
            Some(_) => self.rpc.request(RECEIPT, json!([format!("0x{id}")])).await?,
            None => None,
        };
        let Some(receipt) = receipt else { return Ok(TransactionStatus::InMempool) };
        let malformed =
            |reason: ResponseError| self.rpc.malformed(RECEIPT, &format!("{id}: {reason}"));
        let succeeded = receipt.succeeded(id).map_err(malformed)?
            && call.has_moved(self.chain.network, &receipt.outcome.logs).map_err(malformed)?;
        let cost = self.cost(&receipt).await?;
        let at = receipt.at();
        let tip = self.tip_above(&at, id).await?;
        Ok(TransactionStatus::in_block(at, tip, succeeded, Some(cost)))
    }

    /// Returns the tip's height, provided that the block `at` of transaction `id` is still on the chain.
    async fn tip_above(&self, at: &BlockRef, id: &Txid) -> Result<u64, NodeError> {
        let tip = self.tip().await?.height;
        if tip < at.height || self.block_hash(at.height).await?.as_ref() != Some(&at.hash) {
            return Err(self
                .rpc
                .unavailable(format!("its chain changed during a search for {id}")));
        }
        Ok(tip)
    }

    /// Broadcasts a signed transaction. See [`ChainNode::submit`].
    pub async fn submit(&self, signed: &SignedTx) -> Result<BroadcastOutcome, NodeError> {
        const METHOD: &str = "eth_sendRawTransaction";
        let raw = format!("0x{}", signed.raw);
        let submission = match self.rpc.request_once(METHOD, json!([raw]), None).await {
            Ok(Hash(id)) => return self.rpc.accepted(METHOD, &id, signed),
            Err(error) => interpret(error, rejection::verdict)?,
        };
        // "Nonce too low" is also the error for resubmitting a confirmed transaction.
        let is_confirmed = submission.is_rejected_as(RejectionReason::Superseded)
            && self.transaction_status(&signed.id).await? != TransactionStatus::Unknown;
        Ok(if is_confirmed { BroadcastOutcome::AlreadyKnown } else { submission })
    }

    async fn code(&self, account: &str) -> Result<alloy_primitives::Bytes, NodeError> {
        self.rpc.request("eth_getCode", json!([account, "latest"])).await
    }

    async fn header(&self, block: Value) -> Result<Option<BlockRef>, NodeError> {
        #[derive(Deserialize)]
        struct Header {
            number: Quantity<u64>,
            hash: Hash<BlockHash>,
        }
        let header: Option<Header> = self.rpc.request(BY_NUMBER, json!([block, false])).await?;
        Ok(header.map(|header| BlockRef { height: header.number.0, hash: header.hash.0 }))
    }

    /// Fetches the best chain's block at `height`, with full transactions.
    async fn full_block(&self, height: u64) -> Result<Option<Block>, NodeError> {
        let block: Option<Block> =
            self.rpc.request(BY_NUMBER, json!([U64::from(height), true])).await?;
        if let Some(Block { number: Quantity(number), .. }) = block {
            self.rpc.expect_height(BY_NUMBER, height, number)?;
        }
        Ok(block)
    }

    /// Takes a transaction's receipt from the prefetched `outcomes`, or else fetches it. Returns
    /// `None` if the node has no receipt for it in `block`.
    async fn outcome(
        &self,
        id: &Txid,
        block: &Block,
        outcomes: &mut BTreeMap<Txid, Outcome>,
    ) -> Result<Option<Outcome>, NodeError> {
        let outcome = match outcomes.remove(id) {
            Some(outcome) => Some(outcome),
            None => self.rpc.request(RECEIPT, json!([format!("0x{id}")])).await?,
        };
        Ok(outcome.filter(|outcome| outcome.is_of(id, &block.hash.0)))
    }

    /// Returns the total fee of one of our transactions, in wei.
    async fn cost(&self, receipt: &Receipt) -> Result<Amount, NodeError> {
        let too_high = || format!("{}: the fee exceeds 128 bits", receipt.outcome.id());
        let fee = receipt.fee().ok_or_else(|| self.rpc.malformed(RECEIPT, &too_high()))?;
        let operator_fee = fees::paid_operator_fee(self, receipt.gas_used.0, receipt.at().height);
        Ok(Amount::new(fee.saturating_add(operator_fee.await?)))
    }

    /// Prefetches a block's receipts, by txid. `eth_getLogs` would return less data, but its
    /// completeness can't be checked.
    ///
    /// This is best effort: some nodes lack the method, reject or never finish long responses, or
    /// omit the last transaction. The caller fetches missing receipts individually. A rate limit is
    /// an error, because that would multiply the requests.
    async fn outcomes(&self, height: u64) -> Result<BTreeMap<Txid, Outcome>, NodeError> {
        let request = json!([U64::from(height)]);
        let outcomes: Option<Vec<Outcome>> =
            match self.rpc.request("eth_getBlockReceipts", request).await {
                Err(
                    error @ (NodeError::WrongChain { .. }
                    | NodeError::Unavailable { is_rate_limited: true, .. }),
                ) => return Err(error),
                response => response.unwrap_or_default(),
            };
        let outcomes = outcomes.unwrap_or_default().into_iter();
        Ok(outcomes.map(|outcome| (outcome.id().clone(), outcome)).collect())
    }
}

#[async_trait]
impl ChainNode for EthereumNode {
    async fn probe(&self, at: &BlockRef) -> Vec<MissingCall> {
        probe::missing_calls(&self.rpc, at, self.traces).await
    }

    async fn version(&self) -> Result<Option<String>, NodeError> {
        self.rpc.request("web3_clientVersion", json!([])).await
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
        tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<port::ScannedBlock>, NodeError> {
        self.incoming_payments(height, tokens, is_ours).await
    }

    async fn tx_params(&self, priority: Priority) -> Result<chains::TxParams, NodeError> {
        Ok(chains::TxParams::new(&self.fee_suggestion(priority).await?))
    }

    /// An account with delegated code (EIP-7702) counts too.
    async fn has_code(&self, account: &Address) -> Result<bool, NodeError> {
        Ok(!self.code(account.as_str()).await?.is_empty())
    }

    async fn missing_safe_contract(&self) -> Result<Option<PinnedContract>, NodeError> {
        self.missing_pinned_contract().await
    }

    async fn is_safe_deployed(&self, safe: &Address) -> Result<bool, NodeError> {
        self.is_canonical_safe(safe).await
    }

    async fn safe_nonce(&self, safe: &Address) -> Result<Option<u64>, NodeError> {
        self.next_safe_nonce(safe.as_str()).await
    }

    async fn estimate_submission(
        &self,
        caller: &Address,
        contract: &Address,
        data: &Bytes,
    ) -> Result<Estimate, NodeError> {
        self.simulate_submission(caller, contract, data).await
    }

    async fn attempt_status(
        &self,
        attempt: &SignedAttempt,
        _since: u64,
    ) -> Result<TransactionStatus, NodeError> {
        match SafeTx::parse(&attempt.authorized.unsigned) {
            Ok(unsigned) => self.safe_status(&unsigned).await,
            Err(_) => self.transaction_status(&attempt.signed.transaction).await,
        }
    }

    async fn inspect_token(&self, token: &Token) -> Result<TokenInspection, NodeError> {
        self.inspect(token).await
    }

    async fn unsupported_reason(&self, token: &Token) -> Result<Option<&'static str>, NodeError> {
        token::unsupported_reason(self, token).await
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

    async fn estimate_call(
        &self,
        caller: &Address,
        intent: &Intent,
        tokens: &Tokens,
    ) -> Result<Estimate, NodeError> {
        self.simulate_intent(caller, intent, tokens).await
    }

    async fn tokens_spent(
        &self,
        caller: &Address,
        id: &Txid,
        block: &BlockRef,
        tokens: &Tokens,
    ) -> Result<Option<AssetAmounts>, NodeError> {
        self.tokens_spent_by_call(caller, id, block, tokens).await
    }

    async fn simulate(&self, _: &Bytes) -> Result<Estimate, NodeError> {
        // `estimate` is the only check on this network.
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn submit(&self, signed: &SignedTx, _since: u64) -> Result<BroadcastOutcome, NodeError> {
        Self::submit(self, signed).await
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
        let Spends::AccountNonce(nonce) = spends else { return Ok(None) };
        let request = json!([from, U64::from(height)]);
        let Quantity::<u64>(next) = self.rpc.request("eth_getTransactionCount", request).await?;
        let used = format!("account nonce {nonce} of the wallet is used");
        Ok((next > *nonce).then(|| format!("{used}. The account's next nonce is {next}")))
    }

    async fn failure(&self, id: &Txid) -> Result<Option<ExecutionFailure>, NodeError> {
        self.explain_failure(id).await
    }

    async fn find_attempt(
        &self,
        query: &AttemptQuery,
    ) -> Result<Option<FoundTransaction>, NodeError> {
        // Only a Safe's transaction has an ID that doesn't depend on its signatures.
        if query.id.is_some() {
            self.find_execution(query).await
        } else {
            self.find_by_nonce(query).await
        }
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
