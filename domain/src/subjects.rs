//! What became of personal data, which only the compliance server has. The log names a person or company by an
//! id, and says nothing else about them.

use crate::{
    Aggregate, Corrupt, Digest, ErrorCode, Refusal, SubjectId, Timestamp, event::events,
    governance::ServiceAccountSignature, policy::Label, text::named_enum,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

events! {
    SubjectEvent:

    /// The compliance server destroyed the keys of a subject's data.
    pub struct Erased = "subject.erased" {
        pub subject: SubjectId,
        pub purposes: BTreeSet<Purpose>,
        pub reason: ErasureReason,
        /// From then on nobody can open a backup that has the data. `None` if its key is a passphrase, which
        /// can't be destroyed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub final_by: Option<Timestamp>,
        pub signed: ServiceAccountSignature,
    }

    /// A law demands to keep data that its subject wants erased.
    pub struct ErasureDeferred = "subject.erasure-deferred" {
        pub subject: SubjectId,
        /// `None` if the date isn't known yet, such as five years after the client leaves.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub until: Option<Timestamp>,
        /// Such as `AMLR 77`.
        pub law: Label,
        pub signed: ServiceAccountSignature,
    }

    /// Older backups of personal data can't be opened any more.
    pub struct BackupKeyDestroyed = "subject.backup-key-destroyed" {
        /// Nobody can open a backup from before this time. What was erased before it is gone for good.
        pub oldest_backup: Timestamp,
        pub signed: ServiceAccountSignature,
    }

    /// A day of the compliance server's access log can't be changed unnoticed any more.
    ///
    /// Recorded each day, whether or not anything happened, so that it reveals nothing.
    pub struct AccessLogSealed = "subject.access-log-sealed" {
        /// The end of the day, in UTC.
        pub until: Timestamp,
        /// The hash of the root before, and of everything that was noted on that day.
        pub root: Digest,
        pub signed: ServiceAccountSignature,
    }
}

named_enum! {
    /// Why the compliance server has data of a subject. Each purpose has its own key, and its own time to keep
    /// data.
    pub enum Purpose {
        /// Due diligence: names, documents, risk.
        Identity = "identity",
        /// Messages to and from counterparty VASPs.
        TravelRule = "travel-rule",
        Contact = "contact",
        /// A client's keys for proofs of reserves.
        Reserves = "reserves",
        /// A suspicion. The log never says whether there is one.
        Case = "case",
    }
}

named_enum! {
    pub enum ErasureReason {
        /// The time to keep it is over.
        Expired = "expired",
        /// The subject wanted it.
        Requested = "requested",
    }
}

/// What the log knows of personal data.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DataSubjects {
    /// When each subject's data of a purpose was last erased.
    erased: BTreeMap<SubjectId, BTreeMap<Purpose, Timestamp>>,
    oldest_backup: Timestamp,
    /// When the first sealed day ended, when the last one did, and the last root.
    sealed: Option<(Timestamp, Timestamp, Digest)>,
}

/// Something that the compliance server did.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Command {
    Erase(Erased),
    DeferErasure(ErasureDeferred),
    DestroyKey(BackupKeyDestroyed),
    Seal(AccessLogSealed),
}

impl fmt::Display for Purpose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Command {
    /// Who did it. The signature is over [`crate::approval_message::personal_data`].
    pub const fn signed(&self) -> &ServiceAccountSignature {
        match self {
            Self::Erase(Erased { signed, .. })
            | Self::DeferErasure(ErasureDeferred { signed, .. })
            | Self::DestroyKey(BackupKeyDestroyed { signed, .. })
            | Self::Seal(AccessLogSealed { signed, .. }) => signed,
        }
    }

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
    /// When each subject's data was erased, by purpose. After a restore it must be erased again.
    pub fn erased(&self) -> impl Iterator<Item = (SubjectId, Purpose, Timestamp)> {
        self.erased.iter().flat_map(|(subject, purposes)| {
            purposes.iter().map(move |(purpose, at)| (*subject, *purpose, *at))
        })
    }

    /// When this subject's data of a purpose was last erased.
    pub fn erased_at(&self, subject: SubjectId, purpose: Purpose) -> Option<Timestamp> {
        self.erased.get(&subject)?.get(&purpose).copied()
    }

    /// Nobody can open a backup from before this time.
    pub const fn oldest_backup(&self) -> Timestamp {
        self.oldest_backup
    }

    /// When the first sealed day of the access log ended, when the last one did, and the last root.
    pub const fn sealed(&self) -> Option<(Timestamp, Timestamp, Digest)> {
        self.sealed
    }

    /// When the last sealed day ended.
    fn sealed_until(&self) -> Timestamp {
        self.sealed.map_or(Timestamp::EPOCH, |(_, until, _)| until)
    }

    fn check_erasure(&self, erased: &Erased) -> Result<(), Refusal> {
        if erased.purposes.is_empty() {
            return ErrorCode::SubjectInvalid.refuse("it names no purpose");
        }
        if erased.purposes.contains(&Purpose::Case) {
            return ErrorCode::SubjectInvalid
                .refuse("the log must not show whether there was a case");
        }
        let is_old = |purpose: &Purpose| {
            self.erased_at(erased.subject, *purpose).is_some_and(|at| erased.signed.at < at)
        };
        if erased.purposes.iter().any(is_old) {
            return ErrorCode::SubjectInvalid.refuse("the data was erased again since");
        }
        Ok(())
    }

    /// Whether the log has this erasure already.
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
            // The compliance server sends an erasure again until it knows that the log has it.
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
                ErrorCode::SubjectInvalid.refuse("backups from the future can't be gone")
            }
            Command::DestroyKey(destroyed) => Ok(vec![destroyed.into()]),
            Command::Seal(sealed) if sealed.until <= self.sealed_until() => Ok(Vec::new()),
            Command::Seal(sealed) if sealed.until > sealed.signed.at => {
                ErrorCode::SubjectInvalid.refuse("a day that isn't over can't be sealed")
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
