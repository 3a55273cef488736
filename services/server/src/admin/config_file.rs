//! Reads the server's `strongroom.toml` for the commands that work on its files.
//!
//! If root runs such a command, it continues as the owner of the data directory, because the server couldn't open
//! files that root leaves there. That user may have no access to root's working directory. So a command reads its
//! input and creates its [`OutputFile`] first, and reads the configuration afterwards.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, ErrorKind, Read as _, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::Result;
use clap::Args;
use rustix::fs::{Mode, OFlags};
use strongroom_api::config::Config;
use strongroom_cli::{cant_read, cant_write};
use strongroom_secrets::act_as_owner_of;

// The option of each command that works on a server's files.
#[derive(Args)]
pub(crate) struct ServerConfigFile {
    /// The server's configuration.
    #[arg(long, value_name = "FILE", default_value = "/etc/strongroom/strongroom.toml")]
    pub(crate) config: PathBuf,
}

impl ServerConfigFile {
    /// If the process is root's, it belongs to the owner of the data directory afterwards. Call it before a runtime
    /// starts, because only a process with one thread can change its user.
    pub(crate) fn read(&self) -> Result<Config> {
        let config = Config::read(&self.config)?;
        act_as_owner_of(&config.data)?;
        Ok(config)
    }
}

/// Reads a file in a directory of the server's user, who could make it a link to a file that only root can read.
pub(crate) fn read_unless_link(path: &Path) -> Result<Vec<u8>> {
    let read = || -> io::Result<Vec<u8>> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let mut bytes = Vec::new();
        File::from(rustix::fs::open(path, flags, Mode::empty())?).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    read().map_err(|error| cant_read(path, error))
}

/// A new file with mode 0600, which belongs to the user who started the command. Unless it is finished, it is emptied
/// and removed when it is dropped.
pub(crate) struct OutputFile {
    path: PathBuf,
    file: File,
    is_finished: bool,
}

impl OutputFile {
    /// Replaces only an empty file, which a command leaves if it fails after it gave up root's rights.
    pub(crate) fn create(path: &Path) -> Result<Self> {
        let create = || -> io::Result<Self> {
            if fs::symlink_metadata(path).is_ok_and(|file| file.is_file() && file.len() == 0) {
                fs::remove_file(path)?;
            }
            let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
            let output = Self { path: path.to_owned(), file, is_finished: false };
            // Until the directory is synced, a crash could remove the file's name.
            File::open(std::path::absolute(path)?.with_file_name("."))?.sync_all()?;
            Ok(output)
        };
        create().map_err(|error| cant_write(path, error))
    }

    pub(crate) const fn file(&self) -> &File {
        &self.file
    }

    /// Writes the whole content, and finishes the file.
    pub(crate) fn write(mut self, bytes: &[u8]) -> Result<()> {
        self.file.write_all(bytes).map_err(|error| cant_write(&self.path, error))?;
        self.finish()
    }

    /// Makes the content durable, and keeps the file.
    pub(crate) fn finish(mut self) -> Result<()> {
        self.file.sync_all().map_err(|error| cant_write(&self.path, error))?;
        self.is_finished = true;
        Ok(())
    }
}

impl Drop for OutputFile {
    fn drop(&mut self) {
        if !self.is_finished {
            // The command reports its own error. It may lack the right to remove the file, but it can empty it.
            let _ = self.file.set_len(0);
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Fails before the work begins if the owner of the data directory isn't allowed to create this directory. The command
/// reports other errors when it writes.
pub(crate) fn check_output_directory(directory: &Path) -> Result<()> {
    match fs::create_dir(directory) {
        Ok(()) => fs::remove_dir(directory).map_err(|error| cant_write(directory, error)),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Err(cant_write(
            directory,
            "this command acts as the owner of the server's data directory, who isn't allowed to \
             write there. Choose another place, such as a new directory in /var/tmp",
        )),
        Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_not_read() {
        let directory = tempfile::tempdir().unwrap();
        let secret = directory.path().join("shadow");
        let link = directory.path().join("strongroom.toml");
        fs::write(&secret, "secret").unwrap();
        std::os::unix::fs::symlink(&secret, &link).unwrap();
        assert_eq!(read_unless_link(&secret).unwrap(), b"secret");
        assert!(read_unless_link(&link).is_err());
    }
}
