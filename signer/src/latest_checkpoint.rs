//! The largest witnessed checkpoint that this signer has accepted, in the file `checkpoint`.
//!
//! The signer stores a checkpoint before it relies on it, so the file covers everything that it may
//! have signed. A rollback can't abandon those entries without an override ([`crate::rollback`]),
//! and the cosignatures prove to a recovering server which history it must continue.
//!
//! It isn't in the journal, because each checkpoint has several kilobytes of signatures.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use strongroom_eventlog::{Checkpoint, Note};
use strongroom_secrets::{IfExists, remove_drafts, sync_directory, write_durably};

use crate::BoxError;

const FILE: &str = "checkpoint";

/// The checkpoint file couldn't be read or written.
#[derive(Debug, thiserror::Error)]
#[error("can't {step} the latest witnessed checkpoint, {}: {source}", path.display())]
pub struct CheckpointFileError {
    step: &'static str,
    path: PathBuf,
    source: BoxError,
}

/// A checkpoint whose cosignatures this signer has verified.
#[derive(Clone, Debug)]
pub struct LatestCheckpoint {
    /// The signed note, with its cosignatures.
    pub note: String,
    /// The number of entries that it covers.
    pub size: u64,
    /// The number at the end of its origin, or 0.
    pub name_number: u32,
}

impl LatestCheckpoint {
    fn parse(note: String) -> Result<Self, BoxError> {
        let checkpoint: Checkpoint = note.parse::<Note>()?.text().parse()?;
        // The origin is `strongroom/<log>` or `strongroom/<log>/<number>`.
        let name_number = checkpoint.origin().split('/').nth(2).map_or(Ok(0), str::parse)?;
        Ok(Self { size: checkpoint.head().size, name_number, note })
    }

    /// Reads the checkpoint in a signer's directory. Returns `None` if it hasn't accepted one.
    pub fn read(directory: &Path) -> Result<Option<Self>, CheckpointFileError> {
        match fs::read_to_string(directory.join(FILE)) {
            Ok(note) => Self::parse(note).map(Some).map_err(failure("parse", directory)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failure("read", directory)(error)),
        }
    }

    /// Like [`Self::read`], and deletes what interrupted writes left behind. The caller must hold
    /// the journal's lock.
    pub(crate) fn open(directory: &Path) -> Result<Option<Self>, CheckpointFileError> {
        remove_drafts(&directory.join(FILE)).map_err(failure("clean up after", directory))?;
        Self::read(directory)
    }

    /// Durably replaces the file. A crash leaves either the old or the new checkpoint.
    pub(crate) fn write(directory: &Path, note: &Note) -> Result<Self, CheckpointFileError> {
        let latest = Self::parse(note.to_string()).map_err(failure("parse", directory))?;
        write_durably(&directory.join(FILE), latest.note.as_bytes(), IfExists::Replace)
            .map_err(failure("write", directory))?;
        Ok(latest)
    }

    /// Durably deletes the file, once a quorum has abandoned its entries.
    pub(crate) fn remove(directory: &Path) -> Result<(), CheckpointFileError> {
        fs::remove_file(directory.join(FILE))
            .and_then(|()| sync_directory(directory))
            .map_err(failure("delete", directory))
    }
}

fn failure<E: Into<BoxError>>(
    step: &'static str,
    directory: &Path,
) -> impl FnOnce(E) -> CheckpointFileError {
    let path = directory.join(FILE);
    move |source| CheckpointFileError { step, path, source: source.into() }
}
