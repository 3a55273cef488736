//! Replaces the table key and its wrapping key weekly, and destroys old wrapping keys, so that backups with erased data
//! can't be opened any more.
//!
//! ```text
//! wrapping key       in a token or Vault, in no backup; named after the day on which it was created
//!  └ table key       in the database; one for each wrapping key
//!     └ subject keys in the database; one for each subject and purpose; erasing replaces it
//!        └ records
//! ```
//!
//! Each key encrypts those below it. An example: the keys of 1 March are in use, and a subject is erased on 3 March.
//! The backup of 2 March still has the subject's key. On 8 March new keys replace those of 1 March, so that only
//! backups need the old wrapping key. It is destroyed once users have tested a backup under the keys of 8 March, or
//! else on 30 March. From then on the backup of 2 March can't be decrypted.
//!
//! [`Store::renew`] adds new keys. [`Store::rewrap`] then encrypts each subject's keys again, and [`Store::forget_old`]
//! removes the old table key. After a crash the next call goes on. Old wrapping keys are destroyed later
//! ([`Store::destroy_old`]), because recent backups need them.

use super::{
    Inner, ROW_BATCH, SUBJECT_KEYS, Store, StoreError, Swap,
    keys::{CURRENT, SubjectKeys, TABLE_KEYS, TableKey, day_of},
};
use strongroom_domain::{Date, Timestamp, subjects::Purpose};
use strongroom_secrets::DisposableKeys;

/// A table key is replaced after so many days.
const TABLE_KEY_DAYS: u64 = 7;
/// No backup with erased data can be opened so many days after the erasure.
const FINAL_AFTER_DAYS: u64 = 30;
/// A wrapping key is kept for so many days after its own. Data can be erased in the first second of the key's day, and
/// the daily job can run in the last second of the day on which the key is due, so two days are subtracted.
const WRAPPING_KEY_DAYS: u64 = FINAL_AFTER_DAYS - 2;
/// How many days back to look for wrapping keys, if the log doesn't say that they were destroyed. Otherwise the first
/// search would begin in 1970.
const MAX_DAYS_BACK: u64 = 366;

impl Inner {
    /// Creates a table key and its wrapping key. From then on it encrypts all new keys of subjects.
    pub(super) fn add_table_key(
        &mut self,
        wrapping: &dyn DisposableKeys,
        day: Date,
    ) -> Result<(), StoreError> {
        let before = self.table_keys.last().map(|key| key.day.to_string().into_bytes());
        // A crash here leaves a wrapping key that encrypts nothing. It is destroyed like the others.
        let (key, wrapped) = TableKey::create(wrapping, day)?;
        let name = day.to_string();
        let current = Swap { key: CURRENT.to_owned(), from: before, to: Some(name.clone().into()) };
        let added = Swap::add(format!("{TABLE_KEYS}/{name}"), wrapped);
        if !self.tables.swap(&[current, added])? {
            // Another process has added a table key meanwhile.
            return Err(StoreError::Stale);
        }
        self.table_keys.push(key);
        Ok(())
    }
}

impl Store {
    /// The day of the newest table key.
    pub fn day(&self) -> Result<Date, StoreError> {
        self.with_keys(|inner| Ok(inner.newest_key()?.day))
    }

    /// Begins to replace the table key if it is a week old. Returns whether older ones are still in use.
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

    /// Encrypts the keys of the next subjects with the newest table key. Returns where to go on, or `None` once all
    /// subjects were looked at. Begin with an empty text after each start.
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

    /// Removes the older table keys. Only allowed after [`Store::rewrap`] has looked at all subjects.
    pub fn forget_old(&self) -> Result<(), StoreError> {
        self.with_keys(|inner| {
            let newest = inner.newest_key()?.day;
            // The limit is more than there ever are.
            let stored = inner.tables.list(TABLE_KEYS, "", usize::from(u8::MAX))?;
            let kept = format!("{TABLE_KEYS}/{newest}");
            let old = stored.into_iter().filter(|(name, _)| *name != kept);
            inner.swap(old.map(Swap::remove).collect())?;
            inner.table_keys.retain(|key| key.day == newest);
            Ok(())
        })
    }

    /// The time after which no backup can be decrypted that has what is erased now. `None` if the keys can't be
    /// destroyed.
    ///
    /// This is a deadline, which the server misses if it is stopped or [`Store::rewrap`] keeps failing. The log says
    /// when the key was destroyed, and the control `erased-data-is-gone` reports the erasures that still wait for it.
    pub fn final_by(&self, now: Timestamp) -> Option<Timestamp> {
        let seconds = FINAL_AFTER_DAYS.saturating_mul(86_400);
        self.wrapping.can_destroy().then(|| now.plus_seconds(seconds))
    }

    /// Destroys the wrapping keys that only older backups need: once a backup under a newer one was restored as a
    /// test, and otherwise after `WRAPPING_KEY_DAYS`. `tested` is the day of the tested backup's key. The log says that
    /// all keys from before `destroyed_before` are destroyed already. Returns the new such day, or `None` if it didn't
    /// change.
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
        // A tested backup replaces all backups under older keys.
        let oldest_for_backups = tested.map_or(oldest_allowed, |tested| tested.max(oldest_allowed));
        // The database's own key is kept however old it is, because all personal data would be lost with it.
        let first_kept = oldest_for_backups.min(oldest_in_use);
        if !self.wrapping.can_destroy() || first_kept <= destroyed_before {
            return Ok(None);
        }
        let mut day = destroyed_before.max(today.minus(MAX_DAYS_BACK));
        // Most days have no key, and destroying none is no error. So after a crash, all of this can be repeated.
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
