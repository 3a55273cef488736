//! Withdrawal history by destination, used to warn approvers about unusual withdrawals.
//!
//! [`PaidDestinations`] is updated as withdrawals confirm, and yields the [`TransferAnomaly`]
//! values shown to approvers. They are advisory: no withdrawal is refused because of them.

use crate::aggregates::{
    approvals::proposal::TransferAnomaly, packed, policy::Policy, transfers::intent::Intent,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{Address, Amount, Asset, Digest, Network, Timestamp};

/// How long after being allowlisted a destination is flagged as new, in seconds.
const NEW_DESTINATION_S: u64 = 86_400;

/// The destinations of confirmed withdrawals.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PaidDestinations {
    /// The largest withdrawal so far to each explicitly allowlisted destination, by asset.
    largest: BTreeMap<Network, BTreeMap<Address, BTreeMap<Asset, Amount>>>,
    /// Every other destination, stored only as a [`fingerprint`] because clients can have millions
    /// of addresses.
    #[serde(deserialize_with = "packed")]
    unlisted: BTreeSet<u64>,
}

/// Returns the first 8 bytes of a hash of the network and destination.
///
/// An attacker could grind an address that collides with a known fingerprint, but a small
/// withdrawal to that address would be cheaper and have the same effect.
fn fingerprint(intent: &Intent) -> u64 {
    let parts = [intent.network.name(), intent.destination.as_str()];
    let digest = Digest::tagged("strongroom/paid/v1", &parts);
    u64::from_be_bytes(digest.as_bytes().first_chunk().copied().unwrap_or_default())
}

impl PaidDestinations {
    /// Records a confirmed withdrawal.
    pub(crate) fn track(&mut self, intent: &Intent, policy: &Policy) {
        let listed = policy.listed(intent.network, &intent.destination);
        if listed.is_none_or(|destination| destination.address.is_any()) {
            self.unlisted.insert(fingerprint(intent));
            return;
        }
        let destinations = self.largest.entry(intent.network()).or_default();
        let largest_by_asset = destinations.entry(intent.destination.clone()).or_default();
        let largest = largest_by_asset.entry(intent.asset.without_item()).or_default();
        *largest = (*largest).max(intent.amount);
    }

    /// Returns the anomalies of a withdrawal requested at `at`. `since` is when its destination was
    /// added to the allowlist, if it was.
    pub fn unusual(
        &self,
        intent: &Intent,
        since: Option<Timestamp>,
        at: Timestamp,
    ) -> Vec<TransferAnomaly> {
        let largest_by_asset = self
            .largest
            .get(&intent.network())
            .and_then(|destinations| destinations.get(&intent.destination));
        let mut unusual = Vec::new();
        match largest_by_asset {
            None if self.unlisted.contains(&fingerprint(intent)) => {
                unusual.push(TransferAnomaly::UnknownAmounts);
            }
            None => unusual.push(TransferAnomaly::FirstWithdrawal),
            Some(largest_by_asset) => {
                let so_far =
                    largest_by_asset.get(&intent.asset.without_item()).copied().unwrap_or_default();
                if intent.amount > so_far {
                    unusual.push(TransferAnomaly::LargestAmount { so_far });
                }
            }
        }
        if let Some(since) = since.filter(|since| at < since.plus_seconds(NEW_DESTINATION_S)) {
            unusual.push(TransferAnomaly::NewDestination { since });
        }
        unusual
    }
}
