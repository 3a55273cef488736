//! Why a signer rejects log entries or checkpoints, or can't rely on its copy of the log yet.
//!
//! Each signer keeps its own verified copy of the event log. It also acts as a witness: it cosigns
//! checkpoints, which are the log's signed size and Merkle root.

use crate::{Digest, ErrorCode, KeyId, Position, Reason, Timestamp, TransferId, TimeSpan};

crate::define_reasons! {
    // Entries.
    signer_genesis_mismatch(actual: Digest, pinned: Digest) =
        "the log's genesis hash is {actual}, but the signer has pinned {pinned}";
    signer_genesis_missing() =
        "entry 1 is not a genesis entry";
    signer_enrolled_with_other_keys() =
        "the governance configuration lists the signer with keys that it doesn't hold";
    signer_expects_rollback(position: Position) =
        "entry {position} must be the rollback that the signer's operator accepted";
    signer_entry_in_future(position: Position, time: Timestamp, now: Timestamp) =
        "entry {position} is dated {time}, but the signer's clock reads {now}",
        next "Synchronize the clocks of the server and the signer";
    signer_entry_not_next() =
        "the entry doesn't extend the signer's copy of the log";
    signer_entry_unreadable(position: Position) =
        "the signer can't decode entry {position}";
    signer_entry_breaks_rule(position: Position, error_code: ErrorCode, cause: Reason) =
        "entry {position} breaks a rule: {error_code}: {cause}",
        next "Find out how the entry was written: the server may be compromised";
    signer_entry_inconsistent(position: Position) =
        "entry {position} can't follow the entries before it";
    signer_log_copy_failed() =
        "the signer's copy of the log is unusable";
    signer_panicked() =
        "the signer panicked while applying an entry";

    // The signer is behind.
    signer_log_lacks_key(key: KeyId) =
        "the signer's copy of the log doesn't contain key {key}";
    signer_log_lacks_transfer(transfer: TransferId) =
        "the signer's copy of the log doesn't contain transfer {transfer}";
    signer_log_lacks_share_change(epoch: u32) =
        "the signer's copy of the log doesn't contain the share change to epoch {epoch}";
    signer_log_lacks_round(round: u16) =
        "round {round} is incomplete in the signer's copy of the log";
    signer_log_lacks_rollback() =
        "the signer must first read the rollback entry, which changes the log's origin";

    // Checkpoints.
    signer_checkpoint_invalid() =
        "the checkpoint is invalid";
    signer_checkpoint_inconsistent() =
        "the checkpoint is inconsistent with the last one that the signer cosigned";
    signer_checkpoint_root_mismatch(size: u64, root: Digest, own_root: Digest) =
        "the checkpoint has root {root} for {size} entries, but the signer's copy of the log has \
         {own_root}";
    signer_checkpoint_ahead(size: u64, own_size: u64) =
        "the checkpoint covers {size} entries, but the signer has only {own_size}";
    signer_checkpoint_too_old(size: u64, own_size: u64) =
        "the checkpoint covers {size} entries, too far behind the signer's {own_size} to be \
         verified";
    signer_log_forked(size: u64, root: Digest, own_root: Digest) =
        "the signer's copy of the log is a fork: its root for {size} entries is {own_root}, but \
         the cosigned root is {root}";
    signer_lacks_cosignatures(position: u64, required: usize, actual: usize) =
        "entry {position} has {actual} of the {required} witness cosignatures that the signer \
         requires";
    signer_lacks_recent_cosignatures(
        position: u64,
        required: usize,
        actual: usize,
        max_age: TimeSpan,
    ) =
        "entry {position} has {actual} of the {required} required cosignatures from the last \
         {max_age} by the signer's clock, so a newer checkpoint is needed";
    signer_cosigning_failed() =
        "the signer can't cosign the checkpoint";
    signer_governance_key_invalid() =
        "the governance configuration contains an invalid key";
}
