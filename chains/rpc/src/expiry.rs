//! Lets the chain, rather than the response to a broadcast, decide whether a transaction has expired.
//!
//! Nodes word that rejection differently or not at all, and some keep accepting a transaction that
//! can no longer be mined. Conversely, a lagging node can report a valid one as expired.

use crate::{
    BroadcastOutcome, NodeError, RejectionReason, TransactionStatus, transport::Transport,
    verdict::Verdict,
};

/// Returns the outcome for a transaction whose expiry the chain has passed. `status` must be read
/// after that was established, because the transaction may have been mined just in time.
pub(crate) fn after_expiry(status: &TransactionStatus) -> BroadcastOutcome {
    match status {
        // Solana and Tron report a mined transaction as pending until its block is final, which on a
        // lagging replica can be after the expiry. On Tron, a replacement would then pay again.
        TransactionStatus::InBlock(_) | TransactionStatus::InMempool => {
            BroadcastOutcome::AlreadyKnown
        }
        TransactionStatus::Unknown => Verdict::Rejected(RejectionReason::Expired)
            .with_message("the chain is past the transaction's expiry"),
    }
}

/// Returns the node's `outcome` for a transaction that isn't known to have expired, or an error if
/// the node claims that it has.
pub(crate) fn before_expiry(
    rpc: &Transport,
    outcome: BroadcastOutcome,
) -> Result<BroadcastOutcome, NodeError> {
    if outcome.is_rejected_as(RejectionReason::Expired) {
        return Err(rpc.unavailable("it reports an expiry that its chain doesn't show yet"));
    }
    Ok(outcome)
}
