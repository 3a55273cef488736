//! Enforces data retention: rotates the private store's encryption keys weekly, and erases personal
//! data when its retention period ends or its subject requests it. It also *seals* each day's
//! access log, by recording its hash in the event log.

use crate::{
    ComplianceStore, CustodyClient,
    names::rules,
    private::{Erasure, GENERAL, Hold, Kind, Store, StoreError},
    reasons,
    store::FileQueue,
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
    data_subjects::{
        AccessLogSealed, BackupKeyDestroyed, Command, DataSubjects, Erased, ErasureDeferred,
        ErasureReason, Purpose,
    },
    governance::{Role, ServiceAccountSignature},
    policy::Label,
};
use strongroom_worker::{Job, Log as _, Next, StateReason, StepError, Wakeup};

const DAY_S: u64 = 86_400;
/// A year in seconds, with a quarter of a leap day.
const YEAR_S: u64 = 31_557_600;
/// The number of days without a tested backup after which an alert opens.
const REMINDER_DAYS: u64 = 21;
/// The file that holds the date of the latest key under which a restored backup was verified.
const TESTED_BACKUP: &str = "tested-backup";
/// The directory of pending erasure requests.
const ERASURE_REQUESTS: &str = "erasure-requests";

/// The job that rotates keys, erases personal data and seals the access log.
pub struct PersonalDataJob {
    /// Provides the retention rules, and records erasures and seals in the log.
    pub custody: CustodyClient,
    /// Holds the personal data and pending erasure requests.
    pub store: ComplianceStore,
}

/// A recurring task of [`PersonalDataJob`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Task {
    /// Rotates table keys and destroys old wrapping keys.
    Keys,
    /// Erases the data of offboarded clients whose retention period has ended.
    Retention,
    /// Fulfills erasure requests, except for data that the law requires to be retained.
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

/// Notifies the running server that a restored backup was fully verified. `day` is the date of its
/// table key.
pub(crate) fn backup_was_tested(directory: &Path, day: Date) -> Result<(), StoreError> {
    FileQueue(directory.to_owned()).put(TESTED_BACKUP, day)
}

/// Queues an erasure request, which the running server processes within a minute. `law` is the
/// legal basis for retaining part of the data, such as `AMLR 77`.
pub(crate) fn request_erasure(
    store: &ComplianceStore,
    subject: SubjectId,
    law: &Label,
) -> Result<(), StoreError> {
    store.queue(ERASURE_REQUESTS).put(subject, law)
}

/// Returns the end of each purpose's retention period for a client offboarded at `left`. It is
/// empty if the policy has no compliance rules.
pub(crate) fn kept_until(state: &State, left: Timestamp) -> BTreeMap<Purpose, Timestamp> {
    let Some(rules) = rules(state) else { return BTreeMap::new() };
    let seconds = |purpose| u64::from(rules.keep_years.for_purpose(purpose)).saturating_mul(YEAR_S);
    Purpose::ALL.map(|purpose| (purpose, left.plus_seconds(seconds(purpose)))).into()
}

/// Returns when a client was offboarded, or `None` if they haven't been.
pub(crate) fn left_at(state: &State, client: ClientId) -> Option<Timestamp> {
    let ClientStatus::Closed { since } = state.clients.status(client)? else { return None };
    Some(*since)
}

/// The cursors from which the tasks of [`PersonalDataJob`] resume. After an error, a task starts
/// over.
#[derive(Default)]
pub struct RetentionProgress {
    /// The last row of subject keys that was re-encrypted.
    row: String,
    /// The last client examined, and when they were offboarded.
    client: Option<(ClientId, Timestamp)>,
}

/// A client whose data is due for erasure.
struct Due {
    client: ClientId,
    /// The end of each purpose's retention period.
    kept: BTreeMap<Purpose, Timestamp>,
}

/// Returns the purposes whose retention period has ended and that haven't been erased since.
fn purposes_due(
    state: &State,
    subject: SubjectId,
    kept: &BTreeMap<Purpose, Timestamp>,
    now: Timestamp,
) -> BTreeSet<Purpose> {
    let is_due = |(purpose, until): &(&Purpose, &Timestamp)| {
        let erased = state.subjects.erased_at(subject, **purpose);
        // The log never records a case's erasure, which happens together with the identity's.
        **purpose != Purpose::Case && **until <= now && erased.is_none_or(|at| at < **until)
    };
    kept.iter().filter(is_due).map(|(purpose, _)| *purpose).collect()
}

/// Returns `true` if a restore test is due. `tested` is the date of the latest key under which a
/// backup was verified.
fn is_backup_test_due(subjects: &DataSubjects, tested: Option<Date>, today: Date) -> bool {
    // Without an HSM or Vault, no key is ever destroyed. All backups then stay readable, and no
    // reminder is needed.
    let can_be_unreadable = subjects.oldest_backup() > Timestamp::EPOCH;
    // The first seal of the access log marks the server's first day.
    let first_day = subjects.sealed().map_or(today, |(first, ..)| Date::from_timestamp(first));
    can_be_unreadable && tested.unwrap_or(first_day).plus(REMINDER_DAYS) <= today
}

/// The maximum number of clients erased in one step.
const MAX_ERASED_CLIENTS: usize = 100;
/// The maximum number of clients examined in one step, because the scan blocks new log entries.
const MAX_READ_CLIENTS: usize = 10_000;

impl PersonalDataJob {
    /// Rotates table keys and destroys old wrapping keys.
    async fn keys(&self, resume_after: &mut String) -> Result<Next, StepError> {
        let now = self.custody.now();
        // A clock that is far ahead would destroy the keys of all backups. Signers vouch for the log's
        // time, which the seal of the access log advances at least daily.
        let bounded = now.min(self.custody.read(|state| state.time).plus_seconds(DAY_S));
        if self.store.run(move |store| store.private.renew(bounded)).await? {
            let after = std::mem::take(resume_after);
            match self.store.run(move |store| store.private.rewrap(&after)).await? {
                Some(next) => *resume_after = next,
                None => self.store.run(|store| store.private.forget_old()).await?,
            }
            return Ok(Next::Continue);
        }
        let tested = FileQueue(self.store.directory.clone()).get(TESTED_BACKUP)?;
        let tested =
            tested.map(|day| day.trim().parse::<Date>().map_err(StoreError::from)).transpose()?;
        let recorded_day =
            Date::from_timestamp(self.custody.read(|state| state.subjects.oldest_backup()));
        let destroyed =
            self.store.run(move |store| store.private.destroy_old(tested, recorded_day, bounded));
        if let Some(day) = destroyed.await? {
            let oldest_backup = day.start();
            // Recorded afterwards, so that the log never claims that a readable backup is
            // unreadable. After a crash in between, the next step harmlessly destroys the same keys
            // again.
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

    /// Scans the next batch of clients in offboarding order. Returns those whose data is due, and
    /// the last one scanned, if any.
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

    /// Erases the data of the next batch of clients whose retention period has ended.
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
            // Erase the client last, because the log then marks the work as done. Otherwise the job
            // would never revisit a related party that is under a legal hold.
            if is_done {
                self.expire(own, &kept).await?;
            }
        }
        *resume_after = last;
        Ok(Next::Continue)
    }

    /// Reapplies the last week's erasures. The log may have recorded one even though the call
    /// failed here, in which case the data was never erased.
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

    /// Erases a subject's expired data. Returns `false` if it is under a legal hold.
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

    /// Erases a subject's data for these purposes. Returns `false` if it is under a legal hold.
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
        // Record it in the log first, so that neither a crash nor a restore can bring the data
        // back.
        self.custody.record_subject(Command::Erase(erased)).await?;
        self.erase_here(purposes.iter().map(|purpose| (subject, *purpose, now)).collect()).await?;
        Ok(true)
    }

    /// Seals the next completed day of the access log, even if it had no activity.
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
        // After a crash here, the next step computes the same root, because a day is closed only
        // once.
        let (_, signed) = self.custody.unsigned()?;
        let sealed = AccessLogSealed { until, root, signed };
        self.custody.record_subject(Command::Seal(sealed)).await?;
        Ok(Next::Continue)
    }

    /// Processes one erasure request: erases what no law requires to be retained, and records a
    /// deferral for the rest.
    async fn requests(&self) -> Result<Next, StepError> {
        let requests = self.store.queue(ERASURE_REQUESTS);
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
        // Dequeue last, so that a crash repeats the request rather than losing it.
        requests.remove(subject)?;
        Ok(Next::Continue)
    }
}

/// Returns `true` if the subject, or the client it belongs to, is under a legal hold.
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
    /// An HSM or Vault may have hundreds of old keys to destroy.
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

    /// With an HSM or Vault, the log records from the first day that older backups are unreadable.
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
        let with_hsm = record(Command::DestroyKey(BackupKeyDestroyed { oldest_backup, signed }));
        let is_due = |subjects, tested: Option<u64>, days| {
            let tested = tested.map(|days| first_day.plus(days));
            is_backup_test_due(subjects, tested, first_day.plus(days))
        };
        assert!(!is_due(&with_hsm, None, 0));
        assert!(!is_due(&with_hsm, None, 20));
        assert!(is_due(&with_hsm, None, 21));
        assert!(!is_due(&with_hsm, Some(14), 34));
        assert!(is_due(&with_hsm, Some(14), 35));
        assert!(!is_due(&with_passphrase, None, 100));
    }

    /// A legal hold on a client also covers related data subjects, such as payees, because the
    /// messages about the client's payments are stored under them.
    #[test]
    fn a_legal_hold_on_a_client_covers_related_subjects() {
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
