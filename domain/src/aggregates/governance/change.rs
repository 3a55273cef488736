//! Changes to the governance configuration other than the policy and the signers: users, service
//! accounts, quorums, witnesses, admitted builds, approval origins, the log's keys and its
//! protocol version.
//!
//! Each [`UserChange`] is the subject of a proposal; `quorums.rs` defines who must approve it. It
//! is first applied to a copy of the configuration, and refused if the result is invalid, for
//! example because a quorum could no longer be met.

use super::{ActiveGovernance, GovernanceQuorums, ServiceAccount, User, Witnessing};
use crate::aggregates::approvals::approval_key::ApprovalKey;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    Bytes, Digest, ErrorCode, Label, Reason, Refusal, Role, Timestamp, UserId, reasons,
};

/// A change to the governance configuration. Despite the name, it also covers service accounts,
/// quorums and the settings of the log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum UserChange {
    /// Enrolls a new user.
    Enroll(User),
    /// Removes a user. Their votes no longer count.
    Remove {
        /// The user to remove.
        user: UserId,
    },
    /// Replaces a user's roles and groups.
    ChangeRights {
        /// The user to change.
        user: UserId,
        /// The complete new set of roles.
        roles: BTreeSet<Role>,
        /// The complete new set of approver groups.
        groups: BTreeSet<Label>,
    },
    /// Adds an approval key, with which the user signs votes.
    AddKey {
        /// The key's owner.
        user: UserId,
        /// The key to add. It must not be enrolled already.
        key: ApprovalKey,
    },
    /// Removes an approval key. Votes signed with it no longer count.
    RemoveKey {
        /// The key's owner.
        user: UserId,
        /// The public key to remove.
        key: Bytes,
    },
    /// Issues a new invitation, with which the user can enroll a sign-in credential again.
    Invite {
        /// The invited user.
        user: UserId,
        /// The SHA-256 of the invitation's one-time secret.
        invitation: Digest,
    },
    /// Enrolls a new service account.
    EnrollServiceAccount(ServiceAccount),
    /// Removes a service account.
    RemoveServiceAccount {
        /// The service account to remove.
        service_account: UserId,
    },
    /// Moves the expiry of service accounts to a later time, even if they have expired. Their IDs,
    /// keys and rights don't change, and a suspension stays in force.
    RenewServiceAccounts {
        /// The service accounts to renew. At least one.
        service_accounts: BTreeSet<UserId>,
        /// Their new expiry, which must be later than that of each of them.
        expires_at: Timestamp,
    },
    /// Replaces the quorums that approve governance changes.
    ChangeQuorums(GovernanceQuorums),
    /// Replaces the outside witnesses and the maximum age of cosignatures.
    ChangeWitnesses(Witnessing),
    /// Replaces the list of builds that signers may run. An empty list admits any build.
    ChangeBuilds {
        /// The SHA-256 and unique display name of each admitted build.
        builds: BTreeMap<Digest, Label>,
    },
    /// Replaces the web origins whose passkeys may vote. Votes signed with other passkeys no longer
    /// count.
    ChangeApprovalOrigins {
        /// The complete new list. If empty, passkeys of any origin may vote.
        approval_origins: BTreeSet<String>,
        /// The complete new list of further origins, whose passkeys compliance officers may use
        /// for compliance decisions only.
        compliance_origins: BTreeSet<String>,
    },
    /// Replaces both checkpoint signing keys. As in a rollback, the log gets a new origin (its name
    /// in checkpoints), so that each origin has exactly one pair of keys.
    ChangeLogKeys {
        /// The new Ed25519 public key.
        log_key: Bytes,
        /// The new ML-DSA-44 public key.
        log_key_ml_dsa_44: Bytes,
    },
    /// Upgrades the log to a later protocol version, effective from the next entry.
    ChangeProtocolVersion {
        /// The new version, which must be higher than the current one.
        protocol_version: u32,
    },
}

impl UserChange {
    /// Returns whether both changes overwrite the same setting as a whole.
    pub(crate) fn overwrites(&self, other: &Self) -> bool {
        match self {
            Self::ChangeRights { user, .. } => {
                matches!(other, Self::ChangeRights { user: same, .. } if same == user)
            }
            Self::ChangeQuorums(_)
            | Self::ChangeWitnesses(_)
            | Self::ChangeBuilds { .. }
            | Self::ChangeApprovalOrigins { .. }
            | Self::ChangeLogKeys { .. } => self.name() == other.name(),
            Self::Enroll(_)
            | Self::Remove { .. }
            | Self::AddKey { .. }
            | Self::RemoveKey { .. }
            | Self::Invite { .. }
            | Self::EnrollServiceAccount(_)
            | Self::RemoveServiceAccount { .. }
            | Self::RenewServiceAccounts { .. }
            | Self::ChangeProtocolVersion { .. } => false,
        }
    }

    /// Returns the `snake_case` name of this kind of change.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Enroll(_) => "enroll",
            Self::Remove { .. } => "remove",
            Self::ChangeRights { .. } => "change_rights",
            Self::AddKey { .. } => "add_key",
            Self::RemoveKey { .. } => "remove_key",
            Self::Invite { .. } => "invite",
            Self::EnrollServiceAccount(_) => "enroll_service_account",
            Self::RemoveServiceAccount { .. } => "remove_service_account",
            Self::RenewServiceAccounts { .. } => "renew_service_accounts",
            Self::ChangeQuorums(_) => "change_quorums",
            Self::ChangeWitnesses(_) => "change_witnesses",
            Self::ChangeBuilds { .. } => "change_builds",
            Self::ChangeApprovalOrigins { .. } => "change_approval_origins",
            Self::ChangeLogKeys { .. } => "change_log_keys",
            Self::ChangeProtocolVersion { .. } => "change_protocol_version",
        }
    }

    /// Returns the user or service account that the change affects, unless it can affect several
    /// or none.
    pub const fn user(&self) -> Option<UserId> {
        match self {
            Self::Enroll(User { id: user, .. })
            | Self::EnrollServiceAccount(ServiceAccount { id: user, .. })
            | Self::Remove { user }
            | Self::ChangeRights { user, .. }
            | Self::AddKey { user, .. }
            | Self::RemoveKey { user, .. }
            | Self::Invite { user, .. }
            | Self::RemoveServiceAccount { service_account: user } => Some(*user),
            Self::RenewServiceAccounts { .. }
            | Self::ChangeQuorums(_)
            | Self::ChangeWitnesses(_)
            | Self::ChangeBuilds { .. }
            | Self::ChangeApprovalOrigins { .. }
            | Self::ChangeLogKeys { .. }
            | Self::ChangeProtocolVersion { .. } => None,
        }
    }
}

impl ActiveGovernance {
    /// Returns the configuration that would result from `change`.
    ///
    /// # Errors
    ///
    /// Refuses a change that has no effect or would make the configuration invalid.
    pub fn after(&self, change: &UserChange) -> Result<Self, Refusal> {
        let mut next = self.clone();
        next.change(change)?;
        if matches!(change, UserChange::ChangeWitnesses(_) | UserChange::ChangeLogKeys { .. }) {
            next.check_witnesses()?;
        }
        next.check()?;
        next.check_keys_of(change)?;
        next.check_observers(self)?;
        Ok(next)
    }

    /// Applies `change` in place, refusing one that has no effect. The caller must validate the
    /// result with [`Self::check`].
    pub(super) fn change(&mut self, change: &UserChange) -> Result<(), Refusal> {
        let refuse = |reason: Reason| ErrorCode::UserChange.refuse(reason);
        match change {
            UserChange::Enroll(user) => {
                if self.has_id(user.id) {
                    return refuse(reasons::user_already_enrolled(user.id));
                }
                self.users.insert(user.id, user.clone());
            }
            UserChange::Remove { user } => {
                if self.users.remove(user).is_none() {
                    return refuse(reasons::user_not_enrolled(*user));
                }
                self.suspensions.lift(*user);
            }
            UserChange::ChangeRights { user, roles, groups } => {
                let user = self.user(*user)?;
                if user.roles == *roles && user.groups == *groups {
                    return refuse(reasons::user_rights_unchanged(user.id));
                }
                user.roles.clone_from(roles);
                user.groups.clone_from(groups);
            }
            UserChange::AddKey { user, key } => self.user(*user)?.approval_keys.push(key.clone()),
            UserChange::RemoveKey { user, key } => {
                let keys = &mut self.user(*user)?.approval_keys;
                if keys.extract_if(.., |approval_key| approval_key.public() == key).count() == 0 {
                    return refuse(reasons::approval_key_not_enrolled(&key.to_string(), *user));
                }
            }
            UserChange::Invite { user, invitation } => {
                let user = self.user(*user)?;
                // The previous invitation's secret is known to the person who redeemed it, so it
                // can't be reused.
                if user.invitation == Some(*invitation) {
                    return refuse(reasons::invitation_reused());
                }
                user.invitation = Some(*invitation);
            }
            UserChange::EnrollServiceAccount(service_account) => {
                if self.has_id(service_account.id) {
                    return refuse(reasons::user_already_enrolled(service_account.id));
                }
                self.service_accounts.insert(service_account.id, service_account.clone());
            }
            UserChange::RemoveServiceAccount { service_account } => {
                self.remove_service_account(*service_account)?;
            }
            UserChange::RenewServiceAccounts { service_accounts, expires_at } => {
                self.renew(service_accounts, *expires_at)?;
            }
            UserChange::ChangeQuorums(quorums) if self.quorums == *quorums => {
                return refuse(reasons::quorums_unchanged());
            }
            UserChange::ChangeQuorums(quorums) => self.change_quorums(quorums),
            UserChange::ChangeWitnesses(witnessing) if self.witnessing == *witnessing => {
                return refuse(reasons::witnesses_unchanged());
            }
            UserChange::ChangeWitnesses(witnessing) => self.witnessing = witnessing.clone(),
            UserChange::ChangeProtocolVersion { protocol_version } => {
                self.change_protocol_version(*protocol_version)?;
            }
            UserChange::ChangeBuilds { builds } => self.change_builds(builds)?,
            UserChange::ChangeApprovalOrigins { approval_origins, compliance_origins } => {
                self.change_origins(approval_origins, compliance_origins)?;
            }
            UserChange::ChangeLogKeys { log_key, log_key_ml_dsa_44 } => {
                self.change_log_keys(log_key, log_key_ml_dsa_44)?;
            }
        }
        Ok(())
    }

    fn change_quorums(&mut self, quorums: &GovernanceQuorums) {
        self.earlier_veto_periods_s.insert(self.quorums.policy_delay_s);
        self.earlier_veto_periods_s.remove(&quorums.policy_delay_s);
        self.quorums = quorums.clone();
    }

    fn change_builds(&mut self, builds: &BTreeMap<Digest, Label>) -> Result<(), Refusal> {
        let refuse = |reason: Reason| ErrorCode::UserChange.refuse(reason);
        if self.builds == *builds {
            return refuse(reasons::builds_unchanged());
        }
        // Names must be unique, because most views show the name without the hash.
        if builds.values().collect::<BTreeSet<_>>().len() != builds.len() {
            return refuse(reasons::duplicate_build_name());
        }
        self.builds.clone_from(builds);
        Ok(())
    }

    fn change_log_keys(&mut self, ed25519: &Bytes, ml_dsa_44: &Bytes) -> Result<(), Refusal> {
        let refusal = |reason: Reason| Refusal::new(ErrorCode::UserChange, reason);
        // Both keys must change: an attacker who has one of them has the other too.
        if self.log_key == *ed25519 || self.log_key_ml_dsa_44 == *ml_dsa_44 {
            return Err(refusal(reasons::log_key_reused()));
        }
        let number = self.rollbacks.checked_add(1);
        self.rollbacks = number.ok_or_else(|| refusal(reasons::log_origins_exhausted()))?;
        self.log_key = ed25519.clone();
        self.log_key_ml_dsa_44 = ml_dsa_44.clone();
        Ok(())
    }

    /// Whether `id` belongs to a user or a service account. They share one ID space.
    pub(super) fn has_id(&self, id: UserId) -> bool {
        self.users.contains_key(&id) || self.service_accounts.contains_key(&id)
    }

    fn user(&mut self, id: UserId) -> Result<&mut User, Refusal> {
        self.users
            .get_mut(&id)
            .ok_or_else(|| Refusal::new(ErrorCode::UserChange, reasons::user_not_enrolled(id)))
    }
}
