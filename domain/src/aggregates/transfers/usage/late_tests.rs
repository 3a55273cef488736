//! Tests of how late requests count towards velocity limits.
//!
//! A request is *late* if it reaches a signer more than a minute after its date in the log. A
//! compromised server could hold requests back and release them together, so the signer also counts
//! a late request in the window in which it is first known to have existed.

use super::{
    tests::{LTC, at, id, requested},
    *,
};

/// Whether a request was seen within a minute of its date.
fn is_timely(dated: Timestamp, seen: Timestamp) -> bool {
    seen <= dated.plus_seconds(60)
}

/// Simulates a checkpoint of the log that witnesses have cosigned, which proves that the entries up
/// to position `last` existed at time `seconds`.
fn witnessed_up_to(last: u64, seconds: u64) -> impl Fn(u64) -> Option<Timestamp> {
    move |position| (position <= last).then_some(at(seconds))
}

/// Three requests dated about a day apart, which all arrive at time 200 000, hours after the last
/// date.
fn three_late_requests() -> (Usage, LateRequests) {
    let mut usage = Usage::default();
    let mut late = LateRequests::default();
    for (n, dated) in [(1, 1_000), (2, 90_000), (3, 180_000)] {
        let request = requested(n, at(dated), 5);
        usage.count(request.clone());
        let seen_at =
            SeenAt { position: n.try_into().unwrap(), dated: at(dated), from: at(200_000) };
        late.track(&usage, request, seen_at);
    }
    (usage, late)
}

/// The number of requests that count against transfer `n` in the 24 hours before `seconds`, whether
/// by date or by arrival. Tests use the unknown `n = 9` for a new request.
fn count_in_last_day(usage: &Usage, late: &LateRequests, n: u128, seconds: u64) -> u64 {
    let now = at(seconds);
    let transfer = TransferId(id(n));
    let dated = usage.within(&VelocityGroup::All, now, 86_400, Some(transfer));
    let by_arrival = late.within(&VelocityGroup::All, now, 86_400, usage.number(transfer));
    dated.chain(by_arrival).map(|(_, tally)| tally.transfers).sum()
}

#[test]
fn late_requests_count_in_the_window_in_which_they_arrived() {
    let (usage, late) = three_late_requests();
    assert_eq!(
        count_in_last_day(&usage, &LateRequests::default(), 3, 180_000),
        0,
        "by their dates, they are a day apart"
    );
    assert_eq!(late.from(TransferId(id(3))), Some(at(200_000)));
    assert_eq!(count_in_last_day(&usage, &late, 3, 200_000), 2);
    assert_eq!(count_in_last_day(&usage, &late, 2, 200_000), 1, "later requests don't count");
    assert_eq!(count_in_last_day(&usage, &late, 9, 286_399), 3);
    assert_eq!(count_in_last_day(&usage, &late, 9, 286_400), 0, "they have left the window");
}

#[test]
fn no_request_is_counted_twice() {
    let (usage, late) = three_late_requests();
    assert_eq!(count_in_last_day(&usage, &late, 9, 180_001), 3, "one by date, two by arrival");
    let wallet = VelocityGroup::Wallet(WalletId(id(1)));
    let other_wallet = VelocityGroup::Wallet(WalletId(id(2)));
    let sum = |group| late.within(group, at(286_399), 86_400, None).count();
    assert_eq!((sum(&wallet), sum(&other_wallet)), (3, 0));
    let assets: Vec<_> =
        late.within(&wallet, at(286_399), 86_400, None).map(|(asset, _)| asset).collect();
    assert_eq!(assets, [LTC; 3]);
}

#[test]
fn a_request_that_witnesses_saw_in_time_counts_by_its_date() {
    let (usage, mut late) = three_late_requests();
    // A checkpoint that is no earlier than the arrival proves nothing new.
    assert!(!late.prove(witnessed_up_to(2, 200_000), is_timely));
    assert!(late.prove(witnessed_up_to(2, 90_030), is_timely));
    assert_eq!(late.len(), 2, "the first was seen a day after its date");
    assert_eq!(count_in_last_day(&usage, &late, 3, 200_000), 0);
    assert!(late.prove(witnessed_up_to(3, 180_000), is_timely));
    assert_eq!(late.from(TransferId(id(3))), None);
    assert_eq!(late.from(TransferId(id(1))), Some(at(90_030)));
}

/// `free` is called for a request that ends without paying, such as a rejected one.
#[test]
fn a_freed_request_does_not_count() {
    let (mut usage, mut late) = three_late_requests();
    usage.free(TransferId(id(1)));
    late.free(TransferId(id(1)));
    assert_eq!(count_in_last_day(&usage, &late, 3, 200_000), 1);
}

#[test]
fn requests_outside_every_window_are_pruned() {
    let mut usage = Usage::default();
    let mut late = LateRequests::default();
    for n in 1..=1_000_u32 {
        let dated = at(u64::from(n) * 86_400);
        let request = requested(n.into(), dated, 5);
        usage.count(request.clone());
        let from = dated.plus_seconds(3_600);
        late.track(&usage, request, SeenAt { position: n.into(), dated, from });
        late.prune(from);
    }
    assert_eq!(late.len(), 93, "one a day for 92 days, including both ends");
}
