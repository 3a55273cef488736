//! The data subject aggregate: an audit trail of what happened to personal data.
//!
//! Only the compliance server stores personal data, encrypted per *data subject* (a person or
//! company) and purpose, and it erases data by destroying the keys (crypto-shredding). It reports
//! erasures here, so that they can be repeated after a restore. The log refers to a subject only by
//! an id, and holds nothing else about them.
//!
//! The compliance server also keeps an *access log* of who read personal data. It *seals* each day
//! of that log by recording the day's hash here.

use crate::aggregates::{Aggregate, Corrupt, events, governance::ServiceAccountSignature};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};
use strongroom_primitives::{
    Digest, ErrorCode, Label, Refusal, SubjectId, Timestamp, named_enum, reasons,
};

events! {
    SubjectEvent:

    /// The compliance server erased a subject's data by destroying its encryption keys.
    pub struct Erased = "subject.erased" {
        /// The subject whose data was erased.
        pub subject: SubjectId,
        /// The purposes whose keys were destroyed. Never includes [`Purpose::Case`].
        pub purposes: BTreeSet<Purpose>,
        /// The cause of the erasure.
        pub reason: ErasureReason,
        /// The time after which no backup containing the data can be decrypted. `None` if backups
        /// are encrypted with a passphrase, which can't be destroyed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub final_by: Option<Timestamp>,
        /// The compliance server's signature, whose timestamp counts as the time of the erasure.
        pub signed: ServiceAccountSignature,
    }

    /// A subject requested erasure, but a law requires the data to be retained.
    pub struct ErasureDeferred = "subject.erasure_deferred" {
        /// The subject who requested erasure.
        pub subject: SubjectId,
        /// The end of the retention period. `None` if it isn't known yet, as with five years after
        /// the client leaves.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub until: Option<Timestamp>,
        /// The legal basis, such as `AMLR 77`.
        pub law: Label,
        /// The compliance server's signature.
        pub signed: ServiceAccountSignature,
    }

    /// The compliance server destroyed a backup key, so older backups of personal data can't be
    /// decrypted.
    pub struct BackupKeyDestroyed = "subject.backup_key_destroyed" {
        /// No backup from before this time can be decrypted, so earlier erasures are now
        /// irreversible.
        pub oldest_backup: Timestamp,
        /// The compliance server's signature.
        pub signed: ServiceAccountSignature,
    }

    /// The compliance server committed to one day of its access log, making that day
    /// tamper-evident.
    ///
    /// This is recorded every day, whether or not any data was accessed, so that it reveals
    /// nothing.
    pub struct AccessLogSealed = "subject.access_log_sealed" {
        /// The end of the day, in UTC.
        pub until: Timestamp,
        /// The hash of the previous root and all of this day's access records.
        pub root: Digest,
        /// The compliance server's signature.
        pub signed: ServiceAccountSignature,
    }
}

named_enum! {
    /// The purpose for which the compliance server holds a subject's data. Each purpose has its own
    /// encryption key and retention period.
    pub enum Purpose {
        /// Customer due diligence: names, documents and risk assessment.
        Identity = "identity",
        /// Messages to and from counterparty VASPs.
        TravelRule = "travel_rule",
        /// Contact details.
        Contact = "contact",
        /// A client's keys for proofs of reserves.
        Reserves = "reserves",
        /// A case about suspicious activity. The log must never reveal whether one exists.
        Case = "case",
    }
}

named_enum! {
    /// The reason why personal data was erased.
    pub enum ErasureReason {
        /// The retention period ended.
        Expired = "expired",
        /// The subject requested erasure.
        Requested = "requested",
    }
}

/// The aggregate that tracks erasures, backup key destruction and access log seals.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DataSubjects {
    /// The time of the last erasure, by subject and purpose.
    erased: BTreeMap<SubjectId, BTreeMap<Purpose, Timestamp>>,
    oldest_backup: Timestamp,
    /// The end of the first sealed day, the end of the last one, and the last root.
    sealed: Option<(Timestamp, Timestamp, Digest)>,
}

/// An action that the compliance server reports for recording.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Records an erasure. Idempotent.
    Erase(Erased),
    /// Records that an erasure was deferred for legal reasons.
    DeferErasure(ErasureDeferred),
    /// Records the destruction of a backup key. Idempotent.
    DestroyKey(BackupKeyDestroyed),
    /// Records the seal of one day of the access log. Idempotent.
    Seal(AccessLogSealed),
}

impl fmt::Display for Purpose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Command {
    /// Returns the compliance server's signature over [`crate::approval_message::personal_data`].
    pub const fn signed(&self) -> &ServiceAccountSignature {
        match self {
            Self::Erase(Erased { signed, .. })
            | Self::DeferErasure(ErasureDeferred { signed, .. })
            | Self::DestroyKey(BackupKeyDestroyed { signed, .. })
            | Self::Seal(AccessLogSealed { signed, .. }) => signed,
        }
    }

    /// Returns the command with its signature replaced.
    #[must_use]
    pub fn with(mut self, signature: ServiceAccountSignature) -> Self {
        match &mut self {
            Self::Erase(Erased { signed, .. })
            | Self::DeferErasure(ErasureDeferred { signed, .. })
            | Self::DestroyKey(BackupKeyDestroyed { signed, .. })
            | Self::Seal(AccessLogSealed { signed, .. }) => *signed = signature,
        }
        self
    }
}

impl From<&SubjectEvent> for Command {
    fn from(event: &SubjectEvent) -> Self {
        match event {
            SubjectEvent::Erased(erased) => Self::Erase(erased.clone()),
            SubjectEvent::ErasureDeferred(deferred) => Self::DeferErasure(deferred.clone()),
            SubjectEvent::BackupKeyDestroyed(destroyed) => Self::DestroyKey(destroyed.clone()),
            SubjectEvent::AccessLogSealed(sealed) => Self::Seal(sealed.clone()),
        }
    }
}

impl DataSubjects {
    /// Returns the time of the last erasure for each subject and purpose. The compliance server
    /// must repeat these erasures after a restore.
    pub fn erased(&self) -> impl Iterator<Item = (SubjectId, Purpose, Timestamp)> {
        self.erased.iter().flat_map(|(subject, purposes)| {
            purposes.iter().map(move |(purpose, at)| (*subject, *purpose, *at))
        })
    }

    /// Returns when a subject's data for a purpose was last erased.
    pub fn erased_at(&self, subject: SubjectId, purpose: Purpose) -> Option<Timestamp> {
        self.erased.get(&subject)?.get(&purpose).copied()
    }

    /// Returns the time before which no backup can be decrypted.
    pub const fn oldest_backup(&self) -> Timestamp {
        self.oldest_backup
    }

    /// Returns the end of the access log's first sealed day, the end of its last one, and the last
    /// root.
    pub const fn sealed(&self) -> Option<(Timestamp, Timestamp, Digest)> {
        self.sealed
    }

    /// Returns the end of the last sealed day.
    fn sealed_until(&self) -> Timestamp {
        self.sealed.map_or(Timestamp::EPOCH, |(_, until, _)| until)
    }

    fn check_erasure(&self, erased: &Erased) -> Result<(), Refusal> {
        if erased.purposes.is_empty() {
            return ErrorCode::SubjectInvalid.refuse(reasons::erasure_purpose_missing());
        }
        if erased.purposes.contains(&Purpose::Case) {
            return ErrorCode::SubjectInvalid.refuse(reasons::erasure_reveals_case());
        }
        let is_old = |purpose: &Purpose| {
            self.erased_at(erased.subject, *purpose).is_some_and(|at| erased.signed.at < at)
        };
        if erased.purposes.iter().any(is_old) {
            return ErrorCode::SubjectInvalid.refuse(reasons::erasure_superseded());
        }
        Ok(())
    }

    /// Returns whether this erasure is already recorded.
    fn has_erasure(&self, erased: &Erased) -> bool {
        let is_recorded =
            |purpose: &Purpose| self.erased_at(erased.subject, *purpose) == Some(erased.signed.at);
        !erased.purposes.is_empty() && erased.purposes.iter().all(is_recorded)
    }
}

impl Aggregate for DataSubjects {
    const KIND: &'static str = "subjects";
    type Command = Command;
    type Event = SubjectEvent;

    fn decide(&self, command: Command) -> Result<Vec<SubjectEvent>, Refusal> {
        match command {
            // The compliance server retries an erasure until it knows that the log has recorded it.
            Command::Erase(erased) if self.has_erasure(&erased) => Ok(Vec::new()),
            Command::Erase(erased) => {
                self.check_erasure(&erased)?;
                Ok(vec![erased.into()])
            }
            Command::DeferErasure(deferred) => Ok(vec![deferred.into()]),
            Command::DestroyKey(destroyed) if destroyed.oldest_backup <= self.oldest_backup => {
                Ok(Vec::new())
            }
            Command::DestroyKey(destroyed) if destroyed.oldest_backup > destroyed.signed.at => {
                ErrorCode::SubjectInvalid.refuse(reasons::oldest_backup_in_future())
            }
            Command::DestroyKey(destroyed) => Ok(vec![destroyed.into()]),
            Command::Seal(sealed) if sealed.until <= self.sealed_until() => Ok(Vec::new()),
            Command::Seal(sealed) if sealed.until > sealed.signed.at => {
                ErrorCode::SubjectInvalid.refuse(reasons::access_log_day_not_over())
            }
            Command::Seal(sealed) => Ok(vec![sealed.into()]),
        }
    }

    fn evolve(&mut self, event: &SubjectEvent, _: Timestamp) -> Result<(), Corrupt> {
        match event {
            SubjectEvent::Erased(erased) => {
                if self.check_erasure(erased).is_err() {
                    let aggregate = Self::KIND;
                    let event = event.kind();
                    return Err(Corrupt { aggregate, state: "erased later", event });
                }
                let purposes = self.erased.entry(erased.subject).or_default();
                purposes.extend(erased.purposes.iter().map(|purpose| (*purpose, erased.signed.at)));
            }
            SubjectEvent::ErasureDeferred(_) => {}
            SubjectEvent::BackupKeyDestroyed(destroyed) => {
                self.oldest_backup = self.oldest_backup.max(destroyed.oldest_backup);
            }
            SubjectEvent::AccessLogSealed(sealed) => {
                let first = self.sealed.map_or(sealed.until, |(first, ..)| first);
                self.sealed = Some((first, sealed.until, sealed.root));
            }
        }
        Ok(())
    }
}
