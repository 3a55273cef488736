//! The keys with which the server may connect. The file `server` in the signer's directory has
//! one in each line, and the newest last. It is read for each use, so that an operator
//! can change it while the signer runs.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use strongroom_domain::governance::TlsPublicKey;
use strongroom_secrets::{IfExists, write_durably};

const FILE: &str = "server";

#[derive(Clone, Debug)]
pub struct PinnedServers {
    directory: PathBuf,
}

impl PinnedServers {
    /// `directory` is the signer's directory.
    pub fn new(directory: &Path) -> Self {
        Self { directory: directory.to_owned() }
    }

    /// The pinned keys, oldest first.
    pub fn read(&self) -> io::Result<Vec<TlsPublicKey>> {
        let path = self.directory.join(FILE);
        let failure = |reason: String| io::Error::other(format!("{}: {reason}", path.display()));
        let text = fs::read_to_string(&path).map_err(|error| failure(error.to_string()))?;
        let keys: Result<Vec<TlsPublicKey>, _> = text.lines().map(str::parse).collect();
        keys.map_err(|error| failure(error.to_string()))
    }

    /// Nothing is pinned while the file can't be read.
    pub fn contains(&self, key: TlsPublicKey) -> bool {
        let keys = self.read().inspect_err(|error| tracing::error!("{error}"));
        keys.is_ok_and(|keys| keys.contains(&key))
    }

    /// Pins a key as the newest one, beside the others.
    pub fn add(&self, key: TlsPublicKey) -> io::Result<()> {
        let _lock = self.lock()?;
        let mut keys = self.read()?;
        keys.retain(|pinned| *pinned != key);
        keys.push(key);
        self.write(&keys)
    }

    /// Pins a key instead of all others.
    pub fn replace(&self, key: TlsPublicKey) -> io::Result<()> {
        let _lock = self.lock()?;
        self.write(&[key])
    }

    /// Fails unless the key is still pinned. If it is the newest one, the older ones are
    /// forgotten. Call this only after the handshake, because anybody can show a public key.
    pub(super) fn admit(&self, key: TlsPublicKey) -> io::Result<()> {
        let keys = self.read()?;
        if !keys.contains(&key) {
            return Err(io::Error::other("the server's key isn't pinned any more"));
        }
        if keys.len() > 1 && keys.last() == Some(&key) {
            let _lock = self.lock()?;
            // An operator may have pinned another one since the file was read.
            if self.read()? == keys {
                self.write(&[key])?;
                tracing::info!(%key, "forgot the server's older keys");
            }
        }
        Ok(())
    }

    /// Keeps the signer and its operator from undoing each other's changes. Locks the directory, because
    /// each change replaces the file.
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
