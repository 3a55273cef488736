//! The certificates with which the server may connect. The file `server` in the signer's folder has
//! their SHA-256, one in each line, and the newest last. It is read for each use, so that an operator
//! can change it while the signer runs.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use strongroom_domain::Digest;
use strongroom_secrets::{Existing, write_durably};

const FILE: &str = "server";

#[derive(Clone, Debug)]
pub struct PinnedServers {
    directory: PathBuf,
}

impl PinnedServers {
    /// `directory` is the signer's folder.
    pub fn new(directory: &Path) -> Self {
        Self { directory: directory.to_owned() }
    }

    /// The pinned hashes, oldest first.
    pub fn read(&self) -> io::Result<Vec<Digest>> {
        let path = self.directory.join(FILE);
        let failure = |reason: String| io::Error::other(format!("{}: {reason}", path.display()));
        let text = fs::read_to_string(&path).map_err(|error| failure(error.to_string()))?;
        let hashes: Result<Vec<Digest>, _> = text.lines().map(str::parse).collect();
        hashes.map_err(|error| failure(error.to_string()))
    }

    /// Nothing is pinned while the file can't be read.
    pub fn contains(&self, certificate: Digest) -> bool {
        let hashes = self.read().inspect_err(|error| tracing::error!("{error}"));
        hashes.is_ok_and(|hashes| hashes.contains(&certificate))
    }

    /// Pins a certificate as the newest one, beside the others.
    pub fn add(&self, certificate: Digest) -> io::Result<()> {
        let _lock = self.lock()?;
        let mut hashes = self.read()?;
        hashes.retain(|hash| *hash != certificate);
        hashes.push(certificate);
        self.write(&hashes)
    }

    /// Pins a certificate instead of all others.
    pub fn replace(&self, certificate: Digest) -> io::Result<()> {
        let _lock = self.lock()?;
        self.write(&[certificate])
    }

    /// Fails unless the certificate is still pinned. If it is the newest one, the older ones are
    /// forgotten. Call this only after the handshake, because anybody can show a certificate.
    pub(super) fn admit(&self, certificate: Digest) -> io::Result<()> {
        let hashes = self.read()?;
        if !hashes.contains(&certificate) {
            return Err(io::Error::other("the server's certificate isn't pinned any more"));
        }
        if hashes.len() > 1 && hashes.last() == Some(&certificate) {
            let _lock = self.lock()?;
            // An operator may have pinned another one since the file was read.
            if self.read()? == hashes {
                self.write(&[certificate])?;
                tracing::info!(%certificate, "forgot the server's older certificates");
            }
        }
        Ok(())
    }

    /// Keeps the signer and its operator from undoing each other's changes. Locks the folder, because
    /// each change replaces the file.
    fn lock(&self) -> io::Result<File> {
        let directory = File::open(&self.directory)?;
        directory.lock()?;
        Ok(directory)
    }

    fn write(&self, hashes: &[Digest]) -> io::Result<()> {
        let lines: Vec<String> = hashes.iter().map(Digest::to_string).collect();
        let text = format!("{}\n", lines.join("\n"));
        write_durably(&self.directory.join(FILE), text.as_bytes(), Existing::Replace)
            .map_err(io::Error::other)
    }
}
