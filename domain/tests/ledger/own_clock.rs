//! Requests whose dates a signer doesn't trust. The server writes the dates, so a stolen one could
//! spread its requests over many days, and stay within every limit. If a request reached a signer
//! late, the signer also judges it as if it had been made when it arrived. This can only refuse more.

use crate::{genesis::*, institution::*, ledger::*, names::*};
use strongroom_domain::{
    Amount, ErrorCode, Timestamp,
    policy::{Day, Delay, Hours, LimitPer, PolicyRule, RuleEffect, Velocity, VelocityLimit},
    usage::{CountedRequest, LateRequests, SeenAt},
};

const DAY: u64 = 86_400;

fn book_with_rule(rule: PolicyRule) -> TestLedger {
    let mut governance = governance_with_officers();
    governance.policy.rules.push(rule);
    governance.quorums.policy = quorum(3, "treasury");
    let ledger = TestLedger::new(governance);
    ledger.create_wallets().fund()
}

/// Returns the rule by which a signer refuses transfer `n`, besides the other requests in `late`.
/// `arrived_at` is `None` if this request wasn't late.
fn refusal(
    ledger: &TestLedger,
    n: u8,
    arrived_at: Option<Timestamp>,
    late: &LateRequests,
) -> Option<ErrorCode> {
    ledger
        .audited
        .required_delay_by_own_clock(transfer(n), arrived_at, late)
        .err()
        .map(|refusal| refusal.code)
}

/// Notes that a transfer existed for certain only since `from`.
fn note(late: &mut LateRequests, ledger: &TestLedger, n: u8, from: Timestamp) {
    let request = ledger.state.transfers[&transfer(n)].request().unwrap();
    let intent = request.intent.clone();
    let time = request.at.unwrap();
    let client = request.client.unwrap();
    let requested = CountedRequest {
        transfer: intent.transfer,
        time,
        wallet: intent.wallet,
        client,
        destination: intent.destination,
        initiator: request.initiator.unwrap(),
        network: intent.asset.network(),
        asset: intent.asset,
        amount: intent.amount,
        value: None,
    };
    late.note(
        &ledger.state.usage,
        requested,
        SeenAt { position: n.into(), dated: time, from },
        from,
    );
}

/// Their dates don't matter.
#[test]
fn requests_that_arrive_together_count_in_one_window() {
    let max = VelocityLimit::Amount { asset: LTC, units: Amount::new(1_500) };
    let mut ledger =
        book_with_rule(rule("a-day", Velocity { window_s: DAY, per: LimitPer::Client, max }));
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.wait(DAY + 3_600);
    ledger.start_signing(2, LTC_WALLET, 1_000);
    ledger.authorized(2, 1).unwrap();
    let mut late = LateRequests::default();
    let now = ledger.now;
    assert_eq!(refusal(&ledger, 2, None, &late), None);
    for n in [1, 2] {
        note(&mut late, &ledger, n, now);
    }
    assert_eq!(refusal(&ledger, 1, Some(now), &late), None, "it was the first");
    assert_eq!(refusal(&ledger, 2, Some(now), &late), Some(ErrorCode::SignerClock));
    // The same if only the one before arrived late.
    let mut only_first = LateRequests::default();
    note(&mut only_first, &ledger, 1, now);
    assert_eq!(refusal(&ledger, 2, None, &only_first), Some(ErrorCode::SignerClock));
    // A window later it doesn't count any more.
    assert_eq!(refusal(&ledger, 2, Some(now.plus_seconds(DAY)), &only_first), None);
}

#[test]
fn a_late_request_is_judged_at_the_time_when_it_arrived() {
    // Every minute of the day but the last.
    let hours =
        RuleEffect::Hours(Hours { days: Day::ALL.into(), from_minute: 0, to_minute: 1_439 });
    let mut ledger = book_with_rule(rule("hours", hours));
    ledger.start_signing(1, LTC_WALLET, 1_000);
    let midnight =
        Timestamp::from_micros((ledger.now.micros() / 86_400_000_000 + 1) * 86_400_000_000);
    let last_minute = Timestamp::from_micros(midnight.micros() - 1);
    assert_eq!(refusal(&ledger, 1, Some(midnight), &LateRequests::default()), None);
    let refused = refusal(&ledger, 1, Some(last_minute), &LateRequests::default());
    assert_eq!(refused, Some(ErrorCode::SignerClock));
}

#[test]
fn a_late_request_waits_as_long_as_the_signer_itself_judges() {
    let mut ledger = book_with_rule(rule("all-wait", Delay { seconds: 60 }));
    ledger.approve_transfer(1, LTC_WALLET, 1_000);
    ledger.wait(60);
    let command = ledger.attempt(1, 1);
    ledger.execute(command).unwrap();
    let late = LateRequests::default();
    let waits =
        |arrived_at| ledger.audited.required_delay_by_own_clock(transfer(1), arrived_at, &late);
    assert_eq!(waits(None), Ok(0), "its date is taken on trust");
    assert_eq!(waits(Some(ledger.now)), Ok(60));
}
