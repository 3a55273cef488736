//! Tests how automatic internal transfers follow rising fees: repeated gas top-ups, and increases
//! of their max fees.
//!
//! A top-up sends a client's address the gas for sweeping a token deposit. The policy's *gas
//! station* sets a max fee and a daily budget. The max fee also caps the sum of one deposit's
//! top-ups and their fees. Every first attempt here has a fee of 500.

use crate::{
    commands::*,
    gas_station::{
        CLIENT_PATH, at, complete_transfer, gas, ledger_with_gas_station, native_deposit,
        requested, sign_and_broadcast, usdc,
    },
    ledger::*,
    names::*,
    policy::enact,
    tokens,
};
use strongroom_domain::{
    Amount, Command, DepositId, ErrorCode, ProposalId, Spends, TransferId, needs_cancellation,
    transfer::InternalRequested,
};
use uuid::Uuid;

fn set_limits(ledger: &mut TestLedger, max_fee: u128, per_day: u128) {
    enact(ledger, ProposalId(Uuid::from_u128(0xe_0000 + per_day)), |policy| {
        let station = policy.gas_station.get_mut(&ETH.network()).unwrap();
        (station.max_fee, station.per_day) = (Amount::new(max_fee), Amount::new(per_day));
    });
}

/// Returns a ledger whose gas station has a max fee of 3 000, and an ample budget.
fn generous() -> TestLedger {
    let mut ledger = ledger_with_gas_station();
    set_limits(&mut ledger, 3_000, 50_000);
    ledger
}

/// Builds a top-up with a new ID, and a max fee of 1 000.
fn top_up(ledger: &mut TestLedger, deposit: DepositId, amount: u128) -> InternalRequested {
    ledger.wait(1);
    gas(TransferId::for_gas(deposit, ledger.now), amount, 1_000)
}

/// Returns a top-up of `amount`, and asserts that a larger one is refused.
#[track_caller]
fn largest_top_up(ledger: &mut TestLedger, deposit: DepositId, amount: u128) -> InternalRequested {
    let larger = top_up(ledger, deposit, amount + 1);
    ledger.refused(Command::RequestInternalTransfer(larger), ErrorCode::InternalTransfer);
    top_up(ledger, deposit, amount)
}

fn raise(transfer: TransferId, max_fee: u128) -> Command {
    Command::RaiseInternalMaxFee { transfer, max_fee: Amount::new(max_fee) }
}

/// Raises a max fee, and asserts that a higher one is refused.
#[track_caller]
fn raise_to_limit(ledger: &mut TestLedger, transfer: TransferId, max_fee: u128) {
    ledger.refused(raise(transfer, max_fee + 1), ErrorCode::MaxFee);
    ledger.run(raise(transfer, max_fee));
}

/// Returns a ledger in which a broadcast token sweep got a second top-up and a higher max fee.
pub(crate) fn raised() -> TestLedger {
    let mut ledger = generous();
    let deposit = usdc(&mut ledger, 2, 1_000);
    let first = top_up(&mut ledger, deposit, 600);
    complete_transfer(&mut ledger, 1, first);
    sign_and_broadcast(&mut ledger, 2, requested(transfer(2), tokens::usdc(), 1_000, 600));
    ledger.refused(raise(transfer(2), 601), ErrorCode::MaxFee);
    let second = largest_top_up(&mut ledger, deposit, 900);
    complete_transfer(&mut ledger, 3, second);
    raise_to_limit(&mut ledger, transfer(2), 1_500);
    ledger
}

#[test]
fn a_signed_sweep_is_topped_up_until_its_deposit_has_cost_the_max_fee() {
    let ledger = raised();
    assert_eq!(at(&ledger, CLIENT_PATH).balance_in(ETH).held(), Amount::new(1_500));
    let budget = &ledger.state.fee_budgets[&ETH.network()];
    assert_eq!(budget.authorized(), Amount::new(1_100 + 1_400 + 1_500));
}

#[test]
fn a_top_up_counts_in_full_while_it_is_pending_and_not_at_all_if_it_fails_unsigned() {
    let mut ledger = generous();
    let deposit = usdc(&mut ledger, 2, 1_000);
    let ids = [100, 200].map(|amount| {
        let pending = top_up(&mut ledger, deposit, amount);
        let id = pending.intent.transfer;
        ledger.run(Command::RequestInternalTransfer(pending));
        id
    });
    raise_to_limit(&mut ledger, ids[0], 1_700);
    ledger.refused(raise(ids[1], 1_001), ErrorCode::MaxFee);
    for transfer in ids {
        ledger.run(Command::FailTransfer { transfer, reason: any_failure(), abstentions: vec![] });
    }
    let retry = largest_top_up(&mut ledger, deposit, 2_000);
    complete_transfer(&mut ledger, 1, retry);
}

#[test]
fn a_max_fee_rises_as_far_as_the_policy_the_budget_and_the_amount_allow() {
    let mut ledger = ledger_with_gas_station();
    native_deposit(&mut ledger, 2, 60_000);
    sign_and_broadcast(&mut ledger, 1, requested(transfer(1), ETH, 30_000, 600));
    ledger.run(Command::RequestInternalTransfer(requested(transfer(2), ETH, 30_000, 600)));
    raise_to_limit(&mut ledger, transfer(1), 1_000);
    assert_eq!(ledger.execute(raise(transfer(1), 1_000)), Ok(vec![]), "it is idempotent");
    set_limits(&mut ledger, 5_000, 5_000);
    raise_to_limit(&mut ledger, transfer(1), 4_400);
    ledger.refused(raise(transfer(2), 601), ErrorCode::MaxFee);
    set_limits(&mut ledger, 20_000, 50_000);
    raise_to_limit(&mut ledger, transfer(1), 15_000);
}

#[test]
fn a_reverted_sweep_can_still_be_bumped_after_the_largest_raise() {
    let mut ledger = ledger_with_gas_station();
    set_limits(&mut ledger, 2_000, 2_000);
    native_deposit(&mut ledger, 2, 30_000);
    let id = transfer(1);
    complete_transfer(&mut ledger, 1, requested(id, ETH, 30_000, 600));
    ledger.run(Command::RevertTransfer { transfer: id });
    raise_to_limit(&mut ledger, id, 1_500);
    let mut attempt = ledger.state.transfers[&id].attempts().unwrap().current.clone();
    (attempt.attempt, attempt.fee) = (2, Amount::new(1_500));
    let spends = Spends::AccountNonce(0);
    ledger.run(Command::AuthorizeAttempt { transfer: id, attempt, spends });
    assert_eq!(ledger.authorized(1, 2), Ok(()));
}

#[test]
fn the_server_cannot_raise_a_withdrawals_max_fee() {
    let mut ledger = TestLedger::with_nonce_queue(false);
    ledger.run(signed(1, 1));
    ledger.refused(raise(transfer(1), 1_001), ErrorCode::InternalTransfer);
}

#[test]
fn a_sweep_whose_deposit_was_reverted_gets_limited_gas_for_its_cancellation() {
    let mut ledger = generous();
    let deposit = native_deposit(&mut ledger, 2, 50_000);
    sign_and_broadcast(&mut ledger, 1, requested(transfer(1), ETH, 50_000, 1_000));
    let first = top_up(&mut ledger, deposit, 600);
    ledger.refused(Command::RequestInternalTransfer(first.clone()), ErrorCode::InternalTransfer);
    ledger.run(Command::RevertDeposit { deposit });
    complete_transfer(&mut ledger, 2, first);
    let sweep = ledger.state.transfers[&transfer(1)].attempts().unwrap();
    assert!(needs_cancellation(&ledger.state, sweep));
    let second = largest_top_up(&mut ledger, deposit, 900);
    complete_transfer(&mut ledger, 3, second);
}
