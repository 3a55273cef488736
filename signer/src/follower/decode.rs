//! Decodes log entries. One that can't be decoded was either written by a newer server or tampered
//! with, and the error code tells the operator which.

use strongroom_domain::{ErrorCode, RecordedEntry, Refusal, Unreadable, UnreadableEntry, reasons};
use strongroom_eventlog::{Digest, EntryRef, Payload};

/// Decodes an entry. If decoding fails although the payload's hash is correct, a newer server
/// probably wrote the entry, and this signer needs an upgrade.
pub(crate) fn decode_entry(
    entry: &EntryRef<'_>,
    payload: &[u8],
    leaf: Digest,
) -> Result<RecordedEntry, Refusal> {
    RecordedEntry::read(entry, leaf, payload).map_err(|error| {
        let hash_matches =
            Payload::parse(payload).is_ok_and(|parsed| parsed.root() == entry.payload_root);
        decoding_refusal(&error, hash_matches)
    })
}

/// Classifies an undecodable entry as a version mismatch or a fork. `hash_matches` is whether the
/// payload matches the hash that its entry commits to.
pub(super) fn decoding_refusal(error: &UnreadableEntry, hash_matches: bool) -> Refusal {
    // An unknown stream name is reported as `Shape`.
    let is_unknown_format = matches!(
        error.reason,
        Unreadable::Command(_)
            | Unreadable::Shape { .. }
            | Unreadable::Event(_)
            | Unreadable::ProtocolVersion(_)
    );
    let code = if hash_matches && is_unknown_format {
        ErrorCode::SignerVersion
    } else {
        ErrorCode::SignerLogFork
    };
    let reason = reasons::signer_entry_unreadable(error.position).with_diagnostic(&error.reason);
    Refusal::new(code, reason)
}
