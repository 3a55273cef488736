//! A user's roles, groups and keys. Roles say what somebody may do, and groups for which quorums
//! an approver counts. An auto-approver is enrolled as a user too, because its
//! votes are signed and counted like a human's.

use super::invalid;
use crate::{
    Bytes, Digest, ErrorCode, Refusal, UserId, approval_key::ApprovalKey, policy::Label,
    text::named_enum,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A user, known by a random id. The log contains no names.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct User {
    pub id: UserId,
    pub roles: BTreeSet<Role>,
    /// The groups for which this user's approvals count.
    pub groups: BTreeSet<Label>,
    pub approval_keys: Vec<ApprovalKey>,
    /// SHA-256 of a one-time secret. Whoever knows the secret may enroll this user's first sign-in
    /// credential.
    pub invitation: Option<Digest>,
    /// Whether it is an auto-approver, not a human being. It can only approve and reject transfers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auto_approver: bool,
}

impl User {
    /// Their key with these public bytes.
    pub fn approval_key(&self, public: &Bytes) -> Option<&ApprovalKey> {
        self.approval_keys.iter().find(|key| key.public() == public)
    }

    /// Whether they are an approver with an approval key.
    pub(super) fn can_approve(&self) -> bool {
        self.roles.contains(&Role::Approver) && !self.approval_keys.is_empty()
    }

    /// Checks that the roles are compatible, and that every key is valid.
    pub(super) fn check(&self) -> Result<(), Refusal> {
        let Self { id, roles, groups, approval_keys, invitation: _, auto_approver } = self;
        if roles.is_empty() {
            return invalid(format!("{id} has no role"));
        }
        if *id == UserId::SERVER {
            return invalid(format!("{id} stands for the server: choose another id"));
        }
        if roles.contains(&Role::Observer) {
            return invalid(format!("{id}: only a service account can be an observer"));
        }
        let is_excluded =
            |role: &Role| !matches!(role, Role::Administrator | Role::Viewer | Role::Auditor);
        if roles.contains(&Role::Administrator) && roles.iter().any(is_excluded) {
            let reason = format!(
                "{id}: an administrator runs the system and has no say over funds: no role but \
                 viewer and auditor goes with it"
            );
            return ErrorCode::RoleSeparation.refuse(reason);
        }
        if !groups.is_empty() && !roles.contains(&Role::Approver) {
            return invalid(format!("{id}: only approvers are in groups"));
        }
        if let Some(group) = groups.iter().find(|group| !group.is_id()) {
            return invalid(format!(
                "{id}: the group `{group}` must have 1 to 40 of a-z, 0-9 and -"
            ));
        }
        let may_sign = roles.contains(&Role::Approver) || roles.contains(&Role::Compliance);
        if !approval_keys.is_empty() && !may_sign {
            return invalid(format!("{id}: only approvers and compliance have keys to sign with"));
        }
        if *auto_approver {
            let is_ed25519 = |key: &ApprovalKey| matches!(key, ApprovalKey::Ed25519 { .. });
            if roles.iter().any(|role| *role != Role::Approver) || groups.is_empty() {
                return invalid(format!(
                    "{id}: an auto-approver is an approver in a group, nothing else"
                ));
            }
            if !approval_keys.iter().all(is_ed25519) {
                return invalid(format!("{id}: an auto-approver approves with an Ed25519 key"));
            }
        }
        approval_keys.iter().try_for_each(ApprovalKey::check)
    }
}

named_enum! {
    pub enum Role {
        /// Sees everything about funds, and changes nothing.
        Viewer = "viewer",
        /// Asks for transfers, key ceremonies and changes.
        Initiator = "initiator",
        /// Votes on proposals for the groups that a quorum names.
        Approver = "approver",
        /// Stops things at once: freezes, vetoes, tightens the policy, and quarantines. Can't release
        /// anything.
        Officer = "officer",
        /// Asks for key ceremonies and takes part in them.
        KeyCustodian = "key-custodian",
        /// Decides what compliance checks leave open, and proposes policies.
        Compliance = "compliance",
        /// Reads everything, and changes nothing.
        Auditor = "auditor",
        /// Reads what a supervisor may read, and changes nothing.
        Regulator = "regulator",
        /// Runs the system, and has no say over funds.
        Administrator = "administrator",
        /// Compares the log with chain nodes of its own, and signs what is true. Only for service accounts.
        Observer = "observer",
    }
}
