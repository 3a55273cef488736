//! Refusals about IDs, external IDs and labels.

use crate::{ProposalId, Timestamp, TransferId, Label, UserId};

crate::define_reasons! {
    id_too_old(date: Timestamp) =
        "the ID is dated {date}, and IDs that old have been pruned, so a duplicate can't be \
         detected",
        next "Use a new ID. Before resubmitting an order, search for its external ID, because it \
              may already have been executed";
    order_date_too_old(days: u64) =
        "the order date is more than {days} days ago",
        next "Place a new order with today's date and a new external ID";
    id_in_future(date: Timestamp) =
        "the ID is dated {date}, which is in the future",
        next "Use a current UUIDv7, or today's date as the order date";

    label_unchanged(label: &Label) =
        "the label is already {label}";
    label_change_requires_quorum(kind: &str, label: &Label) =
        "approvers recognize this {kind} by its label {label}, so renaming it requires a quorum",
        next "Propose the new label";

    external_id_used_by_transfer(transfer: TransferId) =
        "transfer {transfer} already has this external ID",
        next "Check the status of that transfer, and give a new order a new external ID";
    external_id_used_by_book_transfer(proposal: ProposalId) =
        "book transfer {proposal} already has this external ID",
        next "Check the status of that book transfer, and give a new order a new external ID";
    order_id_mismatch(expected: String) =
        "an order with this external ID and order date must have the ID {expected}";
    order_unsigned(service_account: UserId) =
        "with real funds, the orders of service account {service_account} must be signed",
        next "Send the order to a mirror that has this service account's key, which signs it";
    order_signature_invalid(service_account: UserId) =
        "service account {service_account} didn't sign this order for this log",
        next "Repeat the request, because the mirror may have lacked the latest policy or accounts";
    order_signer_expired(service_account: UserId, expired_at: Timestamp) =
        "service account {service_account} expired at {expired_at}, so it can't sign orders",
        next "Renew it with `strongroom service-account renew`";
    blocked_order_malformed() =
        "a blocked order must have an external ID, an account of its client, and no invoice or call";
    id_reserved_for_orders() =
        "UUIDv8 IDs are reserved for orders with an external ID",
        next "Use a UUIDv7";
}
