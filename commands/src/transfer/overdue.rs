//! Raises an alert for a transfer whose routine wait doesn't end, such as one for funds that are
//! too small to be swept, or for a block that never includes its transaction.

use super::Transfers;
use crate::{
    lookup::confirmations,
    reasons,
    worker::{StateReason, after},
};
use std::time::Duration;
use strongroom_domain::{Network, Timestamp, governance::Role, transfer::Transfer};

/// No transfer is overdue sooner.
const MIN_PATIENCE: Duration = Duration::from_hours(1);
/// How many blocks a transaction with a low priority may wait for inclusion.
const INCLUSION_BLOCKS: u64 = 24;

impl Transfers {
    /// Adds a delayed alert to an open-ended wait that has none. A wallet's transfers share it.
    pub(super) fn alert_if_overdue(&self, transfer: &Transfer, wait: StateReason) -> StateReason {
        let next_poll = after(self.bus.now(), self.settings.look_every.max(super::SHORT_WAIT));
        let Some(request) = transfer.request().filter(|_| is_open_ended(&wait, next_poll)) else {
            return wait;
        };
        let wait = self.blame_observers(request.intent.wallet, wait);
        if wait.alert.is_some() {
            return wait;
        }
        let network = request.intent.network();
        let required = self.bus.read(|state| confirmations(state, network)).unwrap_or_default();
        let subject = format!("wallet {}", request.intent.wallet);
        wait.alert(Role::Initiator).delayed(patience(network, required)).shared(subject)
    }
}

/// Returns whether a wait has no alert, and no known end such as a block height or a time lock's
/// expiry. A wait in a nonce queue doesn't count, because the head of the queue has the alert.
fn is_open_ended(wait: &StateReason, next_poll: Timestamp) -> bool {
    wait.alert.is_none()
        && wait.reason.code() != reasons::awaiting_earlier_nonce::CODE
        && wait.height.is_none()
        && wait.until.is_none_or(|end| end <= next_poll)
}

/// Returns enough time for another transaction, such as a sweep, to be included and confirmed.
fn patience(network: Network, confirmations: u32) -> Duration {
    let seconds = network.seconds_for(INCLUSION_BLOCKS.saturating_add(confirmations.into()));
    Duration::from_secs(seconds.unwrap_or_default()).max(MIN_PATIENCE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reasons;

    #[test]
    fn only_a_wait_without_a_known_end_can_be_overdue() {
        let next_poll = Timestamp::EPOCH.plus_seconds(30);
        let wait = || StateReason::new(reasons::awaiting_inclusion());
        for open_ended in [wait(), wait().until(next_poll)] {
            assert!(is_open_ended(&open_ended, next_poll), "{open_ended:?}");
        }
        for other in [
            wait().block(7),
            wait().until(next_poll.plus_seconds(1)),
            wait().alert(Role::SecurityOfficer),
        ] {
            assert!(!is_open_ended(&other, next_poll), "{other:?}");
        }
    }

    #[test]
    fn a_slow_network_gets_more_time() {
        assert_eq!(patience(Network::BITCOIN, 6), Duration::from_hours(5));
        assert_eq!(patience(Network::ETHEREUM, 64), MIN_PATIENCE);
    }
}
