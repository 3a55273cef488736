//! The founding of a log. Its first entry has the charter with which it begins: people, keys,
//! signers and the policy. Every approver except programs has signed it. Each signer's operator
//! pins this entry's hash, so nobody can exchange the charter afterwards.

use super::{
    CharterInForce, Enrolment, Founded, GovernanceQuorums, Person, Role, Witnessing, invalid,
};
use crate::{
    Bytes, ErrorCode, LogId, PersonId, Refusal, Timestamp,
    approval_key::VoteEvidence,
    policy::{AllowlistDates, Label, Policy},
    statement,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FoundingSignature {
    pub person: PersonId,
    /// The public key.
    pub key: Bytes,
    /// Over [`statement::founding`].
    pub signature: Bytes,
}

/// Who may do what, from the log's first entry on.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CharterText {
    /// The edition of the rules with which the log begins, counted from 1.
    pub edition: u32,
    pub log: LogId,
    /// The institution's name for the log.
    pub name: Label,
    /// The Ed25519 public key with which the log signs its checkpoints.
    pub log_key: Bytes,
    /// The ML-DSA-44 public key with which the log also signs them (FIPS 204), 1312 bytes.
    pub log_key_ml_dsa_44: Bytes,
    pub people: Vec<Person>,
    pub signers: Vec<Enrolment>,
    /// Whose cosignatures make a checkpoint count, and for how long.
    pub witnessing: Witnessing,
    pub quorums: GovernanceQuorums,
    pub policy: Policy,
}

impl CharterText {
    /// Checks that nobody is named twice, that every quorum can be met, and that every key is
    /// valid.
    pub fn check(&self) -> Result<(), Refusal> {
        let twice = |what: &str| invalid(format!("a {what} is named twice"));
        if self.edition == 0 {
            return invalid("editions are counted from 1");
        }
        if self.policy.version != 1 {
            return invalid("the charter's policy must have version 1");
        }
        let people: BTreeSet<_> = self.people.iter().map(|person| person.id).collect();
        if people.len() != self.people.len() {
            return twice("person");
        }
        let signers: BTreeSet<_> = self.signers.iter().map(|signer| signer.id).collect();
        if signers.len() != self.signers.len() {
            return twice("signer");
        }
        let labelled = self.signers.iter().filter_map(|signer| signer.label.as_ref());
        if labelled.clone().collect::<BTreeSet<_>>().len() != labelled.count() {
            return invalid("two signers have the same label");
        }
        let charter = CharterInForce::from(self);
        charter.check_witnesses()?;
        charter.check()
    }
}

impl Founded {
    /// Checks that every approver except programs signed the charter with one of their keys.
    pub fn check_signatures(&self) -> Result<(), Refusal> {
        let text = statement::founding(&self.charter);
        let approves = |person: &&Person| person.roles.contains(&Role::Approver) && !person.program;
        for person in self.charter.people.iter().filter(approves) {
            let signed = self.signatures.iter().any(|signature| {
                let evidence = VoteEvidence::Signature { signature: signature.signature.clone() };
                signature.person == person.id
                    && person
                        .approval_key(&signature.key)
                        .is_some_and(|key| key.verify(&text, &evidence))
            });
            if !signed {
                let reason = format!("{} has not signed the founding statement", person.id);
                return ErrorCode::CharterSignature.refuse(reason);
            }
        }
        Ok(())
    }
}

impl From<&CharterText> for CharterInForce {
    fn from(charter: &CharterText) -> Self {
        // Destinations of the first policy needn't cool off, so they count as added in 1970.
        let mut since = AllowlistDates::new();
        for destination in &charter.policy.destinations {
            let on_network = since.entry(destination.network).or_default();
            on_network.insert(destination.address.clone(), Timestamp::from_micros(0));
        }
        Self {
            edition: charter.edition,
            log: charter.log,
            log_key: charter.log_key.clone(),
            log_key_ml_dsa_44: charter.log_key_ml_dsa_44.clone(),
            people: charter.people.iter().map(|person| (person.id, person.clone())).collect(),
            machines: BTreeMap::new(),
            signers: charter.signers.iter().map(|signer| (signer.id, signer.clone())).collect(),
            programs: BTreeMap::new(),
            quorums: charter.quorums.clone(),
            policy: charter.policy.clone(),
            destinations_since: since,
            witnessing: charter.witnessing.clone(),
            resumptions: 0,
        }
    }
}
