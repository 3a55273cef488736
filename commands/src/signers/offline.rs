//! Air-gapped signers. Nothing can be sent to them. Instead, key custodians carry the log to such a
//! signer and its responses back, in an *offline session*.
//!
//! The server looks up responses in the last recorded session. A job that needs a response that
//! isn't there waits for the next one.

use super::{SignerCallError, Signers, is_temporary};
use crate::{
    reasons,
    worker::{Next, StateReason, StepError, Waiting},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{MutexGuard, PoisonError},
};
use strongroom_domain::{
    Reason, SignerId, State,
    governance::Role,
    protocol::{SignerRequest, SignerResponse},
    signer::OfflineSessionCompleted,
};
use tokio::time::Instant;

fn last_offline_session(state: &State, signer: SignerId) -> Option<&OfflineSessionCompleted> {
    state.signers.get(&signer)?.offline_session.as_ref()
}

/// Returns whether the session came before the proposal that now cancels the transfer in `request`. The
/// signer may have refused only because an earlier approval had expired.
fn predates_cancellation(
    state: &State,
    session: &OfflineSessionCompleted,
    request: &SignerRequest,
) -> bool {
    let SignerRequest::SignAlone { transfer, .. } = request else { return false };
    let attempts = state.transfers.get(transfer).and_then(|transfer| transfer.attempts());
    let opened =
        attempts.and_then(|attempts| state.opened_at.get(&attempts.cancellation_approved_by?));
    opened.is_some_and(|opened| session.head.position < opened.position)
}

impl Signers {
    fn awaited(&self) -> MutexGuard<'_, BTreeMap<SignerId, u32>> {
        self.0.awaited.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the signers that are enrolled as air-gapped.
    pub(crate) fn offline(&self) -> BTreeSet<SignerId> {
        self.0.bus.read(|state| {
            let signers = state.governance.in_force().map(|governance| &governance.signers);
            let signers = signers.into_iter().flatten();
            signers.filter(|(_, signer)| signer.is_offline()).map(|(id, _)| *id).collect()
        })
    }

    /// Returns an air-gapped signer's recorded response, or `None` for an online signer.
    pub(super) fn response_from_offline_session(
        &self,
        signer: SignerId,
        request: &SignerRequest,
    ) -> Option<Result<SignerResponse, SignerCallError>> {
        let (number, response) = self.0.bus.read(|state| {
            let governance = state.governance.in_force().ok();
            governance.filter(|governance| governance.is_offline(signer))?;
            let offline_session = last_offline_session(state, signer);
            let response = offline_session.and_then(|session| {
                let response = session.response_to(request)?;
                let is_outdated = matches!(response, SignerResponse::Refused(_))
                    && predates_cancellation(state, session, request);
                (!is_outdated).then(|| response.clone())
            });
            Some((offline_session.map_or(0, |offline_session| offline_session.number), response))
        })?;
        let reason = match response {
            Some(SignerResponse::Refused(refusal)) if is_temporary(refusal.code) => refusal.reason,
            Some(response) => return Some(Ok(response)),
            None => reasons::request_not_delivered(),
        };
        self.awaited().insert(signer, number);
        Some(Err(SignerCallError::NeedsOfflineSession { signer, reason }))
    }

    /// Returns whether custodians must hold an offline session before the signer can respond.
    pub(crate) fn needs_offline_session(&self, signer: SignerId) -> bool {
        let insufficient_offline_session = self.awaited().get(&signer).copied();
        let number = |state: &State| {
            last_offline_session(state, signer).map_or(0, |offline_session| offline_session.number)
        };
        insufficient_offline_session
            .is_some_and(|offline_session| offline_session == self.0.bus.read(number))
    }

    /// Ends a step that these signers didn't complete. It is retried soon, or waits with an alert
    /// if any of them needs an offline session.
    pub(crate) fn missing(&self, reason: Reason, signers: &[SignerId]) -> Result<Next, StepError> {
        let awaiting_session = signers.iter().filter(|signer| self.needs_offline_session(**signer));
        let awaiting_session: Vec<_> = awaiting_session.copied().collect();
        if awaiting_session.is_empty() {
            return Err(StepError::Unavailable(reason));
        }
        let ids: Vec<_> = awaiting_session.iter().map(ToString::to_string).collect();
        let reason = reasons::awaiting_offline_session(awaiting_session, reason);
        Ok(Next::Wait(StateReason::new(reason).alert(Role::KeyCustodian).shared(ids.join(", "))))
    }

    /// Wakes the jobs after an offline session was recorded.
    pub fn offline_session_recorded(&self) {
        *self.session_recorded_at() = Some(Instant::now());
        self.changed();
    }

    /// Returns whether the step that ended in this wait knew of all recorded offline sessions.
    pub(crate) fn is_current(&self, waiting: &Waiting) -> bool {
        self.session_recorded_at().is_none_or(|recorded_at| waiting.checked_at >= recorded_at)
    }

    fn session_recorded_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.session_recorded_at.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
