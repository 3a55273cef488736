//! Tests changes to users, roles, approval keys, witnesses and the policy, and the quorums that
//! must approve them.
//!
//! In the fixture, `ANN`, `BEN`, `CAT` and `DAN` form the group `treasury`, any two of whom are a
//! quorum. `OLA` is the security officer, `COM` the compliance officer and `ADA` the administrator.
//! Other test modules reuse the proposal helpers.
//!
//! For the P-256 test key `n`, `point(n)` is its public key, `passkey(n)` is the same key as a
//! passkey, and `assertion(n, text, origin)` is its WebAuthn signature of `text`.

use crate::{institution::*, ledger::*, names::*};
use p256::ecdsa::{Signature, signature::Signer as _};
use std::collections::BTreeSet;
use strongroom_domain::{
    Amount, Bytes, Command, Digest, ErrorCode, Event, ProposalId, Timestamp, UserId,
    approval_key::{ApprovalKey, VoteEvidence},
    approval_message::Vote,
    can_vote,
    governance::{
        GovernanceQuorums, OutsideWitness, Role, ServiceAccount, User, UserChange, Witnessing,
    },
    policy::{Approvals, Policy, PolicyRule, Requirement, Scope},
    proposal::{ProposalEvent, Subject},
};
use strongroom_domain_testkit::passkeys::{ORIGIN, assertion, passkey, point, secret};
use uuid::Uuid;

/// A user who is not enrolled at genesis.
const EVA: UserId = UserId(Uuid::from_u128(0xe1));
/// A service account that is not enrolled at genesis.
const BOT: UserId = UserId(Uuid::from_u128(0xb0));
/// How long an approved policy waits before it can be enacted, in [`ledger_with_policy_delay`].
const DELAY_S: u64 = 600;

pub(crate) fn proposal_id(n: u128) -> ProposalId {
    ProposalId(Uuid::from_u128(0xa000 + n))
}

/// Builds the command by which `INITIATOR` opens proposal `n`, which expires in an hour.
pub(crate) fn propose(ledger: &TestLedger, n: u128, subject: Subject) -> Command {
    let proposal = proposal_id(n);
    let initiator = INITIATOR;
    let expires_at = ledger.in_an_hour();
    Command::Propose { proposal, subject, initiator, expires_at }
}

/// Builds the command that proposes `change` as proposal `n`.
fn users(ledger: &TestLedger, n: u128, change: &UserChange) -> Command {
    propose(ledger, n, Subject::Users(change.clone()))
}

/// Opens proposal `n`, and has Ann and Ben approve it.
fn propose_and_approve(ledger: &mut TestLedger, n: u128, subject: Subject) {
    ledger.execute(propose(ledger, n, subject)).unwrap();
    ledger.approve(proposal_id(n), &[ANN, BEN]);
}

/// Applies `change` through proposal `n`, approved by Ann and Ben.
pub(crate) fn apply_user_change(ledger: &mut TestLedger, n: u128, change: UserChange) {
    propose_and_approve(ledger, n, Subject::Users(change));
}

/// Asserts that proposing `change` is refused with `code`.
pub(crate) fn refused(ledger: &TestLedger, change: UserChange, code: ErrorCode) {
    let mut ledger = ledger.clone();
    let command = users(&ledger, 99, &change);
    ledger.refused(command, code);
}

/// Builds an invited user who has no approval key yet.
fn user(id: UserId, roles: &[Role], groups: &[&str]) -> User {
    User {
        id,
        roles: roles.iter().copied().collect(),
        groups: groups.iter().map(|group| label(group)).collect(),
        approval_keys: Vec::new(),
        invitation: Some(Digest([8; 32])),
        auto_approver: false,
    }
}

/// Builds a vote on proposal `n` with an explicit key and evidence.
fn vote_with(n: u128, approver: UserId, key: Bytes, evidence: VoteEvidence, vote: Vote) -> Command {
    Command::CastVote { proposal: proposal_id(n), vote, approver, key, evidence }
}

/// Builds a funded ledger in which an approved policy waits [`DELAY_S`] before it can be enacted.
fn ledger_with_policy_delay() -> TestLedger {
    let mut governance = governance_with_officers();
    governance.quorums.policy_delay_s = DELAY_S;
    let ledger = TestLedger::new(governance);
    ledger.create_wallets().fund()
}

/// Returns the active policy with only its version incremented.
fn next_policy(ledger: &TestLedger) -> Policy {
    let mut policy = ledger.state.governance.in_force().unwrap().policy.clone();
    policy.version += 1;
    policy
}

/// Returns the next policy with an empty allowlist, which is stricter than the active one.
fn without_exchange(ledger: &TestLedger) -> Policy {
    let mut policy = next_policy(ledger);
    policy.destinations.clear();
    policy
}

fn active_governance(ledger: &TestLedger) -> &strongroom_domain::governance::ActiveGovernance {
    ledger.state.governance.in_force().unwrap()
}

/// Builds a log with every kind of governance event, for the golden files.
pub(crate) fn governed() -> TestLedger {
    let mut ledger = ledger_with_policy_delay();
    apply_user_change(&mut ledger, 1, UserChange::AddKey { user: CAT, key: passkey(3) });
    let policy = next_policy(&ledger);
    ledger.execute(propose(&ledger, 2, Subject::PolicyChange(policy))).unwrap();
    let text = ledger.approval_message(proposal_id(2), CAT, Vote::Approve);
    let evidence = assertion(3, &text, ORIGIN);
    ledger.execute(vote_with(2, CAT, point(3), evidence, Vote::Approve)).unwrap();
    ledger.approve(proposal_id(2), &[BEN]);
    ledger.wait(DELAY_S);
    ledger.execute(Command::EnactProposal { proposal: proposal_id(2) }).unwrap();
    let policy = without_exchange(&ledger);
    propose_and_approve(&mut ledger, 3, Subject::PolicyChange(policy));
    ledger.execute(Command::VetoProposal { proposal: proposal_id(3), user: OLA }).unwrap();
    let policy = without_exchange(&ledger);
    ledger.execute(Command::TightenPolicy { policy, user: OLA }).unwrap();
    ledger.execute(users(&ledger, 4, &UserChange::Remove { user: DAN })).unwrap();
    let text = ledger.approval_message(proposal_id(4), CAT, Vote::Reject);
    let evidence = assertion(3, &text, ORIGIN);
    ledger.execute(vote_with(4, CAT, point(3), evidence, Vote::Reject)).unwrap();
    // A golden file holds the last event of its type, so end with a proposal about a user.
    apply_user_change(
        &mut ledger,
        5,
        UserChange::Invite { user: ANN, invitation: Digest([9; 32]) },
    );
    ledger
}

#[test]
fn a_quorum_changes_users_rights() {
    let mut ledger = TestLedger::with_officers();
    apply_user_change(
        &mut ledger,
        1,
        UserChange::Enroll(user(EVA, &[Role::Approver], &["treasury"])),
    );
    assert!(
        !active_governance(&ledger).groups()[&label("treasury")].contains(&EVA),
        "a user without an approval key must not count as a group member"
    );
    let key = ApprovalKey::P256 { key: point(5) };
    apply_user_change(&mut ledger, 2, UserChange::AddKey { user: EVA, key });
    assert!(active_governance(&ledger).groups()[&label("treasury")].contains(&EVA));
    let roles = BTreeSet::from([Role::Viewer]);
    apply_user_change(&mut ledger, 3, UserChange::RemoveKey { user: EVA, key: point(5) });
    let groups = BTreeSet::new();
    apply_user_change(
        &mut ledger,
        4,
        UserChange::ChangeRights { user: EVA, roles: roles.clone(), groups },
    );
    assert_eq!(active_governance(&ledger).users[&EVA].roles, roles);
    apply_user_change(
        &mut ledger,
        5,
        UserChange::Invite { user: EVA, invitation: Digest([7; 32]) },
    );
    assert_eq!(active_governance(&ledger).users[&EVA].invitation, Some(Digest([7; 32])));
    let service_account = service_account(&[Role::Initiator]);
    apply_user_change(&mut ledger, 6, UserChange::EnrollServiceAccount(service_account));
    assert!(active_governance(&ledger).may(BOT, &[Role::Initiator]).is_ok());
    apply_user_change(&mut ledger, 7, UserChange::RemoveServiceAccount { service_account: BOT });
    assert!(active_governance(&ledger).may(BOT, &[Role::Initiator]).is_err());
    apply_user_change(&mut ledger, 8, UserChange::Remove { user: EVA });
    assert!(!active_governance(&ledger).users.contains_key(&EVA));
    assert_eq!(ledger.state.proposals[&proposal_id(8)].name(), "fulfilled");
}

/// Builds the renewal of `ids` until `expires_at`.
pub(crate) fn renew(ids: &[UserId], expires_at: Timestamp) -> UserChange {
    UserChange::RenewServiceAccounts { service_accounts: ids.iter().copied().collect(), expires_at }
}

#[test]
fn a_renewal_changes_only_the_expiry_even_after_it_has_passed() {
    let mut ledger = TestLedger::with_officers();
    let expires_at = ledger.now.plus_seconds(60);
    let accounts = [BOT, EVA].map(|id| ServiceAccount {
        expires_at,
        ..strongroom_domain_testkit::observers::service_account(id, &[Role::Viewer], ledger.now)
    });
    for (account, n) in accounts.iter().zip(1..) {
        apply_user_change(&mut ledger, n, UserChange::EnrollServiceAccount(account.clone()));
    }
    ledger.wait(120);
    let later = ledger.now.plus_seconds(86_400);
    for invalid in [renew(&[], later), renew(&[BOT, ANN], later), renew(&[BOT], expires_at)] {
        refused(&ledger, invalid, ErrorCode::UserChange);
    }
    apply_user_change(&mut ledger, 3, renew(&[BOT, EVA], later));
    let governance = active_governance(&ledger);
    for account in accounts {
        let id = account.id;
        assert_eq!(
            governance.service_accounts[&id],
            ServiceAccount { expires_at: later, ..account }
        );
        assert!(governance.service_accounts_since[&id] > expires_at);
    }
    apply_user_change(&mut ledger, 4, UserChange::RemoveServiceAccount { service_account: BOT });
    assert!(!active_governance(&ledger).service_accounts_since.contains_key(&BOT));
}

#[test]
fn a_quorum_adds_replaces_and_removes_outside_witnesses() {
    let mut ledger = TestLedger::with_officers();
    let initialized = active_governance(&ledger).witnessing.clone();
    let signers = active_governance(&ledger).signers.len();
    let mut more = initialized.clone();
    let name = "witness.example/three".to_owned();
    let key = public(&witness_key_of(9));
    more.outside.push(OutsideWitness { name, key, ..initialized.outside[0].clone() });
    apply_user_change(&mut ledger, 1, UserChange::ChangeWitnesses(more.clone()));
    assert_eq!(active_governance(&ledger).witnesses(), signers + 3);
    refused(&ledger, UserChange::ChangeWitnesses(more.clone()), ErrorCode::UserChange);
    // An outside witness can't share a signer's key, whose cosignature would then count twice.
    more.outside[0].key = public(&witness_key_of(1));
    refused(&ledger, UserChange::ChangeWitnesses(more), ErrorCode::GovernanceInvalid);
    let signers_only = Witnessing { outside: Vec::new(), ..initialized };
    apply_user_change(&mut ledger, 2, UserChange::ChangeWitnesses(signers_only));
    assert_eq!(active_governance(&ledger).witnesses(), signers);
}

/// Builds a valid rotation of the log's two keys. The ML-DSA key is a placeholder.
pub(crate) fn new_log_keys() -> UserChange {
    let log_key = public(&witness_key_of(9));
    UserChange::ChangeLogKeys { log_key, log_key_ml_dsa_44: Bytes(vec![0x77; 1312]) }
}

#[test]
fn rotating_the_log_keys_changes_the_log_origin() {
    let mut ledger = TestLedger::with_officers();
    apply_user_change(&mut ledger, 1, new_log_keys());
    let verifier = active_governance(&ledger).log_verifier().unwrap();
    assert_eq!(verifier.origin().as_str(), format!("strongroom/{LOG}/1"));
    let [log_key, log_key_ml_dsa_44] = verifier.keys().map(|key| Bytes(key.bytes().to_vec()));
    assert_eq!(UserChange::ChangeLogKeys { log_key, log_key_ml_dsa_44 }, new_log_keys());
}

#[test]
fn both_log_keys_must_be_new_and_valid() {
    let ledger = TestLedger::with_officers();
    let governance = active_governance(&ledger);
    let ed25519 = public(&witness_key_of(9));
    let ml_dsa_44 = Bytes(vec![0x77; 1312]);
    let refuses = |ed25519: &Bytes, ml_dsa_44: &Bytes, code| {
        let log_key = ed25519.clone();
        let log_key_ml_dsa_44 = ml_dsa_44.clone();
        refused(&ledger, UserChange::ChangeLogKeys { log_key, log_key_ml_dsa_44 }, code);
    };
    refuses(&governance.log_key, &ml_dsa_44, ErrorCode::UserChange);
    refuses(&ed25519, &governance.log_key_ml_dsa_44, ErrorCode::UserChange);
    refuses(&Bytes(vec![0; 31]), &ml_dsa_44, ErrorCode::GovernanceInvalid);
    refuses(&ed25519, &Bytes(vec![0x77; 1311]), ErrorCode::GovernanceInvalid);
    // Neither a witness's key nor an approver's can be reused as the log key.
    refuses(&public(&witness_key_of(1)), &ml_dsa_44, ErrorCode::GovernanceInvalid);
    refuses(&public(&key_of(ANN.0)), &ml_dsa_44, ErrorCode::ApprovalKeyInvalid);
}

#[test]
fn log_keys_cannot_rotate_while_a_proof_of_reserves_is_open() {
    refused(&crate::reserves::all_counted(), new_log_keys(), ErrorCode::ReservesState);
}

fn service_account(roles: &[Role]) -> ServiceAccount {
    ServiceAccount {
        id: BOT,
        key: public(&key_of(BOT.0)),
        roles: roles.iter().copied().collect(),
        scopes: [label("request_transfer")].into(),
        networks: vec!["192.0.2.0/24".to_owned()],
        expires_at: "2027-01-01T00:00:00.000000Z".parse().unwrap(),
    }
}

#[test]
fn a_service_account_can_request_but_never_approve() {
    let mut ledger = TestLedger::with_officers();
    for roles in [&[][..], &[Role::Approver], &[Role::SecurityOfficer], &[Role::Administrator]] {
        refused(
            &ledger,
            UserChange::EnrollServiceAccount(service_account(roles)),
            ErrorCode::GovernanceInvalid,
        );
    }
    for networks in ["192.0.2.1/24", "somewhere"] {
        let service_account = ServiceAccount {
            networks: vec![networks.to_owned()],
            ..service_account(&[Role::Viewer])
        };
        refused(
            &ledger,
            UserChange::EnrollServiceAccount(service_account),
            ErrorCode::GovernanceInvalid,
        );
    }
    apply_user_change(
        &mut ledger,
        1,
        UserChange::EnrollServiceAccount(service_account(&[Role::Initiator])),
    );
    refused(
        &ledger,
        UserChange::EnrollServiceAccount(service_account(&[Role::Viewer])),
        ErrorCode::UserChange,
    );
    let Command::RequestTransfer { intent, proposal, expires_at, .. } =
        ledger.request(1, LTC_WALLET, 1_000)
    else {
        unreachable!()
    };
    let request = Command::RequestTransfer { intent, proposal, initiator: BOT, expires_at };
    ledger.execute(request).unwrap();
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
}

#[test]
fn the_last_administrator_cannot_be_removed_or_demoted() {
    let mut ledger = TestLedger::with_officers();
    refused(&ledger, UserChange::Remove { user: ADA }, ErrorCode::LastAdministrator);
    let user = ADA;
    let roles = [Role::Viewer].into();
    let groups = BTreeSet::new();
    let demote = UserChange::ChangeRights { user, roles, groups };
    refused(&ledger, demote.clone(), ErrorCode::LastAdministrator);
    let second = User { roles: [Role::Administrator].into(), ..self::user(EVA, &[], &[]) };
    apply_user_change(&mut ledger, 1, UserChange::Enroll(second));
    apply_user_change(&mut ledger, 2, demote);
}

#[test]
fn an_administrator_cannot_hold_a_role_that_controls_funds() {
    let ledger = TestLedger::with_officers();
    for role in [Role::Initiator, Role::Approver, Role::SecurityOfficer, Role::Compliance] {
        let both = user(EVA, &[Role::Administrator, role], &[]);
        refused(&ledger, UserChange::Enroll(both), ErrorCode::RoleSeparation);
    }
    let watching = user(EVA, &[Role::Administrator, Role::Auditor, Role::Viewer], &[]);
    let mut ledger = ledger;
    apply_user_change(&mut ledger, 1, UserChange::Enroll(watching));
}

#[test]
fn a_change_that_makes_a_quorum_impossible_is_refused() {
    let mut ledger = TestLedger::with_officers();
    let three = vec![Requirement { approvals: 3, group: label("treasury") }];
    let change_quorum = |policy: &[Requirement]| {
        let quorums = governance_with_officers().quorums;
        UserChange::ChangeQuorums(GovernanceQuorums { policy: policy.to_vec(), ..quorums })
    };
    let four = [Requirement { approvals: 4, group: label("treasury") }];
    // The group has four members, but Ann is also an initiator and can't approve her own requests.
    refused(&ledger, change_quorum(&four), ErrorCode::QuorumUnmeetable);
    let empty_group = [Requirement { approvals: 2, group: label("unknown") }];
    refused(&ledger, change_quorum(&empty_group), ErrorCode::QuorumUnmeetable);
    let single = [Requirement { approvals: 1, group: label("treasury") }];
    refused(&ledger, change_quorum(&single), ErrorCode::QuorumUnmeetable);
    refused(&ledger, change_quorum(&[]), ErrorCode::QuorumUnmeetable);
    apply_user_change(&mut ledger, 1, change_quorum(&three));
    for user in [BEN, CAT, DAN] {
        refused(&ledger, UserChange::Remove { user }, ErrorCode::QuorumUnmeetable);
        let key = public(&key_of(user.0));
        refused(&ledger, UserChange::RemoveKey { user, key }, ErrorCode::QuorumUnmeetable);
    }
}

#[test]
fn an_approval_key_belongs_to_one_user_whose_role_needs_it() {
    let ledger = TestLedger::with_officers();
    let wrong = ErrorCode::ApprovalKeyInvalid;
    let add = |user, key| UserChange::AddKey { user, key };
    let theirs = ApprovalKey::Ed25519 { key: public(&key_of(BEN.0)) };
    refused(&ledger, add(CAT, theirs), wrong);
    refused(
        &ledger,
        add(CAT, ApprovalKey::P256 { key: Bytes([vec![2], vec![0xff; 32]].concat()) }),
        wrong,
    );
    refused(&ledger, add(ADA, passkey(1)), ErrorCode::GovernanceInvalid);
    refused(&ledger, add(EVA, passkey(1)), ErrorCode::UserChange);
    refused(&ledger, UserChange::RemoveKey { user: CAT, key: point(1) }, ErrorCode::UserChange);
    let mut grouped = user(EVA, &[Role::Viewer], &["treasury"]);
    refused(&ledger, UserChange::Enroll(grouped.clone()), ErrorCode::GovernanceInvalid);
    grouped.roles.clear();
    refused(&ledger, UserChange::Enroll(grouped), ErrorCode::GovernanceInvalid);
    refused(&ledger, UserChange::Enroll(user(ANN, &[Role::Viewer], &[])), ErrorCode::UserChange);
    refused(&ledger, UserChange::Remove { user: EVA }, ErrorCode::UserChange);
}

#[test]
fn users_without_the_right_to_propose_are_refused() {
    let mut ledger = TestLedger::with_officers();
    let subject = Subject::Users(UserChange::Remove { user: DAN });
    for (initiator, ok) in [(COM, false), (AUDITOR, false), (EVA, false), (OLA, true), (ADA, true)]
    {
        let proposal = proposal_id(u128::from(initiator.0.as_bytes()[15]));
        let expires_at = ledger.in_an_hour();
        let command =
            Command::Propose { proposal, subject: subject.clone(), initiator, expires_at };
        if ok {
            ledger.execute(command).unwrap();
        } else {
            ledger.refused(command, ErrorCode::RoleMissing);
        }
    }
}

#[test]
fn passkeys_and_p256_keys_can_approve() {
    let mut ledger = TestLedger::with_officers();
    apply_user_change(&mut ledger, 1, UserChange::AddKey { user: CAT, key: passkey(3) });
    let token = ApprovalKey::P256 { key: point(4) };
    apply_user_change(&mut ledger, 2, UserChange::AddKey { user: DAN, key: token });
    ledger.execute(users(&ledger, 3, &UserChange::Remove { user: COM })).unwrap();
    let yes = Vote::Approve;
    let text = ledger.approval_message(proposal_id(3), CAT, yes);
    let wrong = ErrorCode::ApprovalSignature;
    let others = ledger.approval_message(proposal_id(3), DAN, yes);
    ledger.refused(vote_with(3, CAT, point(3), assertion(3, &others, ORIGIN), yes), wrong);
    let phished = assertion(3, &text, "https://custody.example.evil.test");
    ledger.refused(vote_with(3, CAT, point(3), phished, yes), wrong);
    ledger.refused(vote_with(3, CAT, point(3), assertion(4, &text, ORIGIN), yes), wrong);
    let unknown = assertion(4, &text, ORIGIN);
    ledger.refused(vote_with(3, CAT, point(4), unknown, yes), ErrorCode::ApprovalKeyUnknown);
    let done =
        ledger.execute(vote_with(3, CAT, point(3), assertion(3, &text, ORIGIN), yes)).unwrap();
    assert!(matches!(&done[0], Event::Proposal(ProposalEvent::Approved(_))), "{done:?}");
    let text = ledger.approval_message(proposal_id(3), DAN, yes);
    let signature: Signature = secret(4).sign(text.as_bytes());
    let evidence = VoteEvidence::Signature { signature: Bytes(signature.to_bytes().to_vec()) };
    ledger.execute(vote_with(3, DAN, point(4), evidence, yes)).unwrap();
    assert!(!active_governance(&ledger).users.contains_key(&COM));
}

/// Approvals are rechecked against the current users and keys, both at the quorum and by signers.
#[test]
fn approvals_of_removed_users_and_keys_do_not_count() {
    let mut ledger = TestLedger::with_officers();
    let request = ledger.request(1, LTC_WALLET, 1_000);
    ledger.execute(request).unwrap();
    ledger.approve(transfer_proposal(1), &[DAN]);
    apply_user_change(&mut ledger, 1, UserChange::Remove { user: DAN });
    ledger.approve(transfer_proposal(1), &[CAT]);
    assert_eq!(ledger.state.proposals[&transfer_proposal(1)].name(), "open", "Dan was removed");
    ledger.approve(transfer_proposal(1), &[BEN]);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    assert_eq!(ledger.authorized(1, 1), Ok(()));
    apply_user_change(&mut ledger, 2, UserChange::AddKey { user: CAT, key: passkey(3) });
    let key = public(&key_of(CAT.0));
    apply_user_change(&mut ledger, 3, UserChange::RemoveKey { user: CAT, key });
    let refusal = ledger.authorized(1, 1).unwrap_err();
    assert_eq!(
        refusal.code,
        ErrorCode::SignerQuorum,
        "Cat's approval used a key that was since removed: {refusal}"
    );
}

/// Replaces Cat's Ed25519 key with passkey 3, through proposals `n` and `n + 1`.
fn replace_key(ledger: &mut TestLedger, n: u128) {
    apply_user_change(ledger, n, UserChange::AddKey { user: CAT, key: passkey(3) });
    let key = public(&key_of(CAT.0));
    apply_user_change(ledger, n + 1, UserChange::RemoveKey { user: CAT, key });
}

/// Removing a key invalidates the vote signed with it, so the approver may vote once more with the
/// new key.
#[test]
fn an_approver_votes_again_after_their_key_was_replaced() {
    for before in [Vote::Approve, Vote::Reject] {
        let mut ledger = TestLedger::with_officers();
        ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
        let can_vote = |ledger: &TestLedger, who| {
            let refused = can_vote(&ledger.state, transfer_proposal(1), who, ledger.now).err();
            refused.map(|refusal| refusal.code)
        };
        assert_eq!(can_vote(&ledger, CAT), None);
        ledger.execute(ledger.vote(transfer_proposal(1), CAT, before)).unwrap();
        assert_eq!(can_vote(&ledger, CAT), Some(ErrorCode::AlreadyVoted));
        replace_key(&mut ledger, 1);
        assert_eq!(can_vote(&ledger, CAT), None, "the old vote doesn't count");
        assert_eq!(can_vote(&ledger, INITIATOR), Some(ErrorCode::MakerChecker));
        let text = ledger.approval_message(transfer_proposal(1), CAT, Vote::Approve);
        let again = Command::CastVote {
            proposal: transfer_proposal(1),
            vote: Vote::Approve,
            approver: CAT,
            key: point(3),
            evidence: assertion(3, &text, ORIGIN),
        };
        ledger.execute(again.clone()).unwrap();
        ledger.refused(again, ErrorCode::AlreadyVoted);
        ledger.approve(transfer_proposal(1), &[BEN]);
        ledger.execute(ledger.attempt(1, 1)).unwrap();
        assert_eq!(ledger.authorized(1, 1), Ok(()));
    }
}

/// Signers require an approver to be in the group now, as well as when the proposal was opened.
#[test]
fn users_who_left_the_group_do_not_complete_a_withdrawals_quorum() {
    let mut ledger = TestLedger::with_officers();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    let roles = [Role::Approver].into();
    let groups = [label("elsewhere")].into();
    apply_user_change(&mut ledger, 1, UserChange::ChangeRights { user: DAN, roles, groups });
    ledger.approve(transfer_proposal(1), &[DAN, BEN]);
    assert_eq!(ledger.state.proposals[&transfer_proposal(1)].name(), "open");
    ledger.approve(transfer_proposal(1), &[CAT]);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    assert_eq!(ledger.authorized(1, 1), Ok(()));
}

#[test]
fn a_proposal_can_expire_early_once_its_quorum_is_unreachable() {
    let expire = || Command::ExpireProposal { proposal: transfer_proposal(1) };
    // Case 1: only two users can still approve, and one of them is removed below.
    let mut open = TestLedger::with_officers();
    open.execute(open.request(1, LTC_WALLET, 1_000)).unwrap();
    for who in [BEN, CAT] {
        open.execute(open.vote(transfer_proposal(1), who, Vote::Reject)).unwrap();
    }
    // Case 2: it is approved and time-locked, and one of its two approvers is removed below.
    let mut approved = TestLedger::with_officers();
    approved.execute(approved.request(1, LTC_WALLET, WAITS_ABOVE + 1)).unwrap();
    approved.approve(transfer_proposal(1), &[CAT, DAN]);
    for mut ledger in [open, approved] {
        ledger.refused(expire(), ErrorCode::ProposalExpiry);
        apply_user_change(&mut ledger, 1, UserChange::Remove { user: DAN });
        ledger.execute(expire()).unwrap();
        assert_eq!(ledger.state.proposals[&transfer_proposal(1)].name(), "voided");
        assert_eq!(ledger.state.transfers[&transfer(1)].name(), "expired");
        assert!(ledger.state.accounts[&LTC_ACCOUNT].active().unwrap().holds.is_empty());
    }
}

#[test]
fn a_policy_waits_for_its_delay_and_any_officer_can_veto_it() {
    let mut ledger = ledger_with_policy_delay();
    let enact = Command::EnactProposal { proposal: proposal_id(1) };
    ledger.execute(propose(&ledger, 1, Subject::PolicyChange(without_exchange(&ledger)))).unwrap();
    ledger.refused(enact.clone(), ErrorCode::PolicyDelay);
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.refused(enact.clone(), ErrorCode::PolicyDelay);
    ledger.wait(DELAY_S - 1);
    ledger.refused(enact.clone(), ErrorCode::PolicyDelay);
    let mut vetoed = ledger.clone();
    let veto = |officer| Command::VetoProposal { proposal: proposal_id(1), user: officer };
    vetoed.refused(veto(ANN), ErrorCode::RoleMissing);
    vetoed.execute(veto(OLA)).unwrap();
    vetoed.wait(DELAY_S);
    vetoed.refused(enact.clone(), ErrorCode::ProposalNotOpen);
    assert_eq!(vetoed.state.proposals[&proposal_id(1)].name(), "vetoed");
    ledger.wait(1);
    ledger.execute(enact.clone()).unwrap();
    assert_eq!(active_governance(&ledger).policy.version, 2);
    assert!(active_governance(&ledger).policy.destinations.is_empty());
    ledger.refused(enact, ErrorCode::ProposalNotOpen);
    ledger.refused(veto(OLA), ErrorCode::ProposalNotOpen);
}

/// The policy delay extends the proposal's expiry.
#[test]
fn an_approved_policy_does_not_expire_while_it_waits() {
    let mut ledger = ledger_with_policy_delay();
    let subject = Subject::PolicyChange(without_exchange(&ledger));
    let proposal = proposal_id(1);
    let initiator = INITIATOR;
    let expires_at = ledger.now.plus_seconds(60);
    ledger.execute(Command::Propose { proposal, subject, initiator, expires_at }).unwrap();
    ledger.approve(proposal, &[ANN, BEN]);
    ledger.wait(60);
    ledger.refused(Command::ExpireProposal { proposal }, ErrorCode::ProposalExpiry);
    ledger.wait(DELAY_S - 60);
    ledger.execute(Command::EnactProposal { proposal }).unwrap();
}

/// A security officer tightens the policy while two proposals for the same version are pending.
/// Neither may overwrite the tightened policy.
#[test]
fn a_policy_based_on_a_superseded_version_cannot_be_enacted() {
    let mut ledger = ledger_with_policy_delay();
    let policy = next_policy(&ledger);
    propose_and_approve(&mut ledger, 1, Subject::PolicyChange(policy));
    ledger.execute(propose(&ledger, 2, Subject::PolicyChange(next_policy(&ledger)))).unwrap();
    let policy = without_exchange(&ledger);
    ledger.execute(Command::TightenPolicy { policy, user: OLA }).unwrap();
    let late = ledger.vote(proposal_id(2), ANN, Vote::Approve);
    ledger.refused(late, ErrorCode::PolicyInvalid);
    ledger.wait(DELAY_S);
    ledger.execute(Command::EnactProposal { proposal: proposal_id(1) }).unwrap();
    assert_eq!(ledger.state.proposals[&proposal_id(1)].name(), "voided");
    assert!(active_governance(&ledger).policy.destinations.is_empty());
}

#[test]
fn a_policy_whose_approver_was_removed_cannot_be_enacted() {
    let mut ledger = ledger_with_policy_delay();
    ledger.execute(propose(&ledger, 1, Subject::PolicyChange(next_policy(&ledger)))).unwrap();
    ledger.approve(proposal_id(1), &[CAT, DAN]);
    apply_user_change(&mut ledger, 2, UserChange::Remove { user: DAN });
    ledger.wait(DELAY_S);
    ledger.execute(Command::EnactProposal { proposal: proposal_id(1) }).unwrap();
    assert_eq!(ledger.state.proposals[&proposal_id(1)].name(), "voided");
    assert_eq!(active_governance(&ledger).policy.version, 1);
}

#[test]
fn one_officer_can_tighten_the_policy_but_not_loosen_it() {
    let mut ledger = TestLedger::with_officers();
    let policy = without_exchange(&ledger);
    let tighten = |officer| Command::TightenPolicy { policy: policy.clone(), user: officer };
    ledger.refused(tighten(ANN), ErrorCode::RoleMissing);
    ledger.execute(tighten(OLA)).unwrap();
    assert_eq!(active_governance(&ledger).policy.version, 2);
    let mut looser = next_policy(&ledger);
    looser.destinations = genesis_policy().destinations;
    ledger.refused(Command::TightenPolicy { policy: looser, user: OLA }, ErrorCode::PolicyTightens);
}

fn genesis_policy() -> Policy {
    policy_with_delays()
}

/// Otherwise a smaller quorum could bypass a rule by changing the policy.
#[test]
fn a_rule_cannot_require_more_approvals_than_a_policy_change() {
    let mut ledger = TestLedger::with_officers();
    let mut policy = next_policy(&ledger);
    let require = vec![Requirement { approvals: 3, group: label("treasury") }];
    let id = label("three-agree");
    let scope = Scope::default();
    policy.rules.push(PolicyRule { id, scope, effect: Approvals { require }.into() });
    let command = propose(&ledger, 1, Subject::PolicyChange(policy.clone()));
    ledger.refused(command, ErrorCode::GovernanceTooWeak);
    let mut strict = governance_with_officers().quorums;
    strict.policy = vec![Requirement { approvals: 3, group: label("treasury") }];
    apply_user_change(&mut ledger, 2, UserChange::ChangeQuorums(strict));
    ledger.execute(propose(&ledger, 3, Subject::PolicyChange(policy))).unwrap();
    ledger.approve(proposal_id(3), &[ANN, BEN]);
    ledger.refused(Command::EnactProposal { proposal: proposal_id(3) }, ErrorCode::PolicyDelay);
    ledger.approve(proposal_id(3), &[CAT]);
    ledger.execute(Command::EnactProposal { proposal: proposal_id(3) }).unwrap();
}

/// A compromised server acts as if a quorum had approved, or names a user who is not a security
/// officer.
#[test]
fn changes_without_a_quorum_are_refused() {
    let mut ledger = ledger_with_policy_delay();
    let proposal = proposal_id(1);
    ledger.execute(propose(&ledger, 1, Subject::PolicyChange(next_policy(&ledger)))).unwrap();
    ledger.refused(Command::EnactProposal { proposal }, ErrorCode::PolicyDelay);
    for user in [ANN, EVA] {
        let policy = without_exchange(&ledger);
        ledger.refused(Command::TightenPolicy { policy, user }, ErrorCode::RoleMissing);
    }
    ledger.approve(proposal, &[ANN, BEN]);
    // The quorum has approved, but the delay hasn't elapsed.
    ledger.refused(Command::EnactProposal { proposal }, ErrorCode::PolicyDelay);
    ledger.refused(Command::VetoProposal { proposal, user: ANN }, ErrorCode::RoleMissing);
    ledger.execute(Command::VetoProposal { proposal, user: OLA }).unwrap();
}

#[test]
fn an_invalid_proposal_or_a_forged_vote_is_refused() {
    let mut ledger = ledger_with_policy_delay();
    let proposal = proposal_id(1);
    let expires_at = ledger.now.plus_seconds(86_400 * 365);
    let subject = Subject::PolicyChange(next_policy(&ledger));
    let longer =
        Command::Propose { proposal, subject: subject.clone(), initiator: INITIATOR, expires_at };
    ledger.refused(longer, ErrorCode::ProposalExpiry);
    let expires_at = ledger.in_an_hour();
    let strange =
        Command::Propose { proposal, subject: subject.clone(), initiator: AUDITOR, expires_at };
    ledger.refused(strange, ErrorCode::RoleMissing);
    ledger.execute(propose(&ledger, 1, subject)).unwrap();
    // A vote in Cat's name with Dan's signature, then one with a passkey that is not enrolled.
    let text = ledger.approval_message(proposal_id(1), CAT, Vote::Approve);
    let others = VoteEvidence::Signature { signature: sign(&key_of(DAN.0), &text) };
    let vote = vote_with(1, CAT, public(&key_of(CAT.0)), others, Vote::Approve);
    ledger.refused(vote, ErrorCode::ApprovalSignature);
    let vote = vote_with(1, CAT, point(3), assertion(3, &text, ORIGIN), Vote::Approve);
    ledger.refused(vote, ErrorCode::ApprovalKeyUnknown);
}

/// A signature over an altered message is refused, so approvers authorize exactly what they read.
#[test]
fn a_withdrawal_is_bound_to_its_approval_message() {
    let mut ledger = TestLedger::with_officers();
    let request = ledger.request(1, LTC_WALLET, 1_000);
    ledger.execute(request).unwrap();
    let text = ledger.approval_message(transfer_proposal(1), ANN, Vote::Approve);
    for (was, is) in [
        ("0.00001 LTC", "0.00002 LTC"),
        ("2 of 4 approvers", "1 of 4 approvers"),
        ("nothing was ever paid", "it was often paid"),
    ] {
        assert!(text.contains(was), "{was} is not in\n{text}");
        let key = key_of(ANN.0);
        let evidence = VoteEvidence::Signature { signature: sign(&key, &text.replace(was, is)) };
        let proposal = transfer_proposal(1);
        let vote = Vote::Approve;
        let approver = ANN;
        let key = public(&key);
        let forged = Command::CastVote { proposal, vote, approver, key, evidence };
        ledger.refused(forged, ErrorCode::ApprovalSignature);
    }
    assert_eq!(
        ledger.state.transfers[&transfer(1)].request().unwrap().intent.amount,
        Amount::new(1_000)
    );
}

#[test]
fn the_protocol_version_can_only_increase() {
    let ledger = TestLedger::with_officers();
    refused(
        &ledger,
        UserChange::ChangeProtocolVersion { protocol_version: 0 },
        ErrorCode::ProtocolVersion,
    );
    refused(
        &ledger,
        UserChange::ChangeProtocolVersion { protocol_version: 1 },
        ErrorCode::ProtocolVersion,
    );
}

/// A release that doesn't support the version can therefore still be reinstalled while the vote is
/// open.
#[test]
fn an_unknown_protocol_version_can_be_proposed_but_not_activated() {
    let mut ledger = TestLedger::with_officers();
    let protocol_version = strongroom_domain::governance::NEWEST_PROTOCOL_VERSION + 1;
    ledger
        .execute(users(&ledger, 1, &UserChange::ChangeProtocolVersion { protocol_version }))
        .unwrap();
    ledger.approve(proposal_id(1), &[ANN]);
    ledger.refused(ledger.vote(proposal_id(1), BEN, Vote::Approve), ErrorCode::ProtocolVersion);
}

#[test]
fn an_open_proposal_escapes_neither_a_stricter_quorum_nor_a_smaller_group() {
    let roles = [Role::Approver].into();
    for stricter in [
        UserChange::ChangeQuorums(crate::genesis::quorums(3, "treasury")),
        UserChange::ChangeRights { user: DAN, roles, groups: [].into() },
    ] {
        let mut ledger = TestLedger::new(governance_with_officers());
        let has_officer = |ledger: &TestLedger| {
            ledger.state.governance.in_force().unwrap().users.contains_key(&OLA)
        };
        ledger.run(users(&ledger, 1, &UserChange::Remove { user: OLA }));
        apply_user_change(&mut ledger, 2, stricter);
        ledger.approve(proposal_id(1), &[DAN, CAT]);
        assert!(has_officer(&ledger));
        ledger.approve(proposal_id(1), &[BEN]);
        assert!(!has_officer(&ledger));
    }
}

#[test]
fn approvers_read_what_each_quorum_can_do() {
    let mut ledger = TestLedger::new(governance_with_officers());
    let mut quorums = governance_with_officers().quorums;
    quorums.compliance.clone_from(&quorums.users);
    ledger.run(users(&ledger, 1, &UserChange::ChangeQuorums(quorums)));
    let text = ledger.approval_message(proposal_id(1), ANN, Vote::Approve);
    for (quorum, power) in [
        ("policy", "roll back"),
        ("users", "veto period"),
        ("keys", "rotation"),
        ("release", "sanctioned"),
        ("compliance", "stand in for observers"),
    ] {
        let section = text.split("\n  the ").find(|section| section.starts_with(quorum));
        assert!(section.unwrap().contains(power), "{text}");
    }
}
