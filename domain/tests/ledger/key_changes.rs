//! Tests of key changes (refresh and reshare), and of enrolling, quarantining and retiring signers:
//! what a quorum must approve, what stays the same, and that none of it allows a double payment.
//!
//! A key change gives the participants new shares of the same key, under a new *epoch* number.
//! *Helpers* are the current participants whose shares are used for it. The old shares keep signing
//! until every new participant has confirmed its share. A dropped participant may already have
//! signed a payment, so failing that payment still requires its *abstention* (a promise that it has
//! not signed and never will).

use crate::{commands::*, genesis::*, institution::*, ledger::*, names::*};
use std::collections::BTreeSet;
use strongroom_domain::{
    Bytes, Command, ErrorCode, KeyId, ProposalId, Refusal, SignerId, approval_message,
    check_still_approved,
    governance::{Enrollment, SignerChange},
    key::{CeremonyPlan, EpochConfirmed, Joining, Key, KeyChange, MAX_ROUNDS, Waiver},
    planned_change,
    policy::{Compromise, OnCompromise, PolicyRule, RuleEffect, Scope},
    proposal::{ReleaseKey, ReleaseSigner, Subject},
    reasons,
    signer::{BuildReport, Quarantined, SignerBuild},
};
use strongroom_domain_testkit::{
    builders::{publish_round, signer_build},
    names::any_failure,
};
use uuid::Uuid;

/// A refresh: new shares for the same participants.
fn refresh(helpers: [u8; 2]) -> KeyChange {
    let helpers = helpers.map(signer).to_vec();
    KeyChange { key: FROST_KEY, dropped: BTreeSet::new(), joining: None, helpers }
}

/// A reshare in which signer `new` takes over the index of signer `gone`.
fn replace(gone: u8, new: u8, helpers: [u8; 2]) -> KeyChange {
    let joining = Some(Joining { signer: signer(new), index: u16::from(gone) });
    KeyChange { dropped: [signer(gone)].into(), joining, ..refresh(helpers) }
}

/// A reshare that removes signer `gone` without a replacement.
fn drop_one(gone: u8, helpers: [u8; 2]) -> KeyChange {
    KeyChange { dropped: [signer(gone)].into(), ..refresh(helpers) }
}

fn proposal_id(n: u128) -> ProposalId {
    ProposalId(Uuid::from_u128(0xb00 + n))
}

/// Proposes a key change, as proposal `n`.
fn request_change(ledger: &TestLedger, n: u128, change: KeyChange) -> Command {
    let expires_at = ledger.in_an_hour();
    Command::RequestKeyChange { proposal: proposal_id(n), change, initiator: INITIATOR, expires_at }
}

fn propose(ledger: &TestLedger, n: u128, subject: Subject) -> Command {
    let expires_at = ledger.in_an_hour();
    Command::Propose { proposal: proposal_id(n), subject, initiator: INITIATOR, expires_at }
}

/// Publishes a participant's placeholder package for one round of a key change.
fn published(participant: SignerId, epoch: u32, round: u16) -> Command {
    let package = Bytes(vec![u8::try_from(round).unwrap(); 3]);
    publish_round(LOG, FROST_KEY, participant, epoch, round, package)
}

/// A participant's signed confirmation of an epoch. Confirmations agree if they have the same
/// `package`.
fn epoch_confirmed(participant: SignerId, epoch: u32, package: u8) -> EpochConfirmed {
    let public_key = Bytes(vec![2; 33]);
    let public_package = Bytes(vec![package; 4]);
    let text = approval_message::epoch_confirmation(
        LOG,
        FROST_KEY,
        epoch,
        participant,
        &public_key,
        &public_package,
    );
    let signature = sign(&key_of(participant.0), &text);
    EpochConfirmed { signer: participant, epoch, public_key, public_package, signature }
}

fn confirm_epoch(participant: SignerId, epoch: u32) -> Command {
    Command::ConfirmEpoch { key: FROST_KEY, confirmed: epoch_confirmed(participant, epoch, 8) }
}

/// The security officer quarantines signer `n`.
pub(crate) fn quarantine(n: u8) -> Command {
    let quarantined = Quarantined { user: OLA, reason: "its machine was stolen".to_owned() };
    Command::QuarantineSigner { signer: signer(n), quarantined }
}

/// An enrollment for signer `n`. Its witness key is offset by 10 to avoid those of the fixture's
/// external witnesses.
fn enrollment(n: u8) -> Enrollment {
    Enrollment {
        id: signer(n),
        identity_key: public(&key_of(signer(n).0)),
        link: link(&witness_key_of(n + 10)),
        label: None,
        running: None,
    }
}

fn participants(ledger: &TestLedger) -> Vec<SignerId> {
    ledger.state.keys[&FROST_KEY].existing().unwrap().signers()
}

fn epoch(ledger: &TestLedger) -> u32 {
    ledger.state.keys[&FROST_KEY].existing().unwrap().epoch
}

/// Runs a key change as proposal `n`, from the request to the last confirmation.
fn complete_change(ledger: &mut TestLedger, n: u128, change: KeyChange) {
    ledger.execute(request_change(ledger, n, change)).unwrap();
    ledger.approve(proposal_id(n), &[ANN, BEN]);
    let change = ledger.state.keys[&FROST_KEY].existing().unwrap().change.clone().unwrap();
    for round in [1, 2] {
        for participant in change.participants.values() {
            ledger.execute(published(*participant, change.epoch, round)).unwrap();
        }
    }
    for participant in change.participants.values() {
        ledger.execute(confirm_epoch(*participant, change.epoch)).unwrap();
    }
}

/// A log with every event of key changes and signer changes.
pub(crate) fn everything() -> TestLedger {
    let mut ledger = TestLedger::with_officers();
    ledger
        .execute(propose(&ledger, 1, Subject::Signers(SignerChange::Enroll(enrollment(5)))))
        .unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.execute(quarantine(3)).unwrap();
    ledger.execute(request_change(&ledger, 2, replace(3, 5, [1, 2]))).unwrap();
    ledger.approve(proposal_id(2), &[ANN, BEN]);
    let helpers = vec![signer(1), signer(2)];
    let retry = Command::RetryKeyChange { key: FROST_KEY, helpers, reason: any_failure() };
    ledger.execute(retry).unwrap();
    ledger.execute(Command::FailKeyChange { key: FROST_KEY, reason: any_failure() }).unwrap();
    complete_change(&mut ledger, 3, replace(3, 5, [1, 2]));
    let retire = SignerChange::Retire { signer: signer(3) };
    ledger.execute(propose(&ledger, 4, Subject::Signers(retire))).unwrap();
    ledger.approve(proposal_id(4), &[ANN, BEN]);
    ledger.execute(quarantine(4)).unwrap();
    ledger.execute(propose(&ledger, 5, ReleaseSigner { signer: signer(4) }.into())).unwrap();
    ledger.approve(proposal_id(5), &[ANN, BEN]);
    ledger
}

#[test]
fn refresh_and_reshare_preserve_the_public_key() {
    let mut ledger = TestLedger::with_officers();
    let before = ledger.state.keys[&FROST_KEY].active().unwrap().clone();
    complete_change(&mut ledger, 1, refresh([1, 2]));
    complete_change(&mut ledger, 2, replace(3, 4, [1, 2]));
    complete_change(&mut ledger, 3, drop_one(1, [2, 4]));
    let after = ledger.state.keys[&FROST_KEY].active().unwrap();
    assert_eq!((&after.public_key, &after.wallets), (&before.public_key, &before.wallets));
    assert_eq!(after.plan.threshold, before.plan.threshold);
    assert_eq!((after.epoch, participants(&ledger)), (4, vec![signer(2), signer(4)]));
    assert_eq!(after.index_of(signer(4)), Some(3), "it inherits the replaced signer's index");
    // The next signer to join gets the vacant index.
    let joining = Some(Joining { signer: signer(1), index: 1 });
    complete_change(&mut ledger, 4, KeyChange { joining, ..refresh([2, 4]) });
    assert_eq!(participants(&ledger), vec![signer(1), signer(2), signer(4)]);
}

#[test]
fn a_change_that_would_break_the_key_is_refused() {
    let mut ledger = TestLedger::with_officers();
    let too_many: BTreeSet<_> = [signer(1), signer(2)].into();
    let joins = |signer, index| Some(Joining { signer, index });
    for (change, code) in [
        (refresh([1, 1]), ErrorCode::CeremonyPlan),
        (refresh([1, 4]), ErrorCode::CeremonyPlan),
        (drop_one(1, [1, 2]), ErrorCode::CeremonyPlan),
        (drop_one(4, [1, 2]), ErrorCode::CeremonyPlan),
        (KeyChange { dropped: too_many, ..refresh([1, 2]) }, ErrorCode::CeremonyPlan),
        (KeyChange { helpers: vec![signer(1)], ..refresh([1, 2]) }, ErrorCode::CeremonyPlan),
        (KeyChange { joining: joins(signer(4), 5), ..refresh([1, 2]) }, ErrorCode::CeremonyPlan),
        (KeyChange { joining: joins(signer(4), 2), ..refresh([1, 2]) }, ErrorCode::CeremonyPlan),
        (KeyChange { joining: joins(signer(3), 4), ..refresh([1, 2]) }, ErrorCode::CeremonyPlan),
        (
            KeyChange { joining: joins(signer(4), 4), ..drop_one(3, [1, 2]) },
            ErrorCode::CeremonyPlan,
        ),
        (KeyChange { joining: joins(signer(9), 4), ..refresh([1, 2]) }, ErrorCode::SignerState),
        (KeyChange { key: TOKEN_KEY, ..refresh([1, 2]) }, ErrorCode::CeremonyPlan),
    ] {
        ledger.refused(request_change(&ledger, 1, change), code);
    }
    ledger.execute(request_change(&ledger, 1, refresh([1, 2]))).unwrap();
    // There can be only one change at a time.
    ledger.refused(request_change(&ledger, 2, refresh([1, 2])), ErrorCode::KeyState);
    ledger.execute(Command::CancelProposal { proposal: proposal_id(1), user: INITIATOR }).unwrap();
    ledger.execute(request_change(&ledger, 3, refresh([1, 2]))).unwrap();
    assert_eq!(epoch(&ledger), 1);
}

/// A joining signer receives a share of the *current* epoch, before all shares are refreshed.
#[test]
fn no_signer_gets_two_shares_of_one_epoch() {
    let mut ledger = TestLedger::with_officers();
    let at = |n, index| Some(Joining { signer: signer(n), index });
    let assert_refused = |ledger: &mut TestLedger, n, change| {
        let refusal = ledger.execute(request_change(ledger, 9, change)).unwrap_err();
        assert_eq!(refusal.reason, reasons::reshare_deals_second_share(signer(n)));
    };
    // A participant claims to have lost its share, and the server gives it another index.
    assert_refused(&mut ledger, 3, KeyChange { joining: at(3, 4), ..drop_one(3, [1, 2]) });

    // A new signer makes its change fail, and is later chosen to replace a dead participant.
    let join = KeyChange { joining: at(4, 4), ..refresh([1, 2]) };
    ledger.execute(request_change(&ledger, 1, join)).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.execute(Command::FailKeyChange { key: FROST_KEY, reason: any_failure() }).unwrap();
    assert_refused(&mut ledger, 4, replace(3, 4, [1, 2]));
    let planned = planned_change(&ledger.state, FROST_KEY, [signer(3)].into(), Some(signer(4)));
    assert_eq!(planned.unwrap().joining, at(4, 4));

    complete_change(&mut ledger, 2, refresh([1, 2]));
    complete_change(&mut ledger, 3, replace(3, 4, [1, 2]));
}

#[test]
fn the_old_shares_sign_until_every_new_participant_has_its_own() {
    let mut ledger = TestLedger::with_officers();
    ledger.execute(request_change(&ledger, 1, replace(3, 4, [1, 2]))).unwrap();
    // The protocol can't start before the quorum has approved.
    ledger.refused(published(signer(1), 2, 1), ErrorCode::KeyState);
    ledger.refused(confirm_epoch(signer(1), 2), ErrorCode::KeyState);
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.refused(published(signer(3), 2, 1), ErrorCode::SignerState);
    ledger.refused(published(signer(1), 1, 1), ErrorCode::KeyState);
    ledger.refused(published(signer(1), 2, 2), ErrorCode::CeremonyDisagreement);
    for participant in [1, 2] {
        ledger.execute(confirm_epoch(signer(participant), 2)).unwrap();
        assert_eq!(participants(&ledger), [1, 2, 3].map(signer));
    }
    let other =
        Command::ConfirmEpoch { key: FROST_KEY, confirmed: epoch_confirmed(signer(4), 2, 9) };
    ledger.refused(other, ErrorCode::CeremonyDisagreement);
    let mut forged = epoch_confirmed(signer(4), 2, 8);
    forged.signature = epoch_confirmed(signer(2), 2, 8).signature;
    let forged = Command::ConfirmEpoch { key: FROST_KEY, confirmed: forged };
    ledger.refused(forged, ErrorCode::CeremonySignature);
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.authorized(1, 1).unwrap();
    ledger.execute(confirm_epoch(signer(4), 2)).unwrap();
    assert_eq!(participants(&ledger), [1, 2, 4].map(signer));
    // The attempt names signer 3, which is no longer a participant.
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::AttemptState);
}

/// The epoch numbers of failed tries (2 and 3) are never reused.
#[test]
fn a_failed_change_leaves_the_key_as_it_was() {
    let mut ledger = TestLedger::with_officers();
    ledger.execute(request_change(&ledger, 1, refresh([1, 2]))).unwrap();
    let fail = || Command::FailKeyChange { key: FROST_KEY, reason: any_failure() };
    ledger.refused(fail(), ErrorCode::KeyState);
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    let retry = |helpers: [u8; 2]| {
        let helpers = helpers.map(signer).to_vec();
        Command::RetryKeyChange { key: FROST_KEY, helpers, reason: any_failure() }
    };
    ledger.refused(retry([1, 4]), ErrorCode::CeremonyPlan);
    ledger.execute(retry([1, 3])).unwrap();
    ledger.refused(published(signer(1), 2, 1), ErrorCode::KeyState);
    ledger.execute(published(signer(1), 3, 1)).unwrap();
    ledger.execute(fail()).unwrap();
    assert_eq!((epoch(&ledger), participants(&ledger)), (1, [1, 2, 3].map(signer).to_vec()));
    complete_change(&mut ledger, 2, refresh([1, 2]));
    assert_eq!(epoch(&ledger), 4);
}

#[test]
fn a_quarantined_key_is_refreshed_and_then_released() {
    let mut ledger = TestLedger::with_officers();
    let quarantined =
        strongroom_domain::key::Quarantined { reason: any_failure(), culprit: Some(signer(3)) };
    ledger.execute(Command::QuarantineKey { key: FROST_KEY, quarantined }).unwrap();
    complete_change(&mut ledger, 1, drop_one(3, [1, 2]));
    assert!(matches!(ledger.state.keys[&FROST_KEY], Key::Quarantined(_)));
    ledger.execute(propose(&ledger, 2, ReleaseKey { key: FROST_KEY }.into())).unwrap();
    ledger.approve(proposal_id(2), &[ANN, BEN]);
    assert_eq!(ledger.state.keys[&FROST_KEY].active().unwrap().signers(), [1, 2].map(signer));
}

/// Whether transfer 1 can fail with the abstentions of these signers.
fn may_fail(ledger: &TestLedger, signers: &[u8]) -> Result<(), Refusal> {
    let abstentions = signers.iter().map(|n| abstention(1, signer(*n))).collect();
    ledger.clone().execute(fail_with(1, abstentions)).map(drop)
}

#[test]
fn a_withdrawal_fails_only_if_replaced_signers_have_abstained_too() {
    let mut ledger = TestLedger::with_officers();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    complete_change(&mut ledger, 1, replace(3, 4, [1, 2]));
    assert_eq!(participants(&ledger), [1, 2, 4].map(signer));
    // The attempt named 1 and 3. They may have signed, regardless of who holds the key now.
    for others in [&[2, 4][..], &[1, 2], &[1, 4], &[1, 2, 4]] {
        assert_eq!(may_fail(&ledger, others).unwrap_err().code, ErrorCode::TransferAbstentions);
    }
    may_fail(&ledger, &[1, 3]).unwrap();
    let Command::AuthorizeAttempt { transfer, mut attempt, spends } = ledger.attempt(1, 2) else {
        panic!("an attempt")
    };
    let gone =
        Command::AuthorizeAttempt { transfer, attempt: attempt.clone(), spends: spends.clone() };
    ledger.refused(gone, ErrorCode::AttemptState);
    attempt.signers = vec![signer(1), signer(4)];
    ledger.execute(Command::AuthorizeAttempt { transfer, attempt, spends }).unwrap();
    assert!(may_fail(&ledger, &[1, 3]).is_err(), "the second attempt named 4");
    may_fail(&ledger, &[1, 3, 4]).unwrap();
}

#[test]
fn a_quarantined_signer_is_refused_at_once_everywhere() {
    let mut ledger = TestLedger::with_officers();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.approve_transfer(2, LTC_WALLET, 1_000);
    ledger.authorized(1, 1).unwrap();
    for user in [INITIATOR, ANN, ADA] {
        let quarantined = Quarantined { user, reason: "no".to_owned() };
        let set = Command::QuarantineSigner { signer: signer(3), quarantined };
        ledger.refused(set, ErrorCode::RoleMissing);
    }
    ledger.execute(quarantine(3)).unwrap();
    ledger.refused(quarantine(3), ErrorCode::SignerState);
    ledger.refused(quarantine(9), ErrorCode::SignerState);
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::SignerQuarantined);
    ledger.refused(ledger.attempt(2, 1), ErrorCode::SignerQuarantined);
    let mut plan = frost_plan();
    plan.key = strongroom_domain::KeyId(Uuid::from_u128(0x49));
    let proposal = proposal_id(9);
    let cosigners = Vec::new();
    let expires_at = ledger.in_an_hour();
    let made = Command::RequestKey { proposal, plan, cosigners, initiator: INITIATOR, expires_at };
    ledger.refused(made, ErrorCode::SignerQuarantined);
    ledger.refused(request_change(&ledger, 1, refresh([1, 2])), ErrorCode::SignerQuarantined);
    // The other participants can reshare without the quarantined one.
    ledger.execute(request_change(&ledger, 1, drop_one(3, [1, 2]))).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.execute(quarantine(2)).unwrap();
    ledger.refused(published(signer(2), 2, 1), ErrorCode::SignerQuarantined);
    ledger.refused(confirm_epoch(signer(2), 2), ErrorCode::SignerQuarantined);
}

/// With `OnCompromise::Rotate`, a stolen share is treated as a stolen key, so resharing is refused.
#[test]
fn the_policy_can_require_a_rotation_if_a_participant_is_quarantined() {
    for (response, refused) in [(OnCompromise::Rotate, true), (OnCompromise::Refresh, false)] {
        let mut governance = governance_with_officers();
        let effect = RuleEffect::Compromise(Compromise { response });
        let scope = Scope { wallets: [LTC_WALLET].into(), ..Scope::default() };
        governance.policy.rules.push(PolicyRule { id: label("stolen-shares"), scope, effect });
        let mut ledger = TestLedger::empty();
        let initial_approvers = [ANN, BEN, CAT, DAN];
        ledger.execute(Command::Initialize(initialized(governance, &initial_approvers))).unwrap();
        let ledger = ledger.create_wallets();
        // Without a quarantine, resharing works as usual.
        ledger.clone().execute(request_change(&ledger, 1, drop_one(3, [1, 2]))).unwrap();
        // A retry is checked like a request, even if the quorum approved before the quarantine.
        let mut approved = ledger.clone();
        approved.execute(request_change(&ledger, 1, drop_one(3, [1, 2]))).unwrap();
        approved.approve(proposal_id(1), &[ANN, BEN]);
        let helpers = vec![signer(1), signer(2)];
        let retry = Command::RetryKeyChange { key: FROST_KEY, helpers, reason: any_failure() };
        let request = request_change(&ledger, 1, drop_one(3, [1, 2]));
        for (mut ledger, command) in [(ledger, request), (approved, retry)] {
            ledger.execute(quarantine(3)).unwrap();
            if refused {
                ledger.refused(command, ErrorCode::Policy);
            } else {
                ledger.execute(command).unwrap();
            }
        }
    }
}

#[test]
fn only_a_quorum_releases_a_signer() {
    let mut ledger = TestLedger::with_officers();
    let release = Subject::from(ReleaseSigner { signer: signer(3) });
    ledger.refused(propose(&ledger, 1, release.clone()), ErrorCode::SignerState);
    ledger.execute(quarantine(3)).unwrap();
    ledger.execute(propose(&ledger, 1, release)).unwrap();
    ledger.approve_transfer(3, LTC_WALLET, 1_000);
    ledger.refused(ledger.attempt(3, 1), ErrorCode::SignerQuarantined);
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    assert!(ledger.state.signers[&signer(3)].quarantine.is_none());
    ledger.start_signing(1, LTC_WALLET, 1_000);
}

#[test]
fn enrolling_and_retiring_signers_also_updates_the_witnesses() {
    let mut ledger = TestLedger::with_officers();
    let witnesses = |ledger: &TestLedger| ledger.state.governance.in_force().unwrap().witnesses();
    let before = witnesses(&ledger);
    let enroll = |n| Subject::Signers(SignerChange::Enroll(enrollment(n)));
    let retire = |n| Subject::Signers(SignerChange::Retire { signer: signer(n) });
    ledger.refused(propose(&ledger, 1, enroll(1)), ErrorCode::SignerState);
    ledger.refused(propose(&ledger, 1, retire(9)), ErrorCode::SignerState);
    // Signer 3 still holds a share.
    ledger.refused(propose(&ledger, 1, retire(3)), ErrorCode::SignerState);
    let mut same_identity = enrollment(5);
    same_identity.link = enrollment(6).link;
    same_identity.identity_key = public(&key_of(signer(2).0));
    let same_identity = Subject::Signers(SignerChange::Enroll(same_identity));
    ledger.refused(propose(&ledger, 1, same_identity), ErrorCode::GovernanceInvalid);
    // An external witness already has this key, so one party would count as two witnesses.
    let same_witness = Enrollment { link: link(&witness_key_of(5)), ..enrollment(5) };
    let same_witness = Subject::Signers(SignerChange::Enroll(same_witness));
    ledger.refused(propose(&ledger, 1, same_witness), ErrorCode::GovernanceInvalid);
    ledger.execute(propose(&ledger, 1, enroll(5))).unwrap();
    assert!(!ledger.state.governance.in_force().unwrap().signers.contains_key(&signer(5)));
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    assert_eq!(witnesses(&ledger), before + 1);
    complete_change(&mut ledger, 2, replace(3, 5, [1, 2]));
    ledger.execute(propose(&ledger, 3, retire(3))).unwrap();
    ledger.approve(proposal_id(3), &[ANN, BEN]);
    assert_eq!(witnesses(&ledger), before);
    // A retired signer's ID can't be enrolled again.
    ledger.refused(propose(&ledger, 4, enroll(3)), ErrorCode::SignerState);
}

/// Bounds the work that a compromised server can cause: every signer stores all published packages,
/// and looks for the shares of every try.
#[test]
fn a_change_has_limited_rounds_and_retries() {
    let mut ledger = TestLedger::with_officers();
    ledger.execute(request_change(&ledger, 1, refresh([1, 2]))).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    let change = |ledger: &TestLedger| {
        let active = ledger.state.keys[&FROST_KEY].existing().unwrap();
        active.change.clone().unwrap()
    };
    let epoch = change(&ledger).epoch;
    let participants: Vec<_> = change(&ledger).participants.into_values().collect();
    for round in 1..=MAX_ROUNDS {
        for participant in &participants {
            ledger.execute(published(*participant, epoch, round)).unwrap();
        }
    }
    let more = published(participants[0], epoch, MAX_ROUNDS + 1);
    ledger.refused(more, ErrorCode::CeremonyDisagreement);
    let retry = || {
        let helpers = vec![signer(1), signer(2)];
        let reason = any_failure();
        Command::RetryKeyChange { key: FROST_KEY, helpers, reason }
    };
    for _ in 0..100 {
        ledger.execute(retry()).unwrap();
    }
    ledger.refused(retry(), ErrorCode::KeyState);
    assert_eq!(change(&ledger).epoch, epoch + 100);
}

/// A completed key change can't be failed or confirmed again, and a quarantine requires a security
/// officer.
#[test]
fn a_compromised_server_cannot_end_a_change_or_quarantine_a_signer() {
    let mut ledger = everything();
    ledger.refused(
        Command::FailKeyChange { key: FROST_KEY, reason: any_failure() },
        ErrorCode::KeyState,
    );
    ledger.refused(confirm_epoch(signer(1), 4), ErrorCode::KeyState);
    let quarantined = Quarantined { user: INITIATOR, reason: "so I say".to_owned() };
    let signer = signer(1);
    ledger.refused(Command::QuarantineSigner { signer, quarantined }, ErrorCode::RoleMissing);
}

#[test]
fn no_command_of_a_change_of_shares_can_be_altered() {
    crate::forgery::check_cannot_be_altered(&everything().history, |command| {
        matches!(command, Command::RequestKeyChange { .. } | Command::ConfirmEpoch { .. })
    });
}

#[test]
fn golden_approval_messages_show_the_participants_before_and_after() {
    let mut ledger = TestLedger::with_officers();
    ledger.execute(quarantine(3)).unwrap();
    ledger
        .execute(propose(&ledger, 1, Subject::Signers(SignerChange::Enroll(enrollment(5)))))
        .unwrap();
    let enroll = ledger.approval_message(proposal_id(1), ANN, approval_message::Vote::Approve);
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.execute(request_change(&ledger, 2, replace(3, 5, [1, 2]))).unwrap();
    let change = ledger.approval_message(proposal_id(2), ANN, approval_message::Vote::Approve);
    ledger.execute(propose(&ledger, 3, ReleaseSigner { signer: signer(3) }.into())).unwrap();
    let release = ledger.approval_message(proposal_id(3), ANN, approval_message::Vote::Approve);
    for (name, text) in [
        ("approve-enroll-signer.v1.txt", enroll),
        ("approve-change-key.v1.txt", change),
        ("approve-release-signer.v1.txt", release),
    ] {
        crate::golden::same_text(name, &text);
    }
}

#[test]
fn approvers_see_sealing_waivers_and_the_server_cannot_strip_them() {
    let mut ledger = TestLedger::funded();
    let running =
        SignerBuild { sealing_waivers: [Waiver::ExportableUnderWrap].into(), ..signer_build() };
    let text = approval_message::build_report(LOG, signer(1), &running, ledger.now);
    let signature = sign(&key_of(signer(1).0), &text);
    let report = BuildReport { running: running.clone(), enclave: None, at: ledger.now, signature };
    let reach = |report| Command::ReachSigner { signer: signer(1), report };
    let stripped = BuildReport { running: signer_build(), ..report.clone() };
    ledger.refused(reach(stripped), ErrorCode::ReportInvalid);
    ledger.run(reach(report));

    let enroll = SignerChange::Enroll(Enrollment { running: Some(running), ..enrollment(5) });
    ledger.run(propose(&ledger, 1, Subject::Signers(enroll)));
    ledger.run(request_change(&ledger, 2, refresh([1, 2])));
    ledger.run(Command::RequestKey {
        proposal: proposal_id(3),
        plan: CeremonyPlan { key: KeyId(Uuid::from_u128(0xf0)), ..frost_plan() },
        cosigners: Vec::new(),
        initiator: INITIATOR,
        expires_at: ledger.in_an_hour(),
    });
    for n in 1..=3 {
        let text = ledger.approval_message(proposal_id(n), ANN, approval_message::Vote::Approve);
        assert!(text.contains("sealing waiver exportable_under_wrap"), "{text}");
    }
}

#[test]
fn a_reshare_that_needs_a_suspended_user_stops() {
    for (suspended, stops) in [(CAT, false), (BEN, true), (INITIATOR, true)] {
        let mut ledger = TestLedger::with_officers();
        let proposal = proposal_id(1);
        ledger.run(request_change(&ledger, 1, replace(3, 4, [1, 2])));
        ledger.approve(proposal, &[ANN, BEN]);
        ledger.run(suspend(OLA, suspended));
        assert_eq!(check_still_approved(&ledger.state, proposal).is_err(), stops);
        assert_eq!(ledger.execute(Command::ExpireProposal { proposal }).is_ok(), stops);
        assert_eq!(ledger.state.keys[&FROST_KEY].active().unwrap().change.is_none(), stops);
    }
}

#[test]
fn a_ceremony_that_needs_a_suspended_approver_yields_no_key() {
    let mut ledger = TestLedger::new(governance_with_officers());
    ledger.run(ledger.multisig_request(token_plan(), 0, proposal_id(1)));
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.run(suspend(OLA, BEN));
    let confirmation = confirmation_of(TOKEN_KEY, signer(4), Bytes(vec![2; 33]));
    ledger.refused(confirmation, ErrorCode::SignerQuorum);
    ledger.run(Command::ExpireProposal { proposal: proposal_id(1) });
    assert_eq!(ledger.state.keys[&TOKEN_KEY], Key::Failed);
}

#[test]
fn approvers_are_warned_of_a_key_that_needs_every_holder() {
    let is_warned = |request: &dyn Fn(&TestLedger) -> Command| {
        let mut ledger = TestLedger::with_wallets();
        ledger.run(request(&ledger));
        let text = ledger.approval_message(proposal_id(1), BEN, approval_message::Vote::Approve);
        text.contains("every holder must sign")
    };
    let key = KeyId(Uuid::from_u128(0x4f));
    for (threshold, needs_all) in [(2, false), (3, true)] {
        let plan = CeremonyPlan { key, threshold, ..frost_plan() };
        let request =
            |ledger: &TestLedger| ledger.multisig_request(plan.clone(), 0, proposal_id(1));
        assert_eq!(is_warned(&request), needs_all);
    }
    assert!(is_warned(&|ledger| request_change(ledger, 1, drop_one(3, [1, 2]))));
    assert!(!is_warned(&|ledger| request_change(ledger, 1, refresh([1, 2]))));
}
