//! Converts a node's broadcast error into a chain-independent [`BroadcastOutcome`].
//!
//! Each client classifies the codes and messages of its nodes as a [`Verdict`]. An unrecognized
//! error remains an error, and the caller retries.

use crate::{BroadcastOutcome, BroadcastRejection, NodeError, RejectionReason, transport::shorten};

/// The meaning of a recognized broadcast error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The node already has the transaction.
    Known,
    /// The node rejected the transaction for this reason.
    Rejected(RejectionReason),
}

impl Verdict {
    pub(crate) fn with_message(self, message: &str) -> BroadcastOutcome {
        match self {
            Self::Known => BroadcastOutcome::AlreadyKnown,
            Self::Rejected(reason) => {
                BroadcastOutcome::Rejected(BroadcastRejection { reason, message: shorten(message) })
            }
        }
    }
}

/// Converts a JSON-RPC error with the chain family's classifier, `verdict`.
///
/// An unrecognized error counts as an outage, such as that of a sequencer behind the node. After
/// any other kind of error the server would soon stop retrying the transfer, although it blocks the
/// wallet's later nonces.
pub(crate) fn interpret(
    error: NodeError,
    verdict: impl Fn(i64, &str) -> Option<Verdict>,
) -> Result<BroadcastOutcome, NodeError> {
    let NodeError::Rejected { node, method, code, message } = error else { return Err(error) };
    verdict(code, &message).map(|verdict| verdict.with_message(&message)).ok_or_else(|| {
        let reason = shorten(&format!("{method} failed with code {code}: {message}"));
        NodeError::Unavailable { node, reason, is_rate_limited: false }
    })
}
