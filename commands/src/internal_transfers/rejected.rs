//! Tracks tokens that currently can't leave an address, because their contract rejects the
//! transfer: the issuer has paused the token or frozen the address. The job skips them, so that
//! other deposits are still swept.
//!
//! A node that lags behind a deposit rejects its sweep in the same way. So a rejection is retried
//! with an exponential backoff, and raises an alert only if it lasts.

use super::{RETRY_INTERVAL, choice::MAX_CANDIDATES};
use crate::{
    reasons,
    worker::{Next, StateReason, after},
};
use std::{collections::BTreeMap, time::Duration};
use strongroom_domain::{AddressPath, Asset, Reason, Timestamp, governance::Role};

/// No issuer can block the native asset, so such a transfer usually fails only because the node
/// lags.
const NATIVE_RETRY_INTERVAL: Duration = Duration::from_mins(1);
/// The first delay, for each address at which the asset is rejected. Otherwise retrying many frozen
/// addresses would leave no time for the others.
const FIRST_RETRY: Duration = Duration::from_secs(10);
/// How long a transfer must keep failing before an alert opens.
pub(super) const ALERT_DELAY: Duration = Duration::from_mins(5);

/// The rejected transfers, by asset and source address.
#[derive(Default)]
pub(super) struct Rejected {
    active: BTreeMap<Asset, BTreeMap<AddressPath, Rejection>>,
    /// These outlive the retries, so that other sweeps in between don't postpone the alert.
    streaks: BTreeMap<(Asset, AddressPath), Streak>,
}

struct Rejection {
    reason: Reason,
    /// When the transfer is simulated again.
    until: Timestamp,
    /// Whether it has failed in a block, which no lagging node can explain.
    is_on_chain: bool,
}

/// Consecutive rejections of one transfer.
struct Streak {
    first: Timestamp,
    last: Timestamp,
    /// The backoff after the last one.
    delay: Duration,
}

impl Rejected {
    pub(super) fn add(&mut self, asset: Asset, at: AddressPath, reason: Reason, now: Timestamp) {
        let addresses = self.active.entry(asset).or_default();
        let count = u32::try_from(addresses.len().saturating_add(1)).unwrap_or(u32::MAX);
        let shortest = FIRST_RETRY.saturating_mul(count);
        let longest = if asset.is_native() { NATIVE_RETRY_INTERVAL } else { RETRY_INTERVAL };
        let new = Streak { first: now, last: now, delay: Duration::ZERO };
        let streak = self.streaks.entry((asset, at)).or_insert(new);
        streak.last = now;
        streak.delay = streak.delay.saturating_mul(2).max(shortest).min(longest);
        let until = after(now, streak.delay);
        addresses.insert(at, Rejection { reason, until, is_on_chain: false });
    }

    /// Skips a transfer that keeps failing on chain, with an immediate alert.
    pub(super) fn suspend(
        &mut self,
        asset: Asset,
        at: AddressPath,
        reason: Reason,
        now: Timestamp,
    ) {
        let rejection = Rejection { reason, until: after(now, RETRY_INTERVAL), is_on_chain: true };
        self.active.entry(asset).or_default().insert(at, rejection);
    }

    /// Ends a streak, because the transfer's simulation has succeeded.
    pub(super) fn clear(&mut self, asset: Asset, at: AddressPath) {
        self.streaks.remove(&(asset, at));
    }

    /// Prunes the rejections that are due for a retry.
    pub(super) fn prune(&mut self, now: Timestamp) {
        self.streaks.retain(|_, streak| now < after(after(streak.last, streak.delay), ALERT_DELAY));
        self.active.retain(|_, addresses| {
            addresses.retain(|_, rejection| now < rejection.until);
            !addresses.is_empty()
        });
    }

    /// Returns whether the token is rejected at so many addresses that no other deposit address is
    /// tried for now.
    pub(super) fn is_everywhere(&self, asset: Asset) -> bool {
        self.active.get(&asset).is_some_and(|addresses| addresses.len() >= MAX_CANDIDATES)
    }

    pub(super) fn contains(&self, asset: Asset, at: AddressPath) -> bool {
        let is_here = self.active.get(&asset).is_some_and(|addresses| addresses.contains_key(&at));
        is_here || (at != AddressPath::OMNIBUS && self.is_everywhere(asset))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.active.is_empty()
    }

    /// Summarizes the rejections, if there are any.
    pub(super) fn reason(&self) -> Option<Reason> {
        let mut rejections = self.active.values().flat_map(BTreeMap::values);
        let Rejection { reason, .. } = rejections.next()?;
        Some(reasons::token_transfers_would_fail(rejections.count().saturating_add(1), reason))
    }

    /// Raises an alert once a transfer has been rejected for some minutes, whatever else the wallet
    /// does.
    pub(super) fn explain(&self, next: Next, now: Timestamp) -> Next {
        let Some(reason) = self.reason() else { return next };
        let retry = self.active.values().flat_map(BTreeMap::values).map(|each| each.until).min();
        let wait = match next {
            Next::Done => return Next::Done,
            // `Continue` would close the alert until the next step ends, so use a wait that ends
            // immediately.
            Next::Continue => StateReason::new(reason).until(now),
            Next::Wait(wait) if wait.alert.is_some() => {
                let reason = reasons::multiple_wallet_problems(wait.reason, reason);
                return Next::Wait(StateReason { reason, ..wait });
            }
            Next::Wait(wait) => {
                StateReason { reason, until: wait.until.into_iter().chain(retry).min(), ..wait }
            }
        };
        let is_lasting =
            self.streaks.values().any(|streak| streak.last >= after(streak.first, ALERT_DELAY))
                || self.active.values().flat_map(BTreeMap::values).any(|each| each.is_on_chain);
        Next::Wait(if is_lasting { wait.alert(Role::SecurityOfficer) } else { wait })
    }
}
