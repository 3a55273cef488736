//! The server's data directory: its keys, and where its files are.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use ed25519_dalek::SigningKey;
use hmac::{Hmac, Mac as _};
use ml_dsa::Keypair as _;
use rand::{RngCore as _, rngs::OsRng};
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use strongroom_api::clock;
use strongroom_commands::checkpoints::CheckpointSigner;
use strongroom_domain::LogId;
use strongroom_ledger::{KeyName, LogKeys, SEED_BYTES, TreeHead};
use strongroom_secrets::{DurableFileError, Existing, SealError, Sealer, Secret, write_durably};

const LOG_KEY: &str = "log-key.sealed";
const LOG_KEY_CONTEXT: &str = "strongroom/log-key/v1";
const ML_DSA_KEY: &str = "log-key-ml-dsa-44.sealed";
const ML_DSA_KEY_CONTEXT: &str = "strongroom/log-key-ml-dsa-44/v1";
const TLS_KEY: &str = "server-key.sealed";
const TLS_KEY_CONTEXT: &str = "strongroom/server-tls-key/v1";
const CERTIFICATE: &str = "server.pem";
const IDENTITY: &str = "server.json";
/// The name in the server's certificate. Signers compare the whole certificate, not the name.
const TLS_NAME: &str = "strongroom-server";
/// Free bytes without which the server doesn't start.
const MIN_FREE_BYTES: usize = 1 << 20;

#[derive(Clone, Debug)]
pub struct DataDirectory(PathBuf);

/// The server's public keys.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The log's public key (Ed25519), in hex. The charter contains it.
    pub log_key: String,
    /// The log's second public key (ML-DSA-44), in hex. The charter contains it.
    pub log_key_ml_dsa_44: String,
    /// The server's TLS certificate (PEM). Signers accept no other.
    pub tls_certificate: String,
    /// SHA-256 of the certificate (DER), in hex.
    pub tls_certificate_sha256: String,
}

/// Why a data directory can't be made or used.
#[derive(Debug, thiserror::Error)]
pub enum DataError {
    #[error("can't {step} {}: {source}", path.display())]
    Io { step: &'static str, path: PathBuf, source: io::Error },
    #[error(transparent)]
    Seal(#[from] SealError),
    #[error(transparent)]
    Write(#[from] DurableFileError),
    #[error("can't create the TLS certificate: {0}")]
    Certificate(#[from] rcgen::Error),
    #[error("{} is damaged: {reason}. Restore the directory from its backup", path.display())]
    Damaged { path: PathBuf, reason: String },
}

/// The server's certificate and key for connections to signers.
pub struct TlsIdentity {
    /// DER.
    pub certificate: Vec<u8>,
    /// PKCS #8, DER.
    pub key: Secret,
}

impl DataDirectory {
    /// Creates the directory (mode 0700) with the log's keys and the server's certificate, encrypted with
    /// `passphrase`.
    ///
    /// After a crash here the directory can't be opened. Delete it and start again: nobody uses its keys
    /// yet.
    pub fn create(path: &Path, passphrase: &Secret) -> Result<Identity, DataError> {
        let sealer = Sealer::create(path, passphrase)?;
        let log_key = SigningKey::generate(&mut OsRng);
        let seed = Secret::new(log_key.to_bytes().to_vec());
        sealer.seal_file(&path.join(LOG_KEY), LOG_KEY_CONTEXT, seed.expose(), Existing::Keep)?;
        let (seed, log_key_ml_dsa_44) = create_ml_dsa_44_key();
        let file = path.join(ML_DSA_KEY);
        sealer.seal_file(&file, ML_DSA_KEY_CONTEXT, seed.expose(), Existing::Keep)?;
        let (key, certificate) = create_certificate()?;
        sealer.seal_file(&path.join(TLS_KEY), TLS_KEY_CONTEXT, key.expose(), Existing::Keep)?;
        let pem = certificate.pem();
        write_durably(&path.join(CERTIFICATE), pem.as_bytes(), Existing::Keep)?;
        let identity = Identity {
            log_key: hex::encode(log_key.verifying_key().to_bytes()),
            log_key_ml_dsa_44,
            tls_certificate: pem,
            tls_certificate_sha256: hex::encode(Sha256::digest(certificate.der())),
        };
        let file = path.join(IDENTITY);
        let json = serde_json::to_vec_pretty(&identity).map_err(|error| DataError::Damaged {
            path: file.clone(),
            reason: error.to_string(),
        })?;
        write_durably(&file, &json, Existing::Keep)?;
        Ok(identity)
    }

    /// Needs no passphrase, because it reads only the file with the public keys.
    pub fn open(path: &Path) -> Result<Self, DataError> {
        let directory = Self(path.to_owned());
        directory.identity()?;
        Ok(directory)
    }

    pub fn identity(&self) -> Result<Identity, DataError> {
        let path = self.0.join(IDENTITY);
        let bytes = read(&path)?;
        serde_json::from_slice(&bytes)
            .map_err(|error| DataError::Damaged { path, reason: error.to_string() })
    }

    /// Fails if the disk is full or read-only, for which SQLite has only `disk I/O error`.
    pub fn check_room(&self) -> Result<(), DataError> {
        let path = self.0.join("room");
        write_durably(&path, &vec![0; MIN_FREE_BYTES], Existing::Replace)?;
        fs::remove_file(&path).map_err(|source| DataError::Io { step: "remove", path, source })
    }

    pub fn log(&self) -> PathBuf {
        self.0.join("log.db")
    }

    /// The reports. The file can be deleted while no server runs.
    pub fn read_model(&self) -> PathBuf {
        self.0.join("read.db")
    }

    /// The state that the server computed from the log, so that it starts faster. The file can be deleted.
    pub fn snapshot(&self) -> PathBuf {
        self.0.join("snapshot")
    }

    /// What the server remembers besides the log, if that isn't on PostgreSQL.
    pub fn state(&self) -> PathBuf {
        self.0.join("state.db")
    }

    pub fn checkpoint(&self) -> PathBuf {
        self.0.join("checkpoint")
    }

    pub fn webhooks(&self) -> PathBuf {
        self.0.join("webhooks.db")
    }

    /// Slow, so that the passphrase is hard to guess.
    pub fn sealer(&self, passphrase: &Secret) -> Result<Sealer, DataError> {
        Ok(Sealer::open(&self.0, passphrase)?)
    }

    /// As slow as [`Self::sealer`].
    pub fn keys(&self, passphrase: &Secret) -> Result<(TlsIdentity, OpenLogKeys), DataError> {
        self.keys_with_sealer(&self.sealer(passphrase)?)
    }

    /// Like [`Self::keys`], and fast, because the sealer is open already.
    pub fn keys_with_sealer(
        &self,
        sealer: &Sealer,
    ) -> Result<(TlsIdentity, OpenLogKeys), DataError> {
        let key = sealer.open_file(&self.0.join(TLS_KEY), TLS_KEY_CONTEXT)?;
        let path = self.0.join(CERTIFICATE);
        let certificate = CertificateDer::from_pem_slice(&read(&path)?)
            .map_err(|error| DataError::Damaged { path, reason: error.to_string() })?;
        let ed25519 = sealer.open_file(&self.0.join(LOG_KEY), LOG_KEY_CONTEXT)?;
        let ml_dsa_44 = sealer.open_file(&self.0.join(ML_DSA_KEY), ML_DSA_KEY_CONTEXT)?;
        let tls = TlsIdentity { certificate: certificate.to_vec(), key };
        Ok((tls, OpenLogKeys::new(ed25519, ml_dsa_44)))
    }
}

fn read(path: &Path) -> Result<Vec<u8>, DataError> {
    fs::read(path).map_err(|source| DataError::Io { step: "read", path: path.to_owned(), source })
}

/// Creates an ML-DSA-44 key (FIPS 204). Returns its seed, and its public key in hex.
fn create_ml_dsa_44_key() -> (Secret, String) {
    let mut seed = zeroize::Zeroizing::new([0; 32]);
    OsRng.fill_bytes(seed.as_mut_slice());
    let key = ml_dsa::SigningKey::<ml_dsa::MlDsa44>::from_seed(&(*seed).into());
    (Secret::new(seed.to_vec()), hex::encode(key.verifying_key().encode()))
}

/// Self-signed (ECDSA P-256), because both sides compare the whole certificate.
fn create_certificate() -> Result<(Secret, rcgen::Certificate), rcgen::Error> {
    let key = KeyPair::generate()?;
    let mut params = CertificateParams::new(vec![TLS_NAME.to_owned()])?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, TLS_NAME);
    let certificate = params.self_signed(&key)?;
    Ok((Secret::new(key.serialize_der()), certificate))
}

/// The log's private keys. They sign its checkpoints, and the secrets of proofs of reserves follow from them.
pub struct OpenLogKeys {
    ed25519: Secret,
    ml_dsa_44: Secret,
    /// The keys for the origin that was last used. It changes only with a resumption.
    cached_keys: Mutex<Option<Arc<LogKeys>>>,
}

impl OpenLogKeys {
    pub const fn new(ed25519: Secret, ml_dsa_44: Secret) -> Self {
        Self { ed25519, ml_dsa_44, cached_keys: Mutex::new(None) }
    }

    /// The secret of a proof of reserves: HMAC-SHA256 under the Ed25519 seed. So the server never has to keep one.
    pub fn epoch_secret(&self, log: LogId, epoch: u32) -> Result<[u8; 32], String> {
        let mac = Hmac::<Sha256>::new_from_slice(seed(&self.ed25519)?);
        let mac = mac.map_err(|error| error.to_string())?;
        let mac = mac.chain_update("strongroom/epoch-secret/v1\0").chain_update(log.0.as_bytes());
        Ok(mac.chain_update(epoch.to_be_bytes()).finalize().into_bytes().into())
    }

    fn keys(&self, origin: &str) -> Result<Arc<LogKeys>, String> {
        let mut cached_keys = self.cached_keys.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(keys) = cached_keys.as_ref().filter(|keys| keys.origin().as_str() == origin) {
            return Ok(Arc::clone(keys));
        }
        let name = KeyName::new(origin).map_err(|error| error.to_string())?;
        let keys = LogKeys::from_seeds(&name, seed(&self.ed25519)?, seed(&self.ml_dsa_44)?);
        let keys = Arc::new(keys.map_err(|error| error.to_string())?);
        *cached_keys = Some(Arc::clone(&keys));
        Ok(keys)
    }
}

fn seed(secret: &Secret) -> Result<&[u8; SEED_BYTES], String> {
    secret.expose().try_into().map_err(|_| format!("a seed of the log has {SEED_BYTES} bytes"))
}

impl CheckpointSigner for OpenLogKeys {
    fn sign(&self, origin: &str, head: TreeHead) -> Result<String, String> {
        let signed =
            self.keys(origin)?.sign(head, clock::now()).map_err(|error| error.to_string())?;
        Ok(signed.note().to_string())
    }
}
