//! Tests price quotes and reconciliation discrepancies: who may record them, and what a compromised
//! server can't fabricate.
//!
//! A discrepancy is a difference between a wallet's balance on chain and in the log.

use crate::{institution::*, ledger::*, names::*};
use strongroom_domain::{
    Amount, Command, DiscrepancyId, ErrorCode, UserId,
    price::Quoted,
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
        DiscrepancyFound { owner: UserId(Uuid::from_u128(0x99)), ..balance_discrepancy(1, 5) };
    ledger.refused(Command::FindDiscrepancy(unknown_owner), ErrorCode::RoleMissing);
    let report = DiscrepancyFound { owner: AUDITOR, ..balance_discrepancy(1, 5) };
    ledger.execute(Command::FindDiscrepancy(report)).unwrap();
    // The same discrepancy under another ID is not recorded twice.
    assert_eq!(ledger.execute(Command::FindDiscrepancy(balance_discrepancy(2, 5))).unwrap(), []);
    ledger.refused(resolved(1, INITIATOR), ErrorCode::RoleMissing);
    ledger.execute(resolved(1, OLA)).unwrap();
    ledger.refused(resolved(1, OLA), ErrorCode::DiscrepancyState);
    let report = DiscrepancyFound { owner: AUDITOR, ..balance_discrepancy(3, 4) };
    ledger.execute(Command::FindDiscrepancy(report)).unwrap();
    ledger.execute(resolved(3, AUDITOR)).unwrap();
}

#[test]
fn a_discrepancy_has_the_date_of_its_entry() {
    let mut ledger = TestLedger::with_officers();
    let report = balance_discrepancy(1, 5);
    let discrepancy = report.discrepancy;
    ledger.execute(Command::FindDiscrepancy(report)).unwrap();
    assert_eq!(ledger.state.reconciliation.get(discrepancy).unwrap().at, ledger.now);
}
