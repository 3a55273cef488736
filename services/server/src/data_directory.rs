//! The server's data directory: its encrypted keys and the paths of its files.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use ed25519_dalek::{Signer as _, SigningKey};
use hmac::{Hmac, KeyInit as _, Mac as _};
use ml_dsa::Keypair as _;
use rand::{RngCore as _, rngs::OsRng};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use strongroom_commands::{PortError, checkpoints::CheckpointSigner, signers::HeadSigner};
use strongroom_domain::{
    Bytes, LogId, Refusal, State,
    governance::{ActiveGovernance, TlsPublicKey},
};
use strongroom_eventlog::{LogKeys, LogVerifier, SEED_BYTES, TreeHead};
use strongroom_secrets::{
    DurableFileError, IfExists, SealError, Sealer, Secret, make_private_directory, write_durably,
};
use strongroom_service::clock;
use strongroom_transport::TlsKey;

const LOG_KEY: &str = "log-key.sealed";
const LOG_KEY_CONTEXT: &str = "strongroom/log-key/v1";
const ML_DSA_KEY: &str = "log-key-ml-dsa-44.sealed";
const ML_DSA_KEY_CONTEXT: &str = "strongroom/log-key-ml-dsa-44/v1";
/// The seed of the Ed25519 key with which the server connects to signers and to the Lightning gate.
const TLS_KEY: &str = "server-key.sealed";
const TLS_KEY_CONTEXT: &str = "strongroom/server-tls-key/v1";
const IDENTITY: &str = "server.json";
/// The files that all servers of a log share. The public keys come last, as in `add_keys`.
const KEY_FILES: [&str; 5] = ["seal", LOG_KEY, ML_DSA_KEY, TLS_KEY, IDENTITY];

/// The extensions and names of the files to back up. As an allowlist, it excludes caches and any
/// passphrase file that an operator stored here.
const BACKED_UP_ENDINGS: [&str; 6] = ["seal", "sealed", "json", "pin", "checkpoint", "earlier"];
/// The minimum free disk space for the server to start.
const MIN_FREE_BYTES: usize = 1 << 20;

/// The directory that holds the server's keys, checkpoints, caches and SQLite databases.
#[derive(Clone, Debug)]
pub struct DataDirectory(PathBuf);

/// A running server's exclusive lock on its data directory.
pub(crate) struct DirectoryLock(fs::File);

impl Drop for DirectoryLock {
    /// Closing the file wouldn't release the lock while a forked child still has a copy of it.
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

/// The server's latest public keys, as stored in `server.json`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The log's Ed25519 public key, in hex, for the governance configuration.
    pub log_key: Bytes,
    /// The log's ML-DSA-44 public key, in hex, for the governance configuration.
    pub log_key_ml_dsa_44: Bytes,
    /// The server's Ed25519 TLS key, in hex. Signers and the Lightning gate pin it.
    pub tls_public_key: TlsPublicKey,
}

/// Why a data directory couldn't be created or used.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum DataError {
    /// The operation `step` on `path` failed with `source`.
    #[error("can't {step} {}: {source}", path.display())]
    Io { step: &'static str, path: PathBuf, source: io::Error },
    /// Encryption or decryption failed, for example because the passphrase is wrong.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// A file couldn't be written durably.
    #[error(transparent)]
    Write(#[from] DurableFileError),
    /// Another server is running with this directory.
    #[error("another server is using {}: give each server its own data directory", .0.display())]
    InUse(PathBuf),
    /// An import would replace log keys in this directory that the source lacks.
    #[error(
        "{} has log keys that the source lacks, so nothing was imported: use the directory in \
         which `keys rotate` last ran as the source",
        .0.display()
    )]
    OtherKeys(PathBuf),
    /// The contents of `path` are invalid, for the given `reason`.
    #[error("{} is corrupt: {reason}. Restore the directory from its backup", path.display())]
    Corrupt { path: PathBuf, reason: String },
}

impl DataDirectory {
    /// Creates the directory (mode 0700) with new log keys and a TLS key, encrypted with
    /// `passphrase`.
    ///
    /// A crash leaves a directory that can't be opened. It is safe to delete it and start again,
    /// because its keys aren't in use yet.
    pub fn create(path: &Path, passphrase: &Secret) -> Result<Identity, DataError> {
        let sealer = Sealer::create(path, passphrase)?;
        let no_keys = OpenLogKeys::new(Secret::new(Vec::new()), Secret::new(Vec::new()));
        Self(path.to_owned()).add_keys(&sealer, &no_keys, IfExists::Keep)
    }

    /// Adds new log keys alongside the old ones, and replaces the TLS key. A running server picks
    /// them up at its next start.
    ///
    /// After a crash, the directory still has all old log keys, and either the old or the new TLS
    /// key. It is safe to renew again, because the new keys haven't been published.
    pub fn renew(&self, passphrase: &Secret) -> Result<Identity, DataError> {
        // Without the lock, concurrent renewals would overwrite each other's keys.
        let unlocked = |source| DataError::Io { step: "lock", path: self.0.clone(), source };
        let lock = fs::File::open(&self.0).map_err(unlocked)?;
        lock.lock().map_err(unlocked)?;
        let sealer = self.sealer(passphrase)?;
        let (_, old_keys) = self.keys_with_sealer(&sealer)?;
        self.add_keys(&sealer, &old_keys, IfExists::Replace)
    }

    /// Copies the keys of `source` into this directory, which is created if necessary. Returns
    /// `false` if it already has them. Fails rather than lose a log key.
    ///
    /// After a crash, the directory may mix old and new files. Importing again completes it.
    pub fn import_keys(&self, source: &Self, passphrase: &Secret) -> Result<bool, DataError> {
        make_private_directory(&self.0).map_err(SealError::from)?;
        let mut changed = Vec::new();
        for name in KEY_FILES {
            let (path, content) = (self.0.join(name), read(&source.0.join(name))?);
            if !fs::read(&path).is_ok_and(|own| own == content) {
                changed.push((path, content));
            }
        }
        if changed.is_empty() {
            return Ok(false);
        }
        let _lock = self.lock()?;
        // Decrypt the keys first, so that corrupt ones can't overwrite a good copy.
        let (_, keys) = source.keys(passphrase)?;
        if self.0.join(IDENTITY).exists() && !keys.include(&self.identity()?) {
            return Err(DataError::OtherKeys(self.0.clone()));
        }
        for (path, content) in changed {
            write_durably(&path, &content, IfExists::Replace)?;
        }
        Ok(true)
    }

    /// Generates and stores new keys. The public keys are written last, so that no key is published
    /// before it is durable.
    fn add_keys(
        &self,
        sealer: &Sealer,
        old_keys: &OpenLogKeys,
        existing: IfExists,
    ) -> Result<Identity, DataError> {
        let seal = |name: &str, context: &str, parts: &[&[u8]]| {
            let secret = Secret::new(parts.concat());
            sealer.seal_file(&self.0.join(name), context, secret.expose(), existing)
        };
        let log_key = SigningKey::generate(&mut OsRng);
        seal(LOG_KEY, LOG_KEY_CONTEXT, &[old_keys.ed25519.expose(), log_key.as_bytes()])?;
        let (seed, log_key_ml_dsa_44) = create_ml_dsa_44_key();
        seal(ML_DSA_KEY, ML_DSA_KEY_CONTEXT, &[old_keys.ml_dsa_44.expose(), seed.expose()])?;
        let tls_key = SigningKey::generate(&mut OsRng);
        seal(TLS_KEY, TLS_KEY_CONTEXT, &[tls_key.as_bytes()])?;
        let identity = Identity {
            log_key: Bytes(log_key.verifying_key().to_bytes().to_vec()),
            log_key_ml_dsa_44,
            tls_public_key: TlsPublicKey(tls_key.verifying_key().to_bytes()),
        };
        let file = self.0.join(IDENTITY);
        let json = serde_json::to_vec_pretty(&identity).map_err(|error| DataError::Corrupt {
            path: file.clone(),
            reason: error.to_string(),
        })?;
        write_durably(&file, &json, existing)?;
        Ok(identity)
    }

    /// Opens an existing directory. Needs no passphrase, because it reads only the public keys.
    pub fn open(path: &Path) -> Result<Self, DataError> {
        let directory = Self(path.to_owned());
        directory.identity()?;
        Ok(directory)
    }

    /// Wraps a path without checking it, for a directory that may still be empty, such as a new
    /// backup.
    pub fn at(path: &Path) -> Self {
        Self(path.to_owned())
    }

    /// Reads the server's latest public keys.
    pub fn identity(&self) -> Result<Identity, DataError> {
        let path = self.0.join(IDENTITY);
        let bytes = read(&path)?;
        serde_json::from_slice(&bytes)
            .map_err(|error| DataError::Corrupt { path, reason: error.to_string() })
    }

    /// Fails if the disk is full or read-only, which SQLite would report only as `disk I/O error`.
    pub fn check_room(&self) -> Result<(), DataError> {
        let path = self.0.join("room");
        write_durably(&path, &vec![0; MIN_FREE_BYTES], IfExists::Replace)?;
        fs::remove_file(&path).map_err(|source| DataError::Io { step: "remove", path, source })
    }

    /// Returns the path of the SQLite event log, which is used unless another location is
    /// configured.
    pub fn log(&self) -> PathBuf {
        self.0.join("log.db")
    }

    /// Returns the path of the projections database. It can be deleted while the server is stopped.
    pub fn read_model(&self) -> PathBuf {
        self.0.join("read.db")
    }

    /// Locks the directory's caches against other servers, because the log's own lock doesn't cover a
    /// standby, which writes them too.
    pub(crate) fn lock(&self) -> Result<DirectoryLock, DataError> {
        self.try_lock("server.lock")?.ok_or_else(|| DataError::InUse(self.0.clone()))
    }

    /// Locks the file `name` in the directory. Returns `None` if another process has locked it.
    pub(crate) fn try_lock(&self, name: &str) -> Result<Option<DirectoryLock>, DataError> {
        let path = self.0.join(name);
        let failed = |source| DataError::Io { step: "lock", path: path.clone(), source };
        let file = fs::File::create(&path).map_err(failed)?;
        match file.try_lock() {
            Ok(()) => Ok(Some(DirectoryLock(file))),
            Err(fs::TryLockError::WouldBlock) => Ok(None),
            Err(fs::TryLockError::Error(source)) => Err(failed(source)),
        }
    }

    /// Returns the directory of the state snapshots, which speed up startup. It can be deleted.
    pub fn snapshots(&self) -> PathBuf {
        self.0.join("snapshots")
    }

    /// Returns the path of the state that is kept outside the log, unless the log is on PostgreSQL.
    pub fn state(&self) -> PathBuf {
        self.0.join("state.db")
    }

    /// Returns the path of the latest witnessed checkpoint.
    pub fn checkpoint(&self) -> PathBuf {
        self.0.join("checkpoint")
    }

    /// Returns the path of the webhook outbox database.
    pub fn webhooks(&self) -> PathBuf {
        self.0.join("webhooks.db")
    }

    /// Returns the directory of exported proofs of reserves that the API serves. It has one
    /// numbered subdirectory per proof.
    pub fn reserves(&self) -> PathBuf {
        self.0.join("reserves")
    }

    /// Returns the path of an empty file whose modification time is that of the last completed
    /// backup.
    pub fn last_backup(&self) -> PathBuf {
        self.0.join("last-backup")
    }

    /// Returns the directory where a recovery stages entries until it has compared all copies of the
    /// log. It can be deleted.
    pub fn download(&self) -> PathBuf {
        self.0.join("download")
    }

    /// Returns the path to which a recovery exports the chosen history if the log has another.
    pub fn recovered_log(&self) -> PathBuf {
        self.0.join("recovered.jsonl")
    }

    /// Returns the path of the rollback that the last recovery drafted.
    pub fn rollback_draft(&self) -> PathBuf {
        self.0.join("rollback.draft")
    }

    /// Returns the names and contents of the files that a backup needs besides the log and state:
    /// the keys, pin and checkpoints. Private keys stay encrypted.
    pub fn files_to_back_up(&self) -> Result<BTreeMap<String, Vec<u8>>, DataError> {
        let unreadable = |source| DataError::Io { step: "list", path: self.0.clone(), source };
        let mut files = BTreeMap::new();
        for file in fs::read_dir(&self.0).map_err(unreadable)? {
            let path = file.map_err(unreadable)?.path();
            let Some(name) = path.file_name().and_then(|name| name.to_str()) else { continue };
            let ending = name.rsplit('.').next().unwrap_or(name);
            if BACKED_UP_ENDINGS.contains(&ending) && path.is_file() {
                files.insert(name.to_owned(), read(&path)?);
            }
        }
        Ok(files)
    }

    /// Derives the directory's encryption key from the passphrase. This is deliberately slow, to
    /// resist guessing.
    pub fn sealer(&self, passphrase: &Secret) -> Result<Sealer, DataError> {
        Ok(Sealer::open(&self.0, passphrase)?)
    }

    /// Decrypts the TLS key and the log keys. As slow as [`Self::sealer`].
    pub fn keys(&self, passphrase: &Secret) -> Result<(TlsKey, OpenLogKeys), DataError> {
        self.keys_with_sealer(&self.sealer(passphrase)?)
    }

    /// Like [`Self::keys`], but fast, because it reuses an open sealer.
    pub fn keys_with_sealer(&self, sealer: &Sealer) -> Result<(TlsKey, OpenLogKeys), DataError> {
        let path = self.0.join(TLS_KEY);
        let content = sealer.open_file(&path, TLS_KEY_CONTEXT)?;
        let Ok(seed) = content.expose().try_into() else {
            return Err(DataError::Corrupt { path, reason: "it has no Ed25519 key".to_owned() });
        };
        let ed25519 = sealer.open_file(&self.0.join(LOG_KEY), LOG_KEY_CONTEXT)?;
        let ml_dsa_44 = sealer.open_file(&self.0.join(ML_DSA_KEY), ML_DSA_KEY_CONTEXT)?;
        Ok((TlsKey::from_seed(seed), OpenLogKeys::new(ed25519, ml_dsa_44)))
    }
}

fn read(path: &Path) -> Result<Vec<u8>, DataError> {
    fs::read(path).map_err(|source| DataError::Io { step: "read", path: path.to_owned(), source })
}

/// Generates an ML-DSA-44 key (FIPS 204), and returns its seed and public key.
fn create_ml_dsa_44_key() -> (Secret, Bytes) {
    let mut seed = zeroize::Zeroizing::new([0; 32]);
    OsRng.fill_bytes(seed.as_mut_slice());
    let key = ml_dsa::SigningKey::<ml_dsa::MlDsa44>::from_seed(&(*seed).into());
    (Secret::new(seed.to_vec()), Bytes(key.verifying_key().encode().to_vec()))
}

/// The log's decrypted private keys, which sign checkpoints and derive the secrets for proofs of
/// reserves.
///
/// This holds every key ever generated for the log, and callers select one by its public key in the
/// governance configuration. The server therefore switches to new keys at the entry that activates
/// them, without having to record anything else.
pub struct OpenLogKeys {
    /// The concatenated Ed25519 seeds.
    ed25519: Secret,
    /// The concatenated ML-DSA-44 seeds.
    ml_dsa_44: Secret,
    /// The most recently used keys. They change only when the log gets a new name, after a rollback
    /// or a change of its keys.
    cached_keys: Mutex<Option<Arc<LogKeys>>>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    OpenLogKeys: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// Why the log's signing keys can't be used.
#[derive(Debug, thiserror::Error)]
pub enum LogKeyError {
    /// None of this server's keys matches the public keys in the governance configuration.
    #[error(
        "this server doesn't have the log keys that the governance configuration names: copy them \
         from the data directory in which they were created, and restart the server \
         (docs/operate/server-compromise.md)"
    )]
    Missing,
    /// The log is not initialized, or names invalid keys.
    #[error(transparent)]
    Governance(#[from] Refusal),
    /// HMAC rejected the key. This is a bug, because it accepts keys of any length.
    #[error("the log key can't be used as an HMAC key")]
    Hmac,
}

impl OpenLogKeys {
    /// Wraps the decrypted keys. Each argument is a concatenation of 32-byte seeds.
    pub const fn new(ed25519: Secret, ml_dsa_44: Secret) -> Self {
        Self { ed25519, ml_dsa_44, cached_keys: Mutex::new(None) }
    }

    /// Derives the secret for a proof of reserves, as an HMAC-SHA256 keyed with the Ed25519 seed,
    /// so that the server never has to store it.
    ///
    /// `log_key` is the public key that was active while the epoch was open.
    pub fn epoch_secret(
        &self,
        log: LogId,
        log_key: &Bytes,
        epoch: u32,
    ) -> Result<[u8; 32], LogKeyError> {
        let mac = Hmac::<Sha256>::new_from_slice(self.ed25519_seed(log_key.as_slice())?);
        let mac = mac.map_err(|_invalid_length| LogKeyError::Hmac)?;
        let mac = mac.chain_update("strongroom/epoch-secret/v1\0").chain_update(log.0.as_bytes());
        Ok(mac.chain_update(epoch.to_be_bytes()).finalize().into_bytes().into())
    }

    /// Returns `true` if these keys include the Ed25519 log key of `identity`.
    pub fn include(&self, identity: &Identity) -> bool {
        self.ed25519_seed(identity.log_key.as_slice()).is_ok()
    }

    /// Fails unless these keys include those that the governance configuration names.
    pub(crate) fn check(&self, state: &State) -> Result<(), LogKeyError> {
        let log = state.governance.in_force().and_then(ActiveGovernance::log_verifier);
        self.keys(&log?).map(drop)
    }

    fn ed25519_seed(&self, public_key: &[u8]) -> Result<&[u8; SEED_BYTES], LogKeyError> {
        let seed = seeds(&self.ed25519).iter().find(|seed| {
            SigningKey::from_bytes(seed).verifying_key().as_bytes().as_slice() == public_key
        });
        seed.ok_or(LogKeyError::Missing)
    }

    fn keys(&self, log: &LogVerifier) -> Result<Arc<LogKeys>, LogKeyError> {
        let mut cached_keys = self.cached_keys.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(keys) = cached_keys.as_ref().filter(|keys| keys.verifier() == *log) {
            return Ok(Arc::clone(keys));
        }
        let [public_key, _] = log.keys();
        let ed25519 = self.ed25519_seed(public_key.bytes())?;
        // Try every seed: an interrupted renewal leaves an extra Ed25519 seed, so the two lists may
        // not line up.
        let keys = seeds(&self.ml_dsa_44)
            .iter()
            .filter_map(|ml_dsa_44| LogKeys::from_seeds(log.origin(), ed25519, ml_dsa_44).ok())
            .find(|keys| keys.verifier() == *log);
        let keys = Arc::new(keys.ok_or(LogKeyError::Missing)?);
        *cached_keys = Some(Arc::clone(&keys));
        Ok(keys)
    }
}

fn seeds(secret: &Secret) -> &[[u8; SEED_BYTES]] {
    secret.expose().as_chunks().0
}

impl HeadSigner for OpenLogKeys {
    fn sign_head(&self, log_key: &Bytes, text: &str) -> Result<Bytes, PortError> {
        let key = SigningKey::from_bytes(self.ed25519_seed(log_key.as_slice())?);
        Ok(Bytes(key.sign(text.as_bytes()).to_bytes().to_vec()))
    }
}

impl CheckpointSigner for OpenLogKeys {
    fn sign(&self, log: &LogVerifier, head: TreeHead) -> Result<String, PortError> {
        let signed = self.keys(log)?.sign(head, clock::now())?;
        Ok(signed.note().to_string())
    }
}
