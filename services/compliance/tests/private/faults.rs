//! Simulates a power failure at every step of an erasure and of the weekly key rotation: each round
//! lets one more database write succeed, and then redoes everything after a restart. Other tests
//! disconnect the HSM, or run two processes concurrently.
//!
//! `Token` is an in-memory HSM, and `renew` runs the key rotation.

use crate::{Token, add, back_up, day, names, open, renew, subject, tables};
use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering},
};
use strongroom_compliance::private::{Row, Store, StoreError, Swap, Tables};
use strongroom_domain::data_subjects::Purpose;
use strongroom_testkit::repetitions;

/// The number of data subjects, which exceeds what one batch of changes covers.
const SUBJECTS: u128 = 300;
/// The subject whose identity is erased.
const ERASED: u128 = 7;

/// A database that becomes unavailable after some writes, as in a power failure.
struct Failing {
    tables: Box<dyn Tables>,
    /// The number of writes that will still succeed. Negative after the failure.
    left: Arc<AtomicI64>,
    /// Whether the last change still takes effect, and only its response is lost.
    is_lost: bool,
}

fn failed<T>() -> Result<T, StoreError> {
    Err(StoreError::Unavailable("the power failed".to_owned()))
}

impl Tables for Failing {
    fn get(&mut self, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        if self.left.load(Ordering::SeqCst) < 0 { failed() } else { self.tables.get(key) }
    }

    fn list(&mut self, directory: &str, after: &str, limit: usize) -> Result<Vec<Row>, StoreError> {
        if self.left.load(Ordering::SeqCst) < 0 {
            return failed();
        }
        self.tables.list(directory, after, limit)
    }

    fn swap(&mut self, changes: &[Swap]) -> Result<bool, StoreError> {
        match self.left.fetch_sub(1, Ordering::SeqCst) {
            1.. => self.tables.swap(changes),
            0 if self.is_lost => {
                self.tables.swap(changes)?;
                failed()
            }
            _ => failed(),
        }
    }
}

/// Erases a data subject, and rotates the keys.
fn run_retention(store: &Store) -> Result<(), StoreError> {
    store.erase(subject(ERASED), Purpose::Identity, day(1))?;
    renew(store, day(8))
}

#[test]
#[ignore = "exhaustive"]
fn a_power_failure_neither_loses_data_nor_undoes_an_erasure() {
    let before = tempfile::tempdir().unwrap();
    let token = Token::default();
    let store = open(before.path(), &token, Vec::new());
    for n in 1..=SUBJECTS {
        add(&store, n, Purpose::Identity, &format!("Person {n}"));
    }
    drop(store);
    // A change whose response is lost leaves the same data as a failure before the next change.
    for is_lost in repetitions::part_or_all(vec![true], vec![false, true]) {
        for step in 0.. {
            let home = tempfile::tempdir().unwrap();
            back_up(before.path(), home.path());
            let left = Arc::new(AtomicI64::new(step));
            let failing = Failing { tables: tables(home.path()), left: Arc::clone(&left), is_lost };
            let store = Store::open(Box::new(failing), Arc::new(token.clone()), Vec::new(), day(0));
            let done = run_retention(&store);
            drop(store);
            let store = open(home.path(), &token, Vec::new());
            run_retention(&store).unwrap();
            for n in 1..=SUBJECTS {
                let expected = if n == ERASED { vec![] } else { vec![format!("Person {n}")] };
                assert_eq!(names(&store, n, Purpose::Identity), expected, "step {step}");
            }
            assert_eq!(store.check(), Ok(300));
            if done.is_ok() {
                assert!(step > 3, "nothing failed");
                break;
            }
        }
    }
}

/// While the HSM is unplugged, the key rotation fails but reads still work. The rotation resumes
/// later.
#[test]
fn data_can_be_read_while_the_token_is_away() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let store = open(home.path(), &token, Vec::new());
    add(&store, 1, Purpose::Identity, "Jane Doe");
    token.unplug(true);
    assert!(matches!(renew(&store, day(8)), Err(StoreError::Unavailable(_))));
    assert_eq!(names(&store, 1, Purpose::Identity), ["Jane Doe"]);
    // After a restart, nothing can be read without the HSM.
    drop(store);
    let store = open(home.path(), &token, Vec::new());
    let refused = store.records(subject(1), Purpose::Identity);
    assert!(matches!(refused, Err(StoreError::Unavailable(_))), "{refused:?}");
    token.unplug(false);
    renew(&store, day(8)).unwrap();
    assert_eq!(names(&store, 1, Purpose::Identity), ["Jane Doe"]);
}

#[test]
fn two_processes_can_change_the_store_while_its_keys_change() {
    let home = tempfile::tempdir().unwrap();
    let token = Token::default();
    let server = open(home.path(), &token, vec![]);
    let command = open(home.path(), &token, vec![]);
    add(&server, 1, Purpose::Identity, "First");
    add(&command, 2, Purpose::Identity, "Second");
    renew(&server, day(8)).unwrap();
    // This process still has the old table key.
    add(&command, 1, Purpose::Contact, "Third");
    add(&command, 3, Purpose::Identity, "Fourth");
    assert_eq!(names(&server, 1, Purpose::Contact), ["Third"]);
    assert_eq!(names(&server, 3, Purpose::Identity), ["Fourth"]);
    assert_eq!(server.check(), Ok(3));
}
