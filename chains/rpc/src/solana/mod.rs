//! The [`ChainNode`] client for Solana, over JSON-RPC. It reports only finalized blocks and
//! confirmations, so they are never reorged.
//!
//! Heights are slot numbers. A skipped slot is presented as an empty block with the hash of the
//! preceding block.
//!
//! Each of our payments creates an account that is unique to its transfer, the *receipt* (unrelated
//! to event log receipts). An account can't be created twice, so only one of a transfer's attempts
//! can succeed.

mod account;
mod block;
mod failure;
mod probe;
mod receipt;
mod submission;

use crate::{
    BroadcastOutcome, ChainNode, Endpoint, ExecutionFailure, FreezeQuery, LosingOutcome,
    MissingCall, NodeError, ScanScope, TokenInspection, TransactionStatus,
    port::{IsOurs, OnChainBalances, ScannedBlock},
    progress::ScanProgress,
    transport::{ChainIdCheck, MIB, RpcStyle, Transport},
};
use async_trait::async_trait;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::Deserialize;
use serde_json::{Value, json};
use std::{
    collections::VecDeque,
    sync::{Mutex, PoisonError},
};
use strongroom_chains::{
    self as chains, Estimate, Payment, SignedTx,
    solana::{SolanaTxParams, opened_account_indices},
};
use strongroom_domain::{
    Address, Amount, BlockHash, Bytes, Network, Priority, Timestamp, Token, Tokens, Txid,
    deposit::BlockRef, wallet::ConflictKey,
};

/// The minimum priority fee, in micro-lamports per compute unit. It suffices when the cluster isn't
/// congested, and adds only 150 lamports to a SOL transfer.
const MIN_COMPUTE_UNIT_PRICE: u64 = 100_000;

/// How many blocks a blockhash stays valid for, and how many are cached besides the newest, so that
/// none is evicted while valid.
///
/// Without the cache, a valid transaction would count as expired whenever a lagging node doesn't
/// know its blockhash yet, and signers would needlessly sign another attempt. That can still happen
/// after a restart. It is safe, because both attempts create the same receipt.
const VALID_FOR_BLOCKS: usize = 150;

/// A `maxSupportedTransactionVersion` that accepts every version. Otherwise nodes would reject the
/// request for any block that contains a newer one, although only balance changes are read here.
const ANY_VERSION: u8 = u8::MAX;

/// A JSON-RPC client for a Solana node.
pub struct SolanaNode {
    rpc: Transport,
    network: Network,
    /// The blockhashes handed out in transaction parameters, newest first, each with its last valid
    /// block height.
    blockhashes: Mutex<VecDeque<(BlockHash, u64)>>,
    /// The progress of [`ChainNode::on_chain_balances`].
    progress: ScanProgress,
    receipt_searches: receipt::ReceiptSearches,
}

/// A response value, and the slot at which it was evaluated.
#[derive(Deserialize)]
struct At<T> {
    context: Context,
    value: T,
}

#[derive(Deserialize)]
struct Context {
    slot: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LatestBlockhash {
    blockhash: BlockHash,
    last_valid_block_height: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RecentFee {
    prioritization_fee: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SignatureStatus {
    slot: u64,
    err: Value,
    /// `processed`, `confirmed` or `finalized`.
    confirmation_status: Option<String>,
}

/// A transaction in a block, and its effects.
#[derive(Deserialize)]
struct ExecutedTransaction {
    /// The base64 transaction, and the name of its encoding.
    transaction: (String, String),
    meta: block::Meta,
}

impl SolanaNode {
    /// Creates the client without connecting, so that the server can start while the node is down.
    pub fn new(endpoint: Endpoint, network: Network) -> Result<Self, NodeError> {
        // The CAIP-2 reference is the first 32 characters of the genesis hash.
        let chain_id_check = ChainIdCheck {
            method: "getGenesisHash",
            params: json!([]),
            read: |response| Some(response.as_str()?.chars().take(32).collect()),
            expected: network.reference().to_owned(),
        };
        let mut rpc = Transport::new(endpoint, RpcStyle::JsonRpc("2.0"), vec![chain_id_check])?;
        // With a lookup table, a small transaction can list enough token accounts for 40 kB of JSON,
        // so anyone could cheaply fill a slot beyond the default.
        rpc.body_limit = 512 * MIB;
        Ok(Self {
            rpc,
            network,
            blockhashes: Mutex::default(),
            progress: ScanProgress::default(),
            receipt_searches: receipt::ReceiptSearches::default(),
        })
    }

    /// Returns the latest finalized slot, which always has a block.
    async fn last_slot(&self) -> Result<u64, NodeError> {
        self.rpc.request("getSlot", json!([{ "commitment": "finalized" }])).await
    }

    /// Returns the blockhash and prices for a new transaction. Caches the blockhash's expiry, after
    /// which the transaction can't be included.
    async fn current_tx_params(&self, priority: Priority) -> Result<SolanaTxParams, NodeError> {
        let options = json!([{ "commitment": "confirmed" }]);
        let latest: At<LatestBlockhash> = self.rpc.request("getLatestBlockhash", options).await?;
        let LatestBlockhash { blockhash, last_valid_block_height } = latest.value;
        let recent_fees: Vec<RecentFee> =
            self.rpc.request("getRecentPrioritizationFees", json!([])).await?;
        let mut unit_prices: Vec<u64> =
            recent_fees.iter().map(|fee| fee.prioritization_fee).collect();
        unit_prices.sort_unstable();
        // Each price is the lowest that a recent block accepted, so the chosen one would have
        // sufficed in this percentage of them.
        let percentile = match priority {
            Priority::Low => 50,
            Priority::Medium => 75,
            Priority::High => 90,
        };
        let price = unit_prices.get(unit_prices.len() * percentile / 100).copied();
        let unit_price = price.unwrap_or_default().max(MIN_COMPUTE_UNIT_PRICE);
        // The rent-exempt minimum for the receipt, a one-byte account.
        let rent: u64 = self.rpc.request("getMinimumBalanceForRentExemption", json!([1])).await?;
        let mut blockhashes = self.blockhashes.lock().unwrap_or_else(PoisonError::into_inner);
        if blockhashes.iter().all(|(earlier, _)| *earlier != blockhash) {
            blockhashes.truncate(VALID_FOR_BLOCKS);
            blockhashes.push_front((blockhash.clone(), last_valid_block_height));
        }
        Ok(SolanaTxParams { blockhash, unit_price, rent })
    }

    async fn signature_status(&self, id: &Txid) -> Result<Option<SignatureStatus>, NodeError> {
        let request = json!([[id], { "searchTransactionHistory": true }]);
        let status: At<Vec<Option<SignatureStatus>>> =
            self.rpc.request("getSignatureStatuses", request).await?;
        Ok(status.value.into_iter().next().flatten())
    }

    /// See [`ChainNode::status`]. A failed transaction has no effect besides its fee, so it is
    /// reported as unknown, and another attempt follows.
    async fn transaction_status(&self, id: &Txid) -> Result<TransactionStatus, NodeError> {
        let status = self.signature_status(id).await?;
        let Some(status) = status.filter(|status| status.err.is_null()) else {
            return Ok(TransactionStatus::Unknown);
        };
        // Until it is finalized, the block can still be lost to a fork.
        if status.confirmation_status.as_deref() != Some("finalized") {
            return Ok(TransactionStatus::InMempool);
        }
        let height = status.slot;
        let missing_block = || self.rpc.unavailable(format!("it lacks the block of {id}"));
        let hash = self.hash_at(height).await?.ok_or_else(missing_block)?;
        let cost = Some(self.cost(id).await?);
        Ok(TransactionStatus::in_block(
            BlockRef { height, hash },
            self.last_slot().await?,
            true,
            cost,
        ))
    }

    /// Fetches the raw bytes and the effects of a finalized transaction.
    async fn finalized_transaction(&self, id: &Txid) -> Result<(Vec<u8>, block::Meta), NodeError> {
        const METHOD: &str = "getTransaction";
        let options = json!({
            "commitment": "finalized", "encoding": "base64", "maxSupportedTransactionVersion": ANY_VERSION,
        });
        let executed: Option<ExecutedTransaction> =
            self.rpc.request(METHOD, json!([id, options])).await?;
        let Some(ExecutedTransaction { transaction: (base64, _), meta }) = executed else {
            return Err(self.rpc.unavailable(format!("it lacks the transaction {id}")));
        };
        let raw = STANDARD.decode(base64).map_err(|_| self.rpc.malformed(METHOD, "not base64"))?;
        Ok((raw, meta))
    }

    /// Returns the cost of one of our finalized transactions: its fee, plus the rent for the
    /// accounts that it created.
    async fn cost(&self, id: &Txid) -> Result<Amount, NodeError> {
        let (raw, meta) = self.finalized_transaction(id).await?;
        let opened_accounts = opened_account_indices(&raw)
            .map_err(|error| self.rpc.malformed("getTransaction", &error.to_string()))?;
        let mut cost = meta.fee;
        for account in opened_accounts {
            let rent = meta.received().nth(account).ok_or_else(|| {
                self.rpc.malformed("getTransaction", "an account's balance is missing")
            })?;
            cost = cost.saturating_add(rent);
        }
        Ok(Amount::new(cost.into()))
    }
}

#[async_trait]
impl ChainNode for SolanaNode {
    async fn probe(&self, _: &BlockRef) -> Vec<MissingCall> {
        crate::probe::methods(&self.rpc, probe::METHODS, json!([])).await
    }

    async fn version(&self) -> Result<Option<String>, NodeError> {
        #[derive(Deserialize)]
        struct Version {
            #[serde(rename = "solana-core")]
            core: Option<String>,
        }
        Ok(self.rpc.request::<Version>("getVersion", json!([])).await?.core)
    }

    async fn tip(&self) -> Result<BlockRef, NodeError> {
        let height = self.last_slot().await?;
        let hash = self.hash_at(height).await?;
        let hash = hash.ok_or_else(|| self.rpc.unavailable("it lacks its last block"))?;
        Ok(BlockRef { height, hash })
    }

    async fn block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError> {
        self.hash_at(height).await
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
        let slot = self.last_slot().await?;
        let seconds: Option<u64> = self.rpc.request("getBlockTime", json!([slot])).await?;
        let seconds = seconds.ok_or_else(|| self.rpc.unavailable("its last block has no time"))?;
        Ok(Some(Timestamp::EPOCH.plus_seconds(seconds)))
    }

    async fn tx_params(&self, priority: Priority) -> Result<chains::TxParams, NodeError> {
        Ok(chains::TxParams::new(&self.current_tx_params(priority).await?))
    }

    async fn has_code(&self, account: &Address) -> Result<bool, NodeError> {
        self.is_program_owned(account).await
    }

    async fn inspect_token(&self, token: &Token) -> Result<TokenInspection, NodeError> {
        self.inspect(token).await
    }

    async fn unsupported_reason(&self, token: &Token) -> Result<Option<&'static str>, NodeError> {
        Self::unsupported_reason(self, token.id.contract()).await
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

    async fn simulate(&self, unsigned: &Bytes) -> Result<Estimate, NodeError> {
        self.run(unsigned).await
    }

    async fn submit(&self, signed: &SignedTx, _since: u64) -> Result<BroadcastOutcome, NodeError> {
        self.send(signed).await
    }

    async fn status(&self, id: &Txid, _since: u64) -> Result<TransactionStatus, NodeError> {
        self.transaction_status(id).await
    }

    async fn spender(&self, used: &ConflictKey, _since: u64) -> Result<Option<Bytes>, NodeError> {
        let ConflictKey::Receipt(receipt) = used else { return Ok(None) };
        let creator = self.search_receipt(receipt, &receipt::Wanted::Creator, None).await?;
        Ok(creator.map(|creator| creator.raw))
    }

    async fn failure(&self, id: &Txid) -> Result<Option<ExecutionFailure>, NodeError> {
        self.explain_failure(id).await
    }

    async fn losing_outcome(&self, unsigned: &Bytes) -> Result<LosingOutcome, NodeError> {
        self.find_lost_fee(unsigned).await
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
