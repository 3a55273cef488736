//! One record of personal data, as it is encrypted, exported and checked.

use super::StoreError;
use rand::{RngCore as _, rngs::OsRng};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_domain::{Digest, SubjectId, Timestamp, UserId, subjects::Purpose};
use strongroom_eventlog::record_commitment;
use strongroom_secrets::Secret;

/// So many random bytes begin a record, so that an attacker can't test a guess against the
/// commitment.
const RANDOM_BYTES: usize = 64;

/// A data subject's data. The content's form depends on the kind.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    pub head: RecordHead,
    pub content: Vec<u8>,
}

/// The line before the content.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordHead {
    pub subject: SubjectId,
    pub purpose: Purpose,
    pub kind: Kind,
    pub at: Timestamp,
    /// The file name of a document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The service account of the governance configuration that sent it. `None` if a user or this server stored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account: Option<UserId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The subject's names, country and address: a [`Person`] in JSON.
    Person,
    /// A file, such as a passport's picture.
    Document,
    /// An order to keep the subject's data for longer: a [`Hold`] in JSON.
    Hold,
    /// The listed individuals and companies that the subject isn't: a [`NotListed`] in JSON.
    NotListed,
    /// What a screening service returned, exactly as received.
    Finding,
    /// Why an officer wants to clear a payment or not, in JSON. The client never gets it.
    Reason,
    /// Who got this subject's data, and why: a [`Disclosure`] in JSON.
    Disclosure,
    /// What was exchanged with a counterparty VASP or a client about payments: a
    /// [`Message`](crate::travel::Message) in JSON.
    Message,
    /// What humans know about a suspicion: an [`Entry`](crate::cases::Entry) in JSON.
    Case,
    /// Who read or sent personal data, or a record that was added to a case: a [`AccessLogEntry`](crate::access_log::AccessLogEntry) in JSON.
    /// Also a line in a user's list of [`cases`](crate::cases).
    AccessLog,
}

/// A person or company, by which it is compared with sanctions lists.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Person {
    /// All known names, in any script. The legal one is the first: `Family, Others`.
    pub names: Vec<String>,
    /// The year of birth.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub born: Option<u16>,
    /// The country of residence or registration, by ISO 3166-1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub country: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_company: bool,
    /// The lines of the postal address. The last one is the town.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lives_at: Vec<String>,
}

/// A law or an authority demands to keep the subject's data for longer. This has nothing to do with a balance.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hold {
    pub law: String,
    pub until: Timestamp,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NotListed {
    /// Entries of sanctions lists, such as `ofac-sdn/7157`.
    pub entries: BTreeSet<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Disclosure {
    /// The recipient, such as an auditor or an authority.
    pub to: String,
    pub reason: String,
    /// The commitment of what they got.
    pub record: Digest,
}

impl Record {
    pub fn new(
        subject: SubjectId,
        purpose: Purpose,
        kind: Kind,
        at: Timestamp,
        content: Vec<u8>,
    ) -> Self {
        let head = RecordHead { subject, purpose, kind, at, file: None, service_account: None };
        Self { head, content }
    }

    /// A record whose content is JSON.
    pub fn json(
        subject: SubjectId,
        purpose: Purpose,
        kind: Kind,
        at: Timestamp,
        content: &impl Serialize,
    ) -> Result<Self, StoreError> {
        let content = serde_json::to_vec(content);
        let content = content.map_err(|error| StoreError::Refused(error.to_string()))?;
        Ok(Self::new(subject, purpose, kind, at, content))
    }

    /// Reads the content of a record that is JSON. The error is logged, so it doesn't quote anything.
    pub fn read<T: serde::de::DeserializeOwned>(&self) -> Result<T, StoreError> {
        let wrong = |_quotes| StoreError::Corrupt("a record isn't of its kind".to_owned());
        serde_json::from_slice(&self.content).map_err(wrong)
    }

    /// Returns the commitment, and 64 random bytes ‖ the head in JSON ‖ a line feed ‖ the content.
    pub(super) fn to_bytes(&self) -> Result<(Digest, Secret), StoreError> {
        let head = serde_json::to_vec(&self.head);
        let head = head.map_err(|error| StoreError::Refused(error.to_string()))?;
        let mut random = [0; RANDOM_BYTES];
        OsRng.fill_bytes(&mut random);
        let bytes = [random.as_slice(), &head, b"\n", &self.content].concat();
        Ok((record_commitment(&bytes), Secret::new(bytes)))
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (_, rest) = bytes.split_at_checked(RANDOM_BYTES)?;
        let end = rest.iter().position(|byte| *byte == b'\n')?;
        let (head, content) = rest.split_at_checked(end)?;
        let head = serde_json::from_slice(head).ok()?;
        Some(Self { head, content: content.get(1..)?.to_vec() })
    }
}
