//! Tests the genesis entry and the validation of governance configurations.
//!
//! The first entry of a log holds the governance configuration, signed by every approver in it. All
//! later authority derives from it, so it must be consistent from the start.
//!
//! Witnesses cosign the log's checkpoints, and an entry is *witnessed* once enough of them have.
//! They are the connected signers plus any outside witnesses, which check no domain rules.

use crate::{commands::open_account, genesis::*, ledger::TestLedger, names::*};
use strongroom_domain::{
    Bytes, Command, ErrorCode, Network, UserId,
    account::AccountKind,
    approval_key::ApprovalKey,
    approval_message,
    governance::{
        ActiveGovernance, GovernanceConfig, Initialized, OutsideWitness, Role, SignerConnectivity,
    },
};

const INITIAL_APPROVERS: [UserId; 4] = [ANN, BEN, CAT, DAN];

/// Asserts that an empty log refuses this genesis with `code`.
fn refused(initialized: Initialized, code: ErrorCode) {
    TestLedger::empty().refused(Command::Initialize(initialized), code);
}

/// Applies `change` to the default configuration and then has all initial approvers sign it, so
/// that only the change can cause a refusal.
fn changed(change: impl FnOnce(&mut GovernanceConfig)) -> Initialized {
    let mut text = governance();
    change(&mut text);
    initialized(text, &INITIAL_APPROVERS)
}

#[test]
fn the_genesis_enrolls_every_signer() {
    let ledger = TestLedger::initialized();
    assert_eq!(ledger.history[0].events.len(), 5);
    assert_eq!(ledger.state.signers.len(), 4);
}

#[test]
fn every_initial_approver_signs() {
    refused(initialized(governance(), &[ANN, BEN, CAT]), ErrorCode::GovernanceSignature);
}

#[test]
fn a_genesis_signature_is_over_the_whole_governance_config() {
    let mut initialized = initialized(governance(), &INITIAL_APPROVERS);
    initialized.governance.quorums.policy_delay_s = 1;
    refused(initialized, ErrorCode::GovernanceSignature);
}

#[test]
fn a_genesis_signature_is_made_with_an_enrolled_key() {
    let mut initialized = initialized(governance(), &INITIAL_APPROVERS);
    let stranger = key_of(INITIATOR.0);
    let text = approval_message::genesis(&initialized.governance);
    initialized.signatures[0].key = public(&stranger);
    initialized.signatures[0].signature = sign(&stranger, &text);
    refused(initialized, ErrorCode::GovernanceSignature);
}

#[test]
fn a_log_is_initialized_once_and_first() {
    let mut ledger = TestLedger::initialized();
    ledger.refused(
        Command::Initialize(initialized(governance(), &INITIAL_APPROVERS)),
        ErrorCode::GovernanceState,
    );
    let account = LTC_ACCOUNT;
    let client = CLIENT;
    let open = open_account(account, client, LTC);
    TestLedger::empty().refused(open, ErrorCode::GovernanceState);
}

#[test]
fn an_inconsistent_governance_config_is_refused() {
    let invalid = ErrorCode::GovernanceInvalid;
    refused(changed(|config| config.users.push(config.users[0].clone())), invalid);
    refused(changed(|config| config.signers.push(config.signers[0].clone())), invalid);
    refused(changed(|config| config.policy.version = 2), invalid);
    refused(changed(|config| config.log_key = config.signers[0].identity_key.clone()), invalid);
    refused(changed(|config| config.log_key = Bytes(vec![0; 31])), invalid);
    refused(changed(|config| config.log_key_ml_dsa_44 = Bytes(vec![1; 1311])), invalid);
    let cosigns_with = |witness_key| SignerConnectivity::Connected { witness_key };
    refused(changed(|config| config.signers[1].link = cosigns_with(Bytes(vec![1; 31]))), invalid);
    refused(changed(|config| config.signers[1].link = config.signers[0].link.clone()), invalid);
    let own = |config: &mut GovernanceConfig| {
        config.signers[1].link = cosigns_with(config.signers[1].identity_key.clone());
    };
    refused(changed(own), invalid);
    let key = ApprovalKey::Ed25519 { key: public(&key_of(AUDITOR.0)) };
    refused(changed(|config| config.users[0].approval_keys.push(key)), invalid);
    let unsatisfiable = ErrorCode::QuorumUnmeetable;
    refused(changed(|config| config.quorums.keys = quorum(2, "unknown")), unsatisfiable);
    refused(changed(|config| config.users[2].approval_keys.clear()), unsatisfiable);
    refused(changed(|config| config.users.retain(|user| user.id != CAT)), unsatisfiable);
    refused(
        changed(|config| config.users.retain(|user| user.id != ADA)),
        ErrorCode::LastAdministrator,
    );
}

#[test]
fn a_key_of_small_order_is_refused() {
    // The identity element (RFC 8032 §5.1): one signature under this key is valid for any message.
    let mut neutral = vec![0; 32];
    neutral[0] = 1;
    refused(changed(|config| config.log_key = Bytes(neutral)), ErrorCode::GovernanceInvalid);
}

#[test]
fn two_users_cannot_have_the_same_key() {
    let shared = ApprovalKey::Ed25519 { key: public(&key_of(ANN.0)) };
    refused(
        changed(|config| config.users[2].approval_keys = vec![shared]),
        ErrorCode::ApprovalKeyInvalid,
    );
}

#[test]
fn users_need_a_role_for_everything_they_do() {
    let mut ledger = TestLedger::initialized();
    for user in [BEN, AUDITOR, UserId(uuid::Uuid::from_u128(0x77))] {
        let kind = AccountKind::Client;
        let open =
            Command::OpenAccount { account: LTC_ACCOUNT, client: CLIENT, asset: LTC, kind, user };
        ledger.refused(open, ErrorCode::RoleMissing);
    }
    let governance = ledger.state.governance.in_force().unwrap();
    assert!(governance.require_role(ANN, Role::Initiator).is_ok());
    assert_eq!(governance.users[&BEN].approval_keys.len(), 1);
}

/// A signer that cosigns both sides of a fork could use its key share in both. Two conflicting
/// histories may therefore both be witnessed only if at least the signing threshold of witnesses
/// equivocate.
#[test]
fn a_fork_is_witnessed_only_if_a_threshold_of_witnesses_equivocate() {
    let governance_with = |signers: usize, outside: usize| {
        let mut governance = governance();
        governance.signers.truncate(signers);
        governance.witnessing.outside.truncate(outside);
        ActiveGovernance::from(&governance)
    };
    for signers in 1..=4_u16 {
        for outside in 0..=2_u16 {
            let governance = governance_with(signers.into(), outside.into());
            let witnesses = usize::from(signers + outside);
            assert_eq!(governance.witnesses(), witnesses);
            for threshold in 1..=signers {
                let needed = governance.cosignatures(threshold);
                // The minimum overlap between two sets of `needed` witnesses.
                let both = 2 * needed - witnesses;
                let threshold = usize::from(threshold);
                assert!(needed <= witnesses && both >= threshold);
                assert!(both <= threshold + 1, "more cosignatures are required than necessary");
            }
        }
    }
    // A 2-of-3 key needs all three signers as witnesses. With a fourth witness, one may be
    // unavailable.
    assert_eq!(governance_with(3, 0).cosignatures(2), 3);
    assert_eq!(governance_with(3, 1).cosignatures(2), 3);
}

#[test]
fn with_real_funds_one_malicious_witness_cannot_get_two_histories_witnessed() {
    // Each case: connected signers, outside witnesses, and the cosignatures that a single key, a
    // receipt and a signer's checkpoint require.
    for (signers, outside, needed) in [(1, 0, 1), (2, 0, 2), (3, 0, 3), (4, 0, 3), (4, 1, 4)] {
        let mut governance = governance();
        governance.signers.truncate(signers);
        governance.witnessing.outside.truncate(outside);
        governance.policy.confirmations.insert(Network::BITCOIN, 6);
        let governance = ActiveGovernance::from(&governance);
        assert_eq!(governance.cosignatures(1), needed);
        for policy in [governance.witness_policy(), governance.minimum_policy()] {
            let policy = policy.unwrap().to_string();
            assert!(
                policy.contains(&format!("group witnesses {needed} ")),
                "{signers} + {outside}"
            );
        }
    }
}

/// Outside witnesses check no rules, so their cosignatures alone don't show that an entry is valid.
#[test]
fn outside_witnesses_alone_cannot_back_a_receipt() {
    // Each case: connected signers, outside witnesses, and the cosignatures that a receipt
    // requires.
    for (signers, outside, needed) in [(1, 2, 3), (2, 2, 3), (3, 0, 2), (4, 2, 4)] {
        let mut governance = governance();
        governance.signers.truncate(signers);
        governance.witnessing.outside.truncate(outside);
        let policy = ActiveGovernance::from(&governance).witness_policy().unwrap().to_string();
        assert!(policy.contains(&format!("group witnesses {needed} ")), "{signers} + {outside}");
    }
}

#[test]
fn a_log_needs_witnesses_but_no_more_than_fit_in_a_checkpoint() {
    let too_many = changed(|config| {
        let outside = |n: u8| OutsideWitness {
            name: format!("w{n}"),
            algorithm: strongroom_domain::governance::WitnessAlgorithm::Ed25519,
            key: public(&witness_key_of(n)),
        };
        // 59 outside witnesses and 4 signers exceed the limit of 62 by one. Seeds from 10 up give
        // unused keys.
        config.witnessing.outside = (10..69).map(outside).collect();
    });
    refused(too_many, ErrorCode::GovernanceInvalid);
    // Without witnesses, every checkpoint would count as witnessed.
    let no_witnesses = changed(|config| {
        config.signers.clear();
        config.witnessing.outside.clear();
    });
    refused(no_witnesses, ErrorCode::GovernanceInvalid);
}

#[test]
fn the_max_cosignature_age_is_one_to_sixty_minutes() {
    let for_s = |seconds| changed(move |config| config.witnessing.max_age_s = seconds);
    for seconds in [0, 59, 3_601, u64::MAX] {
        refused(for_s(seconds), ErrorCode::GovernanceInvalid);
    }
    for seconds in [60, 3_600] {
        TestLedger::empty().execute(Command::Initialize(for_s(seconds))).unwrap();
    }
}

#[test]
fn an_outside_witness_needs_a_valid_and_unique_name_and_key() {
    let outside = |change: &dyn Fn(&mut Vec<OutsideWitness>)| {
        refused(
            changed(|config| change(&mut config.witnessing.outside)),
            ErrorCode::GovernanceInvalid,
        );
    };
    for name in ["", "a b", "a+b", "a\nb", "a\u{a0}b", "a\u{7}b"] {
        outside(&|witnesses| witnesses[0].name = name.to_owned());
    }
    outside(&|witnesses| witnesses[0].name = "a".repeat(256));
    outside(&|witnesses| witnesses[0].name = witnesses[1].name.clone());
    outside(&|witnesses| witnesses[0].name = format!("strongroom/{LOG}/signer/{}", signer(1)));
    outside(&|witnesses| witnesses[0].key = public(&witness_key_of(1)));
    outside(&|witnesses| witnesses[0].key = Bytes(vec![1; 1312]));
    outside(&|witnesses| witnesses[1].key = public(&witness_key_of(6)));
    outside(&|witnesses| witnesses[1].key = Bytes(vec![4; 1312]));
    outside(&|witnesses| {
        witnesses.push(OutsideWitness { name: "third".to_owned(), ..witnesses[0].clone() });
    });
}
