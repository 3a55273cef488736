//! The locations and ownership of a service's files.

use std::{
    fs,
    os::unix::fs::{MetadataExt as _, lchown},
    path::{self, Path, PathBuf},
};

use anyhow::{Context as _, Result};
use strongroom_secrets::make_private_directory;
use strongroom_terminal::{cant_read, cant_write};

use crate::write_random_secret;

/// The files of one observer, mirror or compliance server.
///
/// They are beside the configuration file and named after it, such as `mirror.key` for
/// `mirror.toml`, so that several services can share a directory.
pub struct ServiceFiles {
    /// The binary's name without `strongroom-`.
    pub(crate) kind: &'static str,
    pub(crate) config: PathBuf,
}

impl ServiceFiles {
    /// Locates the files of the binary `strongroom-KIND` with this configuration file.
    pub fn new(kind: &'static str, config: &Path) -> Result<Self> {
        Ok(Self { kind, config: path::absolute(config)? })
    }

    /// Returns the path of the file with this extension.
    pub fn path(&self, extension: &str) -> PathBuf {
        self.config.with_extension(extension)
    }

    /// Returns the same path relative to the configuration file, for use in that file.
    pub fn name(&self, extension: &str) -> String {
        let stem = self.config.file_stem().unwrap_or(self.kind.as_ref());
        format!("{}.{extension}", stem.display())
    }

    /// Returns whether the configuration is the one that the package's systemd unit uses.
    pub(crate) fn is_installed(&self) -> bool {
        self.config == Path::new(&format!("/etc/strongroom/{}.toml", self.kind))
    }

    /// Returns the data directory for a new configuration.
    pub(crate) fn new_data(&self) -> PathBuf {
        if self.is_installed() {
            format!("/var/lib/strongroom-{}", self.kind).into()
        } else {
            self.path("data")
        }
    }

    pub(crate) fn create_directories(&self) -> Result<()> {
        let directory = self.config.parent().context("--config must name a file")?;
        fs::create_dir_all(directory).map_err(|error| cant_write(directory, error))?;
        Ok(make_private_directory(&self.new_data())?)
    }

    /// Writes a random secret unless the file exists, and lets the service read it.
    pub fn create_secret(&self, extension: &str) -> Result<PathBuf> {
        let path = self.path(extension);
        if !path.exists() {
            write_random_secret(&path)?;
        }
        self.give_to_service(&path)?;
        Ok(path)
    }

    /// Gives a file or directory to the owner of the data directory, which the OS package creates
    /// for the service's user.
    pub(crate) fn give_to_service(&self, path: &Path) -> Result<()> {
        let data = self.new_data();
        let owner = fs::metadata(&data).map_err(|error| cant_read(&data, error))?;
        let give = |path: &Path| lchown(path, Some(owner.uid()), Some(owner.gid()));
        let give_all = || {
            let metadata = fs::symlink_metadata(path)?;
            if metadata.uid() == owner.uid() {
                return Ok(());
            }
            // The directory comes last, because the service could then replace its files.
            if metadata.is_dir() {
                fs::read_dir(path)?.try_for_each(|entry| give(&entry?.path()))?;
            }
            give(path)
        };
        give_all().map_err(|error| cant_write(path, error))
    }
}
