//! [`ChainNode`], the chain-independent interface to a node, and the types that it returns.
//!
//! The server's jobs and observers use it for every chain family. Default methods cover features
//! that only some families have. The *policy* lists the tokens that wallets may hold, and an *item*
//! is one token ID of an ERC-721 or ERC-1155 collection.

use crate::{
    AttemptQuery, FoundTransaction, FreezeQuery, LosingOutcome, NodeError, TokenInspection,
};
use std::{
    any::Any,
    collections::{BTreeMap, BTreeSet},
    pin::Pin,
};
use strongroom_chains::{Estimate, Payment, SignedTx, TxParams};
use strongroom_domain::{
    Address, Amount, Asset, AssetAmounts, BlockHash, Bytes, Intent, PaymentRequest, Priority,
    Reason, Spends, Timestamp, Token, Tokens, Txid,
    deposit::{BlockRef, DepositOrigin},
    wallet::{ConflictKey, OutPoint},
};

/// The result of a [`ChainNode`] call. Boxed, so that the trait is usable as a trait object.
pub type NodeFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, NodeError>> + Send + 'a>>;

/// A predicate for whether an address is ours. Clients call it only after fetching the block, by
/// which time every address that the block pays has been issued.
pub type IsOurs<'a> = &'a mut (dyn FnMut(&Address) -> bool + Send);

/// The items that each address may hold. The caller must supply them, because nodes can't enumerate
/// them.
pub type NftCandidates = BTreeMap<Address, BTreeSet<Asset>>;

/// A node of any chain family. Signers don't trust it.
///
/// Every method verifies the node's network before first use and after every outage (see
/// [`NodeError::WrongChain`]), has a timeout, and is safe to retry. IDs and hashes use the same
/// string form as the event log.
pub trait ChainNode: Any + Send + Sync {
    /// Returns the tip of the best chain.
    fn tip(&self) -> NodeFuture<'_, BlockRef>;

    /// Returns the hash of the best chain's block at `height`, or `None` above the tip. A hash that
    /// differs from an earlier call indicates a reorg.
    ///
    /// Where the node's API allows it, this must not depend on the block's transactions: callers need the hash to
    /// skip a block that [`ChainNode::block`] can't read.
    fn block_hash(&self, height: u64) -> NodeFuture<'_, Option<BlockHash>>;

    /// Like [`ChainNode::block_hash`], but if the node can't even return this block's header, takes the parent hash
    /// of the next block. Returns the original error if that block isn't available either.
    fn resolve_block_hash(&self, height: u64) -> NodeFuture<'_, Option<BlockHash>> {
        Box::pin(async move {
            let error = match self.block_hash(height).await {
                Ok(hash) => return Ok(hash),
                Err(error) => error,
            };
            let tokens = Tokens::default();
            let next = self.block(height.saturating_add(1), &tokens, &mut |_| false).await;
            next.ok().flatten().and_then(|next| next.previous).map(Some).ok_or(error)
        })
    }

    /// Fetches the best chain's block at `height` and extracts its payments to our addresses, in
    /// the native asset and `tokens`. Returns `None` if there is no such block, or if a reorg
    /// interfered.
    fn block<'a>(
        &'a self,
        height: u64,
        tokens: &'a Tokens,
        is_ours: IsOurs<'a>,
    ) -> NodeFuture<'a, Option<ScannedBlock>>;

    /// Lists the transactions in the mempool, or returns `None` if the client doesn't support that.
    fn mempool(&self) -> NodeFuture<'_, Option<Vec<Txid>>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns all payments that a mempool transaction makes, without their source addresses. Empty
    /// if the node has dropped the transaction, or it is unreadable.
    fn mempool_payments<'a>(&'a self, _id: &'a Txid) -> NodeFuture<'a, Vec<IncomingPayment>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Returns a required setting that the node lacks, as a line for its configuration file.
    fn missing_setting(&self) -> NodeFuture<'_, Option<&'static str>> {
        Box::pin(async { Ok(None) })
    }

    /// Calls each required route of an API that some servers implement only in part, and returns the
    /// first error. It changes nothing on chain.
    fn probe_routes(&self) -> NodeFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Returns the timestamp of the newest finalized block. A transaction that expired before then
    /// can never be mined. `None` on networks that don't rely on expiry to rule out an earlier
    /// attempt.
    fn finalized_time(&self) -> NodeFuture<'_, Option<Timestamp>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns the current parameters for building a transaction, such as the fees for this
    /// `priority`. Networks without a fee market ignore it.
    fn tx_params(&self, priority: Priority) -> NodeFuture<'_, TxParams>;

    /// Returns whether an account is a contract, or is otherwise controlled by code.
    fn has_code<'a>(&'a self, _account: &'a Address) -> NodeFuture<'a, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Returns the hash of the contract class that our accounts use, if the chain lacks it. Their
    /// addresses could then receive funds, but not spend them.
    fn missing_account_class(&self) -> NodeFuture<'_, Option<String>> {
        Box::pin(async { Ok(None) })
    }

    /// Checks that a token exists, implements its standard and returns balances, and reads its
    /// decimals. A failure of the node is always an error, and never a verdict.
    fn inspect_token<'a>(&'a self, _token: &'a Token) -> NodeFuture<'a, TokenInspection> {
        Box::pin(async { Ok(TokenInspection::Missing) })
    }

    /// Inspects a token's contract, and returns the reason if wallets can't hold it, as with a
    /// rebasing token.
    fn unsupported_reason<'a>(&'a self, _token: &'a Token) -> NodeFuture<'a, Option<&'static str>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns whether a token's issuer has frozen one address. `false` if the whole token is paused,
    /// or if the node can't tell.
    fn is_frozen<'a>(&'a self, _query: FreezeQuery<'a>) -> NodeFuture<'a, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Simulates a payment of the native asset or one of `tokens`.
    fn estimate<'a>(
        &'a self,
        _from: &'a Address,
        _payment: &'a Payment,
        _tokens: &'a Tokens,
    ) -> NodeFuture<'a, Estimate> {
        Box::pin(async { Ok(Estimate::Succeeds { gas: 0 }) })
    }

    /// Simulates the contract call that an intent describes.
    fn estimate_call<'a>(
        &'a self,
        _caller: &'a Address,
        _intent: &'a Intent,
        _tokens: &'a Tokens,
    ) -> NodeFuture<'a, Estimate> {
        Box::pin(async { Ok(Estimate::Fails { reason: "this network has no calls".to_owned() }) })
    }

    /// Returns the amounts of `tokens` that the contract call `id` took from `caller`, including
    /// those that no contract logged. `None` if no event log shows any and the node has pruned the
    /// block's state.
    fn tokens_spent<'a>(
        &'a self,
        _caller: &'a Address,
        _id: &'a Txid,
        _block: &'a BlockRef,
        _tokens: &'a Tokens,
    ) -> NodeFuture<'a, Option<AssetAmounts>> {
        Box::pin(async { Ok(None) })
    }

    /// Simulates a complete unsigned transaction, for networks where [`Self::estimate`] can't
    /// determine whether it would succeed.
    fn simulate<'a>(&'a self, _unsigned: &'a Bytes) -> NodeFuture<'a, Estimate> {
        Box::pin(async { Ok(Estimate::Succeeds { gas: 0 }) })
    }

    /// Broadcasts a signed transaction.
    ///
    /// `since` is as in [`Self::status`]. It lets the client distinguish a transaction that is
    /// already confirmed from one whose inputs or nonce were used by another.
    ///
    /// After a crash or a lost response, the node may already have the transaction. It is safe to
    /// submit it again.
    ///
    /// # Errors
    ///
    /// [`NodeError::Malformed`] if the node reports a different txid than `signed` has.
    fn submit<'a>(&'a self, signed: &'a SignedTx, since: u64) -> NodeFuture<'a, BroadcastOutcome>;

    /// Returns a transaction's status.
    ///
    /// `since` must be at or below the height of the tip when the transaction was first broadcast
    /// or seen. Bitcoin nodes without a transaction index are searched from the tip down to 100
    /// blocks below `since`. If a search fails or is canceled, the next call continues it.
    fn status<'a>(&'a self, id: &'a Txid, since: u64) -> NodeFuture<'a, TransactionStatus>;

    /// Like [`Self::status`], but returns `None` instead of searching blocks.
    fn indexed_status<'a>(&'a self, id: &'a Txid) -> NodeFuture<'a, Option<TransactionStatus>> {
        Box::pin(async move { self.status(id, 0).await.map(Some) })
    }

    /// Returns the `since` of [`Self::status`] for a transaction that was signed after `time`.
    fn search_start(&self, _time: Timestamp) -> NodeFuture<'_, u64> {
        Box::pin(async { Ok(0) })
    }

    /// Returns why a transaction is pending, if it waits for something other than a block.
    fn waits_for<'a>(&'a self, _id: &'a Txid) -> NodeFuture<'a, Option<PendingReason>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns why one of our transactions failed in its block, even if that isn't finalized yet.
    /// `None` if it succeeded, or if the node has it in no block.
    ///
    /// This only explains a failure. [`Self::status`] alone determines the outcome.
    fn failure<'a>(&'a self, _id: &'a Txid) -> NodeFuture<'a, Option<ExecutionFailure>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns what an attempt cost that didn't take effect. Only Solana charges for a transaction
    /// that [`Self::status`] reports in no block.
    fn losing_outcome<'a>(&'a self, _signed: &'a SignedTx) -> NodeFuture<'a, LosingOutcome> {
        Box::pin(async { Ok(LosingOutcome::Excluded) })
    }

    /// Creates a payment request (a Lightning invoice) for paying `amount` to one of our addresses.
    /// `None` on networks where the payer needs only the address.
    fn request_payment<'a>(
        &'a self,
        _to: &'a Address,
        _amount: Amount,
    ) -> NodeFuture<'a, Option<PaymentRequest>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns the confirmed raw transaction that spent an output or created a receipt account.
    /// Only for networks where the txid depends on the signatures; others return `None`. `since` is
    /// as in [`Self::status`].
    fn spender<'a>(&'a self, _used: &'a ConflictKey, _since: u64) -> NodeFuture<'a, Option<Bytes>> {
        Box::pin(async { Ok(None) })
    }

    /// Looks for an attempt whose signatures the caller lacks. Takes one request if nothing matches.
    fn find_attempt<'a>(
        &'a self,
        query: &'a AttemptQuery,
    ) -> NodeFuture<'a, Option<FoundTransaction>> {
        Box::pin(async move {
            Ok(self.spender(&query.conflict_key, 0).await?.map(FoundTransaction::Raw))
        })
    }

    /// Checks whether a block at or below `height` has consumed the UTXOs or the nonce of `from` in
    /// `spends`, and if so returns a description. `None` if not, or if the node can't determine it.
    fn is_spent<'a>(
        &'a self,
        _from: &'a Address,
        _spends: &'a Spends,
        _height: u64,
    ) -> NodeFuture<'a, Option<String>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns the funds and channel capacity of our Lightning node. `None` for nodes that hold
    /// none of our funds.
    fn liquidity(&self) -> NodeFuture<'_, Option<Liquidity>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns the balances or UTXOs in `scope`, or `None` while the node is busy with another
    /// scan. Can take hours.
    fn on_chain_balances<'a>(
        &'a self,
        scope: ScanScope<'a>,
    ) -> NodeFuture<'a, Option<OnChainBalances>>;

    /// Returns those of `outpoints` that are currently unspent, on nodes that can't search by
    /// address, such as btcd. All other nodes return `None`, because [`Self::on_chain_balances`] is
    /// more complete.
    fn look_up<'a>(
        &'a self,
        _outpoints: &'a [OutPoint],
    ) -> NodeFuture<'a, Option<OnChainBalances>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns the progress of [`Self::on_chain_balances`] or [`Self::look_up`] in percent. Must be
    /// `None` only if the node itself reports that no scan is running, because the caller then soon
    /// stops waiting for the result.
    fn balances_progress(&self) -> NodeFuture<'_, Option<u8>>;
}

/// The addresses and assets whose funds [`ChainNode::on_chain_balances`] reads. The native asset is
/// always included.
#[derive(Clone, Copy)]
pub struct ScanScope<'a> {
    /// The addresses to scan.
    pub addresses: &'a [Address],
    /// The tokens that the policy lists.
    pub tokens: &'a Tokens,
    /// The items to check at each address.
    pub items: &'a NftCandidates,
    /// The block as of which balances are read. Nodes without historical state use their current
    /// state instead.
    pub height: u64,
}

/// The funds and channel capacity of our Lightning node, in satoshis.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Liquidity {
    /// The node's public key.
    pub node: Address,
    /// The Bitcoin address for topping up the node.
    pub funding: Address,
    /// All of the node's funds.
    pub total: Amount,
    /// The part of `total` that is in channels.
    pub in_channels: Amount,
    /// The part of `total` that has yet to return from closed channels.
    pub in_limbo: Amount,
    /// The channels' current outbound capacity.
    pub can_send: Amount,
    /// The channels' current inbound capacity.
    pub can_receive: Amount,
}

/// Why a transaction in a block paid nothing, and what it cost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExecutionFailure {
    /// One of the `execution_…` [reasons](strongroom_domain::reasons).
    pub cause: Reason,
    /// The fee in the transaction's receipt, in base units of the native asset. Unlike
    /// [`Inclusion::cost`], it omits costs that take further requests to determine.
    pub fee: Amount,
}

/// Why a transaction is still pending.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingReason {
    /// A human-readable description of what it waits for.
    pub reason: String,
    /// The manual step required, if the wait won't end by itself.
    pub action: Option<String>,
}

/// A block, reduced to its payments to our addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScannedBlock {
    /// The block's height and hash.
    pub at: BlockRef,
    /// The parent's hash. `None` for the genesis block.
    pub previous: Option<BlockHash>,
    /// The payments to our addresses.
    pub arrivals: Vec<IncomingPayment>,
    /// The contracts of unlisted or unsupported tokens that were sent to us, and are not credited.
    pub ignored: BTreeSet<Address>,
    /// Why `arrivals` may lack the native asset that contracts sent. Reading the block again can
    /// add payments, but never changes those that are listed.
    pub trace_gap: Option<TraceGap>,
}

impl ScannedBlock {
    /// Returns why the block lacks payments from contracts, if reading it again could add them.
    pub fn trace_failure(&self) -> Option<&NodeError> {
        match self.trace_gap.as_ref()? {
            TraceGap::Disabled | TraceGap::MissingMetadata => None,
            TraceGap::Unsupported(error)
            | TraceGap::Failed(error)
            | TraceGap::MissingReceipt(error) => Some(error),
        }
    }
}

/// Why some or all of a block's call traces were not read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TraceGap {
    /// The node's configuration has `traces = false`.
    Disabled,
    /// The node doesn't offer traces. An operator must enable them, or set `traces = false`.
    Unsupported(NodeError),
    /// The node couldn't trace this block. A later attempt may succeed.
    Failed(NodeError),
    /// A Solana node has lost a transaction's metadata, so payments in any asset may be missing.
    MissingMetadata,
    /// A Polygon node returned no receipt for a state-sync transaction, so payments in any asset may
    /// be missing. A later attempt or another node may succeed.
    MissingReceipt(NodeError),
}

/// A payment to one of our addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncomingPayment {
    /// The receiving address.
    pub to: Address,
    /// The asset received.
    pub asset: Asset,
    /// The amount in base units.
    pub amount: Amount,
    /// Whether it is an ordinary payment, a coinbase output or an MWEB peg-out.
    pub origin: DepositOrigin,
    /// The payment's unique location on chain, such as `txid:vout`, which ensures that it is
    /// credited only once. See
    /// [`DepositSeen::locator`](strongroom_domain::deposit::DepositSeen::locator).
    pub locator: String,
    /// The sending addresses. `None` if they can't be determined, or if there are too many.
    pub source_addresses: Option<BTreeSet<Address>>,
}

/// The balances or UTXOs of a set of addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OnChainBalances {
    /// The block as of which they were read.
    pub at: BlockRef,
    /// One entry per UTXO or balance, and asset. Mempool transactions are not reflected.
    pub held: Vec<OnChainBalance>,
    /// Tokens whose contract returned no valid balance for some address. That balance counts as 0,
    /// because it couldn't be spent.
    pub unreadable: BTreeSet<Asset>,
}

impl OnChainBalances {
    /// Creates an empty result as of this block.
    pub(crate) const fn at(at: BlockRef) -> Self {
        Self { at, held: Vec::new(), unreadable: BTreeSet::new() }
    }

    /// Adds an account's balance. Pass `None` if the token's contract didn't return one.
    pub(crate) fn add(&mut self, address: &Address, asset: Asset, balance: Option<Amount>) {
        if balance.is_none() {
            self.unreadable.insert(asset);
        }
        self.held.push(OnChainBalance::balance(address, asset, balance.unwrap_or_default()));
    }
}

/// A UTXO, or an account's balance of one asset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OnChainBalance {
    /// The address that holds the funds.
    pub address: Address,
    /// The asset held.
    pub asset: Asset,
    /// The amount in base units.
    pub amount: Amount,
    /// The UTXO's outpoint. `None` for an account balance.
    pub outpoint: Option<OutPoint>,
    /// The UTXO's confirmations as of [`OnChainBalances::at`], counting its own block. Always 1 for
    /// an account balance.
    pub confirmations: u64,
}

impl OnChainBalance {
    pub(crate) fn balance(address: &Address, asset: Asset, amount: Amount) -> Self {
        Self { address: address.clone(), asset, amount, outpoint: None, confirmations: 1 }
    }
}

/// The status of a transaction on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionStatus {
    /// Neither in the mempool nor in the searched blocks. Other nodes may still have it.
    Unknown,
    /// Known to the node, but not yet in a block. On Solana and Tron, not yet in a finalized block.
    InMempool,
    /// In a block of the best chain.
    InBlock(Inclusion),
}

/// Where a transaction was mined, and with what result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inclusion {
    /// The block that contains the transaction.
    pub at: BlockRef,
    /// The number of confirmations, counting the transaction's own block, so at least 1.
    pub confirmations: u64,
    /// `false` if the transaction reverted or moved no tokens. The fee was paid regardless.
    pub succeeded: bool,
    /// The fee actually paid, in base units of the native asset. `None` on UTXO networks, where it
    /// is the inputs minus the outputs.
    pub cost: Option<Amount>,
}

impl TransactionStatus {
    /// Builds the status of a transaction in the block `at`, given the height of the tip.
    pub(crate) fn in_block(at: BlockRef, tip: u64, succeeded: bool, cost: Option<Amount>) -> Self {
        let confirmations = tip.saturating_sub(at.height).saturating_add(1);
        Self::InBlock(Inclusion { at, confirmations, succeeded, cost })
    }
}

/// The result of [`ChainNode::submit`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BroadcastOutcome {
    /// The node accepted the transaction and relays it.
    Accepted,
    /// The transaction is already in the mempool or in a block.
    AlreadyKnown,
    /// The node rejected the transaction.
    Rejected(BroadcastRejection),
}

impl BroadcastOutcome {
    pub(crate) fn is_rejected_as(&self, reason: RejectionReason) -> bool {
        matches!(self, Self::Rejected(rejection) if rejection.reason == reason)
    }
}

/// A node's rejection of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BroadcastRejection {
    /// The classification, which determines how the caller recovers.
    pub reason: RejectionReason,
    /// The node's message, at most 300 characters.
    pub message: String,
}

/// Why a node rejected a transaction, independent of the chain family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RejectionReason {
    /// An input or the nonce is already used, usually by another attempt (such as a fee bump) of
    /// the same transfer. Alternatively, an input is unknown because a reorg removed the
    /// transaction that created it.
    Superseded,
    /// Other mempool transactions are in the way, whatever the fee: one spends the same input and
    /// can't be replaced, or the parent has too many descendants. This lasts until they confirm or
    /// are dropped. On networks with nonces: the node lacks an earlier nonce, or has no room.
    Conflicting,
    /// The fee is too low to relay the transaction, or to replace an earlier one. It needs a fee
    /// bump.
    FeeTooLow,
    /// The transaction's validity window has passed, so it can never be mined. The transfer needs a
    /// new attempt.
    Expired,
    /// The account can't cover the value and the fee.
    InsufficientFunds,
    /// On Lightning, no route to the payee currently has enough capacity at an acceptable fee. The
    /// same transaction may succeed later.
    Undeliverable,
    /// Any other reason. Submitting the same transaction again won't help.
    Invalid,
}
