//! The HSM's user PIN, read from its file at startup and again on reconnect if the file has
//! changed.
//!
//! A PIN that the HSM has refused is never tried again, not even after a restart, because a few
//! more attempts would lock the HSM.

use std::{fs, path::Path, time::SystemTime};

use strongroom_secrets::{RefusedPin, SecretFileError, SecretText, read_secret_text};

pub(super) struct Pin {
    pub(super) text: SecretText,
    /// The file's modification time when it was read.
    modified: Option<SystemTime>,
    /// Whether the HSM has refused this PIN.
    pub(super) refused: bool,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(Pin: std::fmt::Debug, std::fmt::Display, serde::Serialize);

impl Pin {
    /// Reads the PIN, and checks it against the on-disk record of a refused one.
    pub(super) fn read(path: &Path, refused_pin: &RefusedPin) -> Result<Self, SecretFileError> {
        // Take the timestamp before the contents, so that a change in between is detected later.
        let modified = modified(path);
        let text = read_secret_text(path)?;
        let refused = refused_pin.is_refused(&text);
        if refused {
            let record = refused_pin.file().display();
            tracing::error!(
                "the HSM refused this PIN earlier, so it won't be retried: write the correct PIN \
                to {}. If this PIN is now correct, remove {record} and restart",
                path.display()
            );
        }
        Ok(Self { text, modified, refused })
    }

    /// Returns `true` if the file has been modified or touched since it was read.
    pub(super) fn was_modified(&self, path: &Path) -> bool {
        let now = modified(path);
        now.is_some() && now != self.modified
    }
}

fn modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}
