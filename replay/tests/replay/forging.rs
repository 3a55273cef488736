//! Somebody who can write the whole log, with matching hashes, still can't break a rule unnoticed.

use crate::book::{
    Book, ETH_SEED, HIGHEST_COST, STRANGER_SEED, find, house, pay, rechained, recorded, reworded,
    run, signed, signed_with, unsigned,
};
use crate::world::{ETH, LTC, World, question, transfer};
use strongroom_chains::SignedTx;
use strongroom_domain::{
    Amount, Branch, Bytes, Command, Event, Recorded, Stream,
    account::AccountEvent,
    approval_key::Evidence,
    proposal::ProposalEvent,
    statement::Answer,
    transfer::{AttemptSigned, TransferEvent},
};
use strongroom_eventlog::export::Pair;
use strongroom_replay::Fault;

fn code(fault: Fault) -> i32 {
    fault.exit_code().into()
}

/// Changes the first entry with an event of this type, and all hashes. Returns its position and the entries.
fn forged(pairs: &[Pair], kind: &str, change: impl FnOnce(&mut Recorded)) -> (usize, Vec<Pair>) {
    let index = find(pairs, kind);
    let mut pairs = pairs.to_vec();
    let mut recorded = recorded(&pairs[index]);
    change(&mut recorded);
    pairs[index].payload = Recorded::payload(&recorded.command, &recorded.events).unwrap();
    (index + 1, rechained(&pairs))
}

fn assert_refused(book: &Book, forged: &(usize, Vec<Pair>), fault: Fault) {
    let (position, pairs) = forged;
    let (exit_code, output) = book.judged_unpinned(pairs);
    assert_eq!(exit_code, code(fault), "{output}");
    assert!(output.contains(&format!("entry {position}")), "entry {position}: {output}");
}

#[tokio::test]
async fn an_approval_needs_its_approvers_signature() {
    let book = Book::written().await;
    let pairs = book.pairs();
    let other = forged(&pairs, "proposal.approved", |recorded| {
        let Command::AnswerProposal { evidence, .. } = &mut recorded.command else { panic!() };
        let Evidence::Signature { signature } = evidence else { panic!() };
        signature.0[5] ^= 1;
        let event = &mut recorded.events[0].1;
        let Event::Proposal(ProposalEvent::Approved(approved)) = event else { panic!() };
        approved.evidence = Some(evidence.clone());
    });
    assert_refused(&book, &other, Fault::BadSignature);
}

#[tokio::test]
async fn an_amount_cannot_change_after_it_was_asked() {
    let book = Book::written().await;
    let pairs = book.pairs();
    let amount = Amount::new(1_000);
    let other = forged(&pairs, "transfer.requested", |recorded| {
        let Command::RequestTransfer { intent, .. } = &mut recorded.command else { panic!() };
        intent.amount = amount;
        let event = &mut recorded.events[0].1;
        let Event::Transfer(TransferEvent::Requested(requested)) = event else { panic!() };
        requested.intent.amount = amount;
    });
    // The changed request would be allowed. But the next event reserves another amount for it.
    assert_refused(&book, &other, Fault::Violation);
}

#[tokio::test]
async fn an_approval_cannot_be_left_out() {
    let book = Book::written().await;
    let mut pairs = book.pairs();
    let first = find(&pairs, "transfer.requested");
    let approval = first + find(&pairs[first..], "proposal.approved");
    pairs.remove(approval);
    let (exit_code, output) = book.judged_unpinned(&rechained(&pairs));
    assert_eq!(exit_code, code(Fault::Violation), "{output}");
}

#[tokio::test]
async fn money_cannot_be_credited_without_a_deposit() {
    let book = Book::written().await;
    let pairs = book.pairs();
    let other = forged(&pairs, "account.posted", |recorded| {
        for (_, event) in &mut recorded.events {
            if let Event::Account(AccountEvent::Posted(posted)) = event {
                posted.entries[0].amount = Amount::new(5);
            }
        }
    });
    assert_refused(&book, &other, Fault::Violation);
}

#[tokio::test]
async fn a_booking_cannot_leave_out_the_account_that_pays() {
    let book = Book::with_booking().await;
    let mut pairs = book.pairs();
    let last = pairs.last_mut().unwrap();
    let mut booking = recorded(last);
    booking.events.retain(|(stream, _)| *stream != Stream::Account(LTC.account()));
    last.payload = Recorded::payload(&booking.command, &booking.events).unwrap();
    assert_refused(&book, &(pairs.len(), rechained(&pairs)), Fault::Violation);
}

#[tokio::test]
async fn an_event_cannot_be_left_out_of_its_entry() {
    let book = Book::written().await;
    let pairs = book.pairs();
    let other = forged(&pairs, "account.hold-placed", |recorded| {
        recorded.events.retain(|(_, event)| event.kind() != "account.hold-placed");
    });
    assert_refused(&book, &other, Fault::Violation);
}

#[tokio::test]
async fn an_entry_cannot_be_added() {
    let book = Book::written().await;
    let mut pairs = book.pairs();
    let again = pairs[find(&pairs, "account.posted")].clone();
    pairs.push(again);
    let (exit_code, output) = book.judged_unpinned(&rechained(&pairs));
    assert_eq!(exit_code, code(Fault::Violation), "{output}");
}

#[tokio::test]
async fn a_signed_transaction_is_what_was_authorised() {
    let book = Book::written().await;
    let pairs = book.pairs();
    // The command and its event contain the same, so no rule of `domain` is broken.
    let with = |change: fn(&mut AttemptSigned)| {
        forged(&pairs, "transfer.attempt-signed", |recorded| {
            let Command::RecordSigned { signed, .. } = &mut recorded.command else { panic!() };
            change(signed);
            recorded.events[0].1 = Event::Transfer(TransferEvent::AttemptSigned(signed.clone()));
        })
    };
    let other = with(|signed| *signed.raw.0.last_mut().unwrap() ^= 1);
    assert_refused(&book, &other, Fault::Violation);
    let other = with(|signed| signed.transaction = "ab".repeat(32));
    assert_refused(&book, &other, Fault::Violation);
}

/// The world after its founding, with an approved transfer 1.
async fn approved(log: &std::path::Path) -> (World, strongroom_domain::Intent) {
    let mut world = house(log);
    world.found().await;
    world.furnish().await;
    world.see(ETH, 1, 1_000_000_000_000_000_000).await.unwrap();
    world.credit(ETH, 1).await.unwrap();
    let intent = world.intent(ETH, 1, 500_000_000_000_000_000, 100_000_000_000_000);
    world.request(intent.clone(), 1).await.unwrap();
    world.answer(question(1), 0, Answer::Approve).await.unwrap();
    world.answer(question(1), 1, Answer::Approve).await.unwrap();
    (world, intent)
}

fn assert_violation(log: &std::path::Path, says: &str) {
    let (exit_code, output) = run(&["verify", log.to_str().unwrap()]);
    assert_eq!(exit_code, code(Fault::Violation), "{output}");
    assert!(output.contains(says), "{output}");
}

/// `domain` and the server don't look into transactions, but the audit does.
#[tokio::test]
async fn another_key_cannot_have_signed() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let (mut world, intent) = approved(&log).await;
    pay(&mut world, &intent, STRANGER_SEED).await;
    assert_violation(&log, "the signed transaction of attempt 1");
}

/// Verifies a log with two payments, whose valid signatures use these signing nonces.
async fn verify_payments_with(log: &std::path::Path, nonces: [u64; 2]) -> (i32, String) {
    let mut world = house(log);
    world.found().await;
    world.furnish().await;
    world.see(ETH, 1, 1_000_000_000_000_000_000).await.unwrap();
    world.credit(ETH, 1).await.unwrap();
    for (n, account_nonce, nonce) in [(1, 0, nonces[0]), (2, 1, nonces[1])] {
        let intent = world.intent(ETH, n, 5_000 + u128::from(n), 100_000_000_000_000);
        world.request(intent.clone(), n).await.unwrap();
        world.answer(question(n), 0, Answer::Approve).await.unwrap();
        world.answer(question(n), 1, Answer::Approve).await.unwrap();
        let unsigned = unsigned(&intent, account_nonce);
        world.authorise(n, 1, unsigned.to_bytes(), HIGHEST_COST).await.unwrap();
        let SignedTx { raw, id } = signed_with(&unsigned, ETH_SEED, nonce);
        let signed = AttemptSigned { attempt: 1, raw, transaction: id };
        world.act(Command::RecordSigned { transfer: transfer(n), signed }).await.unwrap();
    }
    drop(world);
    run(&["verify", log.to_str().unwrap()])
}

/// Each signature alone is valid and breaks no rule. Only both together reveal the key.
#[tokio::test]
async fn a_key_never_signs_twice_with_one_nonce() {
    let directory = tempfile::tempdir().unwrap();
    let (exit_code, output) =
        verify_payments_with(&directory.path().join("well.db"), [1_234, 1_235]).await;
    assert_eq!(exit_code, 0, "{output}");
    let (exit_code, output) =
        verify_payments_with(&directory.path().join("log.db"), [1_234, 1_234]).await;
    assert_eq!(exit_code, code(Fault::NonceReused), "{output}");
    assert!(output.contains("uses the nonce of entry"), "{output}");
}

#[tokio::test]
async fn a_transaction_pays_what_was_approved() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let (mut world, mut intent) = approved(&log).await;
    intent.amount = Amount::new(7);
    let unsigned = unsigned(&intent, 0).to_bytes();
    world.authorise(1, 1, unsigned, HIGHEST_COST).await.unwrap();
    assert_violation(&log, "it pays 7 of ethereum-dev/eth to");
}

#[tokio::test]
async fn a_transaction_uses_the_account_nonce_that_was_set_aside() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let (mut world, intent) = approved(&log).await;
    let unsigned = unsigned(&intent, 3).to_bytes();
    world.authorise(1, 1, unsigned, HIGHEST_COST).await.unwrap();
    assert_violation(&log, "other funds than those reserved");
}

#[tokio::test]
async fn a_transaction_costs_no_more_than_the_log_says() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let (mut world, intent) = approved(&log).await;
    let unsigned = unsigned(&intent, 0);
    world.authorise(1, 1, unsigned.to_bytes(), HIGHEST_COST - 1).await.unwrap();
    assert_violation(&log, "can cost 42000000000000");
    // Transactions of type 2 name the highest price that they pay for gas.
    assert_eq!(signed(&unsigned, ETH_SEED).raw.0[0], 2);
}

#[tokio::test]
async fn authorised_bytes_must_be_a_transaction() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let (mut world, _) = approved(&log).await;
    world.authorise(1, 1, Bytes(vec![1, 2, 3]), HIGHEST_COST).await.unwrap();
    assert_violation(&log, "the transaction of attempt 1");
}

#[tokio::test]
async fn an_address_is_derived_from_its_wallets_key() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let mut world = house(&log);
    world.found().await;
    world.furnish().await;
    let stranger = world.ltc.destination.clone();
    world.derive(LTC, Branch::Deposit, 1, stranger).await.unwrap();
    assert_violation(&log, "the wallet's key doesn't give");
}

#[tokio::test]
async fn newer_and_damaged_entries_are_distinguished() {
    let book = Book::written().await;
    let pairs = book.pairs();
    let index = find(&pairs, "deposit.seen");
    for (from, to, fault) in [
        ("deposit.seen", "deposit.noticed", Fault::UnknownVersion),
        ("see-deposit", "notice-deposit", Fault::UnknownVersion),
        ("\"amount\"", "\"sum\"", Fault::Malformed),
    ] {
        let mut changed = pairs.clone();
        changed[index] = reworded(&pairs[index], from, to);
        let (exit_code, output) = book.judged_unpinned(&rechained(&changed));
        assert_eq!(exit_code, code(fault), "{output}");
    }
}
