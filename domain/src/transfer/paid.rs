//! Remembers what was paid to each destination, so that approvers can be told what is unusual. No
//! payment is refused because of it.

use crate::{
    Address, Amount, Asset, Digest, Intent, Network, Timestamp, policy::Policy,
    proposal::TransferAnomaly, state::packed,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// For a day after it came onto the allowlist, approvers are told that a destination is new.
const NEW_DESTINATION_S: u64 = 86_400;

/// The destinations of confirmed payments.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PaidDestinations {
    /// The largest payment to each destination that the allowlist names, by asset.
    largest: BTreeMap<Network, BTreeMap<Address, BTreeMap<Asset, Amount>>>,
    /// The [`fingerprint`] of each other destination, because clients can have millions of addresses.
    #[serde(deserialize_with = "packed")]
    unlisted: BTreeSet<u64>,
}

/// The first 8 bytes of a hash of the destination. An attacker could search for an address with a known fingerprint, but a
/// small payment to their own address would be cheaper, and has the same effect.
fn fingerprint(intent: &Intent) -> u64 {
    let parts = [intent.network.name(), intent.destination.as_str()];
    let digest = Digest::tagged("strongroom/paid/v1", &parts);
    u64::from_be_bytes(digest.as_bytes().first_chunk().copied().unwrap_or_default())
}

impl PaidDestinations {
    pub(crate) fn note(&mut self, intent: &Intent, policy: &Policy) {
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

    /// What is unusual about a payment that is requested at `at`, to a destination that has been on
    /// the allowlist since `since`.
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
            None => unusual.push(TransferAnomaly::FirstPayment),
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
