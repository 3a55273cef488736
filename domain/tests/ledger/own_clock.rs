//! Tests how a signer evaluates the policy against its own clock.
//!
//! The server writes the log's timestamps, so a compromised server could spread the dates of its
//! requests over many days and stay within every velocity limit. A request is *late* if it reaches
//! the signer well after its timestamp. The signer then also evaluates it as of its arrival time,
//! which can only refuse more requests, never fewer.

use crate::{
    commands::signed, genesis::*, governance::proposal_id, institution::*, ledger::*, names::*,
    policy::enact, stuck,
};
use strongroom_domain::{
    Amount, ErrorCode, Timestamp,
    policy::{Day, Delay, Hours, LimitPer, PolicyRule, RuleEffect, Velocity, VelocityLimit},
    transfer::ReturnPurpose,
    usage::{CountedRequest, LateRequests, SeenAt},
};

const DAY: u64 = 86_400;

/// Returns a funded ledger whose policy also contains `rule`.
fn ledger_with_rule(rule: PolicyRule) -> TestLedger {
    let mut governance = governance_with_officers();
    governance.policy.rules.push(rule);
    governance.quorums.policy = quorum(3, "treasury");
    let ledger = TestLedger::new(governance);
    ledger.create_wallets().fund()
}

/// Returns the code with which a signer refuses transfer `n`, if any, counting the requests in
/// `late`. `arrived_at` is `None` if this request wasn't late.
fn refusal(
    ledger: &TestLedger,
    n: u8,
    arrived_at: Option<Timestamp>,
    late: &LateRequests,
) -> Option<ErrorCode> {
    ledger
        .verified
        .required_delay_by_own_clock(transfer(n), arrived_at, late)
        .err()
        .map(|refusal| refusal.code)
}

/// Adds transfer `n` to `late`, as a request that the signer first saw at `from`.
fn track(late: &mut LateRequests, ledger: &TestLedger, n: u8, from: Timestamp) {
    let request = ledger.state.transfers[&transfer(n)].request().unwrap();
    let intent = request.intent.clone();
    let order = request.kind.order().unwrap();
    let (time, client) = (order.at, order.client);
    let requested = CountedRequest {
        transfer: intent.transfer,
        time,
        wallet: intent.wallet,
        client,
        destination: intent.destination,
        initiator: order.initiator,
        network: intent.asset.network(),
        asset: intent.asset,
        amount: intent.amount,
        value: None,
    };
    late.track(&ledger.state.usage, requested, SeenAt { position: n.into(), dated: time, from });
}

/// The requests are dated more than a day apart, but the signer receives both at once.
#[test]
fn requests_that_arrive_together_count_in_one_window() {
    let max = VelocityLimit::Amount { asset: LTC, units: Amount::new(1_500) };
    let mut ledger =
        ledger_with_rule(rule("a-day", Velocity { window_s: DAY, per: LimitPer::Client, max }));
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.wait(DAY + 3_600);
    ledger.start_signing(2, LTC_WALLET, 1_000);
    ledger.authorized(2, 1).unwrap();
    let mut late = LateRequests::default();
    let now = ledger.now;
    assert_eq!(refusal(&ledger, 2, None, &late), None);
    for n in [1, 2] {
        track(&mut late, &ledger, n, now);
    }
    assert_eq!(
        refusal(&ledger, 1, Some(now), &late),
        None,
        "the first request is within the limit"
    );
    assert_eq!(refusal(&ledger, 2, Some(now), &late), Some(ErrorCode::SignerClock));
    // The second request is also refused if only the first one was late.
    let mut only_first = LateRequests::default();
    track(&mut only_first, &ledger, 1, now);
    assert_eq!(refusal(&ledger, 2, None, &only_first), Some(ErrorCode::SignerClock));
    // One window later, the first request no longer counts.
    assert_eq!(refusal(&ledger, 2, Some(now.plus_seconds(DAY)), &only_first), None);
}

#[test]
fn a_late_request_is_evaluated_at_its_arrival_time() {
    // Allows every minute of the day except the last.
    let hours =
        RuleEffect::Hours(Hours { days: Day::ALL.into(), from_minute: 0, to_minute: 1_439 });
    let mut ledger = ledger_with_rule(rule("hours", hours));
    ledger.start_signing(1, LTC_WALLET, 1_000);
    let midnight =
        Timestamp::from_micros((ledger.now.micros() / 86_400_000_000 + 1) * 86_400_000_000);
    let last_minute = Timestamp::from_micros(midnight.micros() - 1);
    assert_eq!(refusal(&ledger, 1, Some(midnight), &LateRequests::default()), None);
    let refused = refusal(&ledger, 1, Some(last_minute), &LateRequests::default());
    assert_eq!(refused, Some(ErrorCode::SignerClock));
}

#[test]
fn the_signer_imposes_the_time_lock_on_a_late_request() {
    let mut ledger = ledger_with_rule(rule("all-wait", Delay { seconds: 60 }));
    ledger.approve_transfer(1, LTC_WALLET, 1_000);
    ledger.wait(60);
    let command = ledger.attempt(1, 1);
    ledger.execute(command).unwrap();
    let late = LateRequests::default();
    let waits =
        |arrived_at| ledger.verified.required_delay_by_own_clock(transfer(1), arrived_at, &late);
    assert_eq!(waits(None), Ok(0), "the timestamp of a timely request is trusted");
    assert_eq!(waits(Some(ledger.now)), Ok(60));
}

#[test]
fn the_longer_of_the_approved_and_the_current_time_lock_applies() {
    for (current_s, expected_s) in [(30, 60), (90, 90)] {
        let mut ledger = TestLedger::funded();
        let delay = |seconds| rule("all-wait", Delay { seconds });
        enact(&mut ledger, proposal_id(1), |policy| policy.rules.push(delay(60)));
        ledger.approve_transfer(1, LTC_WALLET, 1_000);
        let approved_at = ledger.now;
        ledger.wait(60);
        ledger.run(ledger.attempt(1, 1));
        enact(&mut ledger, proposal_id(2), |policy| {
            *policy.rules.last_mut().unwrap() = delay(current_s);
        });
        let after = |seconds| {
            let result =
                ledger.verified.authorized(transfer(1), 1, approved_at.plus_seconds(seconds));
            result.map(|signable| signable.delay_s()).map_err(|refusal| refusal.code)
        };
        assert_eq!(after(expected_s - 1), Err(ErrorCode::TimeLock));
        assert_eq!(after(expected_s), Ok(expected_s));
    }
}

#[test]
fn a_late_request_needs_an_approval_but_its_cancellation_does_not_wait() {
    let waits = |ledger: &TestLedger| {
        let late = LateRequests::default();
        let waits =
            ledger.verified.required_delay_by_own_clock(transfer(1), Some(ledger.now), &late);
        waits.map_err(|refusal| refusal.code)
    };
    let mut ledger = ledger_with_rule(rule("all-wait", Delay { seconds: 60 }));
    ledger.run(ledger.request(1, LTC_WALLET, 1_000));
    assert_eq!(waits(&ledger), Err(ErrorCode::SignerQuorum));
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.wait(60);
    ledger.run(ledger.attempt(1, 1));
    let mut unsigned = ledger.clone();
    unsigned.run(stuck::authorize_return(&unsigned, 1, 2, ReturnPurpose::Cancellation, 900));
    assert_eq!(waits(&unsigned), Ok(0));

    ledger.run(signed(1, 1));
    ledger.run(stuck::child(&ledger, 2, 1, 100));
    assert_eq!(waits(&ledger), Ok(60));
    stuck::propose_and_approve(&mut ledger, 1, stuck::cancel_on_chain(1));
    assert_eq!(waits(&ledger), Ok(0), "only a child can end the transfer if its payment confirms");
}
