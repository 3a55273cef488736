//! Suspensions: one security officer disables a user or service account at once, and a quorum
//! reinstates them (decision 0078).
//!
//! A suspension never changes the size of a group or the number of approvals that a quorum needs,
//! so it can't help a minority. A suspended user keeps exactly one right: to initiate and vote on
//! *recovery proposals*, which reinstate users or take the role from the officer who suspended
//! them. Approvers who formed a quorum before a suspension can therefore always undo it.

use super::{ActiveGovernance, UserChange, UserReinstated, UserSuspended};
use crate::aggregates::{approvals::proposal::Subject, transfers::freeze::check_reason};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{ErrorCode, Refusal, Role, SuspensionId, Timestamp, UserId, reasons};

/// A suspension that is in force.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Suspension {
    /// Its ID. A reinstatement names it, so that it can't lift a later suspension of the same user.
    pub id: SuspensionId,
    /// The security officer who imposed it.
    pub officer: UserId,
    /// The reason that the officer gave.
    pub reason: String,
    /// When it began.
    pub since: Timestamp,
}

/// The suspensions in force, and what must be remembered of earlier ones.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Suspensions {
    active: BTreeMap<UserId, Suspension>,
    /// Never used again, because an open reinstatement may still name them.
    lifted: BTreeSet<SuspensionId>,
    revoked_until: BTreeMap<UserId, Timestamp>,
}

impl Suspensions {
    /// Returns the suspension of a user or service account, if one is in force.
    pub fn get(&self, user: UserId) -> Option<&Suspension> {
        self.active.get(&user)
    }

    /// Returns the suspensions in force, ordered by user.
    pub fn iter(&self) -> impl Iterator<Item = (UserId, &Suspension)> {
        self.active.iter().map(|(user, suspension)| (*user, suspension))
    }

    /// Returns the suspension with this ID and its user, if it is in force.
    pub fn find(&self, id: SuspensionId) -> Option<(UserId, &Suspension)> {
        self.iter().find(|(_, suspension)| suspension.id == id)
    }

    /// Returns the time up to which the user's sessions and API tokens may be stolen, because of a
    /// suspension that has ended.
    pub fn revoked_until(&self, user: UserId) -> Option<Timestamp> {
        self.revoked_until.get(&user).copied()
    }

    /// Checks that the user or service account is not suspended.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::UserSuspended`] if it is.
    pub fn check(&self, user: UserId) -> Result<(), Refusal> {
        match self.get(user) {
            None => Ok(()),
            Some(_) => ErrorCode::UserSuspended.refuse(reasons::user_suspended(user)),
        }
    }

    pub(super) fn impose(&mut self, suspended: &UserSuspended, at: Timestamp) {
        let UserSuspended { suspension: id, user, officer, reason } = suspended;
        let suspension =
            Suspension { id: *id, officer: *officer, reason: reason.clone(), since: at };
        self.active.insert(*user, suspension);
    }

    pub(super) fn reinstate(&mut self, reinstated: &UserReinstated, at: Timestamp) {
        self.active.remove(&reinstated.user);
        self.lifted.insert(reinstated.suspension);
        if !reinstated.keep_credentials {
            self.revoked_until.insert(reinstated.user, at);
        }
    }

    /// Ends the suspension, if any, of a user or service account that is being removed.
    pub(super) fn lift(&mut self, user: UserId) {
        if let Some(Suspension { id, since, .. }) = self.active.remove(&user) {
            self.lifted.insert(id);
            self.revoked_until.insert(user, since);
        }
    }
}

impl ActiveGovernance {
    /// Whether `subject` is a recovery proposal, which suspended users may still initiate and vote
    /// on: a reinstatement, or the removal or demotion of an officer whose suspensions are in force.
    ///
    /// Demotion counts because the removal of an approver is refused if it would leave a group too
    /// small. It must grant nothing.
    pub fn is_recovery(&self, subject: &Subject) -> bool {
        let has_suspended = |officer: &UserId| {
            self.enrolled_with(*officer, Role::SecurityOfficer).is_ok()
                && self.suspensions.iter().any(|(_, suspension)| suspension.officer == *officer)
        };
        if let Subject::Users(UserChange::ChangeRights { user, roles, groups }) = subject {
            let grants_nothing = self.users.get(user).is_some_and(|current| {
                roles.is_subset(&current.roles) && groups.is_subset(&current.groups)
            });
            return has_suspended(user)
                && grants_nothing
                && !roles.contains(&Role::SecurityOfficer);
        }
        matches!(subject, Subject::Reinstate(_))
            || matches!(subject, Subject::Users(UserChange::Remove { user }) if has_suspended(user))
    }

    /// Returns a change that takes the role from a security officer, or `None` if `user` isn't one.
    /// An approver keeps their other rights, so that every quorum stays valid. Others are removed.
    pub fn demotion(&self, user: UserId) -> Option<UserChange> {
        let officer = self.users.get(&user)?;
        let mut roles = officer.roles.clone();
        roles.take(&Role::SecurityOfficer)?;
        Some(if roles.contains(&Role::Approver) {
            UserChange::ChangeRights { user, roles, groups: officer.groups.clone() }
        } else {
            UserChange::Remove { user }
        })
    }

    /// Checks that no suspension keeps `user` from initiating or voting on `subject`.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::UserSuspended`] if the user is suspended and `subject` is not a
    /// [recovery proposal](Self::is_recovery).
    pub fn check_may_act_on(&self, user: UserId, subject: &Subject) -> Result<(), Refusal> {
        let checked = self.suspensions.check(user);
        checked.or_else(|refusal| if self.is_recovery(subject) { Ok(()) } else { Err(refusal) })
    }

    /// Returns the security officers who are suspended, and so can't veto a change.
    pub(crate) fn suspended_officers(&self) -> impl Iterator<Item = UserId> {
        let suspended = self.suspensions.iter().map(|(user, _)| user);
        suspended.filter(|user| self.enrolled_with(*user, Role::SecurityOfficer).is_ok())
    }

    /// Validates a new suspension.
    pub(super) fn check_suspension(&self, suspended: &UserSuspended) -> Result<(), Refusal> {
        let UserSuspended { suspension, user, officer, reason } = suspended;
        self.require_role(*officer, Role::SecurityOfficer)?;
        check_reason(reason)?;
        if !self.has_id(*user) {
            return ErrorCode::UserChange.refuse(reasons::user_not_enrolled(*user));
        }
        if self.suspensions.get(*user).is_some() {
            return ErrorCode::UserChange.refuse(reasons::user_already_suspended(*user));
        }
        if self.suspensions.find(*suspension).is_some()
            || self.suspensions.lifted.contains(suspension)
        {
            return ErrorCode::IdTaken.refuse(reasons::suspension_id_taken());
        }
        Ok(())
    }
}
