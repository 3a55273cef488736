//! Loads `strongroom.toml` for the commands that work on the server's files.
//!
//! When run as root, such a command drops privileges to the owner of the data directory, because
//! the server couldn't open files that root creates there. That user may have no access to root's
//! working directory, so a command must read its input and create its [`OutputFile`] before it
//! loads the configuration.

use std::{
    cmp::Reverse,
    fs::{self, File},
    io::{self, ErrorKind, Read as _},
    ops::Range,
    path::{Path, PathBuf},
};

use anyhow::Result;
use clap::Args;
use rustix::fs::{Mode, OFlags};
pub(crate) use strongroom_admin::OutputFile;
use strongroom_api::config::Config;
use strongroom_secrets::act_as_owner_of;
use strongroom_terminal::{cant_read, cant_write};

// The `--config` option, shared by all commands that work on the server's files.
#[derive(Args)]
pub(crate) struct ServerConfigFile {
    /// The server's configuration file.
    #[arg(long, value_name = "FILE", default_value = "/etc/strongroom/strongroom.toml")]
    pub(crate) config: PathBuf,
}

impl ServerConfigFile {
    /// Loads the configuration and, if running as root, drops privileges to the owner of the data
    /// directory. Call it before starting a runtime, because only a single-threaded process can
    /// change its user.
    pub(crate) fn read(&self) -> Result<Config> {
        let config = Config::read(&self.config)?;
        act_as_owner_of(&config.data)?;
        Ok(config)
    }
}

/// Replaces values in the text of a TOML file, and keeps its comments. The spans must not overlap.
pub(crate) fn replace_values(mut text: String, mut values: Vec<(Range<usize>, String)>) -> String {
    // From the end, so that the remaining spans stay valid.
    values.sort_by_key(|(span, _)| Reverse(span.start));
    for (span, value) in values {
        text.replace_range(span, &value);
    }
    text
}

/// Reads a file without following a symlink. In a directory that it owns, the server's user could
/// otherwise plant a link to a file that only root can read.
pub(crate) fn read_unless_link(path: &Path) -> Result<Vec<u8>> {
    let read = || -> io::Result<Vec<u8>> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let mut bytes = Vec::new();
        File::from(rustix::fs::open(path, flags, Mode::empty())?).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    read().map_err(|error| cant_read(path, error))
}

/// Fails early if the owner of the data directory lacks permission to create `directory`. Other
/// errors surface when the command writes to it.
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
