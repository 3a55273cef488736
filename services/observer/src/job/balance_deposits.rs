//! Verifies *balance deposits* against the observer's own node. Such a deposit credits a surplus at
//! an address, and is proven by the address's balance at a block instead of by a transaction.
//!
//! The observer attests only that the address held the reported balance after the deposit's block.
//! The domain decides how much of that is new (decision 0071).

use super::{ObservedLog, Observer, ObserverScratch, chain::Chain};
use crate::reasons;
use std::time::Duration;
use strongroom_domain::{Amount, State, deposit::DepositSeen};
use strongroom_rpc::{PastBalance, past_balance};
use strongroom_worker::{Next, StepError};

/// The pause before another attempt to verify a balance, which can read thousands of blocks.
const RETRY_INTERVAL: Duration = Duration::from_mins(10);

impl<L: ObservedLog> Observer<L> {
    /// Returns `None` if the chain confirms the `reported` balance, and otherwise what to wait for.
    pub(super) async fn verify_balance(
        &self,
        chain: &Chain,
        seen: &DepositSeen,
        reported: Amount,
        confirmations: u32,
        scratch: &mut ObserverScratch,
    ) -> Result<Option<Next>, StepError> {
        let DepositSeen { address, asset, amount, block, .. } = seen;
        // On other networks, nodes read balances at their tip, and only report final blocks.
        let has_history = chain.network.funds().has_past_balances();
        let confirmations = if has_history { confirmations } else { 1 };
        let is_confirmed = chain.confirmed_height(confirmations).await? >= Some(block.height);
        let node = chain.node().as_ref();
        let objection = if !is_confirmed {
            reasons::block_unconfirmed(confirmations)
        } else if node.block_hash(block.height).await?.as_ref() != Some(&block.hash) {
            reasons::block_hash_differs()
        } else {
            let tokens = self.custody.read_state(State::tokens);
            let later = scratch.later_inflows.get_or_insert_default();
            match past_balance(node, &tokens, seen, later).await.map_err(StepError::unavailable)? {
                PastBalance::Exactly(balance) | PastBalance::AtLeast(balance)
                    if balance >= reported =>
                {
                    return Ok(None);
                }
                PastBalance::Exactly(balance) => {
                    reasons::reported_balance_differs(asset.amount(balance), asset.amount(reported))
                }
                // This is no evidence that the server lied. An invented deposit shows up as a
                // shortfall.
                PastBalance::AtLeast(_) | PastBalance::Unknown => {
                    let reason = reasons::past_balance_unverifiable(block.height);
                    return Ok(Some(Next::Wait(self.wait(reason, RETRY_INTERVAL))));
                }
            }
        };
        let finding =
            reasons::deposit_contradicted(asset.amount(*amount), address, block.height, objection);
        Ok(Some(self.disagree(finding, scratch)))
    }
}
