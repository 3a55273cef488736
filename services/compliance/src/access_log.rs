//! The access log, which records who read personal data, which service account submitted it, and
//! every record added to a case.
//!
//! The entries are kept in the encrypted private store. After each day, a hash that chains its
//! entries to those of earlier days (the day's *root*) is recorded in the event log. This *seals*
//! the day: later tampering is detectable. The event log reveals nothing else, not even whether
//! there was any activity.

use crate::{
    ComplianceStore,
    private::{Kind, Record, StoreError},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_domain::{
    Date, Digest, State, SubjectId, Timestamp, UserId, data_subjects::Purpose,
};
use strongroom_service::clock;

/// An entry of the access log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum AccessLogEntry {
    /// A user read a data subject's data, or a single record.
    Read {
        /// The user who read the data.
        user: UserId,
        /// What they read, identified only by IDs.
        description: String,
        /// The purpose for which the data is kept.
        purpose: Purpose,
    },
    /// A service account submitted the identity of a client or payee.
    Stored {
        /// The service account that submitted the data.
        service_account: UserId,
        /// The data subject under which it was stored.
        subject: SubjectId,
        /// The purpose for which the data is kept.
        purpose: Purpose,
    },
    /// The record with this commitment (its hash) was added to an investigation case.
    Case(Digest),
    /// The marker that closes a day.
    Over,
}

impl ComplianceStore {
    /// Appends an entry to the access log.
    pub(crate) fn log_access(
        &self,
        logged: &AccessLogEntry,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        self.log_access_on(Date::from_timestamp(now), logged, now)
    }

    /// Logs a read. Call it before showing the data, so that a crash can't hide the access.
    pub(crate) fn log_read(
        &self,
        user: UserId,
        description: String,
        purpose: Purpose,
    ) -> Result<(), StoreError> {
        self.log_access(&AccessLogEntry::Read { user, description, purpose }, clock::now())
    }

    /// Logs that a user read these subjects' names, in messages or in a list of payments.
    pub(crate) fn log_names_read(
        &self,
        reader: UserId,
        subjects: &BTreeSet<SubjectId>,
    ) -> Result<(), StoreError> {
        if subjects.is_empty() {
            return Ok(());
        }
        let subjects: Vec<_> = subjects.iter().map(ToString::to_string).collect();
        self.log_read(reader, format!("the names of {}", subjects.join(", ")), Purpose::TravelRule)
    }

    fn log_access_on(
        &self,
        day: Date,
        logged: &AccessLogEntry,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        let record =
            Record::json(self.ids.access_log(day), Purpose::Case, Kind::AccessLog, now, logged)?;
        self.private.add_permanent(&record, now).map(drop)
    }

    /// Returns a day's root: the hash of the previous day's root and all of this day's entries.
    fn day_root(&self, day: Date, before: Digest) -> Result<Digest, StoreError> {
        let records = self.private.records(self.ids.access_log(day), Purpose::Case)?;
        let mut hashes: Vec<_> = records.into_iter().map(|(commitment, _)| commitment.0).collect();
        hashes.sort_unstable();
        hashes.insert(0, before.0);
        Ok(Digest::sha256(&hashes.concat()))
    }

    /// Closes a day and returns its root. The closing record contains random bytes, so an outsider
    /// can't recognize a day without activity by computing its root.
    pub(crate) fn end_day(
        &self,
        day: Date,
        before: Digest,
        now: Timestamp,
    ) -> Result<Digest, StoreError> {
        let mut is_over = false;
        for (_, record) in self.private.records(self.ids.access_log(day), Purpose::Case)? {
            is_over |= record.read::<AccessLogEntry>()? == AccessLogEntry::Over;
        }
        if !is_over {
            self.log_access_on(day, &AccessLogEntry::Over, now)?;
        }
        self.day_root(day, before)
    }

    /// Verifies the whole access log against the root sealed in the event log, and returns the
    /// number of days.
    pub(crate) fn check_access_log(&self, state: &State) -> Result<u64, StoreError> {
        let Some((first, last, sealed)) = state.subjects.sealed() else { return Ok(0) };
        let last = Date::from_timestamp(last);
        // The log records when a day ended, which is the start of the next day.
        let mut day = Date::from_timestamp(first).minus(1);
        let mut days = 0_u64;
        let mut computed = Digest::default();
        while day < last {
            computed = self.day_root(day, computed)?;
            day = day.plus(1);
            days = days.saturating_add(1);
        }
        if computed == sealed {
            return Ok(days);
        }
        Err(StoreError::Corrupt(
            "the access log was changed after it was sealed in the log".to_owned(),
        ))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::private::{Store, open_tables};
    use std::{path::Path, sync::Arc};
    use strongroom_secrets::{Secret, WrappingPassphrase};
    use strongroom_store::LogLocation;

    /// Returns an empty store and a fixed time.
    pub(crate) fn test_stores(directory: &Path) -> (Arc<Store>, ComplianceStore, Timestamp) {
        let tables = open_tables(&LogLocation::Sqlite(directory.join("private.db"))).unwrap();
        let wrapping = Arc::new(WrappingPassphrase::new(Secret::new(b"a passphrase".to_vec())));
        let now: Timestamp = "2026-12-20T12:00:00.000000Z".parse().unwrap();
        let private_store = Store::open(tables, wrapping, Vec::new(), now);
        let store = ComplianceStore::open(private_store, directory).unwrap();
        (Arc::clone(&store.private), store, now)
    }

    #[test]
    fn a_day_without_entries_looks_like_any_other() {
        let directory = tempfile::tempdir().unwrap();
        let (_, store, now) = test_stores(directory.path());
        let first = Date::from_timestamp(now);
        let before = Digest::default();
        let empty = store.end_day(first, before, now).unwrap();
        assert_ne!(empty, Digest::sha256(&before.0), "anyone could compute it");
        assert_eq!(store.end_day(first, before, now).unwrap(), empty, "it is repeated");
        store.log_access(&AccessLogEntry::Case(Digest([1; 32])), now).unwrap();
        assert_ne!(store.day_root(first, before).unwrap(), empty, "a later entry shows");
    }
}
