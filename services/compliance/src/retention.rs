//! Keeps personal data no longer than allowed: replaces the keys weekly, and erases what its time is over for, or what
//! its subject wants erased. It also seals the access log of each day.

use crate::{
    ComplianceStore, CustodyClient,
    names::rules,
    private::{Erasure, GENERAL, Hold, Kind, Store, StoreError},
    reasons,
    store::Tray,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::Path,
    time::Duration,
};
use strongroom_domain::{
    ClientId, Date, Digest, State, SubjectId, Timestamp,
    clients::ClientStatus,
    governance::{Role, ServiceAccountSignature},
    policy::Label,
    subjects::{
        AccessLogSealed, BackupKeyDestroyed, Command, DataSubjects, Erased, ErasureDeferred,
        ErasureReason, Purpose,
    },
};
use strongroom_worker::{Job, Log as _, Next, StateReason, StepError, Wakeup};

const DAY_S: u64 = 86_400;
/// A year in seconds, with a quarter of a leap day.
const YEAR_S: u64 = 31_557_600;
/// Users are reminded after so many days without a tested backup.
const REMINDER_DAYS: u64 = 21;
/// The file that names the newest key under which a restored backup was read.
const TESTED_BACKUP: &str = "tested-backup";
/// The directory with the subjects who want their data erased.
const ERASURE_REQUESTS: &str = "erasure-requests";

/// The job that replaces keys and erases data.
pub struct PersonalDataJob {
    pub custody: CustodyClient,
    pub store: ComplianceStore,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Task {
    /// Replaces table keys, and destroys old wrapping keys.
    Keys,
    /// Erases the data of clients who left so long ago that it needn't be kept.
    Retention,
    /// Erases what subjects want erased, and no law demands to keep.
    Requests,
    /// Seals the access log.
    AccessLog,
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Keys => "keys",
            Self::Retention => "retention",
            Self::Requests => "requests",
            Self::AccessLog => "access_log",
        })
    }
}

/// Lets the running server know that a backup was restored as a test, with all records. `day` names its table key.
pub(crate) fn backup_was_tested(directory: &Path, day: Date) -> Result<(), StoreError> {
    Tray(directory.to_owned()).put(TESTED_BACKUP, day)
}

/// Asks the running server to erase a subject's data, within a minute. `law` is what demands to keep a part of it, such
/// as `AMLR 77`.
pub(crate) fn request_erasure(
    store: &ComplianceStore,
    subject: SubjectId,
    law: &Label,
) -> Result<(), StoreError> {
    store.tray(ERASURE_REQUESTS).put(subject, law)
}

/// The time until which each purpose's data must be kept, for a client who left at `left`. Empty without rules in the
/// policy.
pub(crate) fn kept_until(state: &State, left: Timestamp) -> BTreeMap<Purpose, Timestamp> {
    let Some(rules) = rules(state) else { return BTreeMap::new() };
    let seconds = |purpose| u64::from(rules.keep_years.for_purpose(purpose)).saturating_mul(YEAR_S);
    Purpose::ALL.map(|purpose| (purpose, left.plus_seconds(seconds(purpose)))).into()
}

/// Returns when a client left. `None` if they haven't.
pub(crate) fn left_at(state: &State, client: ClientId) -> Option<Timestamp> {
    let ClientStatus::Closed { since } = state.clients.status(client)? else { return None };
    Some(*since)
}

/// The last item that a task looked at, after which it goes on. After an error it begins again.
#[derive(Default)]
pub struct RetentionProgress {
    /// The row of a subject's keys.
    row: String,
    /// A client, and when they left.
    client: Option<(ClientId, Timestamp)>,
}

/// A client whose data is due.
struct Due {
    client: ClientId,
    /// The time until which each purpose's data had to be kept.
    kept: BTreeMap<Purpose, Timestamp>,
}

/// The purposes whose time is over, unless a subject's data was erased since.
fn purposes_due(
    state: &State,
    subject: SubjectId,
    kept: &BTreeMap<Purpose, Timestamp>,
    now: Timestamp,
) -> BTreeSet<Purpose> {
    let is_due = |(purpose, until): &(&Purpose, &Timestamp)| {
        let erased = state.subjects.erased_at(subject, **purpose);
        // The log never says that a case was erased. That happens with the identity.
        **purpose != Purpose::Case && **until <= now && erased.is_none_or(|at| at < **until)
    };
    kept.iter().filter(is_due).map(|(purpose, _)| *purpose).collect()
}

/// Whether users must be reminded to restore a backup as a test. `tested` is the day of the newest key under which one
/// was read.
fn is_backup_test_due(subjects: &DataSubjects, tested: Option<Date>, today: Date) -> bool {
    // Without a token or Vault no key is ever destroyed. Then all backups can be opened, and no
    // reminder is needed.
    let can_be_unreadable = subjects.oldest_backup() > Timestamp::EPOCH;
    // The server seals its access log from its first day on.
    let first_day = subjects.sealed().map_or(today, |(first, ..)| Date::from_timestamp(first));
    can_be_unreadable && tested.unwrap_or(first_day).plus(REMINDER_DAYS) <= today
}

/// How many clients' data a step erases at most.
const MAX_ERASED_CLIENTS: usize = 100;
/// How many clients a step looks at, because the log's next entries wait meanwhile.
const MAX_READ_CLIENTS: usize = 10_000;

impl PersonalDataJob {
    /// Replaces table keys, and destroys old wrapping keys.
    async fn keys(&self, resume_after: &mut String) -> Result<Next, StepError> {
        let now = self.custody.now();
        if self.store.run(move |store| store.private.renew(now)).await? {
            let after = std::mem::take(resume_after);
            match self.store.run(move |store| store.private.rewrap(&after)).await? {
                Some(next) => *resume_after = next,
                None => self.store.run(|store| store.private.forget_old()).await?,
            }
            return Ok(Next::Continue);
        }
        let tested = Tray(self.store.directory.clone()).get(TESTED_BACKUP)?;
        let tested =
            tested.map(|day| day.trim().parse::<Date>().map_err(StoreError::from)).transpose()?;
        let recorded_day =
            Date::from_timestamp(self.custody.read(|state| state.subjects.oldest_backup()));
        let destroyed =
            self.store.run(move |store| store.private.destroy_old(tested, recorded_day, now));
        if let Some(day) = destroyed.await? {
            let oldest_backup = day.start();
            // Recorded afterwards, so that the log never calls a backup unreadable that isn't. After a crash in
            // between, the next step destroys the same keys again, which is harmless.
            let (_, signed) = self.custody.unsigned()?;
            let destroyed = BackupKeyDestroyed { oldest_backup, signed };
            self.custody.record_subject(Command::DestroyKey(destroyed)).await?;
            return Ok(Next::Continue);
        }
        let today = Date::from_timestamp(now);
        let is_due = self.custody.read(|state| is_backup_test_due(&state.subjects, tested, today));
        let wait = if is_due {
            StateReason::new(reasons::backup_test_due()).alert(Role::Compliance)
        } else {
            StateReason::new(reasons::awaiting_backup_key_rotation())
        };
        Ok(Next::Wait(wait.until(now.plus_seconds(DAY_S))))
    }

    /// Looks at the next clients in the order in which they left. Returns those whose data is due, and the last one
    /// that it looked at, if any.
    fn due(
        &self,
        last: Option<(ClientId, Timestamp)>,
    ) -> (Vec<Due>, Option<(ClientId, Timestamp)>) {
        let now = self.custody.now();
        self.custody.read(|state| {
            let mut due = Vec::new();
            let mut seen = None;
            for (client, left) in state.clients.closed_by(now, last).take(MAX_READ_CLIENTS) {
                seen = Some((client, left));
                let kept = kept_until(state, left);
                if !purposes_due(state, client.into(), &kept, now).is_empty() {
                    due.push(Due { client, kept });
                }
                if due.len() == MAX_ERASED_CLIENTS {
                    break;
                }
            }
            (due, seen)
        })
    }

    /// Erases the data of the next clients whose time is over.
    async fn retention(
        &self,
        resume_after: &mut Option<(ClientId, Timestamp)>,
    ) -> Result<Next, StepError> {
        let last = resume_after.take();
        if last.is_none() {
            self.repeat_erasures().await?;
        }
        let (due, last) = self.due(last);
        if last.is_none() {
            let tomorrow = self.custody.now().plus_seconds(DAY_S);
            return Ok(Next::Wait(
                StateReason::new(reasons::awaiting_retention_check()).until(tomorrow),
            ));
        }
        for Due { client, kept } in due {
            let own = SubjectId::from(client);
            let mut is_done = true;
            let mut subjects =
                self.store.run(move |store| store.private.subjects_of(client)).await?;
            subjects.retain(|subject| *subject != own);
            for subject in subjects {
                is_done &= self.expire(subject, &kept).await?;
            }
            // The client comes last, because the log then records that all is done. The job would
            // never revisit a party
            // related to the client whose data officers have ordered to keep.
            if is_done {
                self.expire(own, &kept).await?;
            }
        }
        *resume_after = last;
        Ok(Next::Continue)
    }

    /// Erases again what the log says was erased in the last week. The log can have recorded an erasure although the
    /// call failed here, and then the data was never erased.
    async fn repeat_erasures(&self) -> Result<(), StepError> {
        let week_ago = self.custody.now().micros().saturating_sub(7 * DAY_S * 1_000_000);
        let recent: Vec<_> = self.custody.read(|state| {
            state.subjects.erased().filter(|(.., at)| at.micros() > week_ago).collect()
        });
        self.erase_here(recent).await
    }

    async fn erase_here(&self, erasures: Vec<Erasure>) -> Result<(), StepError> {
        for (subject, purpose, at) in erasures {
            self.store.run(move |store| store.private.erase(subject, purpose, at)).await?;
        }
        Ok(())
    }

    /// Erases what of a subject's data is due. Returns `false` if officers have ordered to keep it.
    async fn expire(
        &self,
        subject: SubjectId,
        kept: &BTreeMap<Purpose, Timestamp>,
    ) -> Result<bool, StepError> {
        let now = self.custody.now();
        let purposes = self.custody.read(|state| purposes_due(state, subject, kept, now));
        if purposes.is_empty() {
            return Ok(true);
        }
        self.erase(subject, &purposes, ErasureReason::Expired).await
    }

    /// Erases a subject's data for these purposes. Returns `false` if officers have ordered to keep it.
    async fn erase(
        &self,
        subject: SubjectId,
        purposes: &BTreeSet<Purpose>,
        reason: ErasureReason,
    ) -> Result<bool, StepError> {
        let now = self.custody.now();
        if self.store.run(move |store| must_be_kept(&store.private, subject, now)).await? {
            return Ok(false);
        }
        let (_, signed) = self.custody.unsigned()?;
        let final_by = self.store.run(move |store| Ok(store.private.final_by(now))).await?;
        let signed = ServiceAccountSignature { at: now, ..signed };
        let erased = Erased { subject, purposes: purposes.clone(), reason, final_by, signed };
        // First in the log, so that a crash or a restore can't bring the data back.
        self.custody.record_subject(Command::Erase(erased)).await?;
        self.erase_here(purposes.iter().map(|purpose| (subject, *purpose, now)).collect()).await?;
        Ok(true)
    }

    /// Seals the next day of the access log that is over, whether or not anything happened.
    async fn access_log(&self) -> Result<Next, StepError> {
        let now = self.custody.now();
        let (day, previous_root) = match self.custody.read(|state| state.subjects.sealed()) {
            Some((_, until, root)) => (Date::from_timestamp(until), root),
            None => (Date::from_timestamp(now).minus(1), Digest::default()),
        };
        let until = day.plus(1).start();
        if until > now {
            return Ok(Next::Wait(
                StateReason::new(reasons::awaiting_access_log_seal()).until(until),
            ));
        }
        let root = self.store.run(move |store| store.end_day(day, previous_root, now)).await?;
        // After a crash here, the next step computes the same root, because a day ends only once.
        let (_, signed) = self.custody.unsigned()?;
        let sealed = AccessLogSealed { until, root, signed };
        self.custody.record_subject(Command::Seal(sealed)).await?;
        Ok(Next::Continue)
    }

    /// Erases at once what no law demands to keep, and has the rest noted.
    async fn requests(&self) -> Result<Next, StepError> {
        let requests = self.store.tray(ERASURE_REQUESTS);
        let Some(subject) = requests.items::<SubjectId>()?.pop() else { return Ok(Next::Done) };
        let law = Label::try_from(requests.get(subject)?.unwrap_or_default());
        let law = law.map_err(StepError::failed)?;
        if let Some(client) = self.store.run(move |store| store.private.client_of(subject)).await? {
            self.erase(subject, &[Purpose::Contact].into(), ErasureReason::Requested).await?;
            let until = self
                .custody
                .read(|state| kept_until(state, left_at(state, client)?).into_values().max());
            let (_, signed) = self.custody.unsigned()?;
            let deferred = ErasureDeferred { subject, until, law, signed };
            self.custody.record_subject(Command::DeferErasure(deferred)).await?;
        }
        // Last, so that a crash repeats the request instead of losing it.
        requests.remove(subject)?;
        Ok(Next::Continue)
    }
}

/// Whether officers have ordered to keep the subject's data for longer, or that of the client whom it is about.
fn must_be_kept(
    private_store: &Store,
    subject: SubjectId,
    now: Timestamp,
) -> Result<bool, StoreError> {
    let client = private_store.client_of(subject)?.map(SubjectId::from);
    for subject in client.into_iter().chain([subject]) {
        let holds =
            private_store.contents::<Hold>(subject, Purpose::Identity, GENERAL, Kind::Hold)?;
        if holds.iter().any(|(.., hold)| hold.until > now) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Job for PersonalDataJob {
    const NAME: &'static str = "personal_data";
    /// A token or Vault may have hundreds of old keys.
    const STEP_TIMEOUT: Duration = Duration::from_mins(10);
    type Item = Task;
    type Scratch = RetentionProgress;

    fn items(&self) -> Vec<Task> {
        vec![Task::Keys, Task::Retention, Task::Requests, Task::AccessLog]
    }

    fn woken_by(&self, _: Wakeup) -> Vec<Task> {
        Vec::new()
    }

    async fn step(&self, task: &Task, progress: &mut RetentionProgress) -> Result<Next, StepError> {
        match task {
            Task::Keys => self.keys(&mut progress.row).await,
            Task::Retention => self.retention(&mut progress.client).await,
            Task::Requests => self.requests().await,
            Task::AccessLog => self.access_log().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        access_log::tests::test_stores,
        private::{Person, Record},
    };
    use strongroom_domain::{Aggregate as _, Bytes, UserId};
    use uuid::Uuid;

    /// With a token or Vault, the log says on the first day already that older backups can't be opened.
    #[test]
    fn the_first_backup_test_is_due_after_three_weeks() {
        let first_day = Date::from_timestamp("2026-12-20T12:00:00.000000Z".parse().unwrap());
        let at = first_day.start();
        let signed = ServiceAccountSignature {
            service_account: UserId(Uuid::nil()),
            at,
            signature: Bytes(Vec::new()),
        };
        let mut subjects = DataSubjects::default();
        let mut record = |command| {
            for event in subjects.decide(command).unwrap() {
                subjects.evolve(&event, at).unwrap();
            }
            subjects.clone()
        };
        let root = Digest::default();
        let with_passphrase =
            record(Command::Seal(AccessLogSealed { until: at, root, signed: signed.clone() }));
        let oldest_backup = first_day.minus(30).start();
        let with_token = record(Command::DestroyKey(BackupKeyDestroyed { oldest_backup, signed }));
        let is_due = |subjects, tested: Option<u64>, days| {
            let tested = tested.map(|days| first_day.plus(days));
            is_backup_test_due(subjects, tested, first_day.plus(days))
        };
        assert!(!is_due(&with_token, None, 0));
        assert!(!is_due(&with_token, None, 20));
        assert!(is_due(&with_token, None, 21));
        assert!(!is_due(&with_token, Some(14), 34));
        assert!(is_due(&with_token, Some(14), 35));
        assert!(!is_due(&with_passphrase, None, 100));
    }

    /// Messages about a client's payments belong to other subjects.
    #[test]
    fn an_order_to_keep_data_covers_what_is_around_the_client() {
        let directory = tempfile::tempdir().unwrap();
        let (private_store, _, now) = test_stores(directory.path());
        let client = ClientId(Uuid::from_u128(5));
        let payee = SubjectId(Uuid::from_u128(6));
        let record =
            Record::json(payee, Purpose::TravelRule, Kind::Person, now, &Person::default())
                .unwrap();
        private_store.add(client, &record, now).unwrap();
        assert_eq!(must_be_kept(&private_store, payee, now), Ok(false));
        let legal_hold = Hold { law: "a court order".to_owned(), until: now.plus_seconds(1) };
        let record =
            Record::json(client.into(), Purpose::Identity, Kind::Hold, now, &legal_hold).unwrap();
        private_store.add(client, &record, now).unwrap();
        assert_eq!(must_be_kept(&private_store, payee, now), Ok(true));
        assert_eq!(must_be_kept(&private_store, payee, now.plus_seconds(1)), Ok(false));
    }
}
