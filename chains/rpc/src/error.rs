//! The errors of creating and calling node clients. They never contain credentials, so they are
//! safe to log.

use strongroom_chains::AddressError;
use strongroom_domain::{BlockHash, Network, Txid};

/// Why a client could not be created for a network.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    /// No client is registered for the network's chain family.
    #[error("Strongroom has no client for nodes of {network}")]
    NoClient {
        /// The requested network.
        network: Network,
    },
    /// The registered client belongs to a different chain family than the network. This is a bug.
    #[error(transparent)]
    Family(#[from] strongroom_chains::TransactionError),
    /// The HTTP client could not be built.
    #[error(transparent)]
    Node(#[from] NodeError),
}

/// A failed call to a node. Messages from the node are truncated to 300 characters.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// The node is down, too slow, starting, overloaded, or rejects our credentials. Retry later.
    #[error("node {node} is unavailable: {reason}")]
    Unavailable {
        /// Host and port.
        node: String,
        /// What failed.
        reason: String,
        /// Whether the node has asked for fewer requests, so that splitting the call would not help.
        is_rate_limited: bool,
    },
    /// The node returned an error for the call. A rejected transaction is reported as
    /// [`BroadcastOutcome::Rejected`](crate::BroadcastOutcome::Rejected) instead.
    #[error("node {node} refused {method}: {message} (code {code})")]
    Rejected {
        /// Host and port.
        node: String,
        /// The RPC method or REST path.
        method: String,
        /// The JSON-RPC error code, or the HTTP status for REST APIs.
        code: i64,
        /// The node's message.
        message: String,
    },
    /// The response violates the protocol, and was ignored.
    #[error("node {node} gave an invalid response to {method}: {reason}")]
    Malformed {
        /// Host and port.
        node: String,
        /// The RPC method or REST path.
        method: String,
        /// What is wrong with the response.
        reason: String,
    },
    /// The node is on a different network than the configured one. An operator must correct the
    /// configuration.
    #[error("node {node} is on the wrong chain: expected {expected}, it is on {actual}")]
    WrongChain {
        /// Host and port.
        node: String,
        /// The configured network's identifying block hash or chain ID.
        expected: String,
        /// The block hash or chain ID that the node reported.
        actual: String,
    },
}

impl NodeError {
    /// Returns whether the failure is transient, so that the same call may succeed later.
    pub fn is_unavailable(&self) -> bool {
        matches!(self, Self::Unavailable { .. })
    }
}

/// What is wrong with a part of a response. The client adds the node and the method, and reports it
/// as [`NodeError::Malformed`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ResponseError {
    #[error("'{text:.40}' is not an amount in coins with at most 8 decimals")]
    InvalidAmount { text: String },
    #[error("expected a hash of 64 hexadecimal digits, not '{text:.80}'")]
    InvalidHash { text: String },
    #[error("expected 0x and at most 64 hexadecimal digits, not '{text:.80}'")]
    InvalidFelt { text: String },
    #[error("{text}: {error}")]
    InvalidAddress { text: String, error: AddressError },
    #[error("the field `{field}` is not hexadecimal")]
    NotHex { field: &'static str },
    #[error("requested block {expected}, but received block {actual}")]
    WrongBlock { expected: BlockHash, actual: BlockHash },
    #[error("the fields `tx` and `rawtx` are both missing")]
    MissingTransactions,
    #[error("transaction {0} lacks the `hex` field needed to detect CashTokens")]
    MissingRawTransaction(Txid),
    #[error("the transaction lacks `sender_address` or `calldata`")]
    MissingCall,
    #[error("the receipt belongs to transaction {0}")]
    WrongReceipt(Txid),
    #[error("the receipt's status is neither 0 nor 1")]
    InvalidReceiptStatus,
    #[error("the transaction has no trace")]
    MissingTrace,
    #[error("the trace is not a tree of call frames")]
    InvalidTrace,
    #[error("the trace shows a failure, but the receipt shows success")]
    TraceContradictsReceipt,
    #[error("the transferred amount doesn't fit in 128 bits")]
    AmountOverflow,
    #[error("the token contract debited more than the transfer's amount")]
    TokenDebitedMore,
    #[error("the token contract debited less than the transfer's amount")]
    TokenDebitedLess,
    #[error("the token contract debited the transfer's amount, but paid nothing to the payee")]
    TokenPayeeUnpaid,
}

/// Maps "not found" errors to `None`. `means_absent` recognizes them by the node's code and
/// message.
pub(crate) fn absent_if<T>(
    response: Result<T, NodeError>,
    means_absent: impl Fn(i64, &str) -> bool,
) -> Result<Option<T>, NodeError> {
    match response {
        Err(NodeError::Rejected { code, message, .. }) if means_absent(code, &message) => Ok(None),
        response => response.map(Some),
    }
}
