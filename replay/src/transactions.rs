//! An auditor's additional checks of keys and transactions, beyond what makes a log entry valid
//! (`chains::accept`).
//!
//! A valid log can contain an invalid key share backup or unsigned transaction. Signers keep
//! following such a log and only refuse to act on the item, but an auditor still needs to know about
//! it. An *attempt* is one of the transactions built for a transfer.

use crate::audit_findings::{AuditFindings, FindingKind};
use strongroom_chains::{
    TransferContext,
    backup::{CommitmentError, check_commitment},
    family,
};
use strongroom_domain::{
    Bytes, Event, KeyId, Network, RecordedEvent, State, Stream, Timestamp, TransferId,
    key::{BackedUp, KeyEvent},
    reason::ReasonRenderer,
    transfer::{AttemptFound, AttemptSigned, Attempts, TransferEvent},
};

#[derive(Debug, thiserror::Error)]
enum EventError {
    #[error("the log doesn't contain its wallet, key or transfer")]
    Unknown,

    #[error("a backup of a share: {0}")]
    Backup(#[from] CommitmentError),
    #[error("the transaction of attempt {attempt}: {reason}")]
    Attempt { attempt: u32, reason: String },
}

/// Checks an event. `after` is the state immediately after it.
pub(crate) fn check(
    after: &State,
    recorded_event: RecordedEvent<'_>,
    findings: &mut AuditFindings,
) {
    let checked = match (recorded_event.stream, recorded_event.event) {
        (Stream::Key(id), Event::Key(KeyEvent::BackedUp(backed_up))) => {
            check_backup(after, id, backed_up)
        }
        (
            Stream::Transfer(id),
            Event::Transfer(
                TransferEvent::AttemptAuthorized(_) | TransferEvent::ReturnAuthorized(_),
            ),
        ) => check_attempt(after, id, recorded_event.time),
        _ => Ok(()),
    };
    let is_key = matches!(recorded_event.stream, Stream::Key(_));
    let kind = if is_key { FindingKind::BadKeyBackup } else { FindingKind::InvalidAttempt };
    findings.record(kind, recorded_event.head.position.get(), checked);
}

pub(crate) struct EventSignatures {
    pub(crate) key: KeyId,
    pub(crate) network: Network,
    pub(crate) signatures: Vec<[u8; 64]>,
}

/// Extracts the transaction signatures from an event. `after` is the state immediately after it.
pub(crate) fn signatures(
    after: &State,
    recorded_event: RecordedEvent<'_>,
) -> Option<EventSignatures> {
    let (Stream::Transfer(id), Event::Transfer(event)) =
        (recorded_event.stream, recorded_event.event)
    else {
        return None;
    };
    let attempts = after.transfers.get(&id)?.attempts()?;
    let network = attempts.request.intent.network();
    let signatures = if let TransferEvent::AttemptSigned(AttemptSigned { raw, .. })
    | TransferEvent::AttemptFound(AttemptFound { raw, .. }) = event
    {
        family(network).ok()?.signatures(raw)?
    } else if let TransferEvent::PartiallySigned(partial) = event {
        partial.signatures.iter().map(Bytes::array).collect::<Option<_>>()?
    } else {
        return None;
    };
    Some(EventSignatures { key: attempts.current.key, network, signatures })
}

fn check_backup(state: &State, id: KeyId, backup: &BackedUp) -> Result<(), EventError> {
    let existing =
        state.keys.get(&id).and_then(|key| key.existing().ok()).ok_or(EventError::Unknown)?;
    let participant = existing.index_of(backup.signer).ok_or(EventError::Unknown)?;
    let protocol = existing.plan.protocol;
    Ok(check_commitment(protocol, &existing.public_package, participant, &backup.commitment)?)
}

fn attempts(state: &State, id: TransferId) -> Result<&Attempts, EventError> {
    state.transfers.get(&id).and_then(|transfer| transfer.attempts()).ok_or(EventError::Unknown)
}

/// Checks the current attempt with the same rules as signers.
fn check_attempt(state: &State, id: TransferId, time: Timestamp) -> Result<(), EventError> {
    // A withdrawal in a batch has only a copy of the batch's attempt. The batch's own event is in
    // the same entry, and carries the transaction.
    if state.transfers.get(&id).is_some_and(|transfer| transfer.batch().is_some()) {
        return Ok(());
    }
    let attempt = attempts(state, id)?.current.attempt;
    let checked = TransferContext::from_state(state, id)
        .and_then(|context| strongroom_chains::check(&context, time));
    checked.map(drop).map_err(|refusal| EventError::Attempt {
        attempt,
        reason: ReasonRenderer::new(state).summary(&refusal.reason),
    })
}
