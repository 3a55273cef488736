//! Investigation cases, in which compliance officers collect what they know about a suspicion.
//!
//! Only a case's assignees learn that it exists, and nothing outside this server reveals it
//! (docs/policy/screening.md). All access goes through [`Cases`], which acts for one user.
//!
//! # Storage
//!
//! Cases live in the encrypted [private store](crate::private), where each record is identified by
//! its hash, called its *commitment*. They use three kinds of record:
//!
//! | Record | Stored under | Content |
//! |---|---|---|
//! | [`Entry`] | the client | one event of a case |
//! | attachment | the client | a file that an entry refers to |
//! | index row | each user who was ever assigned | the case's ID, and its first entry's commitment |
//!
//! Erasing a client erases their entries and attachments. Index rows survive that, which is why
//! they point to an entry instead of naming the client.
//!
//! # Reading a case
//!
//! 1. Follow the user's index to the case's first entry, and so to its client.
//! 2. Rebuild the [`Case`] from the client's entries.
//! 3. Check that the user is still assigned. An index row alone grants nothing.
//! 4. Record the read in the access log.

use crate::{
    ComplianceStore,
    access_log::AccessLogEntry,
    private::{ExportFiles, GENERAL, Kind, Record, StoreError, document_path},
};
use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};
use strongroom_domain::{
    ClientId, Digest, Timestamp, UserId, data_subjects::Purpose, screening::ScreeningSubject,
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

/// An [`Entry`] as read from the store.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct StoredEntry {
    /// When the entry was added.
    pub at: Timestamp,
    /// The commitment of the entry's record.
    pub commitment: Digest,
    /// The record's content.
    #[serde(flatten)]
    pub entry: Entry,
}

/// A row of a user's index: a case's ID, and the commitment of its first entry.
type IndexRow = (Uuid, Digest);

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
    /// The entries, oldest first.
    pub entries: Vec<StoredEntry>,
}

impl Case {
    /// Rebuilds a case from its entries, oldest first.
    fn from_entries(id: Uuid, client: ClientId, entries: Vec<StoredEntry>) -> Self {
        let mut users = BTreeSet::new();
        let mut is_closed = false;
        for stored in &entries {
            match &stored.entry.event {
                CaseEvent::Assigned(assignees) => users.clone_from(assignees),
                CaseEvent::Closed(_) => is_closed = true,
                CaseEvent::Noted(_)
                | CaseEvent::Attached { .. }
                | CaseEvent::Stopped(_)
                | CaseEvent::Reported { .. } => {}
            }
        }
        Self { id, client, users, is_closed, entries }
    }

    /// Returns the time of the first entry.
    pub fn opened_at(&self) -> Timestamp {
        self.entries.first().map_or(Timestamp::EPOCH, |first| first.at)
    }

    /// Returns the first note, which is the reason for opening the case. It is empty if a crash
    /// interrupted [`Cases::open`].
    pub fn suspicion(&self) -> &str {
        let note = self.entries.iter().find_map(|stored| {
            let CaseEvent::Noted(text) = &stored.entry.event else { return None };
            Some(text.as_str())
        });
        note.unwrap_or_default()
    }

    /// Returns the name and the commitment of each attached file, oldest first.
    pub fn files(&self) -> impl Iterator<Item = (&str, Digest)> {
        self.entries.iter().filter_map(|stored| {
            let CaseEvent::Attached { file, document } = &stored.entry.event else { return None };
            Some((file.as_str(), *document))
        })
    }
}

/// The content of `case.json`.
#[derive(Serialize)]
struct ExportedCase<'a> {
    #[serde(flatten)]
    case: &'a Case,
    /// The names of the users whose IDs the case has.
    officers: BTreeMap<UserId, String>,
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

impl Cases<'_> {
    /// Opens a case and returns its ID. Only this user can see it until they assign others.
    pub fn open(&self, client: ClientId, reason: &str) -> Result<Uuid, StoreError> {
        let id = Uuid::new_v4();
        let assignees = BTreeSet::from([self.user]);
        // A crash after this step leaves a case that no user can see, which must be opened again.
        let first_entry = self.append_entry(client, id, CaseEvent::Assigned(assignees))?;
        self.add_to_index(self.user, (id, first_entry))?;
        self.append_entry(client, id, CaseEvent::Noted(reason.to_owned()))?;
        Ok(id)
    }

    /// Returns a case and logs the access. Fails if this user isn't assigned to it.
    pub fn read(&self, id: Uuid) -> Result<Case, StoreError> {
        let client = *self.read_index()?.get(&id).ok_or_else(no_such_case)?;
        let case = self.load_if_assigned(id, client)?.ok_or_else(no_such_case)?;
        self.log_read(format!("case {id}"))?;
        Ok(case)
    }

    /// Returns all cases that this user is assigned to, without logging the access.
    pub fn all(&self) -> Result<Vec<Case>, StoreError> {
        let mut cases = Vec::new();
        for (id, client) in self.read_index()? {
            cases.extend(self.load_if_assigned(id, client)?);
        }
        Ok(cases)
    }

    /// Returns this user's cases about a client, newest first, and logs the access.
    pub fn about(&self, client: ClientId) -> Result<Vec<Case>, StoreError> {
        let mut cases = Vec::new();
        for (id, case_client) in self.read_index()? {
            if case_client == client
                && let Some(case) = self.load_if_assigned(id, client)?
            {
                self.log_read(format!("case {id}"))?;
                cases.push(case);
            }
        }
        cases.sort_by_key(|case| Reverse(case.opened_at()));
        Ok(cases)
    }

    /// Returns the content of a file that is attached to a case, and logs the access. Fails if this
    /// user isn't assigned to the case, or if the file belongs to another one.
    pub fn file(&self, id: Uuid, document: Digest) -> Result<Vec<u8>, StoreError> {
        if !self.read(id)?.files().any(|(_, attached)| attached == document) {
            return Err(no_such_case());
        }
        self.log_read(format!("file {document} of case {id}"))?;
        let record = self.store.private.find(document)?.ok_or_else(no_such_case)?;
        Ok(record.content)
    }

    /// Returns a case's files for an authority, and logs the access: its attachments, a directory with
    /// the records of each of the client's data subjects, and `case.json`. That file lists the name
    /// of each officer in it, as far as `name_of` knows them.
    pub fn export(
        &self,
        id: Uuid,
        name_of: impl Fn(UserId) -> Option<String>,
    ) -> Result<ExportFiles, StoreError> {
        let case = self.read(id)?;
        self.log_read(format!("export of case {id}"))?;
        let private = &self.store.private;
        let mut files = Vec::new();
        for (_, document) in case.files() {
            files.extend(
                private
                    .find(document)?
                    .map(|record| (document_path(document, &record), record.content)),
            );
        }
        for subject in private.subjects_of(case.client)? {
            let own = private.files_for_authority(subject)?.into_iter();
            files.extend(own.map(|(name, content)| (format!("{subject}/{name}"), content)));
        }
        let officers = case.entries.iter().map(|stored| &stored.entry.user).chain(&case.users);
        let officers = officers.filter_map(|id| Some((*id, name_of(*id)?))).collect();
        let index = serde_json::to_vec_pretty(&ExportedCase { case: &case, officers })
            .map_err(|error| StoreError::Unavailable(error.to_string()))?;
        files.push(("case.json".to_owned(), index));
        Ok(files)
    }

    /// Adds an event to a case, and returns the commitment of the new entry.
    pub fn add(&self, id: Uuid, event: CaseEvent) -> Result<Digest, StoreError> {
        let case = self.read_for_update(id)?;
        if let CaseEvent::Assigned(assignees) = &event {
            // The index comes first. After a crash in between, the previous assignees still see the
            // case; in the opposite order, perhaps no one would.
            self.index_new_assignees(&case, assignees)?;
        }
        self.append_entry(case.client, id, event)
    }

    /// Attaches a file to a case, and returns the commitment of the new entry. The file is excluded
    /// from the client's data export.
    pub fn attach(&self, id: Uuid, file: &str, content: Vec<u8>) -> Result<Digest, StoreError> {
        let client = self.read_for_update(id)?.client;
        let mut record =
            Record::new(client.into(), Purpose::Case, Kind::Document, self.now, content);
        record.head.file = Some(file.to_owned());
        let document = self.store.private.add(client, &record, self.now)?;
        self.append_entry(client, id, CaseEvent::Attached { file: file.to_owned(), document })
    }

    /// Like [`Self::read`], but also fails if the case is closed.
    fn read_for_update(&self, id: Uuid) -> Result<Case, StoreError> {
        let case = self.read(id)?;
        if case.is_closed {
            return Err(StoreError::Refused("the case is closed: open another one".to_owned()));
        }
        Ok(case)
    }

    /// Loads a case without logging the access. Returns `None` unless this user is assigned to it.
    fn load_if_assigned(&self, id: Uuid, client: ClientId) -> Result<Option<Case>, StoreError> {
        let client_entries = self.store.private.contents::<Entry>(
            client.into(),
            Purpose::Case,
            GENERAL,
            Kind::Case,
        )?;
        let entries = client_entries
            .into_iter()
            .map(|(commitment, at, entry)| StoredEntry { at, commitment, entry })
            .filter(|stored| stored.entry.case == id)
            .collect();
        let case = Case::from_entries(id, client, entries);
        Ok(case.users.contains(&self.user).then_some(case))
    }

    /// Stores an entry, records that in the access log, and returns the entry's commitment.
    fn append_entry(
        &self,
        client: ClientId,
        case: Uuid,
        event: CaseEvent,
    ) -> Result<Digest, StoreError> {
        let entry = Entry { case, user: self.user, event };
        let record = Record::json(client.into(), Purpose::Case, Kind::Case, self.now, &entry)?;
        let commitment = self.store.private.add(client, &record, self.now)?;
        self.store.log_access(&AccessLogEntry::Case(commitment), self.now)?;
        Ok(commitment)
    }

    fn log_read(&self, what: String) -> Result<(), StoreError> {
        self.store.log_read(self.user, what, Purpose::Case)
    }

    /// Returns the ID and the client of every case that this user was ever assigned to.
    fn read_index(&self) -> Result<BTreeMap<Uuid, ClientId>, StoreError> {
        let index = self.store.ids.cases(self.user);
        let mut clients = BTreeMap::new();
        for (_, row) in self.store.private.records(index, Purpose::Case)? {
            let (case, first_entry) = row.read::<IndexRow>()?;
            // The entry is gone if its client has been erased.
            if let Some(record) = self.store.private.find(first_entry)? {
                clients.insert(case, ClientId(record.head.subject.0));
            }
        }
        Ok(clients)
    }

    /// Adds the case to the index of each of `assignees` who isn't currently assigned. Fails if
    /// `assignees` is empty.
    fn index_new_assignees(
        &self,
        case: &Case,
        assignees: &BTreeSet<UserId>,
    ) -> Result<(), StoreError> {
        if assignees.is_empty() {
            return Err(StoreError::Refused(
                "at least one user must be assigned to the case".to_owned(),
            ));
        }
        let first_entry = case.entries.first().ok_or_else(no_such_case)?;
        for user in assignees.difference(&case.users) {
            self.add_to_index(*user, (case.id, first_entry.commitment))?;
        }
        Ok(())
    }

    fn add_to_index(&self, user: UserId, row: IndexRow) -> Result<(), StoreError> {
        let index = self.store.ids.cases(user);
        let record = Record::json(index, Purpose::Case, Kind::AccessLog, self.now, &row)?;
        self.store.private.add_permanent(&record, self.now)?;
        Ok(())
    }
}

/// The error for both another user's case and a nonexistent one, so that the caller can't tell them
/// apart.
fn no_such_case() -> StoreError {
    StoreError::Refused("there is no such case".to_owned())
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
        let read = |user| cases_of(user).read_index().unwrap().len();
        assert_eq!((read(OFFICER), read(OTHER)), (3, 1));
    }

    #[test]
    fn a_case_can_be_read_after_an_authority_got_a_record_of_it() {
        let directory = tempfile::tempdir().unwrap();
        let (private_store, store, now) = test_stores(directory.path());
        let cases = Cases { store: &store, user: OFFICER, now };
        let case = cases.open(CLIENT, "pays in circles").unwrap();
        let records = cases.read(case).unwrap().entries.into_iter().map(|stored| stored.commitment);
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
            Record::new(
                CLIENT.into(),
                Purpose::TravelRule,
                Kind::Finding,
                now,
                b"{}\nno match".into(),
            ),
        ] {
            private_store.add(CLIENT, &record, now).unwrap();
        }
        let cases = Cases { store: &store, user: OTHER, now };
        let case = cases.open(CLIENT, "uses many names").unwrap();
        let own = directory.path().join("own");

        private_store.export(CLIENT.into(), &BTreeMap::new(), &own).unwrap();
        let own = std::fs::read_to_string(own.join("subject.json")).unwrap();
        assert!(!own.contains(&law) && !own.contains("we know the payee"), "{own}");
        cases.attach(case, "../our report.pdf", b"%PDF".into()).unwrap();
        let files = cases.export(case, |_| None).unwrap();
        assert!(files.iter().any(|(name, _)| name.ends_with("/_our_report.pdf")));
        let (_, exported) = files.iter().find(|(name, _)| name.ends_with("/subject.json")).unwrap();
        let exported = String::from_utf8_lossy(exported);
        assert!(exported.contains(&law) && exported.contains("we know the payee"), "{exported}");
        assert!(exported.contains("no match"), "{exported}");
    }
}
