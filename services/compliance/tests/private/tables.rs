//! One conformance suite for every database backend of the private store's key-value storage.

use strongroom_compliance::private::{Swap, Tables, open_tables};
use strongroom_store::LogLocation;
use strongroom_store_testkit::postgres::Cluster;

fn rows(tables: &mut dyn Tables, after: &str, limit: usize) -> Vec<String> {
    tables.list("a", after, limit).unwrap().into_iter().map(|(key, _)| key).collect()
}

/// Checks the contract of [`Tables`].
fn keeps_its_promises(place: &LogLocation) {
    let mut tables = open_tables(place).unwrap();
    let add = |key: &str| Swap::add(key.to_owned(), key.as_bytes().to_vec());
    let additions = ["a/1", "a/2/x", "a/B", "a/b", "a0", "a-/1", "b/1"].map(add);
    assert!(tables.swap(&additions).unwrap());
    assert_eq!(rows(tables.as_mut(), "", 10), ["a/1", "a/2/x", "a/B", "a/b"]);
    assert_eq!(rows(tables.as_mut(), "a/1", 2), ["a/2/x", "a/B"]);
    // One row doesn't have the expected value, so none is changed.
    let wrong = Swap { key: "a/b".to_owned(), from: Some(vec![1]), to: None };
    let remove = |key: &str| Swap::remove((key.to_owned(), key.as_bytes().to_vec()));
    assert!(!tables.swap(&[remove("a/1"), wrong]).unwrap());
    assert!(!tables.swap(&[add("new"), add("a/1")]).unwrap());
    assert_eq!(tables.get("new").unwrap(), None);
    let kept = Swap::keep("a/B", b"a/B".to_vec());
    let changed =
        Swap { key: "a/b".to_owned(), from: Some(b"a/b".to_vec()), to: Some(vec![0; 70_000]) };
    assert!(tables.swap(&[remove("a/1"), kept, changed]).unwrap());
    drop(tables);
    let mut tables = open_tables(place).unwrap();
    assert_eq!(rows(tables.as_mut(), "", 10), ["a/2/x", "a/B", "a/b"]);
    assert_eq!(tables.get("a/b").unwrap().unwrap().len(), 70_000);
    // Another process has changed the row meanwhile.
    let mut other = open_tables(place).unwrap();
    assert!(other.swap(&[remove("a/B")]).unwrap());
    assert!(!tables.swap(&[remove("a/B")]).unwrap());
    // A later release has changed the format.
    assert!(tables.swap(&[add("format")]).unwrap());
    assert!(open_tables(place).err().unwrap().to_string().contains("a newer release"));
}

#[test]
fn sqlite_changes_all_rows_or_none() {
    let directory = tempfile::tempdir().unwrap();
    keeps_its_promises(&LogLocation::Sqlite(directory.path().join("private.db")));
}

#[test]
#[ignore = "needs postgres"]
fn postgres_changes_all_rows_or_none() {
    let cluster = Cluster::start();
    keeps_its_promises(&cluster.database().parse().unwrap());
}
