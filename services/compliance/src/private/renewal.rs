//! Rotates the table key and its wrapping key weekly, and destroys old wrapping keys, so that
//! backups containing erased data can no longer be decrypted.
//!
//! ```text
//! wrapping key       in an HSM or Vault, never in a backup; named after its creation date
//!  └ table key       in the database; one for each wrapping key
//!     └ subject keys in the database; one for each subject and purpose; erasing replaces it
//!        └ records
//! ```
//!
//! Each key encrypts those below it. For example, suppose that the keys of March 1 are in use, and
//! a subject is erased on March 3. The backup of March 2 still contains the subject's key. On March
//! 8 the keys are rotated, after which only backups need the old wrapping key. It is destroyed once
//! a backup under the March 8 keys has been tested, or on March 30 at the latest. From then on, the
//! backup of March 2 can't be decrypted.
//!
//! [`Store::renew`] adds new keys, [`Store::rewrap`] re-encrypts each subject's keys, and
//! [`Store::forget_old`] removes the old table key. After a crash, the next call resumes. Old
//! wrapping keys are destroyed later ([`Store::destroy_old`]), because recent backups need them.

use super::{
    Inner, ROW_BATCH, SUBJECT_KEYS, Store, StoreError, Swap,
    keys::{CURRENT, SubjectKeys, TABLE_KEYS, TableKey, day_of},
};
use strongroom_domain::{Date, Timestamp, data_subjects::Purpose};
use strongroom_secrets::DisposableKeys;

/// The rotation interval of the table key, in days.
const TABLE_KEY_DAYS: u64 = 7;
/// The number of days after an erasure by which no backup of the data can be decrypted.
const FINAL_AFTER_DAYS: u64 = 30;
/// How many days a wrapping key is kept after its creation date. Two days are subtracted, because
/// data can be erased in the first second of the key's day, and the daily job can run in the last
/// second of the day on which the key is due.
const WRAPPING_KEY_DAYS: u64 = FINAL_AFTER_DAYS - 2;
/// How many days back to search for wrapping keys that the log doesn't record as destroyed.
/// Otherwise the first search would start in 1970.
const MAX_DAYS_BACK: u64 = 366;

impl Inner {
    /// Creates a table key and its wrapping key. It encrypts all subject keys from then on.
    pub(super) fn add_table_key(
        &mut self,
        wrapping: &dyn DisposableKeys,
        day: Date,
    ) -> Result<(), StoreError> {
        let before = self.table_keys.last().map(|key| key.day.to_string().into_bytes());
        // A crash here leaves an unused wrapping key, which is destroyed like any other.
        let (key, wrapped) = TableKey::create(wrapping, day)?;
        let name = day.to_string();
        let current = Swap { key: CURRENT.to_owned(), from: before, to: Some(name.clone().into()) };
        let added = Swap::add(format!("{TABLE_KEYS}/{name}"), wrapped);
        if !self.tables.swap(&[current, added])? {
            // Another process added a table key concurrently.
            return Err(StoreError::Stale);
        }
        self.table_keys.push(key);
        Ok(())
    }
}

impl Store {
    /// Returns the creation date of the latest table key.
    pub fn day(&self) -> Result<Date, StoreError> {
        self.with_keys(|inner| Ok(inner.newest_key()?.day))
    }

    /// Starts a rotation if the table key is a week old. Returns `true` while an older key is still
    /// in use.
    pub fn renew(&self, now: Timestamp) -> Result<bool, StoreError> {
        let today = Date::from_timestamp(now);
        self.with_keys(|inner| {
            let is_changing = inner.table_keys.len() > 1;
            if is_changing || today < inner.newest_key()?.day.plus(TABLE_KEY_DAYS) {
                return Ok(is_changing);
            }
            inner.add_table_key(self.wrapping.as_ref(), today)?;
            Ok(true)
        })
    }

    /// Re-encrypts the next batch of subject keys with the latest table key. Returns the cursor for
    /// the next call, or `None` when done. After a restart, begin with an empty `after`.
    pub fn rewrap(&self, after: &str) -> Result<Option<String>, StoreError> {
        self.with_keys(|inner| {
            let rows = inner.tables.list(SUBJECT_KEYS, after, ROW_BATCH)?;
            let Some(last) = rows.last().map(|(name, _)| name.clone()) else { return Ok(None) };
            let newest = inner.newest_key()?.day;
            let mut changes = Vec::new();
            for (name, row) in rows {
                let (day, _) = day_of(&row)?;
                if day == newest {
                    continue;
                }
                let keys = SubjectKeys::open(&name, &row, &inner.table_keys)?;
                let sealed = keys.seal(&name, inner.newest_key()?)?;
                changes.push(Swap { key: name, from: Some(row), to: Some(sealed) });
            }
            inner.swap(changes)?;
            Ok(Some(last))
        })
    }

    /// Removes the older table keys. Call it only after [`Store::rewrap`] has processed all
    /// subjects.
    pub fn forget_old(&self) -> Result<(), StoreError> {
        self.with_keys(|inner| {
            let newest = inner.newest_key()?.day;
            // The limit far exceeds the number of table keys.
            let stored = inner.tables.list(TABLE_KEYS, "", usize::from(u8::MAX))?;
            let kept = format!("{TABLE_KEYS}/{newest}");
            let old = stored.into_iter().filter(|(name, _)| *name != kept);
            inner.swap(old.map(Swap::remove).collect())?;
            inner.table_keys.retain(|key| key.day == newest);
            Ok(())
        })
    }

    /// Returns the time by which data erased now is unrecoverable from every backup, or `None` if
    /// the wrapping keys can't be destroyed.
    ///
    /// The server misses this deadline if it is stopped or [`Store::rewrap`] keeps failing. The log
    /// records when the key was actually destroyed, and the control `erased-data-is-gone` reports
    /// the erasures that are still waiting for it.
    pub fn final_by(&self, now: Timestamp) -> Option<Timestamp> {
        let seconds = FINAL_AFTER_DAYS.saturating_mul(86_400);
        self.wrapping.can_destroy().then(|| now.plus_seconds(seconds))
    }

    /// Destroys the wrapping keys that only older backups need, once a backup under a newer key has
    /// been tested, or otherwise after `WRAPPING_KEY_DAYS`.
    ///
    /// `tested` is the date of the tested backup's key. `destroyed_before` is the date before which
    /// the log records all keys as destroyed. Returns the new value of that date, or `None` if it
    /// is unchanged.
    pub fn destroy_old(
        &self,
        tested: Option<Date>,
        destroyed_before: Date,
        now: Timestamp,
    ) -> Result<Option<Date>, StoreError> {
        let today = Date::from_timestamp(now);
        let oldest_in_use =
            self.with_keys(|inner| Ok(inner.table_keys.first().map_or(today, |key| key.day)))?;
        let oldest_allowed = today.minus(WRAPPING_KEY_DAYS);
        // A tested backup supersedes all backups under older keys.
        let oldest_for_backups = tested.map_or(oldest_allowed, |tested| tested.max(oldest_allowed));
        // The key in use is kept regardless of its age, because all personal data would be lost
        // with it.
        let first_kept = oldest_for_backups.min(oldest_in_use);
        if !self.wrapping.can_destroy() || first_kept <= destroyed_before {
            return Ok(None);
        }
        let mut day = destroyed_before.max(today.minus(MAX_DAYS_BACK));
        // Most days have no key, and destroying a missing key succeeds, so this is safe to repeat
        // after a crash.
        while day < first_kept {
            self.wrapping.destroy(&day.to_string())?;
            day = day.plus(1);
        }
        Ok(Some(first_kept))
    }

    /// Tests a restored backup: decrypts all records, and returns the number of subjects.
    pub fn check(&self) -> Result<u64, StoreError> {
        let mut count = 0_u64;
        let mut after = None;
        loop {
            let subjects = self.subjects(after)?;
            let Some(last) = subjects.last() else { return Ok(count) };
            after = Some(*last);
            for subject in subjects {
                for purpose in Purpose::ALL {
                    self.records(subject, purpose)?;
                }
                count = count.saturating_add(1);
            }
        }
    }
}
