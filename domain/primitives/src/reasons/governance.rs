//! Why a governance configuration, a change to it, or a rollback is refused.

use crate::{
    Digest, Label, LogId, Network, Position, Reason, Role, SignerId, TimeSpan, Timestamp, UserId,
};

crate::define_reasons! {
    log_not_initialized() =
        "the log is not initialized: it has no governance configuration yet";
    log_already_initialized() =
        "the log is already initialized";
    role_required(user: UserId, roles: &[Role]) =
        "{user} doesn't have a role that allows this ({roles})";
    policy_version_unexpected(expected: u32, actual: u32) =
        "the next policy must have version {expected}, not {actual}",
        next "Base the change on the policy that is now in force";
    protocol_version_zero() =
        "the protocol version must be at least 1";
    initial_policy_version_invalid() =
        "the initial policy must have version 1";
    duplicate_initial_user() =
        "the governance configuration lists a user twice";
    duplicate_initial_signer() =
        "the governance configuration lists a signer twice";
    duplicate_signer_label() =
        "two signers have the same label",
        next "Rename one of them";
    genesis_signature_missing(user: UserId) =
        "approver {user} has not signed the genesis message",
        next "Collect a valid signature from every human approver";
    user_already_enrolled(user: UserId) =
        "{user} is already enrolled as a user or service account";
    user_not_enrolled(user: UserId) =
        "user {user} is not enrolled";
    user_rights_unchanged(user: UserId) =
        "user {user} already has these roles and groups";
    approval_key_not_enrolled(key: &str, user: UserId) =
        "{key} is not an approval key of user {user}";
    invitation_reused() =
        "this invitation has already been issued",
        next "Create one with a new secret";
    service_account_not_enrolled(service_account: UserId) =
        "service account {service_account} is not enrolled";
    renewal_empty() =
        "a renewal must name at least one service account";
    renewal_not_later(service_account: UserId, expires_at: Timestamp) =
        "service account {service_account} is already valid until {expires_at}",
        next "Choose a later expiry";
    quorums_unchanged() =
        "these quorums are already in force";
    witnesses_unchanged() =
        "these witness settings are already in force";
    builds_unchanged() =
        "exactly these builds are already admitted";
    duplicate_build_name() =
        "two builds have the same name",
        next "Rename one of them";
    log_key_reused() =
        "the log already uses one of these keys",
        next "Replace both keys together";
    log_origins_exhausted() =
        "the log's origin number has reached its maximum, so its keys can't change again";
    user_without_role(user: UserId) =
        "user {user} must have at least one role";
    user_id_reserved(user: UserId) =
        "the ID {user} is reserved for the server",
        next "Choose another ID";
    user_cannot_be_observer(user: UserId) =
        "user {user} can't have the observer role, which is only for service accounts";
    user_cannot_be_relay(user: UserId) =
        "user {user} can't have the relay role, which is only for service accounts";
    administrator_role_conflict(user: UserId) =
        "user {user} can combine the administrator role only with viewer and auditor, because \
         administrators must have no control over funds";
    group_member_not_approver(user: UserId) =
        "user {user} needs the approver role to be in a group";
    group_name_invalid(user: UserId, group: &Label) =
        "the group {group} of user {user} has an invalid name",
        next "Use 1 to 40 of the characters a-z, 0-9, - and _";
    approval_key_without_role(user: UserId) =
        "user {user} needs the approver, compliance or security officer role to have approval keys";
    auto_approver_rights_invalid(user: UserId) =
        "auto-approver {user} must be in a group and have only the approver role";
    auto_approver_key_not_ed25519(user: UserId) =
        "auto-approver {user} can have only Ed25519 approval keys";
    not_a_compliance_server(service_account: UserId) =
        "{service_account} is not a service account with the compliance role";
    compliance_signature_invalid() =
        "the compliance server's signature is invalid";
    service_account_roles_invalid(service_account: UserId) =
        "service account {service_account} must have one or more of the roles initiator, viewer, \
         auditor, compliance, observer and relay, and no others";
    observer_role_conflict(service_account: UserId) =
        "service account {service_account} can't be both an observer and an initiator",
        next "Enroll a separate service account for each role";
    relay_role_conflict(service_account: UserId) =
        "service account {service_account} can combine the relay role only with viewer and \
         auditor, because it serves the pages on which approvers sign",
        next "Run a separate mirror, with its own service account, for approvals";
    service_account_key_invalid(service_account: UserId, key: &str) =
        "the key {key} of service account {service_account} is not an Ed25519 public key";
    service_account_scope_invalid(service_account: UserId, scope: &Label) =
        "the scope {scope} of service account {service_account} is not the name of an API \
         operation";
    service_account_cidr_invalid(service_account: UserId, block: &str) =
        "the network {block} of service account {service_account} is not a canonical CIDR block",
        next "Use the first address and the prefix length, such as 192.0.2.0/24";
    rule_quorum_unreachable(rule: &Label, cause: Reason) =
        "the quorum of rule {rule} can't be met: {cause}";
    governance_quorum_unreachable(quorum: &str, cause: Reason) =
        "the `{quorum}` quorum can't be met: {cause}";
    approver_group_invalid(approvals: u8, members: usize) =
        "it requires {approvals} of {members} approvers, but a group must have 2 to 10 approvers \
         with an approval key, and give at least one approval";
    quorum_needs_initiator(user: UserId) =
        "too few other approvers remain if {user} is the initiator",
        next "Add an approver to the group, or require fewer approvals";
    too_few_observers_enrolled(network: Network, required: u8, enrolled: usize) =
        "{network} requires more observers ({required}) than would be enrolled ({enrolled})",
        next "Enroll service accounts with the observer role first";
    auto_approval_unlimited(rule: &Label) =
        "auto-approvers alone could satisfy rule {rule}, and no velocity limit covers all of its \
         transfers",
        next "Add a `velocity` rule that limits their amount or value, per wallet or in total";
    key_enrolled_twice(key: &str) =
        "the key {key} would be enrolled twice",
        next "Generate a separate key";
    no_administrator_left() =
        "no user would have the administrator role",
        next "Assign it to another user first";
    veto_period_too_long(max: TimeSpan) =
        "the veto period (`policy_delay_s`) can be at most {max}";
    users_quorum_too_weak(approvals: usize, quorum: &str, required: usize) =
        "with real funds, the `users` quorum must be the largest, but it takes {approvals} \
         approvals and the {quorum} quorum takes {required}",
        next "Raise the `users` quorum to at least {required} approvals";
    policy_quorum_too_weak(approvals: usize, required: usize) =
        "changing the policy would take {approvals} approvals, but some transfers take {required}",
        next "Raise the `policy` quorum to at least {required} approvals";
    signer_already_enrolled(signer: SignerId) =
        "signer {signer} is already enrolled";
    signer_not_enrolled(signer: SignerId) =
        "signer {signer} is not enrolled";
    witness_count_out_of_range(count: usize, max: usize) =
        "a log must have 1 to {max} witnesses, not {count}";
    witness_name_invalid(name: &str, max_bytes: usize) =
        "{name} is not a valid witness name",
        next "Use 1 to {max_bytes} bytes without spaces, plus signs or control characters";
    witness_name_reserved(name: &str, prefix: &str) =
        "the witness name {name} starts with {prefix}, which is reserved for the log's own keys";
    duplicate_witness_name(name: &str) =
        "two witnesses have the name {name}";
    duplicate_witness_key(name: &str) =
        "witness {name} has the same key as another witness";
    checkpoint_key_invalid(name: &str) =
        "the key {name} can't be used to verify checkpoints";
    witness_policy_invalid() =
        "the enrolled witnesses don't form a valid witness policy";
    ed25519_key_invalid_or_reused(key: &str) =
        "{key} is not an Ed25519 public key, or is used more than once";
    log_is_own_witness() =
        "a witness can't use the log's own key";
    ml_dsa_key_length_invalid(expected: usize, actual: usize) =
        "an ML-DSA-44 public key must be {expected} bytes long, not {actual}";
    rollback_for_other_log(log: LogId, expected: LogId) =
        "the rollback certificate is for log {log}, but this is log {expected}";
    rollback_number_stale(number: u32, last: u32) =
        "rollback {number} can't follow rollback {last}",
        next "Use a higher number";
    rollback_head_mismatch(from: Position, from_hash: Digest, head: Position, head_hash: Digest) =
        "the rollback certificate continues from entry {from} with hash {from_hash}, but the log \
         ends at entry {head} with hash {head_hash}";
    rollback_abandons_nothing() =
        "the certificate abandons no entries, so no rollback is needed";
    rollback_approver_ineligible(user: UserId) =
        "user {user} signed the rollback twice, or is not in the policy quorum";
    rollback_signature_invalid(user: UserId) =
        "the signature of user {user} is not valid for this rollback";
    rollback_quorum_not_reached(signed: usize, required: usize) =
        "the rollback's signatures don't satisfy its quorum ({signed} given, {required} required)",
        next "Collect signatures from each group of the `policy` quorum, or of `users` if that is \
              larger";
    rollback_lacks_latest_quorum(signed: usize, required: usize) =
        "the approvers changed in the entries that the rollback abandons, and too few of the latest \
         ones have signed it ({signed} given, {required} required)",
        next "Collect signatures from the quorum as it is at the end of the log, too";
    protocol_version_unsupported(version: u32, newest: u32) =
        "the log's protocol version needs release {version}.0 or newer, but this build supports \
         only versions up to {newest}",
        next "Upgrade it";
    protocol_version_not_newer(current: u32) =
        "the log is already at protocol version {current}, and can only be upgraded",
        next "Specify a later version";
}
