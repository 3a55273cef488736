//! Air-gapped signers. Nothing can be sent to them, so the server looks up their answers in
//! the last visit that the log has. Jobs that need an answer which isn't there wait for custodians.

use super::{SignerCallError, Signers, is_temporary};
use crate::worker::{Next, StepError, Wait};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{MutexGuard, PoisonError},
};
use strongroom_domain::{
    SignerId, State,
    governance::Role,
    protocol::{SignerRequest, SignerResponse},
    signer::Visited,
};

fn last_visit(state: &State, signer: SignerId) -> Option<&Visited> {
    state.signers.get(&signer)?.visit.as_ref()
}

impl Signers {
    fn awaited(&self) -> MutexGuard<'_, BTreeMap<SignerId, u32>> {
        self.0.awaited.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The signers that the governance configuration enrolls as air-gapped.
    pub(super) fn offline(&self) -> BTreeSet<SignerId> {
        self.0.bus.read(|state| {
            let signers = state.governance.in_force().map(|governance| &governance.signers);
            let signers = signers.into_iter().flatten();
            signers.filter(|(_, signer)| signer.is_offline()).map(|(id, _)| *id).collect()
        })
    }

    /// Returns an offline signer's answer, and `None` for a signer with a network.
    pub(super) fn answer_from_visit(
        &self,
        signer: SignerId,
        order: &SignerRequest,
    ) -> Option<Result<SignerResponse, SignerCallError>> {
        let (number, reply) = self.0.bus.read(|state| {
            let governance = state.governance.in_force().ok();
            governance.filter(|governance| governance.is_offline(signer))?;
            let visit = last_visit(state, signer);
            let reply = visit.and_then(|visit| visit.answer(order)).cloned();
            Some((visit.map_or(0, |visit| visit.number), reply))
        })?;
        let reason = match reply {
            Some(SignerResponse::Refused(refusal)) if is_temporary(refusal.rule) => {
                refusal.to_string()
            }
            Some(reply) => return Some(Ok(reply)),
            None => "it has not been asked yet".to_owned(),
        };
        self.awaited().insert(signer, number);
        Some(Err(SignerCallError::Unvisited { signer, reason }))
    }

    /// Whether custodians must visit the signer before it can answer.
    pub(crate) fn needs_visit(&self, signer: SignerId) -> bool {
        let insufficient_visit = self.awaited().get(&signer).copied();
        let number = |state: &State| last_visit(state, signer).map_or(0, |visit| visit.number);
        insufficient_visit.is_some_and(|visit| visit == self.0.bus.read(number))
    }

    /// Ends a step in which these signers didn't do all that is needed: it is tried again soon, or
    /// after a human has acted.
    pub(crate) fn missing(&self, reason: String, signers: &[SignerId]) -> Result<Next, StepError> {
        let unvisited = signers.iter().filter(|signer| self.needs_visit(**signer));
        let unvisited: Vec<_> = unvisited.map(ToString::to_string).collect();
        if unvisited.is_empty() {
            return Err(StepError::Unavailable(reason));
        }
        let names = unvisited.join(", ");
        let action = format!("visit these offline signers (docs/operate/visit.md): {names}");
        Ok(Next::Wait(Wait::new(reason).alert(Role::KeyCustodian, action).shared(names)))
    }

    /// Wakes the jobs after a visit was recorded.
    pub fn visited(&self) {
        self.changed();
    }
}
