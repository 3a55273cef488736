//! The meaning of a node's refusal of a transaction. Unknown errors stay errors, and the caller tries again.

use crate::{BroadcastOutcome, BroadcastRejection, NodeError, RejectionReason, transport::shorten};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The node already has the transaction.
    Known,
    No(RejectionReason),
}

impl Verdict {
    pub(crate) fn with_message(self, message: &str) -> BroadcastOutcome {
        match self {
            Self::Known => BroadcastOutcome::AlreadyKnown,
            Self::No(reason) => {
                BroadcastOutcome::Rejected(BroadcastRejection { reason, message: shorten(message) })
            }
        }
    }
}

/// Interprets an error of JSON-RPC. `verdict` knows the codes and messages of a family's nodes.
pub(crate) fn interpret(
    error: NodeError,
    verdict: impl Fn(i64, &str) -> Option<Verdict>,
) -> Result<BroadcastOutcome, NodeError> {
    let NodeError::Rejected { code, message, .. } = &error else { return Err(error) };
    verdict(*code, message).map(|verdict| verdict.with_message(message)).ok_or(error)
}
