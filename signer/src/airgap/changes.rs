//! Summarizes what has changed since an air-gapped signer's last offline signing session, and what
//! is frozen.
//!
//! The *custodians*, the two users who unlock the signer, read this summary before they let it
//! sign.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use strongroom_domain::{
    State, UserId,
    governance::{ActiveGovernance, Role},
};

/// The policy in force, and the users who may approve transfers under it.
///
/// The signer's journal stores the value from the last offline session. It is empty before the
/// first one.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApprovalRules {
    /// The policy's version.
    policy: Option<u32>,
    approvers: BTreeSet<UserId>,
}

impl ApprovalRules {
    /// Extracts the current rules, which are empty if no governance is in force yet.
    pub fn from_state(state: &State) -> Self {
        state.governance.in_force().map_or_else(|_| Self::default(), Self::from_governance)
    }

    fn from_governance(governance: &ActiveGovernance) -> Self {
        let users = governance.users.iter();
        let approvers = users.filter(|(_, user)| user.roles.contains(&Role::Approver));
        Self {
            policy: Some(governance.policy.version),
            approvers: approvers.map(|(id, _)| *id).collect(),
        }
    }
}

/// Returns display lines that describe the changes since `before`. Active freezes are always
/// listed.
pub fn changes(before: &ApprovalRules, state: &State) -> Vec<String> {
    let now = ApprovalRules::from_state(state);
    let mut lines = Vec::new();
    if let (Some(before), Some(now)) = (before.policy, now.policy)
        && before != now
    {
        lines.push(format!("policy {now} is in force, before it was policy {before}"));
    }
    if before.policy.is_some() {
        let former_approvers = before.approvers.difference(&now.approvers);
        lines.extend(former_approvers.map(|id| format!("{id} is not an approver any more")));
        let new_approvers = now.approvers.difference(&before.approvers);
        lines.extend(new_approvers.map(|id| format!("{id} is a new approver")));
    }
    lines.extend(state.freezes.active().map(|(id, frozen)| {
        if frozen.is_from_rollback() {
            return "FROZEN: everything, because the log was rolled back".to_owned();
        }
        let reason = frozen.reason.escape_default();
        let kind = if id.is_halt() { "EMERGENCY HALT" } else { "FROZEN" };
        format!("{kind}: {}, because: {reason}", frozen.scope)
    }));
    if lines.is_empty() {
        lines.push("nothing that matters here, and nothing is frozen".to_owned());
    }
    lines
}
