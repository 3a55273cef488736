//! Reasons for refusing to authorize an attempt, or to confirm, fail or cancel a transfer.
//!
//! An *attempt* is one of the alternative transactions built for a transfer. An *abstention* is a
//! signer's signed promise that it has not signed the transfer and never will.

use crate::{KeyId, Network, OutPoint, SignerId, Timestamp, TransferId};

crate::define_reasons! {
    attempt_signers_invalid(threshold: usize) =
        "an attempt must name exactly {threshold} distinct participants of its key";
    attempt_multisig_signers_invalid(threshold: usize, cosigners: usize) =
        "an attempt must name distinct participants of its key, enough to reach {threshold} \
         signatures with its {cosigners} external cosigners";
    attempt_key_mismatch(key: KeyId, expected: KeyId) =
        "the attempt uses key {key}, but the wallet's key is {expected}";
    time_lock_not_started() =
        "the transfer is not approved, so its time lock has not started";
    transfer_time_locked(until: Timestamp) =
        "the transfer's time lock ends at {until}";
    partial_signature_without_multisig() =
        "the wallet is not multisig, so it has no cosigners";
    internal_transfer_has_change() =
        "this internal transfer sends all of its inputs to the destination, so it can't have \
         change";
    cosigners_cannot_abstain() =
        "external cosigners can't abstain, so a signature can't be ruled out",
        next "Cancel the transfer on chain instead";
    abstention_invalid(signer: SignerId) =
        "the abstention of signer {signer} is invalid or duplicated, or no attempt names that \
         signer";
    abstention_missing(signer: SignerId) =
        "signer {signer} has not abstained, so it may have signed";
    on_chain_failure_impossible(network: Network) =
        "a transaction on {network} can't fail once it is in a block";
    on_chain_failure_not_final(network: Network) =
        "a failed transaction on {network} doesn't end the transfer, because another attempt can \
         still succeed";
    cpfp_change_spent(change: &OutPoint) =
        "a CPFP child can't spend the change {change}, because another transfer does";
    cpfp_requires_utxos(network: Network) =
        "CPFP is not possible on {network}, where transactions have no change output";
    network_has_no_cancellation(network: Network) =
        "a transaction on {network} can't be canceled",
        next "Wait for it to expire";
    failure_would_leave_nonce_gap() =
        "failing the transfer would leave a nonce gap that blocks later transfers",
        next "Cancel it on chain instead";
    network_has_no_expiry(network: Network) =
        "a transfer on {network} can't end by expiry",
        next "Cancel it on chain instead";
    change_from_other_transaction() =
        "change must be an output of the transfer's own transaction";
    change_utxo_duplicated(utxo: &OutPoint) =
        "UTXO {utxo} is listed twice as change";
    foreign_transaction_cannot_conflict() =
        "on this network, a foreign transaction can't prevent the transfer from confirming",
        next "Propose the cancellation without that transaction";
    foreign_txid_malformed() =
        "the txid must consist of 64 lowercase hex digits";
    foreign_transaction_is_own() =
        "the transaction is one of the transfer's own attempts";
    transfer_not_in_flight(transfer: TransferId) =
        "transfer {transfer} doesn't exist or is no longer in flight";
}
