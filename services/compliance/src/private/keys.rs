//! The key hierarchy of the private store, which holds personal data. A wrapping key in an HSM or
//! Vault encrypts the *table key*, which encrypts one key per data subject and purpose (the reason
//! for keeping the data). Those keys encrypt the records.

use super::{
    StoreError,
    tables::{Swap, Tables},
};
use std::collections::BTreeMap;
use strongroom_domain::{ClientId, Date, DateError, Timestamp, data_subjects::Purpose};
use strongroom_secrets::{DATA_KEY, DataKey, DisposableKeys, Secret, WrapError};
use uuid::Uuid;

/// The row that names the newest table key.
pub(super) const CURRENT: &str = "current";
/// The directory of table keys, each stored under the date of its wrapping key.
pub(super) const TABLE_KEYS: &str = "table-key";
/// The context to which each encrypted table key is bound.
const TABLE_KEY_CONTEXT: &[u8] = b"strongroom/private/table-key";
/// The length of a date such as `2026-12-20`. Wrapping keys are named by date, so the server can
/// enumerate every key that may exist, including those created after a restored backup was taken.
const DAY_BYTES: usize = 10;

impl From<DateError> for StoreError {
    fn from(error: DateError) -> Self {
        Self::Corrupt(error.to_string())
    }
}

/// A decrypted table key.
pub(super) struct TableKey {
    pub(super) day: Date,
    pub(super) key: DataKey,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    TableKey: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl From<WrapError> for StoreError {
    fn from(error: WrapError) -> Self {
        match error {
            WrapError::Unavailable(reason) => Self::Unavailable(reason),
            WrapError::Refused(reason) => Self::Corrupt(format!("a table key: {reason}")),
        }
    }
}

impl TableKey {
    /// Creates the wrapping key for `day` and a table key under it. Also returns the wrapped key to
    /// store.
    pub(super) fn create(
        wrapping: &dyn DisposableKeys,
        day: Date,
    ) -> Result<(Self, Vec<u8>), StoreError> {
        let name = day.to_string();
        let key = DataKey::random();
        wrapping.create(&name)?;
        let wrapping_key = wrapping.key(&name);
        let wrapped = wrapping_key.wrap(TABLE_KEY_CONTEXT, key.secret())?;
        // A faulty HSM could lose all personal data, so test the round trip before using the key.
        if wrapping_key.unwrap_key(TABLE_KEY_CONTEXT, &wrapped)? != *key.secret() {
            let reason = format!(
                "{} failed to decrypt a key that it had just encrypted",
                wrapping_key.describe()
            );
            return Err(StoreError::Unavailable(reason));
        }
        Ok((Self { day, key }, wrapped))
    }

    fn open(wrapping: &dyn DisposableKeys, day: Date, wrapped: &[u8]) -> Result<Self, StoreError> {
        let key = wrapping.key(&day.to_string()).unwrap_key(TABLE_KEY_CONTEXT, wrapped);
        let key = DataKey::new(key?);
        let wrong = || StoreError::Corrupt(format!("the table key of {day} has a wrong length"));
        key.map(|key| Self { day, key }).ok_or_else(wrong)
    }

    /// Decrypts all table keys, oldest first. There are two during a rotation.
    pub(super) fn all(
        wrapping: &dyn DisposableKeys,
        tables: &mut dyn Tables,
    ) -> Result<Vec<Self>, StoreError> {
        // The limit far exceeds the number of table keys.
        let stored = tables.list(TABLE_KEYS, "", usize::from(u8::MAX))?;
        let open = |(name, wrapped): (String, Vec<u8>)| {
            let day = name.rsplit('/').next().unwrap_or_default().parse()?;
            Self::open(wrapping, day, &wrapped)
        };
        stored.into_iter().map(open).collect()
    }
}

/// One subject's keys. Every purpose always has a key, so that the database doesn't reveal whether
/// a case exists.
pub(super) struct SubjectKeys {
    /// The client whose offboarding starts the retention period. `None` for the institution's own
    /// records, which are never erased.
    pub(super) client: Option<ClientId>,
    keys: BTreeMap<Purpose, PurposeKey>,
}

pub(super) struct PurposeKey {
    /// Names the directory of this key's records.
    pub(super) id: Uuid,
    pub(super) created_at: Timestamp,
    pub(super) key: DataKey,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    PurposeKey: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

fn changed_row(name: &str) -> StoreError {
    StoreError::Corrupt(format!("the row {name} was changed"))
}

impl PurposeKey {
    fn new(now: Timestamp) -> Self {
        Self { id: Uuid::new_v4(), created_at: now, key: DataKey::random() }
    }

    /// Encrypts a record for the row `name`, and returns the change that adds it.
    pub(super) fn add_record(&self, name: String, record: &Secret) -> Result<Swap, StoreError> {
        let sealed = self.key.encrypt(name.as_bytes(), record.expose());
        Ok(Swap::add(name, sealed.ok_or_else(|| StoreError::Refused("it is too long".to_owned()))?))
    }

    pub(super) fn open_record(&self, name: &str, sealed: &[u8]) -> Result<Secret, StoreError> {
        self.key.decrypt(name.as_bytes(), sealed).ok_or_else(|| changed_row(name))
    }
}

/// The length of what [`SubjectKeys::to_bytes`] returns.
const SUBJECT_KEYS_BYTES: usize = 1 + 16 + Purpose::ALL.len() * (16 + 8 + DATA_KEY);

/// Copies `part` to the start of `buffer` and returns the remainder. The buffer is preallocated,
/// because a growing vector would leave copies of keys in memory.
fn write_part<'a>(buffer: &'a mut [u8], part: &[u8]) -> &'a mut [u8] {
    let Some((target, rest)) = buffer.split_at_mut_checked(part.len()) else { return &mut [] };
    target.copy_from_slice(part);
    rest
}

impl SubjectKeys {
    pub(super) fn new(client: Option<ClientId>, now: Timestamp) -> Self {
        let keys = Purpose::ALL.into_iter().map(|purpose| (purpose, PurposeKey::new(now)));
        Self { client, keys: keys.collect() }
    }

    pub(super) fn for_purpose(&self, purpose: Purpose) -> Result<&PurposeKey, StoreError> {
        let missing = || StoreError::Corrupt(format!("a subject has no key for {purpose}"));
        self.keys.get(&purpose).ok_or_else(missing)
    }

    /// Replaces the key for a purpose with a new random one, so that what the old one encrypted
    /// becomes unreadable.
    pub(super) fn replace(&mut self, purpose: Purpose, now: Timestamp) {
        self.keys.insert(purpose, PurposeKey::new(now));
    }

    /// Serializes whether there is a client (1) ‖ its ID (16), then for each purpose: ID (16) ‖ time
    /// in microseconds (8) ‖ key (32).
    fn to_bytes(&self) -> Secret {
        let mut bytes = Secret::zeroed(SUBJECT_KEYS_BYTES);
        let mut rest = write_part(bytes.expose_mut(), &[u8::from(self.client.is_some())]);
        rest = write_part(rest, &self.client.map_or([0; 16], |client| client.0.into_bytes()));
        for purpose_key in Purpose::ALL.iter().filter_map(|purpose| self.keys.get(purpose)) {
            rest = write_part(rest, purpose_key.id.as_bytes());
            rest = write_part(rest, &purpose_key.created_at.micros().to_be_bytes());
            rest = write_part(rest, purpose_key.key.secret().expose());
        }
        bytes
    }

    fn from_bytes(bytes: &Secret) -> Option<Self> {
        let (has_client, rest) = bytes.expose().split_first()?;
        let (client, mut rest) = rest.split_first_chunk::<16>()?;
        let client = (*has_client != 0).then(|| ClientId(Uuid::from_bytes(*client)));
        let mut keys = BTreeMap::new();
        for purpose in Purpose::ALL {
            let (id, after) = rest.split_first_chunk::<16>()?;
            let (created_at, after) = after.split_first_chunk::<8>()?;
            let (key, after) = after.split_at_checked(DATA_KEY)?;
            let purpose_key = PurposeKey {
                id: Uuid::from_bytes(*id),
                created_at: Timestamp::from_micros(u64::from_be_bytes(*created_at)),
                key: DataKey::new(Secret::new(key.to_vec()))?,
            };
            keys.insert(purpose, purpose_key);
            rest = after;
        }
        rest.is_empty().then_some(Self { client, keys })
    }

    /// Encrypts the keys for the row `name`, as the table key's date (10 bytes) ‖ the ciphertext.
    pub(super) fn seal(&self, name: &str, table_key: &TableKey) -> Result<Vec<u8>, StoreError> {
        let sealed = table_key.key.encrypt(name.as_bytes(), self.to_bytes().expose());
        let sealed = sealed.ok_or_else(|| StoreError::Corrupt("a key is too long".to_owned()))?;
        Ok([table_key.day.to_string().as_bytes(), &sealed].concat())
    }

    pub(super) fn open(
        name: &str,
        row: &[u8],
        table_keys: &[TableKey],
    ) -> Result<Self, StoreError> {
        let (day, sealed) = day_of(row)?;
        let table_key = table_keys.iter().find(|key| key.day == day).ok_or(StoreError::Stale)?;
        let opened = table_key.key.decrypt(name.as_bytes(), sealed);
        opened.as_ref().and_then(Self::from_bytes).ok_or_else(|| changed_row(name))
    }
}

/// Splits a row into the date of its table key and the ciphertext.
pub(super) fn day_of(row: &[u8]) -> Result<(Date, &[u8]), StoreError> {
    let cut = || StoreError::Corrupt("a row of keys is truncated".to_owned());
    let (day, sealed) = row.split_at_checked(DAY_BYTES).ok_or_else(cut)?;
    let day = std::str::from_utf8(day).map_err(|_| cut())?;
    Ok((day.parse()?, sealed))
}
