//! The interface of chain nodes, which the server's jobs use for all families.

use crate::NodeError;
use std::{
    any::Any,
    collections::{BTreeMap, BTreeSet},
    pin::Pin,
};
use strongroom_chains::{Estimate, Payment, SignedTx, TxParams};
use strongroom_domain::{
    Address, Amount, Asset, AssetAmounts, BlockHash, Bytes, Intent, PaymentRequest, Spends,
    Timestamp, Token, Tokens, Txid,
    deposit::{BlockRef, DepositOrigin},
    wallet::{ConflictKey, OutPoint},
};

/// Boxed, so that [`ChainNode`] can be used as a trait object.
pub type NodeFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, NodeError>> + Send + 'a>>;

/// A function that tells whether an address is ours. It is called only after the block has been read, because we know
/// an address before anybody can pay to it.
pub type IsOurs<'a> = &'a mut (dyn FnMut(&Address) -> bool + Send);

/// The items of collections that may be at each address, because no node can list them.
pub type NftCandidates = BTreeMap<Address, BTreeSet<Asset>>;

/// A node of any chain family. Signers don't trust it.
///
/// Every method first checks the node's chain (once, and after every outage; see
/// [`NodeError::WrongChain`]), has a time limit, and is safe to repeat. Ids and hashes have the
/// same text form as in the log.
pub trait ChainNode: Any + Send + Sync {
    /// The last block of the best chain.
    fn tip(&self) -> NodeFuture<'_, BlockRef>;

    /// The hash of the block at this height of the best chain. `None` above the tip. If the hash
    /// has changed since an earlier call, there was a reorg.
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

    /// The block at this height of the best chain, with the payments to our addresses in native
    /// coins and `tokens`. `None` if there is none, or if the chain has changed in the meantime.
    fn block<'a>(
        &'a self,
        height: u64,
        tokens: &'a Tokens,
        is_ours: IsOurs<'a>,
    ) -> NodeFuture<'a, Option<ScannedBlock>>;

    /// The time of the newest block that can't be replaced any more. A transaction that expired before it can't get
    /// into a block. `None` on networks where something else than time excludes a payment.
    fn final_time(&self) -> NodeFuture<'_, Option<Timestamp>> {
        Box::pin(async { Ok(None) })
    }

    /// The current fees for a confirmation within this number of blocks.
    fn tx_params(&self, within: u16) -> NodeFuture<'_, TxParams>;

    /// Whether an account has code that runs when it is paid.
    fn has_code<'a>(&'a self, _account: &'a Address) -> NodeFuture<'a, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Why wallets can't hold a token, although its contract is there.
    fn why_unsupported<'a>(&'a self, _token: &'a Token) -> NodeFuture<'a, Option<&'static str>> {
        Box::pin(async { Ok(None) })
    }

    /// Simulates a payment of native coins or one of `tokens`.
    fn estimate<'a>(
        &'a self,
        _from: &'a Address,
        _payment: &'a Payment,
        _tokens: &'a Tokens,
    ) -> NodeFuture<'a, Estimate> {
        Box::pin(async { Ok(Estimate::Succeeds { gas: 0 }) })
    }

    /// Simulates the call of an intent.
    fn estimate_call<'a>(
        &'a self,
        _caller: &'a Address,
        _intent: &'a Intent,
        _tokens: &'a Tokens,
    ) -> NodeFuture<'a, Estimate> {
        Box::pin(async { Ok(Estimate::Fails { reason: "this network has no calls".to_owned() }) })
    }

    /// The amounts of `tokens` that left the caller with the transaction `id` in this block, also those that no contract
    /// has logged. `None` if no log shows any, and the node has forgotten the balances of that block.
    fn tokens_taken<'a>(
        &'a self,
        _caller: &'a Address,
        _id: &'a Txid,
        _block: &'a BlockRef,
        _tokens: &'a Tokens,
    ) -> NodeFuture<'a, Option<AssetAmounts>> {
        Box::pin(async { Ok(None) })
    }

    /// Runs a transaction that nobody has signed yet, for networks where [`Self::estimate`] can't tell whether it
    /// would succeed.
    fn simulate<'a>(&'a self, _unsigned: &'a Bytes) -> NodeFuture<'a, Estimate> {
        Box::pin(async { Ok(Estimate::Succeeds { gas: 0 }) })
    }

    /// Submits a signed transaction. If the node reports another id than the log, the error is
    /// [`NodeError::Malformed`]. `since` as in [`Self::status`]; with it, the node can distinguish
    /// a transaction that was confirmed in the meantime from one whose inputs or account nonce are
    /// used.
    ///
    /// After a crash or a lost response the node may already have the transaction. Submit it again.
    fn submit<'a>(&'a self, signed: &'a SignedTx, since: u64) -> NodeFuture<'a, BroadcastOutcome>;

    /// The status of a transaction. `since` is the height of the tip when the transaction was first
    /// submitted or seen, or a lower one. On Bitcoin nodes without a transaction index, blocks are
    /// searched from the tip down to 100 blocks below `since`.
    fn status<'a>(&'a self, id: &'a Txid, since: u64) -> NodeFuture<'a, TransactionStatus>;

    /// What a transaction in the memory pool waits for, if that isn't a block.
    fn waits_for<'a>(&'a self, _id: &'a Txid) -> NodeFuture<'a, Option<PendingReason>> {
        Box::pin(async { Ok(None) })
    }

    /// Asks for a payment of this amount to one of our addresses. `None` on networks where payees need no more
    /// than the address.
    fn request_payment<'a>(
        &'a self,
        _to: &'a Address,
        _amount: Amount,
    ) -> NodeFuture<'a, Option<PaymentRequest>> {
        Box::pin(async { Ok(None) })
    }

    /// The confirmed transaction that spent an output, or created an account. Only for networks where
    /// signatures change a transaction's id; others return `None`. `since` as in [`Self::status`].
    fn spender<'a>(&'a self, _used: &'a ConflictKey, _since: u64) -> NodeFuture<'a, Option<Bytes>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns a message if a block up to `height` has used the inputs or nonce that a transaction
    /// of `from` needs. `None` also if the node can't tell.
    fn is_spent<'a>(
        &'a self,
        _from: &'a Address,
        _spends: &'a Spends,
        _height: u64,
    ) -> NodeFuture<'a, Option<String>> {
        Box::pin(async { Ok(None) })
    }

    /// The amounts that our own node can pay and receive now. `None` for a node that has no money of ours.
    fn liquidity(&self) -> NodeFuture<'_, Option<Liquidity>> {
        Box::pin(async { Ok(None) })
    }

    /// The balances or UTXOs in this scope. `None` while the node is busy with another such call. Can take hours.
    fn holdings<'a>(&'a self, scope: ScanScope<'a>) -> NodeFuture<'a, Option<OnChainBalances>>;

    /// Which of these UTXOs are unspent now, for a node that can't find them by their addresses, as btcd.
    /// `None` from all other nodes, because [`Self::holdings`] finds more.
    fn look_up<'a>(
        &'a self,
        _outpoints: &'a [OutPoint],
    ) -> NodeFuture<'a, Option<OnChainBalances>> {
        Box::pin(async { Ok(None) })
    }

    /// Progress of [`Self::holdings`] or [`Self::look_up`] in per cent. `None` only if the node itself
    /// says that it runs no scan, because the caller then soon gives up waiting for the response.
    fn holdings_progress(&self) -> NodeFuture<'_, Option<u8>>;
}

/// The addresses whose funds a node is asked for, in native coins, `tokens` and `items`.
#[derive(Clone, Copy)]
pub struct ScanScope<'a> {
    pub addresses: &'a [Address],
    pub tokens: &'a Tokens,
    pub items: &'a NftCandidates,
    /// The state after this block counts, or the present one if the node doesn't know earlier states.
    pub height: u64,
}

/// What a Lightning node of ours has, in satoshis.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Liquidity {
    /// The node's public key.
    pub node: Address,
    /// The Bitcoin address to which we pay more funds for the node.
    pub funding: Address,
    pub total: Amount,
    pub in_channels: Amount,
    /// The amount that still has to come back from closed channels.
    pub in_limbo: Amount,
    pub can_send: Amount,
    pub can_receive: Amount,
}

/// Why a transaction is in no block yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingReason {
    pub reason: String,
    /// What an officer must do, because it doesn't end by itself.
    pub action: Option<String>,
}

/// A block, with the payments to our addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScannedBlock {
    pub at: BlockRef,
    /// `None` for the genesis block.
    pub previous: Option<BlockHash>,
    pub arrivals: Vec<IncomingPayment>,
    /// Contracts that logged a payment to us in a token that the policy doesn't allow.
    pub ignored: BTreeSet<Address>,
}

/// A payment to one of our addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncomingPayment {
    pub to: Address,
    pub asset: Asset,
    pub amount: Amount,
    pub origin: DepositOrigin,
    /// Identifies the payment, so that it is credited only once. As in
    /// [`DepositSeen::place`](strongroom_domain::deposit::DepositSeen::place).
    pub place: String,
    /// The addresses that paid. `None` if the node can't tell, or if there are too many.
    pub source_addresses: Option<BTreeSet<Address>>,
}

/// The balances or UTXOs of some addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OnChainBalances {
    /// The state after this block.
    pub at: BlockRef,
    /// Ignores transactions in the memory pool.
    pub held: Vec<OnChainBalance>,
    /// Tokens whose contracts tell no balance of some address. It counts as 0 there, because nobody could pay with it.
    pub unreadable: BTreeSet<Asset>,
}

impl OnChainBalances {
    /// The state after a block, still without balances.
    pub(crate) const fn at(at: BlockRef) -> Self {
        Self { at, held: Vec::new(), unreadable: BTreeSet::new() }
    }

    /// Adds an account's balance. `None` if the contract of the token doesn't tell it.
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
    pub address: Address,
    pub asset: Asset,
    pub amount: Amount,
    /// `None` for a balance.
    pub outpoint: Option<OutPoint>,
    /// Counts the UTXO's own block and the one in `at`. 1 for a balance.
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
    /// Neither in the memory pool nor in the searched blocks. Other nodes may still have it.
    Unknown,
    InMempool,
    /// In a block of the best chain.
    InBlock(Inclusion),
}

/// The block that contains a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inclusion {
    pub at: BlockRef,
    /// Counts the transaction's own block, so at least 1.
    pub confirmations: u64,
    /// False if the transaction reverted or moved no tokens. Its fee was paid nevertheless.
    pub succeeded: bool,
    /// The real fee. `None` if it is the difference of inputs and outputs.
    pub cost: Option<Amount>,
}

impl TransactionStatus {
    /// The status of a transaction in the block `at`, while the last block has the height `tip`.
    pub(crate) fn in_block(at: BlockRef, tip: u64, succeeded: bool, cost: Option<Amount>) -> Self {
        let confirmations = tip.saturating_sub(at.height).saturating_add(1);
        Self::InBlock(Inclusion { at, confirmations, succeeded, cost })
    }
}

/// The result of a submission.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BroadcastOutcome {
    /// The node relays the transaction.
    Accepted,
    /// The transaction is already in the memory pool or in a block.
    AlreadyKnown,
    Rejected(BroadcastRejection),
}

impl BroadcastOutcome {
    pub(crate) fn is_rejected_as(&self, reason: RejectionReason) -> bool {
        matches!(self, Self::Rejected(rejection) if rejection.reason == reason)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BroadcastRejection {
    pub reason: RejectionReason,
    /// The node's message, at most 300 characters.
    pub message: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RejectionReason {
    /// An input or the account nonce is already used, usually by another attempt of the same
    /// transfer. Or an input is unknown, because a reorg removed the transaction that
    /// created it.
    Superseded,
    /// A transaction in the memory pool spends the same input and can't be replaced. The outcome is
    /// open until that one is confirmed or dropped. litecoind replaces transactions only with
    /// `-mempoolreplacement=1`.
    Conflicting,
    /// The fee is too low for nodes to relay the transaction, or to replace an earlier one. Bump
    /// it.
    FeeTooLow,
    /// The transaction can't get into a block any more, because its time is over. Another attempt must
    /// follow.
    Expired,
    /// The account can't pay for value and gas.
    InsufficientFunds,
    /// No way to the payee has the capacity now, or is cheap enough. The same transaction can succeed later.
    Undeliverable,
    /// Any other reason. Submitting the same transaction again won't help.
    Invalid,
}
