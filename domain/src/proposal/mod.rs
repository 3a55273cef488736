//! Proposals: questions that a quorum votes on. Once it has approved one, the approvals count until what they allow has
//! happened, has failed or was stopped, or until they expire. Then the proposal is closed for good, so no approval can
//! be used twice.

mod event;
mod kinds;

pub use event::*;
pub(crate) use kinds::ApprovedProposal;
pub use kinds::*;

use crate::{
    Aggregate, Corrupt, ErrorCode, Refusal, Timestamp, UserId,
    approval_message::{SignedVote, VerifiedVote, Vote},
    policy::Quorums,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[cfg(test)]
mod tests;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Proposal {
    #[default]
    Unknown,
    Open(Box<Votes>),
    QuorumReached(Box<Votes>),
    /// Nothing can happen to it any more.
    Closed(ClosedProposal),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ClosedProposal {
    Rejected,
    Expired,
    Canceled,
    Fulfilled,
    /// Its approvals are void, because what they allowed has failed, or too few users can still approve it.
    Voided,
    Vetoed,
}

/// A proposal and its votes so far.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Votes {
    pub opened: Opened,
    /// The time of the entry that reached the quorum.
    pub approved_at: Option<Timestamp>,
    pub approvals: BTreeMap<UserId, Approved>,
    pub rejections: BTreeMap<UserId, RejectionRecorded>,
}

/// Whose votes on a proposal count, by the governance configuration and the policy in force.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Approvers {
    /// Those who were asked, are still approvers and have a key.
    pub able: BTreeSet<UserId>,
    /// Those whose votes don't count any more, because they lost their role or the key that they
    /// signed with. They can vote again.
    pub lapsed: BTreeSet<UserId>,
    /// For a transfer or a book transfer, the quorums that the policy in force requires. Signers require these besides the
    /// proposal's own quorums.
    pub required: Option<Quorums>,
}

#[expect(clippy::large_enum_variant, reason = "each is taken apart at once")]
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    Open {
        opened: Opened,
        now: Timestamp,
        /// The longest time until it expires.
        lifetime_s: u64,
    },
    /// [`VerifiedVote`] proves that the signature was checked.
    Vote {
        vote: VerifiedVote,
        approvers: Approvers,
        now: Timestamp,
    },
    Cancel {
        user: UserId,
    },
    /// Closes the proposal if it has expired, or if too few users can still approve it.
    Expire {
        /// Whether too few users can still approve it. The caller has computed that from the governance configuration.
        is_void: bool,
        now: Timestamp,
    },
    Veto {
        user: UserId,
    },
    Fulfill,
    /// Voids the approvals of something that failed.
    Void {
        reason: String,
    },
}

impl Proposal {
    /// Returns the question and its votes, while the proposal is open or approved.
    pub fn votes(&self) -> Option<&Votes> {
        match self {
            Self::Open(votes) | Self::QuorumReached(votes) => Some(votes),
            Self::Unknown | Self::Closed(_) => None,
        }
    }

    pub const fn name(&self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Open(_) => "open",
            Self::QuorumReached(_) => "approved",
            Self::Closed(ClosedProposal::Rejected) => "rejected",
            Self::Closed(ClosedProposal::Expired) => "expired",
            Self::Closed(ClosedProposal::Canceled) => "canceled",
            Self::Closed(ClosedProposal::Fulfilled) => "fulfilled",
            Self::Closed(ClosedProposal::Voided) => "voided",
            Self::Closed(ClosedProposal::Vetoed) => "vetoed",
        }
    }

    /// Returns the votes on a proposal that is open or approved, and refuses any other.
    pub(crate) fn votes_unless_closed(&self) -> Result<&Votes, Refusal> {
        self.votes().map_or_else(|| self.not_open(), Ok)
    }

    pub(crate) fn not_open<T>(&self) -> Result<T, Refusal> {
        if let Self::Unknown = self {
            let reason = "there is no such proposal, or it was closed more than a week ago";
            return ErrorCode::ProposalNotOpen.refuse(reason);
        }
        ErrorCode::ProposalNotOpen.refuse(format!("the proposal is {}", self.name()))
    }
}

impl ProposalEvent {
    /// Whether it opens a proposal. Statements are bound to the entry with this event.
    pub const fn opens(&self) -> bool {
        matches!(self, Self::Opened(_))
    }
}

impl Votes {
    pub const fn none(opened: Opened) -> Self {
        Self { opened, approved_at: None, approvals: BTreeMap::new(), rejections: BTreeMap::new() }
    }

    /// Whether enough users have approved whose approval still counts.
    pub(crate) fn is_approved(&self, approvers: &Approvers) -> bool {
        self.is_met_by(&self.approved_by(approvers), approvers)
    }

    pub(crate) fn can_be_approved(&self, approvers: &Approvers) -> bool {
        self.can_be_approved_without(&BTreeSet::new(), approvers)
    }

    fn can_be_approved_without(&self, absent: &BTreeSet<UserId>, approvers: &Approvers) -> bool {
        let can_approve = |user: &UserId| {
            let has_rejected =
                self.rejections.contains_key(user) && !approvers.lapsed.contains(user);
            *user != self.opened.initiator && !absent.contains(user) && !has_rejected
        };
        let possible = approvers.able.iter().copied().filter(can_approve).collect();
        self.is_met_by(&possible, approvers)
    }

    fn approved_by(&self, approvers: &Approvers) -> BTreeSet<UserId> {
        let counts = |user: &UserId| !approvers.lapsed.contains(user);
        self.approvals.keys().copied().filter(counts).collect()
    }

    /// Whether these users reach the proposal's quorums, and those that the policy requires now.
    fn is_met_by(&self, users: &BTreeSet<UserId>, approvers: &Approvers) -> bool {
        let required = approvers.required.as_ref();
        self.opened.quorums.satisfied_by(users)
            && required.is_none_or(|quorums| quorums.satisfied_by(users))
    }

    /// Refuses users whose vote wouldn't count. `has_lapsed`: the last vote of `approver`
    /// doesn't count any more.
    pub(crate) fn check_approver(
        &self,
        approver: UserId,
        has_lapsed: bool,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        if now >= self.opened.expires_at {
            let reason = format!("it expired at {}", self.opened.expires_at);
            return ErrorCode::ProposalExpiry.refuse(reason);
        }
        if approver == self.opened.initiator {
            return ErrorCode::MakerChecker.refuse("whoever made the proposal can't vote on it");
        }
        if !self.opened.quorums.users().contains(&approver) {
            let reason = format!("{approver} is not in the group that decides this");
            return ErrorCode::ApproverNotInGroup.refuse(reason);
        }
        let voted =
            self.approvals.contains_key(&approver) || self.rejections.contains_key(&approver);
        if voted && !has_lapsed {
            return ErrorCode::AlreadyVoted.refuse(format!("{approver} has voted already"));
        }
        Ok(())
    }

    fn vote(
        &self,
        vote: VerifiedVote,
        approvers: &Approvers,
        now: Timestamp,
    ) -> Result<Vec<ProposalEvent>, Refusal> {
        let is_bulk = vote.is_bulk();
        let (SignedVote { vote, approver, key, evidence }, auto_approver) = vote.into_parts();
        self.check_approver(approver, approvers.lapsed.contains(&approver), now)?;
        let mut events = Vec::new();
        match vote {
            Vote::Approve => {
                let evidence = (!is_bulk).then_some(evidence);
                events.push(Approved { approver, key, evidence, auto_approver }.into());
                let mut users = self.approved_by(approvers);
                users.insert(approver);
                if self.is_met_by(&users, approvers) {
                    events.push(QuorumReached { approvers: users }.into());
                }
            }
            Vote::Reject => {
                events.push(RejectionRecorded { approver, key, evidence, auto_approver }.into());
                if !self.can_be_approved_without(&[approver].into(), approvers) {
                    events.push(Rejected {}.into());
                }
            }
        }
        Ok(events)
    }
}

/// Checks that a proposal expires in the future, and within its longest lifetime.
pub(crate) fn check_expiry(
    expires_at: Timestamp,
    now: Timestamp,
    lifetime_s: u64,
) -> Result<(), Refusal> {
    let latest = now.plus_seconds(lifetime_s);
    if expires_at > now && expires_at <= latest {
        return Ok(());
    }
    let reason = format!("it must expire after {now}, and at {latest} at the latest");
    ErrorCode::ProposalExpiry.refuse(reason)
}

fn open(opened: Opened, now: Timestamp, lifetime_s: u64) -> Result<Vec<ProposalEvent>, Refusal> {
    opened.quorums.check()?;
    check_expiry(opened.expires_at, now, lifetime_s)?;
    if !opened.quorums.still_possible_without(&[opened.initiator].into()) {
        let reason =
            "without its initiator the group can't reach the quorum: somebody else must ask";
        return ErrorCode::MakerChecker.refuse(reason);
    }
    Ok(vec![opened.into()])
}

impl Aggregate for Proposal {
    const KIND: &'static str = "proposal";
    type Command = Command;
    type Event = ProposalEvent;

    fn decide(&self, command: Command) -> Result<Vec<ProposalEvent>, Refusal> {
        match (self, command) {
            (Self::Unknown, Command::Open { opened, now, lifetime_s }) => {
                open(opened, now, lifetime_s)
            }
            (_, Command::Open { .. }) => {
                ErrorCode::IdTaken.refuse("there is a proposal with this id already")
            }
            (Self::Open(votes), Command::Vote { vote, approvers, now }) => {
                votes.vote(vote, &approvers, now)
            }
            (Self::Open(votes), Command::Cancel { user }) if user != votes.opened.initiator => {
                ErrorCode::NotTheInitiator.refuse("only its initiator can cancel a proposal")
            }
            (Self::Open(_), Command::Cancel { .. }) => Ok(vec![Canceled {}.into()]),
            (Self::Open(_) | Self::QuorumReached(_), Command::Expire { is_void: true, .. }) => {
                let reason = "too few of the users who were asked can approve it now: ask again";
                Ok(vec![Voided { reason: reason.to_owned() }.into()])
            }
            (Self::Open(votes), Command::Expire { now, .. }) if now < votes.opened.expires_at => {
                let reason = format!("it is open until {}", votes.opened.expires_at);
                ErrorCode::ProposalExpiry.refuse(reason)
            }
            // Approved proposals expire too, later than `expires_at` by their delay. Signers refuse them from then on.
            (Self::QuorumReached(votes), Command::Expire { now, .. })
                if now < votes.opened.approval_ends_at() =>
            {
                let reason =
                    format!("its approval counts until {}", votes.opened.approval_ends_at());
                ErrorCode::ProposalExpiry.refuse(reason)
            }
            (Self::Open(_) | Self::QuorumReached(_), Command::Expire { .. }) => {
                Ok(vec![Expired {}.into()])
            }
            (Self::QuorumReached(_), Command::Veto { user }) => Ok(vec![Vetoed { user }.into()]),
            (Self::QuorumReached(_), Command::Fulfill) => Ok(vec![Fulfilled {}.into()]),
            (Self::Open(_) | Self::QuorumReached(_), Command::Void { reason }) => {
                Ok(vec![Voided { reason }.into()])
            }
            (state, _) => state.not_open(),
        }
    }

    fn evolve(&mut self, event: &ProposalEvent, time: Timestamp) -> Result<(), Corrupt> {
        use ProposalEvent as E;
        let name = self.name();
        *self = match (std::mem::take(self), event) {
            (Self::Unknown, E::Opened(opened)) => Self::Open(Box::new(Votes::none(opened.clone()))),
            (Self::Open(mut votes), E::Approved(approved)) => {
                votes.rejections.remove(&approved.approver);
                votes.approvals.insert(approved.approver, approved.clone());
                Self::Open(votes)
            }
            (Self::Open(mut votes), E::RejectionRecorded(rejection)) => {
                votes.approvals.remove(&rejection.approver);
                votes.rejections.insert(rejection.approver, rejection.clone());
                Self::Open(votes)
            }
            (Self::Open(mut votes), E::QuorumReached(_)) => {
                votes.approved_at = Some(time);
                Self::QuorumReached(votes)
            }
            (Self::Open(_), E::Rejected(_)) => Self::Closed(ClosedProposal::Rejected),
            (Self::Open(_), E::Canceled(_)) => Self::Closed(ClosedProposal::Canceled),
            (Self::Open(_) | Self::QuorumReached(_), E::Expired(_)) => {
                Self::Closed(ClosedProposal::Expired)
            }
            (Self::QuorumReached(_), E::Vetoed(_)) => Self::Closed(ClosedProposal::Vetoed),
            (Self::QuorumReached(_), E::Fulfilled(_)) => Self::Closed(ClosedProposal::Fulfilled),
            (Self::Open(_) | Self::QuorumReached(_), E::Voided(_)) => {
                Self::Closed(ClosedProposal::Voided)
            }
            (_, event) => {
                return Err(Corrupt { aggregate: Self::KIND, state: name, event: event.kind() });
            }
        };
        Ok(())
    }
}
