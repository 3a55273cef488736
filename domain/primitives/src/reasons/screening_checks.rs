//! Reasons why compliance screening blocks a transfer or deposit, or refuses a result.

use crate::{Address, DepositId, Reason, ScreeningCheck, TimeSpan, Timestamp, TransferId};

crate::define_reasons! {
    screening_pending(checks: Vec<Reason>) =
        "screening is incomplete: {checks}";
    check_awaits_service(check: &ScreeningCheck) =
        "the {check} is waiting for the compliance server or a screening service";
    check_awaits_counterparty(check: &ScreeningCheck) =
        "the {check} is waiting for the counterparty VASP";
    check_awaits_client(check: &ScreeningCheck) =
        "the {check} is waiting for the client";
    check_awaits_officers(check: &ScreeningCheck) =
        "the {check} is waiting for compliance officers";
    sender_awaits_officers() =
        "compliance officers must review the sender, who is unknown or on a sanctions list";
    transfer_not_screenable(transfer: TransferId) =
        "transfer {transfer} needs no screening: it is unknown, internal or has ended";
    deposit_not_screenable(deposit: DepositId) =
        "deposit {deposit} needs no screening: it is unknown or no longer pending";
    screening_result_for_lists() =
        "the compliance server can't submit a result for sanctions lists, which are checked \
         against the log";
    screening_result_never_valid() =
        "a screening result must expire after the time at which it was signed";
    ownership_proof_unexpected() =
        "only a result that clears an address's `ownership` check can include a proof";
    ownership_proof_required() =
        "clearing the `ownership` check requires the client's proof of controlling the address";
    ownership_proof_not_current(proven_at: Timestamp, validity: TimeSpan) =
        "the ownership proof is dated {proven_at}, and is valid only for {validity} from then",
        next "Request a new proof from the client";
    screening_check_failed(check: &ScreeningCheck) =
        "the {check} has failed";
    address_sanctioned(address: &Address) =
        "the address is on a sanctions list: {address}";
    too_few_reviewers(needed: usize, eligible: usize) =
        "this decision needs {needed} approvals, but only {eligible} of its approvers have the \
         compliance role, without which they can't see the evidence",
        next "Give more of them the compliance role";
    deposit_held_before_reorg() =
        "the deposit was held before a reorg reverted it",
        next "Propose to hold it again";
    transfer_has_no_refusal() =
        "the transfer can't be refused, because no rule or check forbids it";
    screening_deadline_not_reached(until: Timestamp) =
        "screening can still clear the transfer until {until}";
    manual_screening_of_address() =
        "compliance officers can clear a single transfer or deposit, but not an address";
    sanctions_not_overridable() =
        "the sanctions check of a destination can't be overridden";
    deposit_sources_not_sanctioned() =
        "none of the deposit's source addresses is on a sanctions list, so there is nothing to \
         clear";
}
