//! Handles an approved *share change*: a refresh or reshare of an MPC key.
//!
//! Every participant of the next *epoch* (generation of shares) gets a new share of the same key;
//! `ceremony_rounds.rs` runs the rounds. A joining signer starts without a share. Either
//! `threshold` current participants, the *helpers*, compute one for it, or security officers have
//! restored the secret scalar of a lost share from its backup. If a signer restarts midway, the
//! change must be retried under a new epoch.

use strongroom_domain::{
    Bytes, ErrorCode, KeyId, LogId, Refusal, approval_message,
    key::{ActiveKey, EpochConfirmed, ShareChange},
    protocol::{PrivateMessage, SessionPurpose, SignerResponse},
    reasons,
};

use super::{
    Signer, SignerRequestError,
    ceremony_rounds::{
        CeremonyProgress, CeremonyTask, NO_SESSION, ceremony_error, threshold_protocol,
    },
    logged_key,
    messages::unique_session_id,
    refuse,
};
use crate::threshold::{CeremonyInput, CeremonyPlan, KeyShare, Round, RoundOutput};

/// A share change in which this signer participates.
struct OwnChange {
    log: LogId,
    active: ActiveKey,
    change: ShareChange,
    /// This signer's participant number after the change.
    participant: u16,
}

impl OwnChange {
    fn work(&self) -> SessionPurpose {
        SessionPurpose::Change { key: self.active.plan.key, epoch: self.change.epoch }
    }

    fn plan(&self) -> CeremonyPlan {
        let request = &self.change.request;
        let joining = request.joining.map(|joining| joining.index);
        // A request may name helpers even if no signer joins, in which case they are ignored.
        let helpers = request.helpers.iter().filter(|_| joining.is_some());
        CeremonyPlan {
            id: unique_session_id(self.work(), &NO_SESSION),
            own_id: self.participant,
            participants: self.change.participants.keys().copied().collect(),
            threshold: self.active.plan.threshold,
            joining,
            helpers: helpers.filter_map(|helper| self.change.index_of(*helper)).collect(),
        }
    }

    /// Returns whether this signer is the joining one, which includes a participant that lost its
    /// share.
    fn joins(&self) -> bool {
        self.change.request.joining.is_some_and(|joining| joining.index == self.participant)
    }
}

impl Signer {
    /// Runs one round of a share change. After the last round, responds with the signed
    /// confirmation.
    pub(super) fn change_share(
        &self,
        key: KeyId,
        epoch: u32,
        round: u16,
        encrypted: &[PrivateMessage],
    ) -> Result<SignerResponse, SignerRequestError> {
        let own_change = self.approved_change(key, epoch, round)?;
        let protocol = threshold_protocol(own_change.active.plan.protocol)?;
        let task = CeremonyTask {
            work: own_change.work(),
            protocol,
            share_name: self.share_name(key, epoch),
            participants: own_change.change.participants.clone(),
            rounds: own_change.change.rounds.clone(),
        };
        let start = || self.start_change(&own_change, &task);
        match self.ceremony_round(&task, round, encrypted, start)? {
            CeremonyProgress::Sent(response) => Ok(*response),
            CeremonyProgress::Share(share) => Ok(self.confirm_epoch(&own_change, &*share)),
        }
    }

    /// Starts round 1 from this signer's share, from its restored scalar, or with no share.
    fn start_change(
        &self,
        own_change: &OwnChange,
        task: &CeremonyTask,
    ) -> Result<(Box<dyn Round>, RoundOutput), SignerRequestError> {
        let plan = own_change.plan();
        let public_key_package = own_change.active.public_package.as_slice();
        let start = |input: CeremonyInput<'_>| {
            let started = task.protocol.start_ceremony(input, &plan);
            started.map_err(|error| ceremony_error(&error, &task.context()))
        };
        if !own_change.joins() {
            let share = self.share(&own_change.active)?.share.to_bytes();
            let share = share.map_err(|error| ceremony_error(&error, &task.context()))?;
            return start(CeremonyInput::Share(&share));
        }
        if plan.helpers.is_empty() {
            let signing_share = &self.restored_scalar(&own_change.active)?;
            return start(CeremonyInput::Restored { public_key_package, signing_share });
        }
        start(CeremonyInput::Joining { public_key_package })
    }

    /// Looks up the key's share change to `epoch`.
    ///
    /// Fails unless the log shows it as approved with this signer, no participant is quarantined,
    /// and enough witnesses have recently cosigned the entry that the round depends on.
    fn approved_change(
        &self,
        key: KeyId,
        epoch: u32,
        round: u16,
    ) -> Result<OwnChange, SignerRequestError> {
        let mut follower = self.follower_mut();
        // Flush first, so that a crash can't lose the entries that this request relies on.
        follower.commit()?;
        let state = follower.verified()?.state();

        let key_refusal = |refusal: Refusal| Refusal::new(ErrorCode::SignerKey, refusal.reason);
        let active = logged_key(state, key)?.existing().map_err(key_refusal)?;
        if active.last_epoch_allocated < epoch {
            return refuse(
                ErrorCode::SignerLogBehind,
                reasons::signer_log_lacks_share_change(epoch),
            );
        }
        let change = active.change_in_progress(epoch).map_err(key_refusal)?;
        let log = state.governance.in_force()?.log;
        strongroom_domain::check_trusted(state, change.participants.values())?;
        strongroom_domain::check_still_approved(state, change.proposal)?;
        let position = follower.required_positions().for_change(key, round);
        follower.require_recently_cosigned(
            position,
            state.required_witness_overlap(key),
            self.now(),
        )?;
        // Only a change that adds a signer waits for pending veto periods. Refreshing shares or
        // dropping a breached signer extends no trust, and can't wait.
        if change.request.joining.is_some() {
            follower.arrivals().require_veto_periods_elapsed(self.now())?;
        }
        match change.index_of(self.id) {
            Some(participant) => {
                Ok(OwnChange { log, active: active.clone(), change: change.clone(), participant })
            }
            None => refuse(ErrorCode::SignerNotInSet, reasons::signer_not_change_participant()),
        }
    }

    /// Returns this signer's signed confirmation that its new share is on disk.
    fn confirm_epoch(&self, own_change: &OwnChange, share: &dyn KeyShare) -> SignerResponse {
        let key = own_change.active.plan.key;
        let epoch = own_change.change.epoch;
        let public_key = Bytes(share.public_key());
        let public_package = Bytes(share.public_key_package());
        let text = approval_message::epoch_confirmation(
            own_change.log,
            key,
            epoch,
            self.id,
            &public_key,
            &public_package,
        );
        let signature = self.identity.sign_text(&text);
        let signer = self.id;
        let confirmed = EpochConfirmed { signer, epoch, public_key, public_package, signature };
        SignerResponse::EpochConfirmed { confirmed }
    }
}
