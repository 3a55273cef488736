//! Withdrawal history by destination, used to warn approvers about unusual withdrawals.
//!
//! [`PaidDestinations`] is updated as withdrawals confirm, and yields the [`TransferAnomaly`]
//! values shown to approvers. They are advisory: no withdrawal is refused because of them.

use crate::aggregates::{
    approvals::proposal::TransferAnomaly, packed, policy::Policy, transfers::intent::Intent,
};
use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};
use strongroom_primitives::{Address, Amount, Asset, Digest, Network, Timestamp};

/// How long after being allowlisted a destination is flagged as new, in seconds.
const NEW_DESTINATION_S: u64 = 86_400;

/// The destinations of confirmed withdrawals.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PaidDestinations {
    /// The largest withdrawal so far to each explicitly allowlisted destination, by asset.
    largest: BTreeMap<Network, BTreeMap<Address, BTreeMap<Asset, Amount>>>,
    /// The largest withdrawal to every other destination, by asset. Clients can have millions of
    /// addresses, so each is a [`Fingerprint`] whose low bits hold the amount, [rounded up](round_up).
    #[serde(deserialize_with = "packed")]
    unlisted: BTreeSet<Fingerprint>,
}

/// 64 bits of a destination's hash, then 48 bits of its hash with an asset, then [`AMOUNT_BITS`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
struct Fingerprint(u64, u64);

/// Unpadded base64, which takes 22 bytes of a snapshot where two decimal numbers take 42.
impl From<Fingerprint> for String {
    fn from(Fingerprint(high, low): Fingerprint) -> Self {
        STANDARD_NO_PAD.encode([high, low].map(u64::to_be_bytes).as_flattened())
    }
}

impl TryFrom<String> for Fingerprint {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        match STANDARD_NO_PAD.decode(text).as_deref().map(<[u8]>::as_chunks) {
            Ok((&[high, low], [])) => Ok(Self(u64::from_be_bytes(high), u64::from_be_bytes(low))),
            _ => Err("expected 16 bytes in unpadded base64"),
        }
    }
}

const AMOUNT_BITS: u64 = 0xffff;

/// Returns the fingerprints of an intent's destination and asset, with any amount.
fn fingerprints(intent: &Intent) -> RangeInclusive<Fingerprint> {
    let hash = |asset: &str| {
        let parts = [intent.network.name(), intent.destination.as_str(), asset];
        let digest = Digest::tagged("strongroom/paid/v1", &parts);
        u64::from_be_bytes(digest.as_bytes().first_chunk().copied().unwrap_or_default())
    };
    let (destination, asset) = (hash(""), hash(&intent.asset.without_item().to_string()));
    Fingerprint(destination, asset & !AMOUNT_BITS)..=Fingerprint(destination, asset | AMOUNT_BITS)
}

/// Rounds up to two significant digits, and encodes them as `100 * exponent + digits`, which keeps
/// the order of amounts.
fn round_up(amount: Amount) -> u64 {
    let (mut digits, mut exponent) = (amount.units(), 0_u128);
    while digits > 99 {
        (digits, exponent) = (digits.div_ceil(10), exponent.saturating_add(1));
    }
    u64::try_from(exponent.saturating_mul(100).saturating_add(digits)).unwrap_or(AMOUNT_BITS)
}

/// Decodes the result of [`round_up`] in a fingerprint.
fn rounded_amount(&Fingerprint(_, low): &Fingerprint) -> Amount {
    let code = u32::try_from(low & AMOUNT_BITS).unwrap_or(u32::MAX);
    Amount::new(10_u128.saturating_pow(code / 100).saturating_mul((code % 100).into()))
}

impl PaidDestinations {
    /// Records a confirmed withdrawal.
    pub(crate) fn track(&mut self, intent: &Intent, policy: &Policy) {
        let listed = policy.listed(intent.network, &intent.destination);
        if listed.is_none_or(|destination| destination.address.is_any()) {
            let any_amount = fingerprints(intent);
            let Fingerprint(destination, asset) = *any_amount.start();
            let paid = Fingerprint(destination, asset | round_up(intent.amount));
            let earlier = self.unlisted.range(any_amount).next().copied().unwrap_or(paid);
            self.unlisted.remove(&earlier);
            self.unlisted.insert(earlier.max(paid));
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
        let any_amount = fingerprints(intent);
        let Fingerprint(destination, _) = *any_amount.start();
        let mut any_asset =
            self.unlisted.range(Fingerprint(destination, 0)..=Fingerprint(destination, u64::MAX));
        let listed = largest_by_asset.and_then(|largest| largest.get(&intent.asset.without_item()));
        let unlisted = self.unlisted.range(any_amount).next().map(rounded_amount);
        let so_far = listed.copied().max(unlisted).unwrap_or(Amount::ZERO);
        let mut unusual = Vec::new();
        if largest_by_asset.is_none() && any_asset.next().is_none() {
            unusual.push(TransferAnomaly::FirstWithdrawal);
        } else if intent.amount > so_far {
            unusual.push(TransferAnomaly::LargestAmount { so_far });
        }
        if let Some(since) = since.filter(|since| at < since.plus_seconds(NEW_DESTINATION_S)) {
            unusual.push(TransferAnomaly::NewDestination { since });
        }
        unusual
    }
}
