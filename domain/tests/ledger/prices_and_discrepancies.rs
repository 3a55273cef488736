//! Tests price quotes and reconciliation discrepancies: who may record them, and what a compromised
//! server can't fabricate.
//!
//! A discrepancy is a difference between a wallet's balance on chain and in the log. It is either
//! resolved with an explanation or, if it is a surplus, credited to an account by a quorum.

use crate::{
    commands::seen,
    governance::{proposal_id, propose},
    institution::*,
    ledger::*,
    names::*,
};
use strongroom_domain::{
    Amount, Command, DepositId, DiscrepancyId, ErrorCode, Network, UserId,
    approval_message::Vote,
    deposit::{DepositOrigin, DepositSeen},
    price::Quoted,
    proposal::CreditDiscrepancy,
    reconciliation::{DiscrepancyFound, DiscrepancyResolved},
};
use uuid::Uuid;

/// Builds the command by which `user` resolves discrepancy `n` with an explanation.
fn resolved(n: u128, user: UserId) -> Command {
    let reason = "a stray payment".to_owned();
    let discrepancy = DiscrepancyId(Uuid::from_u128(n));
    Command::ResolveDiscrepancy(DiscrepancyResolved { discrepancy, user, reason })
}

#[test]
fn a_price_is_signed_by_the_policys_source() {
    let mut ledger = TestLedger::with_officers();
    ledger.execute(Command::QuotePrice(quoted(ledger.now, 9_100))).unwrap();
    assert_eq!(ledger.state.prices.get(LTC).unwrap().minor_units, Amount::new(9_100));
    let later = ledger.now.plus_seconds(1);
    let forged = Quoted { minor_units: Amount::new(1), ..quoted(later, 9_200) };
    ledger.refused(Command::QuotePrice(forged), ErrorCode::PriceInvalid);
    let other = Quoted { currency: label("eur"), ..quoted(later, 9_200) };
    ledger.refused(Command::QuotePrice(other), ErrorCode::PriceInvalid);
    let tomorrow = quoted(ledger.now.plus_seconds(86_400), 9_200);
    ledger.refused(Command::QuotePrice(tomorrow), ErrorCode::PriceInvalid);
    // Repeating the current quote records nothing.
    assert_eq!(ledger.execute(Command::QuotePrice(quoted(ledger.now, 9_100))).unwrap(), []);
}

#[test]
fn without_a_source_there_are_no_prices() {
    let mut ledger = TestLedger::initialized();
    ledger.refused(Command::QuotePrice(quoted(ledger.now, 9_100)), ErrorCode::PriceInvalid);
}

#[test]
fn a_discrepancy_is_resolved_by_its_owner_or_a_security_officer() {
    let mut ledger = TestLedger::with_officers();
    let unknown_owner =
        DiscrepancyFound { owner: UserId(Uuid::from_u128(0x99)), ..balance_discrepancy(1, 15) };
    ledger.refused(Command::FindDiscrepancy(unknown_owner), ErrorCode::RoleMissing);
    let report = DiscrepancyFound { owner: AUDITOR, ..balance_discrepancy(1, 15) };
    ledger.execute(Command::FindDiscrepancy(report)).unwrap();
    // The same discrepancy under another ID is not recorded twice.
    assert_eq!(ledger.execute(Command::FindDiscrepancy(balance_discrepancy(2, 15))).unwrap(), []);
    ledger.refused(resolved(1, INITIATOR), ErrorCode::RoleMissing);
    ledger.execute(resolved(1, OLA)).unwrap();
    ledger.refused(resolved(1, OLA), ErrorCode::DiscrepancyState);
    let report = DiscrepancyFound { owner: AUDITOR, ..balance_discrepancy(3, 16) };
    ledger.execute(Command::FindDiscrepancy(report)).unwrap();
    ledger.execute(resolved(3, AUDITOR)).unwrap();
}

#[test]
fn a_discrepancy_has_the_date_of_its_entry() {
    let mut ledger = TestLedger::with_officers();
    let report = balance_discrepancy(1, 15);
    let discrepancy = report.discrepancy;
    ledger.execute(Command::FindDiscrepancy(report)).unwrap();
    assert_eq!(ledger.state.reconciliation.get(discrepancy).unwrap().at, ledger.now);
}

/// Returns the total balance of the client's ETH account.
fn eth_balance(ledger: &TestLedger) -> u128 {
    ledger.state.accounts[&ETH_ACCOUNT].active().unwrap().total.units()
}

#[test]
fn a_quorum_credits_at_most_the_surplus() {
    let mut ledger = TestLedger::with_officers();
    let report = surplus(&ledger, 1, 5_000);
    let discrepancy = report.discrepancy;
    let before = eth_balance(&ledger);
    let credit = |amount| CreditDiscrepancy { discrepancy, amount: Amount::new(amount) }.into();
    ledger.refused(propose(&ledger, 1, credit(5_000)), ErrorCode::DiscrepancyState);
    ledger.execute(Command::FindDiscrepancy(report)).unwrap();
    for amount in [0, 5_001] {
        ledger.refused(propose(&ledger, 1, credit(amount)), ErrorCode::DiscrepancyState);
    }
    ledger.execute(propose(&ledger, 1, credit(4_000))).unwrap();
    ledger.execute(propose(&ledger, 2, credit(5_000))).unwrap();
    ledger.approve(proposal_id(2), &[ANN]);
    assert_eq!(eth_balance(&ledger), before);
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    assert_eq!(eth_balance(&ledger), before + 4_000);
    // Crediting closes the discrepancy, so the competing proposal can't credit it again. The next
    // reconciliation reports the remainder.
    ledger.refused(ledger.vote(proposal_id(2), BEN, Vote::Approve), ErrorCode::DiscrepancyState);
    let rest = surplus(&ledger, 2, 1_000);
    assert_eq!(ledger.execute(Command::FindDiscrepancy(rest)).unwrap().len(), 1);
}

/// A server that has lost its scan position rescans old blocks, now including tokens admitted
/// since, and can find a deposit that a surplus already covers. That deposit is refused while the
/// discrepancy is open and after it is credited, but accepted if it was resolved without a credit.
#[test]
fn a_deposit_within_a_discrepancy_is_not_credited_again() {
    let mut ledger = TestLedger::with_officers();
    let report = surplus(&ledger, 1, 5_000);
    let discrepancy = report.discrepancy;
    let amount = Amount::new(5_000);
    let (deposit, seen) = seen(ETH_WALLET, 9, 5_000);
    let see = Command::SeeDeposit { deposit, seen };
    ledger.execute(Command::FindDiscrepancy(report)).unwrap();
    let mut resolving = ledger.clone();
    resolving.execute(resolved(1, OLA)).unwrap();
    resolving.execute(see.clone()).unwrap();
    ledger.refused(see.clone(), ErrorCode::DiscrepancyState);
    ledger.execute(propose(&ledger, 1, CreditDiscrepancy { discrepancy, amount }.into())).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.refused(see, ErrorCode::DiscrepancyState);
    // A deposit in a later block is unaffected.
    ledger.deposit(ETH_WALLET, 10, 1);
}

/// A credited surplus is recorded as a deposit. The server can revert that deposit, but can't
/// report it again on its own.
#[test]
fn only_a_quorum_turns_a_discrepancy_into_a_deposit() {
    let mut ledger = stopped_and_released();
    let locator = format!("discrepancy-{}", DiscrepancyId(Uuid::from_u128(2)));
    let deposit = DepositId::derive(Network::ETHEREUM_DEV, &locator);
    let before = eth_balance(&ledger);
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    assert_eq!(eth_balance(&ledger), before - 5_000);
    let (_, usual) = seen(ETH_WALLET, 10, 5_000);
    let seen = DepositSeen { origin: DepositOrigin::Discrepancy, locator, ..usual };
    ledger.refused(Command::SeeDeposit { deposit, seen }, ErrorCode::DepositState);
}

/// A UTXO wallet has many addresses and clients, and spends each UTXO by its outpoint. A surplus in
/// its total identifies neither a client nor an outpoint.
#[test]
fn a_discrepancy_in_a_utxo_wallet_cannot_be_credited() {
    let mut ledger = TestLedger::with_officers();
    ledger.execute(Command::FindDiscrepancy(balance_discrepancy(1, 15))).unwrap();
    let discrepancy = DiscrepancyId(Uuid::from_u128(1));
    let amount = Amount::new(5);
    let subject = CreditDiscrepancy { discrepancy, amount }.into();
    ledger.refused(propose(&ledger, 1, subject), ErrorCode::DiscrepancyState);
}
