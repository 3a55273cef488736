//! The compliance server's refusals, state reasons, alerts and step errors.
//!
//! Reasons reach process logs and stored alerts, from which nothing can be erased. So neither a
//! parameter nor a diagnostic may contain personal data: identify a data subject only by its ID.

use strongroom_domain::{
    Address, Asset, ClientId, Digest, Network, Reason, SubjectId, Timestamp, TransferId,
    policy::Label,
};

pub(crate) use strongroom_domain::reasons::{
    check_awaits_client, check_awaits_counterparty, check_awaits_officers, check_awaits_service,
    client_offboarded,
};

strongroom_domain::define_reasons! {
    // The console and the intake API.
    compliance_role_required() = "this console requires the compliance role";
    intake_not_permitted(scope: &str) =
        "this request requires a service account with the initiator role, and either no scopes or \
         the scope {scope}";
    identity_already_stored() =
        "identity data for this client already exists, and a service account can't change it",
        next "Ask a compliance officer to run `strongroom-compliance data add`";
    payee_already_stored() =
        "a payee for this address already exists, and a service account can't change it",
        next "Ask a compliance officer to run `strongroom-compliance travel-rule payee`";
    personal_data_erased() =
        "this data was erased, and only a compliance officer can store it again";
    review_too_late() =
        "the transfer is already signed or has ended, so it can no longer be stopped";
    no_check_to_review() =
        "the policy requires no check of this transaction that compliance officers haven't \
         already cleared",
        next "To stop it, use a freeze, which is visible to all users";

    // Sanctions lists.
    awaiting_list_update(list: &Label, due: Timestamp) =
        "waiting for the next update of sanctions list {list}, due at {due}";
    list_unsupported(list: &Label) =
        "this release doesn't support sanctions list {list}",
        next "Remove the list from the policy, or install a release that supports it";
    list_update_failed(list: &Label, cause: Reason) =
        "sanctions list {list} could not be updated: {cause}",
        next "Import a current file with `strongroom-compliance sanctions import {list} FILE`";
    no_newer_list_file() = "no newer file has been imported";
    list_download_failed(url: &str) = "the download from {url} failed";
    list_file_unreadable() = "the file could not be loaded";
    list_file_refused(sha256: Digest, cause: Reason) = "{cause} (SHA-256 {sha256})";
    name_review_required(cause: Reason) =
        "{cause}",
        next "Review each match with `strongroom-compliance data names SUBJECT`, then freeze the \
              client or sign an order that marks it as a false positive";
    new_subject_matches_list(subject: SubjectId) =
        "the name of data subject {subject} resembles an entry on a sanctions list";
    new_list_entries_match(list: &Label, count: usize, subjects: Vec<SubjectId>) =
        "new entries on sanctions list {list} resemble the names of data subjects {subjects} \
         ({count} in total)";

    // Retention.
    awaiting_backup_key_rotation() = "waiting for the next rotation of the encryption keys";
    awaiting_retention_check() = "waiting for the next daily retention check";
    awaiting_access_log_seal() = "waiting for the end of the day to seal the access log";
    backup_test_due() =
        "a restore test of the personal data backup is due",
        next "Restore a backup and verify it with `strongroom-compliance data check-backup`. Older \
              backups become unreadable after 30 days";

    // Screening services.
    screening_service_not_configured(service: &Label) =
        "screening service {service} is not configured",
        next "Add it to the compliance server's configuration, or remove it from the policy";
    screening_query_unsupported(service: &str) =
        "screening service {service} doesn't support this kind of query";
    screening_url_invalid() = "a screening service has an invalid URL";
    screening_request_failed(host: &str) = "the screening request to {host} failed";
    screening_http_error(host: &str, status: u16) =
        "the screening service at {host} returned HTTP {status}";
    screening_response_too_large(host: &str, max_bytes: usize) =
        "the screening service at {host} returned more than {max_bytes} bytes";
    screening_response_invalid(service: &str) =
        "screening service {service} must return JSON with `level` and `categories`";
    name_matching_failed() = "the name could not be compared with the sanctions lists";
    oracle_not_configured(network: Network) = "no sanctions oracle is configured for {network}";
    oracle_response_invalid(network: Network) =
        "the sanctions oracle on {network} returned no valid result";

    // The Travel Rule.
    awaiting_counterparty_contact(transfer: TransferId) =
        "transfer {transfer} is waiting for the contact at the counterparty VASP",
        next "Send them the link that `strongroom-compliance travel-rule link {transfer}` prints";
    awaiting_transfer_broadcast(transfer: TransferId) =
        "waiting for transfer {transfer} to be broadcast";
    awaiting_transfer_confirmation(transfer: TransferId) =
        "waiting for transfer {transfer} to be confirmed";
    inquiry_pending(address: &Address, network: Network) =
        "a counterparty VASP's inquiry about deposits to {address} on {network} needs a response",
        next "Open /messages in the compliance console, and admit the VASP or respond";
    travel_data_incomplete(cause: Reason) =
        "the Travel Rule inquiry can't be sent: {cause}",
        next "Complete the client's data with `strongroom-compliance data add`, or the payee's \
              with `strongroom-compliance travel-rule payee`";
    client_identity_missing(client: ClientId) = "no identity data is stored for client {client}";
    identity_data_invalid() = "the identity data is invalid";
    token_identifier_missing(asset: Asset) =
        "{asset} has no identifier for Travel Rule messages",
        next "Add its digital token identifier (DTI) to the compliance server's configuration";
    counterparty_review_required() =
        "the counterparty VASP must be reviewed before it can receive more messages";
    callback_host_mismatch(vasp: Label, host: Label) =
        "the callback URL of counterparty VASP {vasp} is not an HTTPS URL on its approved host \
         {host}";
    counterparty_request_failed() = "the request to the counterparty VASP failed";
    counterparty_http_error(status: u16) = "the counterparty VASP returned HTTP {status}";
    counterparty_response_too_large(max_bytes: usize) =
        "the counterparty VASP returned more than {max_bytes} bytes";
}
