//! A UTXO that returns after a reorg is counted once, and with the amount that it had before.

use crate::{book::*, commands::*, names::*, stuck::undo};
use strongroom_domain::{
    Command, DepositId, Network, Rule, Spends, deposit::DepositSeen, wallet::OutPoint,
};

/// The change of transfer 1.
fn change() -> OutPoint {
    OutPoint { txid: txid(0x81).into(), vout: 1 }
}

/// Transfer 1 is confirmed, and so is transfer 2, which spent its change.
fn book_with_spent_change() -> Book {
    let mut book = Book::funded();
    book.start_signing(1, LTC_WALLET, 1_000);
    book.put(signed(1, 1)).unwrap();
    book.put(confirm(1, 1, 1_000, Some(598_600))).unwrap();
    book.approve_transfer(2, LTC_WALLET, 1_000);
    let attempt = attempt_of(LTC_WALLET, 1);
    let spends = Spends::Utxos(vec![change()]);
    book.put(Command::AuthoriseAttempt { transfer: transfer(2), attempt, spends }).unwrap();
    book.put(signed(2, 1)).unwrap();
    book.put(confirm(2, 1, 1_000, Some(597_200))).unwrap();
    book
}

#[test]
fn a_reserved_utxo_cannot_return_with_another_amount() {
    let mut book = Book::with_wallets();
    let deposit = book.deposit(LTC_WALLET, 1, 600_000);
    book.start_signing(1, LTC_WALLET, 1_000);
    book.put(Command::ReorganiseDeposit { deposit }).unwrap();
    let (_, seen) = seen(LTC_WALLET, 1, 600_001);
    book.refused(Command::SeeDeposit { deposit, seen }, Rule::DepositState);
    book.deposit(LTC_WALLET, 1, 600_000);
}

#[test]
fn change_that_a_finalized_transfer_spent_does_not_return() {
    let mut book = book_with_spent_change();
    let funds = |book: &Book| book.state.wallets[&LTC_WALLET].holding().unwrap().funds.clone();
    let before = funds(&book);
    book.put(Command::SettleTransfer { transfer: transfer(2) }).unwrap();
    book.put(undo(1)).unwrap();
    book.put(confirm(1, 1, 1_000, Some(598_600))).unwrap();
    assert_eq!(funds(&book), before);
}

#[test]
fn a_restored_reservation_cannot_take_a_free_utxo() {
    let mut book = book_with_spent_change();
    let seen = DepositSeen { place: change().to_string(), ..seen(LTC_WALLET, 9, 5_000).1 };
    let deposit = DepositId::of(Network::LITECOIN_REGTEST, &seen.place);
    book.put(Command::SeeDeposit { deposit, seen }).unwrap();
    book.put(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
    book.refused(undo(2), Rule::WalletReserved);
    book.put(Command::ReorganiseDeposit { deposit }).unwrap();
    book.put(undo(2)).unwrap();
}
