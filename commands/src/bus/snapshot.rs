//! Snapshots of the state that a bus derived from its log, so that the next start doesn't have to
//! replay the whole log.

use serde::{Deserialize, Serialize};
use strongroom_domain::{Head, State};
use strongroom_store::{AppendLog, ReadError, Record};

use super::{LoadError, core::evolve};

/// The state as of an entry. The bus doesn't verify it, so load only a snapshot that this server
/// wrote itself.
#[derive(Default, Serialize, Deserialize)]
pub struct Snapshot(pub(super) State);

impl Snapshot {
    /// Returns the last entry that the state contains.
    pub const fn head(&self) -> Head {
        self.0.head
    }

    /// Applies the entry after [`Self::head`]. Discard the snapshot if this fails.
    pub fn apply(&mut self, record: &Record) -> Result<(), LoadError> {
        evolve(&mut self.0, record)
    }

    /// Returns whether the log contains the snapshot's last entry, whose hash commits to all
    /// earlier entries. The empty snapshot matches every log.
    pub(super) async fn belongs_to(&self, log: &dyn AppendLog) -> Result<bool, ReadError> {
        let head = self.0.head;
        if head == Head::EMPTY || head.position > log.head().position {
            return Ok(head == Head::EMPTY);
        }
        let page = log.read_from(head.position, 1).await?;
        Ok(page.first().is_some_and(|record| record.leaf() == head.leaf))
    }
}
