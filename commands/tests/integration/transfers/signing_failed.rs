//! After a failed signing, `next_attempt` decides whether to retry with the same signers, with
//! others, or not at all. These tests cover every set of participants that refused, were
//! unreachable or failed. They do so for a threshold key, a key in a single HSM, and a pool, in
//! which each participant has the whole key.

use std::collections::{BTreeMap, BTreeSet};
use strongroom_commands::transfer::{
    FailedSigning, NextAttempt, SignerFailure, next_attempt, signer_failure,
};
use strongroom_commands::{reasons, signers::SignerSelection};
use strongroom_domain::key::Confirmed;
use strongroom_domain::protocol::SignerResponse;
use strongroom_domain::{Bytes, Digest, ErrorCode, Head, Reason, Refusal, SignerId, Timestamp};
use uuid::Uuid;

const A: SignerId = SignerId(Uuid::from_u128(1));
const B: SignerId = SignerId(Uuid::from_u128(2));
const C: SignerId = SignerId(Uuid::from_u128(3));
const PARTICIPANTS: [SignerId; 3] = [A, B, C];

#[test]
fn a_refusal_is_recorded_unless_temporary_or_about_the_log() {
    for code in ErrorCode::ALL {
        let refusal = Refusal::new(*code, reasons::key_not_found());
        let failure = signer_failure(A, SignerResponse::Refused(refusal.clone()));
        let temporary = [
            ErrorCode::SignerLogBehind,
            ErrorCode::SignerNotWitnessed,
            ErrorCode::SignerCheckpointStale,
            ErrorCode::SignerProtocol,
            ErrorCode::SignerClock,
            ErrorCode::TransferState,
            ErrorCode::AttemptState,
            ErrorCode::Frozen,
            ErrorCode::TimeLock,
            ErrorCode::SignerQuarantined,
            ErrorCode::CustodianApproved,
            ErrorCode::ScreeningMissing,
            ErrorCode::BalanceDisputed,
        ];
        let about_the_log = [
            ErrorCode::LogUnlawful,
            ErrorCode::SignerLogFork,
            ErrorCode::SignerVersion,
            ErrorCode::SignerGenesis,
            ErrorCode::SignerCheckpoint,
        ];
        if temporary.contains(code) {
            assert!(matches!(failure, SignerFailure::Retry(_)), "{code}");
        } else if about_the_log.contains(code) {
            assert!(matches!(failure, SignerFailure::Unavailable(_)), "{code}");
        } else if *code == ErrorCode::SignerSpendingLimit {
            assert_eq!(failure, SignerFailure::OverLimit(refusal.reason));
        } else {
            assert_eq!(failure, SignerFailure::Refused(refusal));
        }
    }
}

#[test]
fn only_a_named_culprit_counts_as_proof_of_cheating() {
    let reason = reasons::partial_signature_rejected;
    let unavailable = SignerResponse::Unavailable { reason: "no HSM".to_owned() };
    assert_eq!(
        signer_failure(A, unavailable),
        SignerFailure::Unavailable(reasons::signer_reports_unavailable())
    );
    let corrupt_disk = SignerResponse::Corrupt { reason: reason(), culprit: None };
    assert!(
        matches!(signer_failure(A, corrupt_disk), SignerFailure::Unavailable(_)),
        "a corrupt disk proves nothing"
    );
    let corrupt = SignerResponse::Corrupt { reason: reason(), culprit: Some(B) };
    let cheated = SignerFailure::Cheated { reason: reason(), culprit: Some(B) };
    assert_eq!(signer_failure(A, corrupt), cheated);
    let signer = A;
    let public_key = Bytes::default();
    let public_package = Bytes::default();
    let confirmed = Confirmed { signer, public_key, public_package, signature: Bytes::default() };
    for response in [
        SignerResponse::Status {
            signer: A,
            genesis: Some(Digest::default()),
            head: Head::default(),
            signed_head: None,
            cosigned: None,
            witnessed: None,
            now: Timestamp::default(),
            version: String::new(),
            protocol_version: 1,
            free_bytes: None,
            compaction_failed: false,
            report: None,
            halts: Vec::new(),
        },
        SignerResponse::Confirmed { confirmed },
        SignerResponse::Stepped { message: Bytes::default(), private_messages: Vec::new() },
        SignerResponse::Signatures { signatures: Vec::new() },
    ] {
        let failure = signer_failure(A, response);
        assert!(matches!(failure, SignerFailure::Unavailable(_)), "{failure:?}");
    }
}

fn subsets() -> impl Iterator<Item = BTreeSet<SignerId>> {
    (0..8_u8).map(|bits| {
        let participants = PARTICIPANTS.iter().enumerate();
        participants.filter(|(place, _)| bits & (1 << place) != 0).map(|(_, id)| *id).collect()
    })
}

/// Returns the unreachable signers, each with its reason.
fn unable_signers(reachable: &BTreeSet<SignerId>) -> BTreeMap<SignerId, Reason> {
    let away = PARTICIPANTS.into_iter().filter(|id| !reachable.contains(id));
    away.map(|id| (id, reasons::connection_broken())).collect()
}

/// Calls `check` for every possible failure of a 2-of-3 key, an HSM key and a pool.
fn each_failure(check: impl Fn(FailedSigning<'_>, NextAttempt)) {
    let sets: Vec<_> = subsets().collect();
    for (participants, threshold, current) in [
        (&PARTICIPANTS[..], 2, &[A, B][..]),
        (&PARTICIPANTS[..], 2, &[A, C][..]),
        (&[A][..], 1, &[A][..]),
        (&PARTICIPANTS[..], 1, &[B][..]),
    ] {
        for refused in &sets {
            for unable_signers in sets.iter().map(unable_signers) {
                for failed in &sets {
                    let mut selection = SignerSelection::default();
                    selection.failed(current, failed);
                    let next =
                        selection.choose(&able(participants, refused, &unable_signers), threshold);
                    for (failures, has_expired) in [(1, false), (2, false), (9, false), (9, true)] {
                        let next = next.as_deref();
                        let failed = FailedSigning {
                            participants,
                            threshold,
                            current,
                            refused,
                            unable_signers: &unable_signers,
                            next,
                            failures,
                            has_expired,
                        };
                        check(failed, next_attempt(failed));
                    }
                }
            }
        }
    }
}

fn able(
    participants: &[SignerId],
    refused: &BTreeSet<SignerId>,
    unable_signers: &BTreeMap<SignerId, Reason>,
) -> Vec<SignerId> {
    let able = |id: &&SignerId| !unable_signers.contains_key(*id) && !refused.contains(*id);
    participants.iter().filter(able).copied().collect()
}

#[test]
fn a_transfer_is_given_up_only_if_too_few_participants_will_sign_it() {
    each_failure(|signing, next| {
        let willing =
            signing.participants.iter().filter(|id| !signing.refused.contains(id)).count();
        let able = able(signing.participants, signing.refused, signing.unable_signers).len();
        let hopeless =
            willing < signing.threshold || (signing.has_expired && able < signing.threshold);
        assert_eq!(matches!(next, NextAttempt::Fail(_)), hopeless, "{signing:?}: {next:?}");
    });
}

#[test]
fn a_further_attempt_names_other_signers_who_can_and_will() {
    each_failure(|signing, next| {
        if let NextAttempt::Authorize(signers) = &next {
            assert_eq!(signers.len(), signing.threshold, "{signing:?}");
            let able = able(signing.participants, signing.refused, signing.unable_signers);
            assert!(signers.iter().all(|id| able.contains(id)), "{signing:?}: {signers:?}");
            assert_ne!(signers, signing.current, "{signing:?}");
        }
    });
}

#[test]
fn no_signer_that_refused_or_is_unreachable_is_asked_again() {
    each_failure(|signing, next| {
        if next == NextAttempt::Repeat {
            let able = able(signing.participants, signing.refused, signing.unable_signers);
            assert!(signing.current.iter().all(|id| able.contains(id)), "{signing:?}");
        }
    });
}

fn disconnected(signer: SignerId) -> Reason {
    reasons::signer_problem(signer, reasons::connection_broken())
}

/// Returns an attempt by A and B that has failed twice.
fn failed<'a>(
    refused: &'a BTreeSet<SignerId>,
    unable_signers: &'a BTreeMap<SignerId, Reason>,
    next: Option<&'a [SignerId]>,
) -> FailedSigning<'a> {
    FailedSigning {
        participants: &PARTICIPANTS,
        threshold: 2,
        current: &[A, B],
        refused,
        unable_signers,
        next,
        failures: 2,
        has_expired: false,
    }
}

#[test]
fn an_unreachable_signer_is_replaced_after_the_second_failure() {
    let no_signers = BTreeSet::new();
    let unable_signers = unable_signers(&[A, C].into());
    let twice = failed(&no_signers, &unable_signers, Some(&[A, C]));
    let NextAttempt::Wait(reason) = next_attempt(FailedSigning { failures: 1, ..twice }) else {
        panic!("it does not wait")
    };
    assert_eq!(reason, reasons::awaiting_attempt_signers(vec![disconnected(B)]));
    assert_eq!(next_attempt(twice), NextAttempt::Authorize(vec![A, C]));
}

#[test]
fn a_wait_names_the_missing_signers_until_the_approval_expires() {
    let no_signers = BTreeSet::new();
    let unable_signers = unable_signers(&[A].into());
    let waits = failed(&no_signers, &unable_signers, None);
    let NextAttempt::Wait(reason) = next_attempt(waits) else { panic!("it does not wait") };
    assert_eq!(reason, reasons::too_few_signers_available(2, 3, [B, C].map(disconnected).into()));
    let expired = next_attempt(FailedSigning { has_expired: true, ..waits });
    assert!(matches!(expired, NextAttempt::Fail(_)), "{expired:?}");
}

#[test]
fn a_signer_that_refused_is_replaced_at_once() {
    let refused = BTreeSet::from([B]);
    let all_able = BTreeMap::new();
    let once = FailedSigning { failures: 1, ..failed(&refused, &all_able, Some(&[A, C])) };
    assert_eq!(next_attempt(once), NextAttempt::Authorize(vec![A, C]));
}

#[test]
fn another_member_of_a_pool_is_asked_after_the_first_failure() {
    let no_signers = BTreeSet::new();
    let all_able = BTreeMap::new();
    let none_able = unable_signers(&BTreeSet::new());
    let in_pool = |next| FailedSigning {
        threshold: 1,
        current: &[A],
        failures: 1,
        ..failed(&no_signers, &all_able, next)
    };
    assert_eq!(next_attempt(in_pool(Some(&[B]))), NextAttempt::Authorize(vec![B]));
    assert_eq!(next_attempt(in_pool(Some(&[A]))), NextAttempt::Repeat);
    let waits = next_attempt(FailedSigning { unable_signers: &none_able, ..in_pool(None) });
    assert!(matches!(waits, NextAttempt::Wait(_)), "{waits:?}");
}
