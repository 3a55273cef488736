//! Tests that the audit tool's `verify` command catches an attacker who rewrites the whole event
//! log with matching hashes, but breaks a custody rule.
//!
//! `LogDir::sample` writes a valid log, and `rechained` repairs the hash chain after a test has
//! edited its entries. An *attempt* is one transaction built for a withdrawal.

use crate::{
    entries::{find, rechained, reworded},
    log_dir::LogDir,
    run,
};
use strongroom_chains::SignedTx;
use strongroom_chains_testkit::{
    Steps as _,
    ids::{ETH, LTC, transfer_proposal},
    scenario::{self, complete_withdrawal},
    signing::{
        ETH_SEED, EXTERNAL_SEED, HIGHEST_COST, signed_tx, signed_tx_with_nonce, unsigned_tx,
    },
};
use strongroom_domain::{
    Amount, Branch, Bytes, Command, Event, RecordedEntry, Stream,
    account::AccountEvent,
    approval_key::VoteEvidence,
    proposal::ProposalEvent,
    transfer::{AttemptSigned, TransferEvent},
};
use strongroom_domain_testkit::{
    TestLedger,
    ledger::decode_entry,
    names::{ANN, BEN},
};
use strongroom_eventlog::export::RawEntry;
use strongroom_replay::Fault;

fn code(fault: Fault) -> i32 {
    fault.exit_code().into()
}

/// Changes the first entry with an event of this type, and all hashes. Returns its position and the
/// entries.
fn forged(
    pairs: &[RawEntry],
    kind: &str,
    change: impl FnOnce(&mut RecordedEntry),
) -> (usize, Vec<RawEntry>) {
    let index = find(pairs, kind);
    let mut pairs = pairs.to_vec();
    let mut recorded = decode_entry(&pairs[index]);
    change(&mut recorded);
    pairs[index].payload = RecordedEntry::payload(&recorded.command, &recorded.events).unwrap();
    (index + 1, rechained(&pairs))
}

fn assert_refused(dir: &LogDir, forged: &(usize, Vec<RawEntry>), fault: Fault) {
    let (position, pairs) = forged;
    let (exit_code, output) = dir.verify_unpinned(pairs);
    assert_eq!(exit_code, code(fault), "{output}");
    assert!(output.contains(&format!("entry {position}")), "entry {position}: {output}");
}

#[tokio::test]
async fn an_approval_needs_its_approvers_signature() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let other = forged(&pairs, "proposal.approved", |recorded| {
        let Command::CastVote { evidence, .. } = &mut recorded.command else { panic!() };
        let VoteEvidence::Signature { signature } = evidence else { panic!() };
        signature.0[5] ^= 1;
        let event = &mut recorded.events[0].1;
        let Event::Proposal(ProposalEvent::Approved(approved)) = event else { panic!() };
        approved.evidence = Some(evidence.clone());
    });
    assert_refused(&dir, &other, Fault::BadSignature);
}

/// Two threads share the checks, by the parity of the position.
#[tokio::test]
async fn a_forged_vote_is_found_at_even_and_odd_positions() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let is_vote =
        |index: &usize| matches!(decode_entry(&pairs[*index]).command, Command::CastVote { .. });
    for parity in [0, 1] {
        let index = (parity..pairs.len()).step_by(2).find(is_vote).unwrap();
        let mut recorded = decode_entry(&pairs[index]);
        let Command::CastVote { evidence, .. } = &mut recorded.command else { panic!() };
        let VoteEvidence::Signature { signature } = evidence else { panic!() };
        signature.0[5] ^= 1;
        let mut pairs = pairs.clone();
        pairs[index].payload = RecordedEntry::payload(&recorded.command, &recorded.events).unwrap();
        assert_refused(&dir, &(index + 1, rechained(&pairs)), Fault::BadSignature);
    }
}

#[tokio::test]
async fn an_amount_cannot_change_after_it_was_asked() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let amount = Amount::new(1_000);
    let other = forged(&pairs, "transfer.requested", |recorded| {
        let Command::RequestTransfer { intent, .. } = &mut recorded.command else { panic!() };
        intent.amount = amount;
        let event = &mut recorded.events[0].1;
        let Event::Transfer(TransferEvent::Requested(requested)) = event else { panic!() };
        requested.intent.amount = amount;
    });
    // The changed request would be allowed, but the next event reserves a different amount for it.
    assert_refused(&dir, &other, Fault::Violation);
}

#[tokio::test]
async fn an_approval_cannot_be_left_out() {
    let dir = LogDir::sample().await;
    let mut pairs = dir.pairs();
    let first = find(&pairs, "transfer.requested");
    let approval = first + find(&pairs[first..], "proposal.approved");
    pairs.remove(approval);
    let (exit_code, output) = dir.verify_unpinned(&rechained(&pairs));
    assert_eq!(exit_code, code(Fault::Violation), "{output}");
}

#[tokio::test]
async fn money_cannot_be_credited_without_a_deposit() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let other = forged(&pairs, "account.posted", |recorded| {
        for (_, event) in &mut recorded.events {
            if let Event::Account(AccountEvent::Posted(posted)) = event {
                posted.entries[0].amount = Amount::new(5);
            }
        }
    });
    assert_refused(&dir, &other, Fault::Violation);
}

#[tokio::test]
async fn a_book_transfer_cannot_leave_out_the_account_that_pays() {
    let dir = LogDir::new(&scenario::sample_with_book_transfer()).await;
    let mut pairs = dir.pairs();
    let last = pairs.last_mut().unwrap();
    let mut book_transfer = decode_entry(last);
    book_transfer.events.retain(|(stream, _)| *stream != Stream::Account(LTC.account()));
    last.payload = RecordedEntry::payload(&book_transfer.command, &book_transfer.events).unwrap();
    assert_refused(&dir, &(pairs.len(), rechained(&pairs)), Fault::Violation);
}

#[tokio::test]
async fn an_event_cannot_be_left_out_of_its_entry() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let other = forged(&pairs, "account.hold_placed", |recorded| {
        recorded.events.retain(|(_, event)| event.kind() != "account.hold_placed");
    });
    assert_refused(&dir, &other, Fault::Violation);
}

#[tokio::test]
async fn an_entry_cannot_be_added() {
    let dir = LogDir::sample().await;
    let mut pairs = dir.pairs();
    let again = pairs[find(&pairs, "account.posted")].clone();
    pairs.push(again);
    let (exit_code, output) = dir.verify_unpinned(&rechained(&pairs));
    assert_eq!(exit_code, code(Fault::Violation), "{output}");
}

#[tokio::test]
async fn a_signed_transaction_is_what_was_authorized() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    // The command and its event match, so no rule of `domain` is broken.
    let with = |change: fn(&mut AttemptSigned)| {
        forged(&pairs, "transfer.attempt_signed", |recorded| {
            let Command::RecordSigned { signed, .. } = &mut recorded.command else { panic!() };
            change(signed);
            recorded.events[0].1 = Event::Transfer(TransferEvent::AttemptSigned(signed.clone()));
        })
    };
    let other = with(|signed| *signed.raw.0.last_mut().unwrap() ^= 1);
    assert_refused(&dir, &other, Fault::Violation);
    let other = with(|signed| signed.transaction = "ab".repeat(32).into());
    assert_refused(&dir, &other, Fault::Violation);
}

/// A log with an approved transfer 1.
fn approved() -> (TestLedger, strongroom_domain::Intent) {
    let mut ledger = scenario::unfunded();
    ledger.receive(ETH, 1, 1_000_000_000_000_000_000);
    let intent = ledger.intent(ETH, 1, 500_000_000_000_000_000, 100_000_000_000_000);
    ledger.request_withdrawal(intent.clone(), 1).unwrap();
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    (ledger, intent)
}

async fn verify(ledger: &TestLedger) -> (i32, String) {
    let dir = LogDir::new(ledger).await;
    run(&["verify", dir.log.to_str().unwrap()])
}

async fn assert_violation(ledger: &TestLedger, says: &str) {
    let (exit_code, output) = verify(ledger).await;
    assert_eq!(exit_code, code(Fault::Violation), "{output}");
    assert!(output.contains(says), "{output}");
}

async fn assert_invalid_attempt(ledger: &TestLedger, says: &str) {
    let (exit_code, output) = verify(ledger).await;
    assert_eq!(exit_code, 0, "{output}");
    let finding = format!("FINDING invalid_attempt in entry {}", ledger.entries.len());
    assert!(output.contains(&finding) && output.contains(says), "{output}");
    assert!(!output.contains("OK "), "{output}");
}

#[tokio::test]
async fn a_forged_proof_of_possession_is_a_violation() {
    assert_violation(&scenario::unfunded_with_forged_proof(), "proof of possession").await;
}

#[tokio::test]
async fn a_false_backup_is_reported_with_the_whole_log_verified() {
    let ledger = scenario::unfunded_with_false_backup();
    let (exit_code, output) = verify(&ledger).await;
    assert_eq!(exit_code, code(Fault::BadKeyBackup), "{output}");
    assert!(output.contains(&ledger.state.head.to_string()), "{output}");
}

/// `domain` and the server don't inspect transactions, but the audit does.
#[tokio::test]
async fn another_key_cannot_have_signed() {
    let (mut ledger, intent) = approved();
    complete_withdrawal(&mut ledger, &intent, EXTERNAL_SEED);
    assert_violation(&ledger, "the signed transaction of attempt 1").await;
}

/// Verifies a log with two payments, whose valid signatures use these signing nonces.
async fn verify_payments_with(nonces: [u64; 2]) -> (i32, String) {
    let mut ledger = scenario::unfunded();
    ledger.receive(ETH, 1, 1_000_000_000_000_000_000);
    for (n, account_nonce, nonce) in [(1, 0, nonces[0]), (2, 1, nonces[1])] {
        let intent = ledger.intent(ETH, n, 5_000 + u128::from(n), 100_000_000_000_000);
        ledger.request_withdrawal(intent.clone(), n).unwrap();
        ledger.approve(transfer_proposal(n), &[ANN, BEN]);
        let unsigned = unsigned_tx(&intent, account_nonce);
        ledger.authorize_attempt(n, 1, unsigned.to_bytes(), HIGHEST_COST).unwrap();
        let SignedTx { raw, id } = signed_tx_with_nonce(&unsigned, ETH_SEED, nonce);
        ledger.record_signed(n, raw, id.to_string()).unwrap();
    }
    verify(&ledger).await
}

/// Each signature alone is valid and breaks no rule. Only both together reveal the key.
#[tokio::test]
async fn a_key_never_signs_twice_with_one_nonce() {
    let (exit_code, output) = verify_payments_with([1_234, 1_235]).await;
    assert_eq!(exit_code, 0, "{output}");
    let (exit_code, output) = verify_payments_with([1_234, 1_234]).await;
    assert_eq!(exit_code, code(Fault::NonceReused), "{output}");
    assert!(output.contains("uses the nonce of entry"), "{output}");
}

#[tokio::test]
async fn a_transaction_pays_what_was_approved() {
    let (mut ledger, mut intent) = approved();
    intent.amount = Amount::new(7);
    let unsigned = unsigned_tx(&intent, 0).to_bytes();
    ledger.authorize_attempt(1, 1, unsigned, HIGHEST_COST).unwrap();
    assert_invalid_attempt(&ledger, "pays 0.000000000000000007 ETH").await;
}

#[tokio::test]
async fn a_transaction_uses_the_account_nonce_that_was_set_aside() {
    let (mut ledger, intent) = approved();
    let unsigned = unsigned_tx(&intent, 3).to_bytes();
    ledger.authorize_attempt(1, 1, unsigned, HIGHEST_COST).unwrap();
    assert_invalid_attempt(&ledger, "uses nonce 3").await;
}

#[tokio::test]
async fn a_transaction_costs_no_more_than_the_log_says() {
    let (mut ledger, intent) = approved();
    let unsigned = unsigned_tx(&intent, 0);
    ledger.authorize_attempt(1, 1, unsigned.to_bytes(), HIGHEST_COST - 1).unwrap();
    assert_invalid_attempt(&ledger, "up to 0.000042 ETH").await;
    // Type 2 transactions specify a maximum gas price.
    assert_eq!(signed_tx(&unsigned, ETH_SEED).raw.0[0], 2);
}

#[tokio::test]
async fn authorized_bytes_must_be_a_transaction() {
    let (mut ledger, _) = approved();
    ledger.authorize_attempt(1, 1, Bytes(vec![1, 2, 3]), HIGHEST_COST).unwrap();
    assert_invalid_attempt(&ledger, "the transaction of attempt 1").await;
}

#[tokio::test]
async fn an_address_is_derived_from_its_wallets_key() {
    let mut ledger = scenario::unfunded();
    let stranger = ledger.destination(LTC);
    ledger.derive_address(LTC, Branch::Deposit, 1, stranger).unwrap();
    assert_violation(&ledger, "is not the address that the key").await;
}

#[tokio::test]
async fn newer_and_corrupt_entries_are_distinguished() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let index = find(&pairs, "deposit.seen");
    for (from, to, fault) in [
        ("deposit.seen", "deposit.noticed", Fault::UnknownVersion),
        ("see_deposit", "notice-deposit", Fault::UnknownVersion),
        ("\"amount\"", "\"sum\"", Fault::Malformed),
    ] {
        let mut changed = pairs.clone();
        changed[index] = reworded(&pairs[index], from, to);
        let (exit_code, output) = dir.verify_unpinned(&rechained(&changed));
        assert_eq!(exit_code, code(fault), "{output}");
    }
}
