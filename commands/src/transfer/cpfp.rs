//! Decides when a stuck payment gets a CPFP child, and when that child is bumped.
//!
//! RBF is cheaper, so it comes first. But a replacement must also outbid the payment's descendants,
//! so a payee that spends its output *pins* the payment, and some nodes accept no replacements at
//! all. A child is unaffected by either.

use super::{Transfers, submit::searchable, watch::Watching};
use crate::worker::{Next, StepError};
use strongroom_chains::TransferContext;
use strongroom_domain::{
    TransferId,
    transfer::{Attempts, ReturnPurpose},
};
use strongroom_rpc::{BroadcastRejection, RejectionReason, TransactionStatus};

impl Transfers {
    /// Handles the rejection of a fee bump or a child. Returns `None` if CPFP doesn't apply.
    pub(super) async fn cpfp_after_rejection(
        &self,
        id: TransferId,
        attempts: &Attempts,
        rejection: &BroadcastRejection,
        watching: &mut Watching,
    ) -> Result<Option<Next>, StepError> {
        if attempts.returns == Some(ReturnPurpose::Cancellation) {
            return Ok(None);
        }
        let child = self.next_child(id, attempts, watching).await?;
        if attempts.returns.is_none() && child.is_none() {
            return Ok(None);
        }
        if attempts.returns.is_some() {
            // Another attempt helps only if fees have risen, and either the fee was the problem or
            // the parent has left the mempool.
            let may_help =
                rejection.reason == RejectionReason::FeeTooLow || child != attempts.returns;
            if !may_help || !self.is_underpriced(attempts).await? {
                return self.rejected(id, attempts, rejection).await.map(Some);
            }
        }
        self.replace(id, attempts, child).await.map(Some)
    }

    /// Returns the purpose of a child for the payment that is in the mempool, if that has change
    /// which a child can spend.
    pub(super) async fn next_child(
        &self,
        id: TransferId,
        attempts: &Attempts,
        watching: &mut Watching,
    ) -> Result<Option<ReturnPurpose>, StepError> {
        let network = attempts.request.intent.network();
        // With `subtract_fee`, the child's fee would come out of other clients' change.
        if !network.funds().has_utxos() || attempts.request.intent.subtract_fee {
            return Ok(None);
        }
        let node = self.node(network)?;
        let tip = self.tip(network)?.height;
        let earlier = attempts.complete.range(..attempts.current.attempt).rev();
        for (&parent, payment) in earlier {
            if payment.returns.is_some() {
                continue;
            }
            let transaction = searchable(&payment.signed, tip, watching);
            let status = node.status(&transaction.signed.id, transaction.search_from).await?;
            if status == TransactionStatus::InMempool {
                let decoded = self.bus.read(|state| {
                    TransferContext::from_state(state, id)?.decode(&payment.authorized)
                })?;
                return Ok((!decoded.change.is_empty()).then_some(ReturnPurpose::Cpfp { parent }));
            }
        }
        Ok(None)
    }
}
