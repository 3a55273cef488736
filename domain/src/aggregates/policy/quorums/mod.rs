//! Approval quorums: how many users from which groups must approve a proposal.
//!
//! Policy rules and the governance configuration state [`Requirement`]s, which refer to groups by
//! name. When a proposal is opened, [`Quorums::resolve`] replaces each name with the group's
//! members at that time.

use super::QuantityError;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
};
use strongroom_primitives::{
    ErrorCode, Label, Refusal, UserId,
    reason::{IntoReasonParam, ReasonParam},
    reasons,
};

#[cfg(test)]
mod tests;

/// A number of approvals required from a named group, written as `2 of treasury`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Requirement {
    /// The number of distinct group members who must approve: at least 1, and at least 2 across all
    /// groups.
    pub approvals: u8,
    /// The name of the approver group.
    pub group: Label,
}

/// Formats the requirement as in a policy file, such as `2 of treasury`.
impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.approvals, self.group)
    }
}

impl IntoReasonParam for Requirement {
    fn into_param(self) -> ReasonParam {
        reasons::approvals_from_group(self.approvals.into(), &self.group).into_param()
    }
}

impl FromStr for Requirement {
    type Err = QuantityError;

    fn from_str(text: &str) -> Result<Self, QuantityError> {
        let refuse = || QuantityError::Requirement(text.to_owned());
        let (count, group) = text.split_once(" of ").ok_or_else(refuse)?;
        let approvals = count.parse().map_err(|_| refuse())?;
        let group = Label::try_from(group.to_owned()).ok().filter(Label::is_id);
        Ok(Self { approvals, group: group.ok_or_else(refuse)? })
    }
}

/// A [`Requirement`] whose group has been resolved to its members.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Quorum {
    /// The number of distinct members who must approve.
    pub approvals: u8,
    /// The users who are eligible to approve.
    pub group: BTreeSet<UserId>,
}

/// The members of each approver group, by group name.
pub type Groups = BTreeMap<Label, BTreeSet<UserId>>;

/// Quorums that must all be reached. A user in several groups counts toward only one of them.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Quorums(pub Vec<Quorum>);

/// The allowed number of users in a group.
const GROUP_SIZE: std::ops::RangeInclusive<usize> = 2..=10;
/// The minimum number of approvals across all groups.
const MIN_APPROVALS: usize = 2;

impl Quorums {
    /// Resolves each group to its current members, in order of group name.
    ///
    /// If several requirements name the same group, the highest count applies. An unknown group
    /// resolves to no users, which [`Self::check`] rejects.
    pub fn resolve<'a>(
        requirements: impl IntoIterator<Item = &'a Requirement>,
        groups: &Groups,
    ) -> Self {
        let mut highest_by_group: BTreeMap<&Label, u8> = BTreeMap::new();
        for Requirement { approvals, group } in requirements {
            let highest = highest_by_group.entry(group).or_default();
            *highest = (*highest).max(*approvals);
        }
        let part = |(group, approvals)| Quorum {
            approvals,
            group: groups.get(group).cloned().unwrap_or_default(),
        };
        Self(highest_by_group.into_iter().map(part).collect())
    }

    /// Validates the quorums.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::PolicyInvalid`] unless each group has 2 to 10 users and requires at least one
    /// approval, at least two approvals are required in total, and distinct users can reach all
    /// quorums at once.
    pub fn check(&self) -> Result<(), Refusal> {
        for part in &self.0 {
            let needed = usize::from(part.approvals);
            let users = part.group.len();
            if needed == 0 || !GROUP_SIZE.contains(&users) || needed > users {
                return ErrorCode::PolicyInvalid
                    .refuse(reasons::quorum_group_invalid(needed, users));
            }
        }
        if self.approvals() < MIN_APPROVALS {
            return ErrorCode::PolicyInvalid.refuse(reasons::quorum_too_small(self.approvals()));
        }
        if !self.reachable_without(&BTreeSet::new()) {
            return ErrorCode::PolicyInvalid.refuse(reasons::quorum_groups_overlap());
        }
        Ok(())
    }

    /// Returns the total number of approvals required across all quorums.
    pub fn approvals(&self) -> usize {
        self.0.iter().map(|part| usize::from(part.approvals)).sum()
    }

    /// Returns every user who is eligible for at least one quorum.
    pub fn users(&self) -> BTreeSet<UserId> {
        self.0.iter().flat_map(|part| part.group.iter().copied()).collect()
    }

    /// Returns whether `approvers` reach every quorum, counting each user once. An empty list of
    /// quorums is never satisfied.
    pub fn satisfied_by(&self, approvers: &BTreeSet<UserId>) -> bool {
        let slots: Vec<&BTreeSet<UserId>> = self
            .0
            .iter()
            .flat_map(|part| std::iter::repeat_n(&part.group, usize::from(part.approvals)))
            .collect();
        // Bipartite matching by Kuhn's algorithm, with one seat for each required approval.
        let mut assigned: BTreeMap<UserId, usize> = BTreeMap::new();
        let is_filled =
            |slot| assign_slot(slot, &slots, approvers, &mut assigned, &mut BTreeSet::new());
        !slots.is_empty() && (0..slots.len()).all(is_filled)
    }

    /// Returns whether the quorums can be reached without the `absent` users, such as the initiator
    /// and those who rejected the proposal.
    pub(crate) fn reachable_without(&self, absent: &BTreeSet<UserId>) -> bool {
        self.satisfied_by(&self.users().difference(absent).copied().collect())
    }
}

/// Searches for an augmenting path: assigns an approver to `slot`, moving already seated users to
/// other seats if necessary. `tried` holds the users that this search has visited.
fn assign_slot(
    slot: usize,
    slots: &[&BTreeSet<UserId>],
    approvers: &BTreeSet<UserId>,
    assigned: &mut BTreeMap<UserId, usize>,
    tried: &mut BTreeSet<UserId>,
) -> bool {
    let Some(group) = slots.get(slot) else { return false };
    for user in group.intersection(approvers) {
        if !tried.insert(*user) {
            continue;
        }
        let moved = match assigned.get(user).copied() {
            None => true,
            Some(other) => assign_slot(other, slots, approvers, assigned, tried),
        };
        if moved {
            assigned.insert(*user, slot);
            return true;
        }
    }
    false
}
