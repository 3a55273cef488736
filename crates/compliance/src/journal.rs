//! The journal: who read personal data, which machine sent some, and each record that was added to a case. Each day it
//! is sealed in the log, so nobody can change it later unnoticed. The log shows nothing else, not even whether anything
//! happened.

use crate::{
    private::{Kind, Record, Store, StoreError},
    travel::Ids,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_domain::{
    ClientId, Date, Digest, PersonId, State, SubjectId, Timestamp, subjects::Purpose,
};
use uuid::Uuid;

/// Each record belongs to a client. The journal belongs to nobody, so it is never erased.
const NOBODY: ClientId = ClientId(Uuid::nil());

/// An entry of the journal.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Noted {
    /// Somebody read a subject's data, or a single record.
    Read { person: PersonId, what: String, purpose: Purpose },
    /// A machine of the charter sent who a client or a payee is.
    Stored { machine: PersonId, subject: SubjectId, purpose: Purpose },
    /// This record was added to a case.
    Case(Digest),
    /// The day is over.
    Over,
}

/// Adds to the journal.
pub fn note(store: &Store, ids: &Ids, noted: &Noted, now: Timestamp) -> Result<(), StoreError> {
    note_on(store, ids, Date::of(now), noted, now)
}

/// Notes whose names somebody reads in messages or in a list of payments.
pub fn note_names(
    store: &Store,
    ids: &Ids,
    reader: PersonId,
    subjects: &BTreeSet<SubjectId>,
    now: Timestamp,
) -> Result<(), StoreError> {
    if subjects.is_empty() {
        return Ok(());
    }
    let subjects: Vec<_> = subjects.iter().map(ToString::to_string).collect();
    let what = format!("the names of {}", subjects.join(", "));
    note(store, ids, &Noted::Read { person: reader, what, purpose: Purpose::TravelRule }, now)
}

fn note_on(
    store: &Store,
    ids: &Ids,
    day: Date,
    noted: &Noted,
    now: Timestamp,
) -> Result<(), StoreError> {
    let record = Record::json(ids.journal(day), Purpose::Case, Kind::Journal, now, noted)?;
    store.add(NOBODY, &record, now).map(drop)
}

/// Hashes the root of the day before with everything that was noted on a day.
fn day_root(store: &Store, ids: &Ids, day: Date, before: Digest) -> Result<Digest, StoreError> {
    let records = store.records(ids.journal(day), Purpose::Case)?;
    let mut hashes: Vec<_> = records.into_iter().map(|(commitment, _)| commitment.0).collect();
    hashes.sort_unstable();
    hashes.insert(0, before.0);
    Ok(Digest::of(&hashes.concat()))
}

/// Ends a day, and returns its root. The record about its end has random bytes, so nobody can compute the root of a day
/// on which nothing happened.
pub(crate) fn end(
    store: &Store,
    ids: &Ids,
    day: Date,
    before: Digest,
    now: Timestamp,
) -> Result<Digest, StoreError> {
    let mut is_over = false;
    for (_, record) in store.records(ids.journal(day), Purpose::Case)? {
        is_over |= record.read::<Noted>()? == Noted::Over;
    }
    if !is_over {
        note_on(store, ids, day, &Noted::Over, now)?;
    }
    day_root(store, ids, day, before)
}

/// Compares the whole journal with the log. Returns the number of days.
pub fn check(store: &Store, ids: &Ids, state: &State) -> Result<u64, StoreError> {
    let Some((first, last, sealed)) = state.subjects.sealed() else { return Ok(0) };
    let last = Date::of(last);
    // The log says when a day ended, which is when the next one began.
    let mut day = Date::of(first).minus(1);
    let mut days = 0_u64;
    let mut computed = Digest::default();
    while day < last {
        computed = day_root(store, ids, day, computed)?;
        day = day.plus(1);
        days = days.saturating_add(1);
    }
    if computed == sealed {
        return Ok(days);
    }
    Err(StoreError::Corrupt("the journal was changed after it was sealed in the log".to_owned()))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::private::open_tables;
    use std::{path::Path, sync::Arc};
    use strongroom_secrets::{Secret, WrappingPassphrase};
    use strongroom_store::LogLocation;

    /// An empty store, and a time.
    pub(crate) fn store(folder: &Path) -> (Store, Ids, Timestamp) {
        let tables = open_tables(&LogLocation::Sqlite(folder.join("private.db"))).unwrap();
        let wrapping = Arc::new(WrappingPassphrase::new(Secret::new(b"a passphrase".to_vec())));
        let now: Timestamp = "2026-12-20T12:00:00.000000Z".parse().unwrap();
        let store = Store::open(tables, wrapping, Vec::new(), now);
        (store, Ids::open(folder).unwrap(), now)
    }

    #[test]
    fn a_day_without_entries_looks_like_any_other() {
        let folder = tempfile::tempdir().unwrap();
        let (store, ids, now) = store(folder.path());
        let first = Date::of(now);
        let before = Digest::default();
        let empty = end(&store, &ids, first, before, now).unwrap();
        assert_ne!(empty, Digest::of(&before.0), "everybody could compute it");
        assert_eq!(end(&store, &ids, first, before, now).unwrap(), empty, "it is repeated");
        note(&store, &ids, &Noted::Case(Digest([1; 32])), now).unwrap();
        assert_ne!(day_root(&store, &ids, first, before).unwrap(), empty, "a later entry shows");
    }
}
