//! Requests independent confirmation for commands that need it, such as reverting a deposit after a
//! reorg.
//!
//! The server first writes a *claim* to the log: its own statement about what happened on chain.
//! *Observers*, independently operated services with their own nodes, check the claim and sign
//! *attestations*. The command is accepted only once enough of them have.

use crate::{Bus, CommandError, Request};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use strongroom_domain::{
    Actor, ChainEvidence, Command, ErrorCode, Refusal, attestation::ChainClaim, decide,
    evidence_for,
};

/// The most claims in one entry.
const MAX_CLAIMS_PER_ENTRY: usize = 128;

/// The claims that wait while an earlier one is written. They share the next entry, so a block's
/// outcomes take a few entries, and a single outcome isn't delayed.
#[derive(Default)]
pub(crate) struct ClaimQueue {
    /// Weak, so that the claim of a canceled caller isn't written once it is stale.
    waiting: Mutex<Vec<Weak<ChainClaim>>>,
    writing: tokio::sync::Mutex<()>,
}

impl ClaimQueue {
    /// Queues `claim` and waits for the turn to write. Returns the turn with the claims to write in
    /// it, of which there are none if an earlier turn took them.
    async fn next_turn(
        &self,
        claim: ChainClaim,
    ) -> (tokio::sync::MutexGuard<'_, ()>, Vec<ChainClaim>) {
        let waiting = || self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let claim = Arc::new(claim);
        waiting().push(Arc::downgrade(&claim));
        let turn = self.writing.lock().await;
        let mut waiting = waiting();
        let count = waiting.len().min(MAX_CLAIMS_PER_ENTRY);
        let claims = waiting.drain(..count).filter_map(|claim| claim.upgrade());
        (turn, claims.map(Arc::unwrap_or_clone).collect())
    }
}

impl Bus {
    /// Opens the claim that observers must attest before `command` can be recorded. Returns what
    /// the command is waiting for, or `None` if it needs no claim or has its attestations.
    ///
    /// Repeating this is harmless, so a crash leaves nothing to repair.
    pub(crate) async fn claim(&self, command: &Command) -> Result<Option<Refusal>, CommandError> {
        let waiting = self.read(|state| {
            let ChainEvidence::AttestedClaim(claim) = evidence_for(state, command) else {
                return None;
            };
            let refusal = decide(state, command.clone(), state.time).err()?;
            (refusal.code == ErrorCode::ObserversMissing).then_some((claim, refusal))
        });
        let Some((claim, refusal)) = waiting else { return Ok(None) };
        let record =
            |claims| self.execute(Request::new(Command::RecordClaims(claims), Actor::Watcher));
        let (turn, together) = self.claim_queue().next_turn(claim.clone()).await;
        if !together.is_empty() {
            // An error may concern another claim. Each caller gets its own below.
            drop(record(together).await);
        }
        drop(turn);
        // This appends nothing if the claim is open.
        record(vec![claim]).await?;
        Ok(Some(refusal))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{future::join, poll};
    use std::pin::pin;
    use strongroom_domain::TransferId;
    use uuid::Uuid;

    #[tokio::test]
    async fn claims_that_arrive_during_a_write_share_the_next_one() {
        let claim = |id| ChainClaim::PaymentOrphaned(TransferId(Uuid::from_u128(id)));
        let queue = ClaimQueue::default();
        let written = async |id| queue.next_turn(claim(id)).await.1;
        let (turn, first) = queue.next_turn(claim(1)).await;
        assert_eq!(first, [claim(1)]);

        let mut later = pin!(join(written(2), written(3)));
        assert!(poll!(&mut later).is_pending());
        let mut canceled = Box::pin(written(4));
        assert!(poll!(&mut canceled).is_pending());
        drop((canceled, turn));
        assert_eq!(later.await, (vec![claim(2), claim(3)], vec![]));
    }
}
