//! Refresh and reshare of an MPC key: who holds shares afterward, and how far the change has
//! progressed. The public key and the threshold never change.
//!
//! Every participant that stays or joins gets a new share. New shares don't combine with old ones,
//! so a dropped participant's share is useless with them. The old shares keep signing until every
//! new participant has confirmed its share.
//!
//! An *epoch* numbers one generation of shares. Each retry gets a new epoch, so that messages from
//! a failed run can't be mistaken for the next. *Helpers* are the existing participants that
//! jointly compute a joining signer's share.

use super::{
    ActiveKey, ChangeApproved, ChangeFailed, ChangeRequested, ChangeRetried, EpochAdvanced,
    EpochConfirmed, KeyChange, KeyEvent, KeyScheme, MAX_RETRIES, Protocol, RoundPublished,
    keygen::{check_size, publish_round},
};
use crate::aggregates::EventMismatch;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    Bytes, ErrorCode, ProposalId, Reason, Refusal, SignerId, UserId, reasons,
};

/// The maximum number of participants after a reshare, the same as for a new key.
const MAX_PARTICIPANTS: usize = 10;

/// A refresh or reshare that is awaiting approval or in progress.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ShareChange {
    /// The requested change, with the helpers of the latest retry.
    pub request: KeyChange,
    /// The epoch of the new shares.
    pub epoch: u32,
    /// The proposal that authorizes the change.
    pub proposal: ProposalId,
    /// Whether the quorum has approved it, so that signers may begin.
    pub approved: bool,
    /// How many times it has been retried.
    pub retries: u32,
    /// The participants after the change, by 1-based protocol index.
    pub participants: BTreeMap<u16, SignerId>,
    /// The broadcast messages so far, by round and participant.
    pub rounds: BTreeMap<u16, BTreeMap<SignerId, Bytes>>,
    /// The confirmations of the participants that have stored their new shares.
    pub confirmed: BTreeMap<SignerId, EpochConfirmed>,
}

/// A command that drives a refresh or reshare.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ChangeCommand {
    /// Starts a change, pending approval. A key has at most one at a time.
    Request {
        /// The participants to drop or add.
        change: KeyChange,
        /// The proposal that the quorum votes on.
        proposal: ProposalId,
        /// The user who requested the change.
        initiator: UserId,
    },
    /// Records the quorum's approval.
    Approve,
    /// Restarts an approved change under a new epoch.
    Retry {
        /// The helpers for this run, which may differ from the previous run's.
        helpers: Vec<SignerId>,
        /// Why the previous run failed.
        reason: Reason,
    },
    /// Records that a participant has stored its new share. The caller has verified the signature.
    Confirm(EpochConfirmed),
    /// Abandons the change. The old shares stay in use.
    Fail {
        /// Why the change failed.
        reason: Reason,
    },
}

impl KeyChange {
    /// Returns the participants after this change, by index, or refuses a change that is impossible
    /// for this key. The caller checks that the signers are enrolled and not quarantined.
    pub(crate) fn participants_after(
        &self,
        active: &ActiveKey,
    ) -> Result<BTreeMap<u16, SignerId>, Refusal> {
        let refuse_plan = |reason| ErrorCode::CeremonyPlan.refuse(reason);
        if active.plan.protocol.scheme() == KeyScheme::Multisig {
            return refuse_plan(reasons::key_change_of_multisig_key());
        }
        if active.plan.protocol.scheme() != KeyScheme::Threshold {
            return refuse_plan(reasons::key_change_requires_mpc_key());
        }
        if let Some(non_participant) =
            self.dropped.iter().find(|id| active.index_of(**id).is_none())
        {
            return refuse_plan(reasons::signer_holds_no_share(*non_participant));
        }
        let mut after = active.participants.clone();
        after.retain(|_, participant| !self.dropped.contains(participant));
        self.check_helpers(active, &after)?;
        if let Some(joining) = self.joining {
            if active.index_of(joining.signer).is_some() && !self.dropped.contains(&joining.signer)
            {
                return refuse_plan(reasons::signer_already_holds_share(joining.signer));
            }
            let former_participant = active.participants.get(&joining.index);
            let replaces_dropped =
                former_participant.is_some_and(|participant| self.dropped.contains(participant));
            // Two shares of one epoch are the whole key at a threshold of two.
            let held = active.index_of(joining.signer);
            let held = held.or_else(|| active.joiners.get(&joining.signer).copied());
            if held.is_some_and(|index| index != joining.index) {
                return refuse_plan(reasons::reshare_deals_second_share(joining.signer));
            }
            // A replacement may be the dropped participant's host under a new identity.
            let first_free = (1..=u16::MAX).find(|index| !active.participants.contains_key(index));
            let may_add = self.dropped.is_empty() || held.is_some();
            if !(replaces_dropped || (may_add && Some(joining.index) == first_free)) {
                return refuse_plan(reasons::reshare_index_invalid(joining.index));
            }
            after.insert(joining.index, joining.signer);
        }
        let threshold = usize::from(active.plan.threshold);
        if after.len() < threshold || after.len() > MAX_PARTICIPANTS {
            return refuse_plan(reasons::reshare_participant_count_invalid(
                after.len(),
                threshold,
                MAX_PARTICIPANTS,
            ));
        }
        // Threshold ECDSA requires contiguous participant indices
        // (docs/internals/decisions/0029-threshold-ecdsa.md).
        let has_no_gaps = (1..).zip(after.keys()).all(|(number, index)| number == *index);
        if active.plan.protocol == Protocol::Dkls23Secp256k1 && !has_no_gaps {
            return refuse_plan(reasons::reshare_leaves_index_gap());
        }
        Ok(after)
    }

    /// Checks that the helpers are exactly a threshold of distinct `staying` participants, or that
    /// a backup can take their place.
    fn check_helpers(
        &self,
        active: &ActiveKey,
        staying: &BTreeMap<u16, SignerId>,
    ) -> Result<(), Refusal> {
        if self.helpers.is_empty() {
            return self.check_restored(active);
        }
        let distinct: BTreeSet<_> = self.helpers.iter().collect();
        let stays = |id: &&SignerId| staying.values().any(|participant| participant == *id);
        let threshold = usize::from(active.plan.threshold);
        if distinct.len() == threshold
            && distinct.len() == self.helpers.len()
            && self.helpers.iter().all(|id| stays(&id))
        {
            return Ok(());
        }
        ErrorCode::CeremonyPlan.refuse(reasons::key_change_helpers_invalid(threshold))
    }

    /// Checks a change without helpers. The joining signer then restores its share from the backup
    /// of the dropped participant whose index it takes, which must be from the current epoch.
    fn check_restored(&self, active: &ActiveKey) -> Result<(), Refusal> {
        let lost = self.joining.and_then(|joining| active.participants.get(&joining.index));
        let backup =
            lost.filter(|id| self.dropped.contains(id)).and_then(|id| active.backups.get(id));
        if backup.is_some_and(|backup| backup.epoch == active.epoch) {
            return Ok(());
        }
        ErrorCode::KeyBackup.refuse(reasons::reshare_backup_missing())
    }
}

impl ActiveKey {
    /// Returns the approved change that is producing the shares of `epoch`.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::KeyState`] if there is none.
    pub fn change_in_progress(&self, epoch: u32) -> Result<&ShareChange, Refusal> {
        match &self.change {
            Some(change) if change.approved && change.epoch == epoch => Ok(change),
            _ => ErrorCode::KeyState.refuse(reasons::key_change_epoch_not_in_progress(epoch)),
        }
    }

    fn current_change(&self) -> Result<&ShareChange, Refusal> {
        let none = || Refusal::new(ErrorCode::KeyState, reasons::key_change_not_in_progress());
        self.change.as_ref().ok_or_else(none)
    }

    fn next_epoch(&self) -> Result<u32, Refusal> {
        let used_up = || Refusal::new(ErrorCode::KeyState, reasons::key_epochs_exhausted());
        self.last_epoch_allocated.checked_add(1).ok_or_else(used_up)
    }

    pub(super) fn decide_change(&self, command: ChangeCommand) -> Result<Vec<KeyEvent>, Refusal> {
        match command {
            ChangeCommand::Request { change, proposal, initiator } => {
                if self.change.is_some() {
                    return ErrorCode::KeyState.refuse(reasons::key_change_in_progress());
                }
                change.participants_after(self)?;
                let epoch = self.next_epoch()?;
                Ok(vec![ChangeRequested { change, epoch, proposal, initiator }.into()])
            }
            ChangeCommand::Approve => {
                let change = self.current_change()?;
                Ok(vec![ChangeApproved { epoch: change.epoch }.into()])
            }
            ChangeCommand::Retry { helpers, reason } => {
                let change = self.current_change()?;
                self.change_in_progress(change.epoch)?;
                if change.retries >= MAX_RETRIES {
                    return ErrorCode::KeyState
                        .refuse(reasons::key_change_retry_limit(MAX_RETRIES));
                }
                if helpers.is_empty() != change.request.helpers.is_empty() {
                    return ErrorCode::CeremonyPlan
                        .refuse(reasons::key_change_source_not_approved());
                }
                KeyChange { helpers: helpers.clone(), ..change.request.clone() }
                    .participants_after(self)?;
                Ok(vec![ChangeRetried { epoch: self.next_epoch()?, helpers, reason }.into()])
            }
            ChangeCommand::Confirm(confirmed) => {
                self.change_in_progress(confirmed.epoch)?.confirm(confirmed, &self.public_key)
            }
            ChangeCommand::Fail { reason } => {
                let change = self.current_change()?;
                Ok(vec![ChangeFailed { epoch: change.epoch, reason }.into()])
            }
        }
    }

    /// Accepts a participant's broadcast for the change in progress.
    pub(super) fn publish_change_round(
        &self,
        published: RoundPublished,
    ) -> Result<Vec<KeyEvent>, Refusal> {
        let change = self.change_in_progress(published.epoch)?;
        change.check_participant(published.signer)?;
        publish_round(&change.rounds, change.participants.len(), published)
    }

    /// Applies an event about share changes or backups, which are valid for quarantined keys too.
    /// Fails if the event does not fit the state, which means that the log is corrupt.
    pub(super) fn evolve_shares(&mut self, event: &KeyEvent) -> Result<(), EventMismatch> {
        use KeyEvent as E;
        match (&mut self.change, event) {
            (_, E::BackedUp(backed_up)) => {
                self.drilled.remove(&backed_up.signer);
                self.backups.insert(backed_up.signer, backed_up.clone());
            }
            (_, E::RecoveryDrilled(drilled)) => {
                self.drilled.insert(drilled.signer, drilled.taken_at);
            }
            (_, E::ChangeRequested(requested)) => self.begin_change(requested)?,
            (Some(change), E::ChangeApproved(approved)) if change.epoch == approved.epoch => {
                change.approved = true;
                self.joiners.extend(change.request.joining.map(|it| (it.signer, it.index)));
            }
            (Some(change), E::ChangeRetried(retried)) => {
                self.last_epoch_allocated = retried.epoch;
                change.epoch = retried.epoch;
                change.retries = change.retries.saturating_add(1);
                change.request.helpers.clone_from(&retried.helpers);
                change.rounds.clear();
                change.confirmed.clear();
            }
            (Some(change), E::RoundPublished(published)) if change.epoch == published.epoch => {
                let round = change.rounds.entry(published.round).or_default();
                round.insert(published.signer, published.package.clone());
            }
            (Some(change), E::EpochConfirmed(confirmed)) if change.epoch == confirmed.epoch => {
                change.confirmed.insert(confirmed.signer, confirmed.clone());
            }
            (_, E::EpochAdvanced(advanced)) => self.advance(advanced)?,
            (Some(change), E::ChangeFailed(failed)) if change.epoch == failed.epoch => {
                self.change = None;
            }
            (_, _) => return Err(EventMismatch),
        }
        Ok(())
    }

    fn begin_change(&mut self, requested: &ChangeRequested) -> Result<(), EventMismatch> {
        let participants = requested.change.participants_after(self).map_err(|_| EventMismatch)?;
        self.last_epoch_allocated = requested.epoch;
        self.change = Some(ShareChange {
            request: requested.change.clone(),
            epoch: requested.epoch,
            proposal: requested.proposal,
            approved: false,
            retries: 0,
            participants,
            rounds: BTreeMap::new(),
            confirmed: BTreeMap::new(),
        });
        Ok(())
    }

    /// Switches to the new epoch's shares. Fails if the event does not match the pending change.
    fn advance(&mut self, advanced: &EpochAdvanced) -> Result<(), EventMismatch> {
        let change = self.change.take().ok_or(EventMismatch)?;
        let before = std::mem::replace(&mut self.participants, advanced.participants.clone());
        self.former.insert(self.epoch, before);
        self.joiners.clear();
        self.epoch = advanced.epoch;
        self.public_package = advanced.public_package.clone();
        if change.epoch == advanced.epoch && change.participants == advanced.participants {
            Ok(())
        } else {
            Err(EventMismatch)
        }
    }
}

impl ShareChange {
    /// Returns the signer's 1-based protocol index after the change, if it is a participant.
    pub fn index_of(&self, signer: SignerId) -> Option<u16> {
        self.participants
            .iter()
            .find(|(_, participant)| **participant == signer)
            .map(|(index, _)| *index)
    }

    fn check_participant(&self, signer: SignerId) -> Result<(), Refusal> {
        if self.index_of(signer).is_some() {
            return Ok(());
        }
        ErrorCode::SignerState.refuse(reasons::signer_not_in_key_change(signer))
    }

    /// Records a participant's confirmation, which must match the others'. The last one advances
    /// the epoch.
    fn confirm(
        &self,
        confirmed: EpochConfirmed,
        public_key: &Bytes,
    ) -> Result<Vec<KeyEvent>, Refusal> {
        self.check_participant(confirmed.signer)?;
        check_size(confirmed.signer, &confirmed.public_package)?;
        let same = |other: &EpochConfirmed| other.public_package == confirmed.public_package;
        if confirmed.public_key != *public_key || !self.confirmed.values().all(same) {
            return ErrorCode::CeremonyDisagreement
                .refuse(reasons::key_change_confirmation_mismatch(confirmed.signer));
        }
        if self.confirmed.contains_key(&confirmed.signer) {
            return Ok(Vec::new());
        }
        let is_last = self.confirmed.len().saturating_add(1) == self.participants.len();
        let advanced = EpochAdvanced {
            epoch: confirmed.epoch,
            participants: self.participants.clone(),
            public_package: confirmed.public_package.clone(),
        };
        let mut events = vec![confirmed.into()];
        if is_last {
            events.push(advanced.into());
        }
        Ok(events)
    }
}
