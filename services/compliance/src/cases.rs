//! Investigation cases. A case holds everything that compliance officers know about a suspicion.
//! Only its assignees learn that it exists, and nothing outside this server reveals it
//! (docs/policy/screening.md).
//!
//! A case is a sequence of entries, which are stored as records of its client. Each user also has a
//! list of all cases they were ever assigned to. That list names no client, because it survives a
//! client's erasure.

use crate::{
    ComplianceStore,
    access_log::{AccessLogEntry, NO_CLIENT},
    private::{GENERAL, Kind, Record, StoreError},
};
use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};
use strongroom_domain::{
    ClientId, Digest, Timestamp, UserId, screening::ScreeningSubject, subjects::Purpose,
};
use uuid::Uuid;

/// An event that a user added to a case.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    /// The case's ID. The entries of all of a client's cases are stored together, although each
    /// case can have different assignees.
    pub case: Uuid,
    /// The user who added the entry.
    pub user: UserId,
    /// What the user added.
    pub event: CaseEvent,
}

/// Something that happened in a case.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum CaseEvent {
    /// Replaces the assignees. From now on, only these users can see the case.
    Assigned(BTreeSet<UserId>),
    /// A note on a finding or a decision.
    Noted(String),
    /// A file was attached as evidence.
    Attached {
        /// The file's name.
        file: String,
        /// The commitment of the record that holds the file.
        document: Digest,
    },
    /// This payment was stopped for review by compliance officers, whatever its checks find.
    Stopped(ScreeningSubject),
    /// A report was filed with an authority.
    Reported {
        /// The authority that received the report.
        to: String,
        /// The report's reference number.
        reference: String,
    },
    /// The case was closed, for this reason. Nothing more can be added.
    Closed(String),
}

/// A case, as its assignees see it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Case {
    /// The case's random ID.
    pub id: Uuid,
    /// The client under investigation.
    pub client: ClientId,
    /// The current assignees.
    pub users: BTreeSet<UserId>,
    /// Whether the case has a [`CaseEvent::Closed`] entry.
    pub is_closed: bool,
    /// The entries, oldest first, each with its time and commitment.
    pub entries: Vec<(Timestamp, Digest, Entry)>,
}

impl Case {
    /// Returns the time of the first entry.
    pub fn opened_at(&self) -> Timestamp {
        self.entries.first().map_or(Timestamp::EPOCH, |(at, ..)| *at)
    }

    /// Returns the first note, which is the reason for opening the case.
    pub fn suspicion(&self) -> &str {
        let note = self.entries.iter().find_map(|(.., entry)| {
            let CaseEvent::Noted(text) = &entry.event else { return None };
            Some(text.as_str())
        });
        note.unwrap_or_default()
    }

    /// Returns the name and the commitment of each attached file, oldest first.
    pub fn files(&self) -> impl Iterator<Item = (&str, Digest)> {
        self.entries.iter().filter_map(|(.., entry)| {
            let CaseEvent::Attached { file, document } = &entry.event else { return None };
            Some((file.as_str(), *document))
        })
    }
}

/// One user's access to their assigned cases. All methods block on I/O.
pub struct Cases<'a> {
    /// The store that holds the cases.
    pub store: &'a ComplianceStore,
    /// The acting user.
    pub user: UserId,
    /// The time at which new entries are recorded.
    pub now: Timestamp,
}

/// Returns the same error for another user's case as for a nonexistent one, so that the caller
/// can't tell them apart.
fn no_such_case<T>() -> Result<T, StoreError> {
    Err(StoreError::Refused("there is no such case".to_owned()))
}

impl Cases<'_> {
    /// Opens a case and returns its ID. Only this user can see it until they assign others.
    pub fn open(&self, client: ClientId, reason: &str) -> Result<Uuid, StoreError> {
        let case = Uuid::new_v4();
        let users = BTreeSet::from([self.user]);
        // A crash after this step leaves a case that no user can see, which must be opened again.
        let first_record = self.record(client, case, CaseEvent::Assigned(users.clone()))?;
        self.list_for(&users, case, first_record)?;
        self.record(client, case, CaseEvent::Noted(reason.to_owned()))?;
        Ok(case)
    }

    /// Adds a case to these users' lists, as its ID and the commitment of its first record.
    fn list_for(
        &self,
        users: &BTreeSet<UserId>,
        case: Uuid,
        first_record: Digest,
    ) -> Result<(), StoreError> {
        for user in users {
            // The list survives a client's erasure, so it must neither name the client nor be
            // stored under their ID.
            let list = self.store.ids.cases(*user);
            let line = (case, first_record);
            let record = Record::json(list, Purpose::Case, Kind::AccessLog, self.now, &line)?;
            self.store.private.add(NO_CLIENT, &record, self.now)?;
        }
        Ok(())
    }

    /// Stores a case entry and records that in the access log.
    fn record(&self, client: ClientId, case: Uuid, event: CaseEvent) -> Result<Digest, StoreError> {
        let entry = Entry { case, user: self.user, event };
        // The entry is erased together with the client's identity.
        let record = Record::json(client.into(), Purpose::Case, Kind::Case, self.now, &entry)?;
        let commitment = self.store.private.add(client, &record, self.now)?;
        self.store.note(&AccessLogEntry::Case(commitment), self.now)?;
        Ok(commitment)
    }

    /// Returns every case that this user was ever assigned to, with its client. Erased cases are
    /// omitted.
    fn clients_by_case(&self) -> Result<BTreeMap<Uuid, ClientId>, StoreError> {
        let mut clients = BTreeMap::new();
        for (_, record) in
            self.store.private.records(self.store.ids.cases(self.user), Purpose::Case)?
        {
            let (case, commitment) = record.read::<(Uuid, Digest)>()?;
            if let Some(first_record) = self.store.private.find(commitment)? {
                clients.insert(case, ClientId(first_record.head.subject.0));
            }
        }
        Ok(clients)
    }

    /// Loads a case without logging the access. Returns `None` if this user is no longer assigned.
    fn load(&self, id: Uuid, client: ClientId) -> Result<Option<Case>, StoreError> {
        let stored = self.store.private.contents::<Entry>(
            client.into(),
            Purpose::Case,
            GENERAL,
            Kind::Case,
        )?;
        let own = stored.into_iter().filter(|(.., entry)| entry.case == id);
        let entries: Vec<_> = own.map(|(commitment, at, entry)| (at, commitment, entry)).collect();
        let assigned = entries.iter().rev().find_map(|(_, _, entry)| {
            let CaseEvent::Assigned(users) = &entry.event else { return None };
            Some(users.clone())
        });
        let is_closed =
            entries.iter().any(|(.., entry)| matches!(entry.event, CaseEvent::Closed(_)));
        let users = assigned.filter(|users| users.contains(&self.user));
        Ok(users.map(|users| Case { id, client, users, is_closed, entries }))
    }

    /// Returns all cases that this user is assigned to.
    pub fn all(&self) -> Result<Vec<Case>, StoreError> {
        let cases = self.clients_by_case()?.into_iter().map(|(id, client)| self.load(id, client));
        cases.filter_map(Result::transpose).collect()
    }

    /// Returns this user's cases about a client, newest first, and logs the access.
    pub fn about(&self, client: ClientId) -> Result<Vec<Case>, StoreError> {
        let mut cases = Vec::new();
        for (id, _) in self.clients_by_case()?.into_iter().filter(|(_, own)| *own == client) {
            let Some(case) = self.load(id, client)? else { continue };
            self.store.note_read(self.user, format!("case {id}"), Purpose::Case)?;
            cases.push(case);
        }
        cases.sort_by_key(|case| Reverse(case.opened_at()));
        Ok(cases)
    }

    /// Returns the content of a file that is attached to a case, and logs the access. Fails if this
    /// user isn't assigned to the case, or if the file belongs to another one.
    pub fn file(&self, id: Uuid, document: Digest) -> Result<Vec<u8>, StoreError> {
        if !self.read(id)?.files().any(|(_, own)| own == document) {
            return no_such_case();
        }
        self.store.note_read(self.user, format!("file {document} of case {id}"), Purpose::Case)?;
        self.store.private.find(document)?.map_or_else(no_such_case, |record| Ok(record.content))
    }

    /// Returns a case and logs the access. Fails if this user isn't assigned to it.
    pub fn read(&self, id: Uuid) -> Result<Case, StoreError> {
        let Some(client) = self.clients_by_case()?.get(&id).copied() else { return no_such_case() };
        let Some(case) = self.load(id, client)? else { return no_such_case() };
        self.store.note_read(self.user, format!("case {id}"), Purpose::Case)?;
        Ok(case)
    }

    /// Reads a case in order to add to it. Fails if it is closed.
    fn read_open(&self, id: Uuid) -> Result<Case, StoreError> {
        let case = self.read(id)?;
        if case.is_closed {
            return Err(StoreError::Refused("the case is closed: open another one".to_owned()));
        }
        Ok(case)
    }

    /// Adds an event to a case. Returns the commitment of its record.
    pub fn add(&self, id: Uuid, event: CaseEvent) -> Result<Digest, StoreError> {
        let case = self.read_open(id)?;
        if let CaseEvent::Assigned(users) = &event {
            let Some((_, first_record, _)) = case.entries.first().filter(|_| !users.is_empty())
            else {
                return Err(StoreError::Refused(
                    "at least one user must be assigned to the case".to_owned(),
                ));
            };
            // List the case for new assignees before assigning them. After a crash in between, the
            // previous assignees still see it; in the opposite order, perhaps no one would.
            let new_users: BTreeSet<_> = users.difference(&case.users).copied().collect();
            self.list_for(&new_users, id, *first_record)?;
        }
        self.record(case.client, id, event)
    }

    /// Attaches a file to a case, and returns the commitment of the new entry. The file is excluded
    /// from the client's data export.
    pub fn attach(&self, id: Uuid, file: &str, content: Vec<u8>) -> Result<Digest, StoreError> {
        let client = self.read_open(id)?.client;
        let mut record =
            Record::new(client.into(), Purpose::Case, Kind::Document, self.now, content);
        record.head.file = Some(file.to_owned());
        let document = self.store.private.add(client, &record, self.now)?;
        self.record(client, id, CaseEvent::Attached { file: file.to_owned(), document })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        access_log::tests::test_stores,
        private::{Hold, Person, Recipient},
    };
    use serde_json::json;
    use std::fs;

    const CLIENT: ClientId = ClientId(Uuid::from_u128(5));
    const OFFICER: UserId = UserId(Uuid::from_u128(1));
    const OTHER: UserId = UserId(Uuid::from_u128(2));

    #[test]
    fn only_those_who_are_assigned_to_a_case_see_it() {
        let directory = tempfile::tempdir().unwrap();
        let (_, store, now) = test_stores(directory.path());
        let cases_of = |user| Cases { store: &store, user, now };
        let case = cases_of(OFFICER).open(CLIENT, "pays in circles").unwrap();
        let unknown = cases_of(OTHER).read(Uuid::nil()).unwrap_err().to_string();
        assert_eq!(cases_of(OTHER).read(case).unwrap_err().to_string(), unknown);
        assert!(cases_of(OTHER).add(case, CaseEvent::Noted(String::new())).is_err());
        assert_eq!(cases_of(OTHER).all().unwrap(), []);
        // Another case of the same client doesn't reveal the first.
        let own = cases_of(OTHER).open(CLIENT, "uses many names").unwrap();
        assert_eq!(
            cases_of(OTHER).all().unwrap().iter().map(|case| case.id).collect::<Vec<_>>(),
            [own]
        );
        let later = Cases { now: now.plus_seconds(1), ..cases_of(OFFICER) };
        later.add(case, CaseEvent::Assigned([OTHER].into())).unwrap();
        assert_eq!(cases_of(OTHER).all().unwrap().len(), 2);
        assert!(cases_of(OFFICER).read(case).is_err());
    }

    #[test]
    fn a_file_is_served_only_through_its_own_case() {
        let directory = tempfile::tempdir().unwrap();
        let (_, store, now) = test_stores(directory.path());
        let cases_of = |user| Cases { store: &store, user, now };
        let case = cases_of(OFFICER).open(CLIENT, "pays in circles").unwrap();
        cases_of(OFFICER).attach(case, "letter.pdf", b"a letter".to_vec()).unwrap();
        let (_, document) = cases_of(OFFICER).about(CLIENT).unwrap()[0].files().next().unwrap();
        assert_eq!(cases_of(OFFICER).file(case, document).unwrap(), b"a letter");
        assert_eq!(cases_of(OTHER).about(CLIENT).unwrap(), []);
        let own = cases_of(OTHER).open(CLIENT, "uses many names").unwrap();
        assert!(cases_of(OTHER).file(case, document).is_err());
        assert!(cases_of(OTHER).file(own, document).is_err());
    }

    #[test]
    fn each_user_reads_only_their_own_cases() {
        let directory = tempfile::tempdir().unwrap();
        let (_, store, now) = test_stores(directory.path());
        let cases_of = |user| Cases { store: &store, user, now };
        for _ in 0..3 {
            cases_of(OFFICER).open(CLIENT, "pays in circles").unwrap();
        }
        cases_of(OTHER).open(CLIENT, "uses many names").unwrap();
        let read = |user| cases_of(user).clients_by_case().unwrap().len();
        assert_eq!((read(OFFICER), read(OTHER)), (3, 1));
    }

    #[test]
    fn a_case_can_be_read_after_an_authority_got_a_record_of_it() {
        let directory = tempfile::tempdir().unwrap();
        let (private_store, store, now) = test_stores(directory.path());
        let cases = Cases { store: &store, user: OFFICER, now };
        let case = cases.open(CLIENT, "pays in circles").unwrap();
        let records = cases.read(case).unwrap().entries.into_iter().map(|(_, record, _)| record);
        let to = Recipient { to: "the police", reason: "a court order", is_secret: true };
        private_store.disclose(&records.collect(), to, &directory.path().join("out"), now).unwrap();
        assert_eq!(cases.read(case).unwrap().entries.len(), 2);
        assert_eq!(cases.all().unwrap().len(), 1);
    }

    #[test]
    fn nothing_names_an_erased_client_who_had_a_case() {
        let directory = tempfile::tempdir().unwrap();
        let (private_store, store, now) = test_stores(directory.path());
        let cases = Cases { store: &store, user: OFFICER, now };
        let case = cases.open(CLIENT, "pays in circles").unwrap();
        assert_eq!(cases.read(case).unwrap().client, CLIENT);
        private_store.erase(CLIENT.into(), Purpose::Identity, now).unwrap();
        assert_eq!(cases.all().unwrap(), []);
        assert!(cases.read(case).is_err());
        for (_, record) in private_store.records(store.ids.cases(OFFICER), Purpose::Case).unwrap() {
            let text = String::from_utf8(record.content).unwrap();
            assert!(!text.contains(&CLIENT.to_string()), "{text}");
        }
    }

    #[test]
    fn a_client_who_asks_for_their_data_learns_nothing_of_a_case() {
        let directory = tempfile::tempdir().unwrap();
        let (private_store, store, now) = test_stores(directory.path());
        let person = Person { names: vec!["Smith, Alice".to_owned()], ..Person::default() };
        let record =
            Record::json(CLIENT.into(), Purpose::Identity, Kind::Person, now, &person).unwrap();
        private_store.add(CLIENT, &record, now).unwrap();
        let export = |name: &str| {
            let out = directory.path().join(name);
            private_store.export(CLIENT.into(), &BTreeMap::new(), &out).unwrap();
            let files = fs::read_dir(&out).unwrap().map(|file| file.unwrap().file_name());
            (fs::read(out.join("subject.json")).unwrap(), files.collect::<Vec<_>>())
        };
        let before = export("before");
        let around = private_store.subjects_of(CLIENT).unwrap();
        let cases = Cases { store: &store, user: OFFICER, now };
        let case = cases.open(CLIENT, "pays in circles").unwrap();
        cases.attach(case, "letter.pdf", b"a letter of the police".to_vec()).unwrap();
        assert_eq!(export("after"), before);
        assert_eq!(private_store.subjects_of(CLIENT).unwrap(), around);
    }

    #[test]
    fn an_authority_gets_reasons_and_legal_holds_but_no_other_case() {
        let directory = tempfile::tempdir().unwrap();
        let (private_store, store, now) = test_stores(directory.path());
        let law = "an order of the court".to_owned();
        let legal_hold = Hold { law: law.clone(), until: now.plus_seconds(1) };
        let reason = json!({ "reason": "we know the payee", "author": OFFICER });
        for record in [
            Record::json(CLIENT.into(), Purpose::Identity, Kind::Hold, now, &legal_hold).unwrap(),
            Record::json(CLIENT.into(), Purpose::TravelRule, Kind::Reason, now, &reason).unwrap(),
        ] {
            private_store.add(CLIENT, &record, now).unwrap();
        }
        let cases = Cases { store: &store, user: OTHER, now };
        cases.open(CLIENT, "uses many names").unwrap();
        let own = directory.path().join("own");
        let theirs = directory.path().join("theirs");
        assert_eq!(private_store.export(CLIENT.into(), &BTreeMap::new(), &own).unwrap(), 0);
        assert_eq!(private_store.export_for_authority(CLIENT.into(), &theirs).unwrap(), 2);
        let exported = fs::read_to_string(theirs.join("subject.json")).unwrap();
        assert!(exported.contains(&law) && exported.contains("we know the payee"), "{exported}");
    }
}
