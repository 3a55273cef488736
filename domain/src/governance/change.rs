//! Changes of users, service accounts, quorums, witnesses, builds, the log's keys and its protocol version. A change is made to a copy
//! of the governance configuration first, and refused if that would be invalid, for example because too few users
//! could approve something. `quorums.rs` says who must approve changes.

use super::{ActiveGovernance, GovernanceQuorums, Role, ServiceAccount, User, Witnessing};
use crate::{Bytes, Digest, ErrorCode, Refusal, UserId, approval_key::ApprovalKey, policy::Label};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum UserChange {
    Enroll(User),
    /// Votes that this user gave no longer count.
    Remove {
        user: UserId,
    },
    ChangeRights {
        user: UserId,
        /// All roles from now on.
        roles: BTreeSet<Role>,
        /// All groups from now on.
        groups: BTreeSet<Label>,
    },
    AddKey {
        user: UserId,
        key: ApprovalKey,
    },
    /// Votes that were signed with this key no longer count.
    RemoveKey {
        user: UserId,
        /// The key's public bytes.
        key: Bytes,
    },
    /// The user may enroll a sign-in credential again.
    Invite {
        user: UserId,
        /// SHA-256 of the one-time secret.
        invitation: Digest,
    },
    EnrollServiceAccount(ServiceAccount),
    RemoveServiceAccount {
        service_account: UserId,
    },
    ChangeQuorums(GovernanceQuorums),
    /// Changes who cosigns the log besides the signers, and how long cosignatures count.
    ChangeWitnesses(Witnessing),
    /// Replaces the list of builds that signers may run. An empty list admits any build.
    ChangeBuilds {
        builds: BTreeMap<Digest, Label>,
    },
    /// Replaces both keys that sign checkpoints. The log gets its next name, as after a rollback, so
    /// that each name has only one pair of keys.
    ChangeLogKeys {
        log_key: Bytes,
        log_key_ml_dsa_44: Bytes,
    },
    /// Puts the rules of a later protocol version in force, from the next entry on.
    ChangeProtocolVersion {
        protocol_version: u32,
    },
}

impl UserChange {
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Enroll(_) => "enroll",
            Self::Remove { .. } => "remove",
            Self::ChangeRights { .. } => "change-rights",
            Self::AddKey { .. } => "add-key",
            Self::RemoveKey { .. } => "remove-key",
            Self::Invite { .. } => "invite",
            Self::EnrollServiceAccount(_) => "enroll-service-account",
            Self::RemoveServiceAccount { .. } => "remove-service-account",
            Self::ChangeQuorums(_) => "change-quorums",
            Self::ChangeWitnesses(_) => "change-witnesses",
            Self::ChangeBuilds { .. } => "change-builds",
            Self::ChangeLogKeys { .. } => "change-log-keys",
            Self::ChangeProtocolVersion { .. } => "change-protocol-version",
        }
    }

    /// The user or service account that the change is about.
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
            Self::ChangeQuorums(_)
            | Self::ChangeWitnesses(_)
            | Self::ChangeBuilds { .. }
            | Self::ChangeLogKeys { .. }
            | Self::ChangeProtocolVersion { .. } => None,
        }
    }
}

impl ActiveGovernance {
    /// The governance configuration after `change`. Refuses a change that would make it invalid.
    pub fn after(&self, change: &UserChange) -> Result<Self, Refusal> {
        let mut next = self.clone();
        next.change(change)?;
        if matches!(change, UserChange::ChangeWitnesses(_) | UserChange::ChangeLogKeys { .. }) {
            next.check_witnesses()?;
        }
        next.check()?;
        next.check_observers(self)?;
        Ok(next)
    }

    /// Applies a change, and refuses one that would change nothing. The caller checks the result
    /// with [`Self::check`].
    pub(super) fn change(&mut self, change: &UserChange) -> Result<(), Refusal> {
        let refuse = |reason: String| Err(Refusal::new(ErrorCode::UserChange, reason));
        match change {
            UserChange::Enroll(user) => {
                if self.knows(user.id) {
                    return refuse(format!("{} is enrolled already", user.id));
                }
                self.users.insert(user.id, user.clone());
            }
            UserChange::Remove { user } => {
                if self.users.remove(user).is_none() {
                    return refuse(format!("nobody is enrolled as {user}"));
                }
            }
            UserChange::ChangeRights { user, roles, groups } => {
                let user = self.user(*user)?;
                if user.roles == *roles && user.groups == *groups {
                    return refuse("the user already has these roles and groups".to_owned());
                }
                user.roles.clone_from(roles);
                user.groups.clone_from(groups);
            }
            UserChange::AddKey { user, key } => {
                self.user(*user)?.approval_keys.push(key.clone());
            }
            UserChange::RemoveKey { user, key } => {
                let keys = &mut self.user(*user)?.approval_keys;
                if keys.extract_if(.., |approval_key| approval_key.public() == key).count() == 0 {
                    return refuse(format!("{key} is not an approval key of {user}"));
                }
            }
            UserChange::Invite { user, invitation } => {
                let user = self.user(*user)?;
                // Whoever used the earlier invitation knows its secret, so a new one is needed.
                if user.invitation == Some(*invitation) {
                    let reason = "this invitation was used before: make one with a new secret";
                    return refuse(reason.to_owned());
                }
                user.invitation = Some(*invitation);
            }
            UserChange::EnrollServiceAccount(service_account) => {
                if self.knows(service_account.id) {
                    return refuse(format!("{} is enrolled already", service_account.id));
                }
                self.service_accounts.insert(service_account.id, service_account.clone());
            }
            UserChange::RemoveServiceAccount { service_account } => {
                if self.service_accounts.remove(service_account).is_none() {
                    return refuse(format!("no service account is enrolled as {service_account}"));
                }
            }
            UserChange::ChangeQuorums(quorums) => {
                if self.quorums == *quorums {
                    return refuse("these quorums are already in force".to_owned());
                }
                self.quorums = quorums.clone();
            }
            UserChange::ChangeWitnesses(witnessing) => {
                if self.witnessing == *witnessing {
                    return refuse("these witnesses are already in force".to_owned());
                }
                self.witnessing = witnessing.clone();
            }
            UserChange::ChangeProtocolVersion { protocol_version } => {
                self.change_protocol_version(*protocol_version)?;
            }
            UserChange::ChangeBuilds { builds } => self.change_builds(builds)?,
            UserChange::ChangeLogKeys { log_key, log_key_ml_dsa_44 } => {
                self.change_log_keys(log_key, log_key_ml_dsa_44)?;
            }
        }
        Ok(())
    }

    fn change_builds(&mut self, builds: &BTreeMap<Digest, Label>) -> Result<(), Refusal> {
        let refuse = |reason: &str| Err(Refusal::new(ErrorCode::UserChange, reason));
        if self.builds == *builds {
            return refuse("these builds are already admitted");
        }
        // Users see only the name in most places.
        if builds.values().collect::<BTreeSet<_>>().len() != builds.len() {
            return refuse("two builds have the same name: give each its own");
        }
        self.builds.clone_from(builds);
        Ok(())
    }

    fn change_log_keys(&mut self, ed25519: &Bytes, ml_dsa_44: &Bytes) -> Result<(), Refusal> {
        let refusal = |reason: &str| Refusal::new(ErrorCode::UserChange, reason);
        // An attacker who has one of the keys has the other one, too.
        if self.log_key == *ed25519 || self.log_key_ml_dsa_44 == *ml_dsa_44 {
            return Err(refusal("one of these keys is already in force: both must be new"));
        }
        let number = self.rollbacks.checked_add(1);
        self.rollbacks = number.ok_or_else(|| refusal("the log has used its last name"))?;
        self.log_key = ed25519.clone();
        self.log_key_ml_dsa_44 = ml_dsa_44.clone();
        Ok(())
    }

    fn knows(&self, id: UserId) -> bool {
        self.users.contains_key(&id) || self.service_accounts.contains_key(&id)
    }

    fn user(&mut self, id: UserId) -> Result<&mut User, Refusal> {
        self.users.get_mut(&id).ok_or_else(|| {
            Refusal::new(ErrorCode::UserChange, format!("nobody is enrolled as {id}"))
        })
    }
}
