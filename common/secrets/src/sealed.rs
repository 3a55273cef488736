//! Encrypts and decrypts the secret files of one data directory. Each file has its own data key,
//! and a context that identifies its purpose. The data key is stored in the file, wrapped by the
//! directory's key, which is derived from a passphrase or held by an HSM or Vault.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use rand::{RngCore, rngs::OsRng};
use thiserror::Error;

use crate::{
    DataKey, DurableFileError, IfExists, KeyEncryption, KeySource, PrivateDirectoryError, Secret,
    envelope::{Envelope, Slot},
    kek::seal_error,
    make_private_directory,
    secret_file::{check_private_directory, is_kubernetes_secret},
    write_durably,
};

/// The file that holds the directory's salt. Decrypting it immediately detects a wrong passphrase.
pub(crate) const MARK: &str = "seal";
pub(crate) const MARK_CONTEXT: &str = "strongroom/seal-mark";

/// Stands in for the path in the errors of [`Sealer::open_sealed`], which has no file.
const RECORD: &str = "a sealed record";

pub(crate) type Salt = [u8; 16];

/// Why sealing or unsealing failed. Contains no secret bytes.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum SealError {
    /// The file at `path` is not a valid envelope, or didn't read back correctly after a reseal.
    #[error("{} is not a sealed file of format 1 (`strongroom-seal1`)", path.display())]
    Malformed { path: PathBuf },
    /// The file at `path` can't be decrypted for `context`: the key is wrong, the file was
    /// modified, or it was sealed for another context. `reason` has the details.
    #[error(
        "{} cannot be decrypted as \"{context}\": {reason}, or its bytes were changed",
        path.display()
    )]
    Refused { path: PathBuf, context: String, reason: String },
    /// The file at `path` is sealed under the `actual` kind of key, not the configured one,
    /// `wanted`.
    #[error(
        "{} is encrypted with {actual}, not with {wanted}: \
         correct [sealing] in signer.toml, or run `strongroom-signer reseal` to change the key",
        path.display()
    )]
    OtherKey { path: PathBuf, actual: String, wanted: String },
    /// The key-encryption key for `path` is temporarily unavailable, for `reason`. The file is not
    /// corrupt.
    #[error("{} can't be decrypted now: {reason}", path.display())]
    Unavailable { path: PathBuf, reason: String },
    /// The salt of the file at `path` doesn't match its directory's.
    #[error("{} belongs to another data directory: restore the whole directory", path.display())]
    Foreign { path: PathBuf },
    /// Reading `path` failed with `source`.
    #[error("cannot read {}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// The sealed file couldn't be written.
    #[error(transparent)]
    Write(#[from] DurableFileError),
    /// The data directory is unusable, or accessible to other users.
    #[error(transparent)]
    Directory(#[from] PrivateDirectoryError),
    /// Argon2id, which needs 64 MiB of memory, failed to derive the key.
    #[error("cannot derive a key from the passphrase: {0}")]
    Derivation(argon2::Error),
    /// A secret of this many bytes couldn't be encrypted, because it or its metadata is too long.
    #[error("cannot encrypt {0} bytes")]
    Encryption(usize),
}

impl SealError {
    /// Returns whether the error is transient, so that a retry may succeed.
    pub fn is_unavailable(&self) -> bool {
        matches!(self, Self::Unavailable { .. })
    }
}

/// Encrypts and decrypts the files of one data directory.
///
/// It holds the derived key rather than the passphrase, so the slow derivation runs once per
/// process. A key in an HSM or Vault is called for each file.
pub struct Sealer {
    salt: Salt,
    /// Files are sealed under all of these keys, and any one decrypts them. There is a second key
    /// only during a reseal.
    keys: Vec<Arc<dyn KeyEncryption>>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Sealer: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl Sealer {
    /// Creates a data directory with a new salt. Fails if it already has one.
    pub fn create(directory: &Path, passphrase: &Secret) -> Result<Self, SealError> {
        Self::create_under(directory, &KeySource::passphrase(passphrase))
    }

    /// Opens a data directory. Fails if the passphrase is wrong, or if other users have access to
    /// the directory.
    pub fn open(directory: &Path, passphrase: &Secret) -> Result<Self, SealError> {
        Self::open_under(directory, &KeySource::passphrase(passphrase))
    }

    /// Opens a data directory, or creates it if it has no salt yet.
    pub fn open_or_create(directory: &Path, passphrase: &Secret) -> Result<Self, SealError> {
        if matches!(directory.join(MARK).try_exists(), Ok(false)) {
            Self::create(directory, passphrase)
        } else {
            Self::open(directory, passphrase)
        }
    }

    /// Like [`Sealer::create`], with any kind of key.
    pub fn create_under(directory: &Path, source: &KeySource) -> Result<Self, SealError> {
        make_private_directory(directory)?;
        let mut salt = Salt::default();
        OsRng.fill_bytes(&mut salt);
        let sealer = Self { salt, keys: vec![source.key(&salt)?] };
        sealer.seal_file(&directory.join(MARK), MARK_CONTEXT, b"", IfExists::Keep)?;
        Ok(sealer)
    }

    /// Like [`Sealer::open`], with any kind of key.
    pub fn open_under(directory: &Path, source: &KeySource) -> Result<Self, SealError> {
        let path = directory.join(MARK);
        // Any user can list a mounted Secret, so there the files' own mode protects them.
        if !fs::File::open(&path).is_ok_and(|mark| is_kubernetes_secret(&mark)) {
            check_private_directory(directory)?;
        }
        let bytes = read(&path)?;
        let salt = parse(&path, &bytes)?.salt;
        let sealer = Self { salt, keys: vec![source.key(&salt)?] };
        sealer.open_bytes(&path, &bytes, MARK_CONTEXT)?;
        Ok(sealer)
    }

    pub(crate) fn with(salt: Salt, keys: Vec<Arc<dyn KeyEncryption>>) -> Self {
        Self { salt, keys }
    }

    /// Encrypts `secret` and writes it durably.
    ///
    /// `context` identifies the file's purpose, such as `signer:<id>/key:<id>/epoch:1`, so that
    /// swapping two files of a directory makes both undecryptable. It is stored in plaintext.
    pub fn seal_file(
        &self,
        path: &Path,
        context: &str,
        secret: &[u8],
        existing: IfExists,
    ) -> Result<(), SealError> {
        Ok(write_durably(path, &self.sealed(path, context, secret)?, existing)?)
    }

    /// Encrypts `secret` for a database record.
    pub fn seal(&self, context: &str, secret: &[u8]) -> Result<Vec<u8>, SealError> {
        self.sealed(Path::new(RECORD), context, secret)
    }

    /// Decrypts what [`Sealer::seal`] returned for the same context.
    pub fn open_sealed(&self, context: &str, sealed: &[u8]) -> Result<Secret, SealError> {
        self.open_bytes(Path::new(RECORD), sealed, context)
    }

    /// Decrypts what [`Sealer::seal_file`] wrote for the same context.
    pub fn open_file(&self, path: &Path, context: &str) -> Result<Secret, SealError> {
        self.open_bytes(path, &read(path)?, context)
    }

    fn sealed(&self, path: &Path, context: &str, secret: &[u8]) -> Result<Vec<u8>, SealError> {
        let impossible = || SealError::Encryption(secret.len());
        let purpose = Envelope::purpose(&self.salt, context).ok_or_else(impossible)?;
        let data_key = DataKey::random();
        let mut slots = Vec::with_capacity(self.keys.len());
        for key in &self.keys {
            let wrapped = key
                .wrap(&purpose, data_key.secret())
                .map_err(|error| seal_error(path, context, error))?;
            slots.push(Slot { kind: key.kind(), id: key.id(), wrapped });
        }
        let head = Envelope::head(purpose, &slots).ok_or_else(impossible)?;
        let body = data_key.encrypt(&head, secret).ok_or_else(impossible)?;
        Ok([head, body].concat())
    }

    pub(crate) fn open_bytes(
        &self,
        path: &Path,
        bytes: &[u8],
        context: &str,
    ) -> Result<Secret, SealError> {
        let sealed = parse(path, bytes)?;
        if sealed.salt != self.salt {
            return Err(SealError::Foreign { path: path.to_owned() });
        }
        if sealed.context != context {
            // The context isn't secret. It isn't verified yet either, so control characters are
            // escaped.
            let other_context: String = sealed.context.escape_debug().collect();
            return Err(refused(path, context, &format!("its context is \"{other_context}\"")));
        }
        let data_key = self.data_key(path, &sealed)?;
        DataKey::new(data_key)
            .and_then(|key| key.decrypt(sealed.head, sealed.body))
            .ok_or_else(|| refused(path, context, "its data key belongs to another file"))
    }

    fn data_key(&self, path: &Path, sealed: &Envelope<'_>) -> Result<Secret, SealError> {
        let mut last_error = None;
        for key in &self.keys {
            let is_of_this_key = |kind, id| (kind, id) == (key.kind(), key.id());
            for slot in sealed.slots.iter().filter(|slot| is_of_this_key(slot.kind, slot.id)) {
                match key.unwrap_key(sealed.purpose, &slot.wrapped) {
                    Ok(data_key) => return Ok(data_key),
                    Err(error) => last_error = Some(seal_error(path, sealed.context, error)),
                }
            }
        }
        Err(last_error.unwrap_or_else(|| self.other_key(path, &sealed.slots)))
    }

    fn other_key(&self, path: &Path, slots: &[Slot]) -> SealError {
        let actual: Vec<_> = slots.iter().map(|slot| slot.kind.name()).collect();
        let actual = actual.join(" and ");
        let wanted: Vec<_> = self.keys.iter().map(|key| key.describe()).collect();
        SealError::OtherKey { path: path.to_owned(), actual, wanted: wanted.join(" or ") }
    }
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, SealError> {
    fs::read(path).map_err(|source| SealError::Io { path: path.to_owned(), source })
}

pub(crate) fn parse<'a>(path: &Path, bytes: &'a [u8]) -> Result<Envelope<'a>, SealError> {
    Envelope::parse(bytes).ok_or_else(|| SealError::Malformed { path: path.to_owned() })
}

fn refused(path: &Path, context: &str, reason: &str) -> SealError {
    SealError::Refused {
        path: path.to_owned(),
        context: context.to_owned(),
        reason: reason.to_owned(),
    }
}
