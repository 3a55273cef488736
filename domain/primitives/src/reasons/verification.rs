//! Reasons why a signer or auditor rejects a log entry, or finds an attempt unauthorized.

use crate::{ErrorCode, Reason, Timestamp, TransferId, WalletId};

crate::define_reasons! {
    entry_time_went_backwards(time: Timestamp, previous: Timestamp) =
        "the entry is dated {time}, before the previous entry at {previous}",
        next "Check the server's clock";
    genesis_entry_misplaced() =
        "a log must begin with a genesis entry, and can have only one";
    entry_events_mismatch() =
        "replaying the entry's command produces different events";
    only_cancellation_signable() =
        "a quorum has approved canceling the transfer, so only its cancellation can be signed";
    allowance_call_ended(call: TransferId) =
        "the allowance is for call {call}, which has ended";
    quorum_approval_missing() =
        "no quorum has approved the transaction";
    quorum_approval_expired(expired_at: Timestamp) =
        "the approval expired at {expired_at}";
    approval_not_for_transfer() =
        "the approved proposal is not a transfer";
    approval_intent_mismatch() =
        "the transfer differs from the one that the quorum approved";
    approval_initiator_mismatch() =
        "the proposal and the transfer have different initiators";
    current_policy_denies(error_code: ErrorCode, cause: Reason) =
        "the current policy denies the transfer ({error_code}): {cause}";
    receiving_wallet_unknown(wallet: WalletId) =
        "the receiving wallet {wallet} is not in the log";
    policy_denies_by_signer_clock(error_code: ErrorCode, cause: Reason) =
        "the policy allows the transfer by the log's timestamps, but not by this signer's clock \
         ({error_code}): {cause}";
    transfer_hold_mismatch() =
        "the account's hold doesn't match the transfer's amount and max fee";
    valid_approvals_insufficient(valid: usize, required: usize) =
        "the valid approvals don't satisfy the quorum ({valid} valid, {required} required)";
}
