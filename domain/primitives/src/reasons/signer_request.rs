//! Why a signer refuses a request to use a key, or reports corruption. The server usually embeds
//! these in a reason that names the signer.

use crate::{Address, KeyId, Network, SignerId, Timestamp, TokenId, UserId, reason::AssetAmount};

crate::define_reasons! {
    signer_request_malformed() =
        "the signer can't parse the request";

    // Keys.
    signer_key_wrong_state(key: KeyId, state: &str) =
        "key {key} is in state {state}, which doesn't allow this request";
    signer_not_key_participant() =
        "the signer is not a participant of the key";
    signer_not_change_participant() =
        "the signer is not a participant of the share change";
    signer_protocol_unsupported(protocol: &str) =
        "the signer doesn't support the threshold protocol {protocol}";
    signer_request_wrong_protocol(protocol: &str) =
        "the request doesn't apply to {protocol} keys";
    signer_round_unknown(protocol: &str, round: u16) =
        "the operation has no round {round} for {protocol} keys";
    signer_ceremony_empty() =
        "the key ceremony has no participants";
    signer_awaits_key_creator(creator: SignerId) =
        "signer {creator} must create and confirm the key first";
    signer_cosigner_set_invalid() =
        "the cosigners' keys don't form a valid descriptor";
    signer_public_key_invalid() =
        "the public key is invalid";
    signer_epoch_already_proven(epoch: u32) =
        "the shares of epoch {epoch} already have a proof of possession";
    signer_reserve_signature_unneeded() =
        "the open proof of reserves doesn't need this key's signature";
    signer_message_unsignable() =
        "the key can't sign the message";

    // Attempts.
    signer_not_in_attempt() =
        "the attempt is assigned to other signers";
    signer_time_lock_pending(ends_at: Timestamp) =
        "the time lock doesn't end until {ends_at} by the signer's clock";
    signer_saw_approval_late(ends_at: Timestamp) =
        "the signer received the approval late, so its time lock ends at {ends_at}";
    signer_saw_change_late(ends_at: Timestamp) =
        "the signer received the approval of a change late, so its veto period ends at {ends_at}";
    signer_saw_destination_late(ends_at: Timestamp) =
        "the signer received the allowlist entry late, so its cooling-off period ends at \
         {ends_at}";
    signer_has_abstained() =
        "the signer has abstained from this transfer, and will only sign a cancellation";
    signer_history_has_attempt() =
        "the signer's signing history contains an attempt of this transfer, so a signature may \
         exist";
    signer_history_incomplete() =
        "the signer's signing history doesn't cover all the time since the transfer's approval, \
         so a signature may exist";

    // Spending limits.
    signer_limit_exceeded(
        needed: AssetAmount, used: AssetAmount, limit: AssetAmount, network: Network
    ) =
        "the transaction needs {needed}, but the signer has used {used} of its 24-hour limit of \
         {limit} on {network}";
    signer_limit_missing(network: Network) =
        "the signer has spending limits, but none for {network}";
    signer_token_limit_missing(contract: &Address, network: Network) =
        "the signer has spending limits, but none for the token {contract} on {network}";
    signer_contract_not_callable(contract: &Address, network: Network) =
        "the signer's spending limits don't list {contract} as callable on {network}";
    signer_limit_decimals_differ(token: &TokenId, configured: u8, in_policy: u8) =
        "the signer's spending limit for {token} has {configured} decimal places, but the policy \
         has {in_policy}";

    // MPC ceremonies and signing sessions.
    mpc_ceremony_state_missing(round: u16) =
        "the signer has no state for round {round}",
        next "If the signer was restarted, retry the ceremony";
    mpc_ceremony_already_failed() =
        "the ceremony has already failed on the signer",
        next "Retry the ceremony";
    mpc_ceremony_interrupted() =
        "the signer was restarted after publishing its first round",
        next "Retry the ceremony";
    mpc_session_id_length(actual: usize, expected: usize) =
        "the session ID has {actual} bytes instead of {expected}";
    mpc_session_id_reused() =
        "a session with this ID has already begun";
    mpc_session_round_unexpected(round: u16) =
        "the session is not waiting for round {round}, so a new session is required";
    mpc_session_attempt_mismatch() =
        "the session was started for another attempt";
    mpc_session_shares_mismatch() =
        "the session was started with other key shares";
    mpc_session_signer_repeated() =
        "the session lists a signer twice";
    mpc_session_signer_without_share() =
        "one of the session's signers holds no share of the key";
    mpc_participant_banned(participant: SignerId, key: KeyId, epoch: u32) =
        "signer {participant} was caught cheating with the epoch {epoch} shares of key {key}",
        next "Refresh or reshare the key first";
    mpc_private_message_too_early() =
        "round 1 accepts no private messages";
    mpc_message_misaddressed() =
        "a message has an unexpected sender or receiver";
    mpc_message_undecryptable(sender: SignerId) =
        "the private message from signer {sender} can't be decrypted";
    mpc_message_repeated(sender: SignerId) =
        "the round has two messages from signer {sender}";
    mpc_senders_mismatch() =
        "a message is missing, or comes from an unexpected sender";
    mpc_own_message_altered() =
        "the signer's own message was altered";
    mpc_parameters_invalid() =
        "the MPC protocol's parameters are invalid";
    mpc_message_malformed(participant: u16) =
        "participant {participant} sent a malformed message";
    mpc_message_invalid(participant: u16) =
        "participant {participant} sent a message that fails verification";
    mpc_aborted() =
        "the MPC protocol aborted without identifying a culprit";
    mpc_outcome_unexpected() =
        "the MPC protocol returned the wrong kind of result";

    // Offline signing sessions.
    signer_clock_before_last_session(now: Timestamp, last_session: Timestamp) =
        "the clock reads {now}, which is before the last offline session at {last_session}",
        next "Start again and enter the correct time";
    signer_air_gap_misstated() =
        "this signer's enrollment in the log misstates whether its air gap is simulated",
        next "Find out who changed its enrollment file, and retire the signer";
    signer_not_listed_as_air_gapped() =
        "the log's governance configuration doesn't list this signer as air-gapped";
    signer_disk_rolled_back(session: u32, time: Timestamp) =
        "the log records offline session {session} at {time}, but the signer's disk doesn't, so \
         the disk is an older copy",
        next "Have a security officer quarantine the signer. A quorum can then release it";
    custodian_approved_transfer(custodian: UserId) =
        "custodian {custodian} approved this transfer",
        next "Have two other custodians sign it";
    custodians_declined(note: &str) =
        "the custodians declined to sign: {note}";

    // Corrupt key material.
    signer_share_unusable() =
        "the signer's key share is unusable";
    signer_multisig_key_unusable() =
        "the signer's multisig key is unusable";
    signer_hsm_key_unusable() =
        "the key in the signer's HSM is missing or unusable";
    signer_hsm_unsupported(mechanism: &str) =
        "the signer's HSM doesn't support {mechanism}",
        next "Run `strongroom-signer hsm check` on its host to list what it supports";
    signer_hsm_needs_waivers(waivers: &str) =
        "the key in the signer's HSM needs waivers that its plan lacks: {waivers}",
        next "Use another HSM, or request a new key with these waivers";
    signer_vault_key_unusable() =
        "the key in the signer's Vault is inaccessible or unusable";
    signer_kms_key_unusable() =
        "the signer's key in AWS KMS is unusable";
    signer_key_differs_from_log(key: KeyId) =
        "the signer's key material doesn't match key {key} in the log";
    signer_own_signature_invalid() =
        "the signer produced an invalid signature";
}
