//! Changes of a key's shares, and of signers: what a quorum must approve, what stays the same, and
//! that no payment happens twice because of them.
//!
//! A change gives the holders new shares of the same key, under the next epoch. The old shares sign
//! until every new holder has confirmed its own. A dropped holder may have signed a payment before,
//! so its abstention is still needed.

use crate::{book::*, commands::*, institution::*, names::*};
use std::collections::BTreeSet;
use strongroom_domain::{
    Bytes, Command, ProposalId, Refusal, Rule, SignerId,
    charter::{Enrolment, SignerChange},
    key::{EpochConfirmed, Joining, Key, KeyChange, MAX_ROUNDS, RoundPublished},
    policy::{Compromise, Demand, OnCompromise, PolicyRule, Scope},
    proposal::{ReleaseKey, ReleaseSigner, Subject},
    signer::Quarantined,
    statement,
};
use uuid::Uuid;

/// Makes new shares for the same holders.
fn refresh(helpers: [u8; 2]) -> KeyChange {
    let helpers = helpers.map(signer).to_vec();
    KeyChange { key: FROST_KEY, dropped: BTreeSet::new(), joining: None, helpers }
}

/// Replaces holder `gone` by `new`.
fn replace(gone: u8, new: u8, helpers: [u8; 2]) -> KeyChange {
    let joining = Some(Joining { signer: signer(new), index: u16::from(gone) });
    KeyChange { dropped: [signer(gone)].into(), joining, ..refresh(helpers) }
}

fn drop_one(gone: u8, helpers: [u8; 2]) -> KeyChange {
    KeyChange { dropped: [signer(gone)].into(), ..refresh(helpers) }
}

fn proposal_id(n: u128) -> ProposalId {
    ProposalId(Uuid::from_u128(0xb00 + n))
}

fn ask(book: &Book, n: u128, change: KeyChange) -> Command {
    let expires_at = book.in_an_hour();
    Command::RequestKeyChange { proposal: proposal_id(n), change, maker: MAKER, expires_at }
}

fn propose(book: &Book, n: u128, subject: Subject) -> Command {
    let expires_at = book.in_an_hour();
    Command::Propose { proposal: proposal_id(n), subject, maker: MAKER, expires_at }
}

fn published(holder: SignerId, epoch: u32, round: u16) -> Command {
    let package = Bytes(vec![u8::try_from(round).unwrap(); 3]);
    let published = RoundPublished { signer: holder, epoch, round, package };
    Command::PublishRound { key: FROST_KEY, published }
}

fn epoch_confirmed(holder: SignerId, epoch: u32, package: u8) -> EpochConfirmed {
    let public_key = Bytes(vec![2; 33]);
    let public_package = Bytes(vec![package; 4]);
    let text =
        statement::epoch_confirmation(LOG, FROST_KEY, epoch, holder, &public_key, &public_package);
    let signature = sign(&key_of(holder.0), &text);
    EpochConfirmed { signer: holder, epoch, public_key, public_package, signature }
}

fn confirm_epoch(holder: SignerId, epoch: u32) -> Command {
    Command::ConfirmEpoch { key: FROST_KEY, confirmed: epoch_confirmed(holder, epoch, 8) }
}

pub(crate) fn quarantine(n: u8) -> Command {
    let quarantined = Quarantined { person: OLA, reason: "its machine was stolen".to_owned() };
    Command::QuarantineSigner { signer: signer(n), quarantined }
}

fn enrolment(n: u8) -> Enrolment {
    Enrolment {
        id: signer(n),
        identity_key: public(&key_of(signer(n).0)),
        sealing_key: Bytes(vec![n; 32]),
        link: link(&witness_key_of(n + 10)),
        label: None,
        running: None,
    }
}

fn holders(book: &Book) -> Vec<SignerId> {
    book.state.keys[&FROST_KEY].existing().unwrap().signers()
}

fn epoch(book: &Book) -> u32 {
    book.state.keys[&FROST_KEY].existing().unwrap().epoch
}

/// Carries out a change, from the proposal to the last confirmation.
fn carry_out(book: &mut Book, n: u128, change: KeyChange) {
    book.put(ask(book, n, change)).unwrap();
    book.approve(proposal_id(n), &[ANN, BEN]);
    let change = book.state.keys[&FROST_KEY].existing().unwrap().change.clone().unwrap();
    for round in [1, 2] {
        for holder in change.holders.values() {
            book.put(published(*holder, change.epoch, round)).unwrap();
        }
    }
    for holder in change.holders.values() {
        book.put(confirm_epoch(*holder, change.epoch)).unwrap();
    }
}

/// A log with every event of such changes.
pub(crate) fn everything() -> Book {
    let mut book = Book::with_officers();
    book.put(propose(&book, 1, Subject::Signers(SignerChange::Enrol(enrolment(5))))).unwrap();
    book.approve(proposal_id(1), &[ANN, BEN]);
    book.put(quarantine(3)).unwrap();
    book.put(ask(&book, 2, replace(3, 5, [1, 2]))).unwrap();
    book.approve(proposal_id(2), &[ANN, BEN]);
    let reason = || "signer 2 was restarted".to_owned();
    let helpers = vec![signer(1), signer(2)];
    let retry = Command::RetryKeyChange { key: FROST_KEY, helpers, reason: reason() };
    book.put(retry).unwrap();
    book.put(Command::FailKeyChange { key: FROST_KEY, reason: reason() }).unwrap();
    carry_out(&mut book, 3, replace(3, 5, [1, 2]));
    let retire = SignerChange::Retire { signer: signer(3) };
    book.put(propose(&book, 4, Subject::Signers(retire))).unwrap();
    book.approve(proposal_id(4), &[ANN, BEN]);
    book.put(quarantine(4)).unwrap();
    book.put(propose(&book, 5, ReleaseSigner { signer: signer(4) }.into())).unwrap();
    book.approve(proposal_id(5), &[ANN, BEN]);
    book
}

#[test]
fn a_key_stays_the_same_when_its_shares_change_hands() {
    let mut book = Book::with_officers();
    let before = book.state.keys[&FROST_KEY].active().unwrap().clone();
    carry_out(&mut book, 1, refresh([1, 2]));
    carry_out(&mut book, 2, replace(3, 4, [1, 2]));
    carry_out(&mut book, 3, drop_one(1, [2, 4]));
    let after = book.state.keys[&FROST_KEY].active().unwrap();
    assert_eq!((&after.public_key, after.wallet), (&before.public_key, before.wallet));
    assert_eq!(after.plan.threshold, before.plan.threshold);
    assert_eq!((after.epoch, holders(&book)), (4, vec![signer(2), signer(4)]));
    assert_eq!(after.index_of(signer(4)), Some(3), "it has the number of who went");
    // The next one gets the free number.
    let joining = Some(Joining { signer: signer(1), index: 1 });
    carry_out(&mut book, 4, KeyChange { joining, ..refresh([2, 4]) });
    assert_eq!(holders(&book), vec![signer(1), signer(2), signer(4)]);
}

#[test]
fn a_change_that_would_break_the_key_is_refused() {
    let mut book = Book::with_officers();
    let too_many: BTreeSet<_> = [signer(1), signer(2)].into();
    let joins = |signer, index| Some(Joining { signer, index });
    for (change, rule) in [
        (refresh([1, 1]), Rule::CeremonyPlan),
        (refresh([1, 4]), Rule::CeremonyPlan),
        (drop_one(1, [1, 2]), Rule::CeremonyPlan),
        (drop_one(4, [1, 2]), Rule::CeremonyPlan),
        (KeyChange { dropped: too_many, ..refresh([1, 2]) }, Rule::CeremonyPlan),
        (KeyChange { helpers: vec![signer(1)], ..refresh([1, 2]) }, Rule::CeremonyPlan),
        (KeyChange { joining: joins(signer(4), 5), ..refresh([1, 2]) }, Rule::CeremonyPlan),
        (KeyChange { joining: joins(signer(4), 2), ..refresh([1, 2]) }, Rule::CeremonyPlan),
        (KeyChange { joining: joins(signer(3), 4), ..refresh([1, 2]) }, Rule::CeremonyPlan),
        (KeyChange { joining: joins(signer(9), 4), ..refresh([1, 2]) }, Rule::SignerState),
        (KeyChange { key: TOKEN_KEY, ..refresh([1, 2]) }, Rule::CeremonyPlan),
    ] {
        book.refused(ask(&book, 1, change), rule);
    }
    book.put(ask(&book, 1, refresh([1, 2]))).unwrap();
    // There can be only one change at a time.
    book.refused(ask(&book, 2, refresh([1, 2])), Rule::KeyState);
    book.put(Command::CancelProposal { proposal: proposal_id(1), person: MAKER }).unwrap();
    book.put(ask(&book, 3, refresh([1, 2]))).unwrap();
    assert_eq!(epoch(&book), 1);
}

#[test]
fn the_old_shares_sign_until_every_new_holder_has_its_own() {
    let mut book = Book::with_officers();
    book.put(ask(&book, 1, replace(3, 4, [1, 2]))).unwrap();
    // Nobody can begin before the quorum has agreed.
    book.refused(published(signer(1), 2, 1), Rule::KeyState);
    book.refused(confirm_epoch(signer(1), 2), Rule::KeyState);
    book.approve(proposal_id(1), &[ANN, BEN]);
    book.refused(published(signer(3), 2, 1), Rule::SignerState);
    book.refused(published(signer(1), 1, 1), Rule::KeyState);
    book.refused(published(signer(1), 2, 2), Rule::CeremonyDisagreement);
    for holder in [1, 2] {
        book.put(confirm_epoch(signer(holder), 2)).unwrap();
        assert_eq!(holders(&book), [1, 2, 3].map(signer));
    }
    let other =
        Command::ConfirmEpoch { key: FROST_KEY, confirmed: epoch_confirmed(signer(4), 2, 9) };
    book.refused(other, Rule::CeremonyDisagreement);
    let mut stranger = epoch_confirmed(signer(4), 2, 8);
    stranger.signature = epoch_confirmed(signer(2), 2, 8).signature;
    let stranger = Command::ConfirmEpoch { key: FROST_KEY, confirmed: stranger };
    book.refused(stranger, Rule::CeremonySignature);
    book.start_signing(1, LTC_WALLET, 1_000);
    book.authorised(1, 1).unwrap();
    book.put(confirm_epoch(signer(4), 2)).unwrap();
    assert_eq!(holders(&book), [1, 2, 4].map(signer));
    // The attempt names a signer that doesn't hold the key any more.
    assert_eq!(book.authorised(1, 1).unwrap_err().rule, Rule::AttemptState);
}

/// Its number isn't used.
#[test]
fn a_failed_change_leaves_the_key_as_it_was() {
    let mut book = Book::with_officers();
    book.put(ask(&book, 1, refresh([1, 2]))).unwrap();
    let fail = || Command::FailKeyChange { key: FROST_KEY, reason: "gone".to_owned() };
    book.refused(fail(), Rule::KeyState);
    book.approve(proposal_id(1), &[ANN, BEN]);
    let retry = |helpers: [u8; 2]| {
        let helpers = helpers.map(signer).to_vec();
        Command::RetryKeyChange { key: FROST_KEY, helpers, reason: "restarted".to_owned() }
    };
    book.refused(retry([1, 4]), Rule::CeremonyPlan);
    book.put(retry([1, 3])).unwrap();
    book.refused(published(signer(1), 2, 1), Rule::KeyState);
    book.put(published(signer(1), 3, 1)).unwrap();
    book.put(fail()).unwrap();
    assert_eq!((epoch(&book), holders(&book)), (1, [1, 2, 3].map(signer).to_vec()));
    carry_out(&mut book, 2, refresh([1, 2]));
    assert_eq!(epoch(&book), 4);
}

#[test]
fn a_quarantined_key_is_refreshed_and_then_released() {
    let mut book = Book::with_officers();
    let quarantined = strongroom_domain::key::Quarantined {
        reason: "a wrong share".to_owned(),
        culprit: Some(signer(3)),
    };
    book.put(Command::QuarantineKey { key: FROST_KEY, quarantined }).unwrap();
    carry_out(&mut book, 1, drop_one(3, [1, 2]));
    assert!(matches!(book.state.keys[&FROST_KEY], Key::Quarantined(_)));
    book.put(propose(&book, 2, ReleaseKey { key: FROST_KEY }.into())).unwrap();
    book.approve(proposal_id(2), &[ANN, BEN]);
    assert_eq!(book.state.keys[&FROST_KEY].active().unwrap().signers(), [1, 2].map(signer));
}

/// Whether transfer 1 can fail with the abstentions of these signers.
fn may_fail(book: &Book, signers: &[u8]) -> Result<(), Refusal> {
    let abstentions = signers.iter().map(|n| abstention(1, signer(*n))).collect();
    book.clone().put(fail_with(1, abstentions)).map(drop)
}

#[test]
fn a_payment_fails_only_if_replaced_signers_have_abstained_too() {
    let mut book = Book::with_officers();
    book.start_signing(1, LTC_WALLET, 1_000);
    carry_out(&mut book, 1, replace(3, 4, [1, 2]));
    assert_eq!(holders(&book), [1, 2, 4].map(signer));
    // The attempt named 1 and 3. If they signed, it doesn't matter who holds the key afterwards.
    for others in [&[2, 4][..], &[1, 2], &[1, 4], &[1, 2, 4]] {
        assert_eq!(may_fail(&book, others).unwrap_err().rule, Rule::TransferAbstentions);
    }
    may_fail(&book, &[1, 3]).unwrap();
    let Command::AuthoriseAttempt { transfer, mut attempt, spends } = book.attempt(1, 2) else {
        panic!("an attempt")
    };
    let gone =
        Command::AuthoriseAttempt { transfer, attempt: attempt.clone(), spends: spends.clone() };
    book.refused(gone, Rule::AttemptState);
    attempt.signers = vec![signer(1), signer(4)];
    book.put(Command::AuthoriseAttempt { transfer, attempt, spends }).unwrap();
    assert!(may_fail(&book, &[1, 3]).is_err(), "4 was asked too");
    may_fail(&book, &[1, 3, 4]).unwrap();
}

#[test]
fn a_quarantined_signer_is_refused_at_once_everywhere() {
    let mut book = Book::with_officers();
    book.start_signing(1, LTC_WALLET, 1_000);
    book.approve_transfer(2, LTC_WALLET, 1_000);
    book.authorised(1, 1).unwrap();
    for person in [MAKER, ANN, ADA] {
        let quarantined = Quarantined { person, reason: "no".to_owned() };
        let set = Command::QuarantineSigner { signer: signer(3), quarantined };
        book.refused(set, Rule::RoleMissing);
    }
    book.put(quarantine(3)).unwrap();
    book.refused(quarantine(3), Rule::SignerState);
    book.refused(quarantine(9), Rule::SignerState);
    assert_eq!(book.authorised(1, 1).unwrap_err().rule, Rule::SignerQuarantined);
    book.refused(book.attempt(2, 1), Rule::SignerQuarantined);
    let mut plan = frost_plan();
    plan.key = strongroom_domain::KeyId(Uuid::from_u128(0x49));
    let proposal = proposal_id(9);
    let cosigners = Vec::new();
    let expires_at = book.in_an_hour();
    let made = Command::RequestKey { proposal, plan, cosigners, maker: MAKER, expires_at };
    book.refused(made, Rule::SignerQuarantined);
    book.refused(ask(&book, 1, refresh([1, 2])), Rule::SignerQuarantined);
    // The others can continue without the quarantined one.
    book.put(ask(&book, 1, drop_one(3, [1, 2]))).unwrap();
    book.approve(proposal_id(1), &[ANN, BEN]);
    book.put(quarantine(2)).unwrap();
    book.refused(published(signer(2), 2, 1), Rule::SignerQuarantined);
    book.refused(confirm_epoch(signer(2), 2), Rule::SignerQuarantined);
}

/// A stolen share counts as a stolen key if the policy says so.
#[test]
fn the_policy_can_demand_a_rotation_if_a_holder_is_quarantined() {
    for (answer, refused) in [(OnCompromise::Rotate, true), (OnCompromise::Refresh, false)] {
        let mut charter = charter_with_officers();
        let demand = Demand::Compromise(Compromise { answer });
        let scope = Scope { wallets: [LTC_WALLET].into(), ..Scope::default() };
        charter.policy.rules.push(PolicyRule { id: label("stolen-shares"), scope, demand });
        let mut book = Book::empty();
        let founders = [ANN, BEN, CAT, DAN];
        book.put(Command::Found(founded(charter, &founders))).unwrap();
        let book = book.create_wallets();
        // Without a quarantine, shares change hands as usual.
        book.clone().put(ask(&book, 1, drop_one(3, [1, 2]))).unwrap();
        // A retry is checked like a request, even if the quorum approved before the quarantine.
        let mut approved = book.clone();
        approved.put(ask(&book, 1, drop_one(3, [1, 2]))).unwrap();
        approved.approve(proposal_id(1), &[ANN, BEN]);
        let helpers = vec![signer(1), signer(2)];
        let retry = Command::RetryKeyChange { key: FROST_KEY, helpers, reason: "lost".to_owned() };
        let request = ask(&book, 1, drop_one(3, [1, 2]));
        for (mut book, command) in [(book, request), (approved, retry)] {
            book.put(quarantine(3)).unwrap();
            if refused {
                book.refused(command, Rule::Policy);
            } else {
                book.put(command).unwrap();
            }
        }
    }
}

#[test]
fn only_a_quorum_releases_a_signer() {
    let mut book = Book::with_officers();
    let release = Subject::from(ReleaseSigner { signer: signer(3) });
    book.refused(propose(&book, 1, release.clone()), Rule::SignerState);
    book.put(quarantine(3)).unwrap();
    book.put(propose(&book, 1, release)).unwrap();
    book.signing_refused(3);
    book.approve(proposal_id(1), &[ANN, BEN]);
    assert!(book.state.signers[&signer(3)].quarantine.is_none());
    book.start_signing(1, LTC_WALLET, 1_000);
}

impl Book {
    fn signing_refused(&mut self, n: u8) {
        self.approve_transfer(n, LTC_WALLET, 1_000);
        self.refused(self.attempt(n, 1), Rule::SignerQuarantined);
    }
}

#[test]
fn a_quorum_enrols_and_retires_signers_which_are_witnesses_too() {
    let mut book = Book::with_officers();
    let witnesses = |book: &Book| book.state.charter.in_force().unwrap().witnesses();
    let before = witnesses(&book);
    let enrol = |n| Subject::Signers(SignerChange::Enrol(enrolment(n)));
    let retire = |n| Subject::Signers(SignerChange::Retire { signer: signer(n) });
    book.refused(propose(&book, 1, enrol(1)), Rule::SignerState);
    book.refused(propose(&book, 1, retire(9)), Rule::SignerState);
    // It holds a key.
    book.refused(propose(&book, 1, retire(3)), Rule::SignerState);
    let mut same_identity = enrolment(5);
    same_identity.link = enrolment(6).link;
    same_identity.identity_key = public(&key_of(signer(2).0));
    let same_identity = Subject::Signers(SignerChange::Enrol(same_identity));
    book.refused(propose(&book, 1, same_identity), Rule::CharterInvalid);
    // An outside witness has this key, which would count as two witnesses.
    let same_witness = Enrolment { link: link(&witness_key_of(5)), ..enrolment(5) };
    let same_witness = Subject::Signers(SignerChange::Enrol(same_witness));
    book.refused(propose(&book, 1, same_witness), Rule::CharterInvalid);
    book.put(propose(&book, 1, enrol(5))).unwrap();
    assert!(!book.state.charter.in_force().unwrap().signers.contains_key(&signer(5)));
    book.approve(proposal_id(1), &[ANN, BEN]);
    assert_eq!(witnesses(&book), before + 1);
    carry_out(&mut book, 2, replace(3, 5, [1, 2]));
    book.put(propose(&book, 3, retire(3))).unwrap();
    book.approve(proposal_id(3), &[ANN, BEN]);
    assert_eq!(witnesses(&book), before);
    // An id is never enrolled again.
    book.refused(propose(&book, 4, enrol(3)), Rule::SignerState);
}

/// Every signer keeps what is published, and looks for the shares of every try.
#[test]
fn a_change_has_limited_rounds_and_tries() {
    let mut book = Book::with_officers();
    book.put(ask(&book, 1, refresh([1, 2]))).unwrap();
    book.approve(proposal_id(1), &[ANN, BEN]);
    let change = |book: &Book| {
        let active = book.state.keys[&FROST_KEY].existing().unwrap();
        active.change.clone().unwrap()
    };
    let epoch = change(&book).epoch;
    let holders: Vec<_> = change(&book).holders.into_values().collect();
    for round in 1..=MAX_ROUNDS {
        for holder in &holders {
            book.put(published(*holder, epoch, round)).unwrap();
        }
    }
    let more = published(holders[0], epoch, MAX_ROUNDS + 1);
    book.refused(more, Rule::CeremonyDisagreement);
    let retry = || {
        let helpers = vec![signer(1), signer(2)];
        let reason = "it was restarted".to_owned();
        Command::RetryKeyChange { key: FROST_KEY, helpers, reason }
    };
    for _ in 0..100 {
        book.put(retry()).unwrap();
    }
    book.refused(retry(), Rule::KeyState);
    assert_eq!(change(&book).epoch, epoch + 100);
}

/// The change is one of a key's shares.
#[test]
fn a_stolen_server_cannot_end_a_change_or_quarantine_a_signer() {
    let mut book = everything();
    let reason = || "so I say".to_owned();
    book.refused(Command::FailKeyChange { key: FROST_KEY, reason: reason() }, Rule::KeyState);
    book.refused(confirm_epoch(signer(1), 4), Rule::KeyState);
    let quarantined = Quarantined { person: MAKER, reason: reason() };
    let signer = signer(1);
    book.refused(Command::QuarantineSigner { signer, quarantined }, Rule::RoleMissing);
}

#[test]
fn no_command_of_a_change_of_shares_can_be_altered() {
    crate::forgery::check_cannot_be_altered(&everything().history, |command| {
        matches!(command, Command::RequestKeyChange { .. } | Command::ConfirmEpoch { .. })
    });
}

#[test]
fn approvers_read_who_holds_the_key_before_and_after() {
    let mut book = Book::with_officers();
    book.put(quarantine(3)).unwrap();
    book.put(propose(&book, 1, Subject::Signers(SignerChange::Enrol(enrolment(5))))).unwrap();
    let enrol = book.statement(proposal_id(1), ANN, statement::Answer::Approve);
    book.approve(proposal_id(1), &[ANN, BEN]);
    book.put(ask(&book, 2, replace(3, 5, [1, 2]))).unwrap();
    let change = book.statement(proposal_id(2), ANN, statement::Answer::Approve);
    book.put(propose(&book, 3, ReleaseSigner { signer: signer(3) }.into())).unwrap();
    let release = book.statement(proposal_id(3), ANN, statement::Answer::Approve);
    for (name, text) in [
        ("approve-enrol-signer.v1.txt", enrol),
        ("approve-change-key.v1.txt", change),
        ("approve-release-signer.v1.txt", release),
    ] {
        crate::golden::same_text(name, &text);
    }
}
