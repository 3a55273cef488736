//! The access log: who read personal data, which service account sent some, and each record that was added to a case. Each day it
//! is sealed in the log, so later changes are detectable. The log shows nothing else, not even
//! whether anything
//! happened.

use crate::{
    ComplianceStore,
    private::{Kind, Record, StoreError},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_domain::{
    ClientId, Date, Digest, State, SubjectId, Timestamp, UserId, subjects::Purpose,
};
use strongroom_service::clock;
use uuid::Uuid;

/// Each record belongs to a client. The access log belongs to this placeholder, so it is never
/// erased.
pub(crate) const NO_CLIENT: ClientId = ClientId(Uuid::nil());

/// An entry of the access log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum AccessLogEntry {
    /// A user read a subject's data, or a single record.
    Read { user: UserId, description: String, purpose: Purpose },
    /// A service account of the governance configuration sent who a client or a payee is.
    Stored { service_account: UserId, subject: SubjectId, purpose: Purpose },
    /// This record was added to a case.
    Case(Digest),
    /// The day is over.
    Over,
}

impl ComplianceStore {
    /// Adds to the access log.
    pub(crate) fn note(&self, noted: &AccessLogEntry, now: Timestamp) -> Result<(), StoreError> {
        self.note_on(Date::from_timestamp(now), noted, now)
    }

    /// Notes what a user reads. Call it before they see anything, so that a crash hides no reading.
    pub(crate) fn note_read(
        &self,
        user: UserId,
        description: String,
        purpose: Purpose,
    ) -> Result<(), StoreError> {
        self.note(&AccessLogEntry::Read { user, description, purpose }, clock::now())
    }

    /// Notes whose names a user reads in messages or in a list of payments.
    pub(crate) fn note_names(
        &self,
        reader: UserId,
        subjects: &BTreeSet<SubjectId>,
    ) -> Result<(), StoreError> {
        if subjects.is_empty() {
            return Ok(());
        }
        let subjects: Vec<_> = subjects.iter().map(ToString::to_string).collect();
        self.note_read(reader, format!("the names of {}", subjects.join(", ")), Purpose::TravelRule)
    }

    fn note_on(&self, day: Date, noted: &AccessLogEntry, now: Timestamp) -> Result<(), StoreError> {
        let record =
            Record::json(self.ids.access_log(day), Purpose::Case, Kind::AccessLog, now, noted)?;
        self.private.add(NO_CLIENT, &record, now).map(drop)
    }

    /// Hashes the root of the day before with everything that was noted on a day.
    fn day_root(&self, day: Date, before: Digest) -> Result<Digest, StoreError> {
        let records = self.private.records(self.ids.access_log(day), Purpose::Case)?;
        let mut hashes: Vec<_> = records.into_iter().map(|(commitment, _)| commitment.0).collect();
        hashes.sort_unstable();
        hashes.insert(0, before.0);
        Ok(Digest::sha256(&hashes.concat()))
    }

    /// Ends a day, and returns its root. The record about its end has random bytes, so an outsider
    /// can't compute the root of a
    /// day on which nothing happened.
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
            self.note_on(day, &AccessLogEntry::Over, now)?;
        }
        self.day_root(day, before)
    }

    /// Compares the whole access log with the log. Returns the number of days.
    pub(crate) fn check_access_log(&self, state: &State) -> Result<u64, StoreError> {
        let Some((first, last, sealed)) = state.subjects.sealed() else { return Ok(0) };
        let last = Date::from_timestamp(last);
        // The log says when a day ended, which is when the next one began.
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

    /// An empty store, and a time.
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
        store.note(&AccessLogEntry::Case(Digest([1; 32])), now).unwrap();
        assert_ne!(store.day_root(first, before).unwrap(), empty, "a later entry shows");
    }
}
