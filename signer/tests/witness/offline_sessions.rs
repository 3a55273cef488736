//! Tests offline signing sessions with an air-gapped signer: what it imports, what it signs, and
//! what it refuses.
//!
//! In a session, two *key custodians* unlock the signer, import the log and a witnessed checkpoint
//! from a *medium* (such as a USB stick, here a string of JSON lines), review each withdrawal on
//! the screen, and carry the responses back. A signer that *abstains* promises never to sign a
//! withdrawal, which lets the transfer end.
//!
//! `home.ledger` is the log, to which the tests append what the server would. The `cold` module
//! sets up the wallet, a 2-of-3 multisig.

use std::fs;

use strongroom_chains::{
    TransferContext, admit,
    bitcoin::{
        Chain,
        multisig::{CosignerSet, PartialSignatures, UnsignedTx},
    },
    family,
};
use strongroom_domain::{
    Bytes, Command, ErrorCode, FreezeId, KeyId, Network, ProposalId, Timestamp, TransferId, UserId,
    freeze::{self, FreezeScope},
    governance::{Role, UserChange},
    policy::{Delay, LimitPer, RuleEffect, Velocity, VelocityLimit},
    proposal::{ReleaseSigner, Subject},
    protocol::{SessionPurpose, SignerRequest, SignerResponse},
    reasons,
    signer::{OfflineSessionCompleted, Quarantined},
    transfer::{AttemptSigned, PartiallySigned},
    wallet::Utxo,
};
use strongroom_domain_testkit::{
    TestLedger,
    genesis::{rule, user},
    names::{ANN, BEN, INITIATOR, KEY_CUSTODIANS, OLA, clock, label},
};
use strongroom_signer::{
    airgap::{
        changes::{ApprovalRules, changes},
        medium::{self, MediumError},
        screen::Screen,
    },
    handlers::{OfflineSessionError, SessionAttendees, Signer},
    identity::{Enrollment, Identity},
};
use strongroom_signer_testkit::LedgerExt as _;
use strongroom_transport::MAX_BODY;
use uuid::Uuid;

use crate::{cold, home::*, steps::Steps as _};

/// What the custodians type to confirm the withdrawal: its amount plus its fee.
const CONFIRMATION: &str = "0.00410000 LTC\n";

/// An approval lifetime that outlasts the session. The logs of these tests are dated three hours
/// ago.
const VALID_S: u64 = 86_400;
/// An approval lifetime that has expired by the time of the session.
const EXPIRED_S: u64 = 60;

/// Two key custodians who aren't approvers.
const CUSTODIANS: [UserId; 2] = KEY_CUSTODIANS;

/// A medium with the whole log, and a checkpoint that both witnesses have just cosigned.
fn whole(ledger: &TestLedger) -> String {
    medium_with(ledger, &ledger.witnessed_by(2))
}

/// A medium with the whole log and this checkpoint.
fn medium_with(ledger: &TestLedger, checkpoint: &str) -> String {
    let entries = ledger.wire_entries();
    let checkpoint = SignerRequest::Checkpoint { checkpoint: checkpoint.to_owned() };
    encode_medium(&[SignerRequest::Extend { entries, signed_head: None }, checkpoint])
}

/// Encodes requests as a medium, one JSON line each.
fn encode_medium(requests: &[SignerRequest]) -> String {
    requests.iter().map(|request| serde_json::to_string(request).unwrap() + "\n").collect()
}

/// Runs a session in which these custodians import the whole log and enter `typed` at the prompts.
/// Returns the result and the screen output.
fn offline_session(
    home: &SignerHome,
    custodians: [UserId; 2],
    typed: &str,
) -> (Result<OfflineSessionCompleted, OfflineSessionError>, String) {
    session_with_medium(home, &whole(&home.ledger), custodians, typed)
}

/// Like [`offline_session`], with any medium.
fn session_with_medium(
    home: &SignerHome,
    medium: &str,
    custodians: [UserId; 2],
    typed: &str,
) -> (Result<OfflineSessionCompleted, OfflineSessionError>, String) {
    let signer = home.try_open().unwrap();
    medium::read(&signer, medium.as_bytes()).unwrap();
    let completed_session = finish(&signer, custodians, typed);
    signer.close().unwrap();
    completed_session
}

/// Like [`offline_session`], after the signer has read the medium.
fn finish(
    signer: &Signer,
    custodians: [UserId; 2],
    typed: &str,
) -> (Result<OfflineSessionCompleted, OfflineSessionError>, String) {
    let mut input = typed.as_bytes();
    let mut out = Vec::new();
    let attendees = SessionAttendees { custodians: custodians.into(), seal: label("004417") };
    let completed_session =
        signer.run_offline_session(attendees, &mut Screen::new(&mut input, &mut out));
    (completed_session, String::from_utf8(out).unwrap())
}

/// A clock that was mistakenly set to the year 2096.
fn mistyped_date() -> Timestamp {
    seconds(4_000_000_000)
}

/// Asserts that the whole session was refused with this code.
#[track_caller]
fn refused_by(
    completed_session: Result<OfflineSessionCompleted, OfflineSessionError>,
    code: ErrorCode,
) {
    match completed_session {
        Err(OfflineSessionError::Refused(refusal)) => assert_eq!(refusal.code, code, "{refusal}"),
        other => panic!("not refused by {code}: {other:?}"),
    }
}

/// The session's response to one round of a key ceremony or proof of possession.
fn response_for(
    completed_session: &OfflineSessionCompleted,
    work: SessionPurpose,
    round: u16,
) -> SignerResponse {
    let session = Bytes(vec![1; 16]);
    let broadcasts = Vec::new();
    let private_messages = Vec::new();
    let request = SignerRequest::Step { work, session, round, broadcasts, private_messages };
    completed_session.response_to(&request).cloned().unwrap()
}

/// Creates the cold wallet's key in two offline sessions, and funds the wallet. A third session
/// supplies the key's proof of possession, which the signer offers until the log has it.
fn funded() -> (SignerHome, KeyId, (Utxo, Bytes)) {
    let mut home = SignerHome::offline();
    let key = cold::request(&mut home.ledger, home.me);
    for round in [1, 2] {
        let completed_session = offline_session(&home, CUSTODIANS, "").0.unwrap();
        let response = response_for(&completed_session, SessionPurpose::Ceremony { key }, round);
        home.ledger.run(Command::RecordOfflineSession(completed_session));
        cold::record(&mut home.ledger, key, home.me, &response);
    }
    let completed_session = offline_session(&home, CUSTODIANS, "").0.unwrap();
    let SignerResponse::Signatures { signatures } =
        response_for(&completed_session, SessionPurpose::Proof { key, epoch: 1 }, 1)
    else {
        panic!("no proof")
    };
    home.ledger.run(Command::RecordOfflineSession(completed_session));
    let utxo = cold::fund(&mut home.ledger, key, &signatures[0]);
    (home, key, utxo)
}

/// A cold wallet with a withdrawal that awaits this signer's signature. Its approval is valid for
/// `valid_s` seconds.
fn pending_withdrawal(valid_s: u64) -> (SignerHome, TransferId) {
    let (mut home, key, utxo) = funded();
    let intent = cold::approved(&mut home.ledger, valid_s);
    let transfer = cold::pay(&mut home.ledger, key, home.me, &utxo, &intent);
    (home, transfer)
}

/// The session's signatures for the transfer's first attempt, if it signed.
fn signatures(
    completed_session: &OfflineSessionCompleted,
    transfer: TransferId,
) -> Option<Vec<Bytes>> {
    match completed_session.response_to(&SignerRequest::SignAlone { transfer, attempt: 1 }) {
        Some(SignerResponse::Signatures { signatures }) => Some(signatures.clone()),
        _ => None,
    }
}

/// Adds a rule to the policy.
fn tighten(ledger: &mut TestLedger, effect: impl Into<RuleEffect>) {
    let mut policy = ledger.state.governance.in_force().unwrap().policy.clone();
    policy.version += 1;
    policy.rules.push(rule("added", effect));
    ledger.run(Command::TightenPolicy { policy, user: OLA });
}

/// Proposes a change and has a quorum approve it.
fn approve_change(ledger: &mut TestLedger, subject: Subject) {
    let proposal = ProposalId(Uuid::now_v7());
    let initiator = INITIATOR;
    let expires_at = ledger.now.plus_seconds(3_600);
    ledger.run(Command::Propose { proposal, subject, initiator, expires_at });
    ledger.approve(proposal, &[ANN, BEN]);
}

/// The happy path, from air-gapped key generation to a valid partial signature.
#[test]
fn an_offline_signer_signs_what_its_own_log_approves() {
    let (home, transfer) = pending_withdrawal(VALID_S);
    let (completed_session, screen) = offline_session(&home, CUSTODIANS, CONFIRMATION);
    let completed_session = completed_session.unwrap();
    for expected in ["PAY           0.004 LTC", "Known as:     known", "Fee:          0.0001"] {
        assert!(screen.contains(expected), "{screen}");
    }
    let state = &home.ledger.state;
    let attempts = state.transfers[&transfer].attempts().unwrap();
    let cosigner_set =
        CosignerSet::from_key(state.keys[&attempts.current.key].active().unwrap()).unwrap();
    let chain = Chain::for_network(Network::LITECOIN_REGTEST).unwrap();
    let unsigned = UnsignedTx::parse(chain, attempts.current.unsigned.as_slice()).unwrap();
    let signatures = signatures(&completed_session, transfer).unwrap();
    let signatures = signatures.iter().map(|signature| signature.array().unwrap()).collect();
    let partial = PartialSignatures { key_index: cosigner_set.signers[&home.me], signatures };
    unsigned.check_partial(&partial).unwrap();
}

/// With any of these, a compromised server could keep a cold withdrawal from ever ending.
#[test]
fn the_log_refuses_a_multisig_attempt_or_signature_that_is_garbage() {
    let (mut home, transfer) = pending_withdrawal(VALID_S);
    let verdict = |ledger: &TestLedger, command: &Command| {
        admit(&ledger.state, command, ledger.now).map(drop).map_err(|refusal| refusal.code)
    };
    let mismatch = Err(ErrorCode::SignerIntentMismatch);
    let mut first = home.ledger.history.last().unwrap().command.clone();
    let Command::AuthorizeAttempt { attempt, .. } = &mut first else { panic!("{first:?}") };
    let (key, unsigned) = (attempt.key, std::mem::take(&mut attempt.unsigned));
    attempt.unsigned.0.push(0);
    assert_eq!(verdict(&home.ledger.rewound(home.ledger.size() - 1), &first), mismatch);

    let signed = signatures(&offline_session(&home, CUSTODIANS, CONFIRMATION).0.unwrap(), transfer);
    let cosigners = CosignerSet::from_key(home.ledger.state.keys[&key].active().unwrap()).unwrap();
    let partial = |index: usize| {
        let cosigner = u16::try_from(index % 3 + 1).unwrap();
        let partial = PartiallySigned { attempt: 1, cosigner, signatures: signed.clone().unwrap() };
        Command::RecordPartial { transfer, partial }
    };
    let own = cosigners.signers[&home.me];
    assert_eq!(verdict(&home.ledger, &partial(own)), Ok(()));
    assert_eq!(verdict(&home.ledger, &partial(own + 1)), mismatch);

    // A transaction that confirms with signatures from elsewhere is recorded without any.
    let sender = TransferContext::from_state(&home.ledger.state, transfer).unwrap().wallet.sender();
    let bare = family(sender.network).unwrap().without_signatures(sender, &unsigned).unwrap();
    let lacks_signatures = |ledger: &TestLedger| {
        TransferContext::from_state(&ledger.state, transfer).unwrap().lacks_signatures()
    };
    assert!(!lacks_signatures(&home.ledger));
    for index in [own, own + 1] {
        home.ledger.run(partial(index));
    }
    for (raw, is_bare) in [(Bytes(vec![0]), false), (bare.raw, true)] {
        let signed = AttemptSigned { attempt: 1, raw, transaction: bare.id.clone() };
        let (mut ledger, command) =
            (home.ledger.clone(), Command::RecordSigned { transfer, signed });
        assert_eq!(verdict(&ledger, &command), if is_bare { Ok(()) } else { mismatch });
        ledger.run(command);
        assert_eq!(lacks_signatures(&ledger), is_bare);
    }
}

/// A signer whose air gap is only simulated refuses to run a session if the log has enrolled it as
/// really air-gapped.
#[test]
fn a_signer_with_a_simulated_air_gap_works_only_if_the_log_says_so() {
    let honest = SignerHome::create(Identity::create_simulated, clock());
    offline_session(&honest, CUSTODIANS, "").0.unwrap();
    let disguised = SignerHome::create(
        |directory, name, passphrase| {
            let original = Identity::create_simulated(directory, name, passphrase)?;
            let edited = Enrollment { simulated_air_gap: false, ..original.clone() };
            assert_ne!(edited.fingerprint(None)?, original.fingerprint(None)?);
            Ok(edited)
        },
        clock(),
    );
    refused_by(offline_session(&disguised, CUSTODIANS, "").0, ErrorCode::OfflineSessionInvalid);
}

#[test]
fn lost_responses_are_given_again_at_the_next_offline_session() {
    let (home, transfer) = pending_withdrawal(VALID_S);
    let lost = offline_session(&home, CUSTODIANS, CONFIRMATION).0.unwrap();
    let again = offline_session(&home, CUSTODIANS, CONFIRMATION).0.unwrap();
    assert_eq!(again.number, lost.number + 1);
    assert!(signatures(&lost, transfer).is_some());
    assert_eq!(signatures(&again, transfer), signatures(&lost, transfer));
}

/// Entering a wrong total and then an empty line defers the withdrawal to a later session. Entering
/// `no` and a reason refuses it.
#[test]
fn custodians_can_refuse_a_payment_or_leave_it_for_later() {
    let (home, transfer) = pending_withdrawal(VALID_S);
    let left = offline_session(&home, CUSTODIANS, "0.00400000 LTC\n\n").0.unwrap();
    assert_eq!(left.response_to(&SignerRequest::SignAlone { transfer, attempt: 1 }), None);
    let refused = offline_session(&home, CUSTODIANS, "no unknown withdrawal\n").0.unwrap();
    let response = refused.response_to(&SignerRequest::SignAlone { transfer, attempt: 1 });
    let Some(SignerResponse::Refused(refusal)) = response else { panic!("{response:?}") };
    assert_eq!(
        (refusal.code, &refusal.reason),
        (ErrorCode::CustodianRefused, &reasons::custodians_declined("unknown withdrawal"))
    );
    // The signer also abstains, so the transfer can end without another session.
    let abstained = refused.response_to(&SignerRequest::Abstain { transfer });
    assert!(matches!(abstained, Some(SignerResponse::Abstained { .. })), "{abstained:?}");
}

/// Separation of duties: `ANN` approved the withdrawal, so she can't also be a custodian when it is
/// signed. The session's other work still proceeds.
#[test]
fn a_custodian_who_approved_a_payment_blocks_only_that_payment() {
    let (home, transfer) = pending_withdrawal(VALID_S);
    let completed_session = offline_session(&home, [KEY_CUSTODIANS[0], ANN], "").0.unwrap();
    let response =
        completed_session.response_to(&SignerRequest::SignAlone { transfer, attempt: 1 });
    let Some(SignerResponse::Refused(refusal)) = response else { panic!("{response:?}") };
    assert_eq!(refusal.code, ErrorCode::CustodianApproved);
    let key = home.ledger.state.transfers[&transfer].attempts().unwrap().current.key;
    assert_eq!(
        completed_session.response_to(&SignerRequest::Probe { key }),
        Some(&SignerResponse::Usable)
    );
}

#[test]
fn a_signer_abstains_after_the_approval_has_expired() {
    let (home, transfer) = pending_withdrawal(EXPIRED_S);
    let completed_session = offline_session(&home, CUSTODIANS, CONFIRMATION).0.unwrap();
    let response =
        completed_session.response_to(&SignerRequest::SignAlone { transfer, attempt: 1 });
    let Some(SignerResponse::Refused(refusal)) = response else { panic!("{response:?}") };
    assert_eq!(refusal.code, ErrorCode::SignerExpired);
    let abstained = completed_session.response_to(&SignerRequest::Abstain { transfer });
    assert!(matches!(abstained, Some(SignerResponse::Abstained { .. })), "{abstained:?}");
}

#[test]
fn a_freeze_after_the_approval_is_shown_and_obeyed() {
    let (mut home, transfer) = pending_withdrawal(VALID_S);
    let freeze = FreezeId(Uuid::now_v7());
    let scope = FreezeScope::Everything;
    let reason = "a laptop was stolen".to_owned();
    home.ledger.run(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason }));
    let summary = changes(&ApprovalRules::from_state(&home.ledger.state), &home.ledger.state);
    assert_eq!(summary, ["FROZEN: every transfer, because: a laptop was stolen"]);
    let completed_session = offline_session(&home, CUSTODIANS, CONFIRMATION).0.unwrap();
    let response =
        completed_session.response_to(&SignerRequest::SignAlone { transfer, attempt: 1 });
    let Some(SignerResponse::Refused(refusal)) = response else { panic!("{response:?}") };
    assert_eq!(refusal.code, ErrorCode::Frozen);
}

#[test]
fn a_tighter_policy_and_a_removed_approver_are_shown_and_obeyed() {
    let (mut home, transfer) = pending_withdrawal(VALID_S);
    // Runs a session. Returns the changes shown to the custodians, and the code with which the
    // withdrawal is refused.
    let refused = |home: &SignerHome| {
        let signer = home.try_open().unwrap();
        medium::read(&signer, whole(&home.ledger).as_bytes()).unwrap();
        let shown = signer.changes().unwrap().join("\n");
        let completed_session = finish(&signer, CUSTODIANS, CONFIRMATION).0.unwrap();
        signer.close().unwrap();
        let response =
            completed_session.response_to(&SignerRequest::SignAlone { transfer, attempt: 1 });
        let Some(SignerResponse::Refused(refusal)) = response else { panic!("{response:?}") };
        (shown, refusal.code)
    };
    tighten(&mut home.ledger, Delay { seconds: 1_800 });
    let (shown, code) = refused(&home);
    assert!(shown.contains("policy 2 is in force"), "{shown}");
    assert_eq!(code, ErrorCode::TimeLock);
    // Replace one of the withdrawal's two approvers with a new user.
    let gone = ANN;
    let other = user(UserId(Uuid::now_v7()), &[Role::Approver], &["board"]);
    for change in [UserChange::Enroll(other), UserChange::Remove { user: gone }] {
        approve_change(&mut home.ledger, Subject::Users(change));
    }
    let (shown, code) = refused(&home);
    assert!(shown.contains(&format!("{gone} is not an approver any more")), "{shown}");
    assert_eq!(code, ErrorCode::SignerQuorum);
}

/// A host without a clock battery boots in 1970. It signs again once its clock is right.
#[test]
fn a_host_whose_clock_was_reset_signs_nothing() {
    let (home, transfer) = pending_withdrawal(VALID_S);
    let signer = home.open_at(|| Timestamp::EPOCH).unwrap();
    let error = medium::read(&signer, whole(&home.ledger).as_bytes()).unwrap_err();
    let MediumError::Refused { refusal, .. } = &error else { panic!("{error}") };
    assert_eq!(refusal.code, ErrorCode::SignerClock);
    refused_by(finish(&signer, CUSTODIANS, CONFIRMATION).0, ErrorCode::SignerClock);
    drop(signer);
    let completed_session = offline_session(&home, CUSTODIANS, CONFIRMATION).0.unwrap();
    assert!(signatures(&completed_session, transfer).is_some());
}

#[test]
fn a_mistyped_date_does_not_block_later_offline_sessions() {
    let home = SignerHome::offline();
    let signer = home.open_at(mistyped_date).unwrap();
    medium::read(&signer, whole(&home.ledger).as_bytes()).unwrap();
    refused_by(finish(&signer, CUSTODIANS, "").0, ErrorCode::SignerCheckpointStale);
    signer.close().unwrap();
    drop(signer);
    offline_session(&home, CUSTODIANS, "").0.unwrap();
}

/// A request that arrives long after its timestamp may have been backdated to evade a velocity
/// limit, so the signer distrusts it. One run with the clock far ahead must not change that,
/// although the journal keeps the wrong date and the signer reads it at every start.
#[test]
fn a_mistyped_date_does_not_make_a_signer_trust_late_requests() {
    let (mut home, key, utxo) = funded();
    let max = VelocityLimit::Count { transfers: 1 };
    tighten(&mut home.ledger, Velocity { window_s: 3_600, per: LimitPer::Wallet, max });
    // The two requests are dated two hours apart, but reach this signer together.
    cold::approved(&mut home.ledger, VALID_S);
    home.ledger.wait(7_200);
    let intent = cold::approved(&mut home.ledger, VALID_S);
    let transfer = cold::pay(&mut home.ledger, key, home.me, &utxo, &intent);
    let refused = |home: &SignerHome| {
        let completed_session = offline_session(home, CUSTODIANS, CONFIRMATION).0.unwrap();
        let response =
            completed_session.response_to(&SignerRequest::SignAlone { transfer, attempt: 1 });
        let Some(SignerResponse::Refused(refusal)) = response else { panic!("{response:?}") };
        assert_eq!(refusal.code, ErrorCode::SignerClock, "{refusal}");
    };
    refused(&home);
    home.ledger.grow(1);
    let signer = home.open_at(mistyped_date).unwrap();
    medium::read(&signer, whole(&home.ledger).as_bytes()).unwrap();
    signer.close().unwrap();
    drop(signer);
    refused(&home);
}

/// Otherwise a compromised server could hide a change by first supplying a medium that is too old,
/// so that the session which shows the change fails.
#[test]
fn changes_are_shown_until_an_offline_session_is_finished() {
    let mut home = SignerHome::offline();
    offline_session(&home, CUSTODIANS, "").0.unwrap();
    tighten(&mut home.ledger, Delay { seconds: 1_800 });
    let shown = || {
        let signer = home.try_open().unwrap();
        medium::read(&signer, whole(&home.ledger).as_bytes()).unwrap();
        let shown = signer.changes().unwrap().join("\n");
        signer.close().unwrap();
        shown
    };
    for _ in 0..2 {
        assert!(shown().contains("policy 2 is in force"), "{}", shown());
    }
    offline_session(&home, CUSTODIANS, "").0.unwrap();
    assert!(!shown().contains("policy"), "{}", shown());
}

/// An air-gapped signer can't see when entries were written. An old witnessed checkpoint on the
/// medium proves that the delay has elapsed.
#[test]
fn a_time_lock_elapses_between_offline_sessions() {
    let (mut home, key, utxo) = funded();
    tighten(&mut home.ledger, Delay { seconds: 1_800 });
    let intent = cold::approved(&mut home.ledger, VALID_S);
    let then = home.ledger.entries.len();
    let seen = home.ledger.witnessed_at(&[home.ledger.now; 2]);
    home.ledger.wait(1_800);
    let transfer = cold::pay(&mut home.ledger, key, home.me, &utxo, &intent);
    // Without that checkpoint, the signer must assume that the approval was only just written.
    let late = offline_session(&home, CUSTODIANS, CONFIRMATION).0.unwrap();
    let response = late.response_to(&SignerRequest::SignAlone { transfer, attempt: 1 });
    let Some(SignerResponse::Refused(refusal)) = response else { panic!("{response:?}") };
    assert_eq!(refusal.code, ErrorCode::TimeLock);
    let entries = home.ledger.wire_entries();
    let (before, after) = entries.split_at(then);
    let medium = encode_medium(&[
        SignerRequest::Extend { entries: before.to_vec(), signed_head: None },
        SignerRequest::Checkpoint { checkpoint: seen },
        SignerRequest::Extend { entries: after.to_vec(), signed_head: None },
        SignerRequest::Checkpoint { checkpoint: home.ledger.witnessed_by(2) },
    ]);
    let completed_session =
        session_with_medium(&home, &medium, CUSTODIANS, CONFIRMATION).0.unwrap();
    assert!(signatures(&completed_session, transfer).is_some());
}

#[test]
fn an_offline_session_gives_the_same_signatures_after_any_power_cut() {
    let (home, transfer) = pending_withdrawal(VALID_S);
    let journal = home.directory().join("journal");
    let before = fs::read(&journal).unwrap().len();
    let whole = signatures(&offline_session(&home, CUSTODIANS, CONFIRMATION).0.unwrap(), transfer);
    assert!(whole.is_some());
    let written = fs::read(&journal).unwrap();
    let mut end = before;
    for line in written[before..].split_inclusive(|byte| *byte == b'\n') {
        // Truncate in the middle of a record, losing it and everything after it.
        fs::write(&journal, &written[..end + line.len() / 2]).unwrap();
        let again = offline_session(&home, CUSTODIANS, CONFIRMATION).0.unwrap();
        assert_eq!(signatures(&again, transfer), whole, "after {end} bytes");
        end += line.len();
    }
}

#[test]
fn only_key_custodians_can_run_an_offline_session() {
    let home = SignerHome::offline();
    refused_by(
        offline_session(&home, [KEY_CUSTODIANS[0], INITIATOR], "").0,
        ErrorCode::RoleMissing,
    );
    // A networked signer has no offline sessions at all.
    let connected = SignerHome::connected();
    refused_by(offline_session(&connected, CUSTODIANS, "").0, ErrorCode::OfflineSessionInvalid);
}

/// Cosignatures that are 25 hours old are too stale, while 23 hours are accepted.
#[test]
fn a_log_that_is_too_old_or_lacks_witnesses_is_not_enough() {
    let home = SignerHome::offline();
    let cosigned = |hours: u64| {
        let now = Timestamp::from(std::time::SystemTime::now()).micros();
        home.ledger.witnessed_at(&[Timestamp::from_micros(now - hours * 3_600_000_000); 2])
    };
    let session_with_medium = |checkpoint: &str| {
        session_with_medium(&home, &medium_with(&home.ledger, checkpoint), CUSTODIANS, "").0
    };
    refused_by(session_with_medium(&cosigned(25)), ErrorCode::SignerCheckpointStale);
    refused_by(session_with_medium(&home.ledger.witnessed_by(1)), ErrorCode::SignerNotWitnessed);
    // A networked signer would refuse a checkpoint this old.
    session_with_medium(&cosigned(23)).unwrap();
}

/// A signer restored from an old disk image has lost part of its signing history, so it could sign
/// the same transfer again.
#[test]
fn an_older_disk_is_refused_until_a_quorum_releases_the_signer() {
    let mut home = SignerHome::offline();
    let files = ["journal", "log.jsonl"].map(|name| home.directory().join(name));
    let before = files.clone().map(|file| fs::read(file).unwrap());
    let completed_session = offline_session(&home, CUSTODIANS, "").0.unwrap();
    home.ledger.run(Command::RecordOfflineSession(completed_session));
    for (file, bytes) in files.iter().zip(before) {
        fs::write(file, bytes).unwrap();
    }
    release_by_quorum(&mut home);
    assert_eq!(offline_session(&home, CUSTODIANS, "").0.unwrap().number, 2);
}

/// Asserts that the signer refuses sessions, both before and during its quarantine, and then has a
/// quorum release it.
fn release_by_quorum(home: &mut SignerHome) {
    refused_by(offline_session(home, CUSTODIANS, "").0, ErrorCode::OfflineSessionRollback);
    let quarantined = Quarantined { user: OLA, reason: "a new disk".to_owned() };
    home.ledger.run(Command::QuarantineSigner { signer: home.me, quarantined });
    refused_by(offline_session(home, CUSTODIANS, "").0, ErrorCode::SignerQuarantined);
    let subject = ReleaseSigner { signer: home.me }.into();
    approve_change(&mut home.ledger, subject);
}

/// A rebuilt host has an empty journal, so a quorum must release it first.
#[test]
fn a_host_made_from_the_mnemonic_signs_after_its_release() {
    let (mut home, transfer) = pending_withdrawal(VALID_S);
    let before = signatures(&offline_session(&home, CUSTODIANS, CONFIRMATION).0.unwrap(), transfer);
    assert!(before.is_some());
    home.restore_from_mnemonic();
    release_by_quorum(&mut home);
    // Signing is deterministic (RFC 6979), so the bytes match unless one of the hosts was tampered
    // with.
    assert_eq!(
        signatures(&offline_session(&home, CUSTODIANS, CONFIRMATION).0.unwrap(), transfer),
        before
    );
}

/// A host rebuilt from the mnemonic must not abstain from earlier withdrawals: the old host may
/// have signed them, and an attacker may be withholding those signatures.
#[test]
fn a_rebuilt_host_does_not_abstain_from_earlier_payments() {
    let (mut home, transfer) = pending_withdrawal(EXPIRED_S);
    home.restore_from_mnemonic();
    release_by_quorum(&mut home);
    for _ in 0..2 {
        let completed_session = offline_session(&home, CUSTODIANS, "").0.unwrap();
        let response = completed_session.response_to(&SignerRequest::Abstain { transfer });
        let Some(SignerResponse::Refused(refusal)) = response else { panic!("{response:?}") };
        assert_eq!(refusal.code, ErrorCode::SignerAttemptConflict);
        home.ledger.run(Command::RecordOfflineSession(completed_session));
    }
}

#[test]
fn the_valid_prefix_of_a_corrupt_medium_is_kept() {
    let mut home = SignerHome::offline();
    home.ledger.grow(4);
    let signer = home.try_open().unwrap();
    let entries = home.ledger.wire_entries();
    let mut changed = entries[2].clone();
    changed.payload = changed.payload.replacen(':', ": ", 1);
    let first = entries[..2].to_vec();
    let wrong = vec![changed];
    let corrupt = encode_medium(&[
        SignerRequest::Extend { entries: first, signed_head: None },
        SignerRequest::Extend { entries: wrong, signed_head: None },
    ]);
    let error = medium::read(&signer, corrupt.as_bytes()).unwrap_err();
    assert!(matches!(error, MediumError::Refused { verified: 2, .. }), "{error}");
    // A truncated line.
    let whole = whole(&home.ledger);
    let error = medium::read(&signer, &whole.as_bytes()[..whole.len() / 4]).unwrap_err();
    assert!(matches!(error, MediumError::Corrupt { line: 1, .. }), "{error}");
    let gap = encode_medium(&[SignerRequest::Extend {
        entries: entries[4..].to_vec(),
        signed_head: None,
    }]);
    let error = medium::read(&signer, gap.as_bytes()).unwrap_err();
    assert!(matches!(error, MediumError::Gap { verified: 2, first: 5 }), "{error}");
    let read = medium::read(&signer, whole.as_bytes()).unwrap();
    assert_eq!(read.entries, home.ledger.size() - 2);
}

#[test]
fn a_medium_with_another_log_or_an_endless_line_is_refused() {
    let home = SignerHome::offline();
    let other = SignerHome::offline();
    let signer = home.try_open().unwrap();
    let error = medium::read(&signer, whole(&other.ledger).as_bytes()).unwrap_err();
    let MediumError::Refused { verified: 0, refusal } = &error else { panic!("{error}") };
    assert_eq!(refusal.code, ErrorCode::SignerGenesis);
    // Leading whitespace is valid JSON, but an unbounded line could exhaust memory.
    let endless = " ".repeat(MAX_BODY) + &whole(&home.ledger);
    let error = medium::read(&signer, endless.as_bytes()).unwrap_err();
    assert!(matches!(error, MediumError::Corrupt { line: 1, .. }), "{error}");
}

#[test]
fn a_medium_with_another_history_or_with_requests_is_refused() {
    let mut home = SignerHome::offline();
    let mut other = home.ledger.clone();
    home.ledger.grow(1);
    other.grow(2);
    let signer = home.try_open().unwrap();
    medium::read(&signer, whole(&home.ledger).as_bytes()).unwrap();
    let error = medium::read(&signer, whole(&other).as_bytes()).unwrap_err();
    let MediumError::Refused { refusal, .. } = &error else { panic!("{error}") };
    assert_eq!(refusal.code, ErrorCode::SignerLogFork);
    // A medium can't carry requests for work: the signer derives those from the log.
    let request = encode_medium(&[SignerRequest::Probe { key: KeyId(Uuid::now_v7()) }]);
    let error = medium::read(&signer, request.as_bytes()).unwrap_err();
    assert!(matches!(error, MediumError::Corrupt { line: 1, .. }), "{error}");
}
