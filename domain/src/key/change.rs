//! Changes of a key's shares: who holds them afterwards, and how far the change is. The public key
//! and the threshold never change.
//!
//! All future participants get new shares, which can't sign together with old ones. So the old share of a
//! dropped participant doesn't combine with the new ones. Until every new participant has confirmed its share, the old shares sign.
//! Each try has its own epoch number, so that nothing of a failed try is mistaken for the next one.

use super::{
    ActiveKey, ChangeApproved, ChangeFailed, ChangeRequested, ChangeRetried, EpochAdvanced,
    EpochConfirmed, KeyChange, KeyEvent, KeyScheme, Protocol, RoundPublished,
    keygen::publish_round,
};
use crate::{Bytes, ErrorCode, ProposalId, Refusal, SignerId, UserId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// As many as a new key can have.
const MAX_PARTICIPANTS: usize = 10;
/// How often a change can be tried again. The server gives up sooner, but a malicious one could go
/// on, and every signer looks for the shares of every try.
const MAX_RETRIES: u32 = 100;

/// A change that waits for its quorum, or is under way.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ShareChange {
    pub request: KeyChange,
    /// The epoch of the new shares.
    pub epoch: u32,
    pub proposal: ProposalId,
    pub approved: bool,
    /// How often it was tried again.
    pub retries: u32,
    /// The new participants, by number in the protocol.
    pub participants: BTreeMap<u16, SignerId>,
    /// Broadcasts, by round and participant.
    pub rounds: BTreeMap<u16, BTreeMap<SignerId, Bytes>>,
    /// Who has its new share.
    pub confirmed: BTreeMap<SignerId, EpochConfirmed>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ChangeCommand {
    Request {
        change: KeyChange,
        proposal: ProposalId,
        initiator: UserId,
    },
    Approve,
    /// Starts an approved change again.
    Retry {
        /// Other participants can help this time.
        helpers: Vec<SignerId>,
        /// Why the last try failed.
        reason: String,
    },
    /// Records that a participant has its new share. The caller has verified the signature.
    Confirm(EpochConfirmed),
    Fail {
        reason: String,
    },
}

impl KeyChange {
    /// The participants after this change. Refuses a change that is impossible for this key. The caller
    /// checks whether signers are enrolled and trusted.
    pub(crate) fn participants_after(
        &self,
        active: &ActiveKey,
    ) -> Result<BTreeMap<u16, SignerId>, Refusal> {
        let refuse_plan = |reason: String| ErrorCode::CeremonyPlan.refuse(reason);
        if active.plan.protocol.scheme() == KeyScheme::Multisig {
            let reason = "a multisig key has no shares: to change its cosigners, rotate its \
                           wallet to one with other cosigners";
            return refuse_plan(reason.to_owned());
        }
        if active.plan.protocol.scheme() != KeyScheme::Threshold {
            return refuse_plan("only an MPC key can have its shares changed".to_owned());
        }
        if let Some(stranger) = self.dropped.iter().find(|id| active.index_of(**id).is_none()) {
            return refuse_plan(format!("signer {stranger} does not hold the key"));
        }
        let mut after = active.participants.clone();
        after.retain(|_, participant| !self.dropped.contains(participant));
        self.check_helpers(active, &after)?;
        if let Some(joining) = self.joining {
            if active.index_of(joining.signer).is_some() && !self.dropped.contains(&joining.signer)
            {
                return refuse_plan(format!("signer {} holds the key already", joining.signer));
            }
            let former_participant = active.participants.get(&joining.index);
            let replaces_dropped =
                former_participant.is_some_and(|participant| self.dropped.contains(participant));
            let first_free = (1..=u16::MAX).find(|index| !active.participants.contains_key(index));
            if !replaces_dropped && Some(joining.index) != first_free {
                return refuse_plan(format!(
                    "the joining signer gets the number of a dropped one, or the first free \
                     number, not {}",
                    joining.index
                ));
            }
            after.insert(joining.index, joining.signer);
        }
        let threshold = usize::from(active.plan.threshold);
        if after.len() < threshold || after.len() > MAX_PARTICIPANTS {
            return refuse_plan(format!(
                "{} signers would hold the key, but it needs {threshold} to {MAX_PARTICIPANTS}",
                after.len()
            ));
        }
        // The participants of a threshold ECDSA key are numbered without gaps (docs/decisions/0029-threshold-ecdsa.md).
        let has_no_gaps = (1..).zip(after.keys()).all(|(number, index)| number == *index);
        if active.plan.protocol == Protocol::Dkls23Secp256k1 && !has_no_gaps {
            let reason = "only the last participant of a threshold ECDSA key can be dropped without a \
                           replacement";
            return refuse_plan(reason.to_owned());
        }
        Ok(after)
    }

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
        let reason = format!("name exactly {threshold} different helpers that stay participants");
        ErrorCode::CeremonyPlan.refuse(reason)
    }

    /// Without helpers, the joining signer restores its share from a backup: that of the dropped
    /// participant whose number it gets, made in the current epoch.
    fn check_restored(&self, active: &ActiveKey) -> Result<(), Refusal> {
        let lost = self.joining.and_then(|joining| active.participants.get(&joining.index));
        let backup =
            lost.filter(|id| self.dropped.contains(id)).and_then(|id| active.backups.get(id));
        if backup.is_some_and(|backup| backup.epoch == active.epoch) {
            return Ok(());
        }
        let reason = "without helpers, the joining signer must replace a dropped one whose share \
                       of this epoch is backed up";
        ErrorCode::KeyBackup.refuse(reason)
    }
}

impl ActiveKey {
    /// The approved change to this epoch.
    pub fn change_under_way(&self, epoch: u32) -> Result<&ShareChange, Refusal> {
        match &self.change {
            Some(change) if change.approved && change.epoch == epoch => Ok(change),
            _ => ErrorCode::KeyState.refuse(format!("no change to epoch {epoch} is under way")),
        }
    }

    fn current_change(&self) -> Result<&ShareChange, Refusal> {
        let none = || Refusal::new(ErrorCode::KeyState, "no change of the key is under way");
        self.change.as_ref().ok_or_else(none)
    }

    fn next_epoch(&self) -> Result<u32, Refusal> {
        let used_up = || Refusal::new(ErrorCode::KeyState, "the key has used up all epochs");
        self.epochs_asked.checked_add(1).ok_or_else(used_up)
    }

    pub(super) fn decide_change(&self, command: ChangeCommand) -> Result<Vec<KeyEvent>, Refusal> {
        match command {
            ChangeCommand::Request { change, proposal, initiator } => {
                if self.change.is_some() {
                    return ErrorCode::KeyState.refuse("another change of the key is under way");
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
                self.change_under_way(change.epoch)?;
                if change.retries >= MAX_RETRIES {
                    let reason =
                        format!("the change was tried {MAX_RETRIES} times: ask a quorum again");
                    return ErrorCode::KeyState.refuse(reason);
                }
                if helpers.is_empty() != change.request.helpers.is_empty() {
                    return ErrorCode::CeremonyPlan.refuse(
                        "the quorum approved another source for the joining signer's share: \
                         helpers or a backup",
                    );
                }
                KeyChange { helpers: helpers.clone(), ..change.request.clone() }
                    .participants_after(self)?;
                Ok(vec![ChangeRetried { epoch: self.next_epoch()?, helpers, reason }.into()])
            }
            ChangeCommand::Confirm(confirmed) => {
                self.change_under_way(confirmed.epoch)?.confirm(confirmed, &self.public_key)
            }
            ChangeCommand::Fail { reason } => {
                let change = self.current_change()?;
                Ok(vec![ChangeFailed { epoch: change.epoch, reason }.into()])
            }
        }
    }

    pub(super) fn publish_change_round(
        &self,
        published: RoundPublished,
    ) -> Result<Vec<KeyEvent>, Refusal> {
        let change = self.change_under_way(published.epoch)?;
        change.check_participant(published.signer)?;
        publish_round(&change.rounds, change.participants.len(), published)
    }

    /// Applies the events that a quarantined key can have too: those about changes and backups of shares. Returns
    /// `None` if the log is corrupt.
    pub(super) fn evolve_shares(&mut self, event: &KeyEvent) -> Option<()> {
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
            }
            (Some(change), E::ChangeRetried(retried)) => {
                self.epochs_asked = retried.epoch;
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
            (_, _) => return None,
        }
        Some(())
    }

    fn begin_change(&mut self, requested: &ChangeRequested) -> Option<()> {
        let participants = requested.change.participants_after(self).ok()?;
        self.epochs_asked = requested.epoch;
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
        Some(())
    }

    fn advance(&mut self, advanced: &EpochAdvanced) -> Option<()> {
        let change = self.change.take()?;
        let before = std::mem::replace(&mut self.participants, advanced.participants.clone());
        self.former.insert(self.epoch, before);
        self.epoch = advanced.epoch;
        self.public_package = advanced.public_package.clone();
        (change.epoch == advanced.epoch && change.participants == advanced.participants)
            .then_some(())
    }
}

impl ShareChange {
    /// A signer's number in the protocol after the change.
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
        ErrorCode::SignerState.refuse(format!("signer {signer} has no part in this change"))
    }

    fn confirm(
        &self,
        confirmed: EpochConfirmed,
        public_key: &Bytes,
    ) -> Result<Vec<KeyEvent>, Refusal> {
        self.check_participant(confirmed.signer)?;
        let same = |other: &EpochConfirmed| other.public_package == confirmed.public_package;
        if confirmed.public_key != *public_key || !self.confirmed.values().all(same) {
            let reason =
                format!("signer {} confirms other shares than the others", confirmed.signer);
            return ErrorCode::CeremonyDisagreement.refuse(reason);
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
