//! Records of personal data, and the format in which they are committed to, encrypted and exported.
//!
//! A record's *commitment* is its salted hash. It identifies the record, and is all that the event
//! log may contain of it.

use super::StoreError;
use rand::{RngCore as _, rngs::OsRng};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_domain::{Digest, SubjectId, Timestamp, UserId, data_subjects::Purpose};
use strongroom_eventlog::record_commitment;
use strongroom_secrets::Secret;

/// The length of the salt that starts a record, which stops an attacker from testing guesses
/// against the commitment.
const RANDOM_BYTES: usize = 64;

/// One immutable item of a data subject's data.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    /// The record's metadata.
    pub head: RecordHead,
    /// The content, whose format depends on [`RecordHead::kind`].
    pub content: Vec<u8>,
}

/// A record's metadata, which is serialized as a line of JSON before the content.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordHead {
    /// The data subject that the record is about.
    pub subject: SubjectId,
    /// Why the record is kept. It selects the encryption key and the retention period.
    pub purpose: Purpose,
    /// The type of the content.
    pub kind: Kind,
    /// When the record was created.
    pub at: Timestamp,
    /// The file name of a document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The service account that submitted it, or `None` if a user or this server stored it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account: Option<UserId>,
}

/// The type of a record's content.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The subject's names, country and address: a [`Person`] in JSON.
    Person,
    /// A file, such as a passport scan.
    Document,
    /// A legal hold on the subject's data: a [`Hold`] in JSON.
    Hold,
    /// List matches dismissed as false positives: a [`NotListed`] in JSON.
    NotListed,
    /// What a screening service returned, exactly as received.
    Finding,
    /// A compliance officer's reason for a decision on a payment, in JSON. The client never sees
    /// it.
    Reason,
    /// Who received this subject's data, and why: a [`Disclosure`] in JSON.
    Disclosure,
    /// Travel Rule data exchanged with a counterparty VASP or a client: a
    /// [`Message`](crate::travel::Message) in JSON.
    Message,
    /// An entry of a case: an [`Entry`](crate::cases::Entry) in JSON.
    Case,
    /// An [`AccessLogEntry`](crate::access_log::AccessLogEntry) in JSON, or an item in a user's
    /// list of [`cases`](crate::cases).
    AccessLog,
}

/// A legal hold, which retains a subject's data beyond its retention period. It is unrelated to a
/// ledger hold on a balance.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hold {
    /// The law or official order that requires the hold.
    pub law: String,
    /// When the hold ends.
    pub until: Timestamp,
}

/// Sanctions list matches that compliance officers have dismissed as false positives.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NotListed {
    /// Entries of sanctions lists, such as `ofac-sdn/7157`.
    pub entries: BTreeSet<String>,
}

/// A note that one of a subject's records was disclosed to a third party.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Disclosure {
    /// The recipient, such as an auditor or an authority.
    pub to: String,
    /// Why the record was disclosed.
    pub reason: String,
    /// The commitment of the disclosed record.
    pub record: Digest,
}

impl Record {
    /// Creates a record with raw content, and no file name or service account.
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

    /// Creates a record whose content is `content` serialized as JSON.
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

    /// Parses the content as JSON. The error quotes none of the content, because it may be logged.
    pub fn read<T: serde::de::DeserializeOwned>(&self) -> Result<T, StoreError> {
        let wrong =
            |_quotes| StoreError::Corrupt("a record's content doesn't match its kind".to_owned());
        serde_json::from_slice(&self.content).map_err(wrong)
    }

    /// Returns the commitment and the plaintext: 64 random bytes ‖ the head in JSON ‖ a line feed ‖
    /// the content.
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
