//! Screens data subjects' names against sanctions lists: each new person against all lists, and all
//! stored names against each list's new entries. A new client with no match can be admitted
//! immediately.
//!
//! A match is a pair of names whose similarity reaches the policy's threshold (`names_at`, in
//! percent). Compliance officers review it, and either freeze the client or *dismiss* the list
//! entry, by jointly signing that it is a false positive.

use crate::{
    ComplianceStore, CustodyClient,
    lists::needed_lists,
    private::{GENERAL, Kind, NotListed, Person, Store, StoreError},
    reasons,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use strongroom_domain::{
    ClientId, Digest, Reason, State, Stream, SubjectId,
    clients::ClientStatus,
    data_subjects::Purpose,
    governance::Role,
    policy::{ComplianceRules, Label, ListRules},
};
use strongroom_follower::VerifiedLog;
use strongroom_sanctions::{File, ListSource, Name, SanctionedNames};
use strongroom_worker::{Job, Log as _, Next, StateReason, StepError, Wakeup};

/// The directory of data subjects whose names await screening.
const NEW_NAMES_DIRECTORY: &str = "new-names";
/// The directory that records, for each list, the last file that all subjects were screened
/// against.
const COMPARED_LISTS_DIRECTORY: &str = "compared-lists";
/// The maximum number of subjects that an alert names.
const MAX_SHOWN_SUBJECTS: usize = 10;
/// A pseudo-entry that matches a name with unknown or too few letters, standing in for the whole
/// list.
const UNREADABLE: &str = "unreadable-name";
const ANY: &str = "any, because a name has unknown letters, or hardly any";
/// A pseudo-entry that matches a person with no name in Latin script, which most list entries use.
/// It can't be dismissed, because that would also hide anyone who is listed later.
const INCOMPLETE: &str = "incomplete-name";
const ANY_LATIN: &str =
    "any, because no name is in Latin letters: store the person again with one that is";
/// Increment this when the matching algorithm changes, to rescreen all subjects against the full
/// lists.
const COMPARISON_VERSION: u8 = 2;
/// How long to wait before rescreening while matches are unresolved, in seconds.
const REVIEW_INTERVAL_S: u64 = 3_600;

/// An index of the names on the sanctions lists that the policy requires, in the versions that the
/// log records.
#[derive(Clone)]
pub struct NameIndex {
    log: VerifiedLog,
    /// The directory of the lists' files.
    directory: PathBuf,
    /// The cached names, by the SHA-256 of the list's file.
    loaded: Arc<Mutex<BTreeMap<Digest, Arc<SanctionedNames>>>>,
}

/// A sanctions list entry whose name resembles a person's.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, serde::Serialize, serde::Deserialize)]
pub struct Match {
    /// The list and the entry in it, such as `ofac-sdn/7157`.
    pub entry: String,
    /// The listed name.
    pub listed: String,
}

pub(crate) fn rules(state: &State) -> Option<&ComplianceRules> {
    state.governance.in_force().ok()?.policy.compliance.as_ref()
}

/// Reads the archived list file with this hash.
pub(crate) fn read_list_file(
    directory: &Path,
    list: &Label,
    sha256: Digest,
) -> Result<File, StoreError> {
    let failed = |error: &dyn ToString| {
        StoreError::Unavailable(format!("the list {list}: {}", error.to_string()))
    };
    let source = ListSource::for_list(&list.to_string())
        .ok_or_else(|| failed(&"this release doesn't support it"))?;
    let bytes = fs::read(directory.join(sha256.to_string())).map_err(|error| failed(&error))?;
    source.read(&bytes).map_err(|error| failed(&error))
}

/// Returns the entries of `names` that match this person and need human review.
fn matches(
    list: &Label,
    names: &SanctionedNames,
    person: &Person,
    names_at: u8,
) -> BTreeSet<Match> {
    let known_as: Vec<_> = person.names.iter().map(|name| Name::new(name)).collect();
    let similar = known_as
        .iter()
        .flat_map(|name| names.like(name, person.born, person.is_company, names_at))
        .map(|listed| (listed.id.as_str(), listed.text.as_str()));
    let is_latin = known_as.iter().any(Name::is_latin);
    let incomplete = (!is_latin).then_some((INCOMPLETE, ANY_LATIN));
    // Real names can be as short as `O, Jun` or `C&A`, so officers can dismiss this pseudo-entry.
    let is_too_short = is_latin && !known_as.iter().any(Name::is_comparable);
    let is_readable = known_as.iter().all(Name::is_readable) && !is_too_short;
    let unreadable = (!is_readable).then_some((UNREADABLE, ANY));
    let entries = similar.chain(unreadable).chain(incomplete);
    entries.map(|(id, text)| Match { entry: format!("{list}/{id}"), listed: text.into() }).collect()
}

impl NameIndex {
    /// Creates an index over the list files in `directory`. Each is loaded on first use.
    pub fn new(log: VerifiedLog, directory: PathBuf) -> Self {
        Self { log, directory, loaded: Arc::default() }
    }

    /// Screens a person against every list that the policy requires. Blocks.
    ///
    /// Fails if a required list hasn't been recorded in the log yet, or its file can't be read.
    pub fn matches(&self, person: &Person) -> Result<BTreeSet<Match>, StoreError> {
        let lists = self.log.read(|state| rules(state).map(|rules| rules.lists.clone()));
        let Some(ListRules { need, names_at, .. }) = lists else { return Ok(BTreeSet::new()) };
        let mut newest_files = BTreeSet::new();
        let mut similar = BTreeSet::new();
        for list in &need {
            let sha256 = self.log.read(|state| Some(state.lists.known().get(list)?.sha256));
            let unread =
                || StoreError::Unavailable(format!("the list {list} hasn't been read yet"));
            let sha256 = sha256.ok_or_else(unread)?;
            similar.extend(matches(list, &*self.names(list, sha256)?, person, names_at));
            newest_files.insert(sha256);
        }
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        loaded.retain(|sha256, _| newest_files.contains(sha256));
        Ok(similar)
    }

    /// Returns a data subject's identities, and the matches that officers haven't dismissed.
    /// Blocks.
    pub(crate) fn compare(
        &self,
        private_store: &Store,
        subject: SubjectId,
    ) -> Result<(Vec<Person>, BTreeSet<Match>), StoreError> {
        let (known_as, dismissed_entries) = persons(private_store, subject)?;
        let mut similar = BTreeSet::new();
        for person in &known_as {
            similar.extend(self.matches(person)?);
        }
        similar.retain(|listed| !dismissed_entries.contains(&listed.entry));
        Ok((known_as, similar))
    }

    fn names(&self, list: &Label, sha256: Digest) -> Result<Arc<SanctionedNames>, StoreError> {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(names) = loaded.get(&sha256) {
            return Ok(Arc::clone(names));
        }
        let names =
            Arc::new(SanctionedNames::from_file(&read_list_file(&self.directory, list, sha256)?));
        loaded.insert(sha256, Arc::clone(&names));
        Ok(names)
    }
}

/// Returns a data subject's identities, and the list entries that officers have dismissed as false
/// positives.
///
/// Travel Rule records are used only if no person is stored for [`Purpose::Identity`].
pub fn persons(
    private_store: &Store,
    subject: SubjectId,
) -> Result<(Vec<Person>, BTreeSet<String>), StoreError> {
    let mut persons = Vec::new();
    let mut dismissed_entries = BTreeSet::new();
    for purpose in [Purpose::Identity, Purpose::TravelRule] {
        if !persons.is_empty() {
            break;
        }
        // Skip the per-payment topics, because a client can have thousands of them.
        for (_, record) in private_store.records_about(subject, purpose, GENERAL)? {
            if record.head.kind == Kind::Person {
                persons.push(record.read()?);
            } else if record.head.kind == Kind::NotListed {
                dismissed_entries.extend(record.read::<NotListed>()?.entries);
            }
        }
    }
    dismissed_entries.retain(|entry| !entry.ends_with(INCOMPLETE));
    let records = persons.clone();
    persons.retain(|person| !records.iter().any(|record| completes(record, person)));
    Ok((persons, dismissed_entries))
}

/// Returns `true` if `new` is the same person as `old` with additional names, such as one in Latin
/// script. Records are immutable, so adding a name means storing the person again.
fn completes(new: &Person, old: &Person) -> bool {
    new.names.len() > old.names.len()
        && old.names.iter().all(|name| new.names.contains(name))
        && (new.born, new.is_company) == (old.born, old.is_company)
}

/// Queues a subject's names for screening, which the running server starts within a minute.
pub(crate) fn compare_names(store: &ComplianceStore, subject: SubjectId) -> Result<(), StoreError> {
    store.queue(NEW_NAMES_DIRECTORY).put(subject, "")
}

/// Screens the next batch of subjects following `after` against `names`. Blocks.
///
/// Returns the batch's last subject, or `None` at the end, and the subjects that need human review.
/// `names_at` is the similarity threshold in percent.
pub fn compare_next(
    private_store: &Store,
    after: Option<SubjectId>,
    list: &Label,
    names: &SanctionedNames,
    names_at: u8,
) -> Result<(Option<SubjectId>, BTreeSet<SubjectId>), StoreError> {
    let subjects = private_store.subjects(after)?;
    let mut similar = BTreeSet::new();
    for subject in &subjects {
        let (known_as, dismissed_entries) = persons(private_store, *subject)?;
        let matched = known_as.iter().flat_map(|person| matches(list, names, person, names_at));
        if matched.filter(|matched| !dismissed_entries.contains(&matched.entry)).count() > 0 {
            similar.insert(*subject);
        }
    }
    Ok((subjects.last().copied(), similar))
}

/// The name screening job. Its items are new data subjects and the required lists.
pub struct NameWatch {
    /// Provides the policy, and receives the admissions of new clients.
    pub custody: CustodyClient,
    /// The listed names to screen against.
    pub index: NameIndex,
    /// Holds the subjects' names and the job's queue.
    pub store: ComplianceStore,
}

/// A unit of work for [`NameWatch`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum NameItem {
    /// Screen this subject's new names against all lists.
    New(SubjectId),
    /// Screen all subjects against this list's new entries.
    List(Label),
}

/// The progress of screening all subjects against a list's new entries.
#[derive(Default)]
pub struct ListProgress {
    /// The hash of the list's file. If it changes, screening starts over.
    file: Option<Digest>,
    after: Option<SubjectId>,
    new: Option<Arc<SanctionedNames>>,
    similar: BTreeSet<SubjectId>,
}

impl fmt::Display for NameItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::New(subject) => subject.fmt(f),
            Self::List(list) => list.fmt(f),
        }
    }
}

fn review_alert(matches: Reason) -> StateReason {
    StateReason::new(reasons::name_review_required(matches)).alert(Role::Compliance)
}

impl NameWatch {
    /// Screens a new person against all lists, and admits them if they are a new client with no
    /// match.
    async fn new_name(&self, subject: SubjectId) -> Result<Next, StepError> {
        let index = self.index.clone();
        let (known_as, similar) =
            self.store.run(move |store| index.compare(&store.private, subject)).await?;
        if !similar.is_empty() {
            return Ok(Next::Wait(review_alert(reasons::new_subject_matches_list(subject))));
        }
        let client = self.store.run(move |store| store.private.client_of(subject)).await?;
        let is_known = !known_as.is_empty();
        // Owners and other related parties are screened too, but only the client can be admitted.
        if let Some(client) =
            client.filter(|client| is_known && subject == SubjectId::from(*client))
        {
            self.admit(client).await?;
        }
        // Dequeue last, so that a crash repeats the work rather than skipping it.
        self.store.queue(NEW_NAMES_DIRECTORY).remove(subject)?;
        Ok(Next::Done)
    }

    /// Admits a new client to the lowest class, if the policy allows this server to.
    async fn admit(&self, client: ClientId) -> Result<(), StepError> {
        let custody = &self.custody;
        let now = custody.now();
        let status = custody.read(|state| {
            let rules = rules(state)?.clients.as_ref()?;
            let review_by = now.plus_seconds(rules.server_admits_for_s?);
            let class = rules.classes.first()?.clone();
            let is_new = state.clients.status(client).is_none();
            is_new.then_some(ClientStatus::Active { class, review_by })
        });
        match status {
            Some(status) => custody.admit(client, status).await,
            None => Ok(()),
        }
    }

    /// Screens the next batch of data subjects against a list's new entries.
    async fn list(&self, list: &Label, progress: &mut ListProgress) -> Result<Next, StepError> {
        let wanted = self.custody.read(|state| {
            let sha256 = state.lists.known().get(list)?.sha256;
            Some((sha256, rules(state)?.lists.names_at))
        });
        let Some((sha256, names_at)) = wanted else { return Ok(Next::Done) };
        let compared_lists = self.store.queue(COMPARED_LISTS_DIRECTORY);
        let done = format!("{sha256} {}", comparison_settings(names_at));
        let before = compared_lists.get(list)?.unwrap_or_default();
        if before == done {
            return Ok(Next::Done);
        }
        if progress.file != Some(sha256) {
            *progress = ListProgress { file: Some(sha256), ..ListProgress::default() };
        }
        let label = list.clone();
        let after = progress.after;
        let prepared = progress.new.clone();
        let directory = self.index.directory.clone();
        let comparison = self.store.run(move |store| {
            let new = match prepared {
                Some(new) => new,
                None => Arc::new(new_names(&directory, &label, &before, sha256, names_at)?),
            };
            Ok((compare_next(&store.private, after, &label, &new, names_at)?, new))
        });
        let ((until, similar), new) = comparison.await?;
        progress.similar.extend(similar);
        if until.is_some() {
            (progress.new, progress.after) = (Some(new), until);
            return Ok(Next::Continue);
        }
        let similar = std::mem::take(progress).similar;
        if !similar.is_empty() {
            // Keep rescreening all subjects until officers have resolved every match.
            let again = self.custody.now().plus_seconds(REVIEW_INTERVAL_S);
            let shown = similar.iter().take(MAX_SHOWN_SUBJECTS).copied().collect();
            let alert = review_alert(reasons::new_list_entries_match(list, similar.len(), shown));
            return Ok(Next::Wait(alert.until(again)));
        }

        // Recorded only at the end, so that an interrupted pass starts over after a restart.
        compared_lists.put(list, done)?;
        Ok(Next::Done)
    }
}

/// Identifies the matching algorithm and threshold. If it changes, all subjects are rescreened
/// against the full lists.
fn comparison_settings(names_at: u8) -> String {
    format!("{names_at} {COMPARISON_VERSION}")
}

/// Returns the names added or changed since the last complete pass, or all names if that pass used
/// different settings.
fn new_names(
    directory: &Path,
    list: &Label,
    before: &str,
    sha256: Digest,
    names_at: u8,
) -> Result<SanctionedNames, StoreError> {
    let newest = read_list_file(directory, list, sha256)?;
    let compared =
        before.split_once(' ').filter(|(_, before)| *before == comparison_settings(names_at));
    let compared =
        compared.and_then(|(sha256, _)| read_list_file(directory, list, sha256.parse().ok()?).ok());
    let Some(compared) = compared else { return Ok(SanctionedNames::from_file(&newest)) };
    let compared_entries: BTreeMap<_, _> =
        compared.entries.iter().map(|entry| (entry.id.as_str(), entry)).collect();
    let mut new = newest;
    new.entries.retain(|entry| {
        compared_entries.get(entry.id.as_str()).is_none_or(|compared| *compared != entry)
    });
    Ok(SanctionedNames::from_file(&new))
}

impl Job for NameWatch {
    const NAME: &'static str = "names";
    const STEP_TIMEOUT: Duration = Duration::from_mins(10);
    type Item = NameItem;
    type Scratch = ListProgress;

    fn items(&self) -> Vec<NameItem> {
        let persons = self.store.queue(NEW_NAMES_DIRECTORY).scan().into_iter().map(NameItem::New);
        persons.chain(self.custody.read(needed_lists).into_iter().map(NameItem::List)).collect()
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<NameItem> {
        match wakeup {
            Wakeup::Entry(Stream::Lists) => self.items(),
            Wakeup::Entry(_) | Wakeup::Block(_) | Wakeup::Signers => Vec::new(),
        }
    }

    async fn step(&self, item: &NameItem, progress: &mut ListProgress) -> Result<Next, StepError> {
        match item {
            NameItem::New(subject) => self.new_name(*subject).await,
            NameItem::List(list) => self.list(list, progress).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{SanctionedNames, comparison_settings, matches, new_names, persons};
    use crate::{
        access_log::tests::test_stores,
        private::{Kind, NotListed, Person, Record, RecordHead, Swap, open_tables},
    };
    use std::fs;
    use strongroom_domain::{ClientId, Digest, SubjectId, data_subjects::Purpose, policy::Label};
    use strongroom_store::LogLocation;
    use uuid::Uuid;

    /// The similarity threshold, in percent.
    const NAMES_AT: u8 = 92;

    /// Names are read for each payment and on each list update, so reading them must be cheap.
    #[test]
    fn names_are_read_without_documents() {
        let directory = tempfile::tempdir().unwrap();
        let (private_store, _, now) = test_stores(directory.path());
        let client = ClientId(Uuid::from_u128(5));
        let subject = SubjectId::from(client);
        let purpose = Purpose::Identity;
        let person = Person { names: vec!["Smith, Alice".to_owned()], ..Person::default() };
        let named = Record::json(subject, purpose, Kind::Person, now, &person).unwrap();
        private_store.add(client, &named, now).unwrap();
        let head = RecordHead {
            subject,
            purpose,
            kind: Kind::Document,
            at: now,
            file: None,
            service_account: None,
        };
        let passport = Record { head, content: vec![0; 100] };
        let passport = private_store.add(client, &passport, now).unwrap().to_string();
        // Corrupt the document, so that reading it fails.
        let place = LogLocation::Sqlite(directory.path().join("private.db"));
        let mut tables = open_tables(&place).unwrap();
        let rows = tables.list("record", "", 10).unwrap();
        let (key, sealed) = rows.into_iter().find(|(key, _)| key.ends_with(&passport)).unwrap();
        assert!(tables.swap(&[Swap { key, from: Some(sealed), to: Some(Vec::new()) }]).unwrap());
        assert!(private_store.records(subject, purpose).is_err());
        assert_eq!(persons(&private_store, subject).unwrap().0, [person]);
    }

    #[test]
    fn a_person_with_more_names_replaces_the_same_one_with_fewer() {
        let directory = tempfile::tempdir().unwrap();
        let (private_store, _, now) = test_stores(directory.path());
        let client = ClientId(Uuid::from_u128(5));
        let add = |names: &[&str], born| {
            let names = names.iter().map(|name| (*name).to_owned()).collect();
            let person = Person { names, born, ..Person::default() };
            let record =
                Record::json(client.into(), Purpose::Identity, Kind::Person, now, &person).unwrap();
            private_store.add(client, &record, now).unwrap();
            person
        };
        let other = add(&["هاشم بدر"], Some(1990));
        add(&["هاشم بدر"], Some(1971));
        let complete = add(&["Badr, Hashim", "هاشم بدر"], Some(1971));
        let (known_as, _) = persons(&private_store, client.into()).unwrap();
        assert!(known_as.len() == 2 && known_as.contains(&complete) && known_as.contains(&other));
    }

    /// A person may be listed later, in Latin letters only.
    #[test]
    fn a_name_without_latin_letters_is_never_dismissed() {
        let directory = tempfile::tempdir().unwrap();
        let (private_store, _, now) = test_stores(directory.path());
        let client = ClientId(Uuid::from_u128(5));
        let entries = ["un/incomplete-name", "un/unreadable-name", "un/7"].map(str::to_owned);
        let dismissed = NotListed { entries: entries.into() };
        let record =
            Record::json(client.into(), Purpose::Identity, Kind::NotListed, now, &dismissed)
                .unwrap();
        private_store.add(client, &record, now).unwrap();
        let (_, dismissed_entries) = persons(&private_store, client.into()).unwrap();
        assert!(dismissed_entries.iter().eq(["un/7", "un/unreadable-name"]));
    }

    #[test]
    fn names_that_cannot_be_compared_need_manual_review() {
        let list = Label::try_from("un".to_owned()).unwrap();
        let is_like = |names: &[&str]| {
            let names = names.iter().map(|name| (*name).to_owned()).collect();
            let person = Person { names, ..Person::default() };
            !matches(&list, &SanctionedNames::default(), &person, NAMES_AT).is_empty()
        };
        // The last one is in Unicode's private use area.
        for unreadable in ["", "12345", "\u{e000}\u{e001}"] {
            assert!(is_like(&[unreadable]) && is_like(&["Smith, Alice", unreadable]));
        }
        // Most listed individuals have only a name in Latin letters.
        for incomplete in ["هاشم بدر", "Мария Иванова", "Smith, A."] {
            assert!(is_like(&[incomplete]) && !is_like(&["Smith, Alice", incomplete]));
        }
        assert!(is_like(&[]));
        assert!(!is_like(&["Smith, Alice", "Мария Иванова", "王小明"]));
    }

    #[test]
    fn humans_can_dismiss_names_that_are_short_in_latin_letters() {
        let list = Label::try_from("un".to_owned()).unwrap();
        for (name, entry) in [
            ("O, Jun", "un/unreadable-name"),
            ("C&A", "un/unreadable-name"),
            ("V F Corporation", "un/unreadable-name"),
            ("Мария Иванова", "un/incomplete-name"),
        ] {
            let person = Person { names: vec![name.to_owned()], ..Person::default() };
            let similar = matches(&list, &SanctionedNames::default(), &person, NAMES_AT);
            assert!(similar.iter().map(|listed| listed.entry.as_str()).eq([entry]), "{name}");
        }
    }

    #[test]
    fn subjects_are_compared_only_with_what_is_new_in_a_list() {
        let directory = tempfile::tempdir().unwrap();
        let put = |text: &str| {
            let sha256 = Digest::sha256(text.as_bytes());
            fs::write(directory.path().join(sha256.to_string()), text).unwrap();
            sha256
        };
        let text = include_str!("../../../common/sanctions/src/tests/un.xml");
        let newest = put(text);
        let earlier = put(&text.replace("TESTUBE", "STRANGER"));
        let list = Label::try_from("un".to_owned()).unwrap();
        let is_like = |before: &str, name: &str| {
            let names = new_names(directory.path(), &list, before, newest, NAMES_AT).unwrap();
            let person = Person { names: vec![name.to_owned()], ..Person::default() };
            !matches(&list, &names, &person, NAMES_AT).is_empty()
        };
        let new = "Testube, Éric";
        let old = "Otto Probando Musterson";
        for before in [
            "",
            &format!("{earlier} {NAMES_AT}"),
            &format!("{earlier} {}", comparison_settings(80)),
        ] {
            assert!(is_like(before, new) && is_like(before, old), "`{before}`");
        }
        let before = format!("{earlier} {}", comparison_settings(NAMES_AT));
        assert!(is_like(&before, new) && !is_like(&before, old));
    }
}
