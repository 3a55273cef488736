//! Tests the safeguards on governance that apply once there is a mainnet wallet: no quorum can
//! outvote a larger one or skip the veto period.
//!
//! Governance has a separate quorum for each kind of change (`users`, `policy`, `keys` and others).
//! The *veto period* is the delay between the approval of a change that extends trust and its
//! enactment, during which a security officer (`OLA`) can veto it.

use crate::{
    commands::{frost_plan, open_account},
    genesis::*,
    governance::{apply_user_change, proposal_id, propose, refused},
    institution::*,
    ledger::*,
    names::*,
};
use strongroom_domain::{
    Amount, Command, ErrorCode, KeyId, Network, Pool, UserId, WalletId,
    approval_message::Vote,
    governance::{
        ActiveGovernance, GovernanceConfig, GovernanceQuorums, Role, ServiceAccount, SignerChange,
        UserChange, Witnessing,
    },
    key::{CeremonyPlan, Protocol},
    policy::{Approvals, RuleEffect},
    proposal::{ClosedProposal, ExtendWallet, Proposal, Subject},
    wallet::{Rotation, Tier},
};
use strongroom_domain_testkit::mainnet::comply;
use uuid::Uuid;

const VETO_S: u64 = 2 * 86_400;
/// A new user or service account, which a dishonest quorum could enroll to gain control.
const PUPPET: UserId = UserId(Uuid::from_u128(0xf1));

/// Admits two mainnets, and has a veto period and a second group, `risk`.
fn config() -> GovernanceConfig {
    let mut config = governance_with_officers();
    config.quorums.policy_delay_s = VETO_S;
    config.policy.confirmations.extend([(Network::BITCOIN, 6), (Network::ETHEREUM, 64)]);
    let mut config = comply(config);
    config.approval_origins = ["https://a.example", "https://b.example"].map(String::from).into();
    let risk =
        (0xe1..=0xe3).map(|n| user(UserId(Uuid::from_u128(n)), &[Role::Approver], &["risk"]));
    config.users.extend(risk);
    config
}

/// Builds the command that creates a mainnet wallet with the same ID as its key.
fn create(key: KeyId, tier: Tier) -> Command {
    let (wallet, network) = (WalletId(key.0), Network::BITCOIN);
    Command::CreateWallet { wallet, network, key, tier, user: INITIATOR, pool: Pool::Omnibus }
}

/// Generates key `n` among the first four signers.
fn generate(ledger: &mut TestLedger, n: u128, threshold: u16) -> KeyId {
    let key = KeyId(Uuid::from_u128(0xc00 + n));
    let participants = (1..=4).map(signer).collect();
    let plan = CeremonyPlan { key, threshold, participants, ..frost_plan() };
    ledger.generate_key(plan, 0xd00 + n);
    key
}

/// Creates the first mainnet wallet, which activates the safeguards.
fn go_live(mut ledger: TestLedger) -> TestLedger {
    let key = generate(&mut ledger, 0, 3);
    ledger.run(create(key, Tier::Warm));
    ledger
}

fn mainnet() -> TestLedger {
    go_live(TestLedger::new(config()))
}

fn in_force(ledger: &TestLedger) -> &ActiveGovernance {
    ledger.state.governance.in_force().unwrap()
}

fn enact(n: u128) -> Command {
    Command::EnactProposal { proposal: proposal_id(n) }
}

fn is_closed(ledger: &TestLedger, n: u128, how: ClosedProposal) -> bool {
    ledger.state.proposals[&proposal_id(n)] == Proposal::Closed(how)
}

fn enroll(role: Role, groups: &[&str]) -> UserChange {
    UserChange::Enroll(user(PUPPET, &[role], groups))
}

fn add_key(owner: UserId) -> UserChange {
    let key = user(PUPPET, &[Role::Approver], &[]).approval_keys.remove(0);
    UserChange::AddKey { user: owner, key }
}

fn rights(id: UserId, roles: &[Role], groups: &[&str]) -> UserChange {
    let changed = user(id, roles, groups);
    UserChange::ChangeRights { user: id, roles: changed.roles, groups: changed.groups }
}

fn service(ledger: &TestLedger, role: Role) -> UserChange {
    UserChange::EnrollServiceAccount(ServiceAccount {
        id: PUPPET,
        key: public(&key_of(PUPPET.0)),
        roles: [role].into(),
        scopes: [].into(),
        networks: Vec::new(),
        expires_at: ledger.now.plus_seconds(2 * VETO_S),
    })
}

fn set_quorums(edit: impl FnOnce(&mut GovernanceQuorums)) -> UserChange {
    let mut quorums = config().quorums;
    edit(&mut quorums);
    UserChange::ChangeQuorums(quorums)
}

fn set_witnesses(edit: impl FnOnce(&mut Witnessing)) -> UserChange {
    let mut witnessing = config().witnessing;
    edit(&mut witnessing);
    UserChange::ChangeWitnesses(witnessing)
}

fn set_origins(origins: &[&str]) -> UserChange {
    let approval_origins = origins.iter().copied().map(String::from).collect();
    UserChange::ChangeApprovalOrigins { approval_origins, compliance_origins: [].into() }
}

/// The first change was approved as the addition of one origin, and would restore the breached one.
#[test]
fn a_change_in_its_veto_period_does_not_undo_a_later_restriction() {
    let mut ledger = mainnet();
    let [a, b, c] = ["https://a.example", "https://b.example", "https://c.example"];
    apply_user_change(&mut ledger, 1, set_origins(&[a, b, c]));
    apply_user_change(&mut ledger, 2, rights(CAT, &[Role::Approver], &["treasury", "risk"]));
    apply_user_change(&mut ledger, 3, set_origins(&[b]));
    assert!(is_closed(&ledger, 1, ClosedProposal::Voided));
    ledger.wait(VETO_S);
    ledger.run(enact(2));
    assert!(is_closed(&ledger, 2, ClosedProposal::Fulfilled));
    assert!(in_force(&ledger).approval_origins.iter().eq([b]));
}

#[test]
fn the_users_quorum_must_be_the_largest() {
    let mut weak = config();
    weak.quorums.policy = quorum(3, "treasury");
    let mut ledger = TestLedger::new(weak).create_wallets();
    let key = generate(&mut ledger, 0, 3);
    ledger.refused(create(key, Tier::Hot), ErrorCode::GovernanceTooWeak);
    let extend = ExtendWallet { wallet: ETH_WALLET, network: Network::ETHEREUM };
    ledger.refused(propose(&ledger, 1, extend.into()), ErrorCode::GovernanceTooWeak);

    let ledger = mainnet();
    let three = || quorum(3, "treasury");
    for larger in [
        set_quorums(|quorums| quorums.policy = three()),
        set_quorums(|quorums| quorums.keys = three()),
        set_quorums(|quorums| quorums.release = three()),
        set_quorums(|quorums| quorums.compliance = three()),
    ] {
        refused(&ledger, larger, ErrorCode::GovernanceTooWeak);
    }
}

#[test]
fn the_policy_quorum_must_match_rules_that_add_up() {
    let mut ledger = mainnet();
    let mut policy = active_policy(&ledger);
    policy.version += 1;
    policy.rules.push(rule("risk", Approvals { require: quorum(1, "risk") }));
    ledger.refused(propose(&ledger, 1, policy.clone().into()), ErrorCode::GovernanceTooWeak);
    let mut by_label = policy.clone();
    for rule in &mut by_label.rules {
        rule.scope.destinations = ["allowlisted".to_owned().try_into().unwrap()].into();
    }
    by_label.rules.last_mut().unwrap().scope.destinations =
        [policy.destinations[0].label.clone()].into();
    ledger.refused(propose(&ledger, 1, by_label.into()), ErrorCode::GovernanceTooWeak);
    // In an emergency, the same rule blocks neither a tightening nor a successor wallet.
    ledger.run(Command::TightenPolicy { policy, user: OLA });
    let key = generate(&mut ledger, 1, 3);
    ledger.run(create(key, Tier::Warm));
}

#[test]
fn a_change_that_extends_trust_waits_and_can_be_vetoed() {
    let start = mainnet();
    let changes = [
        enroll(Role::Approver, &["treasury"]),
        add_key(CAT),
        rights(CAT, &[Role::Approver], &["treasury", "risk"]),
        rights(CAT, &[Role::Approver, Role::Compliance], &["treasury"]),
        service(&start, Role::Observer),
        service(&start, Role::Compliance),
        set_quorums(|quorums| quorums.policy_delay_s = 0),
        set_quorums(|quorums| quorums.policy = quorum(2, "risk")),
        set_quorums(|quorums| quorums.compliance = quorum(2, "risk")),
        set_witnesses(|witnessing| witnessing.max_age_s += 1),
        set_witnesses(|witnessing| witnessing.outside[0].key = public(&witness_key_of(9))),
        set_origins(&["https://c.example"]),
    ];
    let new_signer = SignerChange::Enroll(simulated_signer(9)).into();
    for subject in changes.into_iter().map(Subject::from).chain([new_signer]) {
        let mut ledger = start.clone();
        ledger.run(propose(&ledger, 1, subject.clone()));
        ledger.approve(proposal_id(1), &[ANN, BEN]);
        ledger.wait(VETO_S - 1);
        assert_eq!(in_force(&ledger), in_force(&start), "{subject:?}");
        ledger.refused(enact(1), ErrorCode::PolicyDelay);
        ledger.wait(1);

        let mut vetoed = ledger.clone();
        vetoed.run(Command::VetoProposal { proposal: proposal_id(1), user: OLA });
        vetoed.refused(enact(1), ErrorCode::ProposalNotOpen);
        ledger.run(enact(1));
        assert_ne!(in_force(&ledger), in_force(&start), "{subject:?}");
    }
}

/// An expired observer stops deposits, so its renewal must not wait.
#[test]
fn a_renewal_takes_effect_at_once() {
    let mut ledger = mainnet();
    ledger.run(propose(&ledger, 1, service(&ledger, Role::Observer).into()));
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.wait(VETO_S);
    ledger.run(enact(1));
    let later = ledger.now.plus_seconds(10 * VETO_S);
    ledger.run(propose(&ledger, 2, crate::governance::renew(&[PUPPET], later).into()));
    ledger.approve(proposal_id(2), &[ANN, BEN]);
    assert_eq!(in_force(&ledger).service_accounts[&PUPPET].expires_at, later);
}

#[test]
fn removals_and_restrictions_take_effect_at_once() {
    let start = mainnet();
    for restriction in [
        UserChange::Remove { user: OLA },
        UserChange::RemoveKey { user: DAN, key: public(&key_of(DAN.0)) },
        rights(DAN, &[Role::Approver], &[]),
        enroll(Role::Auditor, &[]),
        service(&start, Role::Initiator),
        service(&start, Role::Relay),
        set_quorums(|quorums| quorums.policy_delay_s += 1),
        set_quorums(|quorums| quorums.users = quorum(3, "treasury")),
        set_witnesses(|witnessing| witnessing.outside.truncate(1)),
        set_origins(&["https://a.example"]),
    ] {
        let mut ledger = start.clone();
        apply_user_change(&mut ledger, 1, restriction.clone());
        assert!(is_closed(&ledger, 1, ClosedProposal::Fulfilled), "{restriction:?}");
    }
}

#[test]
fn opening_a_proposal_early_skips_no_veto_period() {
    let mut before_launch = TestLedger::new(config());
    before_launch.run(propose(&before_launch, 1, add_key(CAT).into()));
    // This grants no group when it is proposed, but would restore one later.
    let mut demoted = mainnet();
    let harmless = rights(DAN, &[Role::Approver, Role::Viewer], &["treasury"]);
    demoted.run(propose(&demoted, 1, harmless.into()));
    apply_user_change(&mut demoted, 2, rights(DAN, &[Role::Approver], &[]));
    assert!(is_closed(&demoted, 1, ClosedProposal::Voided));
    let mut ledger = go_live(before_launch);
    ledger.refused(ledger.vote(proposal_id(1), ANN, Vote::Approve), ErrorCode::PolicyDelay);
    ledger.run(Command::ExpireProposal { proposal: proposal_id(1) });
}

#[test]
fn a_waiting_change_is_void_without_its_voters_its_officers_or_its_full_period() {
    let mut start = mainnet();
    apply_user_change(&mut start, 1, add_key(CAT));
    let interruptions: [fn(&mut TestLedger); 3] = [
        |ledger| ledger.run(suspend(OLA, BEN)),
        |ledger| ledger.run(suspend(OLA, OLA)),
        |ledger| apply_user_change(ledger, 2, set_quorums(|quorums| quorums.policy_delay_s += 1)),
    ];
    for interrupt in interruptions {
        let mut ledger = start.clone();
        interrupt(&mut ledger);
        ledger.wait(VETO_S);
        ledger.run(enact(1));
        assert!(is_closed(&ledger, 1, ClosedProposal::Voided));
    }
}

#[test]
fn a_suspended_officer_can_get_a_new_key() {
    let mut ledger = mainnet();
    ledger.run(suspend(OLA, OLA));
    apply_user_change(&mut ledger, 1, add_key(OLA));
    ledger.wait(VETO_S);
    ledger.run(enact(1));
    assert_eq!(in_force(&ledger).users[&OLA].approval_keys.len(), 2);
}

#[test]
fn a_rotation_to_a_less_protected_wallet_is_approved_like_a_policy_change() {
    let wallet = WalletId(Uuid::from_u128(0xc00));
    let for_wallet = |id: u128, effect: RuleEffect| {
        let mut scoped = rule("scoped", effect);
        scoped.scope.wallets = [WalletId(Uuid::from_u128(id))].into();
        scoped.scope.clients = [CLIENT].into();
        Some(scoped)
    };
    for (threshold, tier, scoped, is_weaker) in [
        (3, Tier::Warm, None, false),
        (2, Tier::Warm, None, true),
        (3, Tier::Hot, None, true),
        (3, Tier::Warm, for_wallet(0xc00, RuleEffect::Forbid), true),
        (3, Tier::Warm, for_wallet(0xc01, RuleEffect::Forbid), false),
        (3, Tier::Warm, for_wallet(0xc01, RuleEffect::Permit), true),
        (3, Tier::Warm, for_wallet(0xc01, Approvals { require: quorum(1, "risk") }.into()), true),
    ] {
        let mut config = config();
        config.quorums.policy = quorum(3, "treasury");
        config.quorums.users = quorum(3, "treasury");
        config.policy.rules.extend(scoped);
        config.signers.extend([8, 9].map(simulated_signer));
        let mut ledger = go_live(TestLedger::new(config));
        let key = KeyId(Uuid::from_u128(0xc01));
        let participants = [3, 4, 8, 9].map(signer).into();
        ledger.generate_key(CeremonyPlan { key, threshold, participants, ..frost_plan() }, 0xd01);
        ledger.run(create(key, tier));
        let (successor, fee_account, fee) = (WalletId(key.0), LTC_ACCOUNT, Amount::new(1_000));
        ledger.run(open_account(fee_account, CLIENT, Network::BITCOIN.native_asset()));
        let rotation = Rotation { wallet, successor, fee_account, max_fee: fee, fee_total: fee };
        let is_rotated = |ledger: &TestLedger| {
            ledger.state.wallets[&wallet].active().unwrap().rotation.is_some()
        };
        ledger.run(propose(&ledger, 1, rotation.into()));
        ledger.approve(proposal_id(1), &[ANN, BEN]);
        if is_weaker {
            ledger.approve(proposal_id(1), &[CAT]);
            assert!(!is_rotated(&ledger));
            ledger.wait(VETO_S);
            ledger.run(enact(1));
        }
        assert!(is_rotated(&ledger));
    }
}

#[test]
fn external_cosigners_never_control_real_funds() {
    let mut ledger = TestLedger::new(config());
    let plan = CeremonyPlan { protocol: Protocol::MultisigP2wsh, ..frost_plan() };
    ledger.generate_multisig(plan, 2, proposal_id(1));
    ledger.prove_multisig(FROST_KEY);
    ledger.refused(create(FROST_KEY, Tier::Hot), ErrorCode::MainnetRule);
}

#[test]
fn a_rollback_erases_no_veto_and_outvotes_no_larger_users_quorum() {
    let mut ledger = mainnet();
    apply_user_change(&mut ledger, 1, set_quorums(|quorums| quorums.users = quorum(3, "treasury")));
    apply_user_change(&mut ledger, 2, add_key(CAT));
    ledger.approve(proposal_id(2), &[CAT]);
    ledger.wait(VETO_S);
    let by_policy_quorum = Command::RollBackLog(ledger.certificate(1, &[ANN, BEN]));
    ledger.refused(by_policy_quorum, ErrorCode::LogRollback);
    ledger.run(Command::RollBackLog(ledger.certificate(1, &[ANN, BEN, CAT])));
    ledger.refused(enact(2), ErrorCode::ProposalNotOpen);
}
