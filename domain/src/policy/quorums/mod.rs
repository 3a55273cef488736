//! Quorums: how many users of which groups must approve. Rules name groups. When a proposal is
//! opened, these become lists of users.

use super::{Label, QuantityError};
use crate::{ErrorCode, Refusal, UserId};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
};

#[cfg(test)]
mod tests;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Requirement {
    /// How many different users of the group must approve. At least 1, and 2 over all groups.
    pub approvals: u8,
    pub group: Label,
}

/// Such as `2 of treasury`.
impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.approvals, self.group)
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

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Quorum {
    pub approvals: u8,
    /// Who can approve.
    pub group: BTreeSet<UserId>,
}

/// The approvers of each group.
pub type Groups = BTreeMap<Label, BTreeSet<UserId>>;

/// Quorums that must all be reached. Each user counts for one of them only.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Quorums(pub Vec<Quorum>);

/// How many users a group has.
const GROUP_SIZE: std::ops::RangeInclusive<usize> = 2..=10;
/// The fewest approvals that all groups together must give.
const MIN_APPROVALS: usize = 2;

impl Quorums {
    /// Replaces each group by its present users, in the order of the groups' names. If several
    /// rules ask a group, the highest number counts. [`Self::check`] refuses a group without
    /// users.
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

    /// Checks that each group has 2 to 10 users, and that different users can reach all quorums
    /// together.
    pub fn check(&self) -> Result<(), Refusal> {
        for part in &self.0 {
            let needed = usize::from(part.approvals);
            let users = part.group.len();
            if needed == 0 || !GROUP_SIZE.contains(&users) || needed > users {
                return ErrorCode::PolicyInvalid.refuse(format!(
                    "a part of a quorum is 2 to 10 users, of whom 1 or more must approve; this \
                     one asks {needed} of {users}"
                ));
            }
        }
        if self.approvals() < MIN_APPROVALS {
            return ErrorCode::PolicyInvalid.refuse(format!(
                "two users or more must approve; this asks {} of them",
                self.approvals()
            ));
        }
        if !self.still_possible_without(&BTreeSet::new()) {
            let reason = "the groups have too few users to meet it together";
            return ErrorCode::PolicyInvalid.refuse(reason);
        }
        Ok(())
    }

    pub fn approvals(&self) -> usize {
        self.0.iter().map(|part| usize::from(part.approvals)).sum()
    }

    pub fn users(&self) -> BTreeSet<UserId> {
        self.0.iter().flat_map(|part| part.group.iter().copied()).collect()
    }

    /// Whether these users reach every quorum. If there is none, nobody reaches it.
    pub fn satisfied_by(&self, approvers: &BTreeSet<UserId>) -> bool {
        let seats: Vec<&BTreeSet<UserId>> = self
            .0
            .iter()
            .flat_map(|part| std::iter::repeat_n(&part.group, usize::from(part.approvals)))
            .collect();
        // Kuhn's algorithm: each seat finds a user, moving those who sit to another seat.
        let mut seated: BTreeMap<UserId, usize> = BTreeMap::new();
        let is_filled =
            |seat| fill_seat(seat, &seats, approvers, &mut seated, &mut BTreeSet::new());
        !seats.is_empty() && (0..seats.len()).all(is_filled)
    }

    /// Whether the quorums can be reached without these users, such as the initiator and those who
    /// rejected.
    pub(crate) fn still_possible_without(&self, absent: &BTreeSet<UserId>) -> bool {
        self.satisfied_by(&self.users().difference(absent).copied().collect())
    }
}

/// Finds a user for `seat` among the approvers whom this search hasn't asked yet.
fn fill_seat(
    seat: usize,
    seats: &[&BTreeSet<UserId>],
    approvers: &BTreeSet<UserId>,
    seated: &mut BTreeMap<UserId, usize>,
    tried: &mut BTreeSet<UserId>,
) -> bool {
    let Some(group) = seats.get(seat) else { return false };
    for user in group.intersection(approvers) {
        if !tried.insert(*user) {
            continue;
        }
        let moved = match seated.get(user).copied() {
            None => true,
            Some(other) => fill_seat(other, seats, approvers, seated, tried),
        };
        if moved {
            seated.insert(*user, seat);
            return true;
        }
    }
    false
}
