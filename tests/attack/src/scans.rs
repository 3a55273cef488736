//! Observers' scans in the attack simulator. A *scan* states that the log omits no deposit and no
//! reorg from a range of blocks, which lets signers finalize and prune.
//!
//! The scans here are derived from the simulated chain, without the observer's code.

use std::sync::Arc;
use strongroom_domain::{
    DepositId, Network,
    deposit::{Deposit, DepositSeen},
    scan::{Heights, MAX_GAPS, Scan},
};
use strongroom_domain_testkit::observers::{record_scans, sign_scans};

use crate::{
    simulation::Simulation,
    world::{STAGE_HEIGHT, block_at},
};

impl Simulation {
    /// Ends the current block, and records true scans up to it from as many observers as the policy
    /// requires.
    pub(crate) fn scan(&mut self, network: Network) {
        let required = usize::from(self.log().state.required_scans(network));
        if required == 0 {
            return;
        }
        let scan = Scan { first: 0, block: block_at(self.past.height), gaps: self.gaps(network) };
        self.past.height += 1;
        let actors = Arc::clone(&self.actors);
        for observer in actors.observers.iter().take(required) {
            let scans = [(network, scan.clone())].into();
            let signed = sign_scans(&self.log().state, observer.id, self.date(), scans);
            self.submit(record_scans(signed));
        }
    }

    /// Returns the heights at which the current log disagrees with the chain.
    fn gaps(&self, network: Network) -> Heights {
        let log = self.log();
        let state = &log.state;
        let is_missing = |real: &&DepositSeen| {
            let id = DepositId::derive(network, &real.locator);
            real.asset.network() == network
                && !matches!(
                    state.deposits.get(&id),
                    Some(Deposit::Credited(_) | Deposit::Finalized)
                )
                && !state.may_have_pruned(id, network, real.block.height)
        };
        let missing = self.past.deposits.iter().filter(is_missing);
        let credited = state.unfinalized_deposits(network, 0..=u64::MAX).map(|(_, seen)| seen);
        let invented = credited.filter(|seen| !self.is_on_chain(seen));
        let confirmed = state.unfinalized_transfers(network).map(|(_, block)| block);
        let orphaned = confirmed.filter(|block| {
            let real = block.height.checked_sub(STAGE_HEIGHT).map(block_at);
            real.as_ref() != Some(*block)
        });
        let blocks = missing.chain(invented).map(|seen| &seen.block).chain(orphaned);
        let gaps: Heights = blocks.map(|block| block.height..=block.height).collect();
        gaps.coarsened_to(MAX_GAPS)
    }
}
