//! Why a proposal was voided, or a transfer, key ceremony or key change ended. Events and
//! projections store these.

use crate::{Txid, UserId};

crate::define_reasons! {
    rejected_by_approvers() = "the approvers rejected the request";
    canceled_by_initiator() = "the initiator canceled the request";
    planned_wallet_key_unproven() =
        "the approval request expired or was canceled before the wallet's key proved that it can sign",
        next "Check the key's signers, and request the wallet again";
    not_approved_in_time() = "the request expired before it reached its quorum";
    approvers_no_longer_eligible() =
        "too few of the request's approvers are still eligible to reach its quorum",
        next "Submit the request again";
    initiator_suspended(user: UserId) =
        "the request's initiator, {user}, is suspended",
        next "Ask a quorum to reinstate them, or let another user submit the request";
    officer_cannot_veto(user: UserId) =
        "security officer {user} is suspended, and so can't veto this change",
        next "Ask a quorum to reinstate or remove them first";
    vetoed_by_security_officer(user: UserId) = "security officer {user} vetoed the request";
    superseded_by_newer_policy() = "another policy took effect first";
    veto_may_be_lost() =
        "the log was rolled back into the change's veto period, so a veto may have been lost",
        next "Propose it again";
    veto_period_extended() =
        "the change now needs a longer veto period than when it was proposed",
        next "Propose it again";
    change_no_longer_valid() =
        "the change is no longer valid under the current governance configuration",
        next "Propose it again to see which check fails";

    not_screened_in_time() = "the transfer did not pass compliance screening by its deadline";
    stopped_by_security_officer(user: UserId, note: &str) =
        "security officer {user} stopped the transfer: {note}";
    quarantined_by_security_officer(user: UserId, note: &str) =
        "security officer {user} quarantined the key: {note}";
    canceled_on_chain() = "the transfer was canceled on chain";
    confirmed_before_cancellation() = "the transfer confirmed before it could be canceled";
    superseded_by_newer_cancellation() = "a newer cancellation of the transfer was approved";
    all_attempts_expired() = "all of the transfer's transactions expired without confirming";
    spent_by_foreign_transaction(txid: &Txid) =
        "transaction {txid}, which was created outside Strongroom, used the transfer's UTXOs or \
         account nonce";
    execution_reverted() =
        "the transaction reverted or moved no funds, and the node didn't report why";
    execution_out_of_gas() = "the transaction reverted, because it ran out of gas";
    execution_out_of_energy() = "the transaction reverted, because it ran out of energy";
    execution_out_of_compute_units() =
        "the transaction reverted, because it ran out of compute units";
    execution_rejected(message: &str) = "the transaction reverted ({message})";
    execution_moved_no_tokens() = "the token's contract accepted the call, but moved no tokens";
}
