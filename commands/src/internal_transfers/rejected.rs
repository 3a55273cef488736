//! Remembers which tokens can't leave an address now, because their contract rejects the internal transfer: the issuer has paused
//! the token, or frozen the address. Nothing is requested for them, so other deposits move meanwhile.

use super::{RETRY_INTERVAL, choice::MAX_CANDIDATES};
use crate::{
    reasons,
    worker::{Next, StateReason, after},
};
use std::{collections::BTreeMap, time::Duration};
use strongroom_domain::{AddressPath, Asset, Reason, Timestamp, governance::Role};

/// A native transfer from the omnibus address can fail just because the node lags, and that blocks all top-ups.
const GAS_RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// The rejected moves, by token and address.
#[derive(Default)]
pub(super) struct Rejected(BTreeMap<Asset, BTreeMap<AddressPath, Rejection>>);

struct Rejection {
    reason: Reason,
    /// When the node is asked again.
    until: Timestamp,
}

impl Rejected {
    pub(super) fn add(&mut self, asset: Asset, at: AddressPath, reason: Reason, now: Timestamp) {
        let is_gas = asset.is_native() && at == AddressPath::OMNIBUS;
        let delay = if is_gas { GAS_RETRY_INTERVAL } else { RETRY_INTERVAL };
        let rejection = Rejection { reason, until: after(now, delay) };
        self.0.entry(asset).or_default().insert(at, rejection);
    }

    /// Prunes the rejections that are due for a retry.
    pub(super) fn prune(&mut self, now: Timestamp) {
        self.0.retain(|_, addresses| {
            addresses.retain(|_, rejection| now < rejection.until);
            !addresses.is_empty()
        });
    }

    /// Whether the token can't leave so many addresses that no other client's address is tried now.
    pub(super) fn is_everywhere(&self, asset: Asset) -> bool {
        self.0.get(&asset).is_some_and(|addresses| addresses.len() >= MAX_CANDIDATES)
    }

    pub(super) fn contains(&self, asset: Asset, at: AddressPath) -> bool {
        let is_here = self.0.get(&asset).is_some_and(|addresses| addresses.contains_key(&at));
        is_here || (at != AddressPath::OMNIBUS && self.is_everywhere(asset))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Raises an alert while anything is rejected, whatever else the wallet does.
    pub(super) fn explain(&self, next: Next, now: Timestamp) -> Next {
        let mut rejections = self.0.values().flat_map(BTreeMap::values);
        let Some(Rejection { reason, .. }) = rejections.next() else { return next };
        let count = rejections.count().saturating_add(1);
        let reason = reasons::token_transfers_would_fail(count, reason);
        let wait = match next {
            Next::Done => return Next::Done,
            // With `Continue` the alert would close until the next step ends. This wait is over at once.
            Next::Continue => StateReason::new(reason).until(now),
            Next::Wait(wait) if wait.alert.is_some() => {
                let reason = reasons::multiple_wallet_problems(wait.reason, reason);
                return Next::Wait(StateReason { reason, ..wait });
            }
            Next::Wait(wait) => StateReason { reason, ..wait },
        };
        Next::Wait(wait.alert(Role::Officer))
    }
}
