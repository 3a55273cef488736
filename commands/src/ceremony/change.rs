//! Refreshes or reshares a key in rounds, until every participant has confirmed or the change has
//! failed. After a crash the server replays all rounds, and signers return the same responses.
//!
//! A participant that restarts loses its protocol state, so the server retries the change under a
//! new epoch. If a participant is unresponsive for too long, the change fails. Signing then
//! continues with the old shares, and users can request a reshare that drops the participant.
//!
//! An *epoch* numbers one attempt to generate new shares. *Helpers* are the existing participants
//! that jointly compute a joining signer's share.

use super::{Ceremonies, MAX_TRIES, drive::NewShares, next::Stop};
use crate::{
    reasons,
    worker::{Next, StepError},
};
use std::time::Duration;
use strongroom_domain::{
    Actor, Command, KeyId, Reason, SignerId,
    key::{Quarantined, ShareChange},
    protocol::SessionPurpose,
};
use tokio::time::Instant;

/// How long users have to restore a share from its backup.
const RESTORE_TIMEOUT: Duration = Duration::from_hours(24);

/// The retry state of a key's current refresh or reshare.
#[derive(Default)]
pub struct ChangeRetries {
    /// The change's epoch, and when this process began to work on it.
    epoch_start: Option<(u32, Instant)>,
    count: u32,
}

impl Ceremonies {
    /// Runs a change's rounds once. The change fails after too many retries, or if a participant is
    /// unresponsive for too long.
    pub(super) async fn change_shares(
        &self,
        key: KeyId,
        change: &ShareChange,
        tries: &mut ChangeRetries,
    ) -> Result<Next, StepError> {
        // The participant timeout restarts with each epoch, after an emergency halt, and after a
        // server restart. Only recorded halts count, because a malicious signer can report fake
        // ones.
        let is_halted = self.bus.read(|state| state.freezes.halts().next().is_some());
        let started = match tries.epoch_start {
            Some((epoch, started)) if epoch == change.epoch && !is_halted => started,
            _ => Instant::now(),
        };
        tries.epoch_start = Some((change.epoch, started));
        let participant_timeout = self.participant_timeout(change);
        let signers: Vec<SignerId> = change.participants.values().copied().collect();
        let epoch = change.epoch;
        let shares = NewShares { key, epoch, work: SessionPurpose::Change { key, epoch } };
        let result = match self.rounds(shares, &signers).await {
            Err(Stop::Wait(obstacles)) if started.elapsed() >= participant_timeout => {
                let reason =
                    reasons::key_change_timed_out(participant_timeout, obstacles.into_reason());
                self.fail_change(key, reason, None).await
            }
            Err(Stop::Restart(reason)) if tries.count >= MAX_TRIES => {
                self.fail_change(key, reason, None).await
            }
            Err(Stop::Restart(reason)) => {
                tries.count = tries.count.saturating_add(1);
                // Retry only after a delay, because a signer may be restarting.
                let retried = self.retry_change(key, change, reason.clone()).await;
                retried.and(Err(Stop::wait(reason)))
            }
            Err(Stop::Fail { reason, culprit }) => self.fail_change(key, reason, culprit).await,
            other => other,
        };
        result.map(|()| Next::Continue).map_err(Stop::into_error)
    }

    /// Returns how long a change waits for a participant. A signer that joins without helpers gets
    /// its share from a backup, which users must restore first. That takes much longer than a
    /// restart.
    const fn participant_timeout(&self, change: &ShareChange) -> Duration {
        if change.request.joining.is_some() && change.request.helpers.is_empty() {
            RESTORE_TIMEOUT
        } else {
            self.participant_timeout
        }
    }

    /// Retries the change under a new epoch. There is no way to tell which helper caused the
    /// failure, so the server chooses different ones if enough are available.
    async fn retry_change(
        &self,
        key: KeyId,
        change: &ShareChange,
        reason: Reason,
    ) -> Result<(), Stop> {
        tracing::warn!(%key, epoch = change.epoch, %reason, "retrying a change of shares");
        let joining_signer = change.request.joining.map(|joining| joining.signer);
        let participants = change.participants.values().copied();
        let possible_helpers: Vec<_> =
            participants.filter(|signer| Some(*signer) != joining_signer).collect();
        let current_helpers = &change.request.helpers;
        self.signers.failed(key, current_helpers, &current_helpers.iter().copied().collect());
        let helpers = self.signers.choose(key, &possible_helpers, current_helpers.len());
        let helpers = helpers.unwrap_or_else(|| current_helpers.clone());
        let command = Command::RetryKeyChange { key, helpers, reason };
        self.record(command, Actor::Worker).await
    }

    /// Fails the change, which leaves the old shares in use. If a signer provably cheated, the key
    /// is quarantined until a quorum decides.
    async fn fail_change(
        &self,
        key: KeyId,
        reason: Reason,
        culprit: Option<SignerId>,
    ) -> Result<(), Stop> {
        tracing::error!(%key, %reason, ?culprit, "a change of shares failed");
        // Quarantine the key first, because nothing retries that once the change has failed.
        if culprit.is_some() {
            let quarantined = Quarantined { reason: reason.clone(), culprit };
            let command = Command::QuarantineKey { key, quarantined };
            // `Wait` means that the key is already quarantined.
            match self.record(command, Actor::Worker).await {
                Ok(()) | Err(Stop::Wait(_)) => {}
                Err(stop) => return Err(stop),
            }
        }
        self.record(Command::FailKeyChange { key, reason }, Actor::Worker).await
    }
}
