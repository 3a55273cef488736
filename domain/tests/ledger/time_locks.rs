//! Tests time locks, which delay a transfer after its approval, and the anomalies that approvers
//! are shown.
//!
//! The policy of [`TestLedger::with_officers`] delays Litecoin withdrawals above [`WAITS_ABOVE`] by
//! [`WAITS_S`] seconds. Signers measure the delay by their own clocks.

use crate::{commands::*, institution::*, ledger::*, names::*};
use strongroom_domain::{
    Amount, ErrorCode,
    proposal::{ProposedTransfer, Subject, TransferAnomaly},
};

/// The smallest amount that has a time lock.
const LARGE: u128 = WAITS_ABOVE + 1;

#[test]
fn a_transfer_is_not_built_before_its_time_lock_ends() {
    let mut ledger = TestLedger::with_officers();
    ledger.approve_transfer(1, LTC_WALLET, LARGE);
    ledger.refused(ledger.attempt(1, 1), ErrorCode::TimeLock);
    ledger.wait(WAITS_S - 1);
    ledger.refused(ledger.attempt(1, 1), ErrorCode::TimeLock);
    ledger.wait(1);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    ledger.authorized(1, 1).unwrap();
}

#[test]
fn a_small_transfer_has_no_time_lock() {
    let mut ledger = TestLedger::with_officers();
    ledger.approve_transfer(1, LTC_WALLET, WAITS_ABOVE);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
}

/// Time spent waiting for approvals doesn't count toward the time lock.
#[test]
fn the_time_lock_begins_with_the_approval() {
    let mut ledger = TestLedger::with_officers();
    let request = ledger.request(1, LTC_WALLET, LARGE);
    ledger.execute(request).unwrap();
    ledger.wait(WAITS_S);
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.refused(ledger.attempt(1, 1), ErrorCode::TimeLock);
    ledger.wait(WAITS_S);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
}

/// A server can't shorten the time lock by setting its clock ahead.
#[test]
fn a_signer_measures_the_time_lock_by_its_own_clock() {
    let mut ledger = TestLedger::with_officers();
    ledger.approve_transfer(1, LTC_WALLET, LARGE);
    let approved_at = ledger.now;
    ledger.wait(WAITS_S);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    let early = approved_at.plus_seconds(WAITS_S - 1);
    let refusal = ledger.verified.authorized(transfer(1), 1, early).map(drop).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::TimeLock);
    ledger.verified.authorized(transfer(1), 1, ledger.now).unwrap();
}

#[test]
fn a_proposal_flags_a_first_withdrawal_and_a_largest_amount() {
    let mut ledger = TestLedger::with_officers();
    let anomalies = |ledger: &TestLedger, n: u8| {
        let votes = ledger.state.proposals[&transfer_proposal(n)].votes().unwrap().clone();
        match votes.opened.subject {
            Subject::Transfer(ProposedTransfer { unusual, .. }) => unusual,
            other => panic!("{other:?}"),
        }
    };
    ledger.start_signing(1, LTC_WALLET, 1_000);
    assert_eq!(anomalies(&ledger, 1), [TransferAnomaly::FirstWithdrawal]);
    ledger.execute(signed(1, 1)).unwrap();
    ledger.execute(broadcast(1, 1)).unwrap();
    ledger.execute(confirm(1, 1, 1_000, None)).unwrap();
    for (n, amount, expected) in [
        (2, 1_000, vec![]),
        (3, 1_001, vec![TransferAnomaly::LargestAmount { so_far: Amount::new(1_000) }]),
    ] {
        let request = ledger.request(n, LTC_WALLET, amount);
        ledger.execute(request).unwrap();
        assert_eq!(anomalies(&ledger, n), expected);
    }
}
