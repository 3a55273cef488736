//! Individual audit controls, each on logs that pass it and on logs with an exception.
//!
//! A control is a pair of SQL queries: its *population* is everything that it applies to, and its
//! *exceptions* are the violations. `base_ledger` has a 2-of-3 Litecoin key at signers 1 to 3, and
//! an Ethereum key in the HSM of signer 4. `force` appends an entry without checking the rules.

use crate::{evidence::controls, histories::base_ledger};
use strongroom_chains_testkit::{
    Steps as _,
    ids::{LTC, SECURITY_OFFICER, signer},
};
use strongroom_domain::{
    Bytes, Command, Digest, Event, ProposalId, Stream, Timestamp, UserId,
    approval_message::Vote,
    governance::{Role, SignerChange, UserChange},
    key::{BackedUp, EpochAdvanced, KeyEvent},
    proposal::{Reinstate, ReleaseSigner, Subject},
    signer::{OfflineSessionCompleted, Quarantined, SignerBuild},
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::{reach_signer, signer_build},
    genesis::{simulated_signer, user},
    institution::{suspend, suspension_of},
    names::{ANN, BEN, CAT, INITIATOR, LOG, OLA, any_failure, label},
};
use strongroom_projections::evidence::{AuditEvidence, Period};
use uuid::Uuid;

const DAY_S: u64 = 86_400;
const NONE: [&str; 0] = [];

/// Returns the subjects of a control's exceptions, from `from` until now. The population must not
/// be empty, so that a control can't pass by checking nothing.
fn exceptions_since(ledger: &TestLedger, id: &str, from: Timestamp) -> Vec<String> {
    let mut evidence = AuditEvidence::new(Period { from, to: ledger.now.plus_seconds(1) }).unwrap();
    for recorded in &ledger.history {
        evidence.push(recorded, ledger.actor).unwrap();
    }
    let control = controls().into_iter().filter(|control| control.id == id).collect();
    let checked = evidence.report(control, None, None).unwrap().controls.remove(0);
    assert!(checked.size > 0, "{id} applies to nothing");
    checked.exceptions_found.into_iter().map(|exception| exception.subject).collect()
}

fn exceptions(ledger: &TestLedger, id: &str) -> Vec<String> {
    exceptions_since(ledger, id, Timestamp::EPOCH)
}

/// Appends an event of the 2-of-3 key without its ceremony. The key projections read only events,
/// so any command will do.
fn force_key_event(ledger: &mut TestLedger, event: impl Into<KeyEvent>) {
    let events = vec![(Stream::Key(LTC.key()), Event::Key(event.into()))];
    ledger.force(reach_signer(LOG, signer(1), ledger.now), events);
}

/// Gives the 2-of-3 key its second epoch, with these signers.
fn reshare(ledger: &mut TestLedger, signers: [u8; 3]) {
    let participants = (1..=3).zip(signers.map(signer)).collect();
    let advanced = EpochAdvanced { epoch: 2, participants, public_package: Bytes::default() };
    force_key_event(ledger, advanced);
}

/// Returns a ledger in which [`OLA`] is a fourth approver, whom the quorums can spare.
fn with_spare_approver() -> TestLedger {
    let mut ledger = base_ledger();
    let ola = user(OLA, &[Role::Approver], &["board"]);
    ledger.pass_proposal(Subject::Users(UserChange::Enroll(ola)));
    ledger
}

/// Opens a proposal that is not a recovery proposal.
fn propose_builds(ledger: &mut TestLedger) -> ProposalId {
    let proposal = ProposalId(Uuid::from_u128(0xb11d));
    let builds = [(signer_build().build, label("release"))].into();
    let subject = Subject::Users(UserChange::ChangeBuilds { builds });
    let expires_at = ledger.in_an_hour();
    ledger.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });
    proposal
}

#[test]
fn a_vote_after_a_suspension_or_removal_is_an_exception() {
    const ID: &str = "revoked-users-do-not-vote";
    let revocations: [fn(&mut TestLedger); 2] = [
        |ledger| ledger.run(suspend(SECURITY_OFFICER, OLA)),
        |ledger| {
            ledger.pass_proposal(Subject::Users(UserChange::Remove { user: OLA }));
        },
    ];
    for revoke in revocations {
        let mut ledger = with_spare_approver();
        let proposal = propose_builds(&mut ledger);
        let mut voted = ledger.clone();
        voted.approve(proposal, &[OLA]);
        let vote = voted.history.last().unwrap().clone();
        revoke(&mut voted);
        assert_eq!(exceptions(&voted, ID), NONE, "the vote came first");

        revoke(&mut ledger);
        assert!(ledger.cast_vote(proposal, OLA, Vote::Approve).is_err());
        ledger.force(vote.command, vote.events);
        assert_eq!(exceptions(&ledger, ID), [OLA.to_string()]);
    }
}

#[test]
fn recovery_votes_and_votes_after_a_reinstatement_are_no_exceptions() {
    let mut ledger = base_ledger();
    let successor = user(OLA, &[Role::SecurityOfficer], &[]);
    ledger.pass_proposal(Subject::Users(UserChange::Enroll(successor)));
    ledger.run(suspend(SECURITY_OFFICER, ANN));
    // Ann votes on each of these.
    ledger.pass_proposal(Subject::Users(UserChange::Remove { user: SECURITY_OFFICER }));
    ledger.pass_proposal(Reinstate::new([suspension_of(ANN)].into()).into());
    let proposal = propose_builds(&mut ledger);
    ledger.approve(proposal, &[ANN]);
    assert_eq!(exceptions(&ledger, "revoked-users-do-not-vote"), NONE);
}

#[test]
fn a_removed_users_shard_is_an_exception_until_the_refresh() {
    const ID: &str = "removed-users-hold-no-shards";
    let back_up = |ledger: &mut TestLedger, epoch: u32, officers: [UserId; 2]| {
        let backup = BackedUp {
            signer: signer(1),
            epoch,
            taken_at: ledger.now,
            threshold: 2,
            officers: officers.to_vec(),
            commitment: Vec::new(),
            signature: Bytes::default(),
        };
        force_key_event(ledger, backup);
    };
    let mut ledger = with_spare_approver();
    back_up(&mut ledger, 1, [OLA, CAT]);
    assert_eq!(exceptions(&ledger, ID), NONE);
    ledger.pass_proposal(Subject::Users(UserChange::Remove { user: OLA }));
    let shard = [format!("{} at {}, officer {OLA}", LTC.key(), signer(1))];
    assert_eq!(exceptions(&ledger, ID), shard);
    back_up(&mut ledger, 1, [BEN, CAT]);
    assert_eq!(exceptions(&ledger, ID), shard, "a second backup revokes no shard");
    reshare(&mut ledger, [1, 2, 3]);
    back_up(&mut ledger, 2, [BEN, CAT]);
    assert_eq!(exceptions(&ledger, ID), NONE);
}

#[test]
fn a_signer_without_an_admitted_build_is_an_exception() {
    const ID: &str = "signers-run-admitted-builds";
    let mut ledger = base_ledger();
    for number in 1..=3 {
        ledger.report_build(number, signer_build(), None);
    }
    assert_eq!(exceptions(&ledger, ID).len(), 4, "no build is admitted");
    let proposal = propose_builds(&mut ledger);
    ledger.approve(proposal, &[ANN, BEN]);
    assert_eq!(exceptions(&ledger, ID), [signer(4).to_string()], "it has reported none");
    ledger.report_build(4, signer_build(), None);
    assert_eq!(exceptions(&ledger, ID), NONE);
    ledger.report_build(2, SignerBuild::new(Digest::sha256(b"another")), None);
    assert_eq!(exceptions(&ledger, ID), [signer(2).to_string()]);
}

/// A sealing waiver admits that the HSM key that encrypts a signer's files may lack a guarantee.
#[test]
fn a_sealing_waiver_is_an_exception() {
    const ID: &str = "sealing-keys-have-no-waivers";
    let mut ledger = base_ledger();
    ledger.report_build(1, signer_build(), None);
    assert_eq!(exceptions(&ledger, ID), NONE);
    let sealing_waivers = [strongroom_domain::key::Waiver::ExportableUnderWrap].into();
    ledger.report_build(2, SignerBuild { sealing_waivers, ..signer_build() }, None);
    assert_eq!(exceptions(&ledger, ID), [signer(2).to_string()]);
}

#[test]
fn shares_that_are_over_a_year_old_are_an_exception() {
    const ID: &str = "key-shares-are-refreshed";
    let mut ledger = base_ledger();
    ledger.wait(364 * DAY_S);
    assert_eq!(exceptions(&ledger, ID), NONE);
    ledger.wait(2 * DAY_S);
    assert_eq!(exceptions(&ledger, ID), [LTC.key().to_string()], "the HSM key has no shares");
    reshare(&mut ledger, [1, 2, 3]);
    assert_eq!(exceptions(&ledger, ID), NONE);
    ledger.wait(366 * DAY_S);
    assert_eq!(exceptions(&ledger, ID), [LTC.key().to_string()]);
}

#[test]
fn a_participant_in_quarantine_is_an_exception_after_a_week() {
    const ID: &str = "quarantined-signers-are-replaced";
    let quarantined = Quarantined { user: SECURITY_OFFICER, reason: "a stolen host".to_owned() };
    let quarantine = Command::QuarantineSigner { signer: signer(3), quarantined };
    let mut ledger = base_ledger();
    ledger.run(quarantine.clone());
    ledger.wait(6 * DAY_S);
    assert_eq!(exceptions(&ledger, ID), NONE);
    ledger.wait(2 * DAY_S);
    assert_eq!(exceptions(&ledger, ID), [format!("{} at {}", LTC.key(), signer(3))]);

    let mut released = ledger.clone();
    released.pass_proposal(ReleaseSigner { signer: signer(3) }.into());
    assert_eq!(exceptions(&released, ID), NONE);
    released.run(quarantine);
    assert_eq!(exceptions(&released, ID), NONE, "a new quarantine has its own week");

    reshare(&mut ledger, [1, 2, 4]);
    assert_eq!(exceptions(&ledger, ID), NONE);
}

#[test]
fn an_outage_of_over_a_day_is_an_exception_in_the_periods_that_it_touches() {
    const ID: &str = "signers-stay-reachable";
    let lose = |number| Command::LoseSigner { signer: signer(number), reason: any_failure() };
    let mut ledger = base_ledger();
    ledger.run(lose(1));
    ledger.run(lose(2));
    ledger.wait(DAY_S / 2);
    assert_eq!(exceptions(&ledger, ID), NONE);
    ledger.report_build(1, signer_build(), None);
    ledger.wait(DAY_S);
    let during = ledger.now;
    assert_eq!(exceptions_since(&ledger, ID, during), [signer(2).to_string()]);
    ledger.report_build(2, signer_build(), None);
    ledger.wait(DAY_S);
    assert_eq!(exceptions_since(&ledger, ID, during), [signer(2).to_string()]);
    assert_eq!(exceptions_since(&ledger, ID, ledger.now), NONE);
}

#[test]
fn retiring_a_signer_ends_its_outage() {
    let mut ledger = base_ledger();
    let spare = simulated_signer(9);
    let id = spare.id;
    ledger.pass_proposal(Subject::Signers(SignerChange::Enroll(spare)));
    ledger.run(Command::LoseSigner { signer: id, reason: any_failure() });
    ledger.pass_proposal(Subject::Signers(SignerChange::Retire { signer: id }));
    ledger.wait(2 * DAY_S);
    assert_eq!(exceptions(&ledger, "signers-stay-reachable"), NONE);
}

/// The seal is the number on the bag with an air-gapped signer's seed words. A new number means
/// that the bag was opened.
#[test]
fn a_new_seal_is_an_exception() {
    let mut ledger = base_ledger();
    let mut exceptions_after = |number: u32, seal: &str| {
        let session = OfflineSessionCompleted {
            signer: signer(4),
            number,
            head: ledger.state.head,
            at: ledger.now,
            custodians: [ANN, BEN].into(),
            seal: label(seal),
            running: signer_build(),
            responses: Vec::new(),
            signature: Bytes::default(),
        };
        // The scenario has no air-gapped signer, so the rules would refuse the session.
        let events = vec![(Stream::Signer(signer(4)), Event::Signer(session.clone().into()))];
        ledger.force(Command::RecordOfflineSession(session), events);
        exceptions(&ledger, "mnemonic-seals-are-unchanged")
    };
    assert_eq!(exceptions_after(1, "004416"), NONE);
    assert_eq!(exceptions_after(2, "004416"), NONE);
    assert_eq!(exceptions_after(3, "004417"), [format!("{}, session 3", signer(4))]);
}
