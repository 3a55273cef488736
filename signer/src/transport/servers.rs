//! The pinned TLS keys with which the Strongroom server may connect to this signer.
//!
//! The file `server` in the signer's directory lists one key per line, newest last. It is reread on
//! every use, so an operator can rotate or revoke a key while the signer runs.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use strongroom_domain::governance::TlsPublicKey;
use strongroom_secrets::{IfExists, write_durably};

const FILE: &str = "server";

/// A handle to the file of pinned server keys.
#[derive(Clone, Debug)]
pub struct PinnedServers {
    directory: PathBuf,
}

impl PinnedServers {
    /// Creates a handle for the signer's data directory, without reading the file.
    pub fn new(directory: &Path) -> Self {
        Self { directory: directory.to_owned() }
    }

    /// Returns the pinned keys, oldest first.
    pub fn read(&self) -> io::Result<Vec<TlsPublicKey>> {
        let path = self.directory.join(FILE);
        let failure = |reason: String| io::Error::other(format!("{}: {reason}", path.display()));
        let text = fs::read_to_string(&path).map_err(|error| failure(error.to_string()))?;
        let keys: Result<Vec<TlsPublicKey>, _> = text.lines().map(str::parse).collect();
        keys.map_err(|error| failure(error.to_string()))
    }

    /// Returns whether `key` is pinned. Fails closed if the file can't be read.
    pub fn contains(&self, key: TlsPublicKey) -> bool {
        let keys = self.read().inspect_err(|error| tracing::error!("{error}"));
        keys.is_ok_and(|keys| keys.contains(&key))
    }

    /// Pins `key` as the newest key, keeping the others.
    pub fn add(&self, key: TlsPublicKey) -> io::Result<()> {
        let _lock = self.lock()?;
        let mut keys = self.read()?;
        keys.retain(|pinned| *pinned != key);
        keys.push(key);
        self.write(&keys)
    }

    /// Pins `key` and unpins all others.
    pub fn replace(&self, key: TlsPublicKey) -> io::Result<()> {
        let _lock = self.lock()?;
        self.write(&[key])
    }

    /// Fails unless `key` is still pinned. If it is the newest key, completes the rotation by
    /// unpinning the older ones.
    ///
    /// Call this only after the handshake has proven possession, because any client can present a
    /// public key.
    pub(super) fn admit(&self, key: TlsPublicKey) -> io::Result<()> {
        let keys = self.read()?;
        if !keys.contains(&key) {
            return Err(io::Error::other("the server's key isn't pinned any more"));
        }
        if keys.len() > 1 && keys.last() == Some(&key) {
            let _lock = self.lock()?;
            // An operator may have pinned another key since the file was read.
            if self.read()? == keys {
                self.write(&[key])?;
                tracing::info!(%key, "unpinned the server's older keys");
            }
        }
        Ok(())
    }

    /// Takes the lock that keeps the signer and its operator from overwriting each other's changes.
    /// It is on the directory, because each change replaces the file.
    fn lock(&self) -> io::Result<File> {
        let directory = File::open(&self.directory)?;
        directory.lock()?;
        Ok(directory)
    }

    fn write(&self, keys: &[TlsPublicKey]) -> io::Result<()> {
        let lines: Vec<String> = keys.iter().map(TlsPublicKey::to_string).collect();
        let text = format!("{}\n", lines.join("\n"));
        write_durably(&self.directory.join(FILE), text.as_bytes(), IfExists::Replace)
            .map_err(io::Error::other)
    }
}
