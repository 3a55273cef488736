//! Tests of the private store: erased data is unrecoverable, even from backups, and all other data
//! stays readable after any failure.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "clippy takes the parts of an integration test for product code"
)]

mod erasure;
mod faults;
mod orders;
mod tables;

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};
use strongroom_compliance::private::{
    Erasure, Kind, Person, Record, Store, StoreError, Tables, open_tables,
};
use strongroom_domain::{ClientId, Digest, SubjectId, Timestamp, data_subjects::Purpose};
use strongroom_secrets::{DataKey, DisposableKeys, KekKind, KeyEncryption, Secret, WrapError};
use strongroom_store::LogLocation;
use uuid::Uuid;

/// An HSM whose keys are in memory, so that they can be destroyed. It can be disconnected.
#[derive(Clone, Default)]
struct Token {
    keys: Arc<Mutex<BTreeMap<String, Arc<DataKey>>>>,
    is_away: Arc<AtomicBool>,
}

struct OneKey(Token, String);

impl Token {
    fn key_of(&self, name: &str) -> Result<Arc<DataKey>, WrapError> {
        self.check()?;
        let key = self.keys.lock().unwrap().get(name).cloned();
        key.ok_or_else(|| WrapError::Unavailable(format!("the token has no key {name}")))
    }

    fn check(&self) -> Result<(), WrapError> {
        if self.is_away.load(Ordering::SeqCst) {
            return Err(WrapError::Unavailable("the token is unplugged".to_owned()));
        }
        Ok(())
    }

    fn unplug(&self, is_away: bool) {
        self.is_away.store(is_away, Ordering::SeqCst);
    }

    fn names(&self) -> Vec<String> {
        self.keys.lock().unwrap().keys().cloned().collect()
    }
}

impl KeyEncryption for OneKey {
    fn kind(&self) -> KekKind {
        KekKind::Hsm
    }

    fn id(&self) -> [u8; 8] {
        [1; 8]
    }

    fn describe(&self) -> String {
        format!("the key {}", self.1)
    }

    fn wrap(&self, purpose: &[u8], key: &Secret) -> Result<Vec<u8>, WrapError> {
        Ok(self.0.key_of(&self.1)?.encrypt(purpose, key.expose()).unwrap())
    }

    fn unwrap_key(&self, purpose: &[u8], wrapped: &[u8]) -> Result<Secret, WrapError> {
        let opened = self.0.key_of(&self.1)?.decrypt(purpose, wrapped);
        opened.ok_or_else(|| WrapError::Refused("another key encrypted it".to_owned()))
    }
}

impl DisposableKeys for Token {
    fn key(&self, name: &str) -> Arc<dyn KeyEncryption> {
        Arc::new(OneKey(self.clone(), name.to_owned()))
    }

    fn create(&self, name: &str) -> Result<(), WrapError> {
        self.check()?;
        let new = || Arc::new(DataKey::random());
        self.keys.lock().unwrap().entry(name.to_owned()).or_insert_with(new);
        Ok(())
    }

    fn destroy(&self, name: &str) -> Result<(), WrapError> {
        self.check()?;
        self.keys.lock().unwrap().remove(name);
        Ok(())
    }

    fn can_destroy(&self) -> bool {
        true
    }
}

fn day(number: u64) -> Timestamp {
    let start: Timestamp = "2026-11-01T12:00:00.000000Z".parse().unwrap();
    start.plus_seconds(number * 86_400)
}

fn client(n: u128) -> ClientId {
    ClientId(Uuid::from_u128(n))
}

fn subject(n: u128) -> SubjectId {
    client(n).into()
}

fn tables(directory: &Path) -> Box<dyn Tables> {
    open_tables(&LogLocation::Sqlite(directory.join("private.db"))).unwrap()
}

fn open(directory: &Path, token: &Token, erased: Vec<Erasure>) -> Store {
    Store::open(tables(directory), Arc::new(token.clone()), erased, day(0))
}

fn person(n: u128, purpose: Purpose, name: &str) -> Record {
    let person = Person { names: vec![name.to_owned()], born: Some(1970), ..Person::default() };
    Record::json(subject(n), purpose, Kind::Person, day(0), &person).unwrap()
}

fn add(store: &Store, n: u128, purpose: Purpose, name: &str) -> Digest {
    store.add(client(n), &person(n, purpose, name), day(0)).unwrap()
}

fn names(store: &Store, n: u128, purpose: Purpose) -> Vec<String> {
    let records = store.records(subject(n), purpose).unwrap();
    let persons = records.iter().filter(|(_, record)| record.head.kind == Kind::Person);
    persons.flat_map(|(_, record)| record.read::<Person>().unwrap().names).collect()
}

/// Copies the database with its write-ahead log, as backup software does.
fn back_up(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in fs::read_dir(from).unwrap().flatten() {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

/// Rotates the table key if it is a week old, as the weekly job does. Old wrapping keys are kept.
fn renew(store: &Store, now: Timestamp) -> Result<(), StoreError> {
    if store.renew(now)? {
        let mut place = String::new();
        while let Some(next) = store.rewrap(&place)? {
            place = next;
        }
        store.forget_old()?;
    }
    Ok(())
}
