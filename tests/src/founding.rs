//! A small institution for tests that need a log but don't depend on its charter. It has one group,
//! the board, and two of its members must approve everything.
//!
//! Tests of other crates include this file as a module (`#[path]`), so it may use only the domain,
//! `ed25519-dalek` and `uuid`.

#![allow(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    clippy::must_use_candidate,
    reason = "a test that can't create its log fails"
)]
#![allow(dead_code, unreachable_pub, reason = "no test uses all of it")]

use ed25519_dalek::{Signer as _, SigningKey};
use std::collections::BTreeSet;
use strongroom_domain::approval_key::{ApprovalKey, Evidence};
use strongroom_domain::charter::{
    CharterText, Enrolment, Founded, FoundingSignature, Governance, Link, ML_DSA_44_KEY_BYTES,
    Person, Role, Witnessing,
};
use strongroom_domain::key::Proven;
use strongroom_domain::policy::{
    Approvals, Demand, FeeCap, Label, Policy, PolicyRule, Requirement, Scope,
};
use strongroom_domain::signer::{ProgramReport, Running};
use strongroom_domain::{
    Amount, Asset, Bytes, Command, Digest, KeyId, LogId, PersonId, SignerId, Timestamp, Tokens,
    statement,
};
use uuid::Uuid;

/// The administrator that each charter must have.
pub const ADMINISTRATOR: PersonId = PersonId(Uuid::from_u128(0xad));

pub fn label(text: &str) -> Label {
    text.to_owned().try_into().unwrap()
}

pub fn public(key: &SigningKey) -> Bytes {
    Bytes(key.verifying_key().to_bytes().to_vec())
}

pub fn sign(key: &SigningKey, text: &str) -> Bytes {
    Bytes(key.sign(text.as_bytes()).to_bytes().to_vec())
}

pub fn evidence(key: &SigningKey, text: &str) -> Evidence {
    Evidence::Signature { signature: sign(key, text) }
}

/// A person who approves nothing.
pub fn person(id: PersonId, role: Role) -> Person {
    let groups = BTreeSet::new();
    let approval_keys = Vec::new();
    Person { id, roles: [role].into(), groups, approval_keys, invitation: None, program: false }
}

/// A member of the board.
pub fn approver(id: PersonId, key: &SigningKey) -> Person {
    Person {
        groups: [label("board")].into(),
        approval_keys: vec![ApprovalKey::Ed25519 { key: public(key) }],
        ..person(id, Role::Approver)
    }
}

/// Enrols a signer. Only its identity key is real.
pub fn signer(id: SignerId, identity: &SigningKey) -> Enrolment {
    let link = link(&SigningKey::from_bytes(&Digest::of(id.0.as_bytes()).0));
    let sealing_key = Bytes(vec![7; 32]);
    Enrolment { id, identity_key: public(identity), sealing_key, link, label: None, running: None }
}

/// What the signers of tests say that they run.
pub fn running() -> Running {
    Running { program: Digest([1; 32]), hsm: None }
}

/// A signer's report of [`running`], signed by `sign_text`.
pub fn report(
    log: LogId,
    signer: SignerId,
    at: Timestamp,
    sign_text: impl Fn(&str) -> Bytes,
) -> ProgramReport {
    let signature = sign_text(&statement::program(log, signer, &running(), at));
    ProgramReport { running: running(), enclave: None, at, signature }
}

/// The link of a connected signer that cosigns with this key.
pub fn link(witness: &SigningKey) -> Link {
    Link::Connected { witness_key: public(witness) }
}

/// Marks a key as able to sign, so that it may hold funds. The proof is false, so signers refuse to
/// pay to this key, and auditors refuse the log.
pub fn prove(key: KeyId) -> Command {
    let proven = Proven { epoch: 1, signatures: vec![Bytes(vec![7; 64])] };
    Command::ProveKey { key, proven }
}

pub fn board(approvals: u8) -> Vec<Requirement> {
    vec![Requirement { approvals, group: label("board") }]
}

/// Requires this many approvals of the board for every change.
pub fn governance(approvals: u8) -> Governance {
    Governance {
        policy: board(approvals),
        people: board(approvals),
        keys: board(approvals),
        release: board(approvals),
        compliance: Vec::new(),
        policy_delay_s: 0,
    }
}

pub fn rule(id: &str, demand: impl Into<Demand>) -> PolicyRule {
    PolicyRule { id: label(id), scope: Scope::default(), demand: demand.into() }
}

/// Requires two approvals of the board for each payment whose fee is within these caps. The
/// allowlist is empty.
pub fn policy(fee_caps: impl IntoIterator<Item = (Asset, u128)>) -> Policy {
    let mut rules =
        vec![rule("permitted", Demand::Permit), rule("two-agree", Approvals { require: board(2) })];
    for (number, (asset, max)) in fee_caps.into_iter().enumerate() {
        let max = Amount::new(max);
        rules.push(rule(&format!("fee-{number}"), FeeCap { asset, max }));
    }
    Policy {
        version: 1,
        destinations: Vec::new(),
        rules,
        confirmations: [].into(),
        settled_after: [].into(),
        cancellation_fees: [].into(),
        tokens: Tokens::default(),
        upkeep: [].into(),
        proposal_lifetime_s: 3_600,
        prices: None,
        reserves_every_s: None,
        bookings: Vec::new(),
        visits: None,
        compliance: None,
    }
}

/// The signers are also the witnesses of the log.
pub fn charter(
    log: LogId,
    mut people: Vec<Person>,
    signers: Vec<Enrolment>,
    policy: Policy,
) -> CharterText {
    people.push(person(ADMINISTRATOR, Role::Administrator));
    let log_key = SigningKey::from_bytes(&Digest::of(log.0.as_bytes()).0);
    CharterText {
        edition: strongroom_domain::charter::NEWEST_EDITION,
        log,
        name: label("house"),
        log_key: public(&log_key),
        log_key_ml_dsa_44: Bytes(vec![7; ML_DSA_44_KEY_BYTES]),
        people,
        signers,
        witnessing: Witnessing { max_age_s: 600, outside: Vec::new() },
        governance: governance(2),
        policy,
    }
}

/// Returns the command that begins a log, with the charter signed by each approver.
pub fn founded<'a>(
    charter: CharterText,
    approvers: impl IntoIterator<Item = (PersonId, &'a SigningKey)>,
) -> Command {
    let text = statement::founding(&charter);
    let signature = |(person, key): (PersonId, &SigningKey)| FoundingSignature {
        person,
        key: public(key),
        signature: sign(key, &text),
    };
    let signatures = approvers.into_iter().map(signature).collect();
    Command::Found(Founded { charter: charter.into(), signatures })
}
