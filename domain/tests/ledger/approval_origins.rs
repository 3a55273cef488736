//! Tests of the web origins whose passkeys may vote on proposals.
//!
//! Governance lists `approval_origins`, whose passkeys may vote on anything (if the list is empty,
//! those of any origin may), and `compliance_origins`, whose passkeys count only for compliance
//! decisions. A *relay* is a service account that may only propose to enroll approvers' passkeys.
//!
//! `list_origins(approval, compliance)` builds the change that sets both lists.

use crate::{
    compliance::{self, ledger_with_compliance_server, propose_screening, require_check},
    genesis::quorum,
    governance::{apply_user_change, proposal_id, propose, refused},
    institution::*,
    ledger::*,
    names::*,
};
use strongroom_domain::{
    ErrorCode, UserId,
    approval_message::{self, Vote},
    governance::{GovernanceConfig, GovernanceQuorums, Role, ServiceAccount, User, UserChange},
    proposal::Subject,
    screening::{ScreeningCheck, ScreeningSubject},
};
use strongroom_domain_testkit::passkeys::*;
use uuid::Uuid;

const COMPLIANCE_ORIGIN: &str = "https://officers.custody.example";
const RELAY: UserId = UserId(Uuid::from_u128(0xb1));
const UNKNOWN: ErrorCode = ErrorCode::ApprovalKeyUnknown;

/// Builds the change that enrolls test passkey `n`, bound to `origin`, for `user`.
fn add_passkey(user: UserId, n: u8, origin: &str) -> UserChange {
    UserChange::AddKey { user, key: passkey_for(n, origin) }
}

fn remove_file_key(user: UserId) -> UserChange {
    UserChange::RemoveKey { user, key: public(&key_of(user.0)) }
}

fn relay_with(ledger: &TestLedger, roles: &[Role]) -> UserChange {
    UserChange::EnrollServiceAccount(ServiceAccount {
        id: RELAY,
        key: public(&key_of(RELAY.0)),
        roles: roles.iter().copied().chain([Role::Relay]).collect(),
        scopes: [].into(),
        networks: Vec::new(),
        expires_at: ledger.now.plus_seconds(1_000_000),
    })
}

#[test]
fn only_passkeys_for_listed_origins_vote() {
    let mut ledger = TestLedger::with_officers();
    apply_user_change(&mut ledger, 1, add_passkey(CAT, 3, ORIGIN));
    apply_user_change(&mut ledger, 2, add_passkey(CAT, 4, MIRROR_ORIGIN));
    apply_user_change(&mut ledger, 3, list_origins(&[MIRROR_ORIGIN], &[]));
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    let id = transfer_proposal(1);
    for vote in [passkey_vote, passkey_bulk_vote] {
        let mut ledger = ledger.clone();
        ledger.refused(vote(&ledger.state, id, CAT, 3, ORIGIN), UNKNOWN);
        ledger.refused(vote(&ledger.state, id, CAT, 3, MIRROR_ORIGIN), UNKNOWN);
        ledger.refused(vote(&ledger.state, id, CAT, 4, ORIGIN), ErrorCode::ApprovalSignature);
        ledger.execute(vote(&ledger.state, id, CAT, 4, MIRROR_ORIGIN)).unwrap();
        ledger.approve(id, &[BEN]);
        ledger.execute(ledger.attempt(1, 1)).unwrap();
        assert_eq!(ledger.authorized(1, 1), Ok(()));
    }
}

#[test]
fn votes_stop_counting_when_their_origin_is_unlisted() {
    let mut ledger = TestLedger::with_officers();
    apply_user_change(&mut ledger, 1, add_passkey(CAT, 3, ORIGIN));
    for (n, wallet) in [(1, LTC_WALLET), (2, ETH_WALLET)] {
        ledger.execute(ledger.request(n, wallet, 1_000)).unwrap();
        ledger.execute(passkey_vote(&ledger.state, transfer_proposal(n), CAT, 3, ORIGIN)).unwrap();
    }
    ledger.approve(transfer_proposal(1), &[BEN]);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    assert_eq!(ledger.authorized(1, 1), Ok(()));
    apply_user_change(&mut ledger, 2, list_origins(&[MIRROR_ORIGIN], &[]));
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::SignerQuorum);
    ledger.approve(transfer_proposal(2), &[BEN]);
    assert_eq!(ledger.state.proposals[&transfer_proposal(2)].name(), "open");
    ledger.approve(transfer_proposal(2), &[CAT]);
    assert_eq!(ledger.state.proposals[&transfer_proposal(2)].name(), "approved");
}

#[test]
fn passkeys_for_other_origins_cannot_be_enrolled() {
    let mut ledger = TestLedger::with_officers();
    apply_user_change(&mut ledger, 1, list_origins(&[MIRROR_ORIGIN], &[COMPLIANCE_ORIGIN]));
    let invalid = ErrorCode::ApprovalKeyInvalid;
    refused(&ledger, add_passkey(CAT, 3, ORIGIN), invalid);
    refused(&ledger, add_passkey(COM, 3, ORIGIN), invalid);
    refused(&ledger, add_passkey(CAT, 3, COMPLIANCE_ORIGIN), invalid);
    let mut config = governance_with_officers();
    let newcomer = User { id: RELAY, approval_keys: vec![passkey(3)], ..config.users[2].clone() };
    refused(&ledger, UserChange::Enroll(newcomer.clone()), invalid);
    config.users.push(newcomer);
    config.check().unwrap();
    config.approval_origins.insert(MIRROR_ORIGIN.to_owned());
    assert_eq!(config.check().unwrap_err().code, invalid);
}

#[test]
fn compliance_origins_admit_only_compliance_decisions() {
    let mut ledger = ledger_with_compliance_server();
    apply_user_change(&mut ledger, 2, add_passkey(CAT, 3, ORIGIN));
    apply_user_change(&mut ledger, 3, add_passkey(CAT, 4, COMPLIANCE_ORIGIN));
    apply_user_change(&mut ledger, 4, add_passkey(DAN, 5, COMPLIANCE_ORIGIN));
    apply_user_change(&mut ledger, 5, list_origins(&[MIRROR_ORIGIN], &[COMPLIANCE_ORIGIN]));
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    for vote in [passkey_vote, passkey_bulk_vote] {
        ledger
            .refused(vote(&ledger.state, transfer_proposal(1), CAT, 4, COMPLIANCE_ORIGIN), UNKNOWN);
    }
    require_check(&mut ledger, "travel_rule", ScreeningCheck::TravelRule);
    ledger.execute(ledger.request(2, LTC_WALLET, 1_000)).unwrap();
    let about = ScreeningSubject::Transfer(transfer(2));
    ledger.execute(propose_screening(&ledger, 6, about, ScreeningCheck::TravelRule)).unwrap();
    let id = proposal_id(6);
    ledger.refused(passkey_vote(&ledger.state, id, CAT, 3, ORIGIN), UNKNOWN);
    ledger.refused(passkey_vote(&ledger.state, id, DAN, 5, COMPLIANCE_ORIGIN), UNKNOWN);
    ledger.execute(passkey_vote(&ledger.state, id, CAT, 4, COMPLIANCE_ORIGIN)).unwrap();
    ledger.approve(id, &[BEN]);
    assert!(ledger.state.proposals[&id].votes().is_none(), "the quorum is reached");

    let governance = ledger.state.governance.in_force().unwrap();
    let relayed = |origin| {
        governance
            .check_may_propose(compliance::SERVER, &Subject::Users(add_passkey(CAT, 6, origin)))
    };
    assert!(relayed(COMPLIANCE_ORIGIN).is_ok() && relayed(MIRROR_ORIGIN).is_err());
}

#[test]
fn a_change_that_locks_out_a_quorum_is_refused() {
    let mut ledger = TestLedger::with_officers();
    let quorums = ledger.state.governance.in_force().unwrap().quorums.clone();
    let release = quorum(3, "treasury");
    apply_user_change(&mut ledger, 2, add_passkey(CAT, 3, COMPLIANCE_ORIGIN));
    apply_user_change(&mut ledger, 3, remove_file_key(CAT));
    let subject = Subject::Users(list_origins(&[MIRROR_ORIGIN], &[]));
    ledger.execute(propose(&ledger, 4, subject)).unwrap();
    let message = ledger.approval_message(proposal_id(4), BEN, Vote::Approve);
    assert!(message.contains(&format!("WARNING: user {CAT} will have no key")), "{message}");
    apply_user_change(
        &mut ledger,
        5,
        UserChange::ChangeQuorums(GovernanceQuorums { release, ..quorums }),
    );
    for compliance in [&[][..], &[COMPLIANCE_ORIGIN]] {
        refused(&ledger, list_origins(&[MIRROR_ORIGIN], compliance), ErrorCode::QuorumUnmeetable);
    }
    apply_user_change(&mut ledger, 6, add_passkey(CAT, 4, MIRROR_ORIGIN));
    ledger.approve(proposal_id(4), &[ANN, BEN]);
    refused(&ledger, list_origins(&[ORIGIN], &[]), ErrorCode::QuorumUnmeetable);
}

#[test]
fn origins_are_validated() {
    let ledger = TestLedger::with_officers();
    let invalid = ErrorCode::GovernanceInvalid;
    for origin in [
        "",
        "approve.example",
        "http://approve.example",
        "http://localhost.example",
        "http://localhost:1@approve.example",
        "https://",
        "https://approve..example",
        "https://Approve.example",
        "https://\u{430}pprove.example",
        "https://approve.example/",
        "https://approve.example:",
        "https://approve.example:443",
        "https://approve.example:08443",
        "https://*.example",
        "https://approve.example\nWARNING",
    ] {
        refused(&ledger, list_origins(&[origin], &[]), invalid);
        refused(&ledger, list_origins(&[MIRROR_ORIGIN], &[origin]), invalid);
    }
    let many: Vec<_> = (0..11).map(|n| format!("https://{n}.example")).collect();
    let many: Vec<_> = many.iter().map(String::as_str).collect();
    refused(&ledger, list_origins(&many, &[]), invalid);
    refused(&ledger, list_origins(&[], &[COMPLIANCE_ORIGIN]), invalid);
    refused(&ledger, list_origins(&[MIRROR_ORIGIN], &[MIRROR_ORIGIN]), invalid);
    refused(&ledger, list_origins(&[], &[]), ErrorCode::UserChange);
}

#[test]
fn the_genesis_message_lists_the_origins() {
    let approval_origins = [MIRROR_ORIGIN.to_owned()].into();
    let config = GovernanceConfig { approval_origins, ..governance_with_officers() };
    let lines = format!("where passkeys may sign:\n  {MIRROR_ORIGIN}\n");
    assert!(approval_message::genesis(&config).contains(&lines));
}

#[test]
fn a_relay_only_proposes_approvers_passkeys() {
    let mut ledger = TestLedger::with_officers();
    for role in [Role::Initiator, Role::Compliance, Role::Observer] {
        refused(&ledger, relay_with(&ledger, &[role]), ErrorCode::RoleSeparation);
    }
    let (roles, groups) = ([Role::Relay].into(), [].into());
    let as_user = UserChange::ChangeRights { user: AUDITOR, roles, groups };
    refused(&ledger, as_user, ErrorCode::GovernanceInvalid);
    let relay = relay_with(&ledger, &[Role::Auditor]);
    apply_user_change(&mut ledger, 1, relay);
    apply_user_change(&mut ledger, 2, list_origins(&[MIRROR_ORIGIN], &[COMPLIANCE_ORIGIN]));
    let governance = ledger.state.governance.in_force().unwrap();
    let may = |change| governance.check_may_propose(RELAY, &Subject::Users(change)).is_ok();
    assert!(may(add_passkey(CAT, 3, MIRROR_ORIGIN)));
    assert!(!may(add_passkey(CAT, 3, COMPLIANCE_ORIGIN)));
    assert!(!may(add_passkey(OLA, 3, MIRROR_ORIGIN)), "Ola is not an approver");
    assert!(!may(remove_file_key(CAT)));
    assert!(!may(list_origins(&[], &[])));
}
