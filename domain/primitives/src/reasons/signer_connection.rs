//! Why the server has no connection to a signer, or no response from it.
//!
//! Every reason here whose cause comes from a signer must define its own next step (`next`).
//! Otherwise it would inherit the cause's, and a malicious signer could choose what an alert tells
//! operators to do.

use crate::{Digest, Position, Reason, SignerId};
use std::time::Duration;

crate::define_reasons! {
    own_log_unreadable() =
        "the server can't read its own log";
    own_log_unresponsive() =
        "a read of the server's own log timed out";
    response_unexpected() =
        "the response doesn't match the request";
    signer_reports_unavailable() =
        "the signer is temporarily unavailable";
    signer_reports_corruption(cause: Reason) =
        "the signer reports corrupt data: {cause}",
        next "Repair it, then restart the signer (docs/operate/troubleshooting.md)";
    signer_address_missing(signer: SignerId) =
        "signer {signer} has no address in the server's configuration";
    signer_unreachable(signer: SignerId, cause: &Reason) =
        "signer {signer} is unreachable: {cause}";
    signer_needs_offline_session(signer: SignerId, cause: &Reason) =
        "air-gapped signer {signer} needs an offline signing session: {cause}";
    signer_problem(signer: SignerId, cause: Reason) =
        "signer {signer}: {cause}",
        next "If this persists, check that signer's process log (docs/operate/troubleshooting.md)";
    signer_has_other_log(signer: SignerId, cause: &Reason) =
        "signer {signer} has a different log: {cause}",
        next "Compare the two logs with `strongroom-replay diff` (docs/operate/troubleshooting.md)";
    response_timed_out(timeout: Duration) =
        "no response arrived within {timeout}";
    connection_broken() =
        "the connection was lost";
    request_unsendable() =
        "the request can't be encoded, which is a bug";
    response_malformed() =
        "the response is malformed";
    connection_closed_by_server() =
        "the server closed the connection";
    connection_closed_by_signer() =
        "the signer closed the connection";
    connection_stalled() =
        "the signer stopped reading from the connection";
    connection_not_attempted() =
        "the server hasn't tried to connect yet";
    signer_catching_up(verified: u64, needed: u64) =
        "the signer has verified the log up to entry {verified}, but needs entry {needed}";
    signer_awaits_checkpoint() =
        "the signer hasn't received the latest checkpoint yet";
    signer_enrolled_as_air_gapped() =
        "the signer is enrolled as air-gapped";
    signer_identity_key_malformed() =
        "the signer's identity key is malformed";
    connect_failed(address: &str) =
        "the server can't connect to {address}";
    connect_timed_out(address: &str) =
        "connecting to {address} timed out";
    signer_log_grew(position: Position) =
        "the signer's log grew to entry {position} without this server sending it";
    signer_identity_mismatch(claimed: SignerId) =
        "the peer identifies itself as signer {claimed}";
    signer_ahead_of_log(verified: Position, end: Position) =
        "the signer has verified entry {verified}, but this log ends at entry {end}; if this log \
         was restored, it is an older copy, so stop the server, restore the log again, and fetch \
         the missing entries with `strongroom-server log recover`";
    signer_restored() =
        "the signer has lost its record of checkpoints that it cosigned, so its disk was restored \
         from an old image, and its signing history is incomplete",
        next "Have a security officer quarantine the signer. A quorum can then replace it, or \
              release it and refresh its keys (docs/operate/troubleshooting.md)";
    signer_entry_differs(position: Position, leaf: Digest) =
        "the signer's entry {position} has leaf hash {leaf}, which differs from this log's";
    push_batch_empty() =
        "the server tried to send an empty batch of entries, which is a bug";
    signer_head_mismatch(
        sent: Position,
        sent_leaf: Digest,
        reported: Position,
        reported_leaf: Digest,
    ) =
        "the signer was sent entry {sent} with leaf hash {sent_leaf}, but reports entry \
         {reported} with {reported_leaf}";
    own_entry_not_utf8(position: Position) =
        "entry {position} of the server's log isn't valid UTF-8";
    signer_fell_behind(cause: Reason) =
        "{cause}",
        next "Wait for the server to resend the missing entries";
    signer_clock_disagrees(cause: Reason) =
        "{cause}",
        next "Correct whichever clock is wrong (docs/operate/troubleshooting.md)";
    signer_needs_update(cause: Reason) =
        "{cause}",
        next "Update the signer to the server's version (docs/operate/troubleshooting.md)";
    request_not_delivered() =
        "it hasn't received the request yet";
    head_signing_failed() =
        "the server can't sign the log's head";
}
