//! Prices and differences: who can record them, and what a hostile server can't invent.

use crate::{
    book::*,
    commands::seen,
    governance::{proposal_id, propose},
    institution::*,
    names::*,
};
use strongroom_domain::{
    Amount, Command, DepositId, DifferenceId, Network, PersonId, Rule,
    deposit::{DepositSeen, Origin},
    price::Quoted,
    proposal::CreditDifference,
    reconciliation::{DifferenceFound, DifferenceResolved},
    statement::Answer,
};
use uuid::Uuid;

fn resolved(n: u128, person: PersonId) -> Command {
    let reason = "a stray payment".to_owned();
    let difference = DifferenceId(Uuid::from_u128(n));
    Command::ResolveDifference(DifferenceResolved { difference, person, reason })
}

#[test]
fn a_price_is_signed_by_the_policys_source() {
    let mut book = Book::with_officers();
    book.put(Command::QuotePrice(quoted(book.now, 9_100))).unwrap();
    assert_eq!(book.state.prices.of(LTC).unwrap().minor_units, Amount::new(9_100));
    let later = book.now.plus_seconds(1);
    let forged = Quoted { minor_units: Amount::new(1), ..quoted(later, 9_200) };
    book.refused(Command::QuotePrice(forged), Rule::PriceInvalid);
    let other = Quoted { currency: label("eur"), ..quoted(later, 9_200) };
    book.refused(Command::QuotePrice(other), Rule::PriceInvalid);
    let tomorrow = quoted(book.now.plus_seconds(86_400), 9_200);
    book.refused(Command::QuotePrice(tomorrow), Rule::PriceInvalid);
    assert_eq!(book.put(Command::QuotePrice(quoted(book.now, 9_100))).unwrap(), []);
}

#[test]
fn without_a_source_there_are_no_prices() {
    let mut book = Book::founded();
    book.refused(Command::QuotePrice(quoted(book.now, 9_100)), Rule::PriceInvalid);
}

#[test]
fn a_difference_is_explained_by_its_owner_or_an_officer() {
    let mut book = Book::with_officers();
    let stranger =
        DifferenceFound { owner: PersonId(Uuid::from_u128(0x99)), ..balance_difference(1, 15) };
    book.refused(Command::FindDifference(stranger), Rule::RoleMissing);
    let report = DifferenceFound { owner: AUDITOR, ..balance_difference(1, 15) };
    book.put(Command::FindDifference(report)).unwrap();
    assert_eq!(book.put(Command::FindDifference(balance_difference(2, 15))).unwrap(), []);
    book.refused(resolved(1, MAKER), Rule::RoleMissing);
    book.put(resolved(1, OLA)).unwrap();
    book.refused(resolved(1, OLA), Rule::DifferenceState);
    let report = DifferenceFound { owner: AUDITOR, ..balance_difference(3, 16) };
    book.put(Command::FindDifference(report)).unwrap();
    book.put(resolved(3, AUDITOR)).unwrap();
}

#[test]
fn a_difference_has_the_date_of_its_entry() {
    let mut book = Book::with_officers();
    let report = balance_difference(1, 15);
    let difference = report.difference;
    book.put(Command::FindDifference(report)).unwrap();
    assert_eq!(book.state.reconciliation.get(difference).unwrap().at, book.now);
}

/// What the client on Ethereum is owed.
fn claimed(book: &Book) -> u128 {
    book.state.accounts[&ETH_ACCOUNT].claim().unwrap().total.units()
}

#[test]
fn a_quorum_credits_at_most_what_a_chain_has_beyond_the_log() {
    let mut book = Book::with_officers();
    let report = surplus(&book, 1, 5_000);
    let difference = report.difference;
    let before = claimed(&book);
    let credit = |amount| CreditDifference { difference, amount: Amount::new(amount) }.into();
    book.refused(propose(&book, 1, credit(5_000)), Rule::DifferenceState);
    book.put(Command::FindDifference(report)).unwrap();
    for amount in [0, 5_001] {
        book.refused(propose(&book, 1, credit(amount)), Rule::DifferenceState);
    }
    book.put(propose(&book, 1, credit(4_000))).unwrap();
    book.put(propose(&book, 2, credit(5_000))).unwrap();
    book.approve(proposal_id(2), &[ANN]);
    assert_eq!(claimed(&book), before);
    book.approve(proposal_id(1), &[ANN, BEN]);
    assert_eq!(claimed(&book), before + 4_000);
    // It is closed, so nobody is credited twice. The next comparison finds the rest.
    book.refused(book.answer(proposal_id(2), BEN, Answer::Approve), Rule::DifferenceState);
    let rest = surplus(&book, 2, 1_000);
    assert_eq!(book.put(Command::FindDifference(rest)).unwrap().len(), 1);
}

/// A server that has lost its place reads old blocks again, now also for tokens that were admitted
/// since.
#[test]
fn a_deposit_within_a_difference_is_not_credited_again() {
    let mut book = Book::with_officers();
    let report = surplus(&book, 1, 5_000);
    let difference = report.difference;
    let amount = Amount::new(5_000);
    let (deposit, seen) = seen(ETH_WALLET, 9, 5_000);
    let see = Command::SeeDeposit { deposit, seen };
    book.put(Command::FindDifference(report)).unwrap();
    let mut resolving = book.clone();
    resolving.put(resolved(1, OLA)).unwrap();
    resolving.put(see.clone()).unwrap();
    book.refused(see.clone(), Rule::DifferenceState);
    book.put(propose(&book, 1, CreditDifference { difference, amount }.into())).unwrap();
    book.approve(proposal_id(1), &[ANN, BEN]);
    book.refused(see, Rule::DifferenceState);
    book.deposit(ETH_WALLET, 10, 1);
}

#[test]
fn only_a_quorum_turns_a_difference_into_a_deposit() {
    let mut book = stopped_and_released();
    let place = format!("difference {}", DifferenceId(Uuid::from_u128(2)));
    let deposit = DepositId::of(Network::ETHEREUM_DEV, &place);
    let before = claimed(&book);
    book.put(Command::ReorganiseDeposit { deposit }).unwrap();
    assert_eq!(claimed(&book), before - 5_000);
    let (_, usual) = seen(ETH_WALLET, 10, 5_000);
    let seen = DepositSeen { origin: Origin::Difference, place, ..usual };
    book.refused(Command::SeeDeposit { deposit, seen }, Rule::DepositState);
}

/// A wallet with many addresses has many clients, and each UTXO is spent by its id.
#[test]
fn a_difference_in_utxos_is_credited_to_nobody() {
    let mut book = Book::with_officers();
    book.put(Command::FindDifference(balance_difference(1, 15))).unwrap();
    let difference = DifferenceId(Uuid::from_u128(1));
    let amount = Amount::new(5);
    let subject = CreditDifference { difference, amount }.into();
    book.refused(propose(&book, 1, subject), Rule::DifferenceState);
}
