//! Governance configurations and policies, and the genesis entry that puts them in force.
//!
//! Start from [`governance_for`] and [`policy_for`], and override only the fields that the test is
//! about.

use crate::{checkpoints::log_keys, names::*};
use ed25519_dalek::SigningKey;
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    Address, Amount, Asset, Bytes, Command, LogId, Network, Tokens, UserId,
    approval_key::ApprovalKey,
    approval_message,
    governance::{
        Enrollment, GenesisSignature, GovernanceConfig, GovernanceQuorums, Initialized,
        ML_DSA_44_KEY_BYTES, NEWEST_PROTOCOL_VERSION, OutsideWitness, Role, SignerConnectivity,
        User, WitnessAlgorithm, Witnessing,
    },
    policy::{
        ApprovalTier, Approvals, Destination, MaxFee, Measure, Policy, PolicyRule, Requirement,
        RuleEffect, Scope, Tiers,
    },
};

/// Requires this many approvals from one group.
pub fn quorum(approvals: u8, group: &str) -> Vec<Requirement> {
    vec![Requirement { approvals, group: label(group) }]
}

/// A policy rule that applies to every withdrawal.
pub fn rule(id: &str, effect: impl Into<RuleEffect>) -> PolicyRule {
    PolicyRule { id: label(id), scope: Scope::default(), effect: effect.into() }
}

/// An allowlist entry that permits no contract calls.
pub fn allowlisted(network: Network, address: Address, name: &str) -> Destination {
    Destination { network, address, label: label(name), calls: Vec::new() }
}

/// Requires two approvals of the group `board` for every withdrawal. `max_fees` are in base units,
/// and deposits on their networks need one confirmation.
pub fn policy_for(
    destinations: Vec<Destination>,
    max_fees: impl IntoIterator<Item = (Asset, u128)>,
) -> Policy {
    let mut rules = vec![
        rule("permitted", RuleEffect::Permit),
        rule("two-agree", Approvals { require: quorum(2, "board") }),
    ];
    let mut confirmations = BTreeMap::new();
    for (number, (asset, max)) in max_fees.into_iter().enumerate() {
        rules.push(rule(&format!("fee-{number}"), MaxFee { asset, max: Amount::new(max) }));
        confirmations.insert(asset.network(), 1);
    }
    Policy { destinations, rules, confirmations, ..policy() }
}

/// The policy of [`governance`]: two `board` approvals per withdrawal, and one placeholder address
/// per network on the allowlist.
pub fn policy() -> Policy {
    let up_to = |asset, max| {
        RuleEffect::Tiers(Tiers {
            measure: Measure::AssetAmount(asset),
            tiers: vec![ApprovalTier {
                up_to: Amount::new(max),
                require: quorum(2, "board"),
                delay_s: 0,
            }],
        })
    };
    let fee = |asset| RuleEffect::MaxFee(MaxFee { asset, max: Amount::new(10_000) });
    Policy {
        version: 1,
        destinations: vec![
            allowlisted(Network::LITECOIN_REGTEST, address("rltc1qexchange"), "exchange-ltc"),
            allowlisted(Network::ETHEREUM_DEV, address("0xExchange"), "exchange-eth"),
        ],
        rules: vec![
            rule("amounts-ltc", up_to(LTC, 10_000_000)),
            rule("amounts-eth", up_to(ETH, 1_000_000)),
            rule("fee-ltc", fee(LTC)),
            rule("fee-eth", fee(ETH)),
            rule("permitted", RuleEffect::Permit),
        ],
        confirmations: BTreeMap::from([(Network::LITECOIN_REGTEST, 3), (Network::ETHEREUM_DEV, 2)]),
        finalized_after: [].into(),
        observers: [].into(),
        tokens: Tokens::default(),
        gas_station: [].into(),
        withdrawal_fees_per_day: [].into(),
        proposal_lifetime_s: 86_400,
        prices: None,
        reserves_every_s: None,
        book_transfers: Vec::new(),
        offline_sessions: None,
        compliance: None,
        max_float: [].into(),
        service_fees: [].into(),
    }
}

/// A user. Approvers, compliance officers and security officers get their [`key_of`] as an approval
/// key.
pub fn user(id: UserId, roles: &[Role], groups: &[&str]) -> User {
    let signs = [Role::Approver, Role::Compliance, Role::SecurityOfficer]
        .iter()
        .any(|role| roles.contains(role));
    let key = ApprovalKey::Ed25519 { key: public(&key_of(id.0)) };
    User {
        id,
        roles: roles.iter().copied().collect(),
        groups: groups.iter().map(|group| label(group)).collect(),
        approval_keys: if signs { vec![key] } else { Vec::new() },
        invitation: None,
        auto_approver: false,
    }
}

/// Requires this many approvals from `group` for every governance decision, except that there is no
/// compliance quorum.
pub fn quorums(approvals: u8, group: &str) -> GovernanceQuorums {
    let quorum = || quorum(approvals, group);
    GovernanceQuorums {
        policy: quorum(),
        users: quorum(),
        keys: quorum(),
        release: quorum(),
        compliance: Vec::new(),
        policy_delay_s: 0,
    }
}

/// The connectivity of an online signer that cosigns checkpoints with this key.
pub fn link(witness: &SigningKey) -> SignerConnectivity {
    SignerConnectivity::Connected { witness_key: public(witness) }
}

/// The enrollment of the simulated [`signer`] `n`. Its identity and witness keys are real.
pub fn simulated_signer(n: u8) -> Enrollment {
    Enrollment {
        id: signer(n),
        identity_key: public(&key_of(signer(n).0)),
        link: link(&witness_key_of(n)),
        label: None,
        running: None,
    }
}

/// The configuration in the domain's golden files. Its ML-DSA keys are placeholders, so its log
/// can't have checkpoints.
pub fn governance() -> GovernanceConfig {
    GovernanceConfig {
        protocol_version: 1,
        log: LOG,
        name: label("test-house"),
        log_key: public(&key_of(LOG.0)),
        log_key_ml_dsa_44: Bytes(vec![4; ML_DSA_44_KEY_BYTES]),
        users: vec![
            user(INITIATOR, &[Role::Initiator], &[]),
            user(ANN, &[Role::Initiator, Role::Approver], &["board"]),
            user(BEN, &[Role::Approver], &["board"]),
            user(CAT, &[Role::Approver], &["board"]),
            user(DAN, &[Role::Approver], &[]),
            user(AUDITOR, &[Role::Auditor], &[]),
            user(ADA, &[Role::Administrator], &[]),
        ],
        service_accounts: Vec::new(),
        signers: (1..=4).map(simulated_signer).collect(),
        witnessing: Witnessing {
            max_age_s: 600,
            outside: vec![
                OutsideWitness {
                    name: "witness.example/one".to_owned(),
                    algorithm: WitnessAlgorithm::Ed25519,
                    key: public(&witness_key_of(5)),
                },
                OutsideWitness {
                    name: "witness.example/two".to_owned(),
                    algorithm: WitnessAlgorithm::MlDsa44,
                    key: Bytes(vec![5; ML_DSA_44_KEY_BYTES]),
                },
            ],
        },
        approval_origins: [].into(),
        compliance_origins: [].into(),
        quorums: quorums(2, "board"),
        policy: policy(),
    }
}

/// A configuration with the users of [`governance`], [`OLA`] and the [`KEY_CUSTODIANS`]. Its log
/// keys are [`log_keys`], and its signers are its only witnesses.
pub fn governance_for(log: LogId, signers: Vec<Enrollment>, policy: Policy) -> GovernanceConfig {
    let verifier = log_keys(log, 0).verifier();
    let [log_key, log_key_ml_dsa_44] = verifier.keys().map(|key| Bytes(key.bytes().to_vec()));
    let mut base = governance();
    base.users.push(user(OLA, &[Role::SecurityOfficer], &[]));
    base.users.extend(KEY_CUSTODIANS.map(|id| user(id, &[Role::KeyCustodian], &[])));
    base.witnessing.outside.clear();
    GovernanceConfig {
        protocol_version: NEWEST_PROTOCOL_VERSION,
        log,
        log_key,
        log_key_ml_dsa_44,
        signers,
        policy,
        ..base
    }
}

/// The governance configuration with the genesis signatures of `who`.
pub fn initialized(governance: GovernanceConfig, who: &[UserId]) -> Initialized {
    let text = approval_message::genesis(&governance);
    let signature = |user: &UserId| {
        let key = key_of(user.0);
        GenesisSignature { user: *user, key: public(&key), signature: sign(&key, &text) }
    };
    let distinct: BTreeSet<_> = who.iter().collect();
    Initialized {
        signatures: distinct.into_iter().map(signature).collect(),
        governance: governance.into(),
    }
}

/// The genesis command for this configuration, signed by every human approver in it.
pub fn genesis_command(governance: GovernanceConfig) -> Command {
    let signs = |user: &&User| user.roles.contains(&Role::Approver) && !user.auto_approver;
    let approvers: Vec<_> = governance.users.iter().filter(signs).map(|user| user.id).collect();
    Command::Initialize(initialized(governance, &approvers))
}
