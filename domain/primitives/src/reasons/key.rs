//! Refusals about a key's backups, resharing, generation and proof of possession.

use crate::{Label, SignerId, Timestamp, WalletId};

crate::define_reasons! {
    backup_of_multisig_key() =
        "a multisig key has no shares to back up",
        next "If a cosigner's key is lost, rotate the wallet with the remaining cosigners";
    backup_requires_mpc_key() =
        "only the shares of an MPC key can be backed up";
    signer_holds_no_share(signer: SignerId) =
        "signer {signer} does not hold a share of this key";
    key_epoch_not_current(current: u32, requested: u32) =
        "the key's current epoch is {current}, not {requested}";
    backup_officer_duplicate() =
        "a security officer is listed twice, but each can hold only one backup shard";
    backup_threshold_invalid(threshold: usize, officers: usize, max: usize) =
        "a {threshold}-of-{officers} backup is invalid: it requires 2 to {max} security officers, \
         and a threshold between 2 and their number";
    backup_commitment_malformed(points: usize, point_bytes: usize) =
        "the backup's commitment must consist of {points} points of {point_bytes} bytes each";
    backup_not_newer(latest: Timestamp) =
        "the backup is not newer than the signer's latest one, taken at {latest}";
    drill_backup_missing() =
        "the signer's current share has no backup to test",
        next "Back up the share first";
    drill_officers_invalid(threshold: u16) =
        "a recovery drill requires at least {threshold} distinct security officers, each holding \
         a shard of this backup";
    drill_not_newer(latest: Timestamp) =
        "a more recent recovery drill, held at {latest}, is already recorded";
    drill_predates_backup() =
        "the recovery drill predates the current backup",
        next "Repeat the drill with the current backup shards";

    key_change_of_multisig_key() =
        "a multisig key has no shares to refresh or reshare",
        next "To change the cosigners, rotate the wallet to a new key";
    key_change_requires_mpc_key() =
        "only an MPC key can be refreshed or reshared";
    signer_already_holds_share(signer: SignerId) =
        "signer {signer} already holds a share of this key";
    reshare_index_invalid(index: u16) =
        "the joining signer must take a dropped participant's index, or the lowest unused one if \
         there is none, not {index}";
    reshare_deals_second_share(signer: SignerId) =
        "signer {signer} may already know another share of the key's current epoch",
        next "Add a different signer, or refresh the key first";
    reshare_participant_count_invalid(count: usize, min: usize, max: usize) =
        "the key requires {min} to {max} participants, but the reshare would leave it with \
         {count}";
    reshare_leaves_index_gap() =
        "threshold ECDSA requires consecutive participant indexes, so only the last participant \
         can be dropped without a replacement";
    key_change_helpers_invalid(required: usize) =
        "the helpers must be exactly {required} distinct signers that remain participants";
    reshare_backup_missing() =
        "without helpers, the joining signer must replace a dropped participant whose current \
         share is backed up";
    key_change_epoch_not_in_progress(epoch: u32) =
        "no approved refresh or reshare is producing epoch {epoch}";
    key_change_not_in_progress() =
        "no refresh or reshare of this key is in progress";
    key_epochs_exhausted() =
        "the key has reached the maximum number of epochs";
    key_change_in_progress() =
        "another refresh or reshare of this key is in progress",
        next "Wait for it to finish";
    key_change_retry_limit(max: u32) =
        "the refresh or reshare has reached its limit of {max} retries",
        next "Propose it again";
    key_change_source_not_approved() =
        "a retry must obtain the joining signer's share from the source that the quorum approved: \
         either helpers or a backup";
    signer_not_in_key_change(signer: SignerId) =
        "signer {signer} is not a participant in this refresh or reshare";
    key_change_confirmation_mismatch(signer: SignerId) =
        "signer {signer} confirmed a different public key or different public shares than the \
         other participants";

    ceremony_round_not_open(round: u16) =
        "round {round} of the key ceremony is not open";
    ceremony_message_conflict(signer: SignerId) =
        "signer {signer} has already published a different message for this round";
    ceremony_message_unsigned(signer: SignerId) =
        "signer {signer} didn't sign this message for this key, epoch and round";
    ceremony_message_too_large(signer: SignerId, max_bytes: usize) =
        "the ceremony message of signer {signer} is larger than {max_bytes} bytes";
    signer_not_in_ceremony(signer: SignerId) =
        "signer {signer} is not a participant in this key ceremony";
    ceremony_epoch_invalid(current: u32, epoch: u32) =
        "the key ceremony is at epoch {current}, but the message is for epoch {epoch}";
    ceremony_not_retryable(max: u32) =
        "only the ceremony of an MPC key can be retried, and at most {max} times",
        next "Request a new key";
    ceremony_creator_not_confirmed(creator: SignerId) =
        "signer {creator} generates the key, so it must confirm before the other participants";
    ceremony_confirmation_mismatch(signer: SignerId) =
        "signer {signer} confirmed a different key than the other participants";

    key_not_found() =
        "the key does not exist";
    key_awaiting_approval() =
        "the key ceremony is still awaiting approval";
    key_being_generated() =
        "the key is still being generated";
    key_wrong_state(state: &str) =
        "this operation is not allowed in the key's current state ({state})";
    key_already_exists() =
        "a key with this ID already exists";
    key_already_assigned(wallet: WalletId) =
        "the key already belongs to wallet {wallet}",
        next "Use a different key";

    ceremony_participant_duplicate() =
        "a signer is listed twice among the participants";
    mpc_threshold_invalid(threshold: usize, participants: usize) =
        "a {threshold}-of-{participants} MPC key is invalid: it requires 2 to 10 participants, \
         and a threshold between 2 and their number";
    single_key_threshold_invalid(threshold: usize, participants: usize) =
        "a single key requires 1 to 10 participants and a threshold of 1, not {threshold} of \
         {participants}";
    cosigners_require_multisig() =
        "only a multisig key can have external cosigners";
    waivers_require_hsm(protocol: &str) =
        "a {protocol} key is never in an HSM, so it can't have an HSM's waivers",
        next "Request it without them";
    single_signer_waiver_unneeded(threshold: u16) =
        "the waiver `single_signer` is only for a threshold of 1, and this key's is {threshold}",
        next "Request it without that waiver";
    multisig_requires_signer() =
        "at least one cosigner of a multisig key must be a Strongroom signer";
    multisig_threshold_invalid(threshold: usize, cosigners: usize) =
        "a {threshold}-of-{cosigners} multisig key is invalid: it requires 3 to 10 cosigners, and \
         a threshold of at least 2 but below their number";
    cosigner_duplicate() =
        "each cosigner must have a unique name and a unique key";
    cosigner_name_invalid(name: &Label) =
        "the cosigner name {name} must be 1 to 40 of the characters a-z, 0-9, - and _";
    cosigner_key_too_long(name: &Label) =
        "the key of cosigner {name} is too long to be a descriptor key expression";

    key_possession_unproven() =
        "the key has no proof of possession yet";
    possession_proof_not_multisig() =
        "only a multisig key takes a separate proof of possession from each cosigner";
    cosigner_position_invalid(position: u16, cosigners: usize) =
        "the key has no cosigner at position {position}: positions range from 1 to {cosigners}";
    possession_proof_invalid() = "the key didn't sign this proof of possession";
    possession_signature_malformed() =
        "a cosigner's proof of possession must be a signature of 64 bytes";
    possession_signature_count_invalid(required: usize, actual: usize) =
        "the proof of possession has the wrong number of signatures: expected {required}, found \
         {actual}";
    possession_signatures_mismatch() =
        "the proof of possession must consist of the cosigners' recorded signatures, in \
         descriptor order";
}
