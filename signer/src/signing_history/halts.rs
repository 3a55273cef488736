//! The *emergency halts* that this signer received directly: security officers' signed orders to
//! use no key until a quorum lifts them.
//!
//! They stay in the journal after a quorum has lifted them, because a rollback of the log can
//! abandon the entry that did.

use serde::{Deserialize, Serialize};
use strongroom_domain::{FreezeId, freeze::SignedHalt};

use super::{JournalRecord, SigningHistory};
use crate::journal::JournalError;

/// A halt whose signature this signer has verified.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredHalt {
    /// The ID by which a quorum lifts it.
    pub id: FreezeId,
    /// The halt, which the signer reports to the server until the log has it.
    pub signed: SignedHalt,
}

impl SigningHistory {
    /// Records a halt. It applies to other requests immediately, even if the write fails, and is
    /// durable when this returns. A repetition writes nothing, so replays can't fill the disk.
    ///
    /// Don't call it concurrently: a repetition could return before the first write has finished.
    pub(crate) fn halt(&self, stored: StoredHalt) -> Result<(), JournalError> {
        if self.lock().halts.insert(stored.id, stored.clone()).is_some() {
            return self.journal().check_writable();
        }
        let (halt, officer) = (stored.id, stored.signed.halt.officer);
        tracing::warn!(%halt, %officer, "emergency halt: this signer uses no key until it is lifted");
        self.journal().append_durable(&[JournalRecord::Halted(stored)])
    }

    /// Returns the stored halts whose ID `is_wanted`.
    pub fn halts(&self, is_wanted: impl Fn(FreezeId) -> bool) -> Vec<StoredHalt> {
        self.lock().halts.values().filter(|stored| is_wanted(stored.id)).cloned().collect()
    }
}
