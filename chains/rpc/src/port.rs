//! [`ChainNode`], the chain-independent interface to a node, and the types that it returns.
//!
//! The server's jobs use it for every chain family, and so do *observers*, the independent services
//! that check the event log against their own nodes. Default methods cover features that only some
//! families have.
//!
//! The *policy* lists the tokens that wallets may hold, and an *item* is one token ID of an ERC-721
//! or ERC-1155 collection. An *attempt* is one of a transfer's transactions, such as the original
//! or a fee bump.

use crate::{
    AttemptQuery, FoundTransaction, FreezeQuery, LosingOutcome, MissingCall, NodeError,
    TokenInspection,
};
use async_trait::async_trait;
use std::{
    any::Any,
    collections::{BTreeMap, BTreeSet},
};
use strongroom_chains::{
    Estimate, Payment, SignedTx, TxParams,
    ethereum::safe::{PinnedContract, SINGLETON},
};
use strongroom_domain::{
    Address, Amount, Asset, AssetAmounts, BlockHash, Bytes, Intent, PaymentRequest, Priority,
    Reason, Spends, Timestamp, Token, Tokens, TransferId, Txid,
    deposit::{BlockRef, DepositOrigin},
    gate::SignedGateEvent,
    transfer::SignedAttempt,
    wallet::{ConflictKey, OutPoint},
};

/// A predicate for whether an address is ours. Clients call it only after fetching the block, by
/// which time every address that the block pays has been issued.
pub type IsOurs<'a> = &'a mut (dyn FnMut(&Address) -> bool + Send);

/// The items that each address may hold. The caller must supply them, because nodes can't enumerate
/// them.
pub type NftCandidates = BTreeMap<Address, BTreeSet<Asset>>;

/// What expires between a gate and its node.
#[derive(Clone, Debug)]
pub struct GateCredentials {
    /// The node's TLS certificate (DER), which the gate pins.
    pub certificate: Bytes,
    /// When the gate's macaroon expires, if it does.
    pub macaroon_expires_at: Option<Timestamp>,
}

/// A node of any chain family. Signers don't trust it.
///
/// Every method verifies the node's network before first use and after every outage (see
/// [`NodeError::WrongChain`]), has a timeout, and is safe to retry. IDs and hashes use the same
/// string form as the event log.
#[async_trait]
pub trait ChainNode: Any + Send + Sync {
    /// Returns the tip of the best chain.
    async fn tip(&self) -> Result<BlockRef, NodeError>;

    /// Returns the hash of the best chain's block at `height`, or `None` above the tip. A hash that
    /// differs from an earlier call indicates a reorg.
    ///
    /// Where the node's API allows it, this must not depend on the block's transactions: callers need the hash to
    /// skip a block that [`ChainNode::block`] can't read.
    async fn block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError>;

    /// Like [`ChainNode::block_hash`], but if the node can't even return this block's header, takes the parent hash
    /// of the next block. Returns the original error if that block isn't available either.
    async fn resolve_block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError> {
        let error = match self.block_hash(height).await {
            Ok(hash) => return Ok(hash),
            Err(error) => error,
        };
        let tokens = Tokens::default();
        let next = self.block(height.saturating_add(1), &tokens, &mut |_| false).await;
        next.ok().flatten().and_then(|next| next.previous).map(Some).ok_or(error)
    }

    /// Fetches the best chain's block at `height` and extracts its payments to our addresses, in
    /// the native asset and `tokens`. Returns `None` if there is no such block, or if a reorg
    /// interfered.
    async fn block(
        &self,
        height: u64,
        tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError>;

    /// Lists the transactions in the mempool, or returns `None` if the client doesn't support that.
    async fn mempool(&self) -> Result<Option<Vec<Txid>>, NodeError> {
        Ok(None)
    }

    /// Returns all payments that a mempool transaction makes, without their source addresses. Empty
    /// if the node has dropped the transaction, or it is unreadable.
    async fn mempool_payments(&self, _id: &Txid) -> Result<Vec<IncomingPayment>, NodeError> {
        Ok(Vec::new())
    }

    /// Returns the node's software and version, as it reports them. `None` if it reports none.
    async fn version(&self) -> Result<Option<String>, NodeError> {
        Ok(None)
    }

    /// Returns the credentials with which a gate reaches its node. `None` for any other node.
    async fn gate_credentials(&self) -> Result<Option<GateCredentials>, NodeError> {
        Ok(None)
    }

    /// Returns a required setting that the node lacks, as a line for its configuration file.
    async fn missing_setting(&self) -> Result<Option<&'static str>, NodeError> {
        Ok(None)
    }

    /// The family's own part of [`missing_calls`](crate::missing_calls), which reads the block `at`.
    async fn probe(&self, _at: &BlockRef) -> Vec<MissingCall> {
        Vec::new()
    }

    /// Returns the timestamp of the newest finalized block. A transaction that expired before then
    /// can never be mined. `None` on networks that don't rely on expiry to rule out an earlier
    /// attempt.
    async fn finalized_time(&self) -> Result<Option<Timestamp>, NodeError> {
        Ok(None)
    }

    /// Returns the current parameters for building a transaction, such as the fees for this
    /// `priority`. Networks without a fee market ignore it.
    async fn tx_params(&self, priority: Priority) -> Result<TxParams, NodeError>;

    /// Returns whether an account is a contract, or is otherwise controlled by code.
    async fn has_code(&self, _account: &Address) -> Result<bool, NodeError> {
        Ok(false)
    }

    /// Returns the hash of the contract class that our accounts use, if the chain lacks it. Their
    /// addresses could then receive funds, but not spend them.
    async fn missing_account_class(&self) -> Result<Option<String>, NodeError> {
        Ok(None)
    }

    /// Returns the canonical Safe contract that the chain lacks, or has with other code.
    async fn missing_safe_contract(&self) -> Result<Option<PinnedContract>, NodeError> {
        Ok(Some(SINGLETON))
    }

    /// Returns whether `safe` is a deployed proxy of the canonical contracts.
    async fn is_safe_deployed(&self, _safe: &Address) -> Result<bool, NodeError> {
        Ok(false)
    }

    /// Returns the nonce of a Safe's next transaction, or `None` if it isn't deployed.
    async fn safe_nonce(&self, _safe: &Address) -> Result<Option<u64>, NodeError> {
        Ok(None)
    }

    /// Simulates a call of `contract` that deploys a Safe or executes its transaction.
    async fn estimate_submission(
        &self,
        _caller: &Address,
        _contract: &Address,
        _data: &Bytes,
    ) -> Result<Estimate, NodeError> {
        Ok(Estimate::Fails { reason: "this network has no Safes".to_owned() })
    }

    /// Checks that a token exists, implements its standard and returns balances, and reads its
    /// decimals. A failure of the node is always an error, and never a verdict.
    async fn inspect_token(&self, _token: &Token) -> Result<TokenInspection, NodeError> {
        Ok(TokenInspection::Missing)
    }

    /// Inspects a token's contract, and returns the reason if wallets can't hold it, as with a
    /// rebasing token.
    async fn unsupported_reason(&self, _token: &Token) -> Result<Option<&'static str>, NodeError> {
        Ok(None)
    }

    /// Returns whether a token's issuer has frozen one address. `false` if the whole token is paused,
    /// or if the node can't tell.
    async fn is_frozen(&self, _query: FreezeQuery<'_>) -> Result<bool, NodeError> {
        Ok(false)
    }

    /// Simulates a payment of the native asset or one of `tokens`.
    async fn estimate(
        &self,
        from: &Address,
        payment: &Payment,
        tokens: &Tokens,
    ) -> Result<Estimate, NodeError>;

    /// Returns whether token transfers consume energy that others can delegate, as on Tron.
    fn has_energy(&self) -> bool {
        false
    }

    /// Returns the energy that a signed payment would use now, without the reserve that
    /// [`Self::estimate`] adds. 0 if it isn't worth waiting for any: the payment would fail, is about
    /// to expire, or has already been broadcast.
    async fn required_energy(
        &self,
        _signed: &SignedTx,
        _from: &Address,
        _payment: &Payment,
        _tokens: &Tokens,
    ) -> Result<u64, NodeError> {
        Ok(0)
    }

    /// Returns the staked and delegated energy that an account has left, after the node's
    /// pending transactions.
    async fn available_energy(&self, _account: &Address) -> Result<u64, NodeError> {
        Ok(0)
    }

    /// Simulates the contract call that an intent describes.
    async fn estimate_call(
        &self,
        _caller: &Address,
        _intent: &Intent,
        _tokens: &Tokens,
    ) -> Result<Estimate, NodeError> {
        Ok(Estimate::Fails { reason: "this network has no calls".to_owned() })
    }

    /// Returns the amounts of `tokens` that the contract call `id` took from `caller`, including
    /// those that no contract logged. `None` if no event log shows any and the node has pruned the
    /// block's state.
    async fn tokens_spent(
        &self,
        _caller: &Address,
        _id: &Txid,
        _block: &BlockRef,
        _tokens: &Tokens,
    ) -> Result<Option<AssetAmounts>, NodeError> {
        Ok(None)
    }

    /// Simulates a complete unsigned transaction, for networks where [`Self::estimate`] can't
    /// determine whether it would succeed.
    async fn simulate(&self, unsigned: &Bytes) -> Result<Estimate, NodeError>;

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
    async fn submit(&self, signed: &SignedTx, since: u64) -> Result<BroadcastOutcome, NodeError>;

    /// Returns a transaction's status.
    ///
    /// `since` must be at or below the height of the tip when the transaction was first broadcast
    /// or seen. Bitcoin nodes without a transaction index are searched from the tip down to 100
    /// blocks below `since`. If a search fails or is canceled, the next call continues it.
    async fn status(&self, id: &Txid, since: u64) -> Result<TransactionStatus, NodeError>;

    /// Like [`Self::status`], but also finds a Safe's transaction, from any submitter. That is in a
    /// block only once it has used its nonce, which a submission that reverts doesn't.
    async fn attempt_status(
        &self,
        attempt: &SignedAttempt,
        since: u64,
    ) -> Result<TransactionStatus, NodeError> {
        self.status(&attempt.signed.transaction, since).await
    }

    /// Like [`Self::status`], but returns `None` instead of searching blocks.
    async fn indexed_status(&self, id: &Txid) -> Result<Option<TransactionStatus>, NodeError> {
        self.status(id, 0).await.map(Some)
    }

    /// Returns the `since` of [`Self::status`] for a transaction that was signed after `time`.
    async fn search_start(&self, _time: Timestamp) -> Result<u64, NodeError> {
        Ok(0)
    }

    /// Returns why a transaction is pending, if it waits for something other than a block.
    async fn waits_for(&self, _id: &Txid) -> Result<Option<PendingReason>, NodeError> {
        Ok(None)
    }

    /// Returns why one of our transactions failed in its block, even if that isn't finalized yet.
    /// `None` if it succeeded, or if the node has it in no block.
    ///
    /// This only explains a failure. [`Self::status`] alone determines the outcome.
    async fn failure(&self, _id: &Txid) -> Result<Option<ExecutionFailure>, NodeError> {
        Ok(None)
    }

    /// Returns what an attempt cost that didn't take effect, whatever signatures it got. Only Solana
    /// charges for a transaction that [`Self::status`] reports in no block.
    ///
    /// A node can't tell an expired blockhash from one that it hasn't seen yet. For an untrusted
    /// attempt, first check that [`Self::finalized_time`] is past a time at which it existed.
    async fn losing_outcome(&self, _unsigned: &Bytes) -> Result<LosingOutcome, NodeError> {
        Ok(LosingOutcome::Excluded)
    }

    /// Creates a payment request (a Lightning invoice) for paying `amount` to one of our addresses.
    /// `None` on networks where the payer needs only the address.
    async fn request_payment(
        &self,
        _to: &Address,
        _amount: Amount,
    ) -> Result<Option<PaymentRequest>, NodeError> {
        Ok(None)
    }

    /// Returns a signed event of our Lightning node's gate. `number` is from 1 to the tip's height.
    /// `None` on networks without a gate.
    async fn gate_event(&self, _number: u64) -> Result<Option<SignedGateEvent>, NodeError> {
        Ok(None)
    }

    /// Has that gate end a transfer whose instructions have all expired, and report this in an event
    /// with a number above `after`. Does nothing on networks without a gate.
    async fn fail_transfer(&self, _transfer: TransferId, _after: u64) -> Result<(), NodeError> {
        Ok(())
    }

    /// Returns the confirmed raw transaction that spent an output, or that created a transfer's
    /// receipt (the account on Solana that keeps it from being paid twice). Only for networks where
    /// the txid depends on the signatures; others return `None`. `since` is as in [`Self::status`].
    async fn spender(&self, _used: &ConflictKey, _since: u64) -> Result<Option<Bytes>, NodeError> {
        Ok(None)
    }

    /// Looks for an attempt whose signatures the caller lacks. Takes one request if nothing matches.
    async fn find_attempt(
        &self,
        query: &AttemptQuery,
    ) -> Result<Option<FoundTransaction>, NodeError> {
        Ok(self.spender(&query.conflict_key, 0).await?.map(FoundTransaction::Raw))
    }

    /// Checks whether a block at or below `height` has consumed the UTXOs or the nonce of `from` in
    /// `spends`, and if so returns a description. `None` if not, or if the node can't determine it.
    async fn is_spent(
        &self,
        _from: &Address,
        _spends: &Spends,
        _height: u64,
    ) -> Result<Option<String>, NodeError> {
        Ok(None)
    }

    /// Returns the funds and channel capacity of our Lightning node. `None` for nodes that hold
    /// none of our funds.
    async fn liquidity(&self) -> Result<Option<Liquidity>, NodeError> {
        Ok(None)
    }

    /// Returns the balances or UTXOs in `scope`, or `None` while the node is busy with another
    /// scan. Can take hours.
    async fn on_chain_balances(
        &self,
        scope: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError>;

    /// Returns those of `outpoints` that are currently unspent, on nodes that can't search by
    /// address, such as btcd. All other nodes return `None`, because [`Self::on_chain_balances`] is
    /// more complete.
    async fn look_up(&self, _outpoints: &[OutPoint]) -> Result<Option<OnChainBalances>, NodeError> {
        Ok(None)
    }

    /// Returns the progress of [`Self::on_chain_balances`] or [`Self::look_up`] in percent. Must be
    /// `None` only if the node itself reports that no scan is running, because the caller then soon
    /// stops waiting for the result.
    async fn balances_progress(&self) -> Result<Option<u8>, NodeError>;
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
    /// For a Safe's transaction, the transaction that executed it.
    pub executed_in: Option<Txid>,
}

impl TransactionStatus {
    /// Builds the status of a transaction in the block `at`, given the height of the tip.
    pub(crate) fn in_block(at: BlockRef, tip: u64, succeeded: bool, cost: Option<Amount>) -> Self {
        let confirmations = tip.saturating_sub(at.height).saturating_add(1);
        Self::InBlock(Inclusion { at, confirmations, succeeded, cost, executed_in: None })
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
