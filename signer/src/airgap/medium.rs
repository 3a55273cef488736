//! Imports the event log into an air-gapped signer from a *medium*, such as a USB stick or scanned
//! QR codes, at the start of an offline signing session.
//!
//! Each line is a JSON request as the server would send it, carrying either entries or a checkpoint
//! (a signed tree head), and the signer verifies it like any other. All other requests are
//! rejected, because only the log may determine what is signed, never the medium.

use std::io::{self, BufRead, Read as _};

use strongroom_domain::{
    ErrorCode, Position, Reason, Refusal,
    protocol::{LogEntry, SignerRequest, SignerResponse},
};
use strongroom_eventlog::EntryRef;
use strongroom_transport::MAX_BODY;
use thiserror::Error;

use crate::handlers::Signer;

/// The reason why a medium was not read to its end. Entries verified up to that point remain valid.
///
/// `line` counts from 1, and `verified` is the position of the signer's last verified entry.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum MediumError {
    /// Reading from the medium failed.
    #[error("line {line} of the medium can't be read: {source}. Try another medium")]
    Io { line: u64, source: io::Error },
    /// A line is malformed, or is a request of a kind that is not allowed.
    #[error("line {line} of the medium is corrupt: {reason}. Export the log again")]
    Corrupt { line: u64, reason: String },
    /// The medium's first new entry doesn't directly follow the signer's last one.
    #[error(
        "the medium begins with entry {first}, but this signer has only read {verified}: export \
         the log for this signer, with `--after {verified}`"
    )]
    Gap { verified: u64, first: u64 },
    /// The signer rejected entries, or a checkpoint that shows a fork of the log.
    #[error("after entry {verified}: {refusal}")]
    Refused { verified: u64, refusal: Refusal },
    /// The signer has detected corruption after entry `verified`, and can't continue.
    #[error("after entry {verified}: {reason}")]
    Stopped { verified: u64, reason: Reason },
    /// The signer couldn't write to its disk after entry `verified`.
    #[error("after entry {verified}: {diagnostic}")]
    Unavailable { verified: u64, diagnostic: String },
}

/// The result of reading a medium.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct MediumSummary {
    /// The number of entries that were new to the signer.
    pub entries: u64,
    /// The reason why the signer rejected the last checkpoint, for example that too few witnesses
    /// cosigned it. `None` if it was accepted, or if there was none.
    pub refused: Option<Refusal>,
}

/// Feeds every entry and checkpoint on `medium` to `signer`, skipping entries that it already has.
///
/// A rejected checkpoint is an error only if it shows a fork. Otherwise it is reported in
/// [`MediumSummary::refused`].
pub fn read(signer: &Signer, mut medium: impl BufRead) -> Result<MediumSummary, MediumError> {
    let mut summary = MediumSummary::default();
    for line in 1.. {
        let Some(request) = read_request(&mut medium, line)? else { break };
        if let SignerRequest::Extend { entries, .. } = request {
            let verified = signer.position();
            let new = new_entries(verified, entries)?;
            let count = u64::try_from(new.len()).unwrap_or(0);
            summary.entries = summary.entries.saturating_add(count);
            accept(signer, SignerRequest::Extend { entries: new, signed_head: None })?;
        } else if matches!(request, SignerRequest::Checkpoint { .. }) {
            summary.refused = match accept(signer, request) {
                // The signer may still accept a later checkpoint.
                Err(MediumError::Refused { refusal, .. })
                    if refusal.code != ErrorCode::SignerLogFork =>
                {
                    Some(refusal)
                }
                Err(error) => return Err(error),
                Ok(()) => None,
            };
        } else {
            let reason = "it is neither entries nor a checkpoint".to_owned();
            return Err(MediumError::Corrupt { line, reason });
        }
    }
    Ok(summary)
}

/// Parses the next line as a request. Returns `None` at the end of the medium.
fn read_request(
    medium: &mut impl BufRead,
    line: u64,
) -> Result<Option<SignerRequest>, MediumError> {
    let mut bytes = Vec::new();
    let limit = u64::try_from(MAX_BODY).unwrap_or(u64::MAX);
    let count = medium.by_ref().take(limit).read_until(b'\n', &mut bytes);
    if count.map_err(|source| MediumError::Io { line, source })? == 0 {
        return Ok(None);
    }
    let request = serde_json::from_slice(&bytes);
    request.map(Some).map_err(|error| {
        // The error quotes untrusted input, which may contain control characters or be very long.
        let reason = error.to_string().escape_debug().take(200).collect();
        MediumError::Corrupt { line, reason }
    })
}

/// Drops the entries that the signer already has. The server exports them again if the responses of
/// an earlier offline session were lost in transit.
fn new_entries(verified: u64, entries: Vec<LogEntry>) -> Result<Vec<LogEntry>, MediumError> {
    let position =
        |entry: &LogEntry| EntryRef::parse(entry.entry.as_bytes()).ok().map(|entry| entry.position);
    let is_known = |entry: &LogEntry| position(entry).is_some_and(|at| at.get() <= verified);
    let new: Vec<_> = entries.into_iter().skip_while(is_known).collect();
    // An unparsable entry has no position and passes here. The signer rejects it later.
    match new.first().and_then(position).map(Position::get) {
        Some(first) if first > verified.saturating_add(1) => {
            Err(MediumError::Gap { verified, first })
        }
        Some(_) | None => Ok(new),
    }
}

/// Passes `request` to the signer, which verifies and stores its contents.
fn accept(signer: &Signer, request: SignerRequest) -> Result<(), MediumError> {
    let response = signer.handle_request(request);
    let verified = signer.position();
    if let SignerResponse::Refused(refusal) = response {
        return Err(MediumError::Refused { verified, refusal });
    }
    if let SignerResponse::Unavailable { reason: diagnostic } = response {
        return Err(MediumError::Unavailable { verified, diagnostic });
    }
    if let SignerResponse::Corrupt { reason, .. } = response {
        return Err(MediumError::Stopped { verified, reason });
    }
    Ok(())
}
