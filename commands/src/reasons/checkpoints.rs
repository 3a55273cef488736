//! Messages for users (see `reasons/mod.rs`) that say why the log has no *witnessed checkpoint*:
//! its size and Merkle root, cosigned by enough independent parties (*witnesses*). In their texts,
//! "it" is the witness that the enclosing reason names.
//!
//! A reason that wraps a witness's own needs a next step. Otherwise it would inherit the witness's,
//! and a malicious signer could choose what an alert tells operators to do.

use strongroom_domain::Reason;

strongroom_domain::define_reasons! {
    checkpoint_note_invalid() =
        "the checkpoint is invalid";
    cosignature_invalid() =
        "its cosignature is invalid";
    witness_not_in_governance() =
        "it isn't a witness in the governance configuration";
    cosignature_lacks_timestamp() =
        "its cosignature has no timestamp";
    cosignature_key_mismatch() =
        "its response has no signature by its key in the governance configuration";
    awaiting_cosignatures(count: usize, needed: usize) =
        "the checkpoint has only {count} of {needed} cosignatures";
    cosignatures_missing(count: usize, needed: usize, witnesses: Vec<Reason>) =
        "the checkpoint has only {count} of {needed} cosignatures ({witnesses})";
    witness_not_cosigning(witness: &str, cause: &Reason) =
        "witness {witness}: {cause}";
    entry_not_witnessed(position: u64, cause: Reason) =
        "log entry {position} isn't witnessed yet: {cause}";
    checkpoint_round_running() =
        "waiting for witnesses to cosign";
    position_past_log_end(end: u64) =
        "the log ends at entry {end}";
    checkpoint_write_failed() =
        "the checkpoint can't be written";
    checkpoints_stalled(cause: Reason) =
        "no new checkpoint can be published: {cause}",
        next "Restore the missing signers, witnesses or disk space (docs/operate/troubleshooting.md)";
    log_copies_differ(cause: Reason) =
        "{cause}",
        next "Find out which copy of the log is correct (docs/operate/recovery.md)";
    log_keys_just_changed() =
        "the log's keys have just changed";
    checkpoint_signing_failed() =
        "the server can't sign the checkpoint";
    own_checkpoint_invalid(cause: Reason) =
        "the server can't verify what it just signed: {cause}";
    witness_address_missing() =
        "it has no address in the server's configuration";
    checkpoint_superseded() =
        "a newer checkpoint superseded this one";
    witness_size_conflict(size: u64) =
        "it reports that it last cosigned a checkpoint of size {size}";
    witness_unavailable(cause: Reason) =
        "it is unavailable: {cause}",
        next "If this persists, check that the witness is running and reachable";
    witness_refused(cause: Reason) =
        "it refused to cosign: {cause}",
        next "Check the witness's process log, or contact its operator";
    witness_saw_fork(cause: Reason) =
        "it has seen a different history of the log: {cause}",
        next "Find out whether the server's log was restored from a backup or tampered with";
    witness_ahead_of_log(cosigned: u64, end: u64) =
        "it has cosigned {cosigned} entries, but this log ends at entry {end}, so this log is an \
         older copy";
}
