//! Conformance tests for [`KeyValues`], a key-value table with optimistic concurrency control. Each
//! database backend runs them. Several servers can share one table, so the tests also race writers
//! on two connections.

use std::sync::Arc;

use strongroom_store::{KeyValueChange, KeyValues, StoredValue};

/// Runs all tests of [`KeyValues`].
///
/// `open` must return a connection to the same table on every call. The suite clears the table
/// first, and leaves some values behind.
pub async fn key_values_suite(open: impl AsyncFn() -> Arc<dyn KeyValues>) {
    let values = open().await;
    let other = open().await;
    clear(&*values).await;
    values_are_found_by_key_and_by_prefix(&*values, &*other).await;
    a_batch_of_changes_is_atomic(&*values).await;
    one_of_many_writers_of_a_value_wins(&values, &other).await;
}

async fn clear(values: &dyn KeyValues) {
    let changes = values.list("").await.unwrap().iter().map(KeyValueChange::delete).collect();
    assert!(values.write(changes).await.unwrap());
}

fn create(key: &str, value: &str) -> KeyValueChange {
    KeyValueChange::create(key.to_owned(), value.as_bytes().to_vec())
}

async fn stored(values: &dyn KeyValues, key: &str) -> StoredValue {
    values.get(key).await.unwrap().unwrap()
}

/// Prefixes match exactly and case-sensitively, and writes are visible on the other connection.
async fn values_are_found_by_key_and_by_prefix(values: &dyn KeyValues, other: &dyn KeyValues) {
    let keys = ["user/ada", "user/", "user/züge", "user", "user0", "User/ada"];
    let changes = keys.iter().map(|key| create(key, key)).collect();
    assert!(values.write(changes).await.unwrap());
    assert_eq!(stored(other, "user/züge").await.value, "user/züge".as_bytes());
    assert_eq!(other.get("user/z").await.unwrap(), None);
    let users = other.list("user/").await.unwrap();
    assert!(users.iter().map(|user| user.key.as_str()).eq(["user/", "user/ada", "user/züge"]));
    assert_eq!(other.list("").await.unwrap().len(), keys.len());
}

async fn a_batch_of_changes_is_atomic(values: &dyn KeyValues) {
    assert!(values.write(vec![create("a", "1"), create("b", "1")]).await.unwrap());
    let a = stored(values, "a").await;
    let b = stored(values, "b").await;
    let replace = |stored: &StoredValue| KeyValueChange::replace(stored, b"2".to_vec());
    assert!(values.write(vec![replace(&b), KeyValueChange::keep(&a)]).await.unwrap());
    assert_eq!(stored(values, "a").await, a, "keeping a value doesn't change its version");
    // In each batch the change to `b` conflicts with its current version, so nothing is applied.
    for change in
        [replace(&b), KeyValueChange::delete(&b), KeyValueChange::keep(&b), create("b", "3")]
    {
        let changes = vec![replace(&a), create("c", "1"), change];
        assert!(!values.write(changes).await.unwrap());
        assert_eq!((stored(values, "a").await, values.get("c").await.unwrap()), (a.clone(), None));
        assert_eq!(stored(values, "b").await.value, b"2");
    }
    // A deleted and recreated value has a new version, even with the same content (no ABA problem).
    assert!(values.write(vec![KeyValueChange::delete(&a)]).await.unwrap());
    assert!(values.write(vec![create("a", "1")]).await.unwrap());
    assert!(!values.write(vec![replace(&a)]).await.unwrap());
    // Changing one key twice in a batch is an error, not a conflict.
    assert!(values.write(vec![create("d", "1"), create("d", "2")]).await.is_err());
}

/// Races 20 writers to create, replace and delete one key. Each batch also creates a `winner/`
/// marker, which shows that the losers' batches had no effect.
async fn one_of_many_writers_of_a_value_wins(
    values: &Arc<dyn KeyValues>,
    other: &Arc<dyn KeyValues>,
) {
    let count_winners = async |change: &dyn Fn(usize) -> KeyValueChange| {
        let start = |number| {
            let table = Arc::clone(if number % 2 == 0 { values } else { other });
            let changes = vec![change(number), create(&format!("winner/{number}"), "")];
            tokio::spawn(async move { table.write(changes).await.unwrap() })
        };
        let writers: Vec<_> = (0..20).map(start).collect();
        let mut winners = 0;
        for writer in writers {
            winners += usize::from(writer.await.unwrap());
        }
        let recorded = values.list("winner/").await.unwrap();
        let changes = recorded.iter().map(KeyValueChange::delete).collect();
        assert!(values.write(changes).await.unwrap());
        assert_eq!(recorded.len(), winners);
        winners
    };
    assert_eq!(count_winners(&|number| create("code", &number.to_string())).await, 1);
    let created = stored(&**values, "code").await;
    let replace =
        |number: usize| KeyValueChange::replace(&created, number.to_string().into_bytes());
    assert_eq!(count_winners(&replace).await, 1);
    let replaced = stored(&**values, "code").await;
    assert_eq!(count_winners(&|_| KeyValueChange::delete(&replaced)).await, 1);
}
