//! Rolls a stopped signer's log back to an earlier entry, for `strongroom-signer rollback`.
//!
//! A rollback needs a *certificate* signed by a quorum, which names the entry to continue from. The
//! signer verifies it against its own log copy, records it in the journal, and then truncates the
//! copy. Entries under its [latest witnessed checkpoint](crate::latest_checkpoint) stay, unless the
//! certificate explicitly abandons witnessed entries. The signing history (attempts that may have
//! been signed, and promises not to sign) is always preserved.

use std::path::Path;

use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Command, Digest, Head, Position, RecordedEntry, Refusal,
    audit::VerifiedState,
    governance::{ActiveGovernance, LogRolledBack},
};

use crate::{
    follower::decode_entry,
    journal::JournalError,
    latest_checkpoint::{CheckpointFileError, LatestCheckpoint},
    log_copy::{LogCopy, LogCopyError},
    signing_history::SigningHistory,
};

const COPY: &str = "log.jsonl";

/// Why a rollback was rejected or failed.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum RollbackError {
    /// The journal couldn't be opened or written.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The log copy couldn't be verified or truncated.
    #[error(transparent)]
    Copy(#[from] LogCopyError),
    /// The latest witnessed checkpoint couldn't be read or deleted.
    #[error(transparent)]
    Checkpoint(#[from] CheckpointFileError),
    /// The certificate is invalid under the governance configuration at the rollback point, or at
    /// the end of the log copy.
    #[error("the certificate is refused: {0}")]
    Refused(#[from] Refusal),
    /// The certificate abandons some of the first `witnessed` entries, but isn't an override.
    #[error(
        "witnesses have cosigned this signer's log up to entry {witnessed}, so it may have signed \
         for entries that the certificate abandons. Nothing was changed. Don't lift the rollback's \
         freeze: run `strongroom-server log recover` again, with this signer"
    )]
    Witnessed { witnessed: u64 },
    /// The log copy has entries that the certificate doesn't abandon. Holds its last position.
    #[error(
        "this signer has the log up to entry {0}, which is more than the certificate abandons. \
         Nothing was changed. Run `strongroom-server log recover` again, with this signer"
    )]
    Further(Position),
    /// The rollback number isn't higher than all earlier ones. It must be, because it is part of
    /// the log's name.
    #[error(
        "the certificate has rollback number {number}, but the number must be higher than {last}: \
         pass one to `strongroom-server log recover --number`"
    )]
    Number { number: u32, last: u32 },
    /// The log copy doesn't start with the pinned genesis.
    #[error("entry 1 of the log copy has hash {actual}, but {pinned} is pinned")]
    Genesis { actual: Digest, pinned: Digest },
}

/// A rollback that this signer's operator has applied, as the journal records it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AcceptedRollback {
    /// The quorum's certificate.
    pub certificate: LogRolledBack,
    /// The last entry that stays in the log copy. It is the one from which the log continues, or
    /// else the last witnessed one, if the copy is behind or on another branch.
    pub kept: Head,
}

/// The facts from the log copy that the certificate is checked against.
#[derive(Default)]
struct CopyContent {
    /// The governance configuration at the entry from which the log continues, if the copy has it.
    governance: Option<ActiveGovernance>,
    /// The copy's last witnessed entry, or else its first one.
    last_witnessed: Head,
    /// The state after the copy's last entry.
    verified: VerifiedState,
}

/// Verifies and records the certificate, truncates the log copy, and returns the number of bytes
/// removed.
///
/// Idempotent. If a crash prevents the truncation, the signer completes it at its next start.
pub fn roll_back(
    directory: &Path,
    genesis: Digest,
    certificate: &LogRolledBack,
) -> Result<u64, RollbackError> {
    let signing_history = SigningHistory::open(&directory.join("journal"))?;
    let acknowledged = signing_history.acknowledged();
    let mut witnessed = 0;
    if let Some(earlier) = signing_history.rolled_back() {
        // A crash may have prevented the truncation after the earlier certificate.
        let cut = finish(directory, earlier, acknowledged)?;
        if earlier.certificate == *certificate {
            return Ok(cut);
        }
        require_higher_number(certificate, earlier.certificate.rollback.number)?;
        // An override deletes the checkpoint, but the entries that it keeps are still witnessed.
        if earlier.certificate.rollback.abandons_witnessed {
            witnessed = earlier.kept.position.get();
        }
    }
    witnessed = witnessed.max(LatestCheckpoint::read(directory)?.map_or(0, |latest| latest.size));
    let content =
        read_copy(directory, genesis, acknowledged, certificate.rollback.from, witnessed)?;
    let kept = check_certificate(&content, witnessed, certificate)?;
    let accepted = AcceptedRollback { certificate: certificate.clone(), kept };
    signing_history.roll_back(&accepted)?;
    // The journal stays locked meanwhile, so that no signer can start and append to the copy.
    finish(directory, &accepted, kept)
}

/// Replays the log copy. `witnessed` is the number of its entries that witnesses have cosigned.
fn read_copy(
    directory: &Path,
    genesis: Digest,
    acknowledged: Head,
    from: Head,
    witnessed: u64,
) -> Result<CopyContent, RollbackError> {
    let mut content = CopyContent::default();
    let mut first = None;
    LogCopy::open(&directory.join(COPY), acknowledged, |entry, leaf, payload| {
        let recorded = decode_entry(entry, payload, leaf)?;
        strongroom_chains::accept(&mut content.verified, &recorded, |_, _| ())?;
        first.get_or_insert(recorded.head.leaf);
        if recorded.head == from {
            content.governance = content.verified.state().governance.in_force().ok().cloned();
        }
        if recorded.head.position.get() <= witnessed.max(1) {
            content.last_witnessed = recorded.head;
        }
        Ok(())
    })?;
    match first.filter(|first| *first != genesis) {
        Some(actual) => Err(RollbackError::Genesis { actual, pinned: genesis }),
        None => Ok(content),
    }
}

/// Verifies the certificate against the log copy, and returns the last entry to keep.
fn check_certificate(
    content: &CopyContent,
    witnessed: u64,
    certificate: &LogRolledBack,
) -> Result<Head, RollbackError> {
    let rollback = &certificate.rollback;
    if let Some(governance) = &content.governance {
        certificate.check(governance, rollback.from)?;
    }
    let latest = content.verified.state().governance.in_force()?;
    certificate.check_latest_quorum(latest)?;
    // The copy may have a later name than the journal, if the log's keys changed or this signer
    // followed a rollback without needing its certificate.
    require_higher_number(certificate, latest.rollbacks)?;
    // Never truncate entries that the quorum didn't know of: this signer may hold the only copy.
    let last = content.verified.head().position;
    if last > rollback.abandoned {
        return Err(RollbackError::Further(last));
    }
    let from = rollback.from.position.get();
    match content.governance {
        Some(_) if witnessed <= from || rollback.abandons_witnessed => Ok(rollback.from),
        // The signer can't tell where its branch left the surviving one, so it drops all that isn't
        // witnessed. It cosigns and signs nothing until it has followed the log to the rollback.
        None if witnessed < from => Ok(content.last_witnessed),
        Some(_) | None => Err(RollbackError::Witnessed { witnessed }),
    }
}

const fn require_higher_number(
    certificate: &LogRolledBack,
    last: u32,
) -> Result<(), RollbackError> {
    let number = certificate.rollback.number;
    if number <= last {
        return Err(RollbackError::Number { number, last });
    }
    Ok(())
}

/// Removes the abandoned entries and their checkpoint, unless the log has already continued past
/// the rollback. Returns the number of bytes removed from the log copy.
pub(crate) fn finish(
    directory: &Path,
    accepted: &AcceptedRollback,
    acknowledged: Head,
) -> Result<u64, RollbackError> {
    let AcceptedRollback { certificate, kept } = accepted;
    let latest = LatestCheckpoint::read(directory)?;
    let is_renamed = |latest: &LatestCheckpoint| latest.name_number >= certificate.rollback.number;
    if acknowledged.position > kept.position || latest.as_ref().is_some_and(is_renamed) {
        return Ok(0);
    }
    if certificate.rollback.abandons_witnessed
        && latest.is_some_and(|latest| latest.size > kept.position.get())
    {
        LatestCheckpoint::remove(directory)?;
    }
    let copy = directory.join(COPY);
    // The rollback entry's events depend on the state, so recognize it by its command: a payload
    // without events, less its closing bracket.
    let command = Command::RollBackLog(certificate.clone());
    let mut continued = RecordedEntry::payload(&command, &[]).map_err(|error| {
        LogCopyError::Io { step: "truncate", path: copy.clone(), source: error.into() }
    })?;
    continued.pop();
    let cut = LogCopy::truncate(&copy, kept.position, &continued)?;
    if cut > 0 {
        tracing::warn!(bytes = cut, entry = %kept.position, "removed the abandoned end of the log copy");
    }
    Ok(cut)
}
