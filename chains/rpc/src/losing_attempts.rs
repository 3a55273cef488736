//! Adds up the fees of a transfer's *losing attempts*. An attempt is one of the transactions signed
//! for a transfer, and the *winner* is the one that ended it.
//!
//! On Solana, a failed transaction pays its fee but consumes nothing else, so another attempt
//! follows. And if a payment races its cancellation, a block can include the loser too. The server
//! counts those fees as part of the transfer's, and so do the observers that check it.

use crate::{ChainNode, NodeError};
use strongroom_chains::SignedTx;
use strongroom_domain::{Amount, Txid, transfer::Attempts};

/// What became of a signed attempt that didn't take effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LosingOutcome {
    /// A block can still include it, or its block isn't finalized.
    Pending,
    /// It costs nothing.
    Excluded,
    /// It failed in a finalized block.
    Charged {
        /// The height of that block.
        height: u64,
        /// In base units of the native asset.
        fee: Amount,
    },
}

/// A transfer's signed transactions other than the one that ended it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LosingAttempts {
    transactions: Vec<SignedTx>,
    fee_limit: Amount,
}

impl LosingAttempts {
    /// Collects the transactions that `winner` has excluded, if they can still cost a fee.
    pub fn new(attempts: &Attempts, winner: &Txid) -> Self {
        let can_cost = attempts.request.intent.network().funds().retries_after_failure();
        let mut transactions = Vec::new();
        for signed in attempts.complete.values().map(|attempt| &attempt.signed) {
            let transaction = SignedTx { raw: signed.raw.clone(), id: signed.transaction.clone() };
            // Several attempts can have the same transaction.
            if can_cost && transaction.id != *winner && !transactions.contains(&transaction) {
                transactions.push(transaction);
            }
        }
        Self { transactions, fee_limit: attempts.request.fee_limit() }
    }

    /// Adds their fees to the winner's `cost`. Returns `None` while any of them is pending.
    ///
    /// They never take the total above the fee limit, because the ledger would refuse it.
    pub async fn total_fee(
        &self,
        node: &dyn ChainNode,
        cost: Amount,
    ) -> Result<Option<Amount>, NodeError> {
        let mut total = cost;
        for transaction in &self.transactions {
            match node.losing_outcome(transaction).await? {
                LosingOutcome::Pending => return Ok(None),
                LosingOutcome::Excluded => {}
                LosingOutcome::Charged { fee, .. } => total = total.saturating_add(fee),
            }
        }
        Ok(Some(total.min(self.fee_limit).max(cost)))
    }
}
