//! The private store: encrypted personal data, erased by crypto-shredding.
//!
//! Each data subject has one key per *purpose* (the reason for keeping the data), and erasure
//! destroys that key. Earlier backups still contain it, but encrypted by a table key, which is in
//! turn encrypted by a wrapping key in an HSM or Vault. Both are rotated weekly. Once the old
//! wrapping key is destroyed, those backups can't be decrypted.
//!
//! A record is identified by its salted hash, or *commitment*. Records are filed under *topics*,
//! such as a payment, so that a few can be read without loading all of a subject's records.
//!
//! Start at [`Store`]. Its methods block, and some wait for the HSM or Vault.

mod disclosure;
mod keys;
mod order;
mod record;
mod renewal;
mod tables;

pub(crate) use disclosure::document_path;
pub use disclosure::{ExportFiles, Recipient, write_export};
pub use order::{DirectiveSignature, OfficerDirective};
pub use record::{Disclosure, Hold, Kind, NotListed, Record, RecordHead};
pub use strongroom_api::application::personal_data::Person;
pub use tables::{Row, Swap, Tables, open as open_tables};

use keys::{PurposeKey, SubjectKeys, TableKey};
use serde::de::DeserializeOwned;
use std::{
    str::FromStr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use strongroom_api::failure::ApiError;
use strongroom_domain::{ClientId, Date, Digest, SubjectId, Timestamp, data_subjects::Purpose};
use strongroom_secrets::{DisposableKeys, DurableFileError, Secret};
use strongroom_worker::StepError;
use uuid::Uuid;

/// The default topic, for records that aren't filed under another one.
pub const GENERAL: Uuid = Uuid::nil();
/// The topic of documents. They are kept apart because they are large, and [`GENERAL`] is read for
/// every payment.
pub const DOCUMENTS: Uuid = Uuid::from_u128(1);
/// The directory of the subjects' keys.
const SUBJECT_KEYS: &str = "key";
/// The directory of each client's subjects: the client and its owners, originators and
/// beneficiaries.
const CLIENT_SUBJECTS: &str = "of";
/// The directory of records, organized by key and then by topic.
const RECORDS: &str = "record";
/// The directory that maps each commitment to its record's subject and topic.
const COMMITMENTS: &str = "commitment";
/// How many rows are read or changed at once.
const ROW_BATCH: usize = 256;
/// How many records are read or deleted at once. They can be large.
const RECORD_BATCH: usize = 8;
/// The maximum size of a record's content.
pub(crate) const MAX_RECORD_BYTES: usize = 16 * 1024 * 1024;

/// Why an operation on the private store failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StoreError {
    /// The database, file system, HSM or Vault is unavailable. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The request is invalid or not allowed, for the given reason.
    #[error("{0}")]
    Refused(String),
    /// Stored data can't be decrypted, parsed or verified.
    #[error("the private store is corrupt: {0}")]
    Corrupt(String),
    /// Another process changed the keys or rows concurrently. The store reloads the keys and
    /// retries a few times before it returns this.
    #[error("another process is changing the keys of the private store: try again")]
    Stale,
}

impl From<DurableFileError> for StoreError {
    fn from(error: DurableFileError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<StoreError> for StepError {
    fn from(error: StoreError) -> Self {
        let reason = error.to_string();
        match error {
            StoreError::Unavailable(_) | StoreError::Stale => Self::unavailable(reason),
            // The event log isn't corrupt, so other jobs can continue.
            StoreError::Refused(_) | StoreError::Corrupt(_) => Self::failed(reason),
        }
    }
}

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        let reason = error.to_string();
        match error {
            StoreError::Refused(_) => Self::Malformed(reason),
            StoreError::Unavailable(_) | StoreError::Stale => Self::Unavailable(reason),
            StoreError::Corrupt(_) => Self::Corrupt(reason),
        }
    }
}

/// The encrypted store of personal data. Several processes can use the same database concurrently.
pub struct Store {
    wrapping: Arc<dyn DisposableKeys>,
    inner: Mutex<Inner>,
}

struct Inner {
    tables: Box<dyn Tables>,
    /// Oldest first. Empty until the HSM or Vault has decrypted them.
    table_keys: Vec<TableKey>,
    /// Erasures that must be applied before anything is read.
    pending_erasures: Vec<Erasure>,
    opened_at: Timestamp,
}

/// An erasure recorded in the log: the subject, the purpose and the time.
pub type Erasure = (SubjectId, Purpose, Timestamp);

/// A record's commitment, when it was stored, and its content.
pub(crate) type Dated<T> = (Digest, Timestamp, T);

fn key_row(subject: SubjectId) -> String {
    format!("{SUBJECT_KEYS}/{subject}")
}

fn record_row(purpose_key: &PurposeKey, topic: Uuid, commitment: Digest) -> String {
    format!("{RECORDS}/{}/{topic}/{commitment}", purpose_key.id)
}

/// Returns the row that maps a commitment to its subject and topic.
fn commitment_row(commitment: Digest, subject: SubjectId, topic: Uuid) -> Row {
    (format!("{COMMITMENTS}/{commitment}"), format!("{subject}/{topic}").into_bytes())
}

impl Store {
    /// Opens the store. The HSM or Vault isn't contacted until the first record is accessed.
    ///
    /// Before that access, every erasure in `erased` is reapplied, because the database may have
    /// been restored from a backup.
    pub fn open(
        tables: Box<dyn Tables>,
        wrapping: Arc<dyn DisposableKeys>,
        erased: Vec<Erasure>,
        now: Timestamp,
    ) -> Self {
        let inner =
            Inner { tables, table_keys: Vec::new(), pending_erasures: erased, opened_at: now };
        Self { wrapping, inner: Mutex::new(inner) }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` with the table keys, retrying if another process changed them or a row that
    /// `work` changes. Conflicts are rare, so three attempts are enough.
    fn with_keys<T>(
        &self,
        mut work: impl FnMut(&mut Inner) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut inner = self.inner();
        for _ in 0..3 {
            match inner.unlock(self.wrapping.as_ref()).and_then(|()| work(&mut inner)) {
                Err(StoreError::Stale) => inner.table_keys.clear(),
                result => return result,
            }
        }
        Err(StoreError::Stale)
    }

    /// Stores a record and returns its commitment, which is all that the log may contain of it. The
    /// record's retention period starts when `client` is offboarded.
    ///
    /// Fails if the content exceeds 16 MiB, or if the subject belongs to another client.
    pub fn add(
        &self,
        client: ClientId,
        record: &Record,
        now: Timestamp,
    ) -> Result<Digest, StoreError> {
        let topic = if record.head.kind == Kind::Document { DOCUMENTS } else { GENERAL };
        self.add_about(topic, client, record, now)
    }

    /// Like [`Self::add`], but files the record under `topic`.
    pub fn add_about(
        &self,
        topic: Uuid,
        client: ClientId,
        record: &Record,
        now: Timestamp,
    ) -> Result<Digest, StoreError> {
        self.insert(topic, Some(client), record, now)
    }

    /// Stores a record of the institution itself, such as an entry of the access log. It belongs to
    /// no client, so it survives every erasure.
    pub(crate) fn add_permanent(
        &self,
        record: &Record,
        now: Timestamp,
    ) -> Result<Digest, StoreError> {
        self.insert(GENERAL, None, record, now)
    }

    fn insert(
        &self,
        topic: Uuid,
        client: Option<ClientId>,
        record: &Record,
        now: Timestamp,
    ) -> Result<Digest, StoreError> {
        if record.content.len() > MAX_RECORD_BYTES {
            return Err(StoreError::Refused(format!(
                "a record can have at most {MAX_RECORD_BYTES} bytes"
            )));
        }
        let (commitment, bytes) = record.to_bytes()?;
        let RecordHead { subject, purpose, .. } = record.head;
        self.with_keys(|inner| {
            let (keys, mut changes) = inner.keys_or_new(subject, client, now)?;
            if keys.client != client {
                let owner =
                    keys.client.map_or("the institution".to_owned(), |id| format!("client {id}"));
                return Err(StoreError::Refused(format!("subject {subject} belongs to {owner}")));
            }
            let purpose_key = keys.for_purpose(purpose)?;
            changes
                .push(purpose_key.add_record(record_row(purpose_key, topic, commitment), &bytes)?);
            let (key, value) = commitment_row(commitment, subject, topic);
            changes.push(Swap::add(key, value));
            inner.swap(changes)
        })?;
        Ok(commitment)
    }

    /// Returns all records of a subject for a purpose, with their commitments, in no particular
    /// order.
    pub fn records(
        &self,
        subject: SubjectId,
        purpose: Purpose,
    ) -> Result<Vec<(Digest, Record)>, StoreError> {
        self.with_keys(|inner| inner.records(subject, purpose, ""))
    }

    /// Like [`Self::records`], but returns only the records under `topic`.
    pub fn records_about(
        &self,
        subject: SubjectId,
        purpose: Purpose,
        topic: Uuid,
    ) -> Result<Vec<(Digest, Record)>, StoreError> {
        self.with_keys(|inner| inner.records(subject, purpose, &format!("/{topic}")))
    }

    /// Parses the JSON content of a topic's records of one kind, oldest first.
    pub(crate) fn contents<T: DeserializeOwned>(
        &self,
        subject: SubjectId,
        purpose: Purpose,
        topic: Uuid,
        kind: Kind,
    ) -> Result<Vec<Dated<T>>, StoreError> {
        let mut records = self.records_about(subject, purpose, topic)?;
        records.retain(|(_, record)| record.head.kind == kind);
        records.sort_by_key(|(commitment, record)| (record.head.at, *commitment));
        records
            .iter()
            .map(|(commitment, record)| Ok((*commitment, record.head.at, record.read()?)))
            .collect()
    }

    /// Returns the topic of the record with this commitment, or `None` if it is unknown or erased.
    pub fn topic_of(&self, commitment: Digest) -> Result<Option<Uuid>, StoreError> {
        self.with_keys(|inner| Ok(inner.locate(commitment)?.map(|(_, topic)| topic)))
    }

    /// Atomically moves a subject's records to another topic. Idempotent.
    pub fn file(
        &self,
        subject: SubjectId,
        purpose: Purpose,
        records: &[Digest],
        topic: Uuid,
    ) -> Result<(), StoreError> {
        self.with_keys(|inner| {
            let Some((keys, row)) = inner.keys_of(subject)? else { return Ok(()) };
            let purpose_key = keys.for_purpose(purpose)?;
            let mut changes = vec![Swap::keep(key_row(subject), row)];
            for commitment in records {
                changes.extend(inner.topic_change(purpose_key, *commitment, topic)?);
            }
            inner.swap(changes)
        })
    }

    /// Returns the record with this commitment, or `None` if it is unknown or erased.
    pub fn find(&self, commitment: Digest) -> Result<Option<Record>, StoreError> {
        self.bytes_of(commitment)?.map(|bytes| read(&bytes)).transpose()
    }

    /// Returns a record's full plaintext, including its random salt.
    fn bytes_of(&self, commitment: Digest) -> Result<Option<Secret>, StoreError> {
        self.with_keys(|inner| {
            let Some((subject, topic)) = inner.locate(commitment)? else { return Ok(None) };
            let Some((keys, _)) = inner.keys_of(subject)? else { return Ok(None) };
            for purpose in Purpose::ALL {
                let purpose_key = keys.for_purpose(purpose)?;
                let row = record_row(purpose_key, topic, commitment);
                if let Some(sealed) = inner.tables.get(&row)? {
                    return purpose_key.open_record(&row, &sealed).map(Some);
                }
            }
            Ok(None)
        })
    }

    /// Returns the next batch of subjects following `after`, ordered by ID. It is empty at the end.
    pub fn subjects(&self, after: Option<SubjectId>) -> Result<Vec<SubjectId>, StoreError> {
        let after = after.map_or_default(key_row);
        let rows = self.inner().tables.list(SUBJECT_KEYS, &after, ROW_BATCH)?;
        rows.iter().map(|(name, _)| id_in(name)).collect()
    }

    /// Returns the client that determines a subject's retention period, or `None` if the subject is
    /// unknown or belongs to no client.
    pub fn client_of(&self, subject: SubjectId) -> Result<Option<ClientId>, StoreError> {
        self.with_keys(|inner| Ok(inner.keys_of(subject)?.and_then(|(keys, _)| keys.client)))
    }

    /// Returns the subjects that share this client's retention period.
    pub fn subjects_of(&self, client: ClientId) -> Result<Vec<SubjectId>, StoreError> {
        let directory = format!("{CLIENT_SUBJECTS}/{client}");
        let rows = self.inner().all_rows(&directory, ROW_BATCH)?;
        rows.iter().map(|(name, _)| id_in(name)).collect()
    }

    /// Returns `true` if the subject has any record for this purpose.
    pub fn has(&self, subject: SubjectId, purpose: Purpose) -> Result<bool, StoreError> {
        self.with_keys(|inner| {
            let Some((keys, _)) = inner.keys_of(subject)? else { return Ok(false) };
            let directory = format!("{RECORDS}/{}", keys.for_purpose(purpose)?.id);
            Ok(!inner.tables.list(&directory, "", 1)?.is_empty())
        })
    }

    /// Destroys a subject's key for a purpose and deletes its records, unless the key was created
    /// after `at`. Cases are erased together with the identity.
    ///
    /// Idempotent. If it fails, no record can be read until a later attempt succeeds.
    pub fn erase(
        &self,
        subject: SubjectId,
        purpose: Purpose,
        at: Timestamp,
    ) -> Result<(), StoreError> {
        self.inner().pending_erasures.push((subject, purpose, at));
        // `with_keys` applies pending erasures before any work.
        self.with_keys(|_| Ok(()))
    }
}

fn read(bytes: &Secret) -> Result<Record, StoreError> {
    let wrong = || StoreError::Corrupt("a record is malformed".to_owned());
    Record::from_bytes(bytes.expose()).ok_or_else(wrong)
}

/// Parses the subject or commitment at the end of a row's name.
fn id_in<T: FromStr>(name: &str) -> Result<T, StoreError> {
    let id = name.rsplit('/').next().and_then(|id| id.parse().ok());
    id.ok_or_else(|| StoreError::Corrupt(format!("the row {} has no id", name.escape_debug())))
}

impl Inner {
    /// Decrypts the table keys, or creates the first one, then applies pending erasures.
    fn unlock(&mut self, wrapping: &dyn DisposableKeys) -> Result<(), StoreError> {
        if self.table_keys.is_empty() {
            self.table_keys = TableKey::all(wrapping, &mut *self.tables)?;
        }
        if self.table_keys.is_empty() {
            self.add_table_key(wrapping, Date::from_timestamp(self.opened_at))?;
        }
        while let Some((subject, purpose, at)) = self.pending_erasures.last().copied() {
            self.erase(subject, purpose, at)?;
            if purpose == Purpose::Identity {
                // The log never records that a case was erased, because its readers must not learn
                // that there was one.
                self.erase(subject, Purpose::Case, at)?;
            }
            self.pending_erasures.pop();
        }
        Ok(())
    }

    /// Erases a subject's data for a purpose. A crash partway leaves records that either can't be
    /// decrypted or are found by the next attempt.
    fn erase(
        &mut self,
        subject: SubjectId,
        purpose: Purpose,
        at: Timestamp,
    ) -> Result<(), StoreError> {
        let Some((mut keys, row)) = self.keys_of(subject)? else { return Ok(()) };
        let purpose_key = keys.for_purpose(purpose)?;
        if purpose_key.created_at > at {
            return Ok(());
        }
        let directory = format!("{RECORDS}/{}", purpose_key.id);
        self.delete_records(&directory)?;
        // Date the new key after `at`, so that repeating the erasure leaves it alone.
        keys.replace(purpose, Timestamp::from_micros(at.micros().saturating_add(1)));
        let name = key_row(subject);
        let sealed = keys.seal(&name, self.newest_key()?)?;
        self.swap(vec![Swap { key: name, from: Some(row), to: Some(sealed) }])?;
        // Another process may have added a record in the meantime. If this step fails, no later
        // attempt finds that record, because its key is gone. It can't be decrypted, but its
        // commitment row still names the subject.
        self.delete_records(&directory)
    }

    fn newest_key(&self) -> Result<&TableKey, StoreError> {
        self.table_keys.last().ok_or(StoreError::Stale)
    }

    /// Applies the changes atomically. Fails if another process has added a table key.
    fn swap(&mut self, mut changes: Vec<Swap>) -> Result<(), StoreError> {
        let day = self.newest_key()?.day.to_string().into_bytes();
        changes.push(Swap::keep(keys::CURRENT, day));
        if self.tables.swap(&changes)? { Ok(()) } else { Err(StoreError::Stale) }
    }

    /// Returns a subject's keys and their encrypted row.
    fn keys_of(
        &mut self,
        subject: SubjectId,
    ) -> Result<Option<(SubjectKeys, Vec<u8>)>, StoreError> {
        let name = key_row(subject);
        let Some(row) = self.tables.get(&name)? else { return Ok(None) };
        Ok(Some((SubjectKeys::open(&name, &row, &self.table_keys)?, row)))
    }

    /// Returns a subject's keys, and the changes that either create them or assert that they are
    /// unchanged.
    fn keys_or_new(
        &mut self,
        subject: SubjectId,
        client: Option<ClientId>,
        now: Timestamp,
    ) -> Result<(SubjectKeys, Vec<Swap>), StoreError> {
        let name = key_row(subject);
        if let Some((keys, row)) = self.keys_of(subject)? {
            return Ok((keys, vec![Swap::keep(name, row)]));
        }
        let keys = SubjectKeys::new(client, now);
        let sealed = keys.seal(&name, self.newest_key()?)?;
        let mut changes = vec![Swap::add(name, sealed)];
        if let Some(client) = client {
            changes.push(Swap::add(format!("{CLIENT_SUBJECTS}/{client}/{subject}"), Vec::new()));
        }
        Ok((keys, changes))
    }

    /// Returns the subject and topic of the record with this commitment.
    fn locate(&mut self, commitment: Digest) -> Result<Option<(SubjectId, Uuid)>, StoreError> {
        let value = self.tables.get(&format!("{COMMITMENTS}/{commitment}"))?;
        let Some(value) = value else { return Ok(None) };
        let text = std::str::from_utf8(&value).ok().and_then(|text| text.split_once('/'));
        let ids = text.and_then(|(subject, topic)| subject.parse().ok().zip(topic.parse().ok()));
        ids.map(Some).ok_or_else(|| {
            StoreError::Corrupt("a record without a valid subject and topic".to_owned())
        })
    }

    /// Returns the changes that move a record to another topic, or none if it is already there or
    /// was erased.
    fn topic_change(
        &mut self,
        purpose_key: &PurposeKey,
        commitment: Digest,
        topic: Uuid,
    ) -> Result<Vec<Swap>, StoreError> {
        let place = self.locate(commitment)?.filter(|(_, old_topic)| *old_topic != topic);
        let Some((subject, old_topic)) = place else { return Ok(Vec::new()) };
        let old_row = record_row(purpose_key, old_topic, commitment);
        let Some(sealed) = self.tables.get(&old_row)? else { return Ok(Vec::new()) };
        // A ciphertext is bound to its row's name, so the record must be re-encrypted.
        let bytes = purpose_key.open_record(&old_row, &sealed)?;
        let added = purpose_key.add_record(record_row(purpose_key, topic, commitment), &bytes)?;
        let (key, from) = commitment_row(commitment, subject, old_topic);
        let (_, to) = commitment_row(commitment, subject, topic);
        Ok(vec![
            Swap::remove((old_row, sealed)),
            added,
            Swap { key, from: Some(from), to: Some(to) },
        ])
    }

    /// Decrypts a subject's records for a purpose. `subdirectory` is empty for all, or a slash and
    /// a topic.
    fn records(
        &mut self,
        subject: SubjectId,
        purpose: Purpose,
        subdirectory: &str,
    ) -> Result<Vec<(Digest, Record)>, StoreError> {
        let Some((keys, _)) = self.keys_of(subject)? else { return Ok(Vec::new()) };
        let purpose_key = keys.for_purpose(purpose)?;
        let rows =
            self.all_rows(&format!("{RECORDS}/{}{subdirectory}", purpose_key.id), RECORD_BATCH)?;
        let open = |(name, sealed): Row| {
            Ok((id_in(&name)?, read(&purpose_key.open_record(&name, &sealed)?)?))
        };
        rows.into_iter().map(open).collect()
    }

    /// Reads a whole directory, `batch` rows at a time.
    fn all_rows(&mut self, directory: &str, batch: usize) -> Result<Vec<Row>, StoreError> {
        let mut rows: Vec<Row> = Vec::new();
        loop {
            let next =
                self.tables.list(directory, rows.last().map_or("", |(name, _)| name), batch)?;
            if next.is_empty() {
                return Ok(rows);
            }
            rows.extend(next);
        }
    }

    /// Deletes all records in a directory.
    fn delete_records(&mut self, directory: &str) -> Result<(), StoreError> {
        loop {
            let rows = self.tables.list(directory, "", RECORD_BATCH)?;
            if rows.is_empty() {
                return Ok(());
            }
            let mut changes = Vec::new();
            for (name, sealed) in rows {
                let commitment = name.rsplit('/').next().unwrap_or_default();
                let key = format!("{COMMITMENTS}/{commitment}");
                let value = self.tables.get(&key)?;
                changes.push(Swap { key, from: value, to: None });
                changes.push(Swap::remove((name, sealed)));
            }
            self.swap(changes)?;
        }
    }
}
