//! The PIN of a token. A refused PIN is never tried again, not even after a restart, because a few
//! more attempts lock the token.

use std::{fs, path::Path, time::SystemTime};

use strongroom_secrets::{RefusedPin, SecretFileError, SecretText, read_secret_text};

pub(super) struct Pin {
    pub(super) text: SecretText,
    modified: Option<SystemTime>,
    /// Whether the token refused this PIN.
    pub(super) refused: bool,
}

impl Pin {
    pub(super) fn read(path: &Path, refused_pin: &RefusedPin) -> Result<Self, SecretFileError> {
        // Read before the text, so that a change in between is noticed later.
        let modified = modified(path);
        let text = read_secret_text(path)?;
        let refused = refused_pin.is_refused(&text);
        if refused {
            let record = refused_pin.file().display();
            tracing::error!(
                "the token refused this PIN earlier, so it is not tried again: write the right PIN \
                 into {}. If this PIN is right now, remove {record} and restart",
                path.display()
            );
        }
        Ok(Self { text, modified, refused })
    }

    /// Whether the file was changed or touched since it was read.
    pub(super) fn was_modified(&self, path: &Path) -> bool {
        let now = modified(path);
        now.is_some() && now != self.modified
    }
}

fn modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path).and_then(|metadata| metadata.modified()).ok()
}
