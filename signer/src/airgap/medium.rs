//! Reads a medium, such as a USB stick, with entries and checkpoints of the log. Each line is a request as
//! the server would send it, so this signer verifies them like any other. Other requests are refused,
//! because only the log decides what is signed, never the medium.

use std::io::{self, BufRead, Read as _};

use strongroom_domain::{
    ErrorCode, Position, Refusal,
    protocol::{LogEntry, SignerRequest, SignerResponse},
};
use strongroom_eventlog::EntryRef;
use strongroom_transport::MAX_BODY;
use thiserror::Error;

use crate::handlers::Signer;

/// Why a medium was not read to its end. What was verified before stays valid.
#[derive(Debug, Error)]
pub enum MediumError {
    #[error("line {line} of the medium can't be read: {source}. Try another medium")]
    Io { line: u64, source: io::Error },
    #[error("line {line} of the medium is corrupt: {reason}. Export the log again")]
    Corrupt { line: u64, reason: String },
    #[error(
        "the medium begins with entry {first}, but this signer has only read {verified}: export \
         the log for this signer, with `--after {verified}`"
    )]
    Gap { verified: u64, first: u64 },
    #[error("after entry {verified}: {refusal}")]
    Refused { verified: u64, refusal: Refusal },
    /// The signer can't go on.
    #[error("after entry {verified}: {reason}")]
    Stopped { verified: u64, reason: String },
}

/// The result of reading a medium.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct MediumSummary {
    /// The number of entries that the signer didn't have.
    pub entries: u64,
    /// The reason why the signer refused the last checkpoint, for example because too few witnesses
    /// cosigned it. `None` if it was accepted.
    pub refused: Option<Refusal>,
}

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

/// Reads the request in the next line. Returns `None` at the end of the medium.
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
        // The error quotes the line, which may contain control characters and be very long.
        let reason = error.to_string().escape_debug().take(200).collect();
        MediumError::Corrupt { line, reason }
    })
}

/// Leaves out entries that the signer has already. The server sends them again if the responses of an
/// earlier offline session were lost on the way.
fn new_entries(verified: u64, entries: Vec<LogEntry>) -> Result<Vec<LogEntry>, MediumError> {
    let position =
        |entry: &LogEntry| EntryRef::parse(entry.entry.as_bytes()).ok().map(|entry| entry.position);
    let is_known = |entry: &LogEntry| position(entry).is_some_and(|at| at.get() <= verified);
    let new: Vec<_> = entries.into_iter().skip_while(is_known).collect();
    // An entry that can't be parsed has no position here. The signer refuses it later.
    match new.first().and_then(position).map(Position::get) {
        Some(first) if first > verified.saturating_add(1) => {
            Err(MediumError::Gap { verified, first })
        }
        Some(_) | None => Ok(new),
    }
}

/// Lets the signer verify and store what the request contains.
fn accept(signer: &Signer, request: SignerRequest) -> Result<(), MediumError> {
    let response = signer.carry_out(request);
    let verified = signer.position();
    if let SignerResponse::Refused(refusal) = response {
        return Err(MediumError::Refused { verified, refusal });
    }
    if let SignerResponse::Unavailable { reason } | SignerResponse::Corrupt { reason, .. } =
        response
    {
        return Err(MediumError::Stopped { verified, reason });
    }
    Ok(())
}
