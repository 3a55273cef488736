//! The output file of a command that drops its privileges before it has anything to write.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Result, anyhow};

/// A new file with mode 0600, owned by the user who started the command. If it is dropped before it
/// is finished, it is truncated and removed.
pub struct OutputFile {
    path: PathBuf,
    file: File,
    is_finished: bool,
}

impl OutputFile {
    /// Creates the file. An existing file is replaced only if it is empty, which is what a command
    /// leaves behind if it fails after dropping privileges.
    pub fn create(path: &Path) -> Result<Self> {
        let create = || -> io::Result<Self> {
            if fs::symlink_metadata(path).is_ok_and(|file| file.is_file() && file.len() == 0) {
                fs::remove_file(path)?;
            }
            let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
            let output = Self { path: path.to_owned(), file, is_finished: false };
            // Sync the directory, or a crash could lose the new directory entry.
            File::open(std::path::absolute(path)?.with_file_name("."))?.sync_all()?;
            Ok(output)
        };
        create().map_err(|error| cant_write(path, &error))
    }

    /// Returns the file, for content that is written in parts.
    pub const fn file(&self) -> &File {
        &self.file
    }

    /// Writes the whole content, and finishes the file.
    pub fn write(mut self, bytes: &[u8]) -> Result<()> {
        self.file.write_all(bytes).map_err(|error| cant_write(&self.path, &error))?;
        self.finish()
    }

    /// Makes the content durable, and keeps the file.
    pub fn finish(mut self) -> Result<()> {
        self.file.sync_all().map_err(|error| cant_write(&self.path, &error))?;
        self.is_finished = true;
        Ok(())
    }
}

impl Drop for OutputFile {
    fn drop(&mut self) {
        if !self.is_finished {
            // Ignore errors, because the command reports its own. After dropping privileges it may
            // be unable to remove the file, but it can still truncate it.
            let _ = self.file.set_len(0);
            let _ = fs::remove_file(&self.path);
        }
    }
}

fn cant_write(path: &Path, error: &io::Error) -> anyhow::Error {
    anyhow!("can't write {}: {error}", path.display())
}
