//! Checks the custody server's *claims* against the observer's own nodes, and attests the true
//! ones.
//!
//! A claim is the server's report of a reorg, or of how a transfer ended on chain. The ledger acts
//! on it only once observers have attested it.

use super::{ObservedLog, Observer, ObserverScratch, chain::Chain, transfers::ClaimedOutcome};
use crate::reasons;
use strongroom_domain::{
    Network, Reason, State,
    attestation::{AttestedFact, ChainClaim},
    deposit::BlockRef,
    fact_content,
};
use strongroom_worker::{Next, StepError};

/// An open claim, with everything from the log that is needed to verify it.
enum OpenClaim {
    Outcome(Box<ClaimedOutcome>),
    Reorg(BlockRef),
}

/// Returns the network of the open claim that `fact` attests.
pub(super) fn network_of_claim(state: &State, fact: AttestedFact) -> Option<Network> {
    let claim = &state.reconciliation.attestations.claim(fact)?.claim;
    if let ChainClaim::Outcome(outcome) = claim {
        return Some(state.transfers.get(&outcome.transfer)?.request()?.intent.network());
    }
    claim.orphaned_block(state).map(|(network, _)| network)
}

impl<L: ObservedLog> Observer<L> {
    /// Attests an open claim if the chain bears it out, and otherwise raises an alert.
    pub(super) async fn look_at_claim(
        &self,
        chain: &Chain,
        fact: AttestedFact,
        scratch: &mut ObserverScratch,
    ) -> Result<Next, StepError> {
        let open = self.custody.read_state(|state| {
            let claim = &state.reconciliation.attestations.claim(fact)?.claim;
            let claim = if let ChainClaim::Outcome(outcome) = claim {
                OpenClaim::Outcome(ClaimedOutcome::from_state(state, outcome)?.into())
            } else {
                OpenClaim::Reorg(claim.orphaned_block(state)?.1.clone())
            };
            Some((claim, chain.required_confirmations(state)?, fact_content(state, fact)?))
        });
        let Some((claim, confirmations, content)) = open else { return Ok(Next::Done) };
        if scratch.confirmed_content != Some(content) {
            let objection = match &claim {
                OpenClaim::Outcome(outcome) => outcome.objection(chain, self.custody.now()).await?,
                OpenClaim::Reorg(block) => objection_to_reorg(chain, block, confirmations).await?,
            };
            if let Some(objection) = objection {
                return Ok(self.disagree(reasons::claim_contradicted(fact, objection), scratch));
            }
            scratch.confirmed_content = Some(content);
            if let OpenClaim::Outcome(outcome) = claim {
                self.remember_verified(*outcome);
            }
        }
        self.agree(fact, content);
        // This polls, because the entry that acts on the claim is in another stream, and so doesn't
        // wake this item.
        Ok(Next::Wait(self.wait(reasons::awaiting_claim_entry(), self.settings.alert_after())))
    }
}

/// Returns why `block` doesn't count as replaced. Only another confirmed block at its height proves
/// a reorg: a node that is behind, or has pruned its index, also lacks transactions that are real.
async fn objection_to_reorg(
    chain: &Chain,
    block: &BlockRef,
    confirmations: u32,
) -> Result<Option<Reason>, StepError> {
    let height = block.height;
    if chain.confirmed_height(confirmations).await? < Some(height) {
        return Ok(Some(reasons::replacement_unconfirmed(height, confirmations)));
    }
    let hash = chain.node().resolve_block_hash(height).await?;
    let hash = hash.ok_or_else(|| StepError::Unavailable(reasons::node_missing_block(height)))?;
    Ok((hash == block.hash).then(|| reasons::block_still_on_chain(height)))
}
