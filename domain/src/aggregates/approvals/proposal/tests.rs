//! Tests of the `Proposal` aggregate (an approval request): opening, voting, quorum, expiry and
//! cancellation.
//!
//! Users are identified by number, and user 1 is the initiator. Votes carry real Ed25519
//! signatures.

use super::*;
use crate::{
    aggregates::{
        approvals::{
            approval_key::{ApprovalKey, VoteEvidence},
            vote::SignedVote,
        },
        governance::{ActiveGovernance, GovernanceQuorums, User, Witnessing},
        keys::key::{CeremonyPlan, Protocol},
        policy::{Policy, Quorum, Quorums},
    },
    rules::approval_message::{self, ProposalContext},
    tests::scenario::given,
};
use ed25519_dalek::{Signer as _, SigningKey};
use strongroom_primitives::{Bytes, Head, LogId, ProposalId, Role, Tokens, reasons};
use uuid::Uuid;

const INITIATOR: UserId = UserId(Uuid::from_u128(1));
/// When the proposals are opened, in Unix seconds. The value is arbitrary.
const OPENED_AT_S: u64 = 1_000_000;

fn user(n: u128) -> UserId {
    UserId(Uuid::from_u128(n))
}

/// The time `seconds` after the proposal was opened.
fn at(seconds: u64) -> Timestamp {
    Timestamp::from_micros(0).plus_seconds(OPENED_AT_S).plus_seconds(seconds)
}

/// A proposal for a key ceremony that needs `approvals` of the users in `group`, and expires after
/// 100 seconds.
fn opened(approvals: u8, group: &[u128]) -> Opened {
    let plan = CeremonyPlan {
        key: strongroom_primitives::KeyId(Uuid::from_u128(9)),
        protocol: Protocol::Pkcs11Secp256k1,
        threshold: 1,
        participants: vec![strongroom_primitives::SignerId(Uuid::from_u128(8))],
        waivers: [].into(),
    };
    Opened {
        subject: KeyCeremony { plan, cosigners: Vec::new(), wallet: None }.into(),
        initiator: INITIATOR,
        policy_version: 1,
        is_signed: false,
        last_label: None,
        value: None,
        quorums: Quorums(vec![Quorum {
            approvals,
            group: group.iter().map(|n| user(*n)).collect(),
        }]),
        delay_s: 0,
        expires_at: at(100),
    }
}

fn key(n: u128) -> SigningKey {
    SigningKey::from_bytes(&strongroom_primitives::Digest::sha256(&n.to_be_bytes()).0)
}

/// User `n`'s vote. A `VerifiedVote` can only come from verifying a signature, so this builds a
/// minimal state to verify it against.
fn signed(opened: &Opened, n: u128, vote: Vote) -> VerifiedVote {
    let public = Bytes(key(n).verifying_key().to_bytes().to_vec());
    let approver = User {
        id: user(n),
        roles: [Role::Approver].into(),
        groups: BTreeSet::new(),
        approval_keys: vec![ApprovalKey::Ed25519 { key: public.clone() }],
        invitation: None,
        auto_approver: false,
    };
    let in_force = ActiveGovernance {
        protocol_version: 1,
        log: LogId(Uuid::from_u128(7)),
        log_key: Bytes::default(),
        log_key_ml_dsa_44: Bytes::default(),
        users: [(approver.id, approver)].into(),
        signers: BTreeMap::new(),
        service_accounts: BTreeMap::new(),
        suspensions: crate::aggregates::governance::Suspensions::default(),
        builds: BTreeMap::new(),
        approval_origins: [].into(),
        compliance_origins: [].into(),
        quorums: GovernanceQuorums {
            policy: Vec::new(),
            users: Vec::new(),
            keys: Vec::new(),
            release: Vec::new(),
            compliance: Vec::new(),
            policy_delay_s: 0,
        },
        destinations_since: BTreeMap::new(),
        service_accounts_since: BTreeMap::new(),
        policy: Policy {
            version: 1,
            destinations: Vec::new(),
            rules: Vec::new(),
            confirmations: BTreeMap::new(),
            finalized_after: [].into(),
            observers: [].into(),
            tokens: Tokens::default(),
            gas_station: [].into(),
            withdrawal_fees_per_day: [].into(),
            proposal_lifetime_s: 60,
            prices: None,
            reserves_every_s: None,
            book_transfers: Vec::new(),
            offline_sessions: None,
            compliance: None,
            max_float: [].into(),
            service_fees: [].into(),
        },
        witnessing: Witnessing { max_age_s: 600, outside: Vec::new() },
        earlier_veto_periods_s: [].into(),
        rollbacks: 0,
    };
    let place = ProposalContext {
        log: in_force.log,
        proposal: ProposalId(Uuid::from_u128(6)),
        opened_at: Head::default(),
    };
    let votes = Votes::none(opened.clone());
    let governance = crate::aggregates::governance::Governance::new(in_force);
    let state = crate::state::State { governance, ..crate::state::State::default() };
    let text = approval_message::approval(&state, &place, &votes, vote, user(n));
    let signature = Bytes(key(n).sign(text.as_bytes()).to_bytes().to_vec());
    let evidence = VoteEvidence::Signature { signature };
    let signed = SignedVote { vote, approver: user(n), key: public, evidence };
    approval_message::verify_vote(&state, &place, &votes, &signed).expect("a signature")
}

/// Makes every member of the quorum's groups eligible to vote.
fn all_eligible(opened: &Opened) -> Approvers {
    Approvers { eligible_approvers: opened.quorums.users(), ..Approvers::default() }
}

fn vote(opened: &Opened, n: u128, vote: Vote) -> Command {
    let approvers = all_eligible(opened);
    Command::Vote { vote: signed(opened, n, vote), approvers, now: at(1) }
}

fn expire(seconds: u64) -> Command {
    Command::Expire { void: None, now: at(seconds) }
}

fn approved(opened: &Opened, n: u128) -> ProposalEvent {
    let (SignedVote { key, evidence, .. }, _) = signed(opened, n, Vote::Approve).into_parts();
    Approved { approver: user(n), key, evidence: Some(evidence), auto_approver: false }.into()
}

fn rejection(opened: &Opened, n: u128) -> ProposalEvent {
    let (SignedVote { key, evidence, .. }, _) = signed(opened, n, Vote::Reject).into_parts();
    RejectionRecorded { approver: user(n), key, evidence, auto_approver: false }.into()
}

/// The event that the users `who` completed the quorum.
fn reached(who: &[u128]) -> ProposalEvent {
    QuorumReached { approvers: who.iter().map(|n| user(*n)).collect() }.into()
}

fn open(opened: &Opened) -> Command {
    Command::Open { opened: opened.clone(), now: at(0), lifetime_s: 100 }
}

#[test]
fn a_proposal_is_opened_once_and_with_a_reachable_quorum() {
    let proposal = opened(2, &[2, 3, 4]);
    given::<Proposal>([]).when(open(&proposal)).then([proposal.clone().into()]);
    given::<Proposal>([proposal.clone().into()])
        .when(open(&proposal))
        .then_refused(ErrorCode::IdTaken);
    for wrong in [opened(1, &[2, 3]), opened(3, &[2, 3]), opened(0, &[])] {
        given::<Proposal>([]).when(open(&wrong)).then_refused(ErrorCode::PolicyInvalid);
    }
    given::<Proposal>([]).when(open(&opened(2, &[1, 2]))).then_refused(ErrorCode::MakerChecker);
}

#[test]
fn a_proposal_expires_within_the_longest_lifetime() {
    for expires_at in [at(0), at(101)] {
        let wrong = Opened { expires_at, ..opened(2, &[2, 3]) };
        given::<Proposal>([]).when(open(&wrong)).then_refused(ErrorCode::ProposalExpiry);
    }
}

#[test]
fn the_approval_that_completes_the_quorum_reaches_it() {
    let proposal = opened(2, &[2, 3, 4]);
    let history = [proposal.clone().into(), approved(&proposal, 2)];
    given::<Proposal>(history.clone())
        .when(vote(&proposal, 3, Vote::Approve))
        .then([approved(&proposal, 3), reached(&[2, 3])]);
    given::<Proposal>(history)
        .when(vote(&proposal, 2, Vote::Approve))
        .then_refused(ErrorCode::AlreadyVoted);
}

#[test]
fn a_proposal_is_rejected_once_too_few_can_approve_it() {
    let proposal = opened(2, &[2, 3, 4]);
    let history = [proposal.clone().into(), rejection(&proposal, 2)];
    given::<Proposal>([proposal.clone().into()])
        .when(vote(&proposal, 2, Vote::Reject))
        .then([rejection(&proposal, 2)]);
    given::<Proposal>(history.clone())
        .when(vote(&proposal, 3, Vote::Reject))
        .then([rejection(&proposal, 3), Rejected {}.into()]);
    given::<Proposal>(history)
        .when(vote(&proposal, 2, Vote::Approve))
        .then_refused(ErrorCode::AlreadyVoted);
}

#[test]
fn neither_the_initiator_nor_a_non_member_can_vote() {
    let proposal = opened(2, &[1, 2, 3]);
    given::<Proposal>([proposal.clone().into()])
        .when(vote(&proposal, 1, Vote::Approve))
        .then_refused(ErrorCode::MakerChecker);
    given::<Proposal>([proposal.clone().into()])
        .when(vote(&proposal, 5, Vote::Approve))
        .then_refused(ErrorCode::ApproverNotInGroup);
}

#[test]
fn a_vote_at_the_expiry_time_is_refused() {
    let proposal = opened(2, &[2, 3]);
    let vote = signed(&proposal, 2, Vote::Approve);
    let late = Command::Vote { vote, approvers: all_eligible(&proposal), now: at(100) };
    given::<Proposal>([proposal.into()]).when(late).then_refused(ErrorCode::ProposalExpiry);
}

#[test]
fn a_closed_proposal_stays_closed() {
    let proposal = opened(2, &[2, 3]);
    let ends: [ProposalEvent; 3] = [Rejected {}.into(), Canceled {}.into(), Expired {}.into()];
    for end in ends {
        let over = [proposal.clone().into(), end];
        let commands = [
            vote(&proposal, 2, Vote::Approve),
            Command::Cancel { user: INITIATOR },
            expire(200),
            Command::Fulfill,
            Command::Void { reason: reasons::canceled_on_chain() },
        ];
        for command in commands {
            given::<Proposal>(over.clone()).when(command).then_refused(ErrorCode::ProposalNotOpen);
        }
        given::<Proposal>(over).cannot_be_followed_by(reached(&[2, 3]));
    }
}

#[test]
fn only_the_initiator_can_cancel_and_only_before_the_quorum() {
    let proposal = opened(2, &[2, 3]);
    let cancel = |user| Command::Cancel { user };
    given::<Proposal>([proposal.clone().into()])
        .when(cancel(user(2)))
        .then_refused(ErrorCode::NotTheInitiator);
    given::<Proposal>([proposal.clone().into()]).when(cancel(INITIATOR)).then([Canceled {}.into()]);
    given::<Proposal>([proposal.into(), reached(&[2, 3])])
        .when(cancel(INITIATOR))
        .then_refused(ErrorCode::ProposalNotOpen);
}

#[test]
fn a_proposal_expires_at_its_time_whether_approved_or_not() {
    let proposal = opened(2, &[2, 3]);
    for history in [vec![proposal.clone().into()], vec![proposal.into(), reached(&[2, 3])]] {
        given::<Proposal>(history.clone()).when(expire(99)).then_refused(ErrorCode::ProposalExpiry);
        given::<Proposal>(history).when(expire(100)).then([Expired {}.into()]);
    }
}

#[test]
fn approvals_are_used_up_or_voided_only_once() {
    let proposal = opened(2, &[2, 3]);
    let history = [proposal.clone().into(), reached(&[2, 3])];
    given::<Proposal>(history.clone()).when(Command::Fulfill).then([Fulfilled {}.into()]);
    let reason = reasons::canceled_on_chain();
    let voided = given::<Proposal>(history)
        .when(Command::Void { reason: reason.clone() })
        .then([Voided { reason }.into()]);
    assert_eq!(
        voided.decide(Command::Fulfill).map_err(|r| r.code),
        Err(ErrorCode::ProposalNotOpen)
    );
    given::<Proposal>([proposal.into()])
        .when(Command::Fulfill)
        .then_refused(ErrorCode::ProposalNotOpen);
}
