//! Requires that witnesses have seen the same log as this signer.
//!
//! A valid log isn't enough to sign: a compromised server could show each signer a different one,
//! or withhold the newest entries, such as a freeze. Independent *witnesses* therefore cosign
//! *checkpoints* (the log's size and Merkle root). The follower records their cosignatures, and the
//! request handlers require enough of them before they act on an entry.

use strongroom_domain::{
    Event, Refusal, Timestamp, TransferId,
    governance::{GovernanceEvent, UserChange},
};
use strongroom_eventlog::WitnessedCheckpoint;

use super::{FollowError, Follower};
use crate::arrivals::ArrivalMark;

impl Follower {
    /// Records the cosignatures of a checkpoint that the caller has matched against this log.
    /// Returns how many entries enough witnesses have cosigned for a request without a key.
    pub(crate) fn accept_checkpoint(
        &mut self,
        checkpoint: &WitnessedCheckpoint,
        now: Timestamp,
    ) -> Result<u64, FollowError> {
        self.check_running()?;
        self.witness_progress.track(checkpoint.head().size, checkpoint.cosigners(), now);
        let needed = self.replayed.verified.state().governance.in_force()?.cosignatures(1);
        Ok(self.witness_progress.size(needed))
    }

    /// Returns the position that witnesses must have cosigned before this signer acts on an open
    /// transfer. If none was recorded, which would be a bug, they must have cosigned the whole log.
    pub(crate) fn position_to_witness(&self, transfer: TransferId) -> u64 {
        self.required_positions().for_transfer(transfer).unwrap_or(self.head().position.get())
    }

    /// Requires that enough witnesses have cosigned the entry at `position`, however long ago.
    ///
    /// `overlap` is how many witnesses any two checkpoints must have in common:
    /// `State::required_witness_overlap` of the key, or 1 if no key is used. Two diverging logs can
    /// both collect enough cosignatures only if that many witnesses equivocate.
    pub fn require_cosigned(&self, position: u64, overlap: u16) -> Result<(), Refusal> {
        let governance = self.replayed.verified.state().governance.in_force()?;
        self.witness_progress.require_witnesses(position, governance.cosignatures(overlap))
    }

    /// Like [`Self::require_cosigned`], but the cosignatures must also be recent. Required before a
    /// key is created or used.
    pub(crate) fn require_recently_cosigned(
        &self,
        position: u64,
        overlap: u16,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        let governance = self.replayed.verified.state().governance.in_force()?;
        // An air-gapped signer receives cosignatures only during offline sessions.
        let max_age_s = if governance.is_offline(self.pinned.signer) {
            governance.policy.offline_sessions().max_age_s
        } else {
            governance.witnessing.max_age_s
        };
        // Otherwise the server could show the end of an emergency halt to this signer alone.
        self.witness_progress.require_recent_witnesses(
            position.max(self.required_positions().last_halt_event()),
            governance.cosignatures(overlap),
            now,
            max_age_s,
        )
    }

    /// Records that a majority of witnesses had cosigned the entries up to `mark.position` by the
    /// time `mark.arrived_by`.
    ///
    /// This proves that those entries existed by then, so their waiting periods count from that
    /// time even if they reached this signer later. Returns whether any waiting period's start
    /// moved.
    pub fn record_witnessed_arrival(&mut self, mark: ArrivalMark, now: Timestamp) -> bool {
        self.replayed.arrivals.apply_witnessed_mark(mark, now)
    }
}

/// Returns whether the event can change the witnesses or the log's keys, which invalidates earlier
/// checkpoints.
pub(super) fn changes_witnesses(event: &Event) -> bool {
    let Event::Governance(event) = event else { return false };
    match event {
        GovernanceEvent::SignersChanged(_) => true,
        GovernanceEvent::UsersChanged(changed) => {
            matches!(
                changed.change,
                UserChange::ChangeWitnesses(_) | UserChange::ChangeLogKeys { .. }
            )
        }
        GovernanceEvent::Initialized(_)
        | GovernanceEvent::PolicyChanged(_)
        | GovernanceEvent::PolicyTightened(_)
        | GovernanceEvent::UserSuspended(_)
        | GovernanceEvent::UserReinstated(_)
        | GovernanceEvent::LogRolledBack(_) => false,
    }
}
