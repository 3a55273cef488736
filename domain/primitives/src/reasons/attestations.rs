//! Reasons that concern observers' attestations, price quotes and proofs of reserves.
//!
//! An observer is an independent service that checks what the event log records about a blockchain
//! against its own nodes, and signs an attestation of the facts that are true.

use crate::{
    DepositId, Label, Position, Timestamp, TransferId, UserId, WalletId, reason::IntoReasonParam,
};

crate::define_reasons! {
    fact_deposit_confirmed(deposit: DepositId) =
        "deposit {deposit} is confirmed";
    fact_transfer_unpaid(transfer: TransferId, attempt: u32) =
        "transfer {transfer} is unpaid as of attempt {attempt}";
    fact_reserves_held(wallet: WalletId, epoch: u32) =
        "wallet {wallet} holds the funds counted in proof of reserves {epoch}";
    fact_transfer_outcome(transfer: TransferId) =
        "transfer {transfer} has the reported outcome and fee";
    fact_deposit_orphaned(deposit: DepositId) =
        "a reorg removed the block of deposit {deposit}";
    fact_payment_orphaned(transfer: TransferId) =
        "a reorg removed the block of transfer {transfer}";
    deposit_disputed() =
        "the server has reported that a reorg removed the deposit's block";
    payment_disputed() =
        "the server has reported that a reorg removed the transfer's block";
    claims_overlap() = "two of the claims concern the same fact";
    frozen_transfer_finalized_with_others(transfer: TransferId) =
        "transfer {transfer} is from a frozen address, so it must be finalized by itself";
    attestations_missing(fact: impl IntoReasonParam, missing: usize) =
        "too few observers have attested that {fact} ({missing} more required)";
    observer_role_required(user: UserId) =
        "{user} is not a service account with the observer role";
    attestation_too_large(limit: usize) =
        "an attestation can contain at most {limit} facts";
    attested_fact_not_in_log(fact: impl IntoReasonParam) =
        "the log doesn't record that {fact}",
        next "Omit this fact from the attestation";
    attestation_signature_invalid() =
        "the observer's signature doesn't match the facts as the log now records them";
    scans_missing(height: u64, missing: usize) =
        "too few observers have scanned block {height} at its final depth ({missing} more required)";
    scan_ahead_of_log(position: Position) =
        "the scan was compared with entry {position}, which the log doesn't have";
    scan_gaps_invalid(limit: usize) =
        "a scan's gaps must be at most {limit} sorted ranges that neither overlap nor touch";
    scan_signature_invalid() =
        "the observer's signature doesn't match the scans, the policy's confirmation depths or \
         the log";
    deposit_from_unrecorded_transfer() =
        "the deposit comes from one of the institution's own addresses, but the log has no such \
         transfer",
        next "Have compliance officers investigate it, and propose `confirm_on_chain` if it is \
              legitimate";
    own_node_surplus_unconfirmed() =
        "the Lightning node reports more funds than the ledger, which observers can't verify",
        next "If a deposit exceeded the max balance, raise it. Otherwise have \
              compliance officers check the node and propose `confirm_on_chain`";
    reserves_require_observers() =
        "only observers can attest the balances in a proof of reserves";
    attestation_not_required() =
        "this fact doesn't require an attestation";
    reorg_already_attested() =
        "the reorg is already attested, so its claim can't be withdrawn";
    fact_already_confirmed() =
        "compliance officers have already confirmed this fact";
    attested_fact_changed() =
        "the log's record of this fact has changed",
        next "Propose the confirmation again";
    price_currency_mismatch(currency: &Label) =
        "the policy requires prices in {currency}";
    price_signature_invalid() =
        "the quote was not signed by the policy's price source";
    reserves_no_liabilities() =
        "there are no client liabilities to prove reserves for";
    reserves_not_scheduled() =
        "the policy has no schedule for proofs of reserves",
        next "Propose `prove_reserves` to start one";
    reserves_not_due(due_at: Timestamp) =
        "the next proof of reserves is not due until {due_at}";
    reserves_in_progress() =
        "a proof of reserves is already open",
        next "Seal or abort it first";
    log_keys_in_use_by_reserves(epoch: u32) =
        "the log's keys can't change while proof of reserves {epoch} is open",
        next "Seal or abort it first";
}
