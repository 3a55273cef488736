//! What an account may pay once the server says that a cancellation is final. Signers can't see whether
//! the payment took effect instead, and would then pay twice. So the account's next payments must
//! spend the cancellation's output, which exists only if the cancellation took effect. This ends once
//! they have paid as much as was cancelled, or all but a remainder up to the approved fee cap.

use crate::{
    book::*,
    bookings,
    commands::*,
    names::*,
    observers::{FIRST, SECOND, agree, with_observers},
    stuck::{
        abandon, authorise_return, cancelled, change, confirm_attempt, pay, propose_and_approve,
        sign, transaction_id, undo,
    },
};
use strongroom_domain::{
    AccountId, AddressPath, Branch, Command, KeyId, Network, Rule, Spends, WalletId,
    deposit::DepositSeen,
    key::CeremonyPlan,
    observation::ChainFact,
    transfer::ReturnPurpose,
    wallet::{AddressDerived, OutPoint, Tier},
};
use uuid::Uuid;

/// What a payment returns to the wallet. The exact amount doesn't matter here.
const CHANGE: u128 = 590_000;

/// A transaction with other money of the wallet, which exists whatever became of the cancellation.
fn other_deposit() -> String {
    txid(2)
}

/// A payment out of a UTXO of 600 000, and its cancellation, which could cost 900 and cost 800. The
/// rest is in the first output of `transaction_id(1, 2)`.
fn cancelled_payment_of(amount: u128) -> Book {
    let mut book = Book::funded();
    book.start_signing(1, LTC_WALLET, amount);
    book.put(authorise_return(&book, 1, 2, ReturnPurpose::Cancellation, 900)).unwrap();
    book.put(sign(1, 2)).unwrap();
    book.put(cancelled(1, 2, 800, change(1, 2, 599_200))).unwrap();
    book
}

/// The first attempt of payment `n`, which spends the first output of `transaction`.
fn spend(book: &Book, n: u8, transaction: String) -> Command {
    let Command::AuthoriseAttempt { transfer, attempt, .. } = book.attempt(n, 1) else {
        unreachable!()
    };
    let spends = Spends::Utxos(vec![OutPoint { txid: transaction.into(), vout: 0 }]);
    Command::AuthoriseAttempt { transfer, attempt, spends }
}

/// Payment `n` of 1 000 spends the first output of `transaction`, and confirms.
fn pay_from(book: &mut Book, n: u8, transaction: String) {
    book.put(spend(book, n, transaction)).unwrap();
    book.put(sign(n, 1)).unwrap();
    book.put(confirm_attempt(n, 1, None, 500, change(n, 1, CHANGE))).unwrap();
}

/// They do so until they have paid as much.
#[test]
fn payments_spend_what_a_cancellation_left() {
    let mut book = cancelled_payment_of(2_500);
    let mut left = transaction_id(1, 2);
    for n in 2..=3 {
        book.approve_transfer(n, LTC_WALLET, 1_000);
        book.refused(spend(&book, n, other_deposit()), Rule::Cancellation);
        pay_from(&mut book, n, left);
        left = transaction_id(n, 1);
    }
    // 500 are left to pay. That isn't more than the fee cap of 1 000, so any money will do now.
    book.approve_transfer(4, LTC_WALLET, 1_000);
    pay_from(&mut book, 4, other_deposit());
}

#[test]
fn payments_spend_what_took_the_place_of_a_reorganised_one() {
    // How many further payments of 1 000 must spend it: 1 500 or all of 2 500 are left to pay.
    for (is_cancelled, payments) in [(false, 1), (true, 2)] {
        let mut book = cancelled_payment_of(2_500);
        book.approve_transfer(2, LTC_WALLET, 1_000);
        book.put(spend(&book, 2, transaction_id(1, 2))).unwrap();
        book.put(sign(2, 1)).unwrap();
        book.put(pay(&book, 2, 2, 600)).unwrap();
        book.put(sign(2, 2)).unwrap();
        book.put(confirm_attempt(2, 1, None, 500, change(2, 1, CHANGE))).unwrap();
        book.put(undo(2)).unwrap();
        let mut left = if is_cancelled {
            propose_and_approve(&mut book, 2, abandon(2));
            book.put(authorise_return(&book, 2, 3, ReturnPurpose::Cancellation, 900)).unwrap();
            book.put(sign(2, 3)).unwrap();
            book.put(cancelled(2, 3, 900, change(2, 3, CHANGE))).unwrap();
            transaction_id(2, 3)
        } else {
            book.put(confirm_attempt(2, 2, None, 600, change(2, 2, CHANGE))).unwrap();
            transaction_id(2, 2)
        };
        for n in 3..3 + payments {
            book.approve_transfer(n, LTC_WALLET, 1_000);
            book.refused(spend(&book, n, other_deposit()), Rule::Cancellation);
            pay_from(&mut book, n, left);
            left = transaction_id(n, 1);
        }
        book.approve_transfer(9, LTC_WALLET, 1_000);
        book.put(spend(&book, 9, other_deposit())).unwrap();
    }
}

/// This happens if others spend what it left.
#[test]
fn change_takes_the_place_of_what_a_cancellation_left() {
    let mut book = cancelled_payment_of(1_000);
    let other = AccountId(Uuid::from_u128(0x22));
    let client = CLIENT;
    let asset = LTC;
    book.put(Command::OpenAccount { account: other, client, asset, person: MAKER }).unwrap();
    let path = AddressPath { branch: Branch::Deposit, index: 1 };
    let to = address("rltc1qother");
    let derived = AddressDerived { address: to.clone(), path, account: Some(other) };
    book.put(Command::DeriveAddress { wallet: LTC_WALLET, derived }).unwrap();
    let (deposit, seen) = seen(LTC_WALLET, 4, 600_000);
    let seen = DepositSeen { address: to, account: other, ..seen };
    book.put(Command::SeeDeposit { deposit, seen }).unwrap();
    book.put(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();

    let mut request = book.request(2, LTC_WALLET, 1_000);
    let Command::RequestTransfer { intent, .. } = &mut request else { unreachable!() };
    (intent.account, intent.fees_from) = (other, other);
    book.put(request).unwrap();
    book.approve(transfer_proposal(2), &[ANN, BEN]);
    pay_from(&mut book, 2, transaction_id(1, 2));

    book.approve_transfer(3, LTC_WALLET, 1_000);
    book.refused(spend(&book, 3, other_deposit()), Rule::Cancellation);
    pay_from(&mut book, 3, transaction_id(2, 1));
}

#[test]
fn after_a_cancellation_an_account_pays_out_of_the_same_wallet() {
    let mut book = cancelled_payment_of(1_000);
    let key = KeyId(Uuid::from_u128(0x42));
    book.make_key(CeremonyPlan { key, ..frost_plan() }, 0x92);
    let wallet = WalletId(Uuid::from_u128(0x32));
    let network = Network::LITECOIN_REGTEST;
    let tier = Tier::Hot;
    book.put(Command::CreateWallet { wallet, network, key, tier, person: MAKER }).unwrap();
    let from_there = |book: &Book| {
        let mut request = book.request(2, LTC_WALLET, 1_000);
        let Command::RequestTransfer { intent, .. } = &mut request else { unreachable!() };
        intent.wallet = wallet;
        request
    };
    book.refused(from_there(&book), Rule::Cancellation);
    book.approve_transfer(3, LTC_WALLET, 1_000);
    pay_from(&mut book, 3, transaction_id(1, 2));
    book.put(from_there(&book)).unwrap();
}

/// The account that gets it could pay it out of any UTXO.
#[test]
fn what_a_cancellation_gave_back_cannot_be_booked() {
    let mut book = cancelled_payment_of(1_000);
    bookings::allow(&mut book, "board");
    // The account has 1 799 200.
    bookings::refused(&mut book, &bookings::sale("trades", 1_798_201), Rule::Cancellation);
    bookings::carry_out(&mut book.clone(), &bookings::sale("trades", 1_798_200));
    book.approve_transfer(2, LTC_WALLET, 1_000);
    pay_from(&mut book, 2, transaction_id(1, 2));
    bookings::carry_out(&mut book, &bookings::sale("trades", 1_797_700));
}

/// The second payment spends another UTXO, so it is valid even if the first one's cancellation is a lie.
#[test]
fn a_hold_does_not_cover_what_a_cancellation_gave_back() {
    let mut book = Book::funded();
    bookings::allow(&mut book, "board");
    for n in [1, 2] {
        book.start_signing(n, LTC_WALLET, 500_000);
    }
    book.put(authorise_return(&book, 1, 2, ReturnPurpose::Cancellation, 900)).unwrap();
    book.put(sign(1, 2)).unwrap();
    book.put(cancelled(1, 2, 800, change(1, 2, 599_200))).unwrap();
    // Of 1 799 200, the second payment holds 501 000, and 500 000 came back.
    bookings::refused(&mut book, &bookings::sale("trades", 798_201), Rule::Cancellation);
    bookings::carry_out(&mut book, &bookings::sale("trades", 798_200));
}

#[test]
fn what_an_attested_cancellation_gave_back_is_unrestricted() {
    let mut book = with_observers(Book::funded());
    bookings::allow(&mut book, "board");
    book.start_signing(1, LTC_WALLET, 1_000);
    book.put(authorise_return(&book, 1, 2, ReturnPurpose::Cancellation, 900)).unwrap();
    book.put(sign(1, 2)).unwrap();
    agree(&mut book, ChainFact::Unpaid { transfer: transfer(1), attempt: 2 }, &[FIRST, SECOND]);
    book.put(cancelled(1, 2, 800, change(1, 2, 599_200))).unwrap();
    bookings::carry_out(&mut book.clone(), &bookings::sale("trades", 1_799_200));
    book.approve_transfer(2, LTC_WALLET, 1_000);
    book.put(spend(&book, 2, other_deposit())).unwrap();
}

#[test]
fn observers_added_later_do_not_vouch_for_a_cancellation() {
    let mut book = with_observers(cancelled_payment_of(1_000));
    bookings::allow(&mut book, "board");
    bookings::refused(&mut book, &bookings::sale("trades", 1_798_201), Rule::Cancellation);
}
