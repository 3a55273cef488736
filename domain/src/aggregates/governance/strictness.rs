//! Checks that a small quorum can't override a larger one, and determines which governance changes
//! must wait for the veto period.
//!
//! The `policy` quorum can rewrite every rule, and the `users` quorum chooses the members of every
//! quorum. With real funds, each must therefore require at least as many approvals as whatever it
//! controls.
//!
//! A change that *extends trust*, such as a new approval key, also waits for the veto period,
//! during which any security officer can veto it. Changes that only withdraw trust never wait,
//! because they are the response to a breach.

use super::{ActiveGovernance, GovernanceQuorums, UserChange};
use crate::aggregates::policy::{
    EffectKind, Groups, Policy, Quorums, Requirement, covers, requires_at_least,
};
use std::collections::BTreeSet;
use strongroom_primitives::{ErrorCode, Refusal, Role, reasons};

/// Returns how many distinct approvers it takes to meet all of `requirements`.
fn approvals<'a>(requirements: impl IntoIterator<Item = &'a Requirement>) -> usize {
    Quorums::resolve(requirements, &Groups::new()).approvals()
}

/// Returns the most approvals that a transfer under `policy` is known to need.
///
/// For each rule, it combines the rule's own requirements with those of the rules that cover its
/// scope: every `approvals` rule, and at most one tier of a `tiers` rule.
fn combined_approvals(policy: &Policy) -> usize {
    let required: Vec<_> = policy.required().collect();
    let mut most = 0;
    for &(rule, own) in &required {
        let covering =
            required.iter().filter(|(other, _)| covers(policy, &other.scope, &rule.scope));
        let (fixed, tiers): (Vec<_>, Vec<_>) =
            covering.copied().partition(|(other, _)| other.effect.kind() == EffectKind::Approvals);
        let fixed: BTreeSet<_> = fixed.into_iter().flat_map(|(_, list)| list).chain(own).collect();
        // Tiers of two rules may be for different assets or amounts, so they needn't add up.
        let tiers = tiers.into_iter().filter(|_| rule.effect.kind() == EffectKind::Approvals);
        for tier in tiers.map(|(_, list)| list).chain([own]) {
            most = most.max(approvals(fixed.iter().copied().chain(tier)));
        }
    }
    most
}

impl GovernanceQuorums {
    /// Checks that no quorum is larger than `users`, and that no transfer under `policy` is known to
    /// need more approvals than a policy change.
    pub(crate) fn check_order(&self, policy: &Policy) -> Result<(), Refusal> {
        let (own, required) = (approvals(&self.policy), combined_approvals(policy));
        if own < required {
            return ErrorCode::GovernanceTooWeak
                .refuse(reasons::policy_quorum_too_weak(own, required));
        }
        let users = approvals(&self.users);
        let sizes = self.lists().into_iter().map(|(name, list)| (approvals(list), name));
        match sizes.max().filter(|(required, _)| *required > users) {
            Some((required, name)) => ErrorCode::GovernanceTooWeak
                .refuse(reasons::users_quorum_too_weak(users, name, required)),
            None => Ok(()),
        }
    }

    /// Returns the quorum that signs rollbacks, which can undo changes to both the policy and users.
    pub(super) fn for_rollbacks(&self) -> &[Requirement] {
        if approvals(&self.users) > approvals(&self.policy) { &self.users } else { &self.policy }
    }

    /// Whether these quorums require everything that `old` does, with no shorter veto period.
    fn tighten(&self, old: &Self) -> bool {
        let Self { policy, users, keys, release, compliance, policy_delay_s } = self;
        requires_at_least(policy, &old.policy)
            && requires_at_least(users, &old.users)
            && requires_at_least(keys, &old.keys)
            && requires_at_least(release, &old.release)
            && (compliance.is_empty() || requires_at_least(compliance, &old.compliance))
            && *policy_delay_s >= old.policy_delay_s
    }
}

/// Whether signers rely on the signatures of those who have `role`.
const fn is_trusted(role: Role) -> bool {
    match role {
        Role::Approver | Role::Compliance | Role::Observer => true,
        Role::Viewer
        | Role::Initiator
        | Role::SecurityOfficer
        | Role::KeyCustodian
        | Role::Auditor
        | Role::Regulator
        | Role::Administrator
        | Role::Relay => false,
    }
}

impl UserChange {
    /// Whether the change may let signers accept a signature, or a set of signatures, that they
    /// don't accept under `governance`.
    pub(crate) fn extends_trust(&self, governance: &ActiveGovernance) -> bool {
        match self {
            Self::Enroll(user) => {
                !user.approval_keys.is_empty() || user.roles.iter().copied().any(is_trusted)
            }
            Self::ChangeRights { user, roles, groups } => {
                governance.users.get(user).is_none_or(|old| {
                    !groups.is_subset(&old.groups)
                        || roles.difference(&old.roles).copied().any(is_trusted)
                })
            }
            Self::EnrollServiceAccount(account) => account.roles.iter().copied().any(is_trusted),
            Self::ChangeQuorums(quorums) => !quorums.tighten(&governance.quorums),
            Self::ChangeWitnesses(next) => {
                let old = &governance.witnessing;
                next.max_age_s > old.max_age_s
                    || next.outside.iter().any(|witness| !old.outside.contains(witness))
            }
            // Passkeys stay enrolled when their origin is unlisted, so listing it revives them.
            Self::ChangeApprovalOrigins { approval_origins, compliance_origins } => {
                let old = &governance.approval_origins;
                let is_narrower = !approval_origins.is_empty()
                    && approval_origins.is_subset(old)
                    && compliance_origins.is_subset(&governance.compliance_origins);
                !old.is_empty() && !is_narrower
            }
            Self::AddKey { .. } | Self::ChangeProtocolVersion { .. } => true,
            // These don't change what signers accept: signers rely on neither sign-in sessions nor
            // the log's keys, they ignore a service account's expiry, and each signer reports its
            // own build.
            Self::Invite { .. }
            | Self::RenewServiceAccounts { .. }
            | Self::ChangeLogKeys { .. }
            | Self::ChangeBuilds { .. }
            | Self::Remove { .. }
            | Self::RemoveKey { .. }
            | Self::RemoveServiceAccount { .. } => false,
        }
    }
}
