//! Tests when users are reminded that a proposal or a time lock is about to end: when half of the
//! period is over, when nine tenths are, and a minute before its end. Also tests the alert to
//! security officers while they can veto an approved change.

use super::*;
use strongroom_domain::{
    Network,
    governance::{GovernanceQuorums, UserChange},
};
use strongroom_domain_testkit::{
    TestLedger,
    names::{ANN, BEN, INITIATOR},
};
use uuid::Uuid;

fn at(seconds: u64) -> Timestamp {
    Timestamp::from_micros(seconds * 1_000_000)
}

fn period(from: u64, to: u64) -> Period {
    let time_lock = Pending::TimeLock(TransferId(Uuid::from_u128(7)));
    Period { pending: time_lock, from: at(from), to: at(to) }
}

/// Returns the reminders of the period from 0 to `to` that became due after `since`, up to `now`.
/// All times are in seconds.
fn due_between(to: u64, since: u64, now: u64) -> Vec<(Milestone, Timestamp)> {
    let reminders = reminders(&period(0, to));
    due(&reminders, at(since), at(now)).map(|reminder| (reminder.milestone, reminder.at)).collect()
}

#[test]
fn an_hour_has_three_reminders() {
    let half = (Milestone::Half, at(1_800));
    let nine = (Milestone::NineTenths, at(3_240));
    let last = (Milestone::LastMinute, at(3_540));
    assert_eq!(due_between(3_600, 0, 3_599), [half, nine, last]);
}

#[test]
fn a_reminder_is_due_once() {
    assert_eq!(due_between(3_600, 0, 1_799), []);
    assert_eq!(due_between(3_600, 1_799, 1_800), [(Milestone::Half, at(1_800))]);
    assert_eq!(due_between(3_600, 1_800, 1_801), []);
}

/// An empty period has none at all.
#[test]
fn a_short_period_has_no_reminder_in_its_last_minute() {
    assert_eq!(due_between(600, 0, 599).len(), 2);
    assert_eq!(reminders(&period(5, 5)), []);
}

#[test]
fn a_reminder_keeps_its_id() {
    let ids: Vec<_> = reminders(&period(0, 600)).iter().map(Reminder::id).collect();
    let id = "00000000-0000-0000-0000-000000000007";
    assert_eq!(ids, [format!("time-lock-{id}-half"), format!("time-lock-{id}-nine_tenths")]);
}

#[test]
fn officers_are_alerted_while_they_can_veto_a_change() {
    let mut ledger = TestLedger::on(Network::OPTIMISM);
    // Lengthening the veto period takes effect at once, but shortening it waits.
    for (policy_delay_s, alerted) in [(3_600, None), (60, Some(Role::SecurityOfficer))] {
        let quorums = ledger.state.governance.in_force().unwrap().quorums.clone();
        let change = UserChange::ChangeQuorums(GovernanceQuorums { policy_delay_s, ..quorums });
        let proposal = ProposalId(Uuid::from_u128(policy_delay_s.into()));
        let (subject, expires_at) = (change.into(), ledger.in_an_hour());
        ledger.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });
        assert!(wait_reason(&ledger.state, proposal).alert.is_none());
        ledger.approve(proposal, &[ANN, BEN]);
        assert_eq!(wait_reason(&ledger.state, proposal).alert.map(|alert| alert.role), alerted);
    }
}
