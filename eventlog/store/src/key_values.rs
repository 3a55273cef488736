//! A key-value store for server state that is kept outside the event log, such as sessions and API
//! tokens.
//!
//! Writes are atomic compare-and-swap operations, so several processes can use the store
//! concurrently. Nothing is cached, so each of them sees a change immediately. The SQLite and
//! PostgreSQL backends share the SQL in this module.

use async_trait::async_trait;
use uuid::Uuid;

use crate::sql::integer;

// The statements for both databases. For SQLite, `$1` is rewritten to `?1`.
pub(crate) const GET: &str = "SELECT key, version, value FROM key_values WHERE key = $1";
pub(crate) const LIST: &str =
    "SELECT key, version, value FROM key_values WHERE key >= $1 AND key < $2 ORDER BY key";

// These take the fields of a `KeyValueChange` as parameters, in order. They affect no row if the
// value has changed since it was read.
const CREATE: &str = "INSERT INTO key_values (key, version, value) VALUES ($1, $3, $4)
    ON CONFLICT DO NOTHING";
const REPLACE: &str = "UPDATE key_values SET version = $3, value = $4
    WHERE key = $1 AND version = $2";
const DELETE: &str = "DELETE FROM key_values WHERE key = $1 AND version = $2";
/// A no-op update that checks the version and locks the row until the transaction ends.
const KEEP: &str = "UPDATE key_values SET version = $2 WHERE key = $1 AND version = $2";

/// The key-value store could not be read or written. Retry later.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the server's state can't be read or written now: {0}")]
pub struct KeyValuesError(pub(crate) String);

/// A table of values with unique keys, such as `session/0f3a…`.
#[async_trait]
pub trait KeyValues: Send + Sync {
    /// Returns the value stored under `key`, if there is one.
    async fn get(&self, key: &str) -> Result<Option<StoredValue>, KeyValuesError>;

    /// Returns all values whose keys begin with `prefix`, sorted by key.
    async fn list(&self, prefix: &str) -> Result<Vec<StoredValue>, KeyValuesError>;

    /// Applies all changes atomically and durably.
    ///
    /// Returns `false` and changes nothing if another writer has modified one of the values since
    /// it was read. The caller must then read again and retry.
    async fn write(&self, changes: Vec<KeyValueChange>) -> Result<bool, KeyValuesError>;

    /// Returns the version of the database, such as `15.8`.
    async fn database_version(&self) -> Result<String, KeyValuesError>;
}

/// A value with the version at which it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredValue {
    /// The value's unique key.
    pub key: String,
    /// The stored bytes.
    pub value: Vec<u8>,
    /// Changes with every write.
    pub(crate) version: i64,
}

/// A conditional write, which applies only if the value is unchanged since it was read.
#[derive(Debug, Clone)]
pub struct KeyValueChange {
    pub(crate) key: String,
    pub(crate) expected_version: i64,
    /// The version after the change. It is random, so that a value that is deleted and recreated
    /// doesn't repeat a version (the ABA problem).
    pub(crate) version: i64,
    pub(crate) value: Vec<u8>,
    pub(crate) statement: &'static str,
}

impl KeyValueChange {
    /// Creates a value, provided that the key doesn't exist yet.
    pub fn create(key: String, value: Vec<u8>) -> Self {
        Self::new(CREATE, key, 0, value)
    }

    /// Replaces `stored` with `value`.
    pub fn replace(stored: &StoredValue, value: Vec<u8>) -> Self {
        Self::new(REPLACE, stored.key.clone(), stored.version, value)
    }

    /// Deletes `stored`.
    pub fn delete(stored: &StoredValue) -> Self {
        Self::new(DELETE, stored.key.clone(), stored.version, Vec::new())
    }

    /// Leaves `stored` as it is, but makes the other changes in the write conditional on it being
    /// unmodified.
    pub fn keep(stored: &StoredValue) -> Self {
        Self::new(KEEP, stored.key.clone(), stored.version, Vec::new())
    }

    fn new(statement: &'static str, key: String, expected_version: i64, value: Vec<u8>) -> Self {
        let (random_bits, _) = Uuid::new_v4().as_u64_pair();
        // Drop one bit, because the databases store signed integers.
        Self { key, expected_version, version: integer(random_bits >> 1), value, statement }
    }
}

/// Sorts changes by key, so that concurrent writers lock rows in the same order and can't deadlock.
/// Rejects duplicate keys.
pub(crate) fn sorted(
    mut changes: Vec<KeyValueChange>,
) -> Result<Vec<KeyValueChange>, KeyValuesError> {
    changes.sort_by(|left, right| left.key.cmp(&right.key));
    // A second change to the same key would always fail its version check.
    let is_twice = |pair: &[KeyValueChange]| matches!(pair, [left, right] if left.key == right.key);
    if changes.windows(2).any(is_twice) {
        return Err(KeyValuesError("one write changes a value twice".to_owned()));
    }
    Ok(changes)
}

/// Returns the exclusive upper bound of the keys that begin with `prefix`. Both databases compare
/// bytewise, and no character sorts after `char::MAX`.
pub(crate) fn end(prefix: &str) -> String {
    format!("{prefix}{}", char::MAX)
}
