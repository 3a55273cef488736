//! Tests suspensions: one security officer disables a user at once, but can neither help a minority
//! to a quorum nor keep a quorum from undoing it.
//!
//! To that end, suspended users can still open and vote on *recovery proposals*: a reinstatement,
//! or the removal or demotion of the suspending officer. `suspend(officer, user)` builds a
//! suspension. `OLA` is a security officer, and `ADA` the administrator.

use crate::{genesis::*, institution::*, ledger::*, names::*};
use std::collections::BTreeSet;
use strongroom_domain::{
    Command, ErrorCode, ProposalId, SuspensionId, UserId,
    approval_message::Vote,
    can_vote, counted_voters,
    governance::{ActiveGovernance, GovernanceConfig, Role, UserChange, UserSuspended},
    is_proposal_void,
    proposal::{ClosedProposal, Proposal, Reinstate, Subject},
};
use uuid::Uuid;

const APPROVERS: [UserId; 4] = [ANN, BEN, CAT, DAN];

fn in_force(ledger: &TestLedger) -> &ActiveGovernance {
    ledger.state.governance.in_force().unwrap()
}

fn proposal(n: u8) -> ProposalId {
    ProposalId(Uuid::from_u128(0xb00 + u128::from(n)))
}

fn propose(ledger: &TestLedger, n: u8, initiator: UserId, subject: impl Into<Subject>) -> Command {
    let (subject, expires_at) = (subject.into(), ledger.in_an_hour());
    Command::Propose { proposal: proposal(n), subject, initiator, expires_at }
}

fn reinstate(users: &[UserId]) -> Reinstate {
    Reinstate::new(users.iter().copied().map(suspension_of).collect())
}

fn is_fulfilled(ledger: &TestLedger, n: u8) -> bool {
    ledger.state.proposals[&proposal(n)] == Proposal::Closed(ClosedProposal::Fulfilled)
}

/// [`DAN`] is an approver, an initiator and a security officer, as `strongroom-server init` makes
/// every user.
fn with_approving_officer() -> TestLedger {
    let mut config = governance_with_officers();
    config.users.retain(|user| user.id != DAN);
    config.users.push(user(
        DAN,
        &[Role::Approver, Role::Initiator, Role::SecurityOfficer],
        &["treasury"],
    ));
    TestLedger::new(config).create_wallets().fund()
}

/// [`DAN`] has suspended every other user.
fn after_coup() -> TestLedger {
    let mut ledger = with_approving_officer();
    let others = in_force(&ledger).users.keys().copied().filter(|id| *id != DAN);
    for other in others.collect::<Vec<_>>() {
        ledger.run(suspend(DAN, other));
    }
    ledger
}

#[test]
fn only_an_active_officer_suspends_and_only_an_enrolled_user_once() {
    let mut ledger = with_approving_officer();
    ledger.refused(suspend(ANN, BEN), ErrorCode::RoleMissing);
    ledger.refused(suspend(OLA, UserId(Uuid::from_u128(0x999))), ErrorCode::UserChange);
    let silent = UserSuspended {
        suspension: suspension_of(BEN),
        user: BEN,
        officer: OLA,
        reason: String::new(),
    };
    ledger.refused(Command::SuspendUser(silent), ErrorCode::ReasonMissing);
    ledger.run(suspend(OLA, DAN));
    ledger.refused(suspend(OLA, DAN), ErrorCode::UserChange);
    ledger.refused(suspend(DAN, OLA), ErrorCode::UserSuspended);
}

#[test]
fn a_suspended_user_requests_and_approves_nothing() {
    let mut ledger = TestLedger::with_officers();
    ledger.run(ledger.request(1, LTC_WALLET, 1_000));
    ledger.run(suspend(OLA, ANN));
    for vote in [Vote::Approve, Vote::Reject] {
        ledger.refused(ledger.vote(transfer_proposal(1), ANN, vote), ErrorCode::UserSuspended);
    }
    let refusal = can_vote(&ledger.state, transfer_proposal(1), ANN, ledger.now).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::UserSuspended);
    let removal = propose(&ledger, 1, ANN, UserChange::Remove { user: CAT });
    ledger.refused(removal, ErrorCode::UserSuspended);
    // What a suspended initiator has requested can be rejected, but not approved.
    ledger.run(suspend(OLA, INITIATOR));
    ledger.refused(ledger.request(2, LTC_WALLET, 1_000), ErrorCode::UserSuspended);
    ledger.refused(ledger.vote(transfer_proposal(1), BEN, Vote::Approve), ErrorCode::UserSuspended);
    ledger.run(ledger.vote(transfer_proposal(1), BEN, Vote::Reject));
}

#[test]
fn an_open_vote_stops_counting_and_does_not_return_with_its_user() {
    let mut ledger = TestLedger::with_officers();
    let id = transfer_proposal(1);
    ledger.run(ledger.request(1, LTC_WALLET, 1_000));
    ledger.approve(id, &[ANN]);
    ledger.run(suspend(OLA, ANN));
    ledger.approve(id, &[BEN]);
    ledger.run(propose(&ledger, 1, ADA, reinstate(&[ANN])));
    ledger.approve(proposal(1), &[BEN, CAT]);
    assert_eq!(counted_voters(&ledger.state, id), Some([BEN].into()));
    assert!(matches!(ledger.state.proposals[&id], Proposal::Open(_)));
    ledger.approve(id, &[ANN]);
    assert!(matches!(ledger.state.proposals[&id], Proposal::QuorumReached(_)));
}

#[test]
fn signers_refuse_a_withdrawal_whose_quorum_needs_a_suspended_approver() {
    let mut ledger = TestLedger::with_officers();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.run(suspend(OLA, CAT));
    ledger.authorized(1, 1).unwrap();
    ledger.run(suspend(OLA, BEN));
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::SignerQuorum);
    assert!(is_proposal_void(&ledger.state, &ledger.state.proposals[&transfer_proposal(1)]));
}

#[test]
fn an_officer_who_suspends_everyone_else_approves_nothing_alone() {
    let mut ledger = with_approving_officer();
    ledger.run(ledger.request(1, LTC_WALLET, 1_000));
    for other in [ANN, BEN, CAT] {
        ledger.run(suspend(DAN, other));
    }
    ledger.approve(transfer_proposal(1), &[DAN]);
    let withdrawal = &ledger.state.proposals[&transfer_proposal(1)];
    assert!(
        matches!(withdrawal, Proposal::Open(_)) && !is_proposal_void(&ledger.state, withdrawal)
    );
    let subjects: [Subject; 2] =
        [UserChange::Remove { user: ANN }.into(), reinstate(&[BEN]).into()];
    for (n, subject) in (1..).zip(subjects) {
        ledger.run(propose(&ledger, n, ADA, subject));
        ledger.approve(proposal(n), &[DAN]);
        let Proposal::Open(votes) = &ledger.state.proposals[&proposal(n)] else { panic!("closed") };
        assert_eq!(votes.opened.quorums.approvals(), 2);
        assert_eq!(votes.opened.quorums.users(), APPROVERS.into());
    }
}

#[test]
fn an_officer_who_suspends_everyone_else_cannot_block_their_removal() {
    let demotion = in_force(&after_coup()).demotion(DAN).unwrap();
    for change in [UserChange::Remove { user: DAN }, demotion] {
        let mut ledger = after_coup();
        ledger.run(propose(&ledger, 1, ADA, change));
        ledger.run(ledger.vote(proposal(1), DAN, Vote::Reject));
        ledger.approve(proposal(1), &[ANN, BEN]);
        assert!(is_fulfilled(&ledger, 1));
        ledger.run(propose(&ledger, 2, INITIATOR, reinstate(&[ANN, BEN, CAT, INITIATOR, OLA])));
        ledger.approve(proposal(2), &[BEN, CAT]);
        ledger.refused(suspend(DAN, ANN), ErrorCode::RoleMissing);
        ledger.start_signing(1, LTC_WALLET, 1_000);
        ledger.authorized(1, 1).unwrap();
    }
}

#[test]
fn suspending_a_voter_does_not_undo_their_vote_for_the_officers_removal() {
    let mut ledger = with_approving_officer();
    ledger.run(propose(&ledger, 1, ADA, UserChange::Remove { user: DAN }));
    ledger.approve(proposal(1), &[ANN]);
    for other in [ANN, BEN, CAT, ADA] {
        ledger.run(suspend(DAN, other));
    }
    ledger.approve(proposal(1), &[BEN]);
    assert!(is_fulfilled(&ledger, 1));
}

#[test]
fn an_officer_whose_removal_would_break_a_quorum_can_still_be_demoted() {
    let officer = user(DAN, &[Role::Approver, Role::SecurityOfficer], &["treasury"]);
    let mut users = governance_with_officers().users;
    users.retain(|user| ![CAT, DAN].contains(&user.id));
    users.push(officer);
    let mut ledger = TestLedger::new(GovernanceConfig { users, ..governance_with_officers() });
    for other in [ANN, BEN] {
        ledger.run(suspend(DAN, other));
    }
    let removal = propose(&ledger, 1, ADA, UserChange::Remove { user: DAN });
    ledger.refused(removal, ErrorCode::QuorumUnmeetable);
    ledger.run(propose(&ledger, 1, ADA, in_force(&ledger).demotion(DAN).unwrap()));
    ledger.approve(proposal(1), &[ANN, BEN]);
    assert!(is_fulfilled(&ledger, 1));
}

#[test]
fn a_suspended_user_takes_part_in_no_other_change_of_users() {
    let ledger = after_coup();
    let treasury = BTreeSet::from([label("treasury")]);
    let rights = |roles: &[Role], groups: &BTreeSet<_>| UserChange::ChangeRights {
        user: DAN,
        roles: roles.iter().copied().collect(),
        groups: groups.clone(),
    };
    for change in [
        // An officer who has suspended no one, and an approver.
        UserChange::Remove { user: OLA },
        UserChange::Remove { user: CAT },
        // These keep the role, or grant something in its place.
        rights(&[Role::Approver, Role::SecurityOfficer], &treasury),
        rights(&[Role::Approver, Role::Compliance], &treasury),
        rights(&[Role::Approver], &[label("treasury"), label("board")].into()),
    ] {
        let mut ledger = ledger.clone();
        ledger.refused(propose(&ledger, 1, ADA, change.clone()), ErrorCode::UserSuspended);
        ledger.run(propose(&ledger, 1, DAN, change));
        ledger.refused(ledger.vote(proposal(1), ANN, Vote::Approve), ErrorCode::UserSuspended);
    }
}

/// With any suspensions, a set of approvers reaches the quorum of a reinstatement exactly if it did
/// before, and that of a withdrawal only if its active members do.
#[test]
#[ignore = "exhaustive"]
fn no_set_of_suspensions_changes_who_forms_a_quorum() {
    let subset = |bits: u8| -> Vec<UserId> {
        let chosen = APPROVERS.into_iter().enumerate().filter(|(n, _)| bits >> n & 1 == 1);
        chosen.map(|(_, user)| user).collect()
    };
    let mut start = TestLedger::with_officers();
    start.run(start.request(1, LTC_WALLET, 1_000));
    for suspended in (1..16).map(subset) {
        let mut ledger = start.clone();
        for user in &suspended {
            ledger.run(suspend(OLA, *user));
        }
        ledger.run(propose(&ledger, 1, ADA, reinstate(&suspended)));
        for voters in (0..16).map(subset) {
            let reaches = |id: ProposalId| {
                let mut ledger = ledger.clone();
                let is_open =
                    |ledger: &TestLedger| matches!(ledger.state.proposals[&id], Proposal::Open(_));
                for voter in &voters {
                    if is_open(&ledger) {
                        let _ = ledger.write(ledger.vote(id, *voter, Vote::Approve));
                    }
                }
                !is_open(&ledger)
            };
            let active = voters.iter().filter(|voter| !suspended.contains(voter)).count();
            assert_eq!(reaches(proposal(1)), voters.len() >= 2, "{suspended:?} {voters:?}");
            assert_eq!(reaches(transfer_proposal(1)), active >= 2, "{suspended:?} {voters:?}");
        }
    }
}

#[test]
fn a_reinstatement_never_lifts_a_later_suspension() {
    let mut ledger = TestLedger::with_officers();
    ledger.run(suspend(OLA, DAN));
    for n in [1, 2] {
        ledger.run(propose(&ledger, n, ADA, reinstate(&[DAN])));
    }
    ledger.approve(proposal(2), &[ANN]);
    ledger.approve(proposal(1), &[ANN, BEN]);
    ledger.refused(suspend(OLA, DAN), ErrorCode::IdTaken);
    let suspension = SuspensionId(Uuid::from_u128(2));
    let again = UserSuspended { suspension, user: DAN, officer: OLA, reason: "stolen".to_owned() };
    ledger.run(Command::SuspendUser(again));
    ledger.approve(proposal(2), &[BEN]);
    assert_eq!(in_force(&ledger).suspensions.get(DAN).unwrap().id, suspension);
}

#[test]
fn a_suspended_user_opens_only_a_few_recovery_proposals() {
    let mut ledger = TestLedger::with_officers();
    ledger.run(suspend(OLA, ANN));
    for n in 1..=5 {
        ledger.run(propose(&ledger, n, ANN, reinstate(&[ANN])));
    }
    ledger.refused(propose(&ledger, 6, ANN, reinstate(&[ANN])), ErrorCode::CountLimit);
    ledger.run(propose(&ledger, 6, ADA, UserChange::Remove { user: ANN }));
    ledger.approve(proposal(6), &[BEN, CAT]);
    assert_eq!(in_force(&ledger).suspensions.iter().count(), 0);
}

#[test]
fn an_approved_withdrawal_of_a_suspended_initiator_is_void() {
    let mut ledger = TestLedger::with_officers();
    ledger.run(ledger.request(1, LTC_WALLET, 1_000));
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.start_signing(2, LTC_WALLET, 1_000);
    ledger.run(suspend(OLA, INITIATOR));
    ledger.run(Command::ExpireProposal { proposal: transfer_proposal(1) });
    assert_eq!(ledger.state.open_transfers.len(), 1);
    // Signers don't rely on the server to void it.
    assert_eq!(ledger.authorized(2, 1).unwrap_err().code, ErrorCode::SignerQuorum);
}

#[test]
fn an_officer_cannot_prevent_a_veto_by_suspending_the_others() {
    let mut ledger = with_approving_officer();
    let mut policy = in_force(&ledger).policy.clone();
    policy.version += 1;
    for n in [1, 2] {
        ledger.run(propose(&ledger, n, INITIATOR, policy.clone()));
    }
    ledger.approve(proposal(1), &[ANN, BEN]);
    ledger.run(suspend(DAN, OLA));
    ledger.refused(ledger.vote(proposal(2), ANN, Vote::Approve), ErrorCode::UserSuspended);
    ledger.run(Command::EnactProposal { proposal: proposal(1) });
    assert_eq!(ledger.state.proposals[&proposal(1)], Proposal::Closed(ClosedProposal::Voided));
}

/// Otherwise the officer, or a compromised server in their name, could also leave the quorum no time
/// to restore the policy or to lift a freeze.
#[test]
fn an_officer_cannot_rush_the_vote_on_their_removal() {
    let mut ledger = with_approving_officer();
    let mut policy = in_force(&ledger).policy.clone();
    (policy.version, policy.proposal_lifetime_s) = (policy.version + 1, 60);
    ledger.refused(Command::TightenPolicy { policy, user: DAN }, ErrorCode::PolicyTightens);
}

/// The server can fabricate a suspension, so one must not revoke credentials for good. Mirrors
/// (read replicas) reject tokens up to `revoked_until`.
#[test]
fn only_a_quorum_revokes_a_suspended_users_credentials() {
    for keep_credentials in [true, false] {
        let mut ledger = TestLedger::new(governance_with_officers());
        ledger.run(suspend(OLA, AUDITOR));
        let subject = Reinstate { keep_credentials, ..reinstate(&[AUDITOR]) };
        ledger.run(propose(&ledger, 1, ADA, subject));
        let text = ledger.approval_message(proposal(1), ANN, Vote::Approve);
        assert_eq!(text.contains("WORK AGAIN"), keep_credentials);
        ledger.approve(proposal(1), &[ANN, BEN]);
        let suspensions = &in_force(&ledger).suspensions;
        suspensions.check(AUDITOR).unwrap();
        assert_eq!(suspensions.revoked_until(AUDITOR).is_none(), keep_credentials);
    }
}
