//! Erased data is unrecoverable, even from backups. Backups still contain it, but its keys are
//! encrypted by a wrapping key in the HSM. Once that key is destroyed, the backup can't be
//! decrypted.
//!
//! `Token` is an in-memory HSM. `renew` runs the weekly key rotation, and `add(store, n, …)` stores
//! a name for data subject `n`.

use crate::{Token, add, back_up, client, day, names, open, person, renew, subject};
use std::{fs, path::Path};
use strongroom_compliance::private::{
    Disclosure, GENERAL, Hold, Kind, Recipient, Record, StoreError,
};
use strongroom_domain::{Date, Timestamp, data_subjects::Purpose};
use uuid::Uuid;

/// A name that is stored and erased. The tests then search for it.
const CANARY: &str = "Eulalia Canary-Quartermaine";

fn has(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}

/// Fails if any file under `directory` contains `text`.
fn is_nowhere(directory: &Path, text: &str) {
    for file in fs::read_dir(directory).unwrap().flatten() {
        if file.path().is_dir() {
            is_nowhere(&file.path(), text);
        } else {
            assert!(!has(&fs::read(file.path()).unwrap(), text), "{}", file.path().display());
        }
    }
}

#[test]
fn erased_data_is_in_no_file_or_readable_backup() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let live = home.path().join("live");
    let backup = home.path().join("backup");
    fs::create_dir(&live).unwrap();
    let store = open(&live, &token, Vec::new());
    let commitment = add(&store, 1, Purpose::Identity, CANARY);
    add(&store, 2, Purpose::Identity, "John Roe");
    back_up(&live, &backup);
    assert_eq!(names(&open(&backup, &token, Vec::new()), 1, Purpose::Identity), [CANARY]);
    store.erase(subject(1), Purpose::Identity, day(1)).unwrap();
    assert_eq!(store.find(commitment), Ok(None));
    assert_eq!(names(&store, 1, Purpose::Identity), [""; 0]);
    renew(&store, day(7)).unwrap();
    // A backup under the new key was tested.
    let tested = store.day().unwrap();
    let oldest =
        store.destroy_old(Some(tested), Date::from_timestamp(Timestamp::EPOCH), day(8)).unwrap();
    assert_eq!(oldest, Some(tested));
    is_nowhere(home.path(), CANARY);
    let old = open(&backup, &token, Vec::new());
    let refused = old.records(subject(1), Purpose::Identity);
    assert!(matches!(refused, Err(StoreError::Unavailable(_))), "{refused:?}");
    assert_eq!(names(&store, 2, Purpose::Identity), ["John Roe"]);
}

#[test]
fn records_that_were_filed_under_a_payment_are_found_and_erased() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let store = open(home.path(), &token, Vec::new());
    let record = add(&store, 1, Purpose::TravelRule, CANARY);
    let payment = Uuid::from_u128(5);
    let counts = || {
        [GENERAL, payment]
            .map(|topic| store.records_about(subject(1), Purpose::TravelRule, topic).unwrap().len())
    };
    assert_eq!(counts(), [1, 0]);
    for _ in 0..2 {
        store.file(subject(1), Purpose::TravelRule, &[record], payment).unwrap();
        assert_eq!((counts(), store.topic_of(record)), ([0, 1], Ok(Some(payment))));
    }
    assert!(store.find(record).unwrap().is_some());
    assert_eq!(names(&store, 1, Purpose::TravelRule), [CANARY]);
    store.erase(subject(1), Purpose::TravelRule, day(1)).unwrap();
    assert_eq!((counts(), store.topic_of(record)), ([0, 0], Ok(None)));
}

#[test]
fn erasures_are_repeated_after_a_restore_before_any_reading() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let live = home.path().join("live");
    let backup = home.path().join("backup");
    fs::create_dir(&live).unwrap();
    let store = open(&live, &token, Vec::new());
    for purpose in [Purpose::Identity, Purpose::Contact, Purpose::Case] {
        add(&store, 1, purpose, CANARY);
    }
    back_up(&live, &backup);
    let erased = vec![(subject(1), Purpose::Identity, day(1))];
    let restored = open(&backup, &token, erased.clone());
    for gone in [Purpose::Identity, Purpose::Case] {
        assert_eq!(names(&restored, 1, gone), [""; 0], "the log can't say that there was a case");
    }
    assert_eq!(names(&restored, 1, Purpose::Contact), [CANARY]);
    // The client comes back. Repeating the old erasure leaves the new data alone.
    restored.add(client(1), &person(1, Purpose::Identity, "Back Again"), day(2)).unwrap();
    drop(restored);
    let again = open(&backup, &token, erased);
    assert_eq!(names(&again, 1, Purpose::Identity), ["Back Again"]);
}

#[test]
fn old_wrapping_keys_are_destroyed_within_thirty_days() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let store = open(home.path(), &token, Vec::new());
    add(&store, 1, Purpose::Identity, "Jane Doe");
    let mut oldest_backup = Date::from_timestamp(Timestamp::EPOCH);
    for today in 0..=60 {
        renew(&store, day(today)).unwrap();
        let destroyed = store.destroy_old(None, oldest_backup, day(today)).unwrap();
        oldest_backup = destroyed.unwrap_or(oldest_backup);
        let oldest: Date = token.names()[0].parse().unwrap();
        assert!(
            oldest.plus(30) >= Date::from_timestamp(day(today)),
            "{oldest} is left on day {today}"
        );
    }
    assert_eq!(names(&store, 1, Purpose::Identity), ["Jane Doe"]);
    // One for each of the last weeks.
    assert!((4..=6).contains(&token.names().len()), "{:?}", token.names());
}

/// The job runs once a day at any hour, so its last run before the deadline can be almost a day
/// earlier.
#[test]
fn an_erasure_is_final_by_the_time_that_was_promised() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let store = open(home.path(), &token, Vec::new());
    add(&store, 1, Purpose::Identity, CANARY);
    let first_key = store.day().unwrap();
    let final_by = store.final_by(first_key.start()).unwrap();
    let last_run = Date::from_timestamp(final_by).minus(1).start();
    renew(&store, last_run).unwrap();
    store.destroy_old(None, Date::from_timestamp(Timestamp::EPOCH), last_run).unwrap();
    assert!(!token.names().contains(&first_key.to_string()), "{:?}", token.names());
}

/// A restored database doesn't list the keys that were created after its backup.
#[test]
fn wrapping_keys_that_the_database_forgot_are_destroyed_too() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let live = home.path().join("live");
    let backup = home.path().join("backup");
    fs::create_dir(&live).unwrap();
    let store = open(&live, &token, Vec::new());
    add(&store, 1, Purpose::Identity, CANARY);
    back_up(&live, &backup);
    renew(&store, day(7)).unwrap();
    let forgotten = store.day().unwrap().to_string();
    let restored = open(&backup, &token, Vec::new());
    renew(&restored, day(9)).unwrap();
    let newest = restored.day().unwrap();
    restored.destroy_old(Some(newest), Date::from_timestamp(Timestamp::EPOCH), day(9)).unwrap();
    assert!(!token.names().contains(&forgotten), "{:?}", token.names());
    assert_eq!(names(&restored, 1, Purpose::Identity), [CANARY]);
}

/// The data subject also learns who else received the data.
#[test]
fn a_subject_gets_all_data_except_cases() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let store = open(home.path(), &token, Vec::new());
    let record = add(&store, 1, Purpose::Identity, CANARY);
    add(&store, 1, Purpose::Case, "a suspicion");
    let directory = home.path().join("auditor");
    let out = home.path().join("subject");
    let records = [record].into();
    let to = Recipient { to: "the auditor", reason: "the yearly audit", is_secret: false };
    store.disclose(&records, to, &directory, day(1)).unwrap();
    let secret = Recipient { to: "the police", reason: "an investigation", is_secret: true };
    store.disclose(&records, secret, &home.path().join("police"), day(1)).unwrap();
    let much_later = day(900);
    let hold = Hold { law: "an order of the prosecutor".to_owned(), until: much_later };
    store
        .add(
            client(1),
            &Record::json(subject(1), Purpose::Identity, Kind::Hold, day(1), &hold).unwrap(),
            day(1),
        )
        .unwrap();
    let reason =
        Record::json(subject(1), Purpose::Identity, Kind::Reason, day(1), &"looks like smurfing")
            .unwrap();
    store.add(client(1), &reason, day(1)).unwrap();
    store.export(subject(1), &[(Purpose::Identity, "5 years".to_owned())].into(), &out).unwrap();
    let exported = fs::read(out.join("subject.json")).unwrap();
    for expected in [CANARY, "the yearly audit", "5 years"] {
        assert!(has(&exported, expected), "{expected}");
    }
    for hidden in ["suspicion", "\"case\"", "police", "prosecutor", "smurfing"] {
        assert!(!has(&exported, hidden), "{hidden}");
    }
    // The auditor can compute the commitment.
    let bytes = fs::read(directory.join(record.to_string())).unwrap();
    assert_eq!(strongroom_eventlog::record_commitment(&bytes), record);
    let records = store.records(subject(1), Purpose::Identity).unwrap();
    let disclosure =
        records.iter().find(|(_, record)| record.head.kind == Kind::Disclosure).unwrap();
    assert_eq!(disclosure.1.read::<Disclosure>().unwrap().record, record);
}

/// An attacker who reads the database sees the same rows, regardless of what is known about a data
/// subject.
#[test]
fn the_database_does_not_show_whether_there_is_a_case() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let store = open(home.path(), &token, Vec::new());
    add(&store, 1, Purpose::Identity, "Jane Doe");
    add(&store, 2, Purpose::Case, "Jane Doe");
    let mut tables = crate::tables(home.path());
    let keys = tables.list("key", "", 10).unwrap();
    assert!(keys.len() == 2 && keys[0].1.len() == keys[1].1.len());
    for (name, _) in tables.list("record", "", 10).unwrap() {
        assert!(Purpose::ALL.iter().all(|purpose| !name.contains(purpose.name())), "{name}");
    }
}
