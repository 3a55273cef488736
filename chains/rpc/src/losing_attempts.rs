//! Adds up the fees of a transfer's *losing attempts*. An attempt is one of the transactions signed
//! for a transfer, and the *winner* is the one that ended it.
//!
//! On Solana, a failed transaction pays its fee but consumes nothing else, so another attempt
//! follows. And if a payment races its cancellation, a block can include the loser too. The server
//! counts those fees as part of the transfer's, and so do the observers that check it.
//!
//! Every authorized attempt counts, because a compromised server can keep a signature out of the log.

use crate::{ChainNode, NodeError};
use std::collections::BTreeSet;
use strongroom_chains::{TransferContext, WalletContext};
use strongroom_domain::{
    Amount, Bytes, Refusal, State,
    transfer::{Attempts, SignedAttempt},
};

/// What became of an attempt that didn't take effect.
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

/// A transfer's unsigned transactions other than the one that ended it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LosingAttempts {
    transactions: BTreeSet<Bytes>,
    fee_limit: Amount,
}

impl LosingAttempts {
    /// Collects the transactions that `winner` has excluded, if they can still cost a fee.
    pub fn new(
        state: &State,
        attempts: &Attempts,
        winner: &SignedAttempt,
    ) -> Result<Self, Refusal> {
        let request = &attempts.request;
        let mut transactions = BTreeSet::new();
        if request.intent.network().funds().retries_after_failure() {
            let wallet = WalletContext::from_state(state, request.intent.wallet)?.paying(request);
            let context = TransferContext { attempts, wallet, receiver: None };
            // Only a signed attempt is known to be this transfer's. For any other, the server could
            // have named a transaction whose fee a third party, or another transfer, has paid.
            let own = attempts.maybe_signed().filter(|attempt| {
                attempts.complete.contains_key(&attempt.attempt) || context.decode(attempt).is_ok()
            });
            transactions.extend(own.map(|attempt| attempt.unsigned.clone()));
            transactions.remove(&winner.authorized.unsigned);
        }
        Ok(Self { transactions, fee_limit: request.fee_limit() })
    }

    /// Returns the unsigned transactions.
    pub const fn transactions(&self) -> &BTreeSet<Bytes> {
        &self.transactions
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
