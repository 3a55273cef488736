//! Users in the governance configuration, with their roles, groups and approval keys.
//!
//! Roles determine what a user may do, and groups determine which quorums an approver counts
//! toward. An *approval key* signs votes, and is separate from sign-in credentials. An
//! *auto-approver* is software that is enrolled as a user, because its votes are signed and counted
//! like a human's.

use super::invalid;
use crate::aggregates::approvals::approval_key::ApprovalKey;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_primitives::{Bytes, Digest, ErrorCode, Label, Refusal, Role, UserId, reasons};

/// An enrolled user: a human or an auto-approver.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct User {
    /// A random ID. The log contains no personal names.
    pub id: UserId,
    /// What the user may do. Never empty.
    pub roles: BTreeSet<Role>,
    /// The groups for which this user's approvals count.
    pub groups: BTreeSet<Label>,
    /// The keys that the user signs with. Only approvers, compliance officers and security
    /// officers have any.
    pub approval_keys: Vec<ApprovalKey>,
    /// The SHA-256 of a one-time secret, whose holder may enroll this user's first sign-in
    /// credential.
    pub invitation: Option<Digest>,
    /// Whether this is an auto-approver, which can only vote on transfers and book transfers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auto_approver: bool,
}

impl User {
    /// Returns the user's approval key with this public key, if any.
    pub fn approval_key(&self, public: &Bytes) -> Option<&ApprovalKey> {
        self.approval_keys.iter().find(|key| key.public() == public)
    }

    /// Checks that the user's roles, groups and keys are valid and compatible (separation of
    /// duties).
    pub(super) fn check(&self) -> Result<(), Refusal> {
        let Self { id, roles, groups, approval_keys, invitation: _, auto_approver } = self;
        if roles.is_empty() {
            return invalid(reasons::user_without_role(*id));
        }
        if *id == UserId::SERVER {
            return invalid(reasons::user_id_reserved(*id));
        }
        if roles.contains(&Role::Observer) {
            return invalid(reasons::user_cannot_be_observer(*id));
        }
        if roles.contains(&Role::Relay) {
            return invalid(reasons::user_cannot_be_relay(*id));
        }
        let is_excluded =
            |role: &Role| !matches!(role, Role::Administrator | Role::Viewer | Role::Auditor);
        if roles.contains(&Role::Administrator) && roles.iter().any(is_excluded) {
            return ErrorCode::RoleSeparation.refuse(reasons::administrator_role_conflict(*id));
        }
        if !groups.is_empty() && !roles.contains(&Role::Approver) {
            return invalid(reasons::group_member_not_approver(*id));
        }
        if let Some(group) = groups.iter().find(|group| !group.is_id()) {
            return invalid(reasons::group_name_invalid(*id, group));
        }
        let may_sign = [Role::Approver, Role::Compliance, Role::SecurityOfficer]
            .iter()
            .any(|role| roles.contains(role));
        if !approval_keys.is_empty() && !may_sign {
            return invalid(reasons::approval_key_without_role(*id));
        }
        if *auto_approver {
            let is_ed25519 = |key: &ApprovalKey| matches!(key, ApprovalKey::Ed25519 { .. });
            if roles.iter().any(|role| *role != Role::Approver) || groups.is_empty() {
                return invalid(reasons::auto_approver_rights_invalid(*id));
            }
            if !approval_keys.iter().all(is_ed25519) {
                return invalid(reasons::auto_approver_key_not_ed25519(*id));
            }
        }
        approval_keys.iter().try_for_each(ApprovalKey::check)
    }
}
