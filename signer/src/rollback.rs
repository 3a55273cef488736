//! Lets a stopped signer continue from an earlier entry of the log. Checks a quorum's certificate
//! with the signer's own copy, records it in the journal, and then truncates the copy. Recorded
//! attempts and abstentions stay recorded.

use std::path::Path;

use strongroom_domain::{
    Command, Digest, Head, RecordedEntry, Refusal, Stream,
    audit::VerifiedState,
    governance::{ActiveGovernance, GovernanceEvent, LogRolledBack},
};

use crate::{
    follower::read,
    journal::JournalError,
    log_copy::{LogCopy, LogCopyError},
    signing_history::SigningHistory,
};

#[derive(Debug, thiserror::Error)]
pub enum RollbackError {
    #[error(transparent)]
    Journal(#[from] JournalError),
    #[error(transparent)]
    Copy(#[from] LogCopyError),
    #[error("the certificate is refused: {0}")]
    Refused(#[from] Refusal),
    #[error("this signer's copy of the log has no entry {} with hash {}", .0.position, .0.leaf)]
    Unknown(Head),
    #[error(
        "this signer has the log up to entry {} with hash {}, which the certificate does not give \
         up. Recover those entries from this signer, or have a new certificate signed", .0.position,
        .0.leaf
    )]
    Further(Head),
    /// The log's name contains the rollback's number.
    #[error(
        "the certificate has rollback number {number}, but the number must be higher than {last}"
    )]
    Number { number: u32, last: u32 },
    #[error("entry 1 of the log copy has hash {actual}, but {pinned} is pinned")]
    Genesis { actual: Digest, pinned: Digest },
}

/// What the log copy says about the certificate.
#[derive(Default)]
struct CopyContent {
    /// The governance configuration at the entry from which the log continues.
    governance: Option<ActiveGovernance>,
    /// The entry at the position of the abandoned head.
    abandoned: Option<Head>,
    last: Head,
    /// The highest number of a rollback in the copy, abandoned or not.
    last_number: u32,
}

/// Checks and records the certificate, and truncates the copy. Returns the number of removed bytes.
/// The same certificate again changes nothing. If a crash prevents the truncation, the next start
/// does it.
pub fn roll_back(
    directory: &Path,
    genesis: Digest,
    certificate: &LogRolledBack,
) -> Result<u64, RollbackError> {
    let copy = directory.join("log.jsonl");
    let signing_history = SigningHistory::open(&directory.join("journal"))?;
    if signing_history.rolled_back() == Some(certificate) {
        return Ok(finish(&copy, certificate, signing_history.acknowledged())?);
    }
    if let Some(earlier) = signing_history.rolled_back() {
        let number = certificate.rollback.number;
        let last = earlier.rollback.number;
        if number <= last {
            return Err(RollbackError::Number { number, last });
        }
        // A crash may have prevented the truncation after the earlier certificate.
        finish(&copy, earlier, signing_history.acknowledged())?;
    }
    check_certificate(&copy, genesis, signing_history.acknowledged(), certificate)?;
    signing_history.roll_back(certificate)?;
    Ok(finish(&copy, certificate, certificate.rollback.from)?)
}

/// Compares a certificate with the signer's copy of the log.
fn check_certificate(
    copy: &Path,
    genesis: Digest,
    acknowledged: Head,
    certificate: &LogRolledBack,
) -> Result<(), RollbackError> {
    let rollback = &certificate.rollback;
    let mut audited = VerifiedState::default();
    let mut content = CopyContent::default();
    let mut first = None;
    LogCopy::open(copy, acknowledged, |entry, leaf, payload| {
        let recorded = read(entry, payload, leaf).map_err(|error| error.reason)?;
        strongroom_chains::accept(&mut audited, &recorded, |_, _| ())
            .map_err(|violation| violation.to_string())?;
        first.get_or_insert(recorded.head.leaf);
        if recorded.head == rollback.from {
            content.governance = audited.state().governance.in_force().ok().cloned();
        }
        if recorded.head.position == rollback.abandoned.position {
            content.abandoned = Some(recorded.head);
        }
        content.last = recorded.head;
        if let Command::RollBackLog(rolled_back) = &recorded.command {
            content.last_number = content.last_number.max(rolled_back.rollback.number);
        }
        Ok(())
    })?;
    if let Some(first) = first.filter(|first| *first != genesis) {
        return Err(RollbackError::Genesis { actual: first, pinned: genesis });
    }
    let governance = content.governance.ok_or(RollbackError::Unknown(rollback.from))?;
    certificate.check(&governance, rollback.from)?;
    // The copy may contain a later rollback than the journal, if this signer followed the rolled-back
    // log without a certificate.
    if rollback.number <= content.last_number {
        return Err(RollbackError::Number { number: rollback.number, last: content.last_number });
    }
    // Entries that the certificate doesn't name must not be cut off, because this signer may be the
    // only one that has them.
    let is_other_history = content.abandoned.is_some_and(|head| head != rollback.abandoned);
    if is_other_history || content.last.position > rollback.abandoned.position {
        return Err(RollbackError::Further(content.last));
    }
    Ok(())
}

/// Removes the abandoned entries, unless the log was already continued.
pub(crate) fn finish(
    copy: &Path,
    certificate: &LogRolledBack,
    acknowledged: Head,
) -> Result<u64, LogCopyError> {
    let from = certificate.rollback.from;
    if acknowledged.position > from.position {
        return Ok(0);
    }
    let event = GovernanceEvent::from(certificate.clone()).into();
    let command = Command::RollBackLog(certificate.clone());
    let continued =
        RecordedEntry::payload(&command, &[(Stream::Governance, event)]).unwrap_or_default();
    let cut = LogCopy::truncate(copy, from.position, &continued)?;
    if cut > 0 {
        tracing::warn!(bytes = cut, entry = %from.position, "removed the abandoned end of the log copy");
    }
    Ok(cut)
}
