//! Personal data. Each subject has a key for each purpose, and erasing destroys it. A backup from before still has that
//! key, but encrypted by a table key, and that by a wrapping key in a token or Vault. Both are replaced weekly. Once
//! the old wrapping key is destroyed, nobody can open the backup.
//!
//! Records are filed under *topics*, such as a payment, so that a few can be read without all others of their subject.
//!
//! Start at [`Store`]. Its functions block, and some wait for the token or Vault.

mod disclosure;
mod keys;
mod order;
mod record;
mod renewal;
mod tables;

pub use disclosure::Recipient;
pub use order::{Order, OrderSignature};
pub use record::{Disclosure, Hold, Kind, NotListed, Person, Record, RecordHead};
pub use tables::{Row, Swap, Tables, open as open_tables};

use keys::{PurposeKey, SubjectKeys, TableKey};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use strongroom_api::failure::Failure;
use strongroom_domain::{ClientId, Date, Digest, SubjectId, Timestamp, subjects::Purpose};
use strongroom_job_worker::StepError;
use strongroom_secrets::{DisposableKeys, Secret};
use uuid::Uuid;

/// The topic of all records that weren't filed under another one.
pub const GENERAL: Uuid = Uuid::nil();
/// The topic of documents, because they are large, and names are read for each payment.
pub const DOCUMENTS: Uuid = Uuid::from_u128(1);
/// The folder of the subjects' keys.
const SUBJECT_KEYS: &str = "key";
/// The folder of a client's subjects: the client and the owners, originators and beneficiaries around it.
const CLIENT_SUBJECTS: &str = "of";
/// The folder of records, each in the folder of its key, and there of its topic.
const RECORDS: &str = "record";
/// The folder that says for each commitment whose record it belongs to, and the record's topic.
const COMMITMENTS: &str = "commitment";
/// How many rows are read or changed at once.
const ROW_BATCH: usize = 256;
/// How many records are read or deleted at once. They can be large.
const RECORD_BATCH: usize = 8;
/// The longest content of a record.
const MAX_RECORD_BYTES: usize = 16 * 1024 * 1024;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StoreError {
    /// The database, the token or Vault doesn't answer.
    #[error("{0}")]
    Unavailable(String),
    #[error("{0}")]
    Refused(String),
    #[error("the private store is damaged: {0}")]
    Corrupt(String),
    /// Another process has changed the keys. They are read again.
    #[error("another process changes the keys of the private store")]
    Stale,
}

impl From<StoreError> for StepError {
    fn from(error: StoreError) -> Self {
        let reason = error.to_string();
        match error {
            StoreError::Unavailable(_) | StoreError::Stale => Self::Unavailable(reason),
            // The log isn't damaged, so other jobs go on.
            StoreError::Refused(_) | StoreError::Corrupt(_) => Self::Failed(reason),
        }
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        let reason = error.to_string();
        match error {
            StoreError::Refused(_) => Self::Malformed(reason),
            StoreError::Unavailable(_) | StoreError::Stale => Self::Unavailable(reason),
            StoreError::Corrupt(_) => Self::Corrupt(reason),
        }
    }
}

pub struct Store {
    wrapping: Arc<dyn DisposableKeys>,
    inner: Mutex<Inner>,
}

struct Inner {
    tables: Box<dyn Tables>,
    /// The newest is the last. Empty until the token or Vault has decrypted them.
    table_keys: Vec<TableKey>,
    /// The erasures that must be carried out before anything is read.
    pending_erasures: Vec<Erasure>,
    opened_at: Timestamp,
}

/// A subject whose data for a purpose was erased, and when, as the log says.
pub type Erasure = (SubjectId, Purpose, Timestamp);

fn key_row(subject: SubjectId) -> String {
    format!("{SUBJECT_KEYS}/{subject}")
}

fn record_row(purpose_key: &PurposeKey, topic: Uuid, commitment: Digest) -> String {
    format!("{RECORDS}/{}/{topic}/{commitment}", purpose_key.id)
}

/// Whose record has a commitment, and under which topic it is.
struct CommitmentRow {
    subject: SubjectId,
    topic: Uuid,
    /// The row's value, by which a change makes sure that it is still the same.
    value: Vec<u8>,
}

impl CommitmentRow {
    fn value(subject: SubjectId, topic: Uuid) -> Vec<u8> {
        format!("{subject}/{topic}").into_bytes()
    }
}

impl Store {
    /// Opens the store. The token or Vault is needed only when the first record is used. Before that, everything in
    /// `erased` is erased again, because the database may have been restored from a backup.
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

    /// Runs `work` with the table keys, and again if another process has changed them or a row that `work` changes.
    /// That is rare, so three attempts are enough.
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

    /// Stores a record, and returns its commitment, which is all that the log may have of it. The time to keep the
    /// record is counted from when `client` leaves.
    pub fn add(
        &self,
        client: ClientId,
        record: &Record,
        now: Timestamp,
    ) -> Result<Digest, StoreError> {
        let topic = if record.head.kind == Kind::Document { DOCUMENTS } else { GENERAL };
        self.add_about(topic, client, record, now)
    }

    /// As [`Self::add`], for a record that can be read without those of other topics.
    pub fn add_about(
        &self,
        topic: Uuid,
        client: ClientId,
        record: &Record,
        now: Timestamp,
    ) -> Result<Digest, StoreError> {
        if record.content.len() > MAX_RECORD_BYTES {
            return Err(StoreError::Refused(format!(
                "a record has at most {MAX_RECORD_BYTES} bytes"
            )));
        }
        let (commitment, bytes) = record.to_bytes()?;
        let RecordHead { subject, purpose, .. } = record.head;
        self.with_keys(|inner| {
            let (keys, mut changes) = inner.keys_or_new(subject, client, now)?;
            if keys.client != client {
                let reason = format!("subject {subject} belongs to client {}", keys.client);
                return Err(StoreError::Refused(reason));
            }
            let purpose_key = keys.for_purpose(purpose)?;
            let row = record_row(purpose_key, topic, commitment);
            let sealed = purpose_key.key.encrypt(row.as_bytes(), bytes.expose());
            let sealed = sealed.ok_or_else(|| StoreError::Refused("it is too long".to_owned()))?;
            changes.push(Swap::add(row, sealed));
            let value = CommitmentRow::value(subject, topic);
            changes.push(Swap::add(format!("{COMMITMENTS}/{commitment}"), value));
            inner.swap(changes)
        })?;
        Ok(commitment)
    }

    /// Returns all records of a subject for a purpose, with their commitments, in no particular order.
    pub fn records(
        &self,
        subject: SubjectId,
        purpose: Purpose,
    ) -> Result<Vec<(Digest, Record)>, StoreError> {
        let records = self.with_keys(|inner| inner.decrypt_records(subject, purpose, None))?;
        records.iter().map(|(commitment, bytes)| Ok((*commitment, read(bytes)?))).collect()
    }

    /// As [`Self::records`], only those of one topic.
    pub fn records_about(
        &self,
        subject: SubjectId,
        purpose: Purpose,
        topic: Uuid,
    ) -> Result<Vec<(Digest, Record)>, StoreError> {
        let records =
            self.with_keys(|inner| inner.decrypt_records(subject, purpose, Some(topic)))?;
        records.iter().map(|(commitment, bytes)| Ok((*commitment, read(bytes)?))).collect()
    }

    /// The topic of the record with this commitment. `None` if it was erased.
    pub fn topic_of(&self, commitment: Digest) -> Result<Option<Uuid>, StoreError> {
        self.with_keys(|inner| Ok(inner.commitment_row(commitment)?.map(|row| row.topic)))
    }

    /// Moves a subject's records to another topic, all or none. Repeating it is harmless.
    pub fn file(
        &self,
        subject: SubjectId,
        purpose: Purpose,
        records: &[Digest],
        topic: Uuid,
    ) -> Result<(), StoreError> {
        self.with_keys(|inner| {
            let Some((keys, row)) = inner.keys_of(subject)? else { return Ok(()) };
            let mut changes = vec![Swap::keep(key_row(subject), row)];
            for commitment in records {
                changes.extend(inner.topic_change(
                    keys.for_purpose(purpose)?,
                    *commitment,
                    topic,
                )?);
            }
            inner.swap(changes)
        })
    }

    /// Finds the record with this commitment. `None` if it was erased.
    pub fn find(&self, commitment: Digest) -> Result<Option<Record>, StoreError> {
        self.bytes_of(commitment)?.map(|bytes| read(&bytes)).transpose()
    }

    /// The whole record, with its random bytes.
    fn bytes_of(&self, commitment: Digest) -> Result<Option<Secret>, StoreError> {
        self.with_keys(|inner| {
            let Some(CommitmentRow { subject, topic, .. }) = inner.commitment_row(commitment)?
            else {
                return Ok(None);
            };
            let Some((keys, _)) = inner.keys_of(subject)? else { return Ok(None) };
            for purpose in Purpose::ALL {
                let purpose_key = keys.for_purpose(purpose)?;
                let row = record_row(purpose_key, topic, commitment);
                if let Some(sealed) = inner.tables.get(&row)? {
                    let opened = purpose_key.key.decrypt(row.as_bytes(), &sealed);
                    return opened.map(Some).ok_or_else(|| changed_row(&row));
                }
            }
            Ok(None)
        })
    }

    /// Returns the next subjects after this one, in the order of their ids. Empty at the end.
    pub fn subjects(&self, after: Option<SubjectId>) -> Result<Vec<SubjectId>, StoreError> {
        let after = after.map(key_row).unwrap_or_default();
        let rows = self.inner().tables.list(SUBJECT_KEYS, &after, ROW_BATCH)?;
        rows.iter().map(|(name, _)| subject_in(name)).collect()
    }

    /// The client with whom the time to keep a subject's data is counted. `None` if nothing is known about the subject.
    pub fn client_of(&self, subject: SubjectId) -> Result<Option<ClientId>, StoreError> {
        self.with_keys(|inner| Ok(inner.keys_of(subject)?.map(|(keys, _)| keys.client)))
    }

    /// Returns the subjects whose data is kept as long as the client's.
    pub fn of_client(&self, client: ClientId) -> Result<Vec<SubjectId>, StoreError> {
        let folder = format!("{CLIENT_SUBJECTS}/{client}");
        let mut subjects = Vec::new();
        let mut after = String::new();
        loop {
            let rows = self.inner().tables.list(&folder, &after, ROW_BATCH)?;
            let Some((last, _)) = rows.last() else { return Ok(subjects) };
            after.clone_from(last);
            for (name, _) in &rows {
                subjects.push(subject_in(name)?);
            }
        }
    }

    /// Whether there is a record for this purpose.
    pub fn has(&self, subject: SubjectId, purpose: Purpose) -> Result<bool, StoreError> {
        self.with_keys(|inner| {
            let Some((keys, _)) = inner.keys_of(subject)? else { return Ok(false) };
            let folder = format!("{RECORDS}/{}", keys.for_purpose(purpose)?.id);
            Ok(!inner.tables.list(&folder, "", 1)?.is_empty())
        })
    }

    /// Destroys a subject's key for a purpose, unless it was created later than `at`, and deletes what it encrypted.
    /// Cases are erased with the identity. Repeating it is harmless. If it fails, nothing can be read until another
    /// attempt succeeds.
    pub fn erase(
        &self,
        subject: SubjectId,
        purpose: Purpose,
        at: Timestamp,
    ) -> Result<(), StoreError> {
        self.inner().pending_erasures.push((subject, purpose, at));
        // `with_keys` carries out pending erasures before any work.
        self.with_keys(|_| Ok(()))
    }
}

fn changed_row(row: &str) -> StoreError {
    StoreError::Corrupt(format!("the row {row} was changed"))
}

fn read(bytes: &Secret) -> Result<Record, StoreError> {
    let wrong = || StoreError::Corrupt("a record has another form".to_owned());
    Record::from_bytes(bytes.expose()).ok_or_else(wrong)
}

/// The subject at the end of a row's name.
fn subject_in(name: &str) -> Result<SubjectId, StoreError> {
    let id = name.rsplit('/').next().and_then(|id| id.parse().ok());
    id.ok_or_else(|| StoreError::Corrupt(format!("the row {} names nobody", name.escape_debug())))
}

impl Inner {
    /// Decrypts the table keys, or creates the first one. Then erases what must be erased.
    fn unlock(&mut self, wrapping: &dyn DisposableKeys) -> Result<(), StoreError> {
        if self.table_keys.is_empty() {
            self.table_keys = TableKey::all(wrapping, &mut *self.tables)?;
        }
        if self.table_keys.is_empty() {
            self.add_table_key(wrapping, Date::of(self.opened_at))?;
        }
        while let Some((subject, purpose, at)) = self.pending_erasures.last().copied() {
            self.erase(subject, purpose, at)?;
            if purpose == Purpose::Identity {
                // The log never says that a case was erased, because nobody may learn that there was one.
                self.erase(subject, Purpose::Case, at)?;
            }
            self.pending_erasures.pop();
        }
        Ok(())
    }

    /// Erases a subject's data for a purpose. A crash in between leaves records that nobody can decrypt, or that the
    /// next attempt finds.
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
        let folder = format!("{RECORDS}/{}", purpose_key.id);
        self.delete_records(&folder)?;
        // Later than `at`, so that repeating the erasure leaves the new key alone.
        keys.replace(purpose, Timestamp::from_micros(at.micros().saturating_add(1)));
        let name = key_row(subject);
        let sealed = keys.seal(&name, self.newest_key()?)?;
        self.swap(vec![Swap { key: name, from: Some(row), to: Some(sealed) }])?;
        // Another process may have added a record meanwhile. If this step fails, no later attempt finds that record,
        // because its key is gone. Nobody can decrypt it, but the row of its commitment still names the subject.
        self.delete_records(&folder)
    }

    fn newest_key(&self) -> Result<&TableKey, StoreError> {
        self.table_keys.last().ok_or(StoreError::Stale)
    }

    /// Changes rows, all or none. Fails if another process has added a table key.
    fn swap(&mut self, mut changes: Vec<Swap>) -> Result<(), StoreError> {
        let day = self.newest_key()?.day.to_string().into_bytes();
        changes.push(Swap::keep(keys::CURRENT, day));
        if self.tables.swap(&changes)? { Ok(()) } else { Err(StoreError::Stale) }
    }

    /// A subject's keys, and their row.
    fn keys_of(
        &mut self,
        subject: SubjectId,
    ) -> Result<Option<(SubjectKeys, Vec<u8>)>, StoreError> {
        let name = key_row(subject);
        let Some(row) = self.tables.get(&name)? else { return Ok(None) };
        Ok(Some((SubjectKeys::open(&name, &row, &self.table_keys)?, row)))
    }

    /// A subject's keys, and the changes that create them or make sure that they stay the same.
    fn keys_or_new(
        &mut self,
        subject: SubjectId,
        client: ClientId,
        now: Timestamp,
    ) -> Result<(SubjectKeys, Vec<Swap>), StoreError> {
        let name = key_row(subject);
        if let Some((keys, row)) = self.keys_of(subject)? {
            return Ok((keys, vec![Swap::keep(name, row)]));
        }
        let keys = SubjectKeys::new(client, now);
        let sealed = keys.seal(&name, self.newest_key()?)?;
        let of_client = Swap::add(format!("{CLIENT_SUBJECTS}/{client}/{subject}"), Vec::new());
        Ok((keys, vec![Swap::add(name, sealed), of_client]))
    }

    fn commitment_row(&mut self, commitment: Digest) -> Result<Option<CommitmentRow>, StoreError> {
        let value = self.tables.get(&format!("{COMMITMENTS}/{commitment}"))?;
        let Some(value) = value else { return Ok(None) };
        let text = std::str::from_utf8(&value).ok().and_then(|text| text.split_once('/'));
        let ids =
            text.and_then(|(subject, topic)| Some((subject.parse().ok()?, topic.parse().ok()?)));
        let nobody = || StoreError::Corrupt("a record of nobody".to_owned());
        let (subject, topic) = ids.ok_or_else(nobody)?;
        Ok(Some(CommitmentRow { subject, topic, value }))
    }

    /// The changes that move a record to another topic. Empty if it is there already, or was erased.
    fn topic_change(
        &mut self,
        purpose_key: &PurposeKey,
        commitment: Digest,
        topic: Uuid,
    ) -> Result<Vec<Swap>, StoreError> {
        let row = self.commitment_row(commitment)?;
        let Some(before) = row.filter(|row| row.topic != topic) else { return Ok(Vec::new()) };
        let from = record_row(purpose_key, before.topic, commitment);
        let to = record_row(purpose_key, topic, commitment);
        let Some(sealed) = self.tables.get(&from)? else { return Ok(Vec::new()) };
        let opened =
            purpose_key.key.decrypt(from.as_bytes(), &sealed).ok_or_else(|| changed_row(&from))?;
        // A ciphertext is bound to its row's name.
        let sealed_again = purpose_key
            .key
            .encrypt(to.as_bytes(), opened.expose())
            .ok_or_else(|| changed_row(&from))?;
        let key = format!("{COMMITMENTS}/{commitment}");
        let value = CommitmentRow::value(before.subject, topic);
        let commitment_change = Swap { key, from: Some(before.value), to: Some(value) };
        Ok(vec![Swap::remove((from, sealed)), Swap::add(to, sealed_again), commitment_change])
    }

    /// All records of a subject for a purpose, or those of one topic, decrypted.
    fn decrypt_records(
        &mut self,
        subject: SubjectId,
        purpose: Purpose,
        topic: Option<Uuid>,
    ) -> Result<Vec<(Digest, Secret)>, StoreError> {
        let Some((keys, _)) = self.keys_of(subject)? else { return Ok(Vec::new()) };
        let purpose_key = keys.for_purpose(purpose)?;
        let topic = topic.map(|topic| format!("/{topic}")).unwrap_or_default();
        let folder = format!("{RECORDS}/{}{topic}", purpose_key.id);
        let mut after = String::new();
        let mut records = Vec::new();
        loop {
            let rows = self.tables.list(&folder, &after, RECORD_BATCH)?;
            let Some((last, _)) = rows.last() else { return Ok(records) };
            after.clone_from(last);
            for (name, sealed) in &rows {
                let commitment = name.rsplit('/').next().and_then(|text| text.parse().ok());
                let opened = purpose_key.key.decrypt(name.as_bytes(), sealed);
                records.push(commitment.zip(opened).ok_or_else(|| changed_row(name))?);
            }
        }
    }

    /// Deletes all records in a folder.
    fn delete_records(&mut self, folder: &str) -> Result<(), StoreError> {
        loop {
            let rows = self.tables.list(folder, "", RECORD_BATCH)?;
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
