//! Tests fee subsidies: which transfers get one, its limits, and who pays what in every outcome.
//!
//! A *subsidy* lets a stuck transfer exceed its max fee. The *gas station*, an account that the
//! policy names, pays the difference, within a cap per transfer and a daily budget.
//!
//! In `TestLedger::with_nonce_queue`, transfers 1 to 3 have consecutive nonces and a max fee of 1
//! 000, so the first two block others. `subsidize(n, total)` sets the total subsidy of transfer
//! `n`.

use crate::{
    commands::*,
    ledger::*,
    names::*,
    policy::enact,
    stuck::{
        authorize_payment, authorize_return, cancel_on_chain, canceled, confirm_attempt, excluded,
        propose, propose_and_approve, raise, revert_transfer, sign,
    },
};
use strongroom_domain::{
    AccountId, Amount, Command, ErrorCode, ProposalId, account::LedgerAccount,
    transfer::ReturnPurpose,
};
use strongroom_domain_testkit::subsidies::*;
use uuid::Uuid;

/// Returns a ledger in which attempt 2 of transfer 1 is signed, with a fee of 4 000.
pub(crate) fn subsidized(subtract_fee: bool) -> TestLedger {
    let mut ledger = TestLedger::with_nonce_queue(subtract_fee);
    ledger.run(sign(1, 1));
    ledger.run(subsidize(1, 3_000));
    bump_to_limit(&mut ledger, 2, 4_000);
    ledger
}

/// Signs an attempt of transfer 1 with this fee, and asserts that a higher one is refused.
#[track_caller]
fn bump_to_limit(ledger: &mut TestLedger, attempt: u32, fee: u128) {
    ledger.refused(authorize_payment(ledger, 1, attempt, fee + 1), ErrorCode::MaxFee);
    ledger.run(authorize_payment(ledger, 1, attempt, fee));
    assert_eq!(ledger.authorized(1, attempt), Ok(()));
    ledger.run(sign(1, attempt));
}

fn confirm_first(attempt: u32, fee: u128) -> Command {
    confirm_attempt(1, attempt, None, fee, Vec::new())
}

/// Returns what the client, the gas station and the institution have paid. Asserts that the wallet
/// has lost exactly their sum.
#[track_caller]
fn charged(ledger: &TestLedger) -> [u128; 3] {
    let total = |id| ledger.state.accounts[&id].active().unwrap().total.units();
    let expenses = ledger.debit_balance(LedgerAccount::Fees(ETH_WALLET)).try_into().unwrap();
    let charged = [1_800_000 - total(ETH_ACCOUNT), STATION_FUNDS - total(STATION), expenses];
    let in_wallet = ledger.state.wallets[&ETH_WALLET].active().unwrap().funds.total(ETH);
    assert_eq!(1_800_000 - in_wallet.units(), charged.iter().sum::<u128>());
    charged
}

/// Returns transfer 1's holds in the client's account and the gas station, and its reservation.
fn held(ledger: &TestLedger) -> [Option<u128>; 3] {
    let hold = |id| ledger.state.accounts[&id].active().unwrap().holds.get(&transfer(1)).copied();
    let funds = &ledger.state.wallets[&ETH_WALLET].active().unwrap().funds;
    let reservation = funds.balance().unwrap().reserved.get(&transfer(1));
    let reserved = reservation.map(|reservation| reservation.amounts[&ETH]);
    [hold(ETH_ACCOUNT), hold(STATION), reserved].map(|amount| amount.map(Amount::units))
}

fn replace_station(ledger: &mut TestLedger, account: AccountId) {
    enact(ledger, ProposalId(Uuid::from_u128(0x9a)), |policy| {
        policy.gas_station.insert(ETH.network(), gas_station(account));
    });
}

#[test]
fn the_gas_station_pays_only_what_exceeds_the_max_fee() {
    for subtract_fee in [false, true] {
        for (fee, expected) in [(900, [1_900, 0, 0]), (3_500, [2_000, 2_500, 0])] {
            let mut ledger = subsidized(subtract_fee);
            assert_eq!(held(&ledger), [2_000, 3_000, 5_000].map(Some));
            ledger.refused(confirm_first(2, 4_001), ErrorCode::MaxFee);
            ledger.run(confirm_first(2, fee));
            assert_eq!((charged(&ledger), held(&ledger)), (expected, [None; 3]));
        }
    }
}

#[test]
fn only_a_blocking_or_canceled_transfer_is_subsidized() {
    let mut ledger = TestLedger::with_nonce_queue(false);
    ledger.approve_transfer(4, ETH_WALLET, 1_000);
    ledger.start_signing(5, LTC_WALLET, 1_000);
    for n in 3..=6 {
        ledger.refused(subsidize(n, 1), ErrorCode::TransferState);
    }
    propose_and_approve(&mut ledger, 3, cancel_on_chain(3));
    ledger.run(subsidize(3, 1));
    // Litecoin has no gas station.
    propose_and_approve(&mut ledger, 5, cancel_on_chain(5));
    ledger.refused(subsidize(5, 1), ErrorCode::InternalTransfer);
}

#[test]
fn subsidies_stop_at_the_cap_the_budget_and_the_balance() {
    let mut ledger = subsidized(false);
    assert_eq!(ledger.execute(subsidize(1, 3_000)), Ok(vec![]), "the command is idempotent");
    ledger.refused(subsidize(1, SUBSIDY_CAP + 1), ErrorCode::MaxFee);
    ledger.run(subsidize(1, SUBSIDY_CAP));
    ledger.refused(subsidize(2, 2_001), ErrorCode::Budget);
    ledger.run(subsidize(2, 2_000));
    ledger.wait(86_400);
    ledger.run(subsidize(2, SUBSIDY_CAP));
    ledger.start_signing(4, ETH_WALLET, 1_000);
    ledger.refused(subsidize(3, 2_001), ErrorCode::AccountOverdraw);
    ledger.run(subsidize(3, 2_000));
}

/// A compromised server could report the cheap attempt although the expensive one confirmed.
#[test]
fn an_unused_subsidy_does_not_return_to_the_budget() {
    let mut ledger = subsidized(false);
    ledger.run(confirm_first(1, 1));
    ledger.refused(subsidize(2, 3_001), ErrorCode::Budget);
}

#[test]
fn every_unpaid_outcome_ends_the_gas_stations_hold() {
    let mut failed = subsidized(false);
    let mut failure = fail_on_chain(1, 2);
    let Command::FailTransferOnChain { fee, .. } = &mut failure else { unreachable!() };
    *fee = Amount::new(4_000);
    failed.run(failure);
    assert_eq!((charged(&failed), held(&failed)), ([1_000, 3_000, 0], [None; 3]));

    let mut replaced = subsidized(false);
    propose_and_approve(&mut replaced, 1, excluded(1, txid(9).to_string(), Vec::new()));
    assert_eq!((charged(&replaced), held(&replaced)), ([0; 3], [None; 3]));

    let mut unsigned = TestLedger::with_nonce_queue(false);
    unsigned.run(subsidize(1, 3_000));
    for n in [3, 2, 1] {
        unsigned.run(unsigned.fail(n));
    }
    assert_eq!((charged(&unsigned), held(&unsigned)), ([0; 3], [None; 3]));
}

#[test]
fn a_cancellation_uses_the_same_subsidy() {
    let mut ledger = subsidized(false);
    propose_and_approve(&mut ledger, 1, cancel_on_chain(1));
    let cancel = authorize_return(&ledger, 1, 3, ReturnPurpose::Cancellation, 4_500);
    ledger.refused(cancel.clone(), ErrorCode::MaxFee);
    ledger.run(subsidize(1, 3_500));
    assert_eq!(held(&ledger), [2_000, 3_500, 5_000].map(Some), "the unsent amount funds it");
    ledger.run(cancel);
    assert_eq!(ledger.authorized(1, 3), Ok(()));
    ledger.run(sign(1, 3));
    ledger.run(canceled(1, 3, 4_400, Vec::new()));
    assert_eq!((charged(&ledger), held(&ledger)), ([1_000, 3_400, 0], [None; 3]));
}

#[test]
fn a_later_max_fee_increase_is_charged_before_the_subsidy() {
    let mut ledger = subsidized(false);
    propose_and_approve(&mut ledger, 1, raise(1, 1_500));
    assert_eq!(held(&ledger), [2_500, 3_000, 5_500].map(Some));
    bump_to_limit(&mut ledger, 3, 4_500);
    ledger.run(confirm_first(2, 4_000));
    assert_eq!(charged(&ledger), [2_500, 2_500, 0]);

    let mut ledger = subsidized(true);
    ledger.refused(propose(&ledger, 1, raise(1, 1_500)), ErrorCode::MaxFee);
}

#[test]
fn a_reorg_refunds_the_client_and_the_gas_station() {
    let mut ledger = subsidized(false);
    for (fee, expected) in [(3_000, [2_000, 2_000, 0]), (4_000, [2_000, 3_000, 0])] {
        ledger.run(confirm_first(2, fee));
        assert_eq!(charged(&ledger), expected);
        ledger.run(revert_transfer(1));
        assert_eq!(
            (charged(&ledger), held(&ledger)),
            ([0; 3], [2_000, fee - 1_000, 1_000 + fee].map(Some))
        );
    }
    ledger.run(subsidize(1, 3_500));
    bump_to_limit(&mut ledger, 3, 4_500);
    ledger.run(confirm_first(3, 4_500));
    assert_eq!(charged(&ledger), [2_000, 3_500, 0]);
}

/// The second gas station is also the fee account, as it usually is for tokens and gas top-ups.
#[test]
fn each_subsidy_is_charged_to_the_account_that_granted_it() {
    let mut ledger = subsidized(false);
    replace_station(&mut ledger, ETH_ACCOUNT);
    ledger.run(subsidize(1, 3_400));
    assert_eq!(held(&ledger), [2_400, 3_000, 5_400].map(Some));
    bump_to_limit(&mut ledger, 3, 4_400);
    ledger.run(confirm_first(3, 4_400));
    assert_eq!((charged(&ledger), held(&ledger)), ([2_400, 3_000, 0], [None; 3]));
}
