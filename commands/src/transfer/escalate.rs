//! Decides when to pay more than the node's estimate: if the node rejects a transaction's fee, or
//! if block after block leaves the transaction out. Each time the planner doubles the price, and
//! only the fee limit ends that.

use super::{Transfers, fees::inherited_priority};
use crate::worker::{Next, StepError};
use std::time::Duration;
use strongroom_chains::{Escalation, planner};
use strongroom_domain::{
    Priority, TransferId,
    transfer::{Attempts, ReturnPurpose, Transfer},
};
use strongroom_rpc::{BroadcastRejection, RejectionReason};
use tokio::time::Instant;

/// Since when blocks have left out an attempt for no visible reason. Losing it only delays the next
/// escalation.
#[derive(Clone, Copy)]
pub(super) struct Stall {
    attempt: u32,
    height: u64,
    time: Instant,
}

impl Stall {
    /// Continues the `earlier` stall if it is about the same attempt, and otherwise starts one.
    pub(super) fn observe(earlier: Option<Self>, attempt: u32, height: u64) -> Self {
        let same = earlier.filter(|stall| stall.attempt == attempt);
        same.unwrap_or_else(|| Self { attempt, height, time: Instant::now() })
    }

    /// Time alone is never enough, because no fee gets a transaction into a halted chain.
    fn is_too_long(&self, tip: u64, priority: Priority, min_duration: Duration) -> bool {
        // Well above the confirmation targets of the priorities' estimates.
        let blocks = match priority {
            Priority::High => 3,
            Priority::Medium => 6,
            Priority::Low => 20,
        };
        tip.saturating_sub(self.height) >= blocks && self.time.elapsed() >= min_duration
    }
}

impl Transfers {
    /// Offers more if the node has rejected the current attempt's fee. Returns `None` for any other
    /// rejection, and on networks that set the fee themselves.
    pub(super) async fn escalate_rejected(
        &self,
        attempts: &Attempts,
        returns: Option<ReturnPurpose>,
        rejection: &BroadcastRejection,
    ) -> Result<Option<Next>, StepError> {
        let intent = &attempts.request.intent;
        let network = intent.network();
        if rejection.reason != RejectionReason::FeeTooLow || !planner(network)?.has_fee_market() {
            return Ok(None);
        }
        self.nodes.forget_tx_params(network).await;
        let escalation = Escalation::Rejected { min_priority_fee: rejection.min_priority_fee() };
        self.replace_with(intent.transfer, attempts, returns, Some(escalation)).await.map(Some)
    }

    /// Returns whether a stall has lasted long enough to offer more.
    pub(super) fn should_escalate(&self, attempts: &Attempts, stall: &Stall, tip: u64) -> bool {
        let network = attempts.request.intent.network();
        let priority = self.bus.read(|state| inherited_priority(state, attempts));
        // On a fast chain, those blocks can pass before the transaction has reached a producer.
        let min_duration = match priority {
            _ if !network.has_public_chain() => Duration::ZERO,
            Priority::High | Priority::Medium => self.settings.look_every,
            Priority::Low => self.settings.stuck_after,
        };
        planner(network).is_ok_and(|planner| planner.can_speed_up(network))
            && stall.is_too_long(tip, priority, min_duration)
    }

    /// Returns the escalation after the current attempt has expired. Its price can be at fault only
    /// if it was broadcast in time.
    pub(super) fn escalation_after_expiry(&self, id: TransferId) -> Option<Escalation> {
        let was_broadcast =
            self.bus.read(|state| matches!(state.transfers.get(&id), Some(Transfer::Broadcast(_))));
        was_broadcast.then_some(Escalation::Stalled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stall_takes_both_blocks_and_time_and_longer_at_low_priority() {
        let minute = Duration::from_mins(1);
        let stall = Stall::observe(None, 1, 100);
        assert!(!stall.is_too_long(1_000, Priority::High, minute));
        tokio::time::advance(Duration::from_hours(24)).await;
        assert!(!stall.is_too_long(100, Priority::High, minute), "the chain has halted");
        let stall = Stall::observe(Some(stall), 1, 106);
        assert!(stall.is_too_long(106, Priority::Medium, minute));
        assert!(!stall.is_too_long(106, Priority::Low, minute));
        let replaced = Stall::observe(Some(stall), 2, 106);
        assert!(!replaced.is_too_long(106, Priority::High, Duration::ZERO));
    }
}
