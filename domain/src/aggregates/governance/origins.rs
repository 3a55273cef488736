//! Restricts the web origins whose passkeys may sign votes.
//!
//! A passkey signs whatever the page at its origin requests, so the host of that page controls
//! what the approver really approves. If the governance configuration lists only the origins of
//! mirrors (read replicas that verify the log), a compromised custody server doesn't have that
//! control.
//!
//! There are two lists. Passkeys for an *approval origin* may sign any vote. Passkeys for a
//! *compliance origin*, which is the compliance server's, may sign only compliance decisions.
//! Exempting compliance officers by role instead would also admit their passkeys for the custody
//! server's origin, and that server could then return a held deposit to an attacker.

use super::{ActiveGovernance, User, UserChange, invalid};
use crate::aggregates::approvals::{
    approval_key::{ApprovalKey, origin_host},
    proposal::Subject,
};
use std::collections::BTreeSet;
use strongroom_primitives::{Bytes, ErrorCode, Refusal, Role, UserId, reasons};

/// The maximum number of origins in both lists together, so that approvers can read them all.
const MAX_ORIGINS: usize = 10;

/// What a signature is for, which determines the origins whose passkeys may make it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SignaturePurpose {
    /// A decision that compliance officers make on the compliance server.
    Compliance,
    /// Anything else.
    General,
}

impl SignaturePurpose {
    /// Returns the purpose of a vote on `subject`.
    pub const fn for_subject(subject: &Subject) -> Self {
        if matches!(subject, Subject::Screening(_) | Subject::HoldDeposit(_)) {
            Self::Compliance
        } else {
            Self::General
        }
    }
}

impl ActiveGovernance {
    /// Whether approvers' passkeys for `origin` may sign every kind of vote.
    pub fn is_approval_origin(&self, origin: &str) -> bool {
        self.approval_origins.is_empty() || self.approval_origins.contains(origin)
    }

    /// Returns the owner and the origin of each passkey that may sign every kind of vote.
    pub(crate) fn passkeys(&self) -> impl Iterator<Item = (UserId, &str)> {
        let users = self.users.values();
        let keys = users.flat_map(|user| user.approval_keys.iter().map(move |key| (user.id, key)));
        keys.filter_map(move |(user, key)| {
            let ApprovalKey::WebAuthn { origin, .. } = key else { return None };
            self.is_approval_origin(origin).then_some((user, origin.as_str()))
        })
    }

    /// Whether the votes of `users` can take all funds. The `policy` and `users` quorums can lift
    /// every limit, and the `keys` quorum can rotate a wallet to an attacker's key.
    pub(crate) fn is_controlled_by(&self, users: &BTreeSet<UserId>) -> bool {
        let quorums = [&self.quorums.policy, &self.quorums.users, &self.quorums.keys];
        quorums.into_iter().any(|quorum| self.quorums(quorum).satisfied_by(users))
    }

    /// Returns the listed origin at which `user` should vote: one for which they have a passkey, or
    /// else the first. Returns `None` if none is listed.
    pub fn approval_origin(&self, user: UserId) -> Option<&String> {
        let mut keys = self.users.get(&user).into_iter().flat_map(|user| &user.approval_keys);
        let own = keys.find_map(|key| {
            let ApprovalKey::WebAuthn { origin, .. } = key else { return None };
            self.approval_origins.get(origin)
        });
        own.or_else(|| self.approval_origins.first())
    }

    /// Returns the approval key of `user` with this public key, if it may sign for `purpose`.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::ApprovalKeyUnknown`] if the key isn't theirs, or is a passkey for an origin
    /// that isn't listed for this purpose.
    pub fn signing_key<'a>(
        &self,
        user: &'a User,
        public: &Bytes,
        purpose: SignaturePurpose,
    ) -> Result<&'a ApprovalKey, Refusal> {
        let Some(key) = user.approval_key(public) else {
            return ErrorCode::ApprovalKeyUnknown
                .refuse(reasons::vote_key_not_enrolled(public.to_string(), user.id));
        };
        match self.refused_origin(user, key, purpose) {
            Some(origin) => {
                ErrorCode::ApprovalKeyUnknown.refuse(reasons::passkey_origin_not_listed(origin))
            }
            None => Ok(key),
        }
    }

    /// Whether `user` is an approver and has a key that can sign at least compliance decisions.
    pub(crate) fn is_able_approver(&self, user: &User) -> bool {
        let is_usable = |key: &ApprovalKey| {
            self.refused_origin(user, key, SignaturePurpose::Compliance).is_none()
        };
        user.roles.contains(&Role::Approver) && user.approval_keys.iter().any(is_usable)
    }

    /// Returns the origin of `key` if it is a passkey that `user` may not use for `purpose`.
    fn refused_origin<'a>(
        &self,
        user: &User,
        key: &'a ApprovalKey,
        purpose: SignaturePurpose,
    ) -> Option<&'a str> {
        let ApprovalKey::WebAuthn { origin, .. } = key else { return None };
        let is_compliance = purpose == SignaturePurpose::Compliance
            && user.roles.contains(&Role::Compliance)
            && self.compliance_origins.contains(origin);
        (!self.is_approval_origin(origin) && !is_compliance).then_some(origin.as_str())
    }

    /// Refuses new passkeys of `user` that could sign nothing, because their origin isn't listed.
    /// Passkeys that are already enrolled aren't checked, so that an origin can be removed from the
    /// list in a single proposal.
    pub(super) fn check_new_keys(&self, user: &User, keys: &[ApprovalKey]) -> Result<(), Refusal> {
        let refused = |key| self.refused_origin(user, key, SignaturePurpose::Compliance);
        match keys.iter().find_map(refused) {
            Some(origin) => {
                ErrorCode::ApprovalKeyInvalid.refuse(reasons::passkey_origin_not_listed(origin))
            }
            None => Ok(()),
        }
    }

    /// Applies [`Self::check_new_keys`] to the keys that `change` enrolls.
    pub(super) fn check_keys_of(&self, change: &UserChange) -> Result<(), Refusal> {
        if let UserChange::Enroll(user) = change {
            self.check_new_keys(user, &user.approval_keys)?;
        }
        if let UserChange::AddKey { user, key } = change
            && let Some(user) = self.users.get(user)
        {
            self.check_new_keys(user, std::slice::from_ref(key))?;
        }
        Ok(())
    }

    /// Replaces both lists, refusing a change that has no effect.
    pub(super) fn change_origins(
        &mut self,
        approval: &BTreeSet<String>,
        compliance: &BTreeSet<String>,
    ) -> Result<(), Refusal> {
        if self.approval_origins == *approval && self.compliance_origins == *compliance {
            return ErrorCode::UserChange.refuse(reasons::approval_origins_unchanged());
        }
        self.approval_origins.clone_from(approval);
        self.compliance_origins.clone_from(compliance);
        Ok(())
    }

    /// Validates both lists, and checks that only the compliance quorum depends on passkeys for the
    /// compliance server.
    pub(super) fn check_origins(&self) -> Result<(), Refusal> {
        let (approval, compliance) = (&self.approval_origins, &self.compliance_origins);
        let origins = || approval.iter().chain(compliance);
        if origins().count() > MAX_ORIGINS {
            return invalid(reasons::too_many_approval_origins(MAX_ORIGINS));
        }
        if let Some(origin) = origins().find(|origin| origin_host(origin).is_none()) {
            return invalid(reasons::approval_origin_malformed(origin));
        }
        if compliance.is_empty() {
            return Ok(());
        }
        if approval.is_empty() || !approval.is_disjoint(compliance) {
            return invalid(reasons::compliance_origins_invalid());
        }
        // Without the compliance origins and the compliance quorum, the rest of the configuration
        // must still be valid.
        let mut general = Self { compliance_origins: BTreeSet::new(), ..self.clone() };
        general.quorums.compliance.clear();
        general.check()
    }
}
