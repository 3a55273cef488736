//! Errors of nodes. They never contain credentials.

use strongroom_domain::Network;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    #[error("Strongroom has no client for nodes of {network}")]
    NoClient { network: Network },
    /// A bug: the client belongs to another chain family than the network.
    #[error(transparent)]
    Family(#[from] strongroom_chains::TransactionError),
    #[error(transparent)]
    Node(#[from] NodeError),
}

/// A failed call. Texts of the node are cut to 300 characters.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// The node is down, too slow, starting, overloaded, or refuses our credentials. Try again
    /// later.
    #[error("node {node} is unavailable: {reason}")]
    Unavailable {
        /// Host and port.
        node: String,
        reason: String,
    },
    /// The node refused the call. For refused transactions see
    /// [`Submission::Rejected`](crate::Submission::Rejected).
    #[error("node {node} refused {method}: {message} (code {code})")]
    Rejected {
        /// Host and port.
        node: String,
        method: String,
        /// The node's error code.
        code: i64,
        /// The node's message.
        message: String,
    },
    /// The response violates the protocol, and was ignored.
    #[error("node {node} gave an invalid response to {method}: {reason}")]
    Malformed {
        /// Host and port.
        node: String,
        method: String,
        reason: String,
    },
    /// The node belongs to another network than configured. A human must correct the
    /// configuration.
    #[error("node {node} is on the wrong chain: expected {expected}, it is on {actual}")]
    WrongChain {
        /// Host and port.
        node: String,
        /// Genesis hash or chain id.
        expected: String,
        /// Genesis hash or chain id.
        actual: String,
    },
}

impl NodeError {
    /// Whether the same call may succeed later.
    pub fn is_unavailable(&self) -> bool {
        matches!(self, Self::Unavailable { .. })
    }
}

/// Converts errors that mean "not found" to `None`. `means_absent` gets the node's code and message.
pub(crate) fn absent_if<T>(
    response: Result<T, NodeError>,
    means_absent: impl Fn(i64, &str) -> bool,
) -> Result<Option<T>, NodeError> {
    match response {
        Err(NodeError::Rejected { code, message, .. }) if means_absent(code, &message) => Ok(None),
        response => response.map(Some),
    }
}
