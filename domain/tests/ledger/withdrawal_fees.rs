//! Tests of the daily budget for withdrawal fees. Each withdrawal here has a max fee of 1 000, and
//! confirms with a fee of 400.

use crate::{
    commands::*,
    genesis::*,
    ledger::*,
    names::*,
    stuck::{authorize_payment, authorize_return, propose_and_approve, revert_transfer},
};
use strongroom_domain::{
    Amount, Asset, ErrorCode, Network,
    policy::{Policy, lint},
    proposal::RaiseMaxFee,
    reasons,
    transfer::ReturnPurpose,
};

fn policy_with(network: Network, per_day: u128) -> Policy {
    let withdrawal_fees_per_day = [(network, Amount::new(per_day))].into();
    Policy { withdrawal_fees_per_day, ..governance().policy }
}

/// A funded ledger with a budget on the network of [`ETH`] only.
fn budgeted(per_day: u128) -> TestLedger {
    let mut config = governance();
    config.policy = policy_with(ETH.network(), per_day);
    TestLedger::new(config).create_wallets().fund()
}

/// Returns the fees and reservations that count against the budget of `asset`'s network.
pub(crate) fn counted(ledger: &TestLedger, asset: Asset) -> u128 {
    ledger.state.withdrawal_fees[&asset.network()].authorized().units()
}

fn pay(ledger: &mut TestLedger, n: u8) {
    for command in [signed(n, 1), broadcast(n, 1), confirm(n, 1, 1, None)] {
        ledger.run(command);
    }
}

#[test]
fn a_withdrawal_reserves_its_max_fee_and_then_counts_its_actual_fee() {
    let mut ledger = budgeted(1_500);
    ledger.start_signing(1, ETH_WALLET, 1);
    ledger.approve_transfer(2, ETH_WALLET, 1);
    let refusal = ledger.execute(ledger.attempt(2, 1)).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::Budget);
    assert_eq!(refusal.reason.code(), reasons::withdrawal_fee_budget_spent::CODE);
    // Other networks aren't affected.
    ledger.start_signing(9, LTC_WALLET, 1_000);
    pay(&mut ledger, 1);
    assert_eq!(counted(&ledger, ETH), 400);
    ledger.run(ledger.attempt(2, 1));
    assert_eq!(counted(&ledger, ETH), 1_400);
    assert!(ledger.state.fee_budgets.is_empty(), "the gas station's budget is separate");
}

#[test]
fn a_spent_budget_renews_the_next_day() {
    let mut ledger = budgeted(1_000);
    ledger.start_signing(1, ETH_WALLET, 1);
    pay(&mut ledger, 1);
    ledger.approve_transfer(2, ETH_WALLET, 1);
    ledger.refused(ledger.attempt(2, 1), ErrorCode::Budget);
    ledger.wait(86_400);
    ledger.start_signing(3, ETH_WALLET, 1);
    assert_eq!(counted(&ledger, ETH), 1_000);
}

#[test]
fn a_spent_budget_blocks_no_bump_raise_or_cancellation() {
    let mut ledger = budgeted(1_000);
    ledger.start_signing(1, ETH_WALLET, 1);
    ledger.run(authorize_payment(&ledger, 1, 2, 1_000));
    let raise = RaiseMaxFee { transfer: transfer(1), max_fee: Amount::new(2_000) };
    propose_and_approve(&mut ledger, 1, raise.into());
    ledger.run(authorize_payment(&ledger, 1, 3, 1_500));
    ledger.run(authorize_return(&ledger, 1, 4, ReturnPurpose::Cancellation, 2_000));
    assert_eq!(counted(&ledger, ETH), 1_000);
}

#[test]
fn a_failure_counts_only_if_it_cost_a_fee() {
    let mut ledger = budgeted(1_000);
    ledger.start_signing(1, ETH_WALLET, 1);
    ledger.run(ledger.fail(1));
    ledger.start_signing(2, ETH_WALLET, 1);
    for command in [signed(2, 1), broadcast(2, 1), fail_on_chain(2, 1)] {
        ledger.run(command);
    }
    assert_eq!(counted(&ledger, ETH), 300);
}

#[test]
fn a_reverted_withdrawal_reserves_its_max_fee_again() {
    let mut ledger = budgeted(1_000);
    ledger.start_signing(1, ETH_WALLET, 1);
    pay(&mut ledger, 1);
    ledger.run(revert_transfer(1));
    assert_eq!(counted(&ledger, ETH), 1_400);
}

#[test]
fn one_officer_can_only_add_or_lower_a_budget() {
    let (none, network) = (governance().policy, ETH.network());
    let [low, high] = [1_000, 2_000].map(|per_day| policy_with(network, per_day));
    for (tight, loose) in [(&low, &high), (&high, &none)] {
        assert_eq!(tight.tightens(loose), Ok(()));
        assert!(loose.tightens(tight).is_err());
    }
}

#[test]
fn a_budget_must_be_usable() {
    assert!(policy_with(ETH.network(), 0).check().is_err());
    assert!(policy_with(Network::TRON, 1).check().is_err());
    let is_too_small = |per_day| {
        let findings = lint(&policy_with(ETH.network(), per_day), &[].into());
        findings
            .iter()
            .any(|found| found.reason.code() == reasons::max_fee_above_daily_budget::CODE)
    };
    assert!(is_too_small(1) && !is_too_small(u128::MAX));
}
