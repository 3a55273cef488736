//! A cursor saves how far a network's blocks were read. It only saves work: without a valid cursor the
//! server reads the blocks again.

use super::skipped::Skipped;
use serde::{Deserialize, Serialize};
use std::{fs, io, path::PathBuf};
use strongroom_domain::{Head, Network, deposit::BlockRef};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cursor {
    /// The last blocks that were read, lowest first. The log has the deposits of these and all
    /// lower blocks, except for `skipped`. If the chain has replaced some of them, they are read again.
    pub blocks: Vec<BlockRef>,
    pub skipped: Skipped,
    /// The log's head when the cursor was saved. If the log doesn't have this entry, it is another log or
    /// an older copy, so it may lack deposits of these blocks.
    pub log: Head,
}

/// Stores each network's cursor in a small file. The files aren't synced, because an old or damaged
/// one after a crash does no harm.
#[derive(Clone, Debug)]
pub struct CursorFolder(PathBuf);

impl CursorFolder {
    /// The folder must exist.
    pub const fn new(folder: PathBuf) -> Self {
        Self(folder)
    }

    fn file(&self, network: Network) -> PathBuf {
        self.0.join(format!("deposits-{network}.cursor"))
    }

    /// `None` if there is no readable cursor.
    pub fn load(&self, network: Network) -> Option<Cursor> {
        let file = self.file(network);
        let read = match fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            read => read,
        };
        let cursor = read.and_then(|bytes| serde_json::from_slice(&bytes).map_err(Into::into));
        cursor
            .inspect_err(|error: &io::Error| {
                tracing::warn!(file = %file.display(), %error, "the cursor is unreadable");
            })
            .ok()
    }

    /// A failure is only logged, because blocks can be read again.
    pub fn save(&self, network: Network, cursor: &Cursor) {
        let file = self.file(network);
        let next = file.with_extension("next");
        let saved = serde_json::to_vec(cursor)
            .map_err(io::Error::from)
            .and_then(|bytes| fs::write(&next, bytes))
            .and_then(|()| fs::rename(&next, &file));
        if let Err(error) = saved {
            let file = file.display();
            tracing::warn!(%file, %error, "can't save the cursor, so a restart reads blocks again");
        }
    }
}
