//! Tests of `Usage`, which sums requests in hourly buckets for velocity limits. A property test
//! compares it with a naive model that keeps every request.
//!
//! A *group* is what a limit is counted for: a wallet, client, destination or initiator, or
//! everything. A request is *open* until it is *freed* (it ended without paying, and stops
//! counting) or *settled* (it may have paid, and keeps counting).

use super::*;
use proptest::prelude::*;
use uuid::Uuid;

pub(super) const LTC: Asset = Network::LITECOIN_REGTEST.native_asset();
const ETH: Asset = Network::ETHEREUM_DEV.native_asset();
const HOUR: u64 = 3_600;
const DAY: u64 = 86_400;

pub(super) fn id(n: u128) -> Uuid {
    Uuid::from_u128(n)
}

pub(super) fn at(seconds: u64) -> Timestamp {
    Timestamp::from_micros(seconds * 1_000_000)
}

/// Request `n`, for `amount` in LTC. All such requests share the same groups.
pub(super) fn requested(n: u128, time: Timestamp, amount: u128) -> CountedRequest {
    CountedRequest {
        transfer: TransferId(id(n)),
        time,
        wallet: WalletId(id(1)),
        client: ClientId(id(2)),
        network: LTC.network(),
        destination: "rltc1qexchange".parse().expect("an address"),
        initiator: UserId(id(3)),
        asset: LTC,
        amount: Amount::new(amount),
        value: None,
    }
}

/// The LTC total that counts against `transfer` in `window`, given as `(now, length in seconds)`.
/// An unknown `transfer`, such as 9 in most tests, stands for a new request.
fn amount(usage: &Usage, group: &VelocityGroup, window: (Timestamp, u64), transfer: u128) -> u128 {
    let (now, window_s) = window;
    let mut sums = usage.within(group, now, window_s, Some(TransferId(id(transfer))));
    sums.find(|(asset, _)| *asset == LTC).map_or(0, |(_, tally)| tally.amount.units())
}

#[test]
fn an_hour_counts_as_long_as_a_part_of_it_is_in_the_window() {
    let mut usage = Usage::default();
    usage.count(requested(1, at(100), 7));
    for (seconds, sum) in [(101, 7), (HOUR + 100, 7), (2 * HOUR - 1, 7), (2 * HOUR, 0)] {
        assert_eq!(amount(&usage, &VelocityGroup::All, (at(seconds), HOUR), 9), sum, "{seconds}");
    }
}

#[test]
fn each_group_counts_only_its_own_transfers() {
    let mut usage = Usage::default();
    usage.count(requested(1, at(100), 7));
    usage.count(CountedRequest { wallet: WalletId(id(4)), ..requested(2, at(101), 11) });
    usage.count(CountedRequest { client: ClientId(id(4)), ..requested(3, at(102), 13) });
    usage.count(CountedRequest { initiator: UserId(id(4)), ..requested(4, at(103), 17) });
    let elsewhere = "rltc1qother".parse().expect("an address");
    usage.count(CountedRequest { destination: elsewhere, ..requested(5, at(104), 19) });
    let destination_group = VelocityGroup::Destination(
        Network::LITECOIN_REGTEST,
        "rltc1qexchange".parse().expect("one"),
    );
    for (group, sum) in [
        (VelocityGroup::All, 67),
        (VelocityGroup::Wallet(WalletId(id(1))), 56),
        (VelocityGroup::Client(ClientId(id(2))), 54),
        (VelocityGroup::Initiator(UserId(id(3))), 50),
        (destination_group, 48),
        (VelocityGroup::Wallet(WalletId(id(9))), 0),
    ] {
        assert_eq!(amount(&usage, &group, (at(104), HOUR), 9), sum, "{group:?}");
    }
}

/// A settled transfer keeps counting, even if it is freed afterwards.
#[test]
fn freed_transfers_stop_counting() {
    let mut usage = Usage::default();
    usage.count(requested(1, at(100), 7));
    usage.count(requested(2, at(101), 11));
    usage.free(TransferId(id(1)));
    usage.settle(TransferId(id(2)));
    usage.free(TransferId(id(2)));
    assert_eq!(amount(&usage, &VelocityGroup::All, (at(102), HOUR), 9), 11);
    assert!(!usage.counts(TransferId(id(1))) && !usage.counts(TransferId(id(2))));
}

/// Later requests never count against an open one, whatever their asset.
#[test]
fn only_transfers_before_a_counted_one_are_added_up() {
    let mut usage = Usage::default();
    for (n, asset) in [(1, ETH), (2, LTC), (3, ETH), (4, LTC)] {
        usage.count(CountedRequest { asset, ..requested(n, at(100), 1) });
    }
    let sums: Vec<_> = usage
        .within(&VelocityGroup::All, at(100), HOUR, Some(TransferId(id(3))))
        .map(|(asset, tally)| (asset, tally.transfers))
        .collect();
    assert_eq!(sums, [(ETH, 1), (LTC, 1)]);
}

#[test]
fn transfers_without_a_price_are_added_up_separately() {
    let mut usage = Usage::default();
    usage.count(requested(1, at(100), 7));
    usage.count(CountedRequest { value: Some(Amount::new(500)), ..requested(2, at(100), 11) });
    let sums: Vec<_> =
        usage.within(&VelocityGroup::All, at(100), HOUR, Some(TransferId(id(9)))).collect();
    let [(asset, tally)] = sums.as_slice() else { panic!("{sums:?}") };
    assert_eq!(*asset, LTC);
    assert_eq!((tally.value, tally.unpriced), (Amount::new(500), Amount::new(7)));
}

/// The number of hourly buckets retained across all groups.
fn retained_buckets(usage: &Usage) -> usize {
    usage.sums.values().flatten().map(|(_, hours)| hours.0.len()).sum()
}

#[test]
fn state_size_is_independent_of_the_number_of_payments() {
    let sizes = [10, 1_000].map(|payments| {
        let mut usage = Usage::default();
        for n in 0..payments {
            usage.count(requested(n, at(u64::try_from(n % 10).expect("small")), 1));
            usage.settle(TransferId(id(n)));
        }
        serde_json::to_vec(&usage).expect("JSON").len()
    });
    assert!(sizes[1] < sizes[0] + 50, "{sizes:?}");
}

#[test]
fn old_buckets_are_pruned_but_the_last_31_days_are_kept() {
    let mut usage = Usage::default();
    let daily = 400;
    for day in 0..daily {
        let client = ClientId(id(u128::from(day)));
        usage.count(CountedRequest { client, ..requested(u128::from(day), at(day * DAY), 1) });
        usage.settle(TransferId(id(u128::from(day))));
    }
    let last = at((daily - 1) * DAY);
    assert_eq!(
        amount(&usage, &VelocityGroup::All, (last, 31 * DAY), 9_999),
        32,
        "including the first hour"
    );
    // Each of the 400 clients made one request, so most of their groups must have been pruned.
    assert!(usage.sums.len() < 100, "{} groups", usage.sums.len());
    assert!(retained_buckets(&usage) < 500, "{} hours", retained_buckets(&usage));
}

/// An open request is evaluated again if the policy is tightened, so its window must not be pruned.
#[test]
fn the_window_of_an_open_request_is_retained() {
    let mut usage = Usage::default();
    for day in 0..=60 {
        usage.count(requested(u128::from(day), at(day * DAY), 1));
        if day != 40 {
            usage.settle(TransferId(id(u128::from(day))));
        }
    }
    assert_eq!(amount(&usage, &VelocityGroup::All, (at(40 * DAY), 30 * DAY), 40), 30);
}

/// One operation of the property test. Requests are identified by their index.
#[derive(Clone, Debug)]
enum Step {
    Count { after_s: u64, wallet: u128, asset: Asset, amount: u128, value: Option<u128> },
    Free(usize),
    Settle(usize),
    Query { back_s: u64, window_s: u64, group: usize, transfer: usize },
}

fn step() -> impl Strategy<Value = Step> {
    let assets = prop_oneof![Just(LTC), Just(ETH)];
    let value = prop::option::of(0..1_000_u128);
    prop_oneof![
        4 => (prop_oneof![0..HOUR, 0..3 * DAY], 0..3_u128, assets, 0..1_000_u128, value).prop_map(
            |(after_s, wallet, asset, amount, value)| Step::Count {
                after_s, wallet, asset, amount, value
            }
        ),
        1 => (0..200_usize).prop_map(Step::Free),
        1 => (0..200_usize).prop_map(Step::Settle),
        3 => (0..DAY, HOUR..31 * DAY, 0..4_usize, 0..200_usize).prop_map(
            |(back_s, window_s, group, transfer)| Step::Query { back_s, window_s, group, transfer }
        ),
    ]
}

/// The reference model: it keeps every request and recomputes each sum from scratch.
#[derive(Default)]
struct Naive {
    /// Each request and, if it was freed, the number of requests that existed at that moment.
    all: Vec<(CountedRequest, Option<usize>)>,
    /// The indexes of the requests that were freed or settled.
    over: std::collections::BTreeSet<usize>,
}

impl Naive {
    /// What `Usage::within` should return for the `nth` request.
    fn within(
        &self,
        group: &VelocityGroup,
        at: Timestamp,
        window_s: u64,
        nth: usize,
    ) -> BTreeMap<Asset, Tally> {
        let mine = |r: &CountedRequest| {
            *group == VelocityGroup::All || *group == VelocityGroup::Wallet(r.wallet)
        };
        let own =
            self.all.get(nth).filter(|(request, _)| !self.over.contains(&nth) && mine(request));
        let own_hour = own.map(|(request, _)| hour_of(request.time));
        let upto = if own.is_some() { nth } else { self.all.len() };
        let first = (at.micros() + 1).saturating_sub(window_s * 1_000_000) / (HOUR * 1_000_000);
        let mut sums: BTreeMap<Asset, Tally> = BTreeMap::new();
        for (r, freed) in self.all.iter().take(upto) {
            let hour = hour_of(r.time);
            // An open request keeps a snapshot of the earlier requests in its own hour, so those
            // still count if they were freed after it was made.
            let counts = freed.is_none_or(|count| Some(hour) == own_hour && count > nth);
            if mine(r) && hour >= first && counts {
                let tally = sums.entry(r.asset).or_default();
                *tally = tally.plus(Tally::one(r.amount, r.value));
            }
        }
        sums
    }
}

proptest! {
    #[test]
    fn usage_agrees_with_a_naive_sum(steps in prop::collection::vec(step(), 1..250)) {
        let (mut usage, mut naive, mut now) = (Usage::default(), Naive::default(), at(0));
        for step in steps {
            match step {
                Step::Count { after_s, wallet, asset, amount, value } => {
                    now = now.plus_seconds(after_s);
                    let n = naive.all.len();
                    let counted = CountedRequest {
                        wallet: WalletId(id(wallet)),
                        asset,
                        value: value.map(Amount::new),
                        ..requested(n as u128, now, amount)
                    };
                    usage.count(counted.clone());
                    naive.all.push((counted, None));
                }
                Step::Free(n) => {
                    usage.free(TransferId(id(n as u128)));
                    let count = naive.all.len();
                    if n < count && naive.over.insert(n) {
                        naive.all[n].1 = Some(count);
                    }
                }
                Step::Settle(n) => {
                    usage.settle(TransferId(id(n as u128)));
                    if n < naive.all.len() {
                        naive.over.insert(n);
                    }
                }
                Step::Query { back_s, window_s, group, transfer } => {
                    let wallet = |n| VelocityGroup::Wallet(WalletId(id(n)));
                    let group = [VelocityGroup::All, wallet(0), wallet(1), wallet(2)][group].clone();
                    let queried_at = Timestamp::from_micros(
                        now.micros().saturating_sub(back_s * 1_000_000));
                    let actual: BTreeMap<_, _> = usage
                        .within(&group, queried_at, window_s, Some(TransferId(id(transfer as u128))))
                        .filter(|(_, tally)| *tally != Tally::default())
                        .collect();
                    prop_assert_eq!(actual, naive.within(&group, queried_at, window_s, transfer));
                }
            }
        }
    }
}
