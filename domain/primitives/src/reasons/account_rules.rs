//! Reasons for refusing to open or use an account, or to set a client's status or a label.

use crate::{Address, Asset, ClientId, Timestamp, Label};

crate::define_reasons! {
    client_external_id_taken(external_id: &Label) =
        "a client with the external ID {external_id} was created with a different kind, pool or \
         label",
        next "Repeat the original request, or use another external ID";
    token_account_id_mismatch(asset: Asset, expected_id: String) =
        "the client's {asset} account must have the ID {expected_id}";
    account_id_reserved_for_tokens() =
        "version 8 UUIDs are reserved for IDs that are derived from the client and the asset",
        next "Use a random UUID";
    account_limit_reached(client: ClientId, limit: u32) =
        "client {client} has reached the limit of {limit} accounts";
    account_kind_mismatch(client: ClientId, existing: &str, requested: &str) =
        "client {client} has {existing} accounts, so it can't also have a {requested} account",
        next "Open a {existing} account, or use another client ID";
    account_destination_restricted(address: &Address) =
        "the account contains a held deposit, which can be sent only to {address}";
    address_owner_restricted() =
        "the account contains a held deposit, so it can't have a deposit address",
        next "Use one of the client's own accounts";
    nft_item_required(asset: Asset) =
        "{asset} is an NFT collection",
        next "Specify one of its items, such as {asset}#1";
    token_not_in_policy(asset: Asset) =
        "the policy doesn't admit the token {asset}",
        next "Propose a policy change that adds it";
    client_has_no_account(client: ClientId) =
        "client {client} has no account",
        next "Check the client ID";
    client_classes_not_configured() =
        "the policy defines no client classes",
        next "Add `compliance.clients` to the policy";
    client_class_not_defined(class: &Label) =
        "the policy doesn't define the client class {class}";
    compliance_proposal_required() =
        "a decision by the compliance quorum can't be recorded directly",
        next "Submit it as a proposal";
    client_status_not_stricter() =
        "a single compliance officer can only lower an active client's class or set an earlier \
         review date",
        next "Propose the change to the compliance quorum";
    client_admission_not_permitted() =
        "the compliance server can admit only new clients, to the lowest class, for as long as the \
         policy allows",
        next "Propose the status to the compliance quorum";
    client_class_removed(client: ClientId, class: &Label) =
        "client {client} has the class {class}, which the policy no longer defines",
        next "Propose a new class to the compliance quorum";
    client_offboarded(client: ClientId, since: Timestamp) =
        "client {client} was offboarded at {since}";
    client_not_admitted(client: ClientId) =
        "client {client} is not active yet",
        next "Have compliance admit the client first";
    client_review_expired(client: ClientId, due_at: Timestamp) =
        "the compliance review of client {client} was due at {due_at}",
        next "Have compliance officers review the client and renew its status";
    client_count_out_of_range(count: usize, limit: usize) =
        "the proposal must list 1 to {limit} clients, but lists {count}";
    label_in_use(label: &Label, kind: &str, id: String) =
        "the label {label} already belongs to {kind} {id}",
        next "Choose a different label";
}
