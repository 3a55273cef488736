//! What the log's servers remember besides it, such as sessions and tokens. On PostgreSQL they share it, so what one
//! server revokes or uses up no other accepts. Each value is JSON, encrypted with the servers' passphrase, and can't be
//! moved to another key.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use rand::{RngCore as _, rngs::OsRng};
use serde::{Serialize, de::DeserializeOwned};
use strongroom_secrets::{SealError, Sealer, Secret};
use strongroom_store::{
    KeyValueChange, KeyValues, KeyValuesError, LogLocation, OpenError, StoreOptions, StoredValue,
};
use strongroom_worker::StepError;
use zeroize::Zeroizing;

/// The extension of the file after its values were moved to PostgreSQL.
pub const MOVED_EXTENSION: &str = "moved";
const SECRET_BYTES: usize = 32;
/// The keys of secrets begin with it.
const SECRET_PREFIX: &str = "secret/";

#[derive(Debug, thiserror::Error)]
pub enum StateError {
    #[error("can't open the server's state: {0}")]
    Open(#[from] OpenError),
    /// Unavailable.
    #[error(transparent)]
    KeyValues(#[from] KeyValuesError),
    /// Corrupt, or written by a server with another data directory.
    #[error("the server's state: {0}")]
    Seal(#[from] SealError),
    /// Corrupt.
    #[error("the server's state is corrupt at {key}: {source}")]
    Corrupt { key: String, source: serde_json::Error },
    /// Another server has begun a new state before this one could move its own to PostgreSQL.
    #[error(
        "{file} has passkeys, tokens and invitations that the database lacks, because another server was started first: \
         stop all servers, empty strongroom_state.key_values in the database, and start this server before the others"
    )]
    StartedSecond { file: String },
}

/// Clones share the same state.
#[derive(Clone)]
pub struct ServerState {
    values: Arc<dyn KeyValues>,
    sealer: Arc<Sealer>,
}

/// A value as it was read.
pub struct LoadedValue<T> {
    pub value: T,
    stored: StoredValue,
}

impl<T> LoadedValue<T> {
    pub fn key(&self) -> &str {
        &self.stored.key
    }

    pub fn delete(&self) -> KeyValueChange {
        KeyValueChange::delete(&self.stored)
    }

    /// Changes nothing, but the changes beside it are made only if no other writer has changed this
    /// value.
    pub fn keep(&self) -> KeyValueChange {
        KeyValueChange::keep(&self.stored)
    }
}

impl ServerState {
    /// The log must have been opened before. `file` is used if it isn't on PostgreSQL.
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

    /// Opens `state.db` in a directory, for a service that writes no event log and has no standby.
    pub async fn in_directory(directory: &Path, sealer: Arc<Sealer>) -> Result<Self, StateError> {
        // The location only selects SQLite: `log.db` is never opened.
        let location = LogLocation::Sqlite(directory.join("log.db"));
        Self::open(&location, &StoreOptions::default(), &directory.join("state.db"), sealer).await
    }

    /// Takes over what the server kept in a file before its log was moved to PostgreSQL. Otherwise used invitations would
    /// work again. Values that are there already stay, because another server may have changed them since.
    /// The file is renamed last, so after a crash the next start does all of this again.
    async fn adopt(&self, file: &Path) -> Result<(), StateError> {
        let old = LogLocation::Sqlite(file.to_owned());
        let old = old.key_values(&StoreOptions::default(), file).await?;
        // Passkeys can't be used with another secret for names.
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

    /// Returns all values as they are at one moment, still encrypted.
    pub async fn export(&self) -> Result<Vec<StoredValue>, StateError> {
        Ok(self.values.list("").await?)
    }

    /// Replaces all values with those of an [export](Self::export), all at once.
    pub async fn mirror(&self, source: &[StoredValue]) -> Result<(), StateError> {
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

    /// Adds the values of `backup` that this state lacks, all at once. Returns `false` and changes nothing if a server has
    /// used this state, because it may have revoked some of them.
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

    pub async fn get<T: DeserializeOwned>(
        &self,
        key: &str,
    ) -> Result<Option<LoadedValue<T>>, StateError> {
        self.values.get(key).await?.map(|stored| self.decrypt(stored)).transpose()
    }

    /// Returns the default if nothing is stored.
    pub async fn get_or_default<T: DeserializeOwned + Default>(
        &self,
        key: &str,
    ) -> Result<T, StateError> {
        Ok(self.get(key).await?.map(|loaded| loaded.value).unwrap_or_default())
    }

    /// Changes a value or its default, unless `change` fails. It runs again if another writer was
    /// faster.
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
            let mut value = loaded.as_ref().map(|loaded| loaded.value.clone()).unwrap_or_default();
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

    /// Creates a value, unless there is one with this key.
    pub fn create(&self, key: &str, value: &impl Serialize) -> Result<KeyValueChange, StateError> {
        Ok(KeyValueChange::create(key.to_owned(), self.encrypt(key, value)?))
    }

    /// Stores a value in place of `loaded`, unless another writer has changed or created it since
    /// it was read.
    pub fn store<T: Serialize>(
        &self,
        key: &str,
        loaded: Option<&LoadedValue<T>>,
        value: &T,
    ) -> Result<KeyValueChange, StateError> {
        let Some(loaded) = loaded else { return self.create(key, value) };
        Ok(KeyValueChange::replace(&loaded.stored, self.encrypt(key, value)?))
    }

    /// Makes all changes durably, or none. `false`: another writer has changed one of the values
    /// since it was read, so read again and decide anew.
    pub async fn write(&self, changes: Vec<KeyValueChange>) -> Result<bool, StateError> {
        Ok(self.values.write(changes).await?)
    }

    /// Stores a value, whatever was there before.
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

    /// Whether no server has ever used it. Commands may have stored something already.
    pub async fn is_new(&self) -> Result<bool, StateError> {
        Ok(self.values.list(SECRET_PREFIX).await?.is_empty())
    }

    /// 32 random bytes that only the log's servers know. The first call creates them.
    pub async fn secret(&self, name: &str) -> Result<Secret, StateError> {
        let key = format!("{SECRET_PREFIX}{name}");
        loop {
            if let Some(stored) = self.values.get(&key).await? {
                return Ok(self.sealer.open_sealed(&context(&key), &stored.value)?);
            }
            let mut secret = Secret::zeroed(SECRET_BYTES);
            OsRng.fill_bytes(secret.expose_mut());
            let sealed = self.sealer.seal(&context(&key), secret.expose())?;
            // If another server was faster, the next turn finds its secret.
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

    /// A standby took the empty database for a lost state, and began a new one.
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
