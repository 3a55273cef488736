//! Values that servers keep besides the log, such as sessions and tokens. Several processes can use
//! them at once. Nothing is cached, so all of them see a change as soon as it is made.

use uuid::Uuid;

use crate::log::BoxFuture;
use crate::sql::integer;

// The statements of both databases. SQLite gets `?1` for `$1`.
pub(crate) const GET: &str = "SELECT key, version, value FROM key_values WHERE key = $1";
pub(crate) const LIST: &str =
    "SELECT key, version, value FROM key_values WHERE key >= $1 AND key < $2 ORDER BY key";

// These have the parameters of a `Change`, in the order of its fields. They affect no row if the value isn't as it was read.
const CREATE: &str = "INSERT INTO key_values (key, version, value) VALUES ($1, $3, $4)
    ON CONFLICT DO NOTHING";
const REPLACE: &str = "UPDATE key_values SET version = $3, value = $4
    WHERE key = $1 AND version = $2";
const DELETE: &str = "DELETE FROM key_values WHERE key = $1 AND version = $2";
/// Changes nothing, but the row stays locked until all changes are made.
const KEEP: &str = "UPDATE key_values SET version = $2 WHERE key = $1 AND version = $2";

/// Unavailable: try again later.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the server's state can't be read or written now: {0}")]
pub struct KeyValuesError(pub(crate) String);

/// A table of values with unique keys, such as `session/0f3a…`.
pub trait KeyValues: Send + Sync {
    fn get<'a>(
        &'a self,
        key: &'a str,
    ) -> BoxFuture<'a, Result<Option<StoredValue>, KeyValuesError>>;

    /// Returns all values whose keys begin with `prefix`, sorted by key.
    fn list<'a>(
        &'a self,
        prefix: &'a str,
    ) -> BoxFuture<'a, Result<Vec<StoredValue>, KeyValuesError>>;

    /// Makes all changes durably, or none. Returns `false` if somebody has changed one of the values
    /// since it was read. Then the caller must read again and decide anew.
    fn write(&self, changes: Vec<Change>) -> BoxFuture<'_, Result<bool, KeyValuesError>>;
}

/// A value as it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredValue {
    pub key: String,
    pub value: Vec<u8>,
    /// Differs after each change.
    pub(crate) version: i64,
}

/// A change that is made only if the value is still as it was read.
#[derive(Debug, Clone)]
pub struct Change {
    pub(crate) key: String,
    pub(crate) expected_version: i64,
    /// The value's version after the change. It is random, so that a value that was deleted and
    /// created again has another version.
    pub(crate) version: i64,
    pub(crate) value: Vec<u8>,
    pub(crate) statement: &'static str,
}

impl Change {
    /// Creates a value, unless there is one with this key.
    pub fn create(key: String, value: Vec<u8>) -> Self {
        Self::new(CREATE, key, 0, value)
    }

    pub fn replace(stored: &StoredValue, value: Vec<u8>) -> Self {
        Self::new(REPLACE, stored.key.clone(), stored.version, value)
    }

    pub fn delete(stored: &StoredValue) -> Self {
        Self::new(DELETE, stored.key.clone(), stored.version, Vec::new())
    }

    /// Changes nothing, but the other changes are made only if nobody has changed this value.
    pub fn keep(stored: &StoredValue) -> Self {
        Self::new(KEEP, stored.key.clone(), stored.version, Vec::new())
    }

    fn new(statement: &'static str, key: String, expected_version: i64, value: Vec<u8>) -> Self {
        let (random_bits, _) = Uuid::new_v4().as_u64_pair();
        // One bit less, because databases store signed numbers.
        Self { key, expected_version, version: integer(random_bits >> 1), value, statement }
    }
}

/// Sorts changes by key, so that two writers that change the same values can't wait for each other.
pub(crate) fn sorted(mut changes: Vec<Change>) -> Result<Vec<Change>, KeyValuesError> {
    changes.sort_by(|left, right| left.key.cmp(&right.key));
    // The second change of a value would always find another version than it expects.
    let is_twice = |pair: &[Change]| matches!(pair, [left, right] if left.key == right.key);
    if changes.windows(2).any(is_twice) {
        return Err(KeyValuesError("one write changes a value twice".to_owned()));
    }
    Ok(changes)
}

/// The end of the range of keys that begin with `prefix`. Both databases compare bytes, and no
/// character has greater ones than this.
pub(crate) fn end(prefix: &str) -> String {
    format!("{prefix}{}", char::MAX)
}
