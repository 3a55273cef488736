//! Handles two rejections that are routine on rollups, and need no operator.
//!
//! A sequencer with little or no mempool rejects a transaction until it has the earlier nonces. And
//! a sender who spends a whole balance has only the attempt's reserve for the L1 data fee, so a rise
//! in that fee appears as insufficient funds.

use super::{SHORT_WAIT, Transfers};
use crate::{
    reasons,
    worker::{Next, StepError},
};
use strongroom_chains::{TransferContext, planner};
use strongroom_domain::{TransferId, transfer::Attempts};
use strongroom_rpc::{BroadcastRejection, RejectionReason};

impl Transfers {
    /// Waits for the transaction's turn, or replaces it with one that reserves more. Returns `None`
    /// if neither would help.
    pub(super) async fn resolve_sequencer_rejection(
        &self,
        id: TransferId,
        attempts: &Attempts,
        rejection: &BroadcastRejection,
    ) -> Result<Option<Next>, StepError> {
        // Starknet has one error for a used nonce and for one that is too high.
        if matches!(rejection.reason, RejectionReason::Conflicting | RejectionReason::Superseded)
            && let Some(wait) = self.wait_in_queue(attempts)
        {
            return Ok(Some(wait));
        }
        if rejection.reason == RejectionReason::Conflicting
            && attempts.request.intent.network().funds().has_nonces()
        {
            let reason = reasons::awaiting_node_acceptance().with_diagnostic(&rejection.message);
            return Ok(Some(Next::Wait(self.wait(SHORT_WAIT, reason))));
        }
        if rejection.reason == RejectionReason::InsufficientFunds
            && self.has_outgrown_reserve(id, attempts).await?
        {
            // Boxed, so that the futures of all callers stay small.
            return Box::pin(self.replace(id, attempts, attempts.returns)).await.map(Some);
        }
        Ok(None)
    }

    /// Returns whether the costs that no transaction field caps exceed what the current attempt
    /// reserves for them. A replacement reserves twice as much, so this doesn't repeat.
    async fn has_outgrown_reserve(
        &self,
        id: TransferId,
        attempts: &Attempts,
    ) -> Result<bool, StepError> {
        let network = attempts.request.intent.network();
        if network.caps_costs() {
            return Ok(false);
        }
        self.nodes.forget_tx_params(network).await;
        let tx_params = self.replacement_params(attempts).await?;
        let decoded = self
            .bus
            .read(|state| TransferContext::from_state(state, id)?.decode(&attempts.current))?;
        let reserve = attempts.current.fee.saturating_sub(decoded.cost);
        Ok(planner(network)?.uncapped_costs(&tx_params).is_some_and(|costs| costs > reserve))
    }
}
