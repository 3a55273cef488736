//! Server state that lives outside the event log, such as sessions and API tokens.
//!
//! On PostgreSQL, all servers of a log share it, so a credential that one server revokes or
//! consumes is rejected by the others too. Each value is JSON, encrypted with the servers'
//! passphrase and bound to its key.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use rand::{RngCore as _, rngs::OsRng};
use serde::{Serialize, de::DeserializeOwned};
use strongroom_secrets::{SealError, Sealer, Secret};
use strongroom_store::{
    KeyValueChange, KeyValues, KeyValuesError, LogLocation, OpenError, StoreOptions, StoredValue,
};
use strongroom_worker::StepError;
use zeroize::Zeroizing;

/// The extension that the SQLite state file gets once its values have been migrated to PostgreSQL.
pub const MOVED_EXTENSION: &str = "moved";
const SECRET_BYTES: usize = 32;
/// The key prefix of the values that [`ServerState::secret`] creates.
const SECRET_PREFIX: &str = "secret/";

/// Why the server state couldn't be opened, read or written.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum StateError {
    /// The database couldn't be opened, or the migrated file couldn't be renamed.
    #[error("can't open the server's state: {0}")]
    Open(#[from] OpenError),
    /// The database is unavailable.
    #[error(transparent)]
    KeyValues(#[from] KeyValuesError),
    /// A value can't be decrypted: it is corrupt, or was written by a server with another data
    /// directory.
    #[error("the server's state: {0}")]
    Seal(#[from] SealError),
    /// The value at `key` couldn't be converted from or to JSON, for the reason in `source`.
    #[error("the server's state is corrupt at {key}: {source}")]
    Corrupt { key: String, source: serde_json::Error },
    /// Another server initialized a new state before this one could migrate its `file` to
    /// PostgreSQL.
    #[error(
        "{file} has passkeys, tokens and invitations that the database lacks, because another server was started first: \
         stop all servers, empty strongroom_state.key_values in the database, and start this server before the others"
    )]
    StartedSecond { file: String },
}

/// An encrypted key-value store with optimistic concurrency control. Clones share the same state.
#[derive(Clone)]
pub struct ServerState {
    values: Arc<dyn KeyValues>,
    sealer: Arc<Sealer>,
}

/// A decrypted value, along with the stored version on which later writes are conditional.
pub struct LoadedValue<T> {
    /// The value at the time it was read.
    pub value: T,
    stored: StoredValue,
}

impl<T> LoadedValue<T> {
    /// Returns the key under which the value is stored.
    pub fn key(&self) -> &str {
        &self.stored.key
    }

    /// Returns a change that deletes the value, provided that no other writer has modified it.
    pub fn delete(&self) -> KeyValueChange {
        KeyValueChange::delete(&self.stored)
    }

    /// Returns a no-op change that makes the other changes in its [write](ServerState::write)
    /// conditional on this value being unmodified.
    pub fn keep(&self) -> KeyValueChange {
        KeyValueChange::keep(&self.stored)
    }
}

impl ServerState {
    /// Opens the state that belongs to `log`, which must already have been opened.
    ///
    /// The state is stored in `file` unless the log is on PostgreSQL, in which case an existing
    /// `file` is migrated there.
    pub async fn open(
        log: &LogLocation,
        options: &StoreOptions,
        file: &Path,
        sealer: Arc<Sealer>,
    ) -> Result<Self, StateError> {
        let values = log.key_values(options, file).await?;
        let state = Self { values, sealer };
        if matches!(log, LogLocation::Postgres(_)) && file.exists() {
            state.adopt(file).await?;
        }
        Ok(state)
    }

    /// Opens the state that the active server of a PostgreSQL `log` uses, without migrating a file
    /// into it. Returns `None` on other backends, where each server has its own.
    pub async fn open_shared(
        log: &LogLocation,
        options: &StoreOptions,
        sealer: Arc<Sealer>,
    ) -> Result<Option<Self>, StateError> {
        if !matches!(log, LogLocation::Postgres(_)) {
            return Ok(None);
        }
        // PostgreSQL needs no file.
        Ok(Some(Self { values: log.key_values(options, Path::new("")).await?, sealer }))
    }

    /// Opens `state.db` in a directory, for a service that writes no event log and has no standby.
    pub async fn in_directory(directory: &Path, sealer: Arc<Sealer>) -> Result<Self, StateError> {
        // The location only selects SQLite: `log.db` is never opened.
        let location = LogLocation::Sqlite(directory.join("log.db"));
        Self::open(&location, &StoreOptions::default(), &directory.join("state.db"), sealer).await
    }

    /// Migrates the state that the server kept in `file` before its log moved to PostgreSQL.
    /// Otherwise, used invitations would become valid again.
    ///
    /// Existing values win, because another server may have changed them since. The file is renamed
    /// last, so after a crash the next start repeats the migration.
    async fn adopt(&self, file: &Path) -> Result<(), StateError> {
        let old = LogLocation::Sqlite(file.to_owned());
        let old = old.key_values(&StoreOptions::default(), file).await?;
        // Passkeys depend on the server's secret `names`, and stop working if it changes. So the
        // file's secrets must not differ from those in the database.
        for secret in old.list(SECRET_PREFIX).await? {
            let existing = self.values.get(&secret.key).await?;
            if existing.is_some_and(|existing| existing.value != secret.value) {
                return Err(StateError::StartedSecond { file: file.display().to_string() });
            }
        }
        for stored in old.list("").await? {
            self.values.write(vec![KeyValueChange::create(stored.key, stored.value)]).await?;
        }
        // Closed first, so that the renamed file is complete.
        drop(old);
        let renamed = std::fs::rename(file, file.with_extension(MOVED_EXTENSION));
        Ok(renamed.map_err(|error| OpenError::Unavailable(error.to_string()))?)
    }

    /// Returns the version of the database that stores the state.
    pub async fn database_version(&self) -> Result<String, StateError> {
        Ok(self.values.database_version().await?)
    }

    /// Returns a consistent snapshot of all values, still encrypted.
    pub async fn export(&self) -> Result<Vec<StoredValue>, StateError> {
        Ok(self.values.list("").await?)
    }

    /// Atomically replaces all values with those of an [export](Self::export).
    pub async fn replace_all(&self, source: &[StoredValue]) -> Result<(), StateError> {
        loop {
            let old = self.values.list("").await?.into_iter();
            let mut old: BTreeMap<_, _> = old.map(|stored| (stored.key.clone(), stored)).collect();
            let mut changes = Vec::new();
            for stored in source.iter().cloned() {
                match old.remove(&stored.key) {
                    None => changes.push(KeyValueChange::create(stored.key, stored.value)),
                    Some(before) if before.value == stored.value => {}
                    Some(before) => changes.push(KeyValueChange::replace(&before, stored.value)),
                }
            }
            changes.extend(old.values().map(KeyValueChange::delete));
            if self.write(changes).await? {
                return Ok(());
            }
        }
    }

    /// Atomically adds the values from `backup` that this state lacks. Returns `false` and changes
    /// nothing if a server has already used this state, because it may have revoked some of them.
    pub async fn fill_if_new(&self, backup: &Self) -> Result<bool, StateError> {
        while self.is_new().await? {
            let mut changes = Vec::new();
            for stored in backup.values.list("").await? {
                if self.values.get(&stored.key).await?.is_none() {
                    changes.push(KeyValueChange::create(stored.key, stored.value));
                }
            }
            if self.write(changes).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads and decrypts the value at `key`, if there is one.
    pub async fn get<T: DeserializeOwned>(
        &self,
        key: &str,
    ) -> Result<Option<LoadedValue<T>>, StateError> {
        self.values.get(key).await?.map(|stored| self.decrypt(stored)).transpose()
    }

    /// Returns the value at `key`, or `T::default()` if there is none.
    pub async fn get_or_default<T: DeserializeOwned + Default>(
        &self,
        key: &str,
    ) -> Result<T, StateError> {
        Ok(self.get(key).await?.map_or_default(|loaded| loaded.value))
    }

    /// Applies `change` to the value at `key`, or to its default, and stores the result unless
    /// `change` fails. `change` runs again after a conflict with another writer.
    pub async fn change<
        V: Serialize + DeserializeOwned + Default + Clone,
        T,
        E: From<StateError>,
    >(
        &self,
        key: &str,
        mut change: impl FnMut(&mut V) -> Result<T, E>,
    ) -> Result<T, E> {
        loop {
            let loaded = self.get::<V>(key).await?;
            let mut value = loaded.as_ref().map_or_default(|loaded| loaded.value.clone());
            let result = change(&mut value)?;
            if self.write(vec![self.store(key, loaded.as_ref(), &value)?]).await? {
                return Ok(result);
            }
        }
    }

    /// Returns all values whose keys begin with `prefix`, sorted by key.
    pub async fn list<T: DeserializeOwned>(
        &self,
        prefix: &str,
    ) -> Result<Vec<LoadedValue<T>>, StateError> {
        self.values.list(prefix).await?.into_iter().map(|stored| self.decrypt(stored)).collect()
    }

    /// Returns a change that creates a value, provided that `key` doesn't exist yet.
    pub fn create(&self, key: &str, value: &impl Serialize) -> Result<KeyValueChange, StateError> {
        Ok(KeyValueChange::create(key.to_owned(), self.encrypt(key, value)?))
    }

    /// Returns a change that replaces `loaded` with `value`, provided that no other writer has
    /// modified or created the key since it was read.
    pub fn store<T: Serialize>(
        &self,
        key: &str,
        loaded: Option<&LoadedValue<T>>,
        value: &T,
    ) -> Result<KeyValueChange, StateError> {
        let Some(loaded) = loaded else { return self.create(key, value) };
        Ok(KeyValueChange::replace(&loaded.stored, self.encrypt(key, value)?))
    }

    /// Applies all changes atomically and durably. Returns `false` if another writer has modified
    /// one of the values since it was read, in which case the caller should reload and retry.
    pub async fn write(&self, changes: Vec<KeyValueChange>) -> Result<bool, StateError> {
        Ok(self.values.write(changes).await?)
    }

    /// Stores a value unconditionally.
    pub async fn put(&self, key: &str, value: &impl Serialize) -> Result<(), StateError> {
        loop {
            let sealed = self.encrypt(key, value)?;
            let change = match self.values.get(key).await? {
                Some(stored) => KeyValueChange::replace(&stored, sealed),
                None => KeyValueChange::create(key.to_owned(), sealed),
            };
            if self.write(vec![change]).await? {
                return Ok(());
            }
        }
    }

    /// Returns whether no server has ever used this state. CLI commands may already have stored
    /// values.
    pub async fn is_new(&self) -> Result<bool, StateError> {
        Ok(self.values.list(SECRET_PREFIX).await?.is_empty())
    }

    /// Returns the 32-byte random secret called `name`, which only the log's servers know. The
    /// first call creates it.
    pub async fn secret(&self, name: &str) -> Result<Secret, StateError> {
        let key = format!("{SECRET_PREFIX}{name}");
        loop {
            if let Some(stored) = self.values.get(&key).await? {
                return Ok(self.sealer.open_sealed(&context(&key), &stored.value)?);
            }
            let mut secret = Secret::zeroed(SECRET_BYTES);
            OsRng.fill_bytes(secret.expose_mut());
            let sealed = self.sealer.seal(&context(&key), secret.expose())?;
            // If another server won the race, the next iteration reads its secret.
            self.write(vec![KeyValueChange::create(key.clone(), sealed)]).await?;
        }
    }

    fn decrypt<T: DeserializeOwned>(
        &self,
        stored: StoredValue,
    ) -> Result<LoadedValue<T>, StateError> {
        let json = self.sealer.open_sealed(&context(&stored.key), &stored.value)?;
        match serde_json::from_slice(json.expose()) {
            Ok(value) => Ok(LoadedValue { value, stored }),
            Err(source) => Err(StateError::Corrupt { key: stored.key, source }),
        }
    }

    fn encrypt(&self, key: &str, value: &impl Serialize) -> Result<Vec<u8>, StateError> {
        let corrupt = |source| StateError::Corrupt { key: key.to_owned(), source };
        let json = Zeroizing::new(serde_json::to_vec(value).map_err(corrupt)?);
        Ok(self.sealer.seal(&context(key), &json)?)
    }
}

fn context(key: &str) -> String {
    format!("strongroom/state/v1/{key}")
}

impl From<StateError> for StepError {
    fn from(error: StateError) -> Self {
        match error {
            StateError::Open(_) | StateError::KeyValues(_) => Self::unavailable(error),
            StateError::Seal(_) | StateError::Corrupt { .. } | StateError::StartedSecond { .. } => {
                Self::failed(error)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use super::*;

    /// Deriving a key from a passphrase is slow.
    static SEALER: LazyLock<Arc<Sealer>> = LazyLock::new(|| {
        let directory = tempfile::tempdir().unwrap();
        Arc::new(Sealer::create(directory.path(), &Secret::new(b"passphrase".to_vec())).unwrap())
    });

    async fn open(directory: &Path) -> ServerState {
        ServerState::in_directory(directory, Arc::clone(&SEALER)).await.unwrap()
    }

    /// A standby mistook the empty database for lost state, and initialized a new one.
    #[tokio::test]
    async fn an_old_state_is_not_mixed_with_a_new_one() {
        let directories = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let file = directories[0].path().join("state.db");
        let old = open(directories[0].path()).await;
        old.secret("names").await.unwrap();
        old.put("name/ada", &"Ada").await.unwrap();
        drop(old);
        let new = open(directories[1].path()).await;
        new.secret("names").await.unwrap();
        let refused = new.adopt(&file).await;
        assert!(matches!(refused, Err(StateError::StartedSecond { .. })));
        assert!(file.exists() && new.get::<String>("name/ada").await.unwrap().is_none());
        let empty = open(directories[2].path()).await;
        empty.adopt(&file).await.unwrap();
        assert!(!file.exists() && empty.get::<String>("name/ada").await.unwrap().is_some());
    }

    #[tokio::test]
    async fn values_are_encrypted_and_bound_to_their_keys() {
        let directory = tempfile::tempdir().unwrap();
        let state = open(directory.path()).await;
        state.put("name/ada", &"Ada Lovelace").await.unwrap();
        state.put("name/bob", &"Bob").await.unwrap();
        let secret = state.secret("decoys").await.unwrap();
        assert!(state.secret("decoys").await.unwrap() == secret);
        for file in std::fs::read_dir(directory.path()).unwrap() {
            let bytes = std::fs::read(file.unwrap().path()).unwrap();
            let contains = |text: &[u8]| bytes.windows(text.len()).any(|part| part == text);
            assert!(!contains(b"Lovelace") && !contains(secret.expose()));
        }
        let db = rusqlite::Connection::open(directory.path().join("state.db")).unwrap();
        let swap =
            "UPDATE key_values SET value = (SELECT value FROM key_values WHERE key = 'name/bob')
             WHERE key = 'name/ada'";
        db.execute(swap, []).unwrap();
        let ada = state.get::<String>("name/ada").await;
        assert!(matches!(ada, Err(StateError::Seal(_))));
        assert_eq!(state.get::<String>("name/bob").await.unwrap().unwrap().value, "Bob");
    }
}
