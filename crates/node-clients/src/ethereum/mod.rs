//! Client of an Ethereum node's JSON-RPC (EIP-1474). Doesn't need the node's accounts.
//!
//! Recognises native coins that a transaction pays directly, and tokens that contracts log. Doesn't
//! recognise native coins that a contract pays.

mod block;
mod fees;
mod payment;
mod quantity;
mod rejection;
mod token;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_chains::ethereum::{Chain, Quote};
use strongroom_chains::{self as chains, Estimate, Payment, SignedTx};
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::{Address, Amount, Network, Spends, Token, Tokens};

use crate::hash::Hash;
use crate::identity::ChainIdentity;
use crate::port;
use crate::progress::ScanProgress;
use crate::transport::{Repeat, Transport};
use crate::{
    Answer, ChainNode, ConnectError, Endpoint, Holdings, Inclusion, IsOurs, Items, NodeError,
    Submission, TransactionStatus,
};

use block::Outcome;
pub use block::{Block, Receipt, Transaction};
use quantity::Quantity;
use token::PaymentCollector;

/// The state of the chain to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateAt {
    /// After the last block.
    Latest,
    /// After the last block and the account's pending transactions.
    Pending,
    /// After the block at this height of the best chain.
    Height(u64),
}

impl StateAt {
    fn tag(self) -> String {
        match self {
            Self::Latest => "latest".to_owned(),
            Self::Pending => "pending".to_owned(),
            Self::Height(height) => quantity::hex(height),
        }
    }
}

pub struct EthereumNode {
    rpc: Transport,
    chain: Chain,
    identity: ChainIdentity,
    /// The progress of [`ChainNode::holdings`].
    progress: ScanProgress,
}

pub(crate) fn connect(
    network: Network,
    endpoint: Endpoint,
) -> Result<Arc<dyn ChainNode>, ConnectError> {
    Ok(Arc::new(EthereumNode::new(endpoint, Chain::of(network)?)?))
}

impl EthereumNode {
    /// Doesn't connect yet, so that the server can start while its node is down.
    pub fn new(endpoint: Endpoint, chain: Chain) -> Result<Self, NodeError> {
        let rpc = Transport::new(endpoint, "2.0")?;
        Ok(Self {
            rpc,
            chain,
            identity: ChainIdentity::default(),
            progress: ScanProgress::default(),
        })
    }

    /// Checks the node's chain id. Every other method does it too, once and after every outage.
    /// Call this when the server starts, to refuse a wrong node early.
    pub async fn check_chain(&self) -> Result<(), NodeError> {
        let Quantity(chain_id) =
            self.rpc.call("eth_chainId", json!([]), Repeat::Idempotent).await?;
        if chain_id != u128::from(self.chain.id) {
            return Err(NodeError::WrongChain {
                node: self.rpc.name().to_owned(),
                expected: self.chain.id.to_string(),
                actual: chain_id.to_string(),
            });
        }
        self.identity.confirm();
        Ok(())
    }

    /// The last block of the best chain. It isn't final yet.
    pub async fn tip(&self) -> Result<BlockRef, NodeError> {
        self.header("latest".into())
            .await?
            .ok_or_else(|| self.rpc.malformed("eth_getBlockByNumber", "there is no latest block"))
    }

    /// The hash of the block at this height of the best chain. `None` above the tip.
    pub async fn block_hash(&self, height: u64) -> Result<Option<String>, NodeError> {
        Ok(self.header(quantity::hex(height)).await?.map(|tip| tip.hash))
    }

    /// The block at this height with its transactions. `None` above the tip. After a
    /// reorganisation, `previous` differs from the hash of the previous block that the caller has
    /// read.
    pub async fn block(&self, height: u64) -> Result<Option<Block>, NodeError> {
        const METHOD: &str = "eth_getBlockByNumber";
        let response: Option<block::Response> =
            self.ask(METHOD, json!([quantity::hex(height), true])).await?;
        let Some(response) = response else { return Ok(None) };
        let block = block::read(response, self.chain.network)
            .map_err(|reason| self.rpc.malformed(METHOD, &reason))?;
        if block.height != height {
            let reason = format!(
                "asked for the block at height {height}, but the answer has height {}",
                block.height
            );
            return Err(self.rpc.malformed(METHOD, &reason));
        }
        Ok(Some(block))
    }

    /// The receipt of a transaction. `None` if it is in no block.
    pub async fn receipt(&self, id: &str) -> Result<Option<Receipt>, NodeError> {
        Ok(self.receipt_with_logs(id).await?.map(|(receipt, _)| receipt))
    }

    /// The receipt, and the events that contracts logged.
    async fn receipt_with_logs(
        &self,
        id: &str,
    ) -> Result<Option<(Receipt, Vec<token::Log>)>, NodeError> {
        const METHOD: &str = "eth_getTransactionReceipt";
        let response: Option<block::ReceiptResponse> =
            self.ask(METHOD, json!([format!("0x{id}")])).await?;
        let read = |response: block::ReceiptResponse| {
            block::read_receipt(&response, id).map(|receipt| (receipt, response.logs))
        };
        response.map(read).transpose().map_err(|reason| self.rpc.malformed(METHOD, &reason))
    }

    /// The nonce of the account's next transaction.
    pub async fn account_nonce(&self, account: &Address, at: StateAt) -> Result<u64, NodeError> {
        const METHOD: &str = "eth_getTransactionCount";
        let Quantity(count) = self.ask(METHOD, json!([account, at.tag()])).await?;
        u64::try_from(count).map_err(|_| self.rpc.malformed(METHOD, "more than 64 bits"))
    }

    /// The account's balance in wei.
    pub async fn balance(&self, account: &Address, at: StateAt) -> Result<u128, NodeError> {
        let Quantity(wei) = self.ask("eth_getBalance", json!([account, at.tag()])).await?;
        Ok(wei)
    }

    /// The current fees for a confirmation in one of the next blocks.
    pub async fn fee_suggestion(&self) -> Result<Quote, NodeError> {
        fees::suggestion(self).await
    }

    /// See [`ChainNode::status`]. Needs no height to search from, because Ethereum nodes index
    /// transactions. Nodes that prune their index forget old ones (geth after 2 350 000 blocks).
    pub async fn transaction_status(&self, id: &str) -> Result<TransactionStatus, NodeError> {
        #[derive(Deserialize)]
        struct Response {
            #[serde(rename = "blockHash")]
            block: Option<Hash>,
            #[serde(flatten)]
            call: token::Call,
        }
        const METHOD: &str = "eth_getTransactionByHash";
        let transaction: Option<Response> = self.ask(METHOD, json!([format!("0x{id}")])).await?;
        let Some(Response { block, call }) = transaction else {
            return Ok(TransactionStatus::Unknown);
        };
        // The chain can change between these calls. If the answers don't match, the transaction
        // doesn't count as confirmed.
        let logged = if block.is_some() { self.receipt_with_logs(id).await? } else { None };
        let Some((receipt, logs)) = logged else { return Ok(TransactionStatus::InMempool) };
        let succeeded = receipt.succeeded
            && call.has_moved(self.chain.network, &logs).map_err(|reason| {
                self.rpc.malformed("eth_getTransactionReceipt", &format!("{id}: {reason}"))
            })?;
        let operator_fee = fees::operator_fee(self, receipt.gas_used).await?;
        let tip = self.tip().await?;
        let on_chain = self.block_hash(receipt.at.height).await?.as_ref() == Some(&receipt.at.hash);
        match tip.height.checked_sub(receipt.at.height) {
            Some(above) if on_chain => Ok(TransactionStatus::InBlock(Inclusion {
                confirmations: above.saturating_add(1),
                succeeded,
                cost: Some(Amount::new(receipt.fee.saturating_add(operator_fee))),
                at: receipt.at,
            })),
            _ => Err(self.rpc.unavailable(format!("its chain changed during a search for {id}"))),
        }
    }

    /// See [`ChainNode::submit`].
    pub async fn submit(&self, signed: &SignedTx) -> Result<Submission, NodeError> {
        const METHOD: &str = "eth_sendRawTransaction";
        self.ensure_chain().await?;
        let raw = format!("0x{}", signed.raw);
        let sent: Result<Hash, NodeError> =
            self.identity.observe(self.rpc.call(METHOD, json!([raw]), Repeat::Never).await);
        match sent {
            Ok(Hash(id)) => self.rpc.accepted(METHOD, &id, signed),
            Err(error) => rejection::interpret(self, error, &signed.id).await,
        }
    }

    async fn header(&self, block: String) -> Result<Option<BlockRef>, NodeError> {
        #[derive(Deserialize)]
        struct Header {
            number: Quantity,
            hash: Hash,
        }
        const METHOD: &str = "eth_getBlockByNumber";
        let header: Option<Header> = self.ask(METHOD, json!([block, false])).await?;
        header
            .map(|Header { number: Quantity(number), hash: Hash(hash) }| {
                match u64::try_from(number) {
                    Ok(height) => Ok(BlockRef { height, hash }),
                    Err(_) => Err(self.rpc.malformed(METHOD, "a height of more than 64 bits")),
                }
            })
            .transpose()
    }

    async fn ensure_chain(&self) -> Result<(), NodeError> {
        if self.identity.is_checked() { Ok(()) } else { self.check_chain().await }
    }

    /// Calls a method that is safe to repeat, after checking the node's chain.
    async fn ask<T: serde::de::DeserializeOwned>(
        &self,
        method: &str,
        params: Value,
    ) -> Result<T, NodeError> {
        self.ensure_chain().await?;
        self.identity.observe(self.rpc.call(method, params, Repeat::Idempotent).await)
    }
}

impl EthereumNode {
    /// Returns only the payments to our addresses. `None` if the node doesn't know the result of a transaction,
    /// because it is behind or the chain has changed.
    async fn payments_to_us(
        &self,
        block: Block,
        tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<port::Block>, NodeError> {
        let Block { height, hash, previous, transactions } = block;
        let network = self.chain.network;
        // Any transaction can contain a payment of a token.
        let has_tokens = tokens.on(network).next().is_some() && !transactions.is_empty();
        let mut outcomes = if has_tokens { self.outcomes(height).await? } else { BTreeMap::new() };
        let mut payments = PaymentCollector::new(network, tokens, is_ours);
        // Nobody has 2^128 wei, so a transaction that wants to move more has failed.
        let possible = transactions.into_iter().filter(|transaction| transaction.value < u128::MAX);
        for transaction in possible {
            let pays_us = payments.is_payment(&transaction);
            if !has_tokens && !pays_us {
                continue;
            }
            let id = &transaction.id;
            let outcome = match outcomes.remove(id) {
                Some(outcome) => Some(outcome),
                None => self.ask("eth_getTransactionReceipt", json!([format!("0x{id}")])).await?,
            };
            let outcome = outcome.filter(|outcome: &Outcome| outcome.is_of(id, &hash));
            let Some(outcome) = outcome else { return Ok(None) };
            payments.add_tokens(id, &outcome.logs);
            if pays_us && outcome.succeeded() {
                payments.add_coins(transaction);
            }
        }
        let previous = (height > 0).then_some(previous);
        let PaymentCollector { arrivals, ignored, .. } = payments;
        Ok(Some(port::Block { at: BlockRef { height, hash }, previous, arrivals, ignored }))
    }

    /// The results of a block's transactions, by their ids. A search for what contracts logged would be shorter, but
    /// nobody could tell whether it is complete.
    ///
    /// Some nodes lack this call, refuse long answers or never end them, or forget the last transaction. The caller
    /// asks for each transaction that is missing here.
    async fn outcomes(&self, height: u64) -> Result<BTreeMap<String, Outcome>, NodeError> {
        let request = json!([quantity::hex(height)]);
        let outcomes: Option<Vec<Outcome>> = match self.ask("eth_getBlockReceipts", request).await {
            Err(error @ NodeError::WrongChain { .. }) => return Err(error),
            answer => answer.unwrap_or_default(),
        };
        let outcomes = outcomes.unwrap_or_default().into_iter();
        Ok(outcomes.map(|outcome| (outcome.id().to_owned(), outcome)).collect())
    }

    async fn balances(
        &self,
        addresses: &[Address],
        tokens: &Tokens,
        items: &Items,
        height: u64,
    ) -> Result<Option<Holdings>, NodeError> {
        let chain_changed = || self.rpc.unavailable("its chain changed while balances were read");
        let hash = self.block_hash(height).await?.ok_or_else(chain_changed)?;
        let network = self.chain.network;
        let at = StateAt::Height(height);
        let fungible: Vec<_> =
            tokens.on(network).filter(|(_, token)| !token.id.is_collection()).collect();
        let mut holdings = Holdings::at(BlockRef { height, hash });
        for (number, address) in addresses.iter().enumerate() {
            self.progress.set(number, addresses.len());
            let coins = Amount::new(self.balance(address, at).await?);
            holdings.add(address, network.native_asset(), Some(coins));
            for (asset, token) in &fungible {
                let balance = token::balance(self, token, None, address, at).await?;
                holdings.add(address, *asset, balance);
            }
            for item in items.get(address).into_iter().flatten() {
                let Some(token) = tokens.get(*item) else { continue };
                let balance = token::balance(self, token, item.item(), address, at).await?;
                holdings.add(address, *item, balance);
            }
        }
        // Balances are read by height, so after a reorganisation some would be of another block.
        if self.block_hash(height).await?.ok_or_else(chain_changed)? != holdings.at.hash {
            return Err(chain_changed());
        }
        Ok(Some(holdings))
    }

    /// Returns a message if a transaction in a block up to `height` has used the nonce.
    async fn is_used(
        &self,
        from: &Address,
        nonce: u64,
        height: u64,
    ) -> Result<Option<String>, NodeError> {
        let next = self.account_nonce(from, StateAt::Height(height)).await?;
        Ok((next > nonce).then(|| {
            format!(
                "account nonce {nonce} of the wallet is used. The account's next nonce is {next}"
            )
        }))
    }
}

impl ChainNode for EthereumNode {
    fn tip(&self) -> Answer<'_, BlockRef> {
        Box::pin(Self::tip(self))
    }

    fn block_hash(&self, height: u64) -> Answer<'_, Option<String>> {
        Box::pin(Self::block_hash(self, height))
    }

    fn block<'a>(
        &'a self,
        height: u64,
        tokens: &'a Tokens,
        is_ours: IsOurs<'a>,
    ) -> Answer<'a, Option<port::Block>> {
        Box::pin(async move {
            match Self::block(self, height).await? {
                Some(block) => self.payments_to_us(block, tokens, is_ours).await,
                None => Ok(None),
            }
        })
    }

    fn quote(&self, _within: u16) -> Answer<'_, chains::Quote> {
        Box::pin(async move { Ok(chains::Quote::new(&self.fee_suggestion().await?)) })
    }

    fn has_code<'a>(&'a self, account: &'a Address) -> Answer<'a, bool> {
        Box::pin(Self::has_code(self, account))
    }

    fn why_unsupported<'a>(&'a self, token: &'a Token) -> Answer<'a, Option<&'static str>> {
        Box::pin(token::why_unsupported(self, token))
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
        Box::pin(Self::submit(self, signed))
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
            Spends::AccountNonce(nonce) => Box::pin(self.is_used(from, *nonce, height)),
            Spends::Coins(_) | Spends::Balance { .. } => Box::pin(async { Ok(None) }),
        }
    }

    fn holdings<'a>(
        &'a self,
        addresses: &'a [Address],
        tokens: &'a Tokens,
        items: &'a Items,
        height: u64,
    ) -> Answer<'a, Option<Holdings>> {
        Box::pin(self.balances(addresses, tokens, items, height))
    }

    fn holdings_progress(&self) -> Answer<'_, Option<u8>> {
        self.progress.answer()
    }
}
