//! Tests that the signing history prevents double payments across restarts, journal compaction and
//! concurrent requests.
//!
//! - An *attempt* is one candidate transaction of a transfer. Two attempts *exclude* each other if
//!   at most one can confirm, which here means that they use the same account nonce.
//! - An *abstention* is the signer's promise never to sign a transfer's payment.
//! - The *acknowledged* head is the last log entry that the journal records as verified.
//! - A *mark* records that all entries up to a position had arrived by a given time. Waiting
//!   periods and velocity limits rely on marks.

use std::{fs, ops::Range, path::Path};

use strongroom_domain::{
    AddressPath, Bytes, Digest, ErrorCode, Head, KeyId, Position, SignerId, Timestamp, TransferId,
    WalletId, wallet::ConflictKey,
};
use strongroom_domain_testkit::TestLedger;
use uuid::Uuid;

use super::{
    ArrivalMark,
    AttemptEffect::{Cancellation, Payment},
    BannedParticipant, CosignedTree, FinishedOfflineSession, JournalRecord, MaybeSigned,
    SigningHistory,
};
use crate::{
    airgap::changes::ApprovalRules,
    journal::{Journal, JournalError},
    rollback::AcceptedRollback,
};

/// A log head at `position`, with a dummy leaf hash.
fn head(position: u64) -> Head {
    let leaf = Digest([u8::try_from(position).unwrap(); 32]);
    Head { position: Position::new(position).unwrap(), leaf }
}

/// Builds attempt number `attempt` of a transfer. The nonce determines what it conflicts with; the
/// fee only varies its bytes.
fn attempt(transfer: u128, attempt: u32, nonce: u64, max_fee_per_gas: u64) -> MaybeSigned {
    let transfer = TransferId(Uuid::from_u128(transfer));
    let unsigned = Bytes([nonce.to_be_bytes(), max_fee_per_gas.to_be_bytes()].concat());
    let uses = [ConflictKey::Nonce(nonce)].into();
    MaybeSigned {
        transfer,
        members: Vec::new(),
        attempt,
        unsigned,
        uses,
        nonce_owner: None,
        expires: None,
        spending: Vec::new(),
    }
}

/// The signer's clock in these tests.
const NOW: Timestamp = Timestamp::from_micros(1_800_000_000_000_000);

fn open(path: &Path) -> SigningHistory {
    SigningHistory::open(path).unwrap()
}

/// An empty journal in a temporary directory.
fn journal() -> (tempfile::TempDir, std::path::PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("journal");
    Journal::create(&path).unwrap();
    (directory, path)
}

/// Durably records an attempt that was checked at this log position. Panics if it is refused.
fn record_signing(at: &SigningHistory, maybe_signed: &MaybeSigned, position: u64) {
    let pending = at.reserve_attempt(maybe_signed.clone(), Payment, head(position), NOW).unwrap();
    at.make_durable(pending).unwrap();
}

/// Tries to record an attempt that must be refused, and returns the error code.
fn refusal(at: &SigningHistory, maybe_signed: &MaybeSigned) -> ErrorCode {
    at.reserve_attempt(maybe_signed.clone(), Payment, head(9), NOW).err().unwrap().code
}

#[test]
fn only_an_attempt_that_excludes_the_recorded_one_is_allowed() {
    let (_directory, path) = journal();
    let signing_history = open(&path);
    record_signing(&signing_history, &attempt(1, 1, 7, 10), 3);
    assert_eq!(refusal(&signing_history, &attempt(1, 2, 8, 10)), ErrorCode::SignerAttemptConflict);
    // A fee bump: it has the same account nonce, so only one of the two can confirm.
    record_signing(&signing_history, &attempt(1, 2, 7, 20), 4);
    // Another transfer is not affected.
    record_signing(&signing_history, &attempt(2, 1, 8, 10), 5);
    drop(signing_history);
    let signing_history = open(&path);
    assert_eq!(signing_history.acknowledged(), head(5));
    assert_eq!(refusal(&signing_history, &attempt(1, 3, 8, 10)), ErrorCode::SignerAttemptConflict);
    record_signing(&signing_history, &attempt(1, 1, 7, 10), 5);
}

/// Two attempts are unrelated if they share no nonce or UTXO, so both could confirm. The signer
/// reads the first one's expiry from its journal, and compares it with its own clock.
#[test]
fn an_unrelated_attempt_waits_until_the_recorded_one_expires() {
    let (_directory, path) = journal();
    let valid_for = |seconds, maybe_signed| {
        let expires = Some(NOW.plus_seconds(seconds));
        MaybeSigned { expires, ..maybe_signed }
    };
    record_signing(&open(&path), &valid_for(60, attempt(1, 1, 7, 10)), 3);
    let signing_history = open(&path);
    let next = valid_for(7_200, attempt(1, 2, 8, 10));
    assert_eq!(refusal(&signing_history, &next), ErrorCode::TimeLock);
    let later = NOW.plus_seconds(3_600);
    let pending = signing_history.reserve_attempt(next, Payment, head(9), later).unwrap();
    signing_history.make_durable(pending).unwrap();
}

#[test]
fn an_attempt_from_before_a_rollback_never_expires() {
    let (_directory, path) = journal();
    let expiring = |transfer, number, nonce| MaybeSigned {
        expires: Some(NOW.plus_seconds(60)),
        ..attempt(transfer, number, nonce, 10)
    };
    record_signing(&open(&path), &expiring(1, 1, 7), 3);
    let certificate = TestLedger::initialized().certificate(1, &[]);
    let accepted = AcceptedRollback { kept: certificate.rollback.from, certificate };
    open(&path).roll_back(&accepted).unwrap();
    record_signing(&open(&path), &expiring(2, 1, 7), 3);
    let later = NOW.plus_seconds(3_600);
    for _before_and_after_compaction in 0..2 {
        let signing_history = open(&path);
        let refusal = |next| signing_history.reserve_attempt(next, Payment, head(9), later).err();
        assert_eq!(refusal(expiring(1, 1, 8)).unwrap().code, ErrorCode::SignerAttemptConflict);
        assert_eq!(refusal(expiring(1, 1, 7)), None, "the same transaction can be signed again");
        assert_eq!(refusal(expiring(2, 2, 8)), None, "later attempts expire as usual");
        signing_history.compact(later, |_| false).unwrap();
    }
}

#[test]
fn after_an_abstention_only_a_cancellation_is_signed() {
    let (_directory, path) = journal();
    let signing_history = open(&path);
    signing_history.abstain(TransferId(Uuid::from_u128(1))).unwrap();
    assert_eq!(refusal(&signing_history, &attempt(1, 1, 7, 10)), ErrorCode::SignerAttemptConflict);
    drop(signing_history);
    let signing_history = open(&path);
    assert_eq!(refusal(&signing_history, &attempt(1, 1, 7, 10)), ErrorCode::SignerAttemptConflict);
    let cancellation =
        signing_history.reserve_attempt(attempt(1, 2, 7, 20), Cancellation, head(3), NOW).unwrap();
    signing_history.make_durable(cancellation).unwrap();
    // The abstention still applies after the cancellation.
    assert_eq!(refusal(&signing_history, &attempt(1, 3, 7, 30)), ErrorCode::SignerAttemptConflict);
}

#[test]
fn an_attempt_excludes_others_before_it_is_on_disk() {
    let (_directory, path) = journal();
    let signing_history = open(&path);
    let pending =
        signing_history.reserve_attempt(attempt(1, 1, 7, 10), Payment, head(3), NOW).unwrap();
    assert_eq!(refusal(&signing_history, &attempt(1, 2, 8, 10)), ErrorCode::SignerAttemptConflict);
    signing_history.make_durable(pending).unwrap();
}

#[test]
fn the_acknowledged_head_never_goes_back() {
    let (_directory, path) = journal();
    let signing_history = open(&path);
    let first = attempt(1, 1, 7, 10);
    let second = attempt(2, 1, 8, 10);
    // Two concurrent requests, of which the one with the later head reaches the disk first.
    let early = signing_history.reserve_attempt(first, Payment, head(3), NOW).unwrap();
    let late = signing_history.reserve_attempt(second, Payment, head(4), NOW).unwrap();
    signing_history.make_durable(late).unwrap();
    signing_history.make_durable(early).unwrap();
    assert_eq!(signing_history.acknowledged(), head(4));
    drop(signing_history);
    assert_eq!(open(&path).acknowledged(), head(4));
}

/// Retried requests must not fill the disk.
#[test]
fn a_repeated_attempt_is_not_written_again() {
    let (_directory, path) = journal();
    let signing_history = open(&path);
    let first_attempt = attempt(1, 1, 7, 10);
    record_signing(&signing_history, &first_attempt, 3);
    let length = fs::metadata(&path).unwrap().len();
    record_signing(&signing_history, &first_attempt, 3);
    assert_eq!(fs::metadata(&path).unwrap().len(), length);
    // With a newer head, the attempt is written again.
    record_signing(&signing_history, &first_attempt, 4);
    assert!(fs::metadata(&path).unwrap().len() > length);
    // Two requests note the same attempt before either is on disk. The second must write the record
    // itself, because the first may never finish.
    let maybe_signed = attempt(2, 1, 8, 10);
    let first =
        signing_history.reserve_attempt(maybe_signed.clone(), Payment, head(4), NOW).unwrap();
    let second = signing_history.reserve_attempt(maybe_signed, Payment, head(4), NOW).unwrap();
    signing_history.make_durable(second).unwrap();
    drop(first);
    drop(signing_history);
    let records = Journal::open::<JournalRecord>(&path).unwrap().records;
    let count_of = |transfer: u128| {
        let id = TransferId(Uuid::from_u128(transfer));
        records
            .iter()
            .filter(|r| matches!(r, JournalRecord::MaybeSigned(c) if c.transfer == id))
            .count()
    };
    assert_eq!((count_of(1), count_of(2)), (2, 1));
}

#[test]
fn a_compacted_journal_has_the_attempts_and_abstentions_of_open_transfers() {
    let (_directory, path) = journal();
    let signing_history = open(&path);
    let [paid, abstained] = [1, 2].map(|number| TransferId(Uuid::from_u128(number)));
    for position in 1..=50 {
        record_signing(&signing_history, &attempt(1, 1, 7, 10), position);
    }
    signing_history.abstain(abstained).unwrap();
    let banned =
        BannedParticipant { key: KeyId(Uuid::nil()), epoch: 1, participant: SignerId(Uuid::nil()) };
    signing_history.ban(banned).unwrap();
    let cosigned = CosignedTree { origin: "log".to_owned(), size: 50, root: Digest([5; 32]) };
    signing_history.cosign(&mut signing_history.cosigned(), cosigned.clone(), head(51)).unwrap();
    signing_history.evict([paid, abstained]);
    drop(signing_history);
    let length = fs::metadata(&path).unwrap().len();
    open(&path).compact(NOW, |_| false).unwrap();
    assert!(fs::metadata(&path).unwrap().len() < length / 10);
    let signing_history = open(&path);
    assert_eq!(refusal(&signing_history, &attempt(1, 2, 8, 10)), ErrorCode::SignerAttemptConflict);
    assert_eq!(refusal(&signing_history, &attempt(2, 1, 8, 10)), ErrorCode::SignerAttemptConflict);
    assert!(signing_history.require_unbanned(banned.key, 1, [&banned.participant]).is_err());
    assert_eq!(signing_history.cosigned().as_ref(), Some(&cosigned));
    assert_eq!(signing_history.acknowledged(), head(51));
}

/// An air-gapped signer that lost the record of a session would mistake its own disk for an
/// outdated copy.
#[test]
fn a_compacted_journal_still_has_every_offline_session() {
    let (_directory, path) = journal();
    let signing_history = open(&path);
    let offline_sessions = [1_u8, 2].map(|number| {
        let signature = Bytes(vec![number; 64]);
        let rules = ApprovalRules::default();
        FinishedOfflineSession { number: number.into(), at: NOW, signature, rules }
    });
    for offline_session in &offline_sessions {
        signing_history.finish_offline_session(offline_session.clone()).unwrap();
    }
    for position in 1..=9 {
        signing_history.acknowledge(head(position)).unwrap();
    }
    drop(signing_history);
    let length = fs::metadata(&path).unwrap().len();
    open(&path).compact(NOW, |_| false).unwrap();
    assert!(fs::metadata(&path).unwrap().len() < length);
    let signing_history = open(&path);
    assert!(
        offline_sessions
            .iter()
            .all(|offline_session| signing_history.has_offline_session(&offline_session.signature))
    );
    assert_eq!(signing_history.last_offline_session().as_ref(), offline_sessions.last());
}

/// Of the marks that are too old for any limit, only the newest is kept. It shows that all earlier
/// entries are old too.
#[test]
fn a_compacted_journal_has_the_marks_that_a_limit_may_need() {
    let (_directory, path) = journal();
    let signing_history = open(&path);
    let ago = |position, days: u64| {
        let time = Timestamp::from_micros(NOW.micros() - days * 86_400_000_000);
        ArrivalMark { position, arrived_by: time }
    };
    let marks = [ago(10, 300), ago(20, 200), ago(30, 100), ago(40, 90), ago(50, 1)];
    for mark in marks {
        signing_history.record_mark(mark).unwrap();
    }
    drop(signing_history);
    open(&path).compact(NOW, |_| false).unwrap();
    let mut left = open(&path).take_known_arrivals().marks;
    left.sort_by_key(|mark| mark.position);
    assert_eq!(left, marks[2..]);
}

#[test]
fn marks_are_at_least_ten_seconds_apart() {
    let (_directory, path) = journal();
    let at = open(&path);
    let then: strongroom_domain::Timestamp = "2026-11-18T12:00:00.000000Z".parse().unwrap();
    for second in 0..100 {
        at.record_receipt_time(then.plus_seconds(second), second + 1);
        record_signing(&at, &attempt(u128::from(second), 1, second, 5), second + 1);
    }
    drop(at);
    let arrivals = open(&path).take_known_arrivals();
    let seconds: Vec<_> = arrivals.marks.iter().map(|mark| mark.position).collect();
    assert_eq!(seconds, (0..10).map(|mark| mark * 10 + 1).collect::<Vec<u64>>());
    // Marks are written often, so each must stay small.
    let lines = fs::read_to_string(&path).unwrap();
    let longest = lines.lines().filter(|line| line.contains("marked")).map(str::len).max();
    assert!(longest.unwrap() < 160, "{longest:?}");
}

#[test]
fn entries_that_affect_no_delay_or_limit_get_one_mark_an_hour() {
    let (_directory, path) = journal();
    let at = open(&path);
    // Each pair is the time of a read, and the last entry so far that starts a waiting period. Only
    // entries 1 and 3 start one; entry 5 is marked because an hour has passed.
    let read = [(0, 1), (600, 1), (1_200, 3), (1_800, 3), (4_800, 3), (4_810, 3)];
    for (position, (second, newest)) in (1..).zip(read) {
        at.record_receipt_time(NOW.plus_seconds(second), newest);
        record_signing(&at, &attempt(u128::from(position), 1, position, 5), position);
    }
    drop(at);
    let marked = open(&path)
        .take_known_arrivals()
        .marks
        .iter()
        .map(|mark| mark.position)
        .collect::<Vec<_>>();
    assert_eq!(marked, [1, 3, 5]);
}

#[test]
fn a_cheating_signer_stays_banned_until_the_shares_change() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("journal");
    Journal::create(&path).unwrap();
    let key = KeyId(Uuid::from_u128(1));
    let cheat = SignerId(Uuid::from_u128(2));
    let other = SignerId(Uuid::from_u128(3));
    let participants = [other, cheat];
    let signing_history = SigningHistory::open(&path).unwrap();
    assert_eq!(signing_history.require_unbanned(key, 1, &participants), Ok(()));
    signing_history.ban(BannedParticipant { key, epoch: 1, participant: cheat }).unwrap();
    drop(signing_history);
    // A restart, as if the process was killed before the server learned of the ban.
    let signing_history = SigningHistory::open(&path).unwrap();
    let refused = signing_history.require_unbanned(key, 1, &participants).unwrap_err();
    assert_eq!(refused.code, ErrorCode::SignerQuarantined);
    assert_eq!(signing_history.require_unbanned(key, 1, &[other]), Ok(()));
    assert_eq!(signing_history.require_unbanned(key, 2, &participants), Ok(()), "new shares");
    assert_eq!(signing_history.require_unbanned(KeyId(Uuid::nil()), 1, &participants), Ok(()));
}

#[test]
fn an_attempt_of_a_batch_counts_for_each_member() {
    let (_directory, path) = journal();
    let members = [1, 2].map(|member| TransferId(Uuid::from_u128(member)));
    let batch = |id, nonce| MaybeSigned { members: members.to_vec(), ..attempt(id, 1, nonce, 10) };
    record_signing(&open(&path), &batch(8, 7), 3);
    open(&path).compact(NOW, |_| false).unwrap();
    let signing_history = open(&path);
    // After the log has lost the batch, a compromised server could finish another transfer with the
    // batch's ID. That must not erase the members' history.
    signing_history.evict([batch(8, 7).transfer]);
    assert_eq!(refusal(&signing_history, &attempt(2, 1, 6, 10)), ErrorCode::SignerAttemptConflict);
    assert_eq!(refusal(&signing_history, &batch(9, 6)), ErrorCode::SignerAttemptConflict);
    assert!(signing_history.abstain(members[0]).is_err());
    record_signing(&signing_history, &attempt(2, 1, 7, 20), 4);
}

#[test]
fn the_same_nonce_of_another_wallet_or_address_excludes_nothing() {
    let (_directory, path) = journal();
    let from = |wallet, index, fee| MaybeSigned {
        nonce_owner: Some((WalletId(Uuid::from_u128(wallet)), AddressPath::deposit(index))),
        ..attempt(1, 1, 5, fee)
    };
    record_signing(&open(&path), &from(1, 0, 10), 1);
    let history = open(&path);
    // Unsigned EVM transactions don't name their sender, so the bytes can even be the same.
    for other in [from(2, 0, 20), from(1, 1, 20), from(2, 0, 10)] {
        assert_eq!(refusal(&history, &other), ErrorCode::SignerAttemptConflict);
    }
    record_signing(&history, &from(1, 0, 20), 2);
}

fn roll_back(path: &Path) -> Result<(), JournalError> {
    let certificate = TestLedger::initialized().certificate(1, &[]);
    open(path).roll_back(&AcceptedRollback { kept: certificate.rollback.from, certificate })
}

/// Signs the transfers with these IDs, abstains from the next one, and archives all of them.
fn archive(signing_history: &SigningHistory, transfers: Range<u128>) {
    for transfer in transfers.clone() {
        let expiring = MaybeSigned { expires: Some(NOW), ..attempt(transfer, 1, 7, 10) };
        record_signing(signing_history, &expiring, 3);
    }
    signing_history.abstain(TransferId(Uuid::from_u128(transfers.end))).unwrap();
    signing_history.compact(NOW, |_| true).unwrap();
}

fn assert_cannot_pay(path: &Path, transfers: Range<u128>) {
    let (signing_history, later) = (open(path), NOW.plus_seconds(86_400));
    for transfer in transfers {
        let again =
            signing_history.reserve_attempt(attempt(transfer, 2, 8, 10), Payment, head(9), later);
        assert_eq!(again.err().unwrap().code, ErrorCode::SignerAttemptConflict, "{transfer}");
    }
}

#[test]
fn ended_transfers_leave_the_journal_until_a_rollback_reopens_them() {
    let (_directory, path) = journal();
    let signing_history = open(&path);
    archive(&signing_history, 0..2);
    let records = || Journal::open_read_only::<JournalRecord>(&path).unwrap().records.len();
    let young = records();
    archive(&signing_history, 3..40);
    assert_eq!(records(), young);
    drop(signing_history);
    for _each_rollback in 0..2 {
        roll_back(&path).unwrap();
        assert_cannot_pay(&path, 0..41);
        open(&path).compact(NOW, |_| true).unwrap();
    }
}

#[test]
fn a_batch_is_archived_only_once_all_its_members_have_ended() {
    let (_directory, path) = journal();
    let members = [1, 2].map(|member| TransferId(Uuid::from_u128(member)));
    record_signing(
        &open(&path),
        &MaybeSigned { members: members.into(), ..attempt(8, 1, 7, 10) },
        3,
    );
    open(&path).compact(NOW, |transfer| transfer != members[1]).unwrap();
    assert_cannot_pay(&path, 2..3);
}

/// The old journal is still in place, and the archive has any part of the new records.
#[test]
fn a_crash_during_compaction_loses_no_attempt() {
    let (_directory, path) = journal();
    let archive_path = path.with_extension("archive");
    archive(&open(&path), 0..2);
    record_signing(&open(&path), &attempt(3, 1, 7, 10), 3);
    let (old, length) = (fs::read(&path).unwrap(), fs::read(&archive_path).unwrap().len());
    open(&path).compact(NOW, |_| true).unwrap();
    let new = fs::read(&archive_path).unwrap();
    for written in [length, length + 9, new.len()] {
        fs::write(&path, &old).unwrap();
        fs::write(&archive_path, &new[..written]).unwrap();
        archive(&open(&path), 4..6);
        roll_back(&path).unwrap();
        assert_cannot_pay(&path, 0..7);
    }
}

#[test]
fn a_lost_archive_is_noticed_at_the_start_and_a_corrupt_one_prevents_a_rollback() {
    let (_directory, path) = journal();
    let archive_path = path.with_extension("archive");
    archive(&open(&path), 0..2);
    let older = fs::read(&archive_path).unwrap();
    archive(&open(&path), 3..5);
    let mut changed = fs::read(&archive_path).unwrap();
    for stale in [older.as_slice(), &[]] {
        fs::write(&archive_path, stale).unwrap();
        assert!(matches!(SigningHistory::open(&path), Err(JournalError::Corrupt { .. })));
    }
    changed[older.len() + 20] ^= 1;
    fs::write(&archive_path, changed).unwrap();
    open(&path).verify_archive().unwrap_err();
    roll_back(&path).unwrap_err();
    assert!(open(&path).rolled_back().is_none());
}

#[test]
fn a_compacted_journal_that_is_cut_off_is_not_mistaken_for_a_new_one() {
    let (_directory, path) = journal();
    archive(&open(&path), 0..2);
    open(&path).verify_archive().unwrap();
    let whole = fs::read(&path).unwrap();
    for length in [0, 1, whole.len() / 2] {
        fs::write(&path, &whole[..length]).unwrap();
        assert!(
            matches!(SigningHistory::open(&path), Err(JournalError::Corrupt { .. })),
            "{length}"
        );
    }
}

#[test]
fn marks_survive_a_compaction_without_postponing_the_next() {
    let (_directory, path) = journal();
    let append = |records: Vec<JournalRecord>| {
        Journal::open::<JournalRecord>(&path).unwrap().journal.append_durable(&records).unwrap();
    };
    let mark = |position| ArrivalMark { position, arrived_by: NOW.plus_seconds(position) };
    let marks: Vec<_> = (1..=20_000).map(mark).collect();
    append(marks.iter().copied().map(JournalRecord::Marked).collect());
    open(&path).compact(NOW, |_| false).unwrap();
    append(vec![JournalRecord::Verified(head(1)); 10_100]);
    let history = open(&path);
    assert!(history.needs_compaction());
    assert_eq!(history.known_arrivals.marks, marks);
    assert_eq!(history.known_arrivals.latest, NOW.plus_seconds(20_000));
}

/// An operator restores an old journal while the signer runs.
#[test]
fn compaction_never_adopts_an_older_journal() {
    let (directory, path) = journal();
    let signing_history = open(&path);
    signing_history.acknowledge(head(1)).unwrap();
    let (older, restored) = (fs::read(&path).unwrap(), directory.path().join("restored"));
    record_signing(&signing_history, &attempt(1, 1, 7, 10), 3);
    fs::write(&restored, &older).unwrap();
    fs::rename(restored, &path).unwrap();
    signing_history.compact(NOW, |_| false).unwrap();
    drop(signing_history);
    assert_cannot_pay(&path, 1..2);

    let signing_history = open(&path);
    fs::write(&path, older).unwrap();
    signing_history.compact(NOW, |_| false).unwrap_err();
    signing_history.check_writable().unwrap_err();
}

#[test]
fn no_concurrent_attempt_is_lost_to_a_compaction() {
    let (_directory, path) = journal();
    let signing_history = open(&path);
    std::thread::scope(|threads| {
        let signing = threads.spawn(|| {
            (0..40).for_each(|id| record_signing(&signing_history, &attempt(id, 1, 7, 10), 3));
        });
        while !signing.is_finished() {
            signing_history.compact(NOW, |_| false).unwrap();
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
    });
    drop(signing_history);
    assert_cannot_pay(&path, 0..40);
}
