//! Adds up requests by the hour, so that limits over rolling windows take a few steps and little memory, however many
//! requests there were. The hour in which a window begins counts as a whole, so a limit never counts too little.
//!
//! Limits count requests and not payments. Otherwise many requests of the same moment would all fit into one limit.

mod hours;
mod late;

pub use hours::Tally;
pub(crate) use hours::hour_of;
pub use late::{LateRequests, SeenAt};

use crate::{
    Address, Amount, Asset, ClientId, Network, Timestamp, TransferId, UserId, WalletId, as_list,
    policy::LimitPer,
};
use hours::{Hours, first_hour, window_start};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

/// How long a request can matter at most: the largest window (31 days) before the oldest request that can
/// still be signed (open for 30 days, then waiting for 30), and a day.
pub const KEEP_S: u64 = 92 * 86_400;
/// The largest window (31 days), and a day.
const WINDOW_HOURS: u64 = 32 * 24;

/// The most clients and destinations without an open transfer that [`Usage::groups`] lists, because its callers look at each.
const MAX_LISTED_GROUPS: usize = 2_000;

#[cfg(test)]
#[expect(
    clippy::arithmetic_side_effects,
    clippy::as_conversions,
    reason = "tests: their numbers are small"
)]
mod tests;

#[cfg(test)]
mod late_tests;

/// Whose transfers are added up.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum CountedFor {
    Wallet(WalletId),
    Client(ClientId),
    Destination(Network, Address),
    Initiator(UserId),
    All,
}

/// A request that the policy allowed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CountedRequest {
    pub transfer: TransferId,
    /// When it was requested.
    pub time: Timestamp,
    pub wallet: WalletId,
    pub client: ClientId,
    pub network: Network,
    pub destination: Address,
    pub initiator: UserId,
    pub asset: Asset,
    pub amount: Amount,
    /// In minor units of the currency, if there was a price.
    pub value: Option<Amount>,
}

impl CountedRequest {
    /// Returns what an entry with this date requests.
    pub fn from_event(requested: &crate::transfer::Requested, time: Timestamp) -> Self {
        let crate::transfer::Requested { intent, initiator, client, decision, .. } = requested;
        Self {
            transfer: intent.transfer,
            time,
            wallet: intent.wallet,
            client: *client,
            network: intent.network,
            destination: intent.destination.clone(),
            initiator: *initiator,
            asset: intent.asset.without_item(),
            amount: intent.amount,
            value: decision.priced.as_ref().map(|priced| priced.value),
        }
    }

    fn counts_for(&self, group: &CountedFor) -> bool {
        match group {
            CountedFor::Wallet(wallet) => self.wallet == *wallet,
            CountedFor::Client(client) => self.client == *client,
            CountedFor::Destination(network, address) => {
                self.network == *network && self.destination == *address
            }
            CountedFor::Initiator(user) => self.initiator == *user,
            CountedFor::All => true,
        }
    }
}

/// A counted transfer that isn't over.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct OpenRequest {
    /// Its number among all requests that were ever counted.
    number: u64,
    hour: u64,
    asset: Asset,
    tally: Tally,
    groups: Vec<CountedIn>,
}

/// A group in which a transfer counts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct CountedIn {
    group: CountedFor,
    /// What the group had requested before it in the same hour. If the policy changes, the transfer is judged again, and
    /// later requests must not count against it.
    earlier: Vec<(Asset, Tally)>,
}

/// The sums of recent requests, without those that came to nothing.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Usage {
    /// By group, the sums of each asset. A list, because most groups have one asset, and a map has room for eleven.
    #[serde(with = "as_list")]
    sums: BTreeMap<CountedFor, Vec<(Asset, Hours)>>,
    /// The number of all requests that were ever counted.
    counted: u64,
    /// The hour of the last request.
    hour: u64,
    open: BTreeMap<TransferId, OpenRequest>,
    /// The open requests by their hour, to find the oldest.
    open_since: BTreeSet<(u64, TransferId)>,
    /// The group whose old sums were forgotten last.
    tidied: Option<CountedFor>,
}

impl CountedFor {
    pub const fn per(&self) -> LimitPer {
        match self {
            Self::Wallet(_) => LimitPer::Wallet,
            Self::Client(_) => LimitPer::Client,
            Self::Destination(..) => LimitPer::Destination,
            Self::Initiator(_) => LimitPer::Initiator,
            Self::All => LimitPer::All,
        }
    }
}

impl Usage {
    /// Every group with recent transfers. If there are too many, some clients and destinations without an open transfer
    /// are left out. [`Self::lists_all_groups`] says whether that happens.
    pub fn groups(&self) -> BTreeSet<CountedFor> {
        let is_many = |group: &&CountedFor| {
            matches!(group, CountedFor::Client(_) | CountedFor::Destination(..))
        };
        // In the order of the map, these are between wallets and initiators.
        let first = self.sums.keys().take_while(|group| !is_many(group));
        let last = self.sums.keys().rev().take_while(|group| !is_many(group));
        let open = self.open.values().flat_map(|request| &request.groups);
        let recent = self.sums.keys().take(MAX_LISTED_GROUPS);
        first.chain(last).chain(recent).chain(open.map(|counted| &counted.group)).cloned().collect()
    }

    /// Returns `false` if [`Self::groups`] may leave some out.
    pub fn lists_all_groups(&self) -> bool {
        self.sums.len() <= MAX_LISTED_GROUPS
    }

    /// Counts a transfer. Must be called in the order of the log.
    pub fn count(&mut self, requested: CountedRequest) {
        let CountedRequest { transfer, asset, time, .. } = requested;
        let tally = Tally::one(requested.amount, requested.value);
        let hour = self.advance_to(time);
        self.counted = self.counted.saturating_add(1);
        let groups = [
            CountedFor::Wallet(requested.wallet),
            CountedFor::Client(requested.client),
            CountedFor::Destination(requested.network, requested.destination),
            CountedFor::Initiator(requested.initiator),
            CountedFor::All,
        ];
        let groups = groups.map(|group| self.add(group, asset, tally)).into();
        let open = OpenRequest { number: self.counted, hour, asset, tally, groups };
        self.open_since.insert((hour, transfer));
        self.open.insert(transfer, open);
    }

    /// Counts an amount that has already moved, so that it is never freed or judged again.
    pub(crate) fn count_final(
        &mut self,
        groups: impl IntoIterator<Item = CountedFor>,
        asset: Asset,
        amount: Amount,
        time: Timestamp,
    ) {
        self.advance_to(time);
        for group in groups {
            self.add(group, asset, Tally::one(amount, None));
        }
    }

    /// Returns the hour in which something at `time` counts, and prunes old sums if that hour is new.
    fn advance_to(&mut self, time: Timestamp) -> u64 {
        // The audit refuses a log whose time runs backwards, but the sums must not depend on that.
        if hour_of(time) > self.hour {
            self.hour = hour_of(time);
            // Each group's turn comes once a day, because no request should wait for all of them.
            for _ in 0..=self.sums.len() / 24 {
                self.tidy_next_group();
            }
        }
        self.hour
    }

    /// Adds a transfer to the sums of a group.
    fn add(&mut self, group: CountedFor, asset: Asset, tally: Tally) -> CountedIn {
        let hour = self.hour;
        let sums = self.sums.entry(group.clone()).or_default();
        let before = sums.iter().map(|(asset, hours)| (*asset, hours.sum(hour..u64::MAX)));
        let earlier = before.filter(|(_, sum)| *sum != Tally::default()).collect();
        if let Some((_, hours)) = sums.iter_mut().find(|(counted_asset, _)| *counted_asset == asset)
        {
            hours.add(hour, tally);
        } else {
            let mut hours = Hours::default();
            hours.add(hour, tally);
            sums.reserve_exact(1);
            sums.push((asset, hours));
        }
        CountedIn { group, earlier }
    }

    /// Forgets in the next group what no window can reach any more, and the whole group if nothing is left.
    fn tidy_next_group(&mut self) {
        // An open request may be judged again, so what its window reaches stays, but never longer than
        // `KEEP_S`.
        let oldest = self.open_since.first().map_or(self.hour, |(hour, _)| *hour);
        let needed = oldest.saturating_sub(WINDOW_HOURS);
        let first = needed.max(self.hour.saturating_sub(KEEP_S / 3_600));
        let after = self.tidied.take().map_or(Bound::Unbounded, Bound::Excluded);
        let Some((group, sums)) = self.sums.range_mut((after, Bound::Unbounded)).next() else {
            return;
        };
        let group = group.clone();
        sums.retain_mut(|(_, hours)| hours.forget(first));
        if sums.is_empty() {
            self.sums.remove(&group);
        }
        self.tidied = Some(group);
    }

    fn close(&mut self, transfer: TransferId) -> Option<OpenRequest> {
        let request = self.open.remove(&transfer)?;
        self.open_since.remove(&(request.hour, transfer));
        Some(request)
    }

    /// Stops counting a transfer that came to nothing. Ignores one that was never counted.
    pub fn free(&mut self, transfer: TransferId) {
        let Some(OpenRequest { hour, asset, tally, groups, .. }) = self.close(transfer) else {
            return;
        };
        for CountedIn { group, .. } in &groups {
            let sums = self.sums.get_mut(group).into_iter().flatten();
            for (_, hours) in sums.filter(|(counted_asset, _)| *counted_asset == asset) {
                hours.free(hour, tally);
            }
        }
    }

    /// Notes that the transfer is over and may have paid, so it counts as long as a window reaches it.
    pub fn settle(&mut self, transfer: TransferId) {
        self.close(transfer);
    }

    /// Adds up, by asset, the requests of the hours that have a part after `at` − `window_s`. If `transfer` is
    /// counted in this group itself, only requests before it are included. Those that have come to nothing since are
    /// not, except those of the same hour.
    pub fn within(
        &self,
        group: &CountedFor,
        at: Timestamp,
        window_s: u64,
        transfer: TransferId,
    ) -> impl Iterator<Item = (Asset, Tally)> {
        let first = first_hour(window_start(at, window_s));
        let counted = self.open.get(&transfer).and_then(|request| {
            let counted = request.groups.iter().find(|counted| counted.group == *group)?;
            Some((request.hour, &counted.earlier))
        });
        let own_hour = counted.map_or(u64::MAX, |(hour, _)| hour);
        let same_window = counted.filter(|(hour, _)| *hour >= first);
        let earlier: Vec<_> = same_window.into_iter().flat_map(|(_, earlier)| earlier).collect();
        let sums = self.sums.get(group).into_iter().flatten();
        sums.map(move |(asset, hours)| {
            let same_hour = earlier.iter().find(|(counted_asset, _)| counted_asset == asset);
            let before = same_hour.map_or(Tally::default(), |(_, tally)| *tally);
            (*asset, hours.sum(first..own_hour).plus(before))
        })
    }

    /// Returns a transfer's number among all that were ever counted. `None` once it is over.
    pub fn number(&self, transfer: TransferId) -> Option<u64> {
        self.open.get(&transfer).map(|request| request.number)
    }

    /// Whether the transfer is counted and not over.
    pub fn counts(&self, transfer: TransferId) -> bool {
        self.open.contains_key(&transfer)
    }
}
