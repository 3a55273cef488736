//! Measures two of the compliance server's jobs with a million data subjects (the persons whose
//! data it stores): screening their names against the new entries of a sanctions list, and the
//! weekly re-encryption of their keys. No time is asserted.
//!
//! `cargo bench -p strongroom-compliance --bench persons`. `BENCH_DIR` is the directory for the database, and
//! `BENCH_PARTS=100` means a hundredth of the data subjects.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "it reports on standard output")]

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Instant, SystemTime},
};
use strongroom_compliance::{
    compare_next,
    private::{Kind, Person, Record, Store, open_tables},
};
use strongroom_domain::{ClientId, Digest, Timestamp, data_subjects::Purpose, policy::Label};
use strongroom_sanctions::{Entry, File, SanctionedNames};
use strongroom_secrets::{Secret, WrappingPassphrase};
use strongroom_store::LogLocation;
use uuid::Uuid;

const PERSONS: u128 = 1_000_000;
const FIRSTS: &str = "Anna Thomas Maria James Sofia Peter Julia Michael Laura Daniel";
/// One name more than `FIRSTS`, so that cycling through both lists yields every pair.
const LASTS: &str =
    "Schmidt Taylor Rossi Dubois Novak Jensen Garcia Moreau Fischer Walker Kowalski";
/// Each pair of these is a fictional listed name.
const LISTED_FIRSTS: &str =
    "Abd al-Karim,Jose Luis,Viktor,Muhammad Yusuf,Chol Su,Ana,Dr. Samir,Goran,Omar,Luz Elena";
const LISTED_LASTS: &str =
    "AL-TIJRIBI,VARGOLA PRUEBAS,OBRAZTSOV,MITHALI,SIHEOM,DE MUESTRA,NAMUNA,UZORIC,MFANO,EJEMPLO";
/// The number of new names on the sanctions list.
const NEW: usize = 100;
const WEEK_S: u64 = 7 * 86_400;
/// The similarity to a listed name, in percent, from which a name needs human review.
const NAMES_AT: u8 = 92;

fn timed(what: &str, work: impl FnOnce()) {
    let began = Instant::now();
    work();
    println!("{what}: {:.1} s", began.elapsed().as_secs_f64());
}

fn fill(store: &Store, count: u128, now: Timestamp) {
    let names = FIRSTS.split(' ').cycle().zip(LASTS.split(' ').cycle());
    for (n, (first, last)) in (1..=count).zip(names) {
        let client = ClientId(Uuid::from_u128(n));
        let names = vec![format!("{last}, {first}")];
        let person = Person { names, born: Some(1970), ..Person::default() };
        let record =
            Record::json(client.into(), Purpose::Identity, Kind::Person, now, &person).unwrap();
        store.add(client, &record, now).unwrap();
    }
}

fn compare(store: &Store) {
    let listed = LISTED_LASTS
        .split(',')
        .flat_map(|last| LISTED_FIRSTS.split(',').map(move |first| format!("{last}, {first}")));
    let entry = |name: String| Entry { names: vec![name], ..Entry::default() };
    let entries = listed.take(NEW).map(entry).collect();
    let names =
        SanctionedNames::from_file(&File { sha256: Digest::ZERO, published: None, entries });
    let list = Label::try_from("ofac-sdn".to_owned()).unwrap();
    let mut after = None;
    let mut like = 0;
    loop {
        let (until, matches) = compare_next(store, after, &list, &names, NAMES_AT).unwrap();
        like += matches.len();
        if until.is_none() {
            break;
        }
        after = until;
    }
    println!("{like} names need a look");
}

fn change_keys(store: &Store, now: Timestamp) {
    assert!(store.renew(now).unwrap(), "the keys are a week old");
    let mut place = String::new();
    while let Some(next) = store.rewrap(&place).unwrap() {
        place = next;
    }
    store.forget_old().unwrap();
}

fn main() {
    let parts: u128 = std::env::var("BENCH_PARTS").map_or(1, |parts| parts.parse().unwrap());
    let directory = std::env::var_os("BENCH_DIR").map_or_else(std::env::temp_dir, PathBuf::from);
    let directory = tempfile::tempdir_in(directory).unwrap();
    let count = PERSONS / parts;
    let now: Timestamp = SystemTime::now().into();
    let tables = open_tables(&LogLocation::Sqlite(directory.path().join("private.db"))).unwrap();
    let wrapping = Arc::new(WrappingPassphrase::new(Secret::new(b"a passphrase".to_vec())));
    let store = Store::open(tables, wrapping, Vec::new(), now);
    timed(&format!("{count} data subjects are stored"), || fill(&store, count, now));
    timed(&format!("all are compared with {NEW} new names"), || compare(&store));
    timed("their keys are encrypted again", || change_keys(&store, now.plus_seconds(WEEK_S)));
}
