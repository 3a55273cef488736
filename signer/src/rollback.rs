//! Rolls a stopped signer's log back to an earlier entry, for `strongroom-signer rollback`.
//!
//! A rollback needs a *certificate* signed by a quorum, which names the entry to continue from and
//! the *abandoned* head. The signer verifies it against its own log copy, records it in the
//! journal, and then truncates the copy. The signing history (attempts that may have been signed,
//! and promises not to sign) is preserved.

use std::path::Path;

use strongroom_domain::{
    Command, Digest, Head, RecordedEntry, Refusal,
    audit::VerifiedState,
    governance::{ActiveGovernance, LogRolledBack},
};

use crate::{
    follower::decode_entry,
    journal::JournalError,
    log_copy::{LogCopy, LogCopyError},
    signing_history::SigningHistory,
};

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
    /// The certificate is invalid under the governance configuration at the rollback point, or
    /// at the end of the log copy.
    #[error("the certificate is refused: {0}")]
    Refused(#[from] Refusal),
    /// The log copy doesn't contain the entry to continue from.
    #[error("this signer's copy of the log has no entry {} with hash {}", .0.position, .0.leaf)]
    Unknown(Head),
    /// The log copy has entries that the certificate doesn't abandon. Holds the copy's head.
    #[error(
        "this signer has the log up to entry {} with hash {}, which the certificate does not \
        abandon. Recover those entries from this signer, or have a new certificate signed", .0.position,
        .0.leaf
    )]
    Further(Head),
    /// The rollback number isn't higher than all earlier ones. It must be, because it is part of
    /// the log's name.
    #[error(
        "the certificate has rollback number {number}, but the number must be higher than {last}"
    )]
    Number { number: u32, last: u32 },
    /// The log copy doesn't start with the pinned genesis.
    #[error("entry 1 of the log copy has hash {actual}, but {pinned} is pinned")]
    Genesis { actual: Digest, pinned: Digest },
}

/// The facts from the log copy that the certificate is checked against.
#[derive(Default)]
struct CopyContent {
    /// The governance configuration at the entry from which the log continues.
    governance: Option<ActiveGovernance>,
    /// The copy's entry at the position of the abandoned head.
    abandoned: Option<Head>,
    /// The copy's last entry.
    last: Head,
    /// The highest rollback number in the copy, including its abandoned part.
    last_number: u32,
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

/// Replays the log copy and verifies the certificate against it.
fn check_certificate(
    copy: &Path,
    genesis: Digest,
    acknowledged: Head,
    certificate: &LogRolledBack,
) -> Result<(), RollbackError> {
    let rollback = &certificate.rollback;
    let mut verified = VerifiedState::default();
    let mut content = CopyContent::default();
    let mut first = None;
    LogCopy::open(copy, acknowledged, |entry, leaf, payload| {
        let recorded = decode_entry(entry, payload, leaf)?;
        strongroom_chains::accept(&mut verified, &recorded, |_, _| ())?;
        first.get_or_insert(recorded.head.leaf);
        if recorded.head == rollback.from {
            content.governance = verified.state().governance.in_force().ok().cloned();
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
    certificate.check_latest_quorum(verified.state().governance.in_force()?)?;
    // The copy may contain a later rollback than the journal does, if this signer followed the
    // rolled-back log without needing a certificate.
    if rollback.number <= content.last_number {
        return Err(RollbackError::Number { number: rollback.number, last: content.last_number });
    }
    // Never truncate entries that the certificate doesn't cover: this signer may hold the only
    // copy.
    let is_other_history = content.abandoned.is_some_and(|head| head != rollback.abandoned);
    if is_other_history || content.last.position > rollback.abandoned.position {
        return Err(RollbackError::Further(content.last));
    }
    Ok(())
}

/// Truncates the abandoned entries, unless the log has already continued past the rollback. Returns
/// the number of bytes removed.
pub(crate) fn finish(
    copy: &Path,
    certificate: &LogRolledBack,
    acknowledged: Head,
) -> Result<u64, LogCopyError> {
    let from = certificate.rollback.from;
    if acknowledged.position > from.position {
        return Ok(0);
    }
    // The rollback entry's events depend on the state, so recognize it by its command: a payload
    // without events, less its closing bracket.
    let command = Command::RollBackLog(certificate.clone());
    let mut continued = RecordedEntry::payload(&command, &[]).map_err(|error| {
        LogCopyError::Io { step: "truncate", path: copy.to_owned(), source: error.into() }
    })?;
    continued.pop();
    let cut = LogCopy::truncate(copy, from.position, &continued)?;
    if cut > 0 {
        tracing::warn!(bytes = cut, entry = %from.position, "removed the abandoned end of the log copy");
    }
    Ok(cut)
}
