//! Compares the event log at startup with the checkpoint that was saved last, so that the server
//! doesn't serve a log that has lost entries.
//!
//! A *checkpoint* is the log's signed size and Merkle root, cosigned by independent *witnesses*. A
//! *rollback* is a quorum's decision to give up lost entries, which makes earlier checkpoints
//! outdated.

use super::{CosignedCheckpoint, Policy};
use crate::Bus;
use std::time::{Duration, UNIX_EPOCH};
use strongroom_domain::Reason;
use strongroom_store::{ReadError, tree_head};

/// Why the server refuses to serve the log.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant documents its fields")]
pub enum LogRollbackError {
    /// The saved checkpoint doesn't verify against this log's keys.
    #[error(
        "the saved checkpoint doesn't belong to this log ({0}). It was altered, or is another \
         log's: restore it from the backup of the data directory"
    )]
    Corrupt(Reason),
    /// The log ends at entry `end`, but the checkpoint covers `cosigned` entries.
    #[error(
        "this log ends at entry {end}, but its witnesses have cosigned {cosigned} entries: it is a \
         restored older copy, and is not served. Any signer's copy can restore it: recover the \
         missing entries with `strongroom-server log recover`. If \
         no signer has them, the governance quorum can sign a rollback so that the log continues"
    )]
    Older { end: u64, cosigned: u64 },
    /// The log has had `rollbacks` rollbacks, but the checkpoint follows the later rollback number
    /// `cosigned`.
    #[error(
        "this log was rolled back {rollbacks} times, and its witnesses have cosigned what follows \
         rollback {cosigned}: it is a restored older copy, and is not served. Get the missing \
         entries back from a signer's copy with `strongroom-server log recover`"
    )]
    BeforeRollback { rollbacks: u32, cosigned: u32 },
    /// The checkpoint covers this many entries, but their root hash differs from the log's.
    #[error(
        "the first {0} entries of this log differ from those that its witnesses have cosigned: it \
         has a different history, and is not served. Compare the copies with \
         `strongroom-server log recover`"
    )]
    Other(u64),
    /// The store failed to read the log.
    #[error("the log can't be read: {0}")]
    Read(#[from] ReadError),
}

/// Parses saved earlier checkpoints. Skips those without enough cosignatures from the witnesses in
/// the current governance configuration.
pub fn load_saved_earlier(bus: &Bus, texts: &[String]) -> Vec<CosignedCheckpoint> {
    let policy = Policy::current(bus).ok();
    let verified = |text: &String| {
        let checkpoint = policy.as_ref()?.verify_witnessed(text).ok()?;
        let cosigned_at = checkpoint.cosigners.iter().map(|cosigner| cosigner.at).max()?;
        // The time at which the server verified it was not saved.
        let since = UNIX_EPOCH.checked_add(Duration::from_secs(cosigned_at))?;
        Some(CosignedCheckpoint { since, ..checkpoint })
    };
    texts.iter().filter_map(verified).collect()
}

/// Verifies the log against the saved checkpoint, and returns the checkpoint.
///
/// Returns `None` if it is outdated, because the log has since been rolled back, or its witnesses
/// or keys have changed.
pub async fn load_saved(
    bus: &Bus,
    text: &str,
) -> Result<Option<CosignedCheckpoint>, LogRollbackError> {
    let policy = Policy::current(bus).map_err(LogRollbackError::Corrupt)?;
    let rollbacks = policy.rollbacks();
    match policy.rollbacks_named_in(text) {
        Some(number) if number < rollbacks => return Ok(None),
        Some(cosigned) if cosigned > rollbacks => {
            return Err(LogRollbackError::BeforeRollback { rollbacks, cosigned });
        }
        Some(_) | None => {}
    }
    let head = policy.signed(text).map_err(LogRollbackError::Corrupt)?;
    let log = bus.log();
    let cosigned = head.size;
    let end = log.head().position.get();
    if end < cosigned {
        return Err(LogRollbackError::Older { end, cosigned });
    }
    if tree_head(log.as_ref(), cosigned).await?.root != head.root {
        return Err(LogRollbackError::Other(cosigned));
    }
    Ok(policy.verify_witnessed(text).ok())
}
