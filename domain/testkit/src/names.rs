//! The people and things of the tests. Ids are small numbers, and keys come from fixed seeds that
//! nothing else uses.

use ed25519_dalek::{Signer as _, SigningKey};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    AccountId, Address, Amount, Asset, Bytes, ClientId, Digest, KeyId, LogId, Network, PersonId,
    ProposalId, SignerId, Tokens, TransferId, WalletId,
    approval_key::ApprovalKey,
    charter::{
        CharterText, Enrolment, Founded, FoundingSignature, Governance, Link, ML_DSA_44_KEY_BYTES,
        OutsideWitness, Person, Role, WitnessAlgorithm, Witnessing,
    },
    policy::{
        Demand, Destination, FeeCap, Label, Measure, Policy, PolicyRule, Requirement, Scope, Step,
        Tiers,
    },
    statement,
};
use uuid::Uuid;

/// Only makes requests.
pub const MAKER: PersonId = PersonId(Uuid::from_u128(1));
/// Makes requests and approves.
pub const ANN: PersonId = PersonId(Uuid::from_u128(2));
/// Approves.
pub const BEN: PersonId = PersonId(Uuid::from_u128(3));
/// Approves.
pub const CAT: PersonId = PersonId(Uuid::from_u128(4));
/// An approver in no group, whom no policy asks.
pub const DAN: PersonId = PersonId(Uuid::from_u128(5));
pub const AUDITOR: PersonId = PersonId(Uuid::from_u128(6));
/// The administrator.
pub const ADA: PersonId = PersonId(Uuid::from_u128(9));

pub const LTC: Asset = Network::LITECOIN_REGTEST.native_asset();
pub const ETH: Asset = Network::ETHEREUM_DEV.native_asset();

pub const LTC_ACCOUNT: AccountId = AccountId(Uuid::from_u128(0x20));
pub const ETH_ACCOUNT: AccountId = AccountId(Uuid::from_u128(0x21));
pub const LTC_WALLET: WalletId = WalletId(Uuid::from_u128(0x30));
pub const ETH_WALLET: WalletId = WalletId(Uuid::from_u128(0x31));
pub const FROST_KEY: KeyId = KeyId(Uuid::from_u128(0x40));
pub const TOKEN_KEY: KeyId = KeyId(Uuid::from_u128(0x41));
pub const CLIENT: ClientId = ClientId(Uuid::from_u128(0x50));
pub const LOG: LogId = LogId(Uuid::from_u128(0x60));

pub fn transfer(n: u8) -> TransferId {
    TransferId(Uuid::from_u128(0x100 + u128::from(n)))
}

/// The proposal for [`transfer`] `n`.
pub fn transfer_proposal(n: u8) -> ProposalId {
    ProposalId(Uuid::from_u128(0x200 + u128::from(n)))
}

pub fn signer(n: u8) -> SignerId {
    SignerId(Uuid::from_u128(0x300 + u128::from(n)))
}

/// The key of a person or a signer, derived from its id.
pub fn key_of(id: Uuid) -> SigningKey {
    SigningKey::from_bytes(&Digest::of(id.as_bytes()).0)
}

pub fn public(key: &SigningKey) -> Bytes {
    Bytes(key.verifying_key().to_bytes().to_vec())
}

pub fn sign(key: &SigningKey, text: &str) -> Bytes {
    Bytes(key.sign(text.as_bytes()).to_bytes().to_vec())
}

pub fn address(text: &str) -> Address {
    text.parse().unwrap()
}

pub fn label(text: &str) -> Label {
    Label::try_from(text.to_owned()).unwrap()
}

/// So many approvals of a group.
pub fn quorum(approvals: u8, group: &str) -> Vec<Requirement> {
    vec![Requirement { approvals, group: label(group) }]
}

pub fn rule(id: &str, demand: impl Into<Demand>) -> PolicyRule {
    PolicyRule { id: label(id), scope: Scope::default(), demand: demand.into() }
}

pub fn policy() -> Policy {
    let up_to = |asset, max| {
        Demand::Tiers(Tiers {
            measure: Measure::AssetAmount(asset),
            steps: vec![Step { up_to: Amount::new(max), require: quorum(2, "board"), delay_s: 0 }],
        })
    };
    let fee = |asset| Demand::FeeCap(FeeCap { asset, max: Amount::new(10_000) });
    let to = |network, to, name| Destination {
        network,
        address: address(to),
        label: label(name),
        calls: Vec::new(),
    };
    Policy {
        version: 1,
        destinations: vec![
            to(Network::LITECOIN_REGTEST, "rltc1qexchange", "exchange-ltc"),
            to(Network::ETHEREUM_DEV, "0xExchange", "exchange-eth"),
        ],
        rules: vec![
            rule("amounts-ltc", up_to(LTC, 10_000_000)),
            rule("amounts-eth", up_to(ETH, 1_000_000)),
            rule("fee-ltc", fee(LTC)),
            rule("fee-eth", fee(ETH)),
            rule("permitted", Demand::Permit),
        ],
        confirmations: BTreeMap::from([(Network::LITECOIN_REGTEST, 3), (Network::ETHEREUM_DEV, 2)]),
        settled_after: [].into(),
        cancellation_fees: [].into(),
        tokens: Tokens::default(),
        upkeep: [].into(),
        proposal_lifetime_s: 86_400,
        prices: None,
        reserves_every_s: None,
        bookings: Vec::new(),
        visits: None,
        compliance: None,
    }
}

/// A person, with a key if they approve or decide about clearances.
pub fn person(id: PersonId, roles: &[Role], groups: &[&str]) -> Person {
    let signs = roles.contains(&Role::Approver) || roles.contains(&Role::Compliance);
    let key = ApprovalKey::Ed25519 { key: public(&key_of(id.0)) };
    Person {
        id,
        roles: roles.iter().copied().collect(),
        groups: groups.iter().map(|group| label(group)).collect(),
        approval_keys: if signs { vec![key] } else { Vec::new() },
        invitation: None,
        program: false,
    }
}

/// A group that decides everything, with so many approvals.
pub fn governance(approvals: u8, group: &str) -> Governance {
    let quorum = || quorum(approvals, group);
    Governance {
        policy: quorum(),
        people: quorum(),
        keys: quorum(),
        release: quorum(),
        compliance: Vec::new(),
        policy_delay_s: 0,
    }
}

/// The link of a connected signer that cosigns with this key.
pub fn link(witness: &SigningKey) -> Link {
    Link::Connected { witness_key: public(witness) }
}

pub fn charter() -> CharterText {
    let enrolment = |n: u8| Enrolment {
        id: signer(n),
        identity_key: public(&key_of(signer(n).0)),
        sealing_key: Bytes(vec![n; 32]),
        link: link(&witness_key_of(n)),
        label: None,
        running: None,
    };
    CharterText {
        edition: 1,
        log: LOG,
        name: label("test-house"),
        log_key: public(&key_of(LOG.0)),
        log_key_ml_dsa_44: Bytes(vec![4; ML_DSA_44_KEY_BYTES]),
        people: vec![
            person(MAKER, &[Role::Initiator], &[]),
            person(ANN, &[Role::Initiator, Role::Approver], &["board"]),
            person(BEN, &[Role::Approver], &["board"]),
            person(CAT, &[Role::Approver], &["board"]),
            person(DAN, &[Role::Approver], &[]),
            person(AUDITOR, &[Role::Auditor], &[]),
            person(ADA, &[Role::Administrator], &[]),
        ],
        signers: (1..=4).map(enrolment).collect(),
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
        governance: governance(2, "board"),
        policy: policy(),
    }
}

/// A witness's key. The signers have 1 to 4.
pub fn witness_key_of(n: u8) -> SigningKey {
    SigningKey::from_bytes(&Digest::of(&[b'w', n]).0)
}

/// The charter with the founding signatures of `who`.
pub fn founded(charter: CharterText, who: &[PersonId]) -> Founded {
    let text = statement::founding(&charter);
    let signature = |person: &PersonId| {
        let key = key_of(person.0);
        FoundingSignature { person: *person, key: public(&key), signature: sign(&key, &text) }
    };
    let distinct: BTreeSet<_> = who.iter().collect();
    Founded { signatures: distinct.into_iter().map(signature).collect(), charter: charter.into() }
}
